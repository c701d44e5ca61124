"""How steps are found by their `op`."""

from __future__ import annotations

import subprocess
import sys
from contextlib import ExitStack

import pytest
import torch

from pipelines.degradations import steps
from pipelines.degradations.apply import apply_entries
from pipelines.params import degradations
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
