"""Run keys and stages side by side, in a small DVC project of stub commands."""

from __future__ import annotations

import json
import os
import pickle
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest
import yaml

from pipelines.params import Suite
from pipelines.runtime.cleanup import clean
from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.dvc import lineage, workspace_lock
from pipelines.runtime.dvc.stage_graph import Graph, StageGraph
from pipelines.runtime.scheduler import repro as module
from pipelines.runtime.scheduler.display import display
from pipelines.runtime.scheduler.plan import Times
from pipelines.runtime.scheduler.repro import repro
from pipelines.runtime.scheduler.running import _order, _startable, run_stage, run_stages
from pipelines.runtime.scheduler.targets import stages_by_method
from pipelines.runtime.shortcuts.fork_server import ADDRESS
from pipelines.support.errors import VSRError
from tests.support import forking

GRAPH = """
stages:
  make:
    foreach: ${corpora}
    do:
      cmd: python work.py ${key} ${item.value} > hr_${key}
      params: ["corpora.${key}"]
      deps: [work.py]
      outs: ["hr_${key}"]
  degrade:
    matrix:
      corpus: ${corpora}
      degradation: ${degradations}
    cmd: cat hr_${item.corpus} > lr_${item.corpus}_${item.degradation}
    params: ["degradations.${item.degradation}"]
    deps: ["hr_${item.corpus}"]
    outs: ["lr_${item.corpus}_${item.degradation}"]
  report:
    cmd: cat lr_one_x2 lr_two_x2 > report
    deps: [lr_one_x2, lr_two_x2]
    outs: [report]
"""
METHODS = """
stages:
  train:
    foreach: [first, second]
    do:
      cmd: echo ${item} > net_${item}
      deps: [work.py]
      outs: ["net_${item}"]
  restore:
    matrix:
      method: [first, second]
      degradation: [x2, x4]
    cmd: cp net_${item.method} restored_${item.method}_${item.degradation}
    deps: ["net_${item.method}"]
    outs: ["restored_${item.method}_${item.degradation}"]
  score:
    matrix:
      method: [first, second]
      degradation: [x2, x4]
    cmd: mkdir -p results && cp restored_${item.method}_${item.degradation} results/${item.method}_${item.degradation}
    deps: ["restored_${item.method}_${item.degradation}"]
    outs: ["results/${item.method}_${item.degradation}"]
  measure:
    foreach: [first, second]
    do:
      cmd: mkdir -p results && cp net_${item} results/${item}_measured
      deps: ["net_${item}"]
      outs: ["results/${item}_measured"]
  report:
    cmd: cat results/* > report
    deps: [results]
    outs: [report]
"""
WORK = """
import sys
if sys.argv[2] == "13":
    from pipelines.support.console import status
    status.listen_to_request()
    sys.exit(status.attach_errors("error: thirteen."))
print(*sys.argv[1:])
"""
SLOW = """
import pathlib, sys, time
from pipelines.support.console.exits import translate_errors
path = pathlib.Path(f"working-{sys.argv[1]}")
with translate_errors():
    try:
        path.touch()
        for _ in range(10 * 300):  # Python handles a signal that comes just before a sleep after it
            time.sleep(0.1)
    finally:
        path.unlink()
"""


def dvc(root: Path, *words: str) -> None:
    path = (
        f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"  # the stages say `python`
    )
    subprocess.run(
        [sys.executable, "-m", "dvc", *words],
        cwd=root,
        check=True,
        capture_output=True,
        env={**os.environ, "PATH": path},
    )


@pytest.fixture(scope="module", autouse=True)
def forked() -> Iterator[None]:
    """Stages start as those of `vsr repro` do."""
    with patch.dict(os.environ, forking.variables()):
        yield


@pytest.fixture
def root(initialised: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("RAY_ADDRESS", "no stage here needs a cluster")
    shutil.copytree(initialised, tmp_path, dirs_exist_ok=True)
    (tmp_path / "dvc.yaml").write_text(GRAPH)
    (tmp_path / "work.py").write_text(WORK)
    set_params(tmp_path)
    return tmp_path


def set_params(
    root: Path, one: int = 1, two: int = 2, degradations: tuple[str, ...] = ("x2", "x4")
) -> None:
    corpora = {"one": {"value": one}, "two": {"value": two}}
    params = {"corpora": corpora, "degradations": {name: {"scale": name} for name in degradations}}
    (root / "params.yaml").write_text(yaml.safe_dump(params))


def locked(root: Path) -> dict[str, object]:
    return yaml.safe_load((root / "dvc.lock").read_text())["stages"]


def test_the_run_key_is_of_all_that_the_result_depends_on(root: Path) -> None:
    (root / "hr_one").write_text("one")
    first = lineage.stage("degrade@one-x2", root)
    assert first.inputs.keys() == {"hr_one"} and first.params == {
        "params.yaml": {"degradations.x2": {"scale": "x2"}}
    }
    assert first.work.is_relative_to(root) and lineage.stage("degrade@one-x2", root) == first
    set_params(root, one=5, degradations=("x2", "x4", "x8"))  # nothing of this stage
    assert lineage.stage("degrade@one-x2", root).run_key == first.run_key
    assert lineage.stage("degrade@one-x4", root).run_key != first.run_key
    (root / "hr_one").write_text("two")
    changed = lineage.stage("degrade@one-x2", root)
    assert changed.run_key != first.run_key and changed.inputs != first.inputs
    before = lineage.stage("make@one", root).run_key
    (root / "work.py").write_text(WORK + "# changed\n")
    assert lineage.stage("make@one", root).run_key != before


def test_a_stage_that_dvc_cannot_identify(root: Path) -> None:
    with pytest.raises(VSRError, match="has no such stage"):
        lineage.stage("degrade@three-x2", root)
    with pytest.raises(VSRError, match="hr_one is missing"):
        lineage.stage("degrade@one-x2", root)


def test_files_edited_during_a_stage_are_named(root: Path) -> None:
    (root / "hr_one").write_text("one")
    begun = lineage.stage("degrade@one-x2", root)
    lineage.verify(begun)
    (root / "hr_one").touch()  # the same content
    set_params(root, one=5)  # nothing of this stage
    lineage.verify(begun)
    set_params(root, one=5, degradations=("x4",))
    with pytest.raises(VSRError, match="degrade@one-x2: dvc.yaml has no such stage"):
        lineage.verify(begun)
    (root / "params.yaml").write_text(
        "corpora: {one: {value: 1}}\ndegradations: {x2: {scale: {by: 3, of: x2}}}\n"
    )
    (root / "hr_one").write_text("two")
    with pytest.raises(
        VSRError,
        match="params.yaml: degradations.x2.scale was 'x2' and now is nothing, .*x2.scale.by was nothing and now is 3",
    ):
        lineage.verify(begun)
    with pytest.raises(
        VSRError, match="and 1 more.* `dvc repro degrade@one-x2` runs with the old inputs"
    ):
        lineage.verify(begun)
    set_params(root)
    begun.work.mkdir(parents=True)
    (begun.work / "last.pt").touch()
    with pytest.raises(
        VSRError, match=f"hr_one changed.* resumes the work in .vsr/work/{begun.run_key}"
    ):
        lineage.verify(begun)
    (root / "hr_one").unlink()
    with pytest.raises(VSRError, match="hr_one is missing"):
        lineage.verify(begun)
    (root / "hr_one").write_text("one")
    lineage.verify(begun)


def test_outputs_of_a_stage_that_was_edited_are_taken_away(root: Path) -> None:
    (root / "hr_one").write_text("one")
    begun, out = lineage.stage("degrade@one-x2", root), root / "lr_one_x2"
    out.write_text("made")
    lineage.verify_outputs(begun)
    assert out.exists()
    (root / "hr_one").write_text("two")
    with pytest.raises(VSRError, match="hr_one changed"):
        lineage.verify_outputs(begun)
    assert not out.exists()
    out.mkdir()  # a store
    with pytest.raises(VSRError, match="hr_one changed"):
        lineage.verify_outputs(begun)
    assert not out.exists()


def test_without_a_snapshot_edited_code_fails_the_stage(root: Path) -> None:
    fingerprint = fingerprints.NETWORKS / "mine.json"
    (root / "networks").mkdir()
    (root / "networks/mine.py").write_text("one = 1\n")
    fingerprints.write(root)
    (root / "dvc.yaml").write_text(
        f"stages: {{make: {{cmd: 'true', deps: [{fingerprint}, work.py]}}}}\n"
    )
    begun = lineage.stage("make", root)
    assert begun.inputs.keys() == {"work.py"}
    (root / "networks/mine.py").write_text("one = 1  # a comment\n")
    lineage.verify(begun)
    (root / "networks/mine.py").write_text("one = 2\n")
    with pytest.raises(VSRError, match="networks/mine.py changed"):
        lineage.verify(begun)


def test_work_that_no_run_needs_is_removed(root: Path) -> None:
    assert clean(root) == []
    (root / "hr_one").write_text("one")
    begun = [lineage.stage(name, root) for name in ("make@one", "make@two", "degrade@one-x2")]
    lost = lineage.stage("degrade@one-x4", root)
    for stage in (*begun, lost):
        lineage.start_work(stage)
        (stage.work / "last.pt").write_bytes(bytes(1000))
    old = root / ".vsr/work/0123456789abcdef"
    old.mkdir()  # does not say whose it is
    assert clean(root) == []  # degrade@two-x2 has no run key until hr_two is there
    set_params(root, two=5)
    (removed,) = clean(root)
    assert (removed.key, removed.stage) == (begun[1].run_key, "make@two") and removed.size >= 1000
    (root / "hr_one").unlink()  # made again, it would be the same
    assert clean(root) == [] and lost.work.is_dir()
    (root / "hr_one").write_text("one")
    (root / "hr_two").write_text("two")
    for name in ("lr_one_x2", "lr_two_x2"):
        (root / name).write_text("x")
    assert [one.key for one in clean(root)] == [old.name]
    assert {path.name for path in (root / ".vsr/work").iterdir()} == {
        begun[0].run_key,
        begun[2].run_key,
        lost.run_key,
    }


@pytest.mark.slow
def test_a_second_command_waits_and_says_for_whom(root: Path) -> None:
    command = [
        sys.executable,
        "-c",
        "from pathlib import Path; from pipelines.runtime.scheduler.repro import repro\nprint(repro(Path.cwd(), 1))",
    ]
    with workspace_lock.hold(root, "vsr repro first"):
        assert repro(root, 1, dry=True)  # only reads
        process = subprocess.Popen(
            command, cwd=root, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
        )
        assert process.stderr
        assert (
            process.stderr.readline()
            == f"waiting for `vsr repro first` (process {os.getpid()}) to finish in this workspace\n"
        )
        assert process.poll() is None and not (root / "dvc.lock").exists()
    said, _ = process.communicate(timeout=200)
    assert said.splitlines()[-1] == "True" and len(locked(root)) == 7


@pytest.mark.slow
def test_finished_stages_are_pulled_from_the_remote(
    root: Path, tmp_path_factory: pytest.TempPathFactory, capsys: pytest.CaptureFixture[str]
) -> None:
    dvc(root, "remote", "add", "--default", "store", str(tmp_path_factory.mktemp("remote")))
    assert repro(root, jobs=2)
    assert "A DVC remote is configured: `vsr repro --pull` downloads" in capsys.readouterr().out
    dvc(root, "push", "--run-cache")
    made = locked(root)
    for path in root.iterdir():
        if path.name in ("dvc.lock", "report") or path.name.startswith(("hr_", "lr_")):
            path.unlink()
    shutil.rmtree(root / ".dvc" / "cache")
    (root / "work.py").write_text(WORK)
    assert repro(root, jobs=2, pull=True)
    said = capsys.readouterr().out
    assert "A DVC remote" not in said and "Running stage" not in said
    assert locked(root) == made and (root / "report").read_text() == "one 1\ntwo 2\n"


@pytest.mark.slow
def test_side_by_side_gives_the_lock_of_dvc_repro(
    root: Path, tmp_path_factory: pytest.TempPathFactory
) -> None:
    serial = tmp_path_factory.mktemp("serial") / "clone"
    shutil.copytree(root, serial)
    dvc(serial, "repro")
    assert repro(root, jobs=3)
    assert locked(root) == locked(serial)
    assert (root / "report").read_text() == "one 1\ntwo 2\n"


@pytest.mark.slow
def test_a_failed_stage_loses_only_its_dependents(
    root: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    set_params(root, two=13)
    assert not repro(root, jobs=2)
    said = capsys.readouterr().out
    assert "error: thirteen." in said
    assert said.splitlines()[-2:] == ["failed: make@two", "  thirteen."]
    assert set(locked(root)) == {"make@one", "degrade@one-x2", "degrade@one-x4"}
    for lost in ("degrade@two-x2", "degrade@two-x4", "report"):
        assert f"skipped, as it depends on a failed stage: {lost}" in said
    set_params(root, two=3)
    assert repro(root, jobs=2)
    assert "make@one" not in capsys.readouterr().out and len(locked(root)) == 7


@pytest.mark.slow
def test_only_what_is_stale_and_asked_for_runs(
    root: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert repro(root, jobs=2, targets=["degrade@one-x2"])
    assert set(locked(root)) == {"make@one", "degrade@one-x2"}
    assert repro(root, jobs=2)
    capsys.readouterr()
    assert repro(root, jobs=2)
    assert capsys.readouterr().out == "Everything is up to date.\n"
    with pytest.raises(VSRError, match="did you mean 'make@one'"):
        repro(root, jobs=1, targets=["make@onne"])


@pytest.mark.slow
def test_footage_that_is_missing_is_named_before_any_work(
    root: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (root / "dvc.yaml").write_text(GRAPH.replace("deps: [work.py]", "deps: [work.py, ../footage]"))
    with pytest.raises(
        VSRError,
        match=r"^make@one needs \.\./footage, which does not exist: create it, or correct its path",
    ):
        repro(root, jobs=1)
    assert not capsys.readouterr().out and not (root / "dvc.lock").exists()
    (root.parent / "footage").touch()
    assert repro(root, jobs=1, targets=["make@one"])


@pytest.mark.slow
def test_a_method_is_made_tested_and_shown_with_what_there_is(
    root: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    (root / "dvc.yaml").write_text(METHODS)
    monkeypatch.setattr(module, "_are_ready", lambda *_: True)  # nothing is really trained
    assert repro(root, jobs=2, targets=["first"])
    assert set(locked(root)) == {
        *("train@first", "measure@first", "report"),
        *(
            f"{group}@first-{degradation}"
            for group in ("restore", "score")
            for degradation in ("x2", "x4")
        ),
    }
    assert (root / "report").read_text() == "first\n" * 3
    capsys.readouterr()
    assert repro(root, jobs=2, targets=["first"])
    assert capsys.readouterr().out == "Everything is up to date.\n"
    (root / "report").unlink()
    assert repro(root, jobs=2, targets=["first", "train@second"])
    assert (root / "report").read_text() == "first\n" * 3 and set(locked(root)) >= {
        "report",
        "train@second",
    }
    assert not any(stage.startswith(("restore@second", "score@second")) for stage in locked(root))
    with pytest.raises(VSRError, match="unknown stage or method 'fist': did you mean 'first'"):
        repro(root, jobs=1, targets=["fist"])


@pytest.mark.slow
def test_changed_stages_are_those_of_dvc_status(root: Path) -> None:
    def compare() -> set[str]:
        command = [sys.executable, "-m", "dvc", "status", "--json"]
        status = json.loads(
            subprocess.run(command, cwd=root, check=True, capture_output=True, text=True).stdout
        )
        with closing(StageGraph(root)) as graph:
            changed = graph.changed(graph.needs)
        assert changed == status.keys()
        return changed

    assert len(compare()) == 7
    assert repro(root, jobs=2)
    assert not compare()
    set_params(root, one=3)
    (root / "lr_two_x4").unlink()
    assert compare() == {"make@one", "degrade@two-x4"}
    (root / "work.py").write_text(WORK + "# changed\n")
    (root / "hr_two").write_text("edited")
    assert compare() == {"make@one", "make@two", "degrade@two-x2", "degrade@two-x4"}


@pytest.mark.slow
def test_a_lock_that_a_killed_dvc_left_incomplete(root: Path) -> None:
    (root / ".dvc/tmp/rwlock").write_text('{"write": {"/a": {"pi')
    assert repro(root, jobs=2) and "report" in locked(root)


def test_a_method_by_its_name_is_tested_where_a_suite_shows_it() -> None:
    def suite(method: str, *degradations: str) -> Suite:
        return Suite(
            title="",
            methods=[method],
            corpora=["clips"],
            degradations=[*degradations],
            metrics=["psnr"],
        )

    made, tests = (
        ["train@first", "measure@first-clips"],
        [f"restore@first-clips-x{scale}" for scale in (2, 3, 4)],
    )
    graph: Graph = {stage: set() for stage in (*made, *tests, "degrade@clips-x2", "report")}
    for suites, tested in (
        ([], tests),
        ([suite("second", "x2")], tests),
        (
            [suite("first", "x2"), suite("first", "x2", "x4"), suite("second", "x3")],
            [tests[0], tests[2]],
        ),
    ):
        assert stages_by_method(graph, suites) == {"first": [*made, *tested]}


def test_a_measurement_runs_alone() -> None:
    both = ["measure@first", "train@second", "measure@second", "score@first-x2"]
    assert _startable(both, [], 3) == ["train@second", "score@first-x2"]  # the others first
    assert _startable(both, ["train@third"], 2) == ["train@second"]
    assert _startable(["measure@first"], ["train@third"], 2) == []
    assert _startable(["measure@first", "measure@second"], [], 2) == ["measure@first"]
    assert _startable(both, ["measure@third"], 4) == []


def test_an_interruption_ends_a_stage_that_is_starting(
    root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    script = "import pathlib, time; time.sleep(20); pathlib.Path('finished').touch()"

    def start(command: list[str], **options: Any) -> subprocess.Popen[str]:
        process = popen([sys.executable, "-c", script], **options)
        os.kill(os.getpid(), signal.SIGINT)
        time.sleep(2)  # the main thread interrupts the running stages meanwhile
        return process

    popen = subprocess.Popen
    monkeypatch.setattr(subprocess, "Popen", start)
    shown = display({"make": set()}, {"make"}, Times(root / "times.json"), 1)
    with pytest.raises(KeyboardInterrupt), shown as lines, open(os.devnull) as lock:
        run_stages(
            {"make": set()},
            {"make"},
            1,
            partial(run_stage, root, os.environ, False, lock.fileno(), lines),
            lines,
        )
    assert not (root / "finished").exists()


def test_a_stage_that_does_not_stop_is_killed(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    script = (
        "import os, signal, time; signal.signal(signal.SIGINT, signal.SIG_IGN); "
        "os.kill(os.getppid(), signal.SIGINT); time.sleep(60)"
    )
    started = []

    def start(command: list[str], **options: Any) -> subprocess.Popen[str]:
        started.append(popen([sys.executable, "-c", script], **options))
        return started[0]

    popen = subprocess.Popen
    monkeypatch.setattr(subprocess, "Popen", start)
    monkeypatch.setattr("pipelines.runtime.scheduler.running.STOP_SECONDS", 0.2)
    shown = display({"make": set()}, {"make"}, Times(root / "times.json"), 1)
    with pytest.raises(KeyboardInterrupt), shown as lines, open(os.devnull) as lock:
        reproduce = partial(run_stage, root, os.environ, False, lock.fileno(), lines)
        run_stages({"make": set()}, {"make"}, 1, reproduce, lines)
    assert started[0].wait() == -signal.SIGKILL


@pytest.mark.slow
@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("stop", "background"),
    [(signal.SIGINT, False), (signal.SIGTERM, False), (signal.SIGTERM, True)],
    ids=["ctrl-c", "kill", "background"],
)
def test_an_interruption_ends_the_stages_that_run(
    root: Path, stop: signal.Signals, background: bool
) -> None:
    """Only the command gets the signal. It interrupts its stages, which clean up, even if it
    ignores SIGINT as a script's background commands do.
    """
    (root / "work.py").write_text(SLOW)
    command = [
        sys.executable,
        "-c",
        "from pathlib import Path; from pipelines.support.console.exits import translate_errors; from pipelines.runtime.scheduler.repro import repro\n"
        "with translate_errors(): repro(Path.cwd(), 2)",
    ]
    if background:
        command = ["sh", "-c", "trap '' INT; exec \"$@\"", "sh", *command]
    with subprocess.Popen(
        command, cwd=root, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as process:
        while len(list(root.glob("working-*"))) < 2:
            assert process.poll() is None, process.stdout and process.stdout.read()
            time.sleep(0.05)
        process.send_signal(stop)
        shown, _ = process.communicate(timeout=120)
    assert process.returncode == 128 + stop
    assert "Traceback" not in shown and shown.splitlines()[-1].startswith("interrupted: ")
    assert not list(root.glob("working-*")) and not (root / "dvc.lock").exists()


@pytest.mark.slow
@pytest.mark.long
def test_the_next_command_waits_for_the_stages_of_a_killed_one(
    root: Path, capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """They would be in its way: DVC refuses to touch what another of its processes works on."""
    monkeypatch.delenv(
        ADDRESS, raising=False
    )  # forked stages are interrupted at once, and may be gone before the next command looks
    (root / "work.py").write_text(SLOW.replace("300", "3") + "print(*sys.argv[1:])\n")
    command = [
        sys.executable,
        "-c",
        "from pathlib import Path; from pipelines.runtime.scheduler.repro import repro; repro(Path.cwd(), 2)",
    ]
    with subprocess.Popen(
        command, cwd=root, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as process:
        while len(list(root.glob("working-*"))) < 2:
            assert process.poll() is None, process.stdout and process.stdout.read()
            time.sleep(0.05)
        process.kill()
    assert repro(root, jobs=2)
    assert f"waiting for `vsr repro` (process {process.pid}) to finish" in capfd.readouterr().err
    assert (root / "report").read_text() == "one 1\ntwo 2\n"


def test_a_stage_waits_until_a_killed_one_has_left_its_work_folder(
    root: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    (root / "hr_one").write_text("one")
    stage = lineage.stage("degrade@one-x2", root)
    code = (
        "import shutil, sys, time; from pathlib import Path; from pipelines.runtime.dvc import lineage\n"
        "stage = lineage.stage('degrade@one-x2', Path.cwd()); lineage.start_work(stage); print('working', flush=True)\n"
        "time.sleep(0.5); shutil.rmtree(stage.work); (stage.root / 'left').touch()"
    )
    with subprocess.Popen(
        [sys.executable, "-c", code], cwd=root, stdout=subprocess.PIPE, text=True
    ) as process:
        assert process.stdout and process.stdout.readline() == "working\n"
        lineage.start_work(stage)
        assert (
            capfd.readouterr().err
            == "degrade@one-x2: waiting for its previous process to clean up\n"
        )
        assert (root / "left").exists() and lineage.stage_of(stage.work) == "degrade@one-x2"


def test_a_fork_of_a_killed_stage_does_not_keep_its_work_folder(root: Path) -> None:
    (root / "hr_one").write_text("one")
    stage = lineage.stage("degrade@one-x2", root)
    code = (
        "import os, pickle, sys; from pipelines.runtime.dvc import lineage\n"
        "stage = pickle.load(sys.stdin.buffer); lineage.start_work(stage)\n"
        "assert not lineage.is_running(stage.work)\n"  # only other processes count
        "if not os.fork(): print('forked', flush=True)\n"
        "sys.stdin.read()"
    )
    command = [sys.executable, "-c", code]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        pickle.dump(stage, process.stdin)
        process.stdin.flush()
        assert process.stdout.readline() == b"forked\n"
        assert lineage.is_running(stage.work)
        process.kill()
        process.wait()
        assert not lineage.is_running(stage.work)


def test_a_lock_that_is_being_written_does_not_matter(root: Path) -> None:
    """DVC writes dvc.lock in place when another stage ends."""
    (root / "hr_one").write_text("one")
    whole = yaml.safe_dump(
        {
            "schema": "2.0",
            "stages": {"old": {"cmd": "true", "outs": [{"path": "old", "md5": "0" * 32}]}},
        }
    )
    key = lineage.stage("degrade@one-x2", root).run_key
    for part in (whole[: len(whole) // 2], "schema: '2.0'\nstages: ["):
        lineage._load_stage.cache_clear()
        (root / "dvc.lock").write_text(part)
        assert lineage.stage("degrade@one-x2", root).run_key == key


def test_a_training_does_not_wait_for_the_priors_of_tests() -> None:
    graph: Graph = {
        "degrade@own-bd_x4": set(),
        "degrade@own-bi_x4": set(),
        "flows@raft-own-bd_x4": {"degrade@own-bd_x4"},
        "flows@raft-own-bi_x4": {"degrade@own-bi_x4"},
        "train@sdatc": {"flows@raft-own-bi_x4"},
        "restore@sdatc-own-bd_x4": {"flows@raft-own-bd_x4", "train@sdatc"},
    }
    assert _order(graph)[:3] == ["degrade@own-bi_x4", "flows@raft-own-bi_x4", "train@sdatc"]
