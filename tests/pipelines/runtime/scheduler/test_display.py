"""The summary that `vsr repro` prints before it runs stages, and its display while they run."""

from __future__ import annotations

import io
import os
import pty
import re
import shutil
import subprocess
import sys
import termios
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from rich.console import Console

from pipelines.runtime.scheduler import plan, repro
from pipelines.runtime.scheduler.display import LineDisplay, RunningStage, TableDisplay
from pipelines.runtime.scheduler.plan import Times, duration, summary
from pipelines.support.console import logs, status
from pipelines.support.console.progress import Progress, format_duration
from pipelines.training.monitoring.reporter import TrainingLog

TRAIN, RESTORE, SCORE = (
    "train@basicvsr_plusplus_metasr",
    "restore@basicvsr_plusplus_metasr-parallax-bi_x2_5",
    "score@basicvsr_plusplus_metasr-parallax-bi_x2_5",
)
GRAPH = {
    "ingest@parallax": set(),
    TRAIN: {"ingest@parallax"},
    RESTORE: {TRAIN},
    SCORE: {RESTORE},
    "report": {SCORE},
}
LABEL = SCORE.replace("@", " ").replace("-", " ")


class Clock:
    """Seconds, set by the test."""

    now = 0.0

    def __call__(self) -> float:
        return self.now


@pytest.fixture(autouse=True)
def with_statuses(monkeypatch):
    monkeypatch.setattr(status, "is_wanted", True)


def step(number, seconds_left):
    """The progress line of a training of 600 steps."""
    left = f"{seconds_left // 60}:{seconds_left % 60:02} left"
    line = f"step {number}/600  loss 0.01234  psnr 26.861  2.1 steps/s  {left}"
    return status.attach(line, status.Status(number / 600, seconds_left))


def clips_done(count):
    summary = f"{count}/4 clips, {20 * count} frames, 0.7 frames/s"
    return status.attach(f"{LABEL}: {count}/4 clips", status.Status(count / 4, summary=summary))


def play(display: LineDisplay, clock: Clock) -> None:
    """Simulate a run: one stage trains for two hours, one scores, one fails."""
    display.start(TRAIN)
    for minute in range(1, 121):
        clock.now += 60
        display.line(TRAIN, step(minute * 5, 60 * (120 - minute)))
        display.tick()
        if minute == 60:
            display.line(
                TRAIN,
                "warning: at step 300 a deformable convolution samples 60 pixels away on average.",
            )
            display.line(TRAIN, step(301, 3588))
    display.end(TRAIN, True)
    display.start(SCORE)
    for clips in range(5):
        clock.now += 5
        display.line(SCORE, clips_done(clips))
        display.tick()
    display.line(SCORE, f"{LABEL}: skipped consistency, needs a recipe that keeps all frames")
    display.line(SCORE, f"{LABEL}: PSNR 28.56 dB, SSIM 0.8312 (y, 4 clips)")
    display.end(SCORE, True)
    display.start("report")
    display.line("report", "error: the result in results/x is damaged.")
    display.end("report", False)


def test_progress_arrives_as_data_and_stays_out_of_the_log(tmp_path, capsys):
    with logs.copy_output(tmp_path / "log"):
        TrainingLog(8, print).log(8, {"loss": 0.5, "waiting": 0.0})
        with Progress("degrade holidays bi_x4: a clip", 4) as progress:
            progress.clip()
    printed = capsys.readouterr()
    (training, of_training), (clips, of_clips) = map(status.detach, printed)
    assert (of_training.done, of_training.seconds_left) == (1, 0) and of_training.stepping > 0
    assert (of_clips.done, of_clips.summary) == (0.25, "1/4 clips, 0 frames")
    assert (tmp_path / "log").read_text() == f"{training}\n{clips}\n"
    assert status.detach("error: 3/4 clips, and no data") == ("error: 3/4 clips, and no data", None)


def test_a_stage_knows_its_own_time_best():
    row = RunningStage(0)
    row.update(step(301, 588), 10)  # resumed at step 300
    assert [row.remaining(now, None) for now in (10, 70, 1000)] == [588, 528, 0]


def test_plain_output_has_a_line_per_finished_stage_and_minute(tmp_path: Path) -> None:
    out, clock = io.StringIO(), Clock()
    play(
        LineDisplay(GRAPH, {TRAIN, SCORE, "report"}, Times(tmp_path / "times.json"), 2, out, clock),
        clock,
    )
    lines = out.getvalue().splitlines()
    minutes = [line for line in lines if "; running: " in line]
    assert len(minutes) == 120 and len(lines) == 120 + 3 + 3  # three stages end; three other lines
    assert (
        minutes[29]
        == f"0 of 3 done, 2 waiting, more than 1 h 30 min left; running: {TRAIN} (step 150/600 loss 0.01234 psnr 26.861 2.1 steps/s 90:00 left)"
    )
    assert (
        f"[{TRAIN}] warning: at step 300 a deformable convolution samples 60 pixels away on average."
        in lines
    )
    assert (
        f"[{TRAIN}] done in 2:00:00 (1 of 3): step 600/600 loss 0.01234 psnr 26.861 2.1 steps/s 0:00 left"
        in lines
    )
    assert lines[-4:] == [
        f"[{SCORE}] {LABEL}: skipped consistency, needs a recipe that keeps all frames",
        f"[{SCORE}] done in 0:25 (2 of 3): PSNR 28.56 dB, SSIM 0.8312 (y, 4 clips)",
        "[report] error: the result in results/x is damaged.",
        "[report] failed in 0:00 (3 of 3)",
    ]


@pytest.mark.parametrize(
    ("lines", "reason"),
    [
        (["error: no disk. Log: a.log", "ERROR: exited with 1"], "no disk. Log: a.log"),
        (["error: one\nerror: two\n  a detail", "ERROR: exited with 1"], "two"),
        (["step 5/600  loss 0.01234", "ERROR: exited with -9"], "ERROR: exited with -9"),
    ],
)
def test_a_failure_keeps_its_error_or_else_its_last_line(tmp_path, lines, reason):
    display = LineDisplay(GRAPH, {TRAIN, SCORE}, Times(tmp_path / "times.json"), 2, io.StringIO())
    for stage in TRAIN, SCORE:
        display.start(stage)
        for line in status.attach_errors("\n".join(lines)).splitlines():
            display.line(stage, line)
        display.end(stage, succeeded=stage == SCORE)
    assert display.failures == {TRAIN: reason}


def test_an_error_of_the_scheduler_is_shown_as_that_of_a_stage(tmp_path):
    out = io.StringIO()
    display = LineDisplay(GRAPH, {TRAIN}, Times(tmp_path / "times.json"), 1, out)
    display.start(TRAIN)
    display.error(TRAIN, "the remote does not answer.")
    display.end(TRAIN, succeeded=False)
    assert display.failures == {TRAIN: "the remote does not answer."}
    assert out.getvalue().startswith(f"[{TRAIN}] error: the remote does not answer.\n")


def test_an_urgent_line_waits_for_no_further_line(tmp_path, monkeypatch):
    monkeypatch.setattr(status, "is_wanted", True)
    out = io.StringIO()
    display = LineDisplay(GRAPH, {TRAIN}, Times(tmp_path / "times.json"), 1, out)
    display.start(TRAIN)
    display.line(TRAIN, status.attach("no step for 5 min", status.Status(is_urgent=True)))
    assert out.getvalue() == f"[{TRAIN}] no step for 5 min\n"


def test_a_stage_that_reports_reuse_is_not_timed(tmp_path, capsys):
    with logs.copy_output(tmp_path / "log"):
        status.say_reused("took the finished training")
    times, out = Times(tmp_path / "times.json"), io.StringIO()
    display = LineDisplay(GRAPH, {TRAIN, SCORE}, times, 1, out)
    for stage, line in (TRAIN, capsys.readouterr().out.rstrip()), (SCORE, "reused a buffer"):
        display.start(stage)
        display.line(stage, line)
        display.line(stage, "finished")
        display.end(stage, succeeded=True)
    assert list(times.expected([TRAIN, SCORE])) == [SCORE]
    assert out.getvalue().startswith(f"[{TRAIN}] took the finished training\n")
    assert (tmp_path / "log").read_text() == "took the finished training\n"


FAILING_STAGE = """
from pipelines.support.console.exits import set_hooks
from pipelines.support.errors import VSRError
from pipelines.graph.kinds.report import REPORT
from stages.common import main

def fail(error):
    raise error

set_hooks()
"""
LOG = "Log: .vsr/logs/failing.log"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("failure", "reason"),
    [
        ("fail(VSRError('in an import.'))", "in an import."),
        ("main(REPORT, lambda _: fail(VSRError('no disk.')))", f"no disk. {LOG}"),
        ("main(REPORT, lambda _: fail(KeyError()))", f"the stage failed unexpectedly. {LOG}"),
    ],
)
def test_a_stage_reports_its_error_as_data(tmp_path, failure, reason):
    for name in "params.yaml", "dvc.yaml":
        (tmp_path / name).touch()
    printed = subprocess.run(
        [sys.executable, "-c", FAILING_STAGE + failure],
        cwd=tmp_path,
        env=_environment(VSR_STATUS="1", DVC_STAGE="failing"),
        capture_output=True,
        text=True,
    )
    text, reported = status.detach(printed.stderr.splitlines()[0])
    assert (printed.returncode, text) == (1, f"error: {reason}")
    assert reported == status.Status(error=reason)


def test_the_first_of_a_kind_tells_how_long_the_others_take(tmp_path: Path) -> None:
    clock, out, trainings = Clock(), io.StringIO(), [f"train@{name}" for name in "abc"]
    display = LineDisplay(
        {name: set() for name in trainings},
        {*trainings},
        Times(tmp_path / "times.json"),
        1,
        out,
        clock,
    )
    for name in trainings[:2]:
        display.start(name)
        clock.now += 600
        display.tick()
        display.end(name, True)
    clock.now += 600
    display.tick()  # nothing runs, so there is nothing to sum up
    first, second = (line for line in out.getvalue().splitlines() if "; running: " in line)
    assert first.startswith("0 of 3 done, 2 waiting; ") and second.startswith(
        "1 of 3 done, 1 waiting, about 10 min left; "
    )


def test_times_are_stored_for_the_next_run(tmp_path: Path) -> None:
    path, clock = tmp_path / ".vsr" / "times.json", Clock()
    display = LineDisplay(GRAPH, {TRAIN, SCORE, "report"}, Times(path), 2, io.StringIO(), clock)
    play(display, clock)
    display.start(RESTORE)
    clock.now += 1
    display.line(RESTORE, f"Stage '{RESTORE}' is cached - skipping run, checking out outputs")
    display.end(RESTORE, True)
    again = Times(path)
    assert again.expected(GRAPH) == {TRAIN: 7200, SCORE: 25}  # neither failed nor cached stages
    assert again.expected(["train@other", "restore@other-a-b"]) == {"train@other": 7200}
    path.write_text("{")
    assert Times(path).expected(GRAPH) == {}


@pytest.mark.parametrize("width", [80, 200])
def test_names_are_whole_in_the_table_of_a_terminal(tmp_path: Path, width: int) -> None:
    out, clock = io.StringIO(), Clock()
    console = Console(
        file=out,
        width=width,
        height=24,
        force_terminal=True,
        color_system=None,
        legacy_windows=False,
    )
    times = Times(tmp_path / "times.json")
    times.record("restore@other-parallax-bi_x4", 90)
    with TableDisplay(
        GRAPH, {TRAIN, RESTORE, SCORE, "report"}, times, 2, console, clock=clock
    ) as display:
        play(display, clock)
        display.start(RESTORE)
        clock.now += 30
        display.tick()
        display.line(RESTORE, clips_done(1))
        display.tick()
    lines = re.split(r"\r?\n|\r", re.sub(r"\x1b\[[0-9;?]*[A-Za-z]", "", out.getvalue()))
    table = [line.rstrip() for line in lines]
    assert (
        max(map(len, table)) <= width or width < 120
    )  # the terminal wraps the lines of stages, nothing cuts them
    assert any(re.fullmatch(rf"{re.escape(RESTORE)} +0:30, 1:00 left", line) for line in table)
    assert any(
        re.fullmatch(rf"{re.escape(RESTORE)} +0:30, 1:30 left", line) for line in table
    )  # from its progress
    assert any(line.endswith("1/4 clips, 20 frames, 0.7 frames/s") for line in table)
    done = next(line for line in table if line.startswith(f"✓ {SCORE}"))
    assert len(done) <= width and done.startswith(f"✓ {SCORE}  0:25  PSNR 28.56 dB")
    assert (
        "✗ report  0:00" in table and "3 of 4 done, 1 failed, 0 waiting, about 1 min left" in table
    )
    assert sum(line.startswith(f"✓ {TRAIN}") for line in table) == 1


# ---------------------------------------------------------------- the summary


@given(st.data())
def test_the_time_is_between_the_bounds_of_any_schedule(data: st.DataObject) -> None:
    """At most the total time, at least every chain of dependencies and an even share; exactly the
    total for one job.
    """
    names = [
        f"{kind}@{index}"
        for index, kind in enumerate(
            data.draw(st.lists(st.sampled_from(["train", "measure"]), max_size=6))
        )
    ]
    graph = {
        name: data.draw(st.sets(st.sampled_from(names[:place]))) if place else set()
        for place, name in enumerate(names)
    }
    seconds = {name: data.draw(st.integers(0, 100)) for name in names}
    jobs = data.draw(st.integers(1, 3))

    def ends(stage: str) -> int:
        return seconds[stage] + max(map(ends, graph[stage]), default=0)

    found, total = duration(graph, seconds, jobs), sum(seconds.values())
    assert max([total / jobs, *map(ends, names)]) <= found + 1e-9 and found <= total + 1e-9
    assert duration(graph, seconds, 1) == total
    assert duration(
        {name: set() for name in names if name[0] == "m"},
        {name: seconds[name] for name in names if name[0] == "m"},
        3,
    ) == sum(seconds[name] for name in names if name[0] == "m")


def test_durations_are_rounded() -> None:
    assert [format_duration(seconds) for seconds in (0, 12.4, 59, 90, 3540, 3600, 4800)] == [
        *("0 s", "12 s", "59 s", "2 min", "59 min", "1 h", "1 h 20 min"),
    ]


def test_the_summary_has_stages_methods_and_time(tmp_path: Path) -> None:
    graph = {
        **GRAPH,
        "adopt@bicubic": set(),
        "restore@bicubic-parallax-bi_x4": {"adopt@bicubic"},
    }
    times = Times(tmp_path / "times.json")
    assert (
        summary(graph, {SCORE, "report"}, times, 2)[-1]
        == "Estimated time: unknown, as `vsr repro` has timed no such stage here yet."
    )
    times.record("train@basicvsr_bi", 600)
    times.record(SCORE, 30)
    times.record("report", 3)
    lines = summary(graph, set(graph) - {"ingest@parallax"}, times, 2)
    assert lines == [
        "6 stages to run: 1 adopt, 1 train, 2 restore, 1 score, 1 report.",
        "Methods to train and test: basicvsr_plusplus_metasr.",
        "Methods to test: bicubic.",
        "Estimated time: more than 11 min (not counting 3 without an earlier run).",
    ]
    assert summary(graph, {"report"}, times, 2) == [
        "1 stage to run: 1 report.",
        "Estimated time: 3 s.",
    ]


ONE = "stages: {make: {cmd: 'python work.py', deps: [work.py], outs: [made]}}\n"
WORK = """
from pipelines.support.console import status
status.listen_to_request()
facts = status.Status(1.0, summary="2/2 clips, 40 frames, 10.0 frames/s")
print(status.attach("make: 2/2 clips, 40 frames, 4 s", facts))
open("made", "w").write("made")
"""
RUN = """
import sys
from pathlib import Path
from pipelines.runtime.scheduler.repro import repro
sys.exit(not repro(Path.cwd(), 2))
"""


@pytest.mark.slow
def test_on_a_real_terminal(
    initialised: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """`vsr repro --dry` runs nothing; without it the table is drawn, and gone when it ends."""
    (tmp_path / "dvc.yaml").write_text(ONE)
    (tmp_path / "work.py").write_text(WORK)
    shutil.copytree(initialised, tmp_path, dirs_exist_ok=True)
    assert repro.repro(tmp_path, 2, dry=True)
    assert capsys.readouterr().out.splitlines() == [
        "1 stage to run: 1 make.",
        "Estimated time: unknown, as `vsr repro` has timed no such stage here yet.",
    ]
    assert not (tmp_path / "made").exists()
    shown = _on_terminal([sys.executable, "-c", RUN], tmp_path)
    assert (tmp_path / "made").exists() and Times(tmp_path / repro.TIMES).expected(["make"])
    text = re.sub(r"\x1b\[[0-9;?]*[A-Za-z]", "", shown)
    assert re.search(r"✓ make  0:\d\d  2/2 clips, 40 frames, 10.0 frames/s", text), text
    assert "0 of 1 done, 0 waiting" in text and "\x1b[?25h" in shown  # the cursor is back


def _environment(**more: str) -> dict[str, str]:
    return {
        **os.environ,
        "RAY_ADDRESS": "no stage here needs a cluster",
        "PYTHONPATH": str(Path(plan.__file__).parents[3]),
        **more,
    }


def _on_terminal(command: list[str], where: Path, width: int = 80) -> str:
    """What a command writes to a terminal of that width."""
    ours, theirs = pty.openpty()
    termios.tcsetwinsize(theirs, (24, width))
    options: dict[str, Any] = {
        "stdin": theirs,
        "stdout": theirs,
        "stderr": theirs,
        "close_fds": True,
    }
    with subprocess.Popen(command, cwd=where, env=_environment(TERM="xterm"), **options) as process:
        os.close(theirs)
        read = b""
        while True:
            try:
                read += os.read(ours, 4096)
            except OSError:  # the terminal is hung up
                break
        assert process.wait(timeout=60) == 0, read
    os.close(ours)
    return read.decode()


def test_a_warning_does_not_hide_the_last_step_of_a_training(tmp_path):
    out = io.StringIO()
    display = LineDisplay(GRAPH, {TRAIN}, Times(tmp_path / "times.json"), 1, out)
    display.start(TRAIN)
    for number in 1, 2, 2:
        reported = status.Status(number / 2, stepping=1.0)
        display.line(TRAIN, status.attach(f"step {number}/2  loss 0.1", reported))
    display.line(TRAIN, "warning: it ends below bicubic")
    display.end(TRAIN, succeeded=True)
    last_step, closing = out.getvalue().splitlines()
    assert last_step == f"[{TRAIN}] step 2/2  loss 0.1" and closing.endswith("below bicubic")
