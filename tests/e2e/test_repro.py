"""The front door: the real `dvc repro` on a tiny corpus in a clone of its own, also when stages are
killed or their inputs edited.
"""

from __future__ import annotations

import json
import os
import re
import signal
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from pipelines.clips.store import Store
from pipelines.evaluation import results
from pipelines.params import FILES
from tests.support import choices
from tests.support.project import (
    IDENTITY,
    Project,
    clone,
    one_cluster,
    stage_process,
    stages_run,
    wait_for,
)
from tests.support.tiny_workspace import tiny

# The first test waits for the whole graph.
pytestmark = [pytest.mark.slow, pytest.mark.timeout(1200)]

DEGRADE, TRAIN, SCORE = (
    "degrade@parallax-bi_x4",
    "train@seem",
    "score@bicubic-parallax-bi_x4",
)
DEGRADATIONS, PROFILES = (str(FILES[name]) for name in ("recipes", "methods"))


ALONE = {"RAY_ADDRESS": "", "VSR_WORKERS": "1"}
"""A cluster of its own, of one worker."""
HERE = {"RAY_ADDRESS": "", "VSR_IN_PROCESS": "1"}
"""Without Ray, so that no worker outlives a killed stage."""


@pytest.fixture(scope="module")
def project(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Project]:
    project = clone(tmp_path_factory.mktemp("clone"), tiny).share_forks()
    project.environment["VSR_TRAIN_CPUS"] = (
        "1"  # as beside another stage; the order of summation depends on it
    )
    project.run("vsr", "repro", "--jobs", "2")
    with one_cluster(project):
        yield project


METHODS = ("seem", "dcgu", "bicubic")


def test_all_stages_leave_their_results(project: Project) -> None:
    page = (project.root / "report/index.html").read_text()
    for method in METHODS:
        metrics = json.loads(
            (project.root / "results" / method / "parallax/bi_x4/metrics.json").read_text()
        )
        assert metrics["applicable"] and metrics["protocols"]["y"]["frames"] == 6, method
        assert len(list((project.root / "results" / method).rglob("clip.mp4"))) == 1
        assert f'<tr data-method="{method}">' in page
    evaluated = [f"{method} bi_x4" for method in METHODS]
    networks, priors = (
        ["spynet_parallax", "seem", "dcgu"],
        ["motion bi_x4", "segments bi_x4"],
    )
    assert {name for name, _ in project.runs()} == {
        *networks,
        *evaluated,
        *METHODS,
        *priors,
        "report",
        "ranking",
    }
    cells = results.load(project.root / "results")
    assert [cell.method for cell in cells] == sorted(METHODS)
    for cell in cells:
        assert cell.cost and cell.timing and cell.lr == cell.cost.lr == cell.timing.lr == (16, 24)
        assert (cell.device, cell.scoring_device) == (
            "cpu" if cell.method == "bicubic" else cell.timing.device,
            "cpu",
        )
        assert cell.training_device == (None if cell.method == "bicubic" else cell.timing.device)
    assert not list((project.root / ".vsr" / "work").iterdir())


def test_networks_record_their_start_and_prior(project: Project) -> None:
    joined, guided, free = (
        json.loads((project.root / "data/trained" / name / "model.json").read_text())
        for name in ("both", "seem", "dcgu")
    )
    assert [part["name"] for part in joined["parts"]] == ["spynet_parallax", "dcgu"]
    assert any("spynet_parallax" in note and "dcgu" in note for note in guided["notes"])
    assert guided["prior"]["model"]["backend"] == "felzenszwalb"
    assert (
        free["trained_on"] == "parallax/any scale (1 to 4)"
        and "its spynet begins at random" in free["notes"]
    )
    assert not any("begins with" in note for note in free["notes"])


def test_a_second_run_does_nothing(project: Project) -> None:
    before = (project.root / "dvc.lock").read_bytes()
    assert "up to date" in project.run("dvc", "repro")
    assert "up to date" in project.run("vsr", "repro", "--jobs", "2")
    assert (project.root / "dvc.lock").read_bytes() == before


def replace_text(path: Path, old: str, new: str) -> Callable[[], None]:
    """Replace the first `old` in a file. Returns a function that undoes it."""
    before = path.read_text()
    assert old in before
    path.write_text(before.replace(old, new, 1))
    return lambda: None if path.write_text(before) else None


def add_code(path: Path) -> Callable[[], None]:
    """Add a statement to a Python file. Returns a function that undoes it."""
    before = path.read_text()
    path.write_text(before + "EDITED = True\n")
    return lambda: None if path.write_text(before) else None


def add_file(folder: Path) -> Callable[[], None]:
    """Add a file to a store. Returns a function that undoes it."""
    (folder / "stray").write_text("not there before")
    return (folder / "stray").unlink


def edit_during(project: Project, stage: str, edits: Callable[[], None], *command: str) -> str:
    """Run a stage and edit its inputs as soon as it has computed its run key. The stage must fail;
    returns its output.
    """
    before = (project.root / "dvc.lock").read_bytes()
    folders = {path.name for path in (project.root / ".vsr/work").iterdir()}
    process = project.start(
        *(command or ("dvc", "repro", "--force", "--no-run-cache", "--single-item", stage))
    )
    wait_for(
        lambda: {path.name for path in (project.root / ".vsr/work").iterdir()} != folders, process
    )
    edits()
    output, _ = process.communicate(timeout=240)
    assert process.returncode, output
    assert "Traceback" not in output and output.count("error: ") == 1
    assert (project.root / "dvc.lock").read_bytes() == before
    return output


def rerun(project: Project, stage: str, **variables: str) -> str:
    """Run a stage again without DVC's run cache, check that its outputs have the same bytes, and
    return what it prints.
    """
    before = project.locked()[stage]
    output = project.run("dvc", "repro", "-sf", "--no-run-cache", stage, **variables)
    assert project.locked()[stage] == before
    assert not list((project.root / ".vsr/work").iterdir())
    return output


def test_a_training_without_ray_gives_the_same_bytes(project: Project) -> None:
    assert "step 6/6" in rerun(project, TRAIN, **HERE)


def test_edits_during_a_degradation_are_refused(project: Project) -> None:
    undo: list[Callable[[], None]] = []
    root, out = project.root, project.root / "data/lr/parallax/bi_x4"

    def edits() -> None:
        undo.append(replace_text(root / DEGRADATIONS, "scale: 4", "scale: 3"))
        undo.append(add_code(root / "models/common/resize.py"))
        undo.append(add_file(root / "data/hr/parallax"))

    output = edit_during(project, DEGRADE, edits)
    assert (
        f"{DEGRADE} was edited while it ran" in output
        and f"undo the edit and `dvc repro {DEGRADE}`" in output
    )
    for edited in (
        f"{DEGRADATIONS}: bi_x4 was [{{'op': 'bicubic', 'scale': 4}}] and now is [{{'op': 'bicubic', 'scale': 3}}]",
        "models/common/resize.py changed",
        "data/hr/parallax changed",
    ):
        assert edited in output
    assert not out.exists()
    for each in undo:
        each()
    # The workers have refused the edited code, so no clip of it is resumed.
    assert not list((root / ".vsr/work").glob("*/lr/*.json"))
    rerun(project, DEGRADE)


@pytest.mark.long
def test_a_checkout_of_another_commit_is_refused(project: Project) -> None:
    root = project.root
    replace_text(root / DEGRADATIONS, "scale: 4", "scale: 2")
    add_code(root / "models/common/resize.py")
    project.run("git", "checkout", "--quiet", "-b", "other")
    project.run("git", *IDENTITY, "commit", "--quiet", "--all", "--message", "other")
    project.run("git", "checkout", "--quiet", "-")
    output = edit_during(
        project,
        DEGRADE,
        lambda: None if project.run("git", "checkout", "--quiet", "other") else None,
    )
    assert "bi_x4 was" in output and "models/common/resize.py changed" in output
    assert not (root / "data/lr/parallax/bi_x4").exists()
    project.run("git", "checkout", "--quiet", "-")
    rerun(project, DEGRADE)


@pytest.mark.long
def test_edits_during_a_training_are_refused(project: Project) -> None:
    undo: list[Callable[[], None]] = []
    root, out = project.root, project.root / "data/trained/seem"

    def edits() -> None:
        undo.append(replace_text(root / PROFILES, "rate: 0.001", "rate: 0.005"))
        undo.append(add_file(root / "data/lr/parallax/bi_x4"))

    output = edit_during(project, TRAIN, edits)
    for edited in (
        f"{PROFILES}: seem_basicvsr.small.training.rate was 0.001 and now is 0.005",
        "data/lr/parallax/bi_x4 changed",
    ):
        assert edited in output
    assert f"`dvc repro {TRAIN}` resumes the work in .vsr/work/" in output and not out.exists()
    runs = project.runs()
    for each in undo:
        each()
    rerun(project, TRAIN)
    assert project.runs() == runs  # the same run of MLflow went on


@pytest.mark.long
def test_edits_during_a_scoring_side_by_side_with_others_are_refused(project: Project) -> None:
    undo: list[Callable[[], None]] = []
    root, out = project.root, project.root / "results/bicubic/parallax/bi_x4"

    def psnr() -> float:
        return json.loads((out / "metrics.json").read_text())["protocols"]["y"]["metrics"]["psnr"]

    before, params = psnr(), (root / "params.yaml").read_bytes()
    project.change(
        lambda params: params["tests"]["corpora"]["parallax"].update(metrics=["psnr"])
    )  # stale
    project.run("dvc", "repro", "code", "check")  # they read all of params.yaml

    def edits() -> None:
        undo.append(replace_text(root / "params.yaml", "window: 8", "window: 7"))
        undo.append(add_code(root / "models/common/resize.py"))
        undo.append(add_file(root / "data/lr/parallax/bi_x4"))

    output = edit_during(project, SCORE, edits, "vsr", "repro", "--jobs", "2", SCORE)
    for edited in (
        "params.yaml: tests.corpora.parallax.passes.window was 8 and now is 7",
        "models/common/resize.py changed",
        "data/lr/parallax/bi_x4 changed",
    ):
        assert edited in output
    assert f"failed: {SCORE}" in output and not out.exists()
    for each in undo:
        each()
    project.run("dvc", "repro", "--single-item", SCORE)
    rerun(project, SCORE)
    assert psnr() == before
    (root / "params.yaml").write_bytes(params)
    project.run("dvc", "repro", "--single-item", SCORE)


def test_stale_is_what_an_edit_can_change(project: Project) -> None:
    def stale() -> set[str]:
        project.run("vsr", "sources")
        return set(json.loads(project.run("dvc", "status", "--json"))) - {"code"}

    assert not stale()
    undo = add_code(project.root / "models/backbones/recurrent.py")
    try:
        assert stale() == {"check", "train@seem", "train@dcgu"}
    finally:
        undo()
    undone = [
        replace_text(
            project.root / "models/backbones/recurrent.py", '"""', '# A comment.\n"""Edited: '
        ),
        add_code(project.root / "pipelines/support/console/progress.py"),
    ]
    assert stages_run(project.run("dvc", "repro")) == {"code"}
    for undo in undone:
        undo()
    project.run("dvc", "repro", "code")


@pytest.mark.long
def test_a_stage_whose_fingerprint_is_outdated_is_refused(project: Project) -> None:
    """The short form is in test_orchestration.py."""
    undo = replace_text(
        project.root / "models/bicubic.py",
        "import math\n",
        "import math\n\nimport models.backbones.cleaning\n",
    )
    output = project.run(
        "dvc", "repro", "--force", "--no-run-cache", "--single-item", "adopt@bicubic", status=255
    )
    assert (
        "models/bicubic.py and " in output
        and "changed after the stage `code` ran: run `dvc repro` without" in output
    )
    assert stages_run(project.run("dvc", "repro", "adopt@bicubic")) == {"code", "adopt@bicubic"}
    assert "models/backbones/cleaning.py" in json.loads(
        (project.root / "data/code/networks/bicubic.json").read_text()
    )
    undo()
    assert "bicubic" in project.run("vsr", "sources") and "up to date" in project.run(
        "vsr", "sources"
    )
    project.run("dvc", "repro", "adopt@bicubic")


@pytest.mark.long
def test_a_metric_without_weights_and_a_clip_that_fails_are_named(
    project: Project, tmp_path: Path
) -> None:
    stage, path = (
        "score@bicubic-parallax-bi_x4",
        project.root / "results/bicubic/parallax/bi_x4/metrics.json",
    )
    params, plain = (project.root / "params.yaml").read_bytes(), json.loads(path.read_text())

    def measure(*metrics: str) -> None:
        project.change(
            lambda params: params["tests"]["corpora"]["parallax"].update(metrics=list(metrics))
        )

    measure("psnr", "niqe")
    shown = project.run(
        "dvc", "repro", "--single-item", stage, status=255, XDG_CACHE_HOME=str(tmp_path)
    )
    assert "niqe needs the weights 'niqe': put niqe_pris_params.npz from https://" in shown
    assert "Traceback" not in shown and not path.exists()
    measure("psnr", "tof_farneback")
    changed = json.loads(project.run("dvc", "status", "--json"))
    assert {name.partition("@")[0] for name in changed} == {
        "code",
        "check",
        "score",
        "report",
    }
    assert stages_run(project.run("dvc", "repro", stage)) == {"code", stage}  # nothing is restored
    found = json.loads(path.read_text())["protocols"]
    (clip,) = found["y"]["clips"]
    assert found["y"]["metrics"]["psnr"] == plain["protocols"]["y"]["metrics"]["psnr"]
    assert (
        set(found["y"]["metrics"])
        == set(found["y"]["clips"][clip]["metrics"])
        == {"psnr", "tof_farneback"}
    )
    assert set(found["rgb"]["metrics"]) == {"psnr"}  # the others do not depend on the protocol
    measure("psnr", "ms_ssim")
    project.run("dvc", "repro", "--single-item", stage)
    assert f"ms_ssim (y) leaves out 6 of 6 frames: clip '{clip}' frame 0" in " ".join(
        json.loads(path.read_text())["notes"]
    )
    measure("ms_ssim")
    shown = project.run("dvc", "repro", "--single-item", stage, status=255)
    assert f"clip '{clip}' frame 0 is 96x64, too small for protocol 'y' with ms_ssim" in shown
    assert "Traceback" not in shown and not path.exists()
    (project.root / "params.yaml").write_bytes(params)
    project.run("dvc", "repro", "--single-item", stage)
    assert json.loads(path.read_text()) == plain
    assert stages_run(project.run("dvc", "repro")) <= {"code", "check"}  # they read all params


def test_outputs_name_no_machine(project: Project) -> None:
    for folder in ("data", "results", "report"):
        for path in (project.root / folder).rglob("*"):
            if path.is_file():
                content = path.read_bytes()
                assert str(project.root).encode() not in content, path
                assert (
                    os.uname().nodename.encode() not in content or len(os.uname().nodename) < 6
                ), path


@pytest.mark.long
def test_data_bytes_do_not_depend_on_the_workers(project: Project) -> None:
    """The short form is below, for degraded clips."""
    data = ["ingest@parallax", "masks@segments_parallax_bi_x4", "flows@motion_parallax_bi_x4"]
    before = {name: project.locked()[name] for name in data}
    project.run("dvc", "repro", "--force", "--single-item", "--no-run-cache", *data, **ALONE)
    assert {name: project.locked()[name] for name in data} == before


def test_a_new_degradation_line_runs_only_its_stages(project: Project) -> None:
    project.change(
        lambda params: params["degradations"].append("realworld_x4")
    )  # everything is random in it
    readers_of_all_params = {"code", "check", "report"}
    run = stages_run(project.run("dvc", "repro"))
    assert run == {"degrade@parallax-realworld_x4", *readers_of_all_params}
    assert (
        Store(project.root / "data/lr/parallax/realworld_x4").split("test")[0].attributes.width
        == 24
    )


MANY = 6


def _ingest_many(project: Project) -> None:
    """Add the corpus `many` with `MANY` clips, and a random degradation, unless another test has."""

    def add(params: dict[str, Any]) -> None:
        params["degradations"] = ["bi_x4", "realworld_x4"]
        params["corpora"]["many"] = {
            **params["corpora"]["parallax"],
            "clips": {"test": MANY},
            "height": 128,
            "width": 192,
        }

    project.change(add)
    project.run("dvc", "repro", "ingest@many")


def _killed_and_resumed(project: Project, name: str, finished: str, out: str) -> None:
    """A stage with one worker is killed. With all workers it resumes without the clips that are
    `finished` in its work folder, and its output is that of a run that nothing disturbs.
    """

    def done() -> int:
        return len(list((project.root / ".vsr" / "work").glob(finished)))

    process = project.start("dvc", "repro", "--single-item", name, **ALONE)
    stage = stage_process(process, f"stages.{name.partition('@')[0].partition('_')[0]}")
    wait_for(lambda: done() >= 1, process)
    stage.send_signal(signal.SIGKILL)
    process.communicate(timeout=120)
    kept = done()
    assert process.returncode != 0 and 1 <= kept < MANY
    assert not (project.root / out).exists()
    output = project.run("dvc", "repro", "--single-item", name)
    assert f"/{MANY - kept} clips" in output
    resumed = project.locked()[name]
    project.run("dvc", "repro", "--force", "--single-item", "--no-run-cache", name)
    assert project.locked()[name] == resumed


@pytest.mark.long
def test_a_killed_degrade_stage_goes_on_and_ends_with_the_same_bytes(project: Project) -> None:
    _ingest_many(project)
    _killed_and_resumed(
        project, "degrade@many-realworld_x4", "*/lr/*.json", "data/lr/many/realworld_x4"
    )


SLOW_METRIC = """\
import time


def error(restored, truth):
    time.sleep(0.25)
    return (restored - truth).abs().mean()
"""
"""PSNR alone scores all clips in a second, and on a busy machine the kill would come too late."""


@pytest.mark.long
@pytest.mark.parametrize("stage", ["restore", "score"])
def test_a_killed_test_of_a_pair_goes_on_and_ends_with_the_same_bytes(
    project: Project, stage: str
) -> None:
    """The short forms are in test_pool.py, and in test_saved_results.py for what scoring keeps of a
    clip.
    """
    _ingest_many(project)
    before = (project.root / "params.yaml").read_bytes()
    (project.root / "slow.py").write_text(SLOW_METRIC)

    def add(params: dict[str, Any]) -> None:
        params["metrics"] = {
            "slow": {
                "code": "slow.py:error",
                "takes": "frame",
                "reference": True,
                "better": "lower",
            }
        }
        test = params["tests"]["corpora"]["parallax"]
        params["tests"]["corpora"]["many"] = {**test, "metrics": [*test["metrics"], "slow"]}

    project.change(add)
    pair, finished, out = (
        "bicubic-many-bi_x4",
        "*/restored/*.json",
        "data/restored/bicubic/many/bi_x4",
    )
    try:
        inputs = "code", "degrade@many-bi_x4"
        project.run("dvc", "repro", "--single-item", *inputs)
        if stage == "score":
            project.run("dvc", "repro", "--single-item", f"restore@{pair}")
            finished, out = "*/scored/*/*.pickle", "results/bicubic/many/bi_x4"
        _killed_and_resumed(project, f"{stage}@{pair}", finished, out)
    finally:
        (project.root / "params.yaml").write_bytes(before)


def longer(params: dict[str, Any]) -> None:
    """Add the experiment `longer`: more steps of `seem`."""
    profile = {**params["methods"]["seem_basicvsr"]["small"]}
    profile["training"] = {**profile["training"], "iterations": 30, "validate_every": 5}
    params["methods"]["seem_basicvsr"]["longer"] = profile
    params["experiments"]["longer"] = {**params["experiments"]["seem"], "profile": "longer"}


def test_a_killed_training_goes_on_in_the_same_mlflow_run(project: Project) -> None:
    name = "train@longer"
    project.change(longer)
    project.run("dvc", "repro", "code")
    process = project.start("dvc", "repro", "--single-item", name, **HERE)
    stage = stage_process(process, "stages.train")
    wait_for(lambda: bool(list((project.root / ".vsr/work").glob("*/last.pt"))), process)
    stage.send_signal(signal.SIGKILL)
    process.communicate(timeout=120)
    assert process.returncode != 0
    project.change(
        lambda params: params["methods"]["seem_basicvsr"]["longer"]["training"].update(
            validate_every=10
        )
    )
    output = project.run("dvc", "repro", "--single-item", name)
    resumed = re.search(r"resuming at step (\d+)/30", output)
    assert resumed and int(resumed[1]) >= 5, output
    assert [run for run, _ in project.runs()].count("longer") == 1
    record = json.loads((project.root / "data/trained/longer/model.json").read_text())
    assert ("longer", record["run_key"]) in project.runs()
    # `validate_every` changes no weight, so a finished training is not repeated for it either.
    before = project.locked()[name]
    project.change(
        lambda params: params["methods"]["seem_basicvsr"]["longer"]["training"].update(
            validate_every=15
        )
    )
    assert (
        "reused" in project.run("dvc", "repro", "--single-item", name)
        and project.locked()[name] == before
    )


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("edit", "sentence"),
    [
        (
            lambda params: params["recipes"].update(bi_x4=[{"op": "bicubic", "scale": 0}]),
            "recipes/degradations.yaml: 'bi_x4.0.scale' is 0",
        ),
        (lambda params: params["corpora"]["parallax"].update(widht=96), "did you mean 'width'?"),
    ],
)
def test_bad_params_end_the_stage_with_one_sentence(
    project: Project, edit: Callable[[dict[str, Any]], None], sentence: str
) -> None:
    before = choices.shipped(project.root)
    project.change(edit)
    try:
        output = project.run(
            sys.executable,
            "-m",
            "stages.degrade",
            "--corpus",
            "parallax",
            "--degradation",
            "bi_x4",
            status=1,
        )
        assert (
            sentence in output
            and "Traceback" not in output
            and len(output.strip().splitlines()) == 1
        )
    finally:
        choices.put(project.root, before)


def test_experiments_are_checked_before_any_stage_runs(project: Project) -> None:
    before = choices.shipped(project.root)
    project.change(lambda params: params["experiments"]["seem"].update(prior="none"))
    try:
        output = project.run("vsr", "repro", "train@seem", status=1)
        assert (
            "error: params.yaml: experiments.seem: seem_basicvsr takes masks: set `prior`" in output
            and "] done" not in output
        )
    finally:
        choices.put(project.root, before)


def test_an_unreachable_mlflow_is_told_before_the_training(project: Project) -> None:
    name = "train@seem"
    command = ("dvc", "repro", "--force", "--single-item", name)
    output = project.run(*command, status=255, MLFLOW_TRACKING_URI="http://127.0.0.1:9")
    assert "error: " in output and "127.0.0.1:9" in output and "Traceback" not in output
    project.run("dvc", "checkout", name)


@pytest.mark.long
def test_a_method_by_its_name_is_tested_and_reported(project: Project) -> None:
    """The short form is in test_orchestration.py."""
    project.change(longer)
    output = project.run("vsr", "repro", "--jobs", "2", "longer")
    assert (
        "[score@longer-parallax-bi_x4] done" in output
        and "[measure@longer-parallax] done" in output
        and "@many" not in output
    )
    shown = (project.root / "report/results.csv").read_text()
    assert "longer" in shown and "bicubic,parallax,bi_x4" in shown
