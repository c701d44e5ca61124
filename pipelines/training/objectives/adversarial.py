"""The discriminator of an adversarial training, and the losses on both sides."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import torch
from torch import Tensor, nn

from models import Network
from pipelines import networks
from pipelines.own_code import OwnCodeError, Piece, returned
from pipelines.params import Adversarial
from pipelines.params.optimisation import OwnDiscriminator
from pipelines.training import ranks
from pipelines.training.objectives.losses import deceive, discriminate

_REAL, _RESTORED, _SLOPE = "logits.real", "logits.restored", "logits.slope"
"""The keys of `Adversary.of_whole_batch`."""


class Adversary:
    """Creates the discriminator of an adversarial loss, and computes both networks' losses.

    Frames are (..., 3, H, W) in [0, 1], or (N, T, 3, H, W) if the discriminator takes clips.

    Args:
        loss: the recipe's adversarial loss.
        seed: the seed of the discriminator's initial weights.
    """

    def __init__(self, loss: Adversarial, seed: int) -> None:
        self.loss = loss
        settings = loss.discriminator
        torch.manual_seed(seed)
        self.discriminator: nn.Module
        if isinstance(settings, OwnDiscriminator):
            self.discriminator = OwnDiscriminatorNetwork(settings, seed)
        else:
            self.discriminator = networks.create(settings.network, **settings.options)

    def generator_loss(
        self, restored: Tensor, real: Tensor, whole: Mapping[str, Tensor] | None = None
    ) -> Tensor:
        """Return the weighted loss that is low if the restored frames pass for real ones.

        If the frames are only a part of the batch, `whole` has the entries of `of_whole_batch`.
        """
        if not self.loss.relativistic:
            return self.loss.weight * deceive(self.loss.form, self._logits(restored))
        real_logits = self._logits(real).detach()
        restored_logits = self._logits(restored)
        own_mean = restored_logits.mean()
        if not whole or _SLOPE not in whole:
            return self._relative_loss(restored_logits, real_logits, own_mean, real_logits.mean())
        loss = self._relative_loss(restored_logits, real_logits, whole[_RESTORED], whole[_REAL])
        # This adds nothing to the loss. It adds the gradient that flows through the batch's mean.
        return loss + whole[_SLOPE] * (own_mean - own_mean.detach())

    def _relative_loss(
        self, restored: Tensor, real: Tensor, restored_mean: Tensor, real_mean: Tensor
    ) -> Tensor:
        """The generator's relativistic loss: the discriminator's, with the two sides exchanged."""
        terms = discriminate(
            self.loss.form, restored=real - restored_mean, truth=restored - real_mean
        )
        return self.loss.weight * (terms["real"] + terms["restored"]) / 2

    def discriminator_losses(
        self, restored: Tensor, real: Tensor, whole: Mapping[str, Tensor] | None = None
    ) -> dict[str, Tensor]:
        """Return the discriminator's loss terms, `real` and `restored`; see `generator_loss`."""
        restored_logits, real_logits = self.judge(restored, real, bool(self.loss.real_first))
        if not self.loss.relativistic:
            return discriminate(self.loss.form, restored_logits, real_logits)
        # As in BasicSR, no gradient flows through the means.
        if not whole or _SLOPE not in whole:
            whole = {_REAL: real_logits.detach().mean(), _RESTORED: restored_logits.detach().mean()}
        terms = discriminate(
            self.loss.form,
            restored=restored_logits - whole[_REAL],
            truth=real_logits - whole[_RESTORED],
        )
        return {name: term / 2 for name, term in terms.items()}

    def judge(self, restored: Tensor, real: Tensor, real_first: bool) -> tuple[Tensor, Tensor]:
        """Return the logits of the restored and of the real frames, computed in the given order."""
        if real_first:
            real_logits = self._logits(real)
            return self._logits(restored), real_logits
        return self._logits(restored), self._logits(real)

    def of_whole_batch(self, judged: Sequence[tuple[Tensor, Tensor]]) -> dict[str, Tensor]:
        """Return what a relativistic loss needs to know of the whole batch. All ranks must call it.

        That is the mean logit of each side, and the derivative of the generator's loss by that of
        the restored frames. `judged` has the result of `judge` for each micro-batch of this rank.
        """
        restored_mean = ranks.mean(restored for restored, _ in judged).requires_grad_()
        real_mean = ranks.mean(real for _, real in judged)
        slopes = []
        for restored, real in judged:
            loss = self._relative_loss(restored, real, restored_mean, real_mean)
            slopes.append(torch.autograd.grad(loss, restored_mean)[0].expand(len(real)))
        return {_RESTORED: restored_mean.detach(), _REAL: real_mean, _SLOPE: ranks.mean(slopes)}

    def _logits(self, frames: Tensor) -> Tensor:
        if not self.loss.judges_clips:
            frames = frames.flatten(0, -4)
        return self.discriminator(frames).float()


class OwnDiscriminatorNetwork(Network):
    """Wraps a user's discriminator as a `Network`. It maps frames or clips to logits.

    It is marked as foreign code, so the training does not change its memory layout.
    `seed` determines its initial weights.

    Raises:
        OwnCodeError: the code fails, is no module, or returns no logits.
    """

    restores = False
    wraps_foreign = True
    allows_shortcuts = False

    def __init__(self, entry: OwnDiscriminator, seed: int) -> None:
        super().__init__()
        self._piece = Piece(entry, "the discriminator", seed=seed)
        self.network = self._piece.create()
        if not isinstance(self.network, nn.Module):
            raise OwnCodeError(f"{self._piece} is no `nn.Module`: name a network's class.")

    def forward(self, frames: Tensor) -> Tensor:
        with self._piece.running():
            logits = self.network(frames.contiguous())
        if not isinstance(logits, Tensor):
            raise self._piece.wrong_result(f"{returned.describe(logits)} instead of one tensor")
        return logits
