"""`import vsr` in a project that has packages named like ours, and what importing leaves alone."""

import importlib
import json
import os
import shutil
import subprocess
import sys
import tomllib

import numpy as np
import pytest

import vsr
from pipelines import api
from tests.support.front_door import VSR, moving
from tests.support.project import ROOT, install
from vsr import _startup

ALL = ("models", "pipelines", "stages")

NETWORK = """
from models import Network, register
from models.common import warp


@register("mine")
class Mine(Network):
    def forward(self, clip):
        return 1 - clip
"""

PROGRAM = """
import {imports}
import json, sys
import numpy as np

truth = np.load("truth.npy")
lr = vsr.degrade(truth, "bi_x4")
restored = vsr.restore(vsr.load("lite_clean", device="cpu"), lr)
np.save("restored.npy", restored)
assert (vsr.restore(vsr.load(method="mine", device="cpu"), lr) == 255 - lr).all()
assert isinstance(vsr.create("bicubic"), vsr.models.Network)
from vsr.models import Network
assert Network is vsr.models.Network

import {modules}
theirs = {{name: module.OWNER for name, module in sys.modules.items() if name.partition(".")[0] in {own}}}
print(json.dumps([vsr.__file__, vsr.__version__, vsr.score(restored, truth), theirs]))
"""

MODULES = {
    "models": ("models", "models.common", "models.lite", "models.common.blocks"),
    "pipelines": ("pipelines", "pipelines.api", "pipelines.params"),
    "stages": ("stages", "stages.train"),
}
"""The user's modules, by package. All are named like ours."""


def run(python, program, folder, **variables):
    environment = {
        key: value
        for key, value in os.environ.items()
        if not key.startswith(("PYTHON", "OMP_W", "GOMP", "THP"))
    }
    done = subprocess.run(
        [python, "-c", program],
        cwd=folder,
        env=environment | variables,
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


@pytest.fixture(scope="module")
def python(tmp_path_factory):
    """An installation by a git URL, of this checkout's files as they are now, committed or not."""
    folder = tmp_path_factory.mktemp("git")
    listing = ["git", "ls-files", "--cached", "--others", "--exclude-standard", ":!tests"]
    for name in subprocess.check_output(listing, cwd=ROOT, text=True).splitlines():
        if (ROOT / name).is_file():
            (folder / "origin" / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, folder / "origin" / name)
    for words in (
        ["init"],
        ["add", "."],
        ["-c", "user.name=a", "-c", "user.email=a@localhost", "commit", "-m", "all"],
    ):
        subprocess.run(["git", *words], cwd=folder / "origin", check=True, capture_output=True)
    return install(f"git+{(folder / 'origin').as_uri()}", folder / "env")


@pytest.mark.slow
@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    ("imports", "own"),
    [
        ("models, vsr", ALL),
        ("vsr, models", ALL),
        ("models, vsr", ("pipelines",)),  # `models` is ours, and must not be loaded twice
        ("vsr, models", ("models",)),
    ],
)
def test_a_clip_is_restored_beside_the_users_packages(python, imports, own, tmp_path):
    modules = [module for package in own for module in MODULES[package]]
    for module in modules:
        folder = tmp_path.joinpath(*module.split("."))
        folder.mkdir()
        (folder / "__init__.py").write_text("OWNER = 'user'")
    (tmp_path / "networks").mkdir()
    (tmp_path / "networks/mine.py").write_text(NETWORK)
    truth = np.stack(moving(3, 64, 64))
    np.save(tmp_path / "truth.npy", truth)

    program = PROGRAM.format(imports=imports, modules=", ".join(modules), own=own)
    file, version, scores, theirs = run(python, program, tmp_path, VSR_NETWORKS="networks")

    assert os.path.isfile(file.replace("__init__.py", "py.typed"))
    assert file.startswith(str(python.parents[1]))
    assert version == tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]
    assert theirs == dict.fromkeys(modules, "user")
    expected = api.restore(api.load("lite_clean", device="cpu"), api.degrade(truth, "bi_x4"))
    assert np.array_equal(np.load(tmp_path / "restored.npy"), expected)
    assert scores == api.score(expected, truth)


def test_where_the_names_are_free_it_is_the_released_api():
    import models

    assert vsr.__all__ == api.__all__
    assert [name for name in api.__all__ if getattr(vsr, name) is not getattr(api, name)] == []
    assert vsr.models is models is importlib.import_module("vsr.models")
    with pytest.raises(AttributeError, match="module 'vsr' has no attribute 'restor'"):
        vsr.restor  # noqa: B018


SETTINGS = """
import gc, json, logging, os, random, signal, sys
import cv2, numpy, pandas, rich.style, torch  # what they change is theirs

def settings():
    return {
        "environment": dict(os.environ),
        "tf32": [torch.backends.cudnn.allow_tf32, torch.backends.cuda.matmul.allow_tf32],
        "threads": [torch.get_num_threads(), cv2.getNumThreads()],
        "autograd": [torch.is_grad_enabled(), str(torch.get_default_dtype())],
        "random": [torch.get_rng_state().tolist(), numpy.random.get_state()[1].tolist(), random.getstate()],
        "interpreter": [gc.isenabled(), gc.get_freeze_count(), list(sys.path), repr(sys.excepthook), repr(__import__)],
        "signals": [repr(signal.getsignal(number)) for number in (signal.SIGINT, signal.SIGTERM)],
        "logging": [logging.root.level, len(logging.root.handlers)],
    }

before = settings()
from vsr import *
import models, stages, pipelines.api
print(json.dumps([name for name, value in settings().items() if value != before[name]]))
"""


@pytest.mark.slow
def test_importing_changes_no_setting_of_the_process():
    assert run(sys.executable, SETTINGS, ROOT) == []


def test_the_command_runs_beside_the_users_packages(tmp_path):
    for package in ALL:
        (tmp_path / f"{package}.py").write_text("raise RuntimeError")
    environment = os.environ | {"PYTHONPATH": "."}
    assert b"restore" in subprocess.check_output([VSR, "--help"], cwd=tmp_path, env=environment)


@pytest.mark.parametrize(
    ("folder", "command", "runs"),
    [
        ("theirs", "dvc exp run", False),
        ("theirs", "-P -m stages.train", False),
        ("ours", "dvc --cd ../theirs exp run", False),
        ("ours", "script.py", False),
        ("ours", "dvc version", False),
        ("ours", "dvc repro", True),
        ("ours/recipes", "-m dvc exp run", True),
        ("ours", "-P -m stages.train", True),
        ("theirs", "dvc --cd=../ours exp run", True),
    ],
)
def test_the_startup_hook_runs_only_in_our_workspaces(folder, command, runs, tmp_path, monkeypatch):
    for name in ("theirs/dvc.yaml", "ours/dvc.yaml", "ours/recipes/degradations.yaml"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).touch()
    calls = []
    monkeypatch.chdir(tmp_path / folder)
    monkeypatch.setattr(sys, "orig_argv", ["python", *command.split()])
    monkeypatch.setattr(_startup, "in_workspace", _startup.in_workspace.__wrapped__)
    for action in (
        "vsr._startup.prefer_own_packages",
        "vsr._startup._fork_stages",
        "pipelines.runtime.hooks.hook.prepare",
        "pipelines.runtime.sweeps.dvc_experiments.install",
    ):
        monkeypatch.setattr(action, lambda *_: calls.append(1))
    exec((ROOT / "pipelines/runtime/shortcuts/vsr_dvc.pth").read_text())
    assert bool(calls) == runs


def test_dependencies_have_lower_bounds_and_leave_the_build_of_torch_open():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    required = sum(project["optional-dependencies"].values(), project["dependencies"])
    assert [line for line in required if ">=" not in line and "==" not in line] == []
    locked = (ROOT / "constraints.txt").read_text().splitlines()
    assert [line for line in locked if line.startswith(("cuda-", "nvidia-", "triton"))] == []
