"""The pretend device in a second form, with the limits of Apple's GPU in the installed PyTorch."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Any
from unittest.mock import patch

import torch
import torchgen
import yaml
from torch import Tensor
from torch._ops import OpOverload

from tests.support.devices import pretend_device
from tests.support.devices.pretend_device import OnDevice, aten

_BORDER = 1
"""The number of that padding mode of `grid_sample`."""
_OF_TORCHVISION = {"torchvision::deform_conv2d", "torchvision::nms"}
"""Not the gradient of the first (pytorch/vision#9017)."""


@cache
def _operators() -> set[str]:
    """The operators that have a kernel for Apple's GPU or for all devices, by the list that PyTorch
    is built from.
    """
    listed = Path(torchgen.__file__).parent / "packaged/ATen/native/native_functions.yaml"
    entries = {
        entry["func"].partition("(")[0]: entry
        for entry in yaml.load(listed.read_text(), yaml.CSafeLoader)
    }

    def kernels(name: str) -> set[str]:
        """For which devices an operator has them; none if it is made of other operators."""
        entry = entries[name]
        own = {key for keys in entry.get("dispatch", ()) for key in keys.split(", ")}
        return (
            own | kernels(entry["structured_delegate"]) if "structured_delegate" in entry else own
        )

    def runs(name: str) -> bool:
        keys = kernels(name)
        return (
            not keys
            or "MPS" in keys
            or any(key.startswith("Composite") and "Nested" not in key for key in keys)
        )

    # A kernel for all devices often only calls the form with `out`.
    lacking = {
        name.partition(".")[0] for name in entries if name.endswith("out") and not runs(name)
    }
    found = (
        name
        for name in entries
        if "MPS" in kernels(name) or runs(name) and name.partition(".")[0] not in lacking
    )
    return {f"aten::{name}" for name in found} | _OF_TORCHVISION


def _compute(compute: Any, operator: OpOverload, *args: Any, **kwargs: Any) -> Any:
    if operator.namespace == "vsr":  # written in Python, of operators that have to be checked
        return operator._op_dk(torch._C.DispatchKey.CompositeExplicitAutograd, *args, **kwargs)
    if operator.name() not in _operators():
        raise NotImplementedError(
            f"The operator '{operator.name()}' is not currently implemented for the MPS device."
        )
    if operator is aten.grid_sampler_2d.default and args[3] == _BORDER:
        raise RuntimeError("MPS: Unsupported Border padding mode")
    pools = operator.overloadpacket in (aten.adaptive_max_pool2d, aten._adaptive_avg_pool2d)
    if pools and any(side % count for side, count in zip(args[0].shape[-2:], args[1], strict=True)):
        raise RuntimeError("Adaptive pool MPS: input sizes must be divisible by output sizes.")
    result = compute(operator, *args, **kwargs)
    results = result if isinstance(result, list | tuple) else [result]
    if any(
        isinstance(leaf, OnDevice) and leaf.dtype in (torch.float64, torch.complex128)
        for leaf in results
    ):
        raise TypeError(
            "Cannot convert a MPS Tensor to float64 dtype as the MPS framework doesn't support float64."
        )
    return result


@contextmanager
def apple() -> Iterator[None]:
    """Within the block, tensors of the device say `is_mps`, and it refuses float64 and the
    operators that Apple's GPU lacks.
    """
    compute = pretend_device._compute

    def checked(operator: OpOverload, *args: Any, **kwargs: Any) -> Tensor:
        return _compute(compute, operator, *args, **kwargs)

    with patch.object(pretend_device, "_compute", checked), patch.object(OnDevice, "is_mps", True):
        yield
