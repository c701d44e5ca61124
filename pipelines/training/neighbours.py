"""Measures what a network gains from the frames around the one that it restores.

The middle frame of each validation clip is restored twice: among its real neighbours, and among
copies of itself. The gain is the difference of the two PSNRs. It is about zero for a network that
works like a single-image network, however well that scores.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from statistics import fmean
from typing import Any

import torch
from torch import nn

from models.backbones.framewise import FramewiseNetwork
from models.common import foreign
from models.common.foreign.generators import GlobalGenerators
from models.common.padded_priors import repeated
from models.common.registry import is_foreign
from pipelines.clips.levels import to_frame
from pipelines.support.console.notes import Note, show
from pipelines.support.detail import is_flat
from pipelines.training.batches.batch import Batch
from pipelines.training.batches.samplers import View
from pipelines.training.monitoring import NEIGHBOURS_GAIN, Metrics
from pipelines.training.restoration import Restoration
from pipelines.training.validation import luma_psnr

Score = Callable[[nn.Module, Any, torch.device], object]
"""Scores a network on one view, as `Task.validate` does."""


@dataclass(frozen=True)
class Neighbours:
    """The gain from neighbours of the network that a task trains."""

    task: Restoration

    @staticmethod
    def of(task: object) -> Neighbours | None:
        """Return the measurement for a task; None unless it learns to upscale from several frames.

        A network that only interpolates passes the given frames on, so its gain would say nothing.
        """
        if not isinstance(task, Restoration):
            return None
        network = task.network
        sees_one_frame = isinstance(network, FramewiseNetwork) or network.window == 1
        only_interpolates = network.time_scale > 1 and not task.learns_to_upscale
        return None if sees_one_frame or only_interpolates else Neighbours(task)

    def measure(self, on_all_views: Callable[[Score], list[Any]]) -> Metrics:
        """Return the mean gain in dB, as the metric `NEIGHBOURS_GAIN`.

        The result is empty if no clip has several frames and detail in the middle one. It is also
        empty if a user's network fails on equal frames, which only warns.

        Args:
            on_all_views: calls a function with the network on every view, and returns the results.
                It gives a user's network anew each time, so both passes begin in the same state.
        """
        try_psnr = self._try_psnr if is_foreign(self.task.network) else self._psnr
        moving = on_all_views(partial(try_psnr, is_still=False))
        still = on_all_views(partial(try_psnr, is_still=True))
        if errors := [result for result in moving + still if isinstance(result, str)]:
            skipped = "the gain from neighbouring frames is not measured, and the training goes on"
            show([Note(f"{skipped}: {errors[0]}", "warning")])
            return {}
        pairs = zip(moving, still, strict=True)
        gains = [real - copies for real, copies in pairs if real is not None]
        return {NEIGHBOURS_GAIN: fmean(gains)} if gains else {}

    def _try_psnr(
        self, network: nn.Module, view: View, device: torch.device, is_still: bool
    ) -> float | str | None:
        """Like `_psnr`, but an error is returned as text, so that all ranks learn of it."""
        try:
            return self._psnr(network, view, device, is_still)
        except Exception as error:
            return foreign.explain(error)

    def _psnr(
        self, network: nn.Module, view: View, device: torch.device, is_still: bool
    ) -> float | None:
        """The PSNR on Y of a view's middle frame; None if it has no neighbours or no detail."""
        source = self.task.validated
        clip = source.middle(view, device)
        middle = len(clip["lr"]) // 2
        truth = to_frame(clip["hr"][middle * source.time_scale])
        if len(clip["lr"]) == 1 or is_flat(truth):
            return None
        if is_still:
            clip |= _copies(clip, ("lr", *self.task.network.priors), middle)
        # A network that samples gets the same noise in both passes, and the training's stays as it is.
        with GlobalGenerators(0, str(device)).active():
            restored = self.task.restore_view(network, view, clip, only=middle)
        return luma_psnr([to_frame(restored[0])], [truth])


def _copies(clip: Batch, names: tuple[str, ...], frame: int) -> Batch:
    """Return these parts (T, C, h, w) of a clip, with one frame in every place and no motion."""
    # The outermost copies keep their flow to the real frames beyond them, so they are cut off.
    order = [frame] * (len(clip["lr"]) + 2)
    return {name: repeated(name, clip[name][None], order)[0, 1:-1] for name in names}
