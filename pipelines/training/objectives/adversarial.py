"""The discriminator of an adversarial training, and the losses on both sides."""

from __future__ import annotations

import torch
from torch import Tensor, nn

from models import Network
from pipelines import networks
from pipelines.own_code import OwnCodeError, Piece, returned
from pipelines.params import Adversarial
from pipelines.params.optimisation import OwnDiscriminator
from pipelines.training.objectives.losses import deceive, discriminate


class Adversary:
    """Creates the discriminator of an adversarial loss, and computes both networks' losses.

    Frames are (..., 3, H, W) in [0, 1].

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

    def generator_loss(self, restored: Tensor, real: Tensor) -> Tensor:
        """Return the weighted loss that is low if the restored frames pass for real ones."""
        if not self.loss.relativistic:
            return self.loss.weight * deceive(self.loss.form, self._logits(restored))
        real_logits = self._logits(real).detach()
        restored_logits = self._logits(restored)
        # The discriminator's loss, with the roles of the two sides exchanged.
        terms = discriminate(
            self.loss.form,
            restored=real_logits - restored_logits.mean(),
            truth=restored_logits - real_logits.mean(),
        )
        return self.loss.weight * (terms["real"] + terms["restored"]) / 2

    def discriminator_losses(self, restored: Tensor, real: Tensor) -> dict[str, Tensor]:
        """Return the discriminator's loss terms, `real` and `restored`."""
        if self.loss.real_first:
            real_logits = self._logits(real)
            restored_logits = self._logits(restored)
        else:
            restored_logits = self._logits(restored)
            real_logits = self._logits(real)
        if not self.loss.relativistic:
            return discriminate(self.loss.form, restored_logits, real_logits)
        # As in BasicSR, no gradient flows through the means.
        terms = discriminate(
            self.loss.form,
            restored=restored_logits - real_logits.detach().mean(),
            truth=real_logits - restored_logits.detach().mean(),
        )
        return {name: term / 2 for name, term in terms.items()}

    def _logits(self, frames: Tensor) -> Tensor:
        return self.discriminator(frames.flatten(0, -4)).float()


class OwnDiscriminatorNetwork(Network):
    """Wraps a user's discriminator as a `Network`. It maps frames (N, 3, H, W) to logits.

    It is marked as foreign code, so the training does not change its memory layout or wrap it in
    `DistributedDataParallel`. `seed` determines its initial weights.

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
