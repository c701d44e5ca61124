"""Compiles networks with `torch.compile`, which changes results only by rounding."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from typing import Any

import torch
from torch import nn

from models.backbones.any_scale import Head
from models.native import private_torch
from pipelines.support.errors import VSRError

RECOMPILE_LIMIT = 64
"""How many input shapes a module is compiled for before it falls back to eager execution."""


def compile_parts(network: nn.Module) -> None:
    """Compile the larger submodules of a network separately, in place.

    Compiled as a whole, a recurrent network would be unrolled over all frames of the clip.
    Submodules that are already compiled are left as they are. Call the network within
    `compiler_errors`.
    """
    for module in parts(network):
        if not private_torch.KNOWN or module._compiled_call_impl is None:
            # All frames have the same size, and code for fixed shapes is faster.
            module.compile(dynamic=False, recompile_limit=RECOMPILE_LIMIT)


@contextmanager
def compiled_parts(network: nn.Module) -> Iterator[None]:
    """Like `compile_parts`, but only during the block, and only in training mode.

    A validation has other shapes, and is too short to pay for compiling them.
    """
    forwards: dict[nn.Module, Callable[..., Any]] = {}
    for part in parts(network):
        compiled = torch.compile(part.forward, dynamic=False)
        forwards[part] = partial(_compiled_in_training, compiled, part.forward, part)
    with with_forwards(forwards):
        yield


@contextmanager
def with_forwards(forwards: Mapping[nn.Module, Callable[..., Any]]) -> Iterator[None]:
    """Replace the `forward` of each module during the block."""
    before = {module: vars(module).get("forward") for module in forwards}
    for module, forward in forwards.items():
        vars(module)["forward"] = forward
    try:
        yield
    finally:
        for module, own in before.items():
            del vars(module)["forward"]
            if own:
                vars(module)["forward"] = own


def _compiled_in_training(
    compiled: Callable[..., Any],
    plain: Callable[..., Any],
    part: nn.Module,
    /,
    *inputs: Any,
    **named: Any,
) -> Any:
    if not part.training:
        return plain(*inputs, **named)
    with torch._dynamo.config.patch(recompile_limit=RECOMPILE_LIMIT):
        return compiled(*inputs, **named)


@contextmanager
def compiler_errors() -> Iterator[None]:
    """Turn errors of `torch.compile` within the block into a `VSRError`.

    Wrap the calls of a network in it, since compilation happens at the first call.

    Raises:
        VSRError: this machine cannot compile the network.
    """
    try:
        yield
    except Exception as error:
        if not _is_compiler_error(error):
            raise
        cause = getattr(error, "inner_exception", error)
        reason = " ".join(str(cause).split())[:200]
        raise VSRError(
            f"this machine cannot compile the network ({type(cause).__name__}: {reason}): "
            "install a C++ compiler such as g++, or run the network without compiling."
        ) from error


def _is_compiler_error(error: Exception) -> bool:
    # Importing this module takes longer than importing PyTorch; compiling has already loaded it.
    compiler = sys.modules.get("torch._dynamo.exc")
    return isinstance(error, getattr(compiler, "TorchDynamoException", ()))


def parts(module: nn.Module) -> Iterator[nn.Module]:
    """Yield the largest callable submodules that contain further layers.

    Any-scale heads are skipped: their loops over parts of a frame would be unrolled and take
    minutes to compile.
    """
    for child in module.children():
        if isinstance(child, Head):
            continue
        if isinstance(child, (nn.ModuleDict, nn.ModuleList)):
            yield from parts(child)
        elif any(True for _ in child.children()):
            yield child
