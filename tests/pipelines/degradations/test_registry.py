"""Schemas of steps and the modules that implement them."""

from __future__ import annotations

from contextlib import ExitStack
from typing import get_args

import pytest
import torch

from pipelines import params
from pipelines.degradations.apply import apply_entries
from pipelines.degradations.registry import OPERATIONS
from pipelines.support.errors import VSRError


def test_every_schema_has_a_registered_module() -> None:
    union, _ = get_args(params.Step)
    ops = {op for schema in get_args(union) for op in get_args(schema.model_fields["op"].annotation)}
    assert ops - {"choice"} == OPERATIONS.keys()


def test_a_manifest_with_an_unknown_step_is_refused() -> None:
    with pytest.raises(VSRError, match="bicubik.*bicubic"):
        apply_entries([{"op": "bicubik"}], iter([]), torch.from_numpy, ExitStack())
