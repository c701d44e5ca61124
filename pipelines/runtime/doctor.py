"""Checks that a machine has everything that the pipeline needs."""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from importlib import metadata

import psutil
from packaging.specifiers import SpecifierSet

from pipelines import params
from pipelines.runtime.storage import package
from pipelines.support import checkout, layout, settings
from pipelines.support.errors import VSRError
from pipelines.support.machine import cuda


@dataclass(frozen=True)
class Check:
    """The result of one check. `found` is the text to show; `needed` is False if it is optional."""

    name: str
    ok: bool
    found: str
    needed: bool = True


def examine() -> Iterator[Check]:
    """Run all checks and yield each result as soon as it is known."""
    python = ".".join(map(str, sys.version_info[:3]))
    required = package.python_versions()
    supported = python in SpecifierSet(required)
    yield Check(
        "python", supported, python + ("" if supported else f", but {required} is required")
    )
    git = shutil.which("git")
    yield Check("git", bool(git), git or "not installed, but DVC needs it: install git")
    yield _run("checkout", _checkout)
    yield _torch()
    yield _gpu()
    yield _run("ffmpeg with x264 and MPEG-4", _encoders)
    yield _run("params.yaml", _params)
    yield _run("MLflow", _mlflow)
    yield _run("Ray", _ray)
    yield _weights()
    free = shutil.disk_usage(params.find().parent).free / 2**30
    memory = psutil.virtual_memory().total / 2**30
    yield Check(
        "disk", free > 5, f"{free:.0f} GiB free" + ("" if free > 5 else ", but the demo needs 5")
    )
    yield Check(
        "memory", memory > 7, f"{memory:.0f} GiB" + ("" if memory > 7 else ", but the demo needs 8")
    )


def next_step() -> str:
    """Suggest the command to run next on a machine that passes all checks."""
    root = params.find().parent
    if checkout.INSTALLED and root == checkout.SHIPPED:
        return (
            "`vsr init DIR` makes a workspace; `vsr restore`, `degrade`, `score` and `diagnose` "
            "need none."
        )
    if root == checkout.CODE and not (root / layout.RESULTS).is_dir():
        return (
            "`make demo` compares a few small methods in minutes; the guide in docs/index.md then "
            "shows how to use your own footage."
        )
    return (
        "`vsr repro --dry` lists stale stages, `vsr repro` runs them, `vsr report` shows the "
        "existing results."
    )


def _run(name: str, check: Callable[[], str]) -> Check:
    """Run a check that returns a description on success and raises `VSRError` on failure."""
    try:
        return Check(name, True, check())
    except VSRError as error:
        return Check(name, False, str(error))


def _torch() -> Check:
    try:
        versions = ", ".join(
            f"{name} {metadata.version(name)}" for name in ("torch", "torchvision")
        )
        import torchvision.ops  # noqa: F401 - fails if the versions do not match
    except metadata.PackageNotFoundError as error:
        return Check("torch", False, f"{error.name} is not installed: run `make setup`")
    except (ImportError, RuntimeError) as error:
        return Check(
            "torch",
            False,
            f"{versions} are not compatible ({error}): install them with `make setup`",
        )
    return Check("torch", True, versions)


def _gpu() -> Check:
    try:
        import torch
    except (ImportError, OSError) as error:
        return Check("GPU", False, f"torch cannot be imported ({error})", needed=False)
    if fault := cuda.fault():
        # Unless VSR_GPUS requests a GPU, the CPU is used instead.
        requested = os.environ.get(settings.GPUS.name, "") not in ("", "0")
        return Check("GPU", False, fault, needed=requested)
    if torch.cuda.is_available():
        return Check(
            "GPU",
            True,
            ", ".join(map(torch.cuda.get_device_name, range(torch.cuda.device_count()))),
            needed=False,
        )
    if torch.backends.mps.is_available():
        return Check("GPU", True, "Apple's, for `vsr restore`; stages run on the CPU", needed=False)
    if driver := cuda.driver_version():
        return Check(
            "GPU",
            False,
            f"the driver {driver} lists one, but torch finds none: check CUDA_VISIBLE_DEVICES",
            needed=False,
        )
    return Check("GPU", False, "none, so everything runs on the CPU", needed=False)


def _checkout() -> str:
    checkout.check()
    return str(checkout.CODE)


def _params() -> str:
    from pipelines.evaluation import protocols

    loaded = params.load()
    protocols.check(loaded)
    return f"valid, {len(loaded.experiments)} experiments"


def _encoders() -> str:
    from pipelines.clips import video

    video.check_encoder("libx264")
    video.check_encoder("mpeg4")
    return "found"


def _mlflow() -> str:
    from pipelines.runtime import tracking

    if (
        checkout.INSTALLED
        and not checkout.workspace_here()
        and not os.environ.get("MLFLOW_TRACKING_URI")
    ):
        return "every workspace has its own database"
    tracking.preflight()
    return (
        "the server answers"
        if os.environ.get("MLFLOW_TRACKING_URI", "").startswith("http")
        else "mlflow.db beside params.yaml"
    )


def _ray() -> str:
    address = os.environ.get("RAY_ADDRESS")
    if not address:
        return "a local cluster for each stage"
    from pipelines.runtime.ray import cluster

    cluster.preflight()
    return f"the cluster at RAY_ADDRESS={address}"


def _weights() -> Check:
    folders = settings.WEIGHTS.get()
    if not folders:
        return Check(
            "weights",
            False,
            "VSR_WEIGHTS is not set, so published weights are downloaded",
            needed=False,
        )
    for folder in folders:
        if not os.path.isdir(folder):
            remedy = "set it to an existing folder, or unset it"
            return Check("weights", False, f"VSR_WEIGHTS={folder} is not a folder: {remedy}")
    return Check("weights", True, f"VSR_WEIGHTS={os.pathsep.join(map(str, folders))}")
