"""Commands in a workspace whose params.yaml has only `corpora`, `priors` and `comparisons`."""

import json
import re
import shutil
import subprocess
import sys

import pytest

from pipelines import params
from pipelines.params.cells import select
from pipelines.params.comparisons import description
from pipelines.runtime.scheduler import repro
from pipelines.support.errors import VSRError
from pipelines.workspace import creation, studies, yaml_editor
from tests.support.front_door import error

METHODS = ("dcgu", "seem", "dap", "rdg", "ada_vsr", "sdatc", "star", "basicvsr", "edvr")
ROWS = ["bicubic", "lite_clean", *(f"papers_{method}" for method in METHODS)]
DEGRADATIONS = ["bi_x4", "bd_x4", "aniso_x4", "crf25_x4", "bi_x4_t2"]


@pytest.fixture
def path(initialised, tmp_path, monkeypatch):
    """The params.yaml of the demo in a workspace, which is the working directory."""
    shutil.copytree(initialised, tmp_path, dirs_exist_ok=True)
    creation.create(tmp_path, studies.named("papers").text)
    monkeypatch.chdir(tmp_path)
    return tmp_path / "params.yaml"


@pytest.fixture
def selected(monkeypatch):
    """The targets and the titles of the suites of each `vsr repro`, which then plans nothing."""
    calls = []

    def record(root, jobs, targets, suites, **options):
        calls.append((list(targets), [suite.title for suite in suites]))
        return True

    monkeypatch.setattr(repro, "repro", record)
    return calls


def edit(path, change):
    values = yaml_editor.values_of(path.read_text())
    change(values)
    path.write_text(yaml_editor.with_values(path.read_text(), values))


@pytest.mark.slow
def test_the_study_systems_joins_the_comparison_and_keeps_its_own_priors(vsr, path, selected):
    before = select(params.load()).cells
    assert "Added the study systems" in vsr("repro", "--dry", "seem_lite_sam", "cascade_raft").out
    loaded = params.load()
    assert {cell for cell in select(loaded).cells if cell[0] in loaded.compared} == {
        cell for cell in before if cell[0] in loaded.compared
    }
    guided = "seem_lite_sam", "cascade_raft", "papers_seem", "papers_rdg"
    backends = [loaded.priors[loaded.tested[name].prior].backend for name in guided]
    assert backends == ["sam2", "raft", "felzenszwalb", "dis"]

    # Bicubic is in the other suites too.
    text = path.read_text()
    for words in ["papers"], ["--suite", "papers"]:
        assert vsr("repro", "--dry", *words).code == 0
        assert selected[-1] == (ROWS, [loaded.suites["papers"].title])
    assert "`comparisons.papers.references`" in error(vsr("repro", "--suite", "papers", "rdg_lite"))
    assert path.read_text() == text


@pytest.mark.slow
def test_the_name_of_an_own_comparison_adds_no_study(vsr, path, selected):
    def with_own_corpus(values):
        values["corpora"] = {"own": values["corpora"]["parallax"]}
        values["comparisons"]["papers"] |= {"corpus": "own", "methods": ["edvr"]}

    edit(path, with_own_corpus)
    text = path.read_text()
    assert "EDVR  papers_edvr (" in vsr("repro", "--dry", "papers", "papers_dap").out
    assert path.read_text() == text


def test_the_names_of_the_comparison_are_provided_by_its_study():
    assert studies.providing(["papers_dap"]) == studies.providing([], ["papers"]) == ["papers"]
    assert studies.providing(["parallax"]) == ["starter"]


@pytest.mark.slow
def test_a_study_does_not_replace_the_default_priors_of_a_comparison(path):
    edit(path, lambda values: values.pop("priors"))
    text = path.read_text()
    with pytest.raises(
        VSRError, match="prior sam would replace sam2_tiny in the comparison papers"
    ):
        studies.add(path.parent, ["papers"])
    assert path.read_text() == text


def test_an_experiment_may_name_a_degradation_of_the_comparison(path):
    mine = {"method": "basicvsr", "profile": "small", "corpus": "parallax", "degradation": "bd_x4"}
    edit(path, lambda values: values.update(experiments={"mine": mine}))
    cells = select(params.load()).cells
    assert [degradation for method, _, degradation in cells if method == "mine"] == DEGRADATIONS


def test_the_description_has_each_method_with_its_start_and_steps(path):
    keys = {"methods": ["seem", "sdatc"], "start": "scratch", "training": {"iterations": 2000}}
    edit(path, lambda values: values["comparisons"]["papers"].update(keys))
    _, seem, sdatc, table = description.lines(params.load(), "papers")
    assert seem == "  SEEM   papers_seem (2,000 steps), from scratch, with the prior sam"
    stages = re.search(r"stage1 \((\S+) steps\), then papers_sdatc \((\S+) steps\), from ", sdatc)
    assert sum(int(steps.replace(",", "")) for steps in stages.groups()) == 2000
    assert table.endswith(f"under {', '.join(DEGRADATIONS)}, beside bicubic, lite_clean.")


@pytest.mark.slow
def test_an_experiment_of_dvc_sets_the_budget(path):
    creation.commit(path.parent)
    subprocess.run(["git", "config", "user.name", "test"], check=True)
    subprocess.run(["git", "config", "user.email", "test@example.org"], check=True)
    override = "comparisons.papers.training.iterations=7"
    dvc = [sys.executable, "-m", "dvc", "exp", "run", "--queue", "-S", override]
    subprocess.run([*dvc, "train@papers_dap"], check=True)
    show = ["git", "show", "refs/exps/celery/stash:cells.json"]
    queued = json.loads(subprocess.run(show, check=True, capture_output=True).stdout)
    assert queued["experiments"]["papers_dap"]["training"]["iterations"] == 7
