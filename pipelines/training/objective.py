"""Builds the loss terms of a recipe."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from torch import Tensor
from torch.nn import functional as F

from models import Network
from pipelines import params, weights
from pipelines.support.errors import VSRError, unknown
from pipelines.training import losses

RESTORED = "restored"
"""The name of the restored frames in the outputs of `Network.learn`."""


@dataclass(frozen=True)
class Term:
    """One weighted loss term, computed on the output named `of` of `Network.learn`.

    If `loss` is None, the output itself is the loss. `summed` marks losses that are a sum over the
    batch instead of a mean.
    """

    name: str
    weight: float
    of: str
    loss: Callable[[Tensor, Tensor], Tensor] | None
    summed: bool = False

    def value(self, outputs: dict[str, Tensor], truth: Tensor, middle: Tensor) -> Tensor:
        """Compute this term's weighted loss from the network's outputs and the ground truth.

        Args:
            outputs: of `Network.learn`, float32.
            truth: HR clips (N, T, 3, H, W).
            middle: their middle frames (N, 3, H, W) if the network restores windows, else `truth`.

        Raises:
            VSRError: the network has no output `of`.
        """
        if self.of not in outputs:
            raise unknown("output of the network, for its losses,", self.of, outputs)
        output = outputs[self.of]
        if self.loss is None:
            return self.weight * output
        target = truth if output.dim() == truth.dim() else middle
        return self.weight * self.loss(output, reduced(target, output))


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
        of = loss.of or RESTORED
        name = (
            loss.kind
            if of == RESTORED
            else of
            if isinstance(loss, params.NetworkLoss)
            else f"{loss.kind}_{of}"
        )
        if any(term.name == name for term in built):
            raise VSRError(f"`losses` has {name} twice: remove one of them.")
        built.append(
            Term(
                name, loss.weight, of, _function(loss), getattr(loss, "reduction", "mean") == "sum"
            )
        )
    return built


def backbones(chosen: Iterable[params.Loss]) -> dict[str, str]:
    """Return the sha256 of each pretrained network in the perceptual losses, by weights name.

    Raises:
        VSRError: a file is missing and cannot be downloaded.
    """
    names = {loss.weights for loss in chosen if isinstance(loss, params.Perceptual)}
    return {name: weights.digest(weights.resolve(name)) for name in sorted(names)}


def _function(loss: params.Loss) -> Callable[[Tensor, Tensor], Tensor] | None:
    match loss:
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
