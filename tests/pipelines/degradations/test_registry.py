"""How steps are found by their `op`, and the names that they had in release 0.3."""

from __future__ import annotations

import importlib
import pickle
import subprocess
import sys
from contextlib import ExitStack
from typing import Literal

import numpy as np
import pytest
import torch

from pipelines import params
from pipelines.degradations import base, recipes, registry, steps
from pipelines.degradations.apply import apply_entries
from pipelines.degradations.entries import ClipState
from pipelines.degradations.streams import framewise
from pipelines.params import degradations
from pipelines.params.base import Strict
from pipelines.support.errors import VSRError


def test_a_manifest_with_an_unknown_step_is_refused() -> None:
    with pytest.raises(VSRError, match="bicubik.*bicubic"):
        apply_entries([{"op": "bicubik"}], iter([]), torch.from_numpy, ExitStack())


def test_a_step_must_be_in_the_file_of_its_name(tmp_path, monkeypatch):
    code = "from typing import Literal\nfrom pipelines.degradations.base import BaseStep\nclass A(BaseStep):\n op: Literal['haze']"
    (tmp_path / "fog.py").write_text(code)
    monkeypatch.setattr(steps, "__path__", [str(tmp_path)])
    with pytest.raises(VSRError, match="fog.py defines the step 'haze': move it to haze.py"):
        degradations.step_classes.__wrapped__()
    del sys.modules[f"{steps.__name__}.fog"]


@pytest.mark.parametrize("module", ["steps.blur", "entries"])
def test_a_module_of_the_steps_can_be_the_first_import(module):
    subprocess.run([sys.executable, "-c", f"import pipelines.degradations.{module}"], check=True)


def test_the_classes_keep_their_released_names():
    for name in ["Anisotropic", "Blur", "Fit", "GaussianNoise", "Mpeg4", "X264"]:
        step = getattr(degradations, name)
        assert (
            step
            is getattr(params, name)
            is pickle.loads(f"cpipelines.params.degradations\n{name}\n.".encode())
        )
        assert step in degradations.step_classes().values()
    assert not hasattr(degradations, "Vignette")


def test_the_functions_of_a_step_keep_their_released_names():
    module = importlib.import_module("pipelines.degradations.steps.bicubic")
    step, state = params.Bicubic(op="bicubic", scale=2), ClipState([(8, 8)], 25, (8, 8))
    entries = module.draw(step, np.random.default_rng(0), state)
    assert entries == [{"op": "bicubic", "scale": [2, 2]}] and state.sizes == [(4, 4)]
    assert torch.equal(module.apply(torch.ones(1, 3, 8, 8), entries), torch.ones(1, 3, 4, 4))
    assert module.scale(step, (2, 3)) == registry.operation("bicubic").scale(step, (2, 3)) == (4, 6)


def test_a_step_that_is_registered_as_functions_still_runs(monkeypatch):
    class Halve(Strict):
        op: Literal["halve"]
        offset: int

    def draw(step, generator, state):
        state.sizes = [(4, 4)]
        return [step.model_dump()]

    monkeypatch.setitem(base.REGISTERED, "halve", None)
    apply = framewise(lambda clip, values: clip[..., ::2, ::2] + values[0]["offset"])
    registry.register(Halve, draw, apply, scale=lambda step, before: (2 * before[0], 2 * before[1]))
    hr = np.arange(192, dtype=np.uint8).reshape(1, 8, 8, 3)
    lr, _ = recipes.degrade(
        [Halve(op="halve", offset=3)], hr, degradation="d", clip="c", count=1, size=(8, 8), fps=25
    )
    assert np.array_equal(list(lr), hr[:, ::2, ::2] + 3)
