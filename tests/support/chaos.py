"""Random processes of `vsr repro` are killed at random times: `python -m tests.support.chaos
--faults 50 --minutes 30`.

A small project is made once undisturbed. Then it is made again and again from nothing, while a
random process of it, or of its Ray cluster, is hit by a signal every few seconds. Whenever it is
complete, its outputs have the bytes of the undisturbed ones, MLflow has every run once, and no
process is left.
"""

from __future__ import annotations

import argparse
import os
import random
import shutil
import signal
import subprocess
import tempfile
import time
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import psutil

from tests.support.project import SCORE, TRAIN, Project, clone, one_cluster, smallest

COMMAND = ("vsr", "repro", "--jobs", "2")
SIGNALS = (signal.SIGKILL, signal.SIGKILL, signal.SIGTERM, signal.SIGINT)
"""Most kills are without a word."""

CLUSTER_FAULTS = 0.05
"""Share of the faults that hit the cluster, which then has to start again."""

LONGEST = 30.0
"""Longest mean interval between two faults of a run, in seconds."""

PATIENCE = 1000.0
"""Seconds after which a run hangs."""

GONE = 120.0
"""Seconds in which the processes of a cluster that ended have to go. Ray's agent tries to report
the end for a minute.
"""

EARLY = "init_import_site: Failed to import the site module"
"""Python's message if it is interrupted in its first milliseconds, before it runs any code of this
project.
"""

MADE = ("data", "results", "report", "dvc.lock", ".vsr", ".dvc/cache", ".dvc/tmp")


@dataclass
class Chaos:
    """A project, what an undisturbed run leaves in it, and the faults so far, by process and
    signal.
    """

    project: Project
    random: random.Random
    stages: tuple[str, ...] = (TRAIN, SCORE)
    """The stages to make, with all that they depend on."""
    faults: Counter[tuple[str, str]] = field(default_factory=Counter)
    made: int = 0
    cluster_hit: bool = False
    """Whether a fault hit the running cluster, which may fail minutes later."""

    def __post_init__(self) -> None:
        self.project.run(*COMMAND, *self.stages)
        self.locked, self.runs = self.project.locked(), self.project.runs()

    def make(self, most: int, until: float) -> None:
        """Make the project from nothing, with faults until it is complete, or there were enough of
        them.
        """
        for name in MADE:
            path = self.project.root / name
            shutil.rmtree(path) if path.is_dir() else path.unlink(missing_ok=True)
        complete = False
        while not complete:
            self.cluster_hit = False
            with one_cluster(self.project) as cluster:
                while not complete and cluster.poll() is None:
                    complete = self.run(most, until)
            self._wait_for_processes()
        assert self.project.locked() == self.locked, "other bytes than those of the undisturbed run"
        assert self.project.runs() == self.runs, (
            "MLflow's runs are not those of the undisturbed run"
        )
        assert not list(self.project.root.glob("**/*.partial")), "something half-written is left"
        self.made += 1

    def run(self, most: int, until: float) -> bool:
        """A run with one fault after another. Returns whether it completed the project."""
        cluster = self._processes()
        process = self.project.start(*COMMAND, *self.stages)
        interval = (
            LONGEST ** self.random.random()
        )  # long ones let a run come far, short ones hit it while it recovers
        hit = False
        while self.faults.total() < most and time.monotonic() < until:
            with suppress(subprocess.TimeoutExpired):
                process.wait(self.random.expovariate(1 / interval))
                break
            hit |= self._hit(cluster)
        try:
            said = process.communicate(timeout=PATIENCE)[0]
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            raise AssertionError(
                f"it hangs after {self.faults}: {process.communicate()[0]}"
            ) from None
        print(
            f"      exit status {process.returncode}: {(said.splitlines() or [''])[-1][:140]}",
            flush=True,
        )
        assert ("Traceback" not in said or EARLY in said) and (
            hit or self.cluster_hit or process.returncode == 0
        ), said
        return process.returncode == 0

    def _hit(self, cluster: set[psutil.Process]) -> bool:
        """Send a signal to a process of the run or, now and then, of the cluster. Returns whether
        there was one.
        """
        run = self._processes() - cluster
        if len(run) == 1:  # it has not started anything yet
            return False
        among = cluster if (hits_cluster := self.random.random() < CLUSTER_FAULTS) else run
        with suppress(psutil.Error, IndexError):
            victim, number = (
                self.random.choice(sorted(among, key=lambda process: process.pid)),
                self.random.choice(SIGNALS),
            )
            fault = _kind(victim), number.name
            victim.send_signal(number)
            self.faults[fault] += 1
            self.cluster_hit |= hits_cluster
            print(f"{self.faults.total():5} {fault[1]:8} {fault[0]}", flush=True)
            return True
        return False

    def _wait_for_processes(self) -> None:
        deadline = time.monotonic() + GONE
        while left := self._processes():
            assert time.monotonic() < deadline, f"processes are left after {self.faults}: {left}"
            time.sleep(0.5)

    def _processes(self) -> set[psutil.Process]:
        """All that work in the project."""
        found = set()
        for process in psutil.process_iter():
            with suppress(psutil.Error, OSError):
                if (
                    Path(process.cwd()).is_relative_to(self.project.root)
                    and process.status() != psutil.STATUS_ZOMBIE
                ):
                    found.add(process)
        return found

    def table(self) -> str:
        """The faults so far, in Markdown."""
        rows = [
            f"| {kind} | {number} | {count} |"
            for (kind, number), count in sorted(self.faults.items())
        ]
        return "\n".join(["| process | signal | times |", "|---|---|--:|", *rows])


def _kind(process: psutil.Process) -> str:
    """What a process is, in a word or two."""
    words = process.cmdline()
    if words and words[0].startswith("ray::"):
        return words[0].partition("(")[0].partition(".")[0]
    text = " ".join(words)
    known = {
        "vsr repro": "vsr repro",
        "fork_client": "client of the fork server",
        "/ray/": f"Ray's {process.name()}",
    }
    return next((kind for part, kind in known.items() if part in text), process.name())


def main() -> None:
    """Run until there were enough faults, and print how they ended."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--faults", type=int, default=20)
    parser.add_argument("--minutes", type=float, default=15.0)
    parser.add_argument("--seed", type=int, default=0)
    asked = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="vsr-chaos-") as folder:
        chaos = Chaos(clone(Path(folder) / "clone", smallest), random.Random(asked.seed))
        until = time.monotonic() + 60 * asked.minutes
        while chaos.faults.total() < asked.faults and time.monotonic() < until:
            chaos.make(asked.faults, until)
        print(chaos.table())
        print(
            f"{chaos.faults.total()} faults in {chaos.made} makings; all of them left the bytes of the undisturbed one."
        )


if __name__ == "__main__":
    main()
