"""Builds the loss terms of a recipe."""

from __future__ import annotations

import operator
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from functools import partial

from torch import Tensor
from torch.nn import functional as F

from models import Network
from pipelines import params, weights
from pipelines.own_code import returned
from pipelines.params.optimisation import OwnLoss
from pipelines.support.errors import VSRError, unknown
from pipelines.training.objectives import losses
from pipelines.training.objectives.own_loss import OwnLossFunction

RESTORED = "restored"
"""The name of the restored frames in the outputs of `Network.learn`."""


@dataclass(frozen=True)
class Term:
    """One weighted loss term, computed on the output named `of` of `Network.learn`.

    If `loss` is None, the output itself is the loss. `summed` marks losses that are a sum over the
    batch instead of a mean. A loss without `reference` does not look at the ground truth.
    """

    name: str
    weight: float
    of: str
    loss: Callable[[Tensor, Tensor], Tensor] | None
    summed: bool = False
    reference: bool = True

    def value(
        self,
        outputs: dict[str, Tensor],
        truth: Tensor,
        middle: Tensor,
        lr: Tensor | None = None,
        step: int = 0,
    ) -> Tensor:
        """Compute this term's weighted loss from the network's outputs and the ground truth.

        Args:
            outputs: of `Network.learn`, float32.
            truth: HR clips (N, T, 3, H, W).
            middle: their middle frames (N, 3, H, W) if the network restores windows, else `truth`.
            lr: the LR clips (N, T, 3, h, w), for a user's loss that asks for them.
            step: the number of finished optimiser steps, likewise.

        Raises:
            VSRError: the network has no output `of`, or its shape does not fit the loss.
        """
        if self.of != RESTORED and self.of not in outputs:
            raise unknown("output of the network, for its losses,", self.of, outputs)
        output = restored_frames(outputs) if self.of == RESTORED else outputs[self.of]
        if self.loss is None:
            if output.numel() != 1:
                raise VSRError(
                    f"the output `{self.of}` of the network's `learn` is {tuple(output.shape)}, "
                    "but a loss is one number: return its mean."
                )
            return self.weight * output.reshape(())
        loss = self.loss
        if isinstance(loss, OwnLossFunction):
            if lr is not None and output.dim() < lr.dim():  # the middle frame of a window
                lr = lr[:, lr.shape[1] // 2]
            loss = partial(loss, lr=lr, step=step)
        if not self.reference:
            return self.weight * loss(output, output)
        target = truth if output.dim() == truth.dim() else middle
        self._check_shape(output, target)
        return self.weight * loss(output, reduced(target, output))

    def _check_shape(self, output: Tensor, target: Tensor) -> None:
        """Raise `VSRError` unless an output fits its target, as PyTorch might broadcast it.

        The restored frames must have exactly the target's shape. Any other output may have a
        smaller height and width, because the target is downscaled to it.
        """
        if self.of == RESTORED:
            fits = output.shape == target.shape
            remedy = "return frames of that shape"
        else:
            is_no_larger = all(map(operator.le, output.shape[-2:], target.shape[-2:], strict=False))
            fits = output.shape[:-2] == target.shape[:-2] and is_no_larger
            remedy = (
                "return as many frames and channels, at most as large, or compute this loss in "
                "`learn`"
            )
        if not fits:
            raise VSRError(
                f"the output `{self.of}` of the network's `learn` is {tuple(output.shape)}, but "
                f"its ground truth is {tuple(target.shape)}: {remedy}."
            )


def float_outputs(result: object) -> dict[str, Tensor]:
    """Return the result of `Network.learn` in float32.

    Raises:
        VSRError: it is not a dict of tensors.
    """
    if not isinstance(result, Mapping):
        raise VSRError(
            f"the network's `learn` returns {returned.describe(result)}: return a dict with "
            f"`{RESTORED}`, the frames that `forward` returns, and any further outputs."
        )
    for name, output in result.items():
        if not isinstance(output, Tensor):
            raise VSRError(
                f"the output `{name}` of the network's `learn` is {returned.describe(output)}: "
                "return a tensor."
            )
    return {name: output.float() for name, output in result.items()}


def restored_frames(outputs: Mapping[str, Tensor]) -> Tensor:
    """Return the restored frames among the outputs of `Network.learn`.

    Raises:
        VSRError: they are missing.
    """
    if RESTORED not in outputs:
        raise VSRError(
            f"the network's `learn` returns only {', '.join(outputs) or 'an empty dict'}: add "
            f"`{RESTORED}`, the frames that `forward` returns."
        )
    return outputs[RESTORED]


def reduced(truth: Tensor, like: Tensor) -> Tensor:
    """Downscale ground-truth frames (..., H, W) to the size of `like` by area averaging."""
    if truth.shape[-2:] == like.shape[-2:]:
        return truth
    height, width = like.shape[-2:]
    small = F.adaptive_avg_pool2d(truth.flatten(0, -4), (height, width))
    return small.unflatten(0, truth.shape[:-3])


def terms(chosen: Iterable[params.Loss], network: Network) -> list[Term]:
    """Build a recipe's loss terms, except the adversarial one, which needs a second learner.

    Raises:
        VSRError: a loss does not fit the network, or its pretrained parameters are missing.
    """
    built: list[Term] = []
    for loss in chosen:
        if isinstance(loss, params.Adversarial):
            continue
        if isinstance(loss, params.FrameDifference) and network.window is not None:
            raise VSRError(
                "frame_difference compares neighbouring frames and the network restores a single "
                "one: remove it from `losses`."
            )
        name = _name(loss)
        taken = [term.name for term in built]
        if name in taken:
            if not isinstance(loss, OwnLoss):
                raise VSRError(f"`losses` has {name} twice: remove one of them.")
            name = f"{name}_{len(built) + 1}"  # the same code may have other options
        if isinstance(loss, OwnLoss):
            summed, reference = loss.is_summed, loss.takes_truth
        else:
            summed, reference = getattr(loss, "reduction", "mean") == "sum", True
        of = loss.of or RESTORED
        built.append(Term(name, loss.weight, of, _function(loss), summed, reference))
    return built


def _name(loss: params.Loss) -> str:
    """The name of a loss in curves, e.g. `l1`, `l1_cleaned` or `FocalFrequencyLoss`."""
    kind = loss.code_name if isinstance(loss, OwnLoss) else loss.kind
    of = getattr(loss, "of", None) or RESTORED
    if of == RESTORED:
        return kind
    return of if isinstance(loss, params.NetworkLoss) else f"{kind}_{of}"


def backbones(chosen: Iterable[params.Loss]) -> dict[str, str]:
    """Return the SHA-256 of the pretrained weights that the perceptual losses in `chosen` use.

    The keys are the names of the weights, such as `vgg19`. Missing weights are downloaded.

    Raises:
        VSRError: a file is missing and cannot be downloaded.
    """
    names = {loss.weights for loss in chosen if isinstance(loss, params.Perceptual)}
    return {name: weights.digest(weights.resolve(name)) for name in sorted(names)}


def _function(loss: params.Loss) -> Callable[[Tensor, Tensor], Tensor] | None:
    """Return the function `(restored, truth)` that computes a recipe's loss.

    Returns None for a loss that the network computes itself, as one of its outputs.
    """
    match loss:
        case OwnLoss():
            return OwnLossFunction(loss)
        case params.Charbonnier():
            return lambda restored, truth: losses.charbonnier(restored, truth, loss.reduction)
        case params.Huber():
            return lambda restored, truth: F.huber_loss(restored, truth, delta=loss.delta)
        case params.Perceptual():
            return losses.Perceptual(loss.weights, weights.resolve(loss.weights), loss.layers)
        case params.L1():
            return F.l1_loss
        case params.Mse():
            return F.mse_loss
        case params.Psnr():
            return losses.psnr
        case params.Texture():
            return losses.texture
        case params.Fft():
            return losses.fft
        case params.FrameDifference():
            return lambda restored, truth: losses.frame_difference(restored, truth, loss.squared)
    return None
