"""Trains the autoencoder of latent diffusion on the HR clips of a corpus.

Source: Rombach et al., "High-Resolution Image Synthesis with Latent Diffusion Models", CVPR 2022,
Sec. 3.1. Its perceptual and adversarial losses need further networks; here the absolute difference
of Fourier coefficients preserves fine detail instead.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import cast

import numpy as np
import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models.autoencoder import Autoencoder
from pipelines import networks
from pipelines.clips.levels import to_frame, to_tensor
from pipelines.clips.store import Clip, Store
from pipelines.params import BaseTraining
from pipelines.support.errors import VSRError
from pipelines.training import validation
from pipelines.training.batches.batch import CPU, Batch
from pipelines.training.batches.crops import HRCrops
from pipelines.training.batches.prefetch import send
from pipelines.training.batches.windows import Window
from pipelines.training.learners import Learner
from pipelines.training.monitoring import Images, Metrics
from pipelines.training.objectives.losses import fft

AUTOENCODER = "autoencoder"
"""The registered name of the network."""

FFT_WEIGHT = 0.05
"""The loss weight of the difference between Fourier coefficients."""

DIVERGENCE_WEIGHT = 1e-6
"""The loss weight of the latents' divergence from a standard normal distribution."""


@dataclass(frozen=True)
class Decoded:
    """A validation clip's middle frame before and after the autoencoder, with PSNR on Y in dB."""

    clip: str
    psnr: float
    truth: np.ndarray
    decoded: np.ndarray


class AutoencodingTask:
    """Trains an autoencoder on HR frames, see `task_protocol.Task`.

    Args:
        network: the autoencoder.
        schedule: HR crops have sides of `crop` pixels and `clip_length` frames.
        hr: store with clips in the splits `train` and either `validation` or `test`.

    Raises:
        VSRError: the clips do not fit the schedule, or `crop` is not a multiple of the latents'
            pixel size.
    """

    def __init__(self, network: Autoencoder, schedule: BaseTraining, hr: Store) -> None:
        if schedule.crop % network.reduction:
            raise VSRError(
                f"`crop` is {schedule.crop} and a latent covers {network.reduction} pixels: set "
                "`crop` to a multiple of that."
            )
        self.network, self._hr = network, hr
        self.learners = [Learner("autoencoder", network, schedule)]
        self.frozen: dict[str, str] = {}
        self._crops = HRCrops(
            hr,
            split="train",
            clip_length=schedule.clip_length,
            seed=schedule.seed,
            side=lambda step: schedule.crop,
            largest=(schedule.crop, f"`crop` {schedule.crop}"),
        )
        self.notes = self._crops.clip_set.notes
        self.views = validation.clips(hr)

    def batch(self, step: int, indices: Iterable[int], device: torch.device = CPU) -> Batch:
        frames = torch.cat([self._crops.sample(step, index)[1] for index in indices])
        return send({"hr": frames}, device)

    def loss(self, learner: str, batch: Batch) -> dict[str, Tensor]:
        truth = batch["hr"]
        outputs = self.network.train_on(truth)
        frames = outputs["frames"].float()
        return {
            "l1": F.l1_loss(frames, truth),
            "fft": FFT_WEIGHT * fft(frames, truth),
            "divergence": DIVERGENCE_WEIGHT * outputs["divergence"].float(),
        }

    def validate(self, network: nn.Module, view: Clip, device: torch.device) -> Decoded:
        side = validation.SIDE
        frame = to_tensor(
            Window.middle(view, 1, side, cast(Autoencoder, network).reduction).read(self._hr)
        )
        decoded = to_frame(network(frame.to(device))[0])
        truth = to_frame(frame[0])
        return Decoded(view.name, validation.luma_psnr([decoded], [truth]), truth, decoded)

    def summary(self, found: list[Decoded], step: int) -> tuple[Metrics, Images]:
        """Return `psnr`, the mean over clips, and the decoded frames of the first clips to log."""
        images = {f"{result.clip}/decoded": result.decoded for result in found[: validation.SHOWN]}
        if not step:
            images |= {f"{result.clip}/truth": result.truth for result in found[: validation.SHOWN]}
        return {"psnr": float(np.mean([result.psnr for result in found]))}, images


def autoencoding_task(
    options: Mapping[str, object], schedule: BaseTraining, hr: Path, left_out: Collection[str] = ()
) -> AutoencodingTask:
    """Build the autoencoder's training task; the schedule's seed sets the initial weights.

    It is not trained on the clips named in `left_out`.

    Raises:
        VSRError: as `AutoencodingTask`.
    """
    torch.manual_seed(schedule.seed)
    return AutoencodingTask(
        cast(Autoencoder, networks.create(AUTOENCODER, **options)), schedule, Store(hr, left_out)
    )
