"""Studies, and how they are merged into a params.yaml as people write it."""

import shutil
from contextlib import closing

import pytest
import yaml

from pipelines import params
from pipelines.evaluation import protocols
from pipelines.runtime.dvc.stage_graph import StageGraph
from pipelines.support.errors import VSRError
from pipelines.workspace import costs, creation, studies, yaml_editor
from tests.support import choices
from tests.support.front_door import error

PAPERS = {"dcgu", "seem", "ada_vsr", "sdatc", "dap", "rdg", "star"}
PRETRAINED = {"rivals", "benchmark", "published", "seven"}
CLAIMS = {f"claims_{paper}" for paper in ("dcgu", "star", "dap", "ada_vsr", "rdg", "seem", "sdatc")}
CLAIMS.add("claims_dcgu_v2")


@pytest.fixture
def root(initialised, tmp_path, monkeypatch):
    """A workspace with the study `starter`, as the working directory."""
    shutil.copytree(initialised, tmp_path, dirs_exist_ok=True)
    creation.create(tmp_path, creation.params_of([studies.STARTER]).text)
    monkeypatch.chdir(tmp_path)
    return tmp_path


def test_there_is_a_study_for_every_paper():
    assert studies.shipped().keys() == {
        *PAPERS,
        *PRETRAINED,
        *CLAIMS,
        "initial_checkpoints",
        "lite",
        "lite_fast_v2",
        "lite_video_v2",
        "own_method",
        "shipped",
        studies.STARTER,
        "papers",
        "systems",
    }
    assert {
        name for name, study in studies.shipped().items() if not study.embedded
    } == PAPERS | PRETRAINED | CLAIMS - {"claims_rdg"}


@pytest.mark.slow
@pytest.mark.sampled(5)
@pytest.mark.parametrize("name", studies.shipped())
def test_every_study_has_a_graph(root, name):
    (root / "params.yaml").write_text(creation.params_of([]).text)
    studies.add(root, [name])
    loaded = params.load()
    protocols.check(loaded)
    with closing(StageGraph(root)) as graph:
        assert len(graph.needs) == costs.stages(loaded)
        assert graph.needs["report"] >= {
            "code",
            *(stage for stage in graph.needs if stage.startswith("score")),
        }


@pytest.mark.slow
def test_the_study_systems_has_every_system():
    loaded = choices.systems()
    assert costs.stages(loaded) <= 350
    methods = {each.method for each in loaded.tested.values()}
    assert methods >= {"ada_lite", "rdg_lite", "seem_lite", "sdatc_lite", "star_lite"}
    assert methods >= {"basicvsr_plusplus_dcgu", "dap_64", "ada_vsr"}  # confirmed claims
    consumed = {
        (each.method, loaded.priors[each.prior].backend)
        for each in loaded.tested.values()
        if each.prior in loaded.priors
    }
    assert consumed >= {("seem_lite", "sam2"), ("cascade", "raft")}


@pytest.mark.slow
def test_adding_keeps_every_line_and_can_be_repeated(vsr, root):
    path = root / "params.yaml"
    text = (
        path.read_text()
        .replace("seed: 0", "seed: 7")
        .replace("\nbaselines:", "# mine, größer\nbaselines:")
    )
    path.write_bytes(text.replace("\n", "\r\n").encode("utf-8-sig"))
    done = vsr("add", "systems", "claims_rdg")
    assert (
        "Added the studies systems, claims_rdg to params.yaml" in done.out
        and "defines it otherwise: corpora.parallax." in done.out
    )
    loaded, after = params.load(), path.read_bytes()
    assert (
        loaded.corpora["parallax"].seed == 7
        and {"basicvsr_muon", "rdg_full_1"} <= loaded.experiments.keys()
    )
    assert after.count(b"\n") == after.count(b"\r\n")
    lines = iter(path.read_text(encoding="utf-8-sig").splitlines())
    assert all(
        line in lines
        for line in text.splitlines()
        if "{}" not in line and "degradations: [" not in line
    )
    assert all(line.partition("#")[2] in path.read_text() for line in text.splitlines())
    assert (
        "already has the study systems" in vsr("add", "systems").out and path.read_bytes() == after
    )


@pytest.mark.parametrize(
    "text",
    [
        "a: {}  # c\nb: []\n",
        "a:\n    x: 1 # c\n\n# d\nb:\n- x # c\n",
        "b:\n  - x\na: {x: 1,\n    y: [2],} # c",
        "z: &z {x: 1}\ny: &y [x]\na: *z # c\nb: *y\n",
        "z: &z [1]\na:\n  y: >\n    text\n  x: *z # c\nb: [\n  x, # c\n]\n",
    ],
)
def test_any_layout_is_extended(text):
    edited = yaml_editor.with_items(
        yaml_editor.with_entry(text, ["a"], "new:\n  k: 1"), ["b"], ["x", "011"]
    )
    before = yaml.safe_load(text)
    assert yaml.safe_load(edited) == before | {
        "a": before["a"] | {"new": {"k": 1}},
        "b": ["x", "011"],
    }
    assert edited.count("# c") == text.count("# c")


def test_a_study_that_does_not_fit_changes_nothing(vsr, root):
    before = (root / "params.yaml").read_text().replace("bicubic: {method", "rdg_full_1: {method")
    (root / "params.yaml").write_text(before.replace("[bicubic, ", "[rdg_full_1, "))
    before = (root / "params.yaml").read_bytes()
    assert "'rdg_full_1' is in both experiments and baselines" in error(vsr("add", "claims_rdg"))
    assert "did you mean 'seem'?" in error(vsr("add", "lite", "seeem"))
    assert (root / "params.yaml").read_bytes() == before


@pytest.mark.slow
@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    ("words", "study", "said"),
    [
        (["rdg_full_1"], "claims_rdg", "Methods to train and test: rdg_full_1."),
        (["--suite", "lite"], "lite", "lite_blind_1, lite_blind_2, lite_clean_1"),
        (
            ["degrade@everyday-everyday_x4"],
            "lite",
            "3 stages to run: 1 code, 1 ingest, 1 degrade.",
        ),
    ],
)
def test_a_name_of_a_shipped_study_adds_that_study(vsr, root, words, study, said):
    done = vsr("repro", "--dry", *words)
    assert (
        done.code == 0
        and f"Added the study {study} to params.yaml" in done.out
        and said in done.out
    )


def test_a_study_that_needs_footage_is_only_named(vsr, root):
    assert "belongs to the study dcgu, which needs footage: run `vsr add dcgu`" in error(
        vsr("repro", "pp_lps")
    )


@pytest.mark.slow
def test_the_list_says_needs_and_costs(vsr):
    shown = vsr("add", "--list", "seem", "starter").out
    assert (
        "13 stages; 1 training, 1,000 steps in all" in shown
        and "reds in datasets/REDS" in shown
        and "sam_vit_h" in shown
    )


@pytest.mark.parametrize(
    ("version", "said"),
    [(4, "reads up to 3: upgrade vsr"), (1, "run `vsr migrate`"), ("x", "set it to 3")],
)
def test_another_version_gets_one_sentence(root, version, said):
    (root / "params.yaml").write_text(
        (root / "params.yaml").read_text().replace("version: 3", f"version: {version}")
    )
    with pytest.raises(VSRError, match=said):
        params.load()


def test_a_lock_of_an_earlier_release_is_refused(vsr, root):
    entry = {
        "cmd": "python -m stages.scratch",
        "deps": [{"path": "stages/sources/scratch", "md5": "0" * 32}],
    }
    (root / "dvc.lock").write_text(yaml.safe_dump({"schema": "2.0", "stages": {"scratch": entry}}))
    assert "run `vsr migrate` first" in error(vsr("repro"))


def test_a_workspace_runs_the_installed_code(root):
    stages = yaml.safe_load((root / "dvc.yaml").read_text())["stages"]
    assert stages["code"]["always_changed"] and "deps" not in stages["code"]
    assert all(
        stage.get("do", stage)["cmd"].startswith("python -P -m stages.")
        for stage in stages.values()
    )
