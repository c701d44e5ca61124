"""The modules that fingerprints leave out (`code_deps.WITHOUT_EFFECT`) compute no result."""

from __future__ import annotations

import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType

import pytest

from pipelines.clips.store import Store
from pipelines.params import Profile
from pipelines.runtime.dependencies import code_deps
from pipelines.runtime.dependencies.imports import analyse, file_of, within
from pipelines.training import loop
from pipelines.training.tasks import restoration_task
from tests.support.moving import training
from tests.support.project import ROOT


@contextmanager
def modules_run() -> Iterator[set[str]]:
    """Collect the modules whose functions are called in the block, in any thread."""
    modules: set[str] = set()

    def note(frame: FrameType, event: str, argument: object) -> None:
        modules.add(frame.f_globals.get("__name__") or "")

    before, in_threads = sys.gettrace(), threading.gettrace()
    sys.settrace(note)
    threading.settrace(note)
    try:
        yield modules
    finally:
        sys.settrace(before)
        threading.settrace(in_threads)


@pytest.mark.parametrize("degradation", [None, [{"op": "bicubic", "scale": 4}]])
def test_a_training_runs_only_fingerprinted_code(hr: Store, lr: Store, degradation: object) -> None:
    recipe = training(iterations=1, groups=[], keep="best", degradation=degradation)
    task = restoration_task(
        "safmn", {"blocks": 1}, recipe, hr.path, None if degradation else lr.path
    )
    loop.fit(task, recipe)  # PyTorch imports much in its first step, which is slow to trace
    with modules_run() as run:
        loop.fit(task, recipe)
    of_profile = code_deps.modules_of_profile(Profile(options={}, training=recipe))
    covered = {
        *code_deps.of_stage("train", ROOT),
        *code_deps.of_network("safmn", ROOT),
        *code_deps.of_modules(of_profile, ROOT),
    }
    assert "pipelines.support.psnr" in run
    others = {name for name in run - covered if file_of(name, ROOT)}
    # Bicubic interpolation is only the baseline of the curve `gain`.
    # The settings say only whether samples are made in advance, or on demand for a debugger.
    harmless = (
        "models.bicubic",
        "pipelines.params",
        "pipelines.support.importing.snapshot",
        "pipelines.support.settings",
    )
    assert not {name for name in others if not within(name, harmless)}


@pytest.mark.slow
def test_exempt_modules_handle_no_arrays() -> None:
    """In all stages, except for modules that have other fingerprints or are listed here."""
    with_own_fingerprints = ("models", code_deps.PARALLAX, "pipelines.clips.corpora.by_code")
    exempt = {
        name: file
        for stage in (ROOT / "stages").glob("[a-z]*.py")
        for module, source in code_deps.of_stage(stage.stem, ROOT).items()
        if source.suffix == ".py"
        for name in analyse(module, source).imports
        if within(name, code_deps.WITHOUT_EFFECT)
        and not within(name, with_own_fingerprints)
        and (file := file_of(name, ROOT))
    }
    numeric = {
        name
        for name, file in exempt.items()
        if set(analyse(name, file).imports) & {"numpy", "torch", "cv2"}
    }
    assert numeric <= {
        "pipelines.priors.picture",  # images for MLflow
        "pipelines.restoring.forecast",  # counts operations for a message
        "pipelines.training.steps.not_finite",  # explains a training that has failed
        "pipelines.training.preflight",  # these try a network that is then discarded
        "pipelines.training.preflight.rehearsal",
        # These choose devices and threads, or pass arrays on unchanged.
        "pipelines.runtime.ray.outbox",
        "pipelines.runtime.ray.pool",
        "pipelines.runtime.ray.trainer",
        "pipelines.runtime.workers",
    }
