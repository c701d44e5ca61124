"""A small project of its own to run stages in: a clone of this checkout, and the commands that a
user gives in it.
"""

from __future__ import annotations

import atexit
import os
import re
import shutil
import sqlite3
import subprocess
import sys
import sysconfig
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path
from typing import Any
from unittest.mock import patch

import psutil
import yaml

from pipelines.runtime.hooks import hook
from pipelines.runtime.resources import JOINABLE
from pipelines.runtime.shortcuts.fork_server import ADDRESS
from pipelines.support.disk import downloads
from tests.support import choices, forking

ROOT = Path(__file__).resolve().parents[2]
ANALYSES = downloads.cache() / "syntax.json"
WARM_COMMAND = ROOT / "tests/support/warm_command.py"
IDENTITY = ("-c", "user.name=test", "-c", "user.email=test@example.org")


TRAIN, SCORE = "train@basicvsr_bi", "score@bicubic-parallax-bi_x4"
"""Stages of the `smallest` project."""


def smallest(params: dict[str, Any]) -> None:
    """A recurrent network and none, on one pair."""
    params["corpora"] = {"parallax": params["corpora"]["parallax"]}
    params["corpora"]["parallax"] |= {
        "height": 64,
        "width": 96,
        "frames": 4,
        "clips": {"train": 2, "validation": 1, "test": 1},
    }
    training = {
        "iterations": 4,
        "batch": 2,
        "crop": 8,
        "clip_length": 3,
        "rate": 1e-3,
        "final_rate": 1e-6,
        "precision": "float32",
    }
    training |= {
        "initial": "near_base",
        "ema": 0.5,
        "clip_gradients": 1.0,
        "validate_every": 2,
        "seed": 0,
    }
    training |= {
        "losses": [{"kind": "charbonnier", "weight": 1, "reduction": "mean"}],
        "mirror": False,
        "recompute": False,
    }
    training |= {"optimiser": {"kind": "adam", "betas": [0.9, 0.99], "decay": 0}}
    options = {"channels": 4, "blocks": 1, "upsample_channels": 4}
    params["methods"] = {
        "bicubic": params["methods"]["bicubic"],
        "basicvsr": {"small": {"options": options, "training": training}},
    }
    made = {
        "profile": "small",
        "corpus": "parallax",
        "degradation": "bi_x4",
        "prior": "none",
        "start": "scratch",
    }
    params["experiments"] = {"basicvsr_bi": {**made, "method": "basicvsr"}}
    params["baselines"] = {
        "bicubic": {"method": "bicubic", "profile": "published", "prior": "none"}
    }
    for empty in ("masks", "flows", "starts", "joins", "suites"):
        params[empty] = {}
    params["degradations"] = ["bi_x4"]
    test = {
        "split": "test",
        "passes": {"window": 100, "overlap": 10},
        "protocols": ["y"],
        "metrics": ["psnr"],
    }
    params["tests"] = {"corpora": {"parallax": test}, "degradations": ["bi_x4"]}


class Project:
    """A clone with params of its own, and the commands that a user would give in it."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.environment = {
            key: value
            for key, value in os.environ.items()
            if not key.startswith(("VSR_", "RAY_", "MLFLOW_")) or key == "RAY_worker_niceness"
        }
        self.environment["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
        self.environment |= {"PYTHONPATH": str(root), "VSR_OFFLINE": "1"}

    def share_forks(self) -> Project:
        """Start stages from the tests' one fork server, which saves each command its imports."""
        for address in forking.variables().values():
            path = f"{Path(address).parent}{os.pathsep}{self.environment['PATH']}"
            self.environment |= {ADDRESS: address, "PATH": path}
        return self

    def change(self, edit: Callable[[dict[str, Any]], None]) -> None:
        """Change params.yaml and the files beside it, see `choices`."""
        tree = choices.shipped(self.root)
        edit(tree)
        choices.put(self.root, tree)

    def start(self, *command: str, **environment: str) -> subprocess.Popen[str]:
        return subprocess.Popen(
            command,
            cwd=self.root,
            env={**self.environment, **environment},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )

    def run(self, *command: str, status: int = 0, **environment: str) -> str:
        """Run a command to its end, and return its output. See `warm_command.py`."""
        is_served = self.environment.get(ADDRESS) and (self.root / "recipes").is_dir()
        if is_served and command[0] in ("vsr", "dvc"):
            # As for its stages, which import a clone's code from its folder.
            if not (self.root / "pipelines/cli").is_dir():
                environment["FORKED_WITH_SAFE_PATH"] = "1"
            command = sys.executable, "-IS", str(WARM_COMMAND), *command
        process = self.start(*command, **environment)
        output, _ = process.communicate(timeout=1100)
        assert process.returncode == status, output
        return output

    def locked(self) -> dict[str, dict[str, str]]:
        """The outputs' hashes by stage."""
        stages = yaml.safe_load((self.root / "dvc.lock").read_text())["stages"]
        return {
            name: {out["path"]: out["md5"] for out in stage.get("outs", [])}
            for name, stage in stages.items()
        }

    def runs(self) -> list[tuple[str, str]]:
        """MLflow's runs: name and run key."""
        with sqlite3.connect(self.root / "mlflow.db") as database:
            query = "SELECT runs.name, tags.value FROM runs JOIN tags USING (run_uuid) WHERE tags.key = 'vsr.run_key'"
            return sorted(database.execute(query).fetchall())


@cache
def _scratch() -> Path:
    folder = tempfile.mkdtemp(prefix="vsr-tests-")
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    return Path(folder)


@cache
def empty_database() -> Path:
    """An MLflow database with its tables, which take seconds to create."""
    from pipelines.runtime import tracking

    path = _scratch() / "mlflow.db"
    with patch.dict(os.environ, MLFLOW_TRACKING_URI=f"sqlite:///{path}"):
        tracking.preflight()
    return path


@cache
def _new_workspace() -> Path:
    project = Project(_scratch())
    project.environment["PYTHONPATH"] = str(ROOT)
    project.run("vsr", "init", "study")
    return project.root / "study"


def workspace(root: Path, files: dict[str, str]) -> Project:
    """A new workspace of this checkout's code, with these files, whose stages are forked."""
    shutil.copytree(_new_workspace(), root, dirs_exist_ok=True)
    shutil.copy(empty_database(), root)
    for name, text in files.items():
        (root / name).write_text(text)
    return existing(root)


def lend_analyses(cache: Path) -> None:
    """Put the analyses of the code into another user's cache, which saves a first command seconds."""
    (cache / "vsr").mkdir(parents=True, exist_ok=True)
    with suppress(FileNotFoundError):
        shutil.copy(ANALYSES, cache / "vsr")


def existing(root: Path) -> Project:
    """A workspace, or any other folder, in which this checkout's code runs with forked stages."""
    project = Project(root).share_forks()
    project.environment["PYTHONPATH"] = str(ROOT)
    return project


def clone(root: Path, edit: Callable[[dict[str, Any]], None]) -> Project:
    """The files of this checkout, committed in a repository of their own, with edited params."""
    listed = subprocess.run(
        ["git", "ls-files", "-co", "--exclude-standard", "-z"],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=True,
    )
    for name in filter(None, listed.stdout.split("\0")):
        if (ROOT / name).is_file() and name != "dvc.lock":
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(ROOT / name, root / name)
    for compiled in (
        folder
        for package in ("models", "pipelines", "stages")
        for folder in (ROOT / package).rglob("__pycache__")
    ):
        if (
            root / compiled.parent.relative_to(ROOT)
        ).is_dir():  # still valid, as the sources keep their times
            shutil.copytree(
                compiled,
                root / compiled.relative_to(ROOT),
                ignore=lambda _, names: [n for n in names if n[-4:] not in (".pyc", ".bin")],
            )
    shutil.copy(empty_database(), root)
    project = Project(root)
    choices.put(root, choices.shipped())
    project.change(edit)
    hook.prepare(root, [])
    project.run("git", "init", "--quiet")
    project.run("git", "add", "--all")
    project.run("git", *IDENTITY, "commit", "--quiet", "--message", "clone")
    return project


@contextmanager
def one_cluster(project: Project) -> Iterator[subprocess.Popen[str]]:
    """One Ray cluster and fork server for all commands in the block; else every stage starts and
    ends its own, for seconds. Gives the process that they belong to, which ends with them.
    """
    script = (
        "import os, ray, sys; from pipelines.runtime.ray.cluster import connect; from pipelines.runtime.shortcuts.fork_server import ADDRESS\n"
        "with connect(): print(ray.get_runtime_context().gcs_address, os.environ.get(ADDRESS, ''), flush=True); sys.stdin.read()"
    )
    process = subprocess.Popen(
        [sys.executable, "-c", script],
        cwd=project.root,
        env=project.environment,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    )
    assert process.stdout
    address, _, forked = process.stdout.readline().strip().partition(" ")
    assert address, "the cluster did not start"
    before = project.environment
    path = f"{Path(forked).parent}{os.pathsep}{before['PATH']}" if forked else before["PATH"]
    project.environment = {
        **before,
        "RAY_ADDRESS": address,
        "RAY_AUTH_MODE": "token",
        JOINABLE: "0",
        ADDRESS: forked,
        "PATH": path,
    }
    yield process
    project.environment = before
    process.communicate(timeout=120)


def stages_run(output: str) -> set[str]:
    """The stages that a `dvc repro` with this output has run."""
    return set(re.findall(r"Running stage '([^']+)'", output))


def stage_process(process: subprocess.Popen[str], module: str) -> psutil.Process:
    """The process of a stage that a command started in its folder, or the one that waits for its
    fork, once it is there.
    """
    folder, deadline = psutil.Process(process.pid).cwd(), time.monotonic() + 120
    while time.monotonic() < deadline:
        assert process.poll() is None, process.communicate()[0]
        for other in psutil.process_iter():
            with suppress(psutil.NoSuchProcess, psutil.AccessDenied):
                words = other.cmdline()
                if ["-m", module] in (words[1:3], words[3:5]) and other.cwd() == folder:
                    return other
        time.sleep(0.05)
    raise AssertionError(f"{module} did not start")


def wait_for(condition: Callable[[], bool], process: subprocess.Popen[str]) -> None:
    """Wait for something while a command runs."""
    deadline = time.monotonic() + 240
    while not condition():
        assert process.poll() is None and time.monotonic() < deadline, process.communicate()[0]
        time.sleep(0.01)


def wheel(folder: Path) -> Path:
    """Build the wheel of this checkout in a folder."""
    subprocess.run(
        [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", folder],
        cwd=ROOT,
        check=True,
    )
    return next(folder.glob("*.whl"))


def install(source: Path | str, environment: Path) -> Path:
    """Install a wheel or a git URL into a new environment, and return its Python.

    It borrows the libraries of this environment, but not its link to the checkout.
    """
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", environment], check=True)
    (next(environment.glob("lib/*/site-packages")) / "libraries.pth").write_text(
        sysconfig.get_path("purelib")
    )
    python = environment / "bin/python"
    options = ["--no-cache", "--offline", "--no-deps", "--no-build-isolation"]
    subprocess.run(
        [sys.executable, "-m", "uv", "pip", "install", *options, "-p", python, source], check=True
    )
    return python
