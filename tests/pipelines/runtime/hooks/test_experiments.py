"""DVC's own commands in a workspace: `dvc exp run` with `-S`, `--temp` and `--queue`, and two
people with one remote.
"""

import csv
import json
import os
import re
import shlex
import shutil
import sys

import pytest
import yaml
from mlflow import MlflowClient

from pipelines import params
from pipelines.runtime import experiments, tracking
from pipelines.support.errors import VSRError
from pipelines.workspace import creation, yaml_editor
from tests.support import shots
from tests.support.front_door import film
from tests.support.project import ROOT, existing

METHODS = params.FILES["methods"]
IDENTITY = {
    f"GIT_{role}_{key}": value
    for role in ("AUTHOR", "COMMITTER")
    for key, value in (("NAME", "test"), ("EMAIL", "test@example.org"))
}
IN_EXPERIMENT = {experiments.NAME: "trial", experiments.PATCHED: "1"}
UNPATCHED = (sys.executable, "-c", "import sys, dvc.cli; sys.exit(dvc.cli.main())")
"""DVC as it runs from another environment, or through its Python API."""


def project_at(root):
    project = existing(root)
    project.environment |= IDENTITY | {"VSR_TRAIN_CPUS": "1"}
    return project


def workspace(root, **entries):
    """An empty workspace with these entries of params.yaml, committed."""
    text = creation.params_of([]).text
    creation.create(root, yaml_editor.with_values(text, yaml_editor.values_of(text) | entries))
    creation.commit(root)
    return project_at(root)


def footage(source):
    return {"mine": {"kind": "videos", "source": source, "split": "test"}}


def block(page, word):
    """The block of code of a page that has this word."""
    (code,) = (
        code
        for code in re.findall(r"```\w+\n(.*?)```", (ROOT / page).read_text(), re.DOTALL)
        if word in code
    )
    return code


def commands(page, word):
    return [shlex.split(line, comments=True) for line in block(page, word).splitlines()]


@pytest.mark.slow
def test_set_param_changes_the_named_values_and_no_others(tmp_path):
    project = workspace(tmp_path)
    before = (tmp_path / METHODS).read_text()
    values = {
        "basicvsr.small.options.channels": 32,  # has an anchor
        "basicvsr.small_tuned.options.blocks": 5,  # behind an alias
        "basicvsr.small.training.optimiser.decay": 0.25,  # behind an alias behind a merge key
    }
    project.run(
        "dvc",
        "exp",
        "run",
        "code",
        *(f"-S{METHODS}:{key}={value}" for key, value in values.items()),
    )
    wanted = yaml_editor.values_of(before)
    wanted["basicvsr"]["small"]["options"]["channels"] = 32
    wanted["basicvsr"]["small_tuned"]["options"]["blocks"] = 5
    wanted["basicvsr"]["small"]["training"]["optimiser"]["decay"] = 0.25
    after = (tmp_path / METHODS).read_text()
    assert yaml.load(after, yaml.CSafeLoader) == wanted, "is vsr_dvc.pth installed?"
    assert after.count("#") == before.count("#") and after.count("\n") < before.count("\n") + 10


@pytest.mark.slow
def test_an_invalid_value_is_refused_before_it_is_queued(tmp_path):
    project = workspace(tmp_path)
    said = project.run(
        "dvc",
        "exp",
        "run",
        "--queue",
        "-S",
        f"{METHODS}:basicvsr.small.training.rate=fast",
        status=255,
    )
    assert "basicvsr.small.training.rate" in said and "unexpected" not in said
    assert project.run("git", "status", "--porcelain") == "" and "refs/exps" not in project.run(
        "git", "show-ref"
    )


@pytest.mark.slow
def test_a_value_that_an_unpatched_dvc_loses_is_refused(tmp_path):
    project = workspace(tmp_path)
    experiments.prepare(tmp_path, {experiments.NAME: "without_values"})
    said = project.run(
        *UNPATCHED,
        "exp",
        "run",
        "code",
        "-S",
        f"{METHODS}:basicvsr.small.options.channels=32",
        status=255,
    )
    assert f"{METHODS} has aliases, and this DVC cannot set values behind them" in said


@pytest.mark.slow
@pytest.mark.sampled(2)
@pytest.mark.parametrize("source", ["../clips", "clips"])
def test_a_temporary_experiment_reads_footage_that_git_does_not_track(source, tmp_path):
    project = workspace(tmp_path / "mine", corpora=footage(source))
    video = film(project.root / source / "a.mp4", count=2)
    (project.root / "networks/_new.py").write_text("NEW = 1\n")
    project.run("dvc", "exp", "run", "--temp", "--name", "trial", "ingest@mine")
    (reference,) = re.findall(r"refs/\S+/trial", project.run("git", "show-ref"))
    assert (
        "ingest@mine"
        in yaml.safe_load(project.run("git", "show", f"{reference}:dvc.lock"))["stages"]
    )
    assert "clips" not in project.run("git", "ls-tree", "--name-only", reference)
    assert project.run("git", "show", f"{reference}:networks/_new.py") == "NEW = 1\n"
    assert video.is_file() and (project.root / "networks/_new.py").is_file()


def copy_of(root, place):
    """A copy of a workspace where DVC would make it."""
    copy = root / ".dvc/tmp/exps" / place
    project_at(root).run("git", "clone", "--quiet", ".", str(copy))
    return copy


@pytest.mark.slow
@pytest.mark.parametrize("place", ["tmpqueued", "standalone/tmpalone"])
def test_all_relative_paths_lead_to_the_same_files_from_a_copy(place, tmp_path):
    root = tmp_path / "home" / "mine"
    external = {
        "command": ["env/bin/python", "../tool/run.py", "--model=../../far/m.pth", "{output}"]
    }
    workspace(
        root,
        corpora=footage("half [tracked]"),
        baselines={
            "own": {
                "method": "bicubic",
                "profile": "published",
                "prior": "none",
                "weights": "../w.pth",
                "sha256": "a" * 64,
            }
        },
        externals={
            "run": external,
            "moved": {**external, "folder": "../repo"},
            "made": {"results": "../made/{corpus}"},
        },
    )
    files = [
        "half [tracked]/a.mp4",
        "half [tracked]/b.mp4",
        "env/bin/python",
        "../tool/run.py",
        "../../far/m.pth",
        "../w.pth",
    ]
    files += ["networks/fork/arch.py", "../repo/run.py", "../made/mine/a.mp4"]
    for file in files:
        (root / file).parent.mkdir(parents=True, exist_ok=True)
        (root / file).write_text(file)
    project_at(root).run("git", "add", f":(literal){files[0]}")
    project_at(root).run("git", "commit", "--message", "one clip")
    copy = copy_of(root, place)
    for _ in range(2):
        experiments.prepare(copy, IN_EXPERIMENT)
    assert [(copy / file).read_text() for file in files] == files
    assert (
        project_at(copy).run("git", "status", "--porcelain")
        == project_at(root).run("git", "diff")
        == ""
    )


@pytest.mark.slow
@pytest.mark.parametrize("source", ["../../../clips", "../cache"])
def test_a_path_that_cannot_be_linked_is_refused_with_the_absolute_one(source, tmp_path):
    root = tmp_path / "a/b/mine"
    workspace(root, corpora=footage(source))
    (root / source).mkdir()
    with pytest.raises(
        VSRError, match=f"corpora.mine.source .* absolute path, {os.path.normpath(root / source)}"
    ):
        experiments.prepare(copy_of(root, "tmpqueued"), IN_EXPERIMENT)
    assert not [path for path in (root / ".dvc").rglob("*") if path.is_symlink()]


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_the_sweep_of_the_docs_chooses_on_validation_clips(tmp_path, monkeypatch):
    entries = yaml.safe_load(block("docs/sweeps.md", "holidays:"))
    entries["tests"]["degradations"] = entries["degradations"] = ["bi_x4"]
    project = workspace(tmp_path / "mine", **entries)
    for number, name in enumerate(("town", "lake", "beach")):
        shots.film(tmp_path / "holidays" / f"{name}.mp4", shots.shot(number, 5, (128, 128)))
    text = (project.root / METHODS).read_text()
    short = yaml_editor.values_of(text)
    short["basicvsr"]["small"]["training"]["iterations"] = 4
    (project.root / METHODS).write_text(yaml_editor.with_values(text, short))

    queued, ran, _ = (project.run(*words) for words in commands("docs/sweeps.md", "--queue"))
    assert "warning" not in queued and "restore@" not in ran
    assert "won't be created" not in ran
    rates = {"rate-1": "0.0003", "rate-2": "0.001", "rate-3": "0.003"}
    table = csv.DictReader(project.run("dvc", "exp", "show", "--csv").splitlines())
    rows = {row["Experiment"]: row for row in table if row["Experiment"] in rates}
    assert {name: cell(row, "basicvsr.small.training.rate") for name, row in rows.items()} == rates
    first_metric = table.fieldnames[table.fieldnames.index("Executor") + 1]
    assert first_metric == "basicvsr_holidays.validation_psnr"
    scores = {name: float(row[first_metric]) for name, row in rows.items()}
    assert len(set(scores.values())) == 3

    monkeypatch.setenv("MLFLOW_TRACKING_URI", f"sqlite:///{project.root / 'mlflow.db'}")
    monkeypatch.chdir(project.root)
    client = MlflowClient()
    assert "sweep-rate" in tracking.view_addresses()
    assert not tracking.find_runs("vsr/evaluations")
    logged = {}
    for run, tags in tracking.find_runs("vsr/methods", "tags.`vsr.sweep.rate` LIKE '%'").items():
        data, name = client.get_run(run.id).data, tags["vsr.sweep.rate"]
        assert data.params["basicvsr.small.training.rate"] == rates[name]
        assert client.get_run(run.id).info.run_name == f"{name} (basicvsr_holidays)"
        assert "mlflow.runColor" not in tags  # the points' curves would all have one colour
        logged[name] = client.get_metric_history(run.id, "validation/psnr")[-1].value
    assert logged == pytest.approx(scores)

    _, tested = (project.run(*words) for words in commands("docs/sweeps.md", "apply"))
    assert "train@" not in tested and "score@" in tested
    record = json.loads((project.root / "data/trained/basicvsr_holidays/model.json").read_text())
    assert record["validation_psnr"] == pytest.approx(scores["rate-2"])


def cell(row, ending):
    (value,) = (value for column, value in row.items() if column.endswith(ending))
    return value


GRAPH = "stages:\n  train:\n    cmd: cp params.yaml model\n    params: [rate]\n    outs: [model]\n"


def train(project, rate, *, branch):
    project.run("git", "switch", "--quiet", "--create", branch)
    (project.root / "params.yaml").write_text(f"rate: {rate}\n")
    project.run("dvc", "repro")
    project.run("git", "add", "--all")
    project.run("git", "commit", "--message", branch)


def stored(folder):
    return {file.read_text() for file in (folder / "files").rglob("*") if file.is_file()}


@pytest.mark.slow
def test_the_commands_of_the_docs_lose_nothing_of_two_people_with_one_remote(tmp_path):
    remote, origin = tmp_path / "remote", tmp_path / "origin"
    workspace(origin)
    (origin / "dvc.yaml").write_text(GRAPH)
    shutil.rmtree(origin / "recipes")
    project_at(origin).run("dvc", "remote", "add", "--default", "store", str(remote))
    project_at(origin).run("git", "commit", "--all", "--message", "a stage that takes no time")
    for name in ("ann", "bob"):
        project_at(tmp_path).run("git", "clone", "--quiet", "origin", name)
    ann, bob = project_at(tmp_path / "ann"), project_at(tmp_path / "bob")
    (push,) = (
        command
        for command in commands("infra/dvc/README.md", "dvc push")
        if command[:2] == ["dvc", "push"]
    )
    _, collect = commands("docs/disk.md", "dvc gc --all-commits")  # the first has --dry

    for rate, branch in ((1, "fetched"), (2, "unknown")):
        train(bob, rate, branch=branch)
        bob.run(*push)
    bob.run("git", "push", "origin", "fetched")
    ann.run("git", "fetch")
    train(ann, 3, branch="unpushed")
    ann.run("dvc", "exp", "run", "--temp", "-S", "rate=4")
    (ann.root / "params.yaml").write_text("rate: 5\n")
    ann.run("dvc", "repro")  # never committed
    train(ann, 6, branch="current")
    ann.run(*push)
    ann.run(*collect, "--force")

    assert stored(remote) == {f"rate: {rate}\n" for rate in (1, 2, 6)}
    assert stored(ann.root / ".dvc/cache") == {f"rate: {rate}\n" for rate in (3, 4, 6)}
    ann.run("git", "switch", "fetched")
    ann.run("dvc", "pull")
    assert (ann.root / "model").read_text() == "rate: 1\n"

    # The test can fail: with --cloud, even the most careful collection deletes what this clone has
    # not heard of.
    ann.run(*collect, "--force", "--cloud")
    assert "rate: 2\n" not in stored(remote)


def test_no_block_of_code_deletes_from_a_remote():
    pages = [
        *ROOT.glob("*.md"),
        ROOT / "Makefile",
        *(ROOT / "docs").rglob("*.md"),
        *(ROOT / "infra").rglob("*"),
    ]
    lines = [
        line
        for page in pages
        if page.is_file()
        for line in page.read_text(errors="replace").splitlines()
    ]
    collections = [found for line in lines for found in re.findall(r"dvc gc[^`#]*", line)]
    assert collections and not [
        command for command in collections if re.search(r" (--cloud|-\w*c)\b", command)
    ]
