"""Samples a trained denoiser's latents once for all training clips, to train its decoder on.

Storing them saves time: sampling takes 50 passes of the UNet, whereas a training step of the
decoder takes one pass of the autoencoder.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Protocol, runtime_checkable

import numpy as np
import torch
from torch import Tensor

from models import Network
from models.diffusion.chunks import chunks
from pipelines import networks
from pipelines.clips.levels import to_planes, to_tensor
from pipelines.clips.store import Clip, ClipAttributes, Frame, Store
from pipelines.params import Training
from pipelines.support.errors import VSRError
from pipelines.training.batches.batch import CPU, Batch, as_tensor, stack
from pipelines.training.batches.clip_sets import Cuts
from pipelines.training.batches.prefetch import send
from pipelines.training.batches.samplers import Stored
from pipelines.training.batches.windows import Window, generator

LATENTS = "latents"
"""The name used for stored latents everywhere.

It names their store in a network's folder, that store's column, (C, H, W) float16, and their key in
a batch and in a network's record.
"""


def store_of(network: Path, pair: Sequence[str], pairs: int) -> Path:
    """The store of a (corpus, degradation) in the folder of a network with latents of `pairs` pairs."""
    return network.joinpath(LATENTS, *(pair if pairs > 1 else ()))


@runtime_checkable
class TwoStages(Protocol):
    """A network whose decoder is trained after its denoiser, see `models.sdatc.SDATC`."""

    stage: str
    reduction: int

    def sample_latents(self, clip: Tensor, **priors: Tensor) -> Tensor: ...


def two_stages(network: Network) -> TwoStages:
    """Return the network as a `TwoStages`, after checking that it has latents to store.

    Raises:
        VSRError: the network has no decoder that is trained on latents.
    """
    if not isinstance(network, TwoStages):
        raise VSRError(
            f"{network.name} has no decoder to train on stored latents: use `latents` only with "
            "sdatc or sdatc_mini."
        )
    return network


class Sampler:
    """A pool worker that samples the latents of LR clips, in chunks without overlap.

    Args:
        checkpoint: file of the network.
        lr: path of the store of LR clips.
        priors: the path of each prior's store, by its keyword.
        device: where the network runs.
    """

    def __init__(self, checkpoint: Path, lr: Path, priors: Mapping[str, Path], device: str) -> None:
        self._network = networks.load(checkpoint).to(device)
        self._lr, self._device = Store(lr), device
        self._priors = {name: Store(path) for name, path in priors.items()}

    def __call__(self, name: str) -> Iterator[list[Frame] | ClipAttributes]:
        """Yield the latents of a clip's frames, then its attributes; see `store_builder.build`."""
        clip = self._lr.clip(name)
        for part, keep in chunks(clip.frames, self._network.chunk, 0):
            window = Window(
                name,
                range(part.start, part.stop),
                0,
                0,
                clip.attributes.height,
                clip.attributes.width,
            )
            yield [{LATENTS: frame} for frame in self._sample(window)[keep]]
        yield replace(clip.attributes, parameters={})

    @torch.inference_mode()
    def _sample(self, window: Window) -> np.ndarray:
        priors = {
            name: as_tensor(window.read_prior(name, self._priors[name]))[None].to(self._device)
            for name in self._network.priors
        }
        latents = two_stages(self._network).sample_latents(
            to_tensor(window.read(self._lr))[None].to(self._device), **priors
        )
        return latents[0].half().cpu().contiguous().numpy()


class WithLatents(Stored):
    """A source of stored clips whose batches also hold `latents`, (N, T, C, H, W).

    Crops are aligned to the grid of the latents.

    Args:
        training, hr, lr, priors, cuts: as `Stored`.
        latents: the store that `Sampler` made of `lr`.
        network: the network to train.

    Raises:
        VSRError: as `Stored`, or the network or its recipe cannot use the latents.
    """

    def __init__(
        self,
        training: Training,
        hr: Store,
        lr: Store,
        priors: Mapping[str, Store],
        latents: Store,
        network: Network,
        cuts: Cuts | None = None,
    ) -> None:
        super().__init__(training, hr, lr, priors, cuts)
        if two_stages(network).stage != "decoder":
            raise VSRError(
                "stored latents only train the decoder: choose a profile with `stage: decoder`, or "
                "another start."
            )
        if training.allowed_flips or training.mirror:
            raise VSRError(
                "latents cannot be flipped like frames: set `upright: true` and `mirror: false` in "
                "the recipe."
            )
        if training.reverse or training.intervals or training.augment:
            raise VSRError(
                "stored latents cannot follow an augmentation of their frames: remove `reverse`, "
                "`intervals` and `augment` from the recipe."
            )
        self._latents = latents
        self._reduction = two_stages(network).reduction
        self._shots = self._crops.clip_set.shots
        self._ends = np.cumsum([len(shot) - training.clip_length + 1 for _, shot in self._shots])

    def batch(self, step: int, indices: Iterable[int], device: torch.device = CPU) -> Batch:
        return send(stack(self._sample(step, index) for index in indices), device)

    def clip_of(self, step: int, index: int) -> str:
        return self._draw_shot(generator(self._training.seed, step, index))[0].name

    def _draw_shot(self, rng: np.random.Generator) -> tuple[Clip, range]:
        position = rng.integers(self._ends[-1])
        return self._shots[int(np.searchsorted(self._ends, position, side="right"))]

    def _sample(self, step: int, index: int) -> Batch:
        """Draw one random crop on the grid of the latents, with its LR, HR, latents and priors."""
        scale = self._crops.scale
        side = self._training.crop
        cell = max(1, self._reduction // scale)  # LR pixels per latent
        rng = generator(self._training.seed, step, index)
        clip, shot = self._draw_shot(rng)
        first = shot.start + int(rng.integers(len(shot) - self._training.clip_length + 1))
        top, left = (
            cell * int(rng.integers((whole - side) // cell + 1))
            for whole in (clip.attributes.height, clip.attributes.width)
        )
        window = Window(
            clip.name, range(first, first + self._training.clip_length), top, left, side, side
        )
        rows, columns = (
            slice(edge * scale // self._reduction, -(-(edge + side) * scale // self._reduction))
            for edge in (top, left)
        )
        latents = np.stack(
            [self._latents.frame(clip.name, t, LATENTS)[:, rows, columns] for t in window.frames]
        )
        sample = {
            "lr": to_planes(window.read(self._lr)),
            "hr": to_planes(window.read(self._hr, scale)),
            LATENTS: as_tensor(latents),
        }
        return sample | {
            name: as_tensor(window.read_prior(name, store)) for name, store in self._priors.items()
        }
