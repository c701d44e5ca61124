"""Runs a user's loss: a function, or a module whose weights stay frozen."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable, Mapping
from inspect import Parameter

import torch
from torch import Tensor, nn

from pipelines.own_code import OwnCodeError, Piece, returned
from pipelines.params.optimisation import OwnLoss

_SUM = "sum"
_STEP, _LR = "step", "lr"
"""The names of the parameters by which a loss asks for the training's step and the LR frames."""


class OwnLossFunction:
    """Wraps a user's loss so that it is called like a built-in one, as `loss(restored, truth)`.

    It takes clips (N, T, C, H, W) or frames (N, C, H, W), and returns a float32 scalar. The user's
    code is imported, constructed and called on their device, without autocast. It also gets `step`
    and `lr` if it has parameters of these names.

    Raises:
        OwnCodeError: the code fails, or returns something other than a loss.
    """

    def __init__(self, entry: OwnLoss) -> None:
        self.entry = entry
        self.piece = Piece(entry, "the loss", gradients=True)

    def __call__(
        self, restored: Tensor, truth: Tensor, lr: Tensor | None = None, step: int = 0
    ) -> Tensor:
        """Return the user's loss as a scalar; `1 - value` if higher values are better.

        Args:
            lr: the LR frames of `restored`, with as many axes. It is needed only if the code asks.
            step: the number of optimiser steps that the training has finished.
        """
        frames = [self._in_its_axes(restored)]
        if self.entry.takes_truth:
            frames.append(self._in_its_axes(truth))
        # The loop seeds PyTorch in every step, so a resumed training draws the same numbers.
        with torch.autocast(restored.device.type, enabled=False):
            self.piece.to(restored.device).load()
            self.piece.reseed([torch.initial_seed(), 1])
            arguments, keywords = self._arguments(frames, lr, step)
            result = self.piece(*arguments, **keywords)
        if self.takes_step and isinstance(result, int | float):  # as in `if step < 100: return 0`
            result = restored.new_tensor(float(result))
        count = len(frames[0])
        values = [self._scalar(value, count) for value in self._chosen(result)]
        loss = torch.stack(values).sum()
        if restored.requires_grad and not loss.requires_grad and not self.takes_step:
            raise self.piece.wrong_result(
                "a tensor without a gradient", "compute it from its first argument with PyTorch"
            )
        return 1 - loss if self.entry.better == "higher" else loss

    @property
    def takes_step(self) -> bool:
        """Whether the code asks for the step. Such a loss may be a constant in some steps."""
        return _STEP in self._parameters

    @functools.cached_property
    def _parameters(self) -> dict[str, Parameter]:
        return _open_parameters(self.piece.callable)

    def _arguments(
        self, frames: list[Tensor], lr: Tensor | None, step: int
    ) -> tuple[list[object], dict[str, object]]:
        """Return the positional and the keyword arguments of the user's code.

        `step` and `lr` go to the parameters of these names, wherever those stand. `frames`, the
        restored ones and any ground truth, go to the first other parameters.
        """
        asked: dict[str, object] = {}
        if self.takes_step:
            asked[_STEP] = step
        if _LR in self._parameters:
            asked[_LR] = self._lr_frames(lr, len(frames[0]))
        if not asked:
            return list(frames), {}
        arguments: list[object] = []
        unplaced = list(frames)
        for name, parameter in self._parameters.items():
            if not unplaced or parameter.kind == Parameter.VAR_POSITIONAL:
                return [*arguments, *unplaced], asked
            if parameter.kind in (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD):
                arguments.append(asked.pop(name) if name in asked else unplaced.pop(0))
        if unplaced:
            raise OwnCodeError(
                f"{self.piece} has no parameter for the ground truth, since `{_LR}` means the LR "
                f"frames and `{_STEP}` the step: add one, or set `reference: false`."
            )
        return arguments, asked

    def _lr_frames(self, lr: Tensor | None, count: int) -> Tensor:
        """Return the LR frames in the code's axes, for `count` restored frames or clips."""
        if lr is None:
            raise OwnCodeError(f"{self.piece} asks for `{_LR}`, but there are no LR frames here.")
        lr = self._in_its_axes(lr)
        if len(lr) != count:
            raise OwnCodeError(
                f"{self.piece} would get {len(lr)} LR frames for {count} restored frames, so it "
                "could not pair them: set `takes: clip`."
            )
        return lr

    def _in_its_axes(self, frames: Tensor) -> Tensor:
        """Reshape to what the user's code takes: clips (N, T, C, H, W) or frames (N, C, H, W)."""
        if self.entry.takes == "clip":
            return frames[:, None] if frames.dim() == 4 else frames
        return frames.flatten(0, 1) if frames.dim() == 5 else frames

    def _chosen(self, result: object) -> list[object]:
        """Return the parts of the user's result that add up to the loss.

        If the result is a dict, list or tuple, the entry's `output` is the key or index of the
        loss, or `sum` for all tensors in it. Without `output`, it must hold exactly one tensor.
        """
        if isinstance(result, Mapping):
            parts = dict(result)
        elif isinstance(result, list | tuple):
            parts = dict(enumerate(result))
        else:
            return [result]
        output = self.entry.output
        if output in parts:
            return [parts[output]]
        tensors: list[object] = [part for part in parts.values() if isinstance(part, Tensor)]
        if tensors and (output == _SUM or (output is None and len(tensors) == 1)):
            return tensors
        raise self.piece.wrong_result(
            returned.describe(result), f"set `output` to the index or key of the loss, or to {_SUM}"
        )

    def _scalar(self, value: object, count: int) -> Tensor:
        """Reduce one number, or one for each of `count` frames or clips, to a scalar."""
        if not isinstance(value, Tensor) or value.numel() not in (1, count):
            raise self.piece.wrong_result(
                f"{returned.describe(value)} instead of a tensor of shape () or ({count},)"
            )
        if not value.is_floating_point():
            raise self.piece.wrong_result(f"{value.dtype} instead of floating-point numbers")
        return value.float().sum() if self.entry.is_summed else value.float().mean()


def _open_parameters(call: Callable[..., object]) -> dict[str, Parameter]:
    """Return the parameters of a function or module by name, except those that its options set."""
    options = {}
    if isinstance(call, functools.partial):
        options = call.keywords
        call = call.func
    try:
        signature = inspect.signature(call.forward if isinstance(call, nn.Module) else call)
    except TypeError, ValueError:  # compiled code has no signature, and so asks for nothing
        return {}
    return {name: each for name, each in signature.parameters.items() if name not in options}
