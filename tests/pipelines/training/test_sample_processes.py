"""What forked sample processes may ask of the training's process, and what they tell it."""

from __future__ import annotations

import os
import threading
import time
from contextlib import redirect_stdout
from pathlib import Path

import pytest

from pipelines.runtime.ray.stalls import StallWatch
from pipelines.support.console import status
from pipelines.support.disk import files
from pipelines.support.errors import VSRError
from pipelines.training.batches import processes
from pipelines.training.batches.processes import SampleProcesses

pytestmark = pytest.mark.usefixtures("one_thread")


class OnlyHere:
    """A driver's node that, like Ray, answers only the process that has connected to it."""

    def __init__(self, folder):
        self.folder, self.process, self.asked = folder, os.getpid(), []

    def local(self, path):
        assert os.getpid() == self.process
        self.asked.append(path.name)
        if path.name == "large":
            raise VSRError("it does not fit")
        return self.folder / path.name

    def enter_workspace(self):
        assert os.getpid() == self.process
        os.chdir(self.folder)


def read(crop, name):
    files.enter_workspace()
    return crop, files.local(Path("/driver", name)).read_text() + Path(name).read_text()


def test_the_training_fetches_files_for_its_processes(tmp_path, monkeypatch):
    monkeypatch.chdir("/")
    (tmp_path / "kernel").write_text("7")
    remote = OnlyHere(tmp_path)
    monkeypatch.setattr(files, "_remote", remote)
    with SampleProcesses(read) as forked:
        assert forked.map([({}, "kernel")] * 3) == [({}, "77")] * 3
        with pytest.raises(VSRError, match="does not fit"):
            forked.map([({}, "large")])
    assert remote.asked == ["kernel", "large"]


def test_a_process_runs_no_exit_handler_of_the_training(tmp_path, monkeypatch):
    """That of `concurrent.futures` is one, and takes locks that may have been held at the fork."""
    monkeypatch.setattr(threading, "_threading_atexits", [(tmp_path / "ran").touch])
    with SampleProcesses(lambda crop: (crop, None)) as forked:
        assert forked.map([({},)]) == [({}, None)]
    assert not (tmp_path / "ran").exists()


def test_what_a_process_prints_reaches_the_log(tmp_path):
    log = tmp_path / "log"
    with log.open("w") as stream, redirect_stdout(stream):
        print("before")
        with SampleProcesses(lambda crop: (crop, print("within"))) as forked:
            forked.map([({},)])
    assert log.read_text() == "before\nwithin\n"


def hang(crop, until):
    while not until.exists():
        time.sleep(0.01)
    return crop, None


def test_a_stalled_worker_says_where_it_and_its_sample_process_stand(tmp_path, monkeypatch):
    monkeypatch.setattr(processes, "_SLOW_SECONDS", 0.01)
    said = []

    def say(line):
        if "sample process" in line:
            said.append(line)
            (tmp_path / "seen").touch()

    with SampleProcesses(hang) as forked:
        watch = StallWatch(1, 4, 0.05, say)
        watch.processes = forked
        with watch.watching():
            forked.map([({}, tmp_path / "seen")])
    worker, process = status.strip(said[0]).split("; ")
    assert worker.startswith("no step for ") and "worker 2 of 4 on " in worker
    assert " (batches/processes.py:" in worker and ", inside wait (" in worker
    assert " is in hang (training/test_sample_processes.py:" in process


def test_a_worker_that_makes_steps_says_nothing(monkeypatch):
    now = [0]
    monkeypatch.setattr(time, "monotonic", lambda: now[0])
    said = []
    watch = StallWatch(0, 1, 300, said.append)
    for second in range(0, 3000, 100):
        now[0] = second
        watch._report_if_stalled()
        if second <= 1000:
            watch.note_step()
    assert [line.partition(":")[0] for line in said] == [
        f"no step for {minutes} min" for minutes in (5, 10, 20)
    ]
