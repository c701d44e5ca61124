"""Faults between a training's last step and the end of its upload: `python -m tests.support.late_chaos`.

At each of `POINTS`, the disk fills up, or all processes of the command get SIGTERM or SIGKILL. The
disk is then freed, and the same command runs again. It must not train, and must leave the bytes of
an undisturbed run in the workspace and on the remote. The faults alternate between `vsr repro
--push` and plain DVC. Only a fault that hits the last checkpoint itself may cause training. The
training runs without Ray.

The project lies on a small tmpfs in a mount namespace of its own, so this needs Linux and `unshare`.
Its processes announce every change of a file and wait for an answer (`watched/sitecustomize.py`), so
each fault hits exactly at its point.
"""

import argparse
import errno
import json
import os
import re
import shutil
import signal
import socketserver
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import suppress
from itertools import product
from pathlib import Path

import psutil

from pipelines.runtime.storage.cache import md5_of
from tests.support.project import ROOT, workspace

STAGE = "train@net"
CHECKPOINT = r"open .*/\.last\.pt\.partial$"
STEP = re.compile(r"step (\d+)/4 +loss")

UNSAVED = "the last checkpoint is written"
"""The one point at which the last steps are not on the disk yet, so that they run again."""

POINTS = {
    UNSAVED: CHECKPOINT,
    "the checkpoint becomes final": r"os.rename .*/final\.pt$",
    "the network is written": r"open .*/\.net\.partial/model\.json$",
    "the model goes to MLflow": r"open .*/mlruns/",
    "the receipt is written": r"open .*/\.ended\.json\.partial$",
    "the run cache is written": r"open .*/\.dvc/cache/runs/",
    "the cache is written": r"(os.link|open) .*/\.dvc/cache/files/",
    "the folder's list is cached": r"os.rename .*/\.dvc/cache/files/.*\.dir$",
    "dvc.lock is written": r"open .*dvc\.lock(\.partial)?$",
    "the checkpoints are deleted": r"os.remove .*/final\.pt$",
    "the work folder is deleted": r"shutil.rmtree .*/\.vsr/work/\w+$",
    "the first file is uploaded": r"open .*/remote/files/",
    "the folder's list is uploaded": r"os.rename .*/remote/files/.*\.dir$",
    "the run cache is uploaded": r"os.rename .*/remote/runs/",
}
"""Where a fault can hit, as a pattern for the first such change after the last step."""

FAULTS = ("full disk", "SIGTERM", "SIGKILL")
COMMANDS = {
    "vsr": [("vsr", "repro", "--push", STAGE)],
    "dvc": [("dvc", "repro", STAGE), ("dvc", "push", "--run-cache", "--with-deps", STAGE)],
}

FILES = {
    "networks/tiny.py": """
from torch import nn

from vsr.models import Network, register


@register("tiny")
class Tiny(Network):
    scale = 4
    lookahead = 0

    def __init__(self):
        super().__init__()
        self.layers = nn.Sequential(nn.Conv2d(3, 48, 3, padding=1), nn.PixelShuffle(4))

    def forward(self, clip):
        return self.layers(clip.flatten(0, 1)).unflatten(0, clip.shape[:2])
""",
    "params.yaml": """
version: 3
corpora:
  own: {kind: frames, source: clips, split: train, splits: {second: validation}}
degradations: [bi_x4]
experiments:
  net: {method: tiny, profile: quick, corpus: own, degradation: bi_x4, prior: none, start: scratch}
baselines: {}
tests: {corpora: {}, degradations: []}
""",
}
RECIPE = """
tiny:
  quick:
    training: {inherits: basicvsr.small, iterations: 4, validate_every: 2, batch: 1, crop: 8, clip_length: 1}
"""


class LateChaos:
    """A project that is ready to train, and what an undisturbed run makes of it."""

    def __init__(self, folder):
        self.disk, self.ready = folder / "disk", folder / "ready"
        self.disk.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=32m", "tmpfs", self.disk], check=True)
        self.point = self.fault = None
        self.checkpoints = 0
        self.project = self._create()
        shutil.copytree(self.disk, self.ready, symlinks=True)
        self._listen(folder / "socket")
        status, said = self._run("vsr")
        assert status == 0 and self.checkpoints == 2, said
        self.undisturbed = self._state()

    def _create(self):
        from PIL import Image

        project = workspace(self.disk / "workspace", FILES)
        project.environment["PYTHONPATH"] = os.environ["PYTHONPATH"]
        project.environment["VSR_IN_PROCESS"] = "1"
        with (project.root / "recipes/methods.yaml").open("a") as recipes:
            recipes.write(RECIPE)
        for turn, clip in enumerate(("first", "second")):
            (project.root / "clips" / clip).mkdir(parents=True)
            for frame in range(2):
                image = Image.effect_mandelbrot((64, 64), (-2, -1 + frame / 50, turn, 1), 50)
                image.convert("RGB").save(project.root / "clips" / clip / f"{frame}.png")
        project.run("dvc", "remote", "add", "--default", "store", str(self.disk / "remote"))
        project.run("vsr", "repro", "--push", "degrade@own-bi_x4")
        return project

    def _listen(self, address):
        class Handler(socketserver.StreamRequestHandler):
            def handle(handler):
                if line := handler.rfile.readline():
                    self._before(json.loads(line))

        server = socketserver.UnixStreamServer(str(address), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.project.environment["CHAOS_SOCKET"] = str(address)

    def _before(self, change):
        """Called before a process changes a file. That process waits until this returns."""
        if re.match(CHECKPOINT, change):
            self.checkpoints += 1
        if self.point and self.checkpoints == 2 and re.match(POINTS[self.point], change):
            self.point = None
            if self.fault == "full disk":
                fill(self.disk / "filler")
            else:
                for process in self._processes():
                    with suppress(psutil.NoSuchProcess):
                        process.send_signal(signal.Signals[self.fault])

    def play(self, point, fault, command):
        """Cause one fault, run the command again, and return the first run's exit status."""
        for path in self.disk.iterdir():
            shutil.rmtree(path)
        shutil.copytree(self.ready, self.disk, symlinks=True, dirs_exist_ok=True)
        self.point, self.fault = point, fault
        first_status, first_said = self._run(command)
        assert self.point is None, f"the run never reached the point:\n{first_said}"
        (self.disk / "filler").unlink(missing_ok=True)

        status, said = self._run(command)
        assert status == 0, f"{first_said}\nand then:\n{said}"
        if point == UNSAVED:
            assert "resuming at step 2/4" in said, said
        else:
            assert not self.checkpoints and not STEP.search(said), f"it trained again:\n{said}"
        state = self._state()
        for part, expected in self.undisturbed.items():
            assert state[part] == expected, f"{part}: {state[part]} instead of {expected}\n{said}"
        assert "Traceback" not in first_said, first_said
        return first_status

    def _run(self, command):
        """Run a command until all its processes have ended; return its status and output."""
        self.checkpoints = 0
        said = ""
        for words in COMMANDS[command]:
            process = self.project.start(*words)
            said += process.communicate(timeout=600)[0]
            if process.returncode:
                break
        deadline = time.monotonic() + 60
        while left := self._processes():
            assert time.monotonic() < deadline, f"processes are left: {left}"
            time.sleep(0.1)
        return process.returncode, said

    def _processes(self):
        found = []
        for process in psutil.process_iter():
            with suppress(psutil.Error, OSError):
                if Path(process.cwd()).is_relative_to(self.disk):
                    found.append(process)
        return found

    def _state(self):
        root = self.project.root
        return {
            "dvc.lock": self.project.locked(),
            "data": md5s(root / "data"),
            "the remote's files": md5s(self.disk / "remote/files"),
            "the remote's runs": sorted(md5s(self.disk / "remote/runs")),
            "MLflow's runs": self.project.runs(),
            "work folders": sorted(root.glob(".vsr/work/*")),
        }


def md5s(folder):
    """The MD5 of each file in a folder, without the drafts that a killed DVC leaves."""
    files = (file for file in folder.rglob("*") if file.is_file() and file.suffix != ".tmp")
    return {str(file.relative_to(folder)): md5_of(file) for file in files}


def fill(file):
    """Write to a file until its disk is full."""
    with file.open("wb", buffering=0) as filler:
        try:
            while True:
                filler.write(bytes(2**16))
        except OSError as error:
            assert error.errno == errno.ENOSPC


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("numbers", type=int, nargs="*", help="only these faults; by default all")
    parser.add_argument("--swap", action="store_true", help="give each fault to the other command")
    asked = parser.parse_args()
    if "CHAOS_UNSHARED" not in os.environ:
        watched = Path(__file__).with_name("watched")
        os.environ |= {"CHAOS_UNSHARED": "1", "PYTHONPATH": f"{ROOT}{os.pathsep}{watched}"}
        os.execvp("unshare", ["unshare", "--map-root-user", "--mount", *sys.orig_argv])
    failed = 0
    with tempfile.TemporaryDirectory(prefix="vsr-chaos-") as folder:
        os.environ["DVC_SITE_CACHE_DIR"] = f"{folder}/site"
        try:
            chaos = LateChaos(Path(folder))
            faults = dict(enumerate(product(POINTS, FAULTS), start=1))
            for number in asked.numbers or faults:
                point, fault = faults[number]
                command = list(COMMANDS)[(number + asked.swap) % 2]
                print(f"{number:2} {command} {fault:9} as {point}: ", end="", flush=True)
                try:
                    print(f"recovered from status {chaos.play(point, fault, command)}", flush=True)
                except AssertionError as error:
                    failed += 1
                    print(f"FAILED: {error}", flush=True)
        finally:
            subprocess.run(["umount", "--lazy", f"{folder}/disk"])
    if failed:
        sys.exit(f"{failed} faults lost or changed work.")
    print("After every fault, the project had the bytes of the undisturbed run.")


if __name__ == "__main__":
    main()
