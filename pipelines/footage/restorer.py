"""Restores a clip with its priors, scene by scene, in smaller pieces if memory runs out."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import asdict
from itertools import islice

import numpy as np
import torch

from models.common.resize import imresize_to
from pipelines.clips import transparency
from pipelines.clips.levels import to_frame, to_tensor
from pipelines.footage import guidance
from pipelines.footage.guidance import Clip
from pipelines.footage.model import Model
from pipelines.footage.options import Options
from pipelines.footage.pieces import Divider
from pipelines.restoring import scenes
from pipelines.restoring.restore import TooLarge, uses_other_frames
from pipelines.restoring.sizes import Sizes, Wanted
from pipelines.restoring.tiles import Size
from pipelines.support.errors import VSRError


class Restorer:
    """Restores clips with one model and one set of options.

    Raises:
        VSRError: the options do not fit the network, or its prior cannot be computed.
    """

    def __init__(self, model: Model, options: Options) -> None:
        network, checkpoint = model.network, model.checkpoint
        self.model = model
        self._strength = 1.0 if options.strength is None else options.strength
        if self._strength < 1 and network.time_scale > 1:
            raise VSRError(
                f"{network.name} adds frames, for which there is no plain resize to blend with: "
                "leave --strength out."
            )
        self._wanted = Wanted(options.scale, options.size, options.height, options.width)
        self._guided = guidance.guiding(
            network, checkpoint, options.prior, model.device, options.masks
        )
        self._adapted = guidance.adapting(network, checkpoint, options.adapt, model.device)
        self.divider = Divider(model, options)
        self._by_scene = (
            options.cuts == "auto" and options.protocol is None and uses_other_frames(network)
        )

    def sizes(self, clip: Clip, multiples: Size = (1, 1)) -> Sizes:
        """The sizes of the restored frames of a clip, see `Wanted.of`."""
        return self._wanted.of(self.model.network, clip.size, multiples)

    def frames(
        self,
        clip: Clip,
        sizes: Sizes,
        cuts: scenes.Cuts,
        note: Callable[[str], None],
        first: int = 0,
        alphas: Callable[[], Iterator[np.ndarray]] | None = None,
    ) -> Iterator[np.ndarray]:
        """Yield the restored frames of a clip, retrying in smaller pieces if memory runs out.

        Args:
            clip: the LR frames.
            sizes: the output sizes, from the method `sizes`.
            cuts: finds the scene cuts of this clip while it is read.
            note: receives lines for the user.
            first: index of the first restored frame to yield.
            alphas: yields the alpha channel of every frame as a grey image, if it is to be restored
                too.

        Raises:
            VSRError: see `restore` and `Divider.attempts`.
        """
        network = self._adapted(clip, self.divider.window(clip.count))
        for pieces in self.divider.attempts(network, clip, sizes, note):
            arguments = asdict(pieces) | {
                "begin": first,
                "size": sizes.asked,
                "device": self.model.device,
                "speed": self.model.speed,
            }
            with suppress(TooLarge, MemoryError):
                frames, priors = self._guided(clip)
                if self._by_scene:
                    # Find the cuts before `first`, so that finished scenes are skipped.
                    cuts.find_before(clip.frames, first // network.time_scale)
                    frames = cuts.watch(frames)
                restored = scenes.restore_scenes(
                    network, frames, cuts.found, priors=priors, **arguments
                )
                restored = self._weakened(restored, clip.frames, first)
                if alphas is not None:
                    restored_alphas = scenes.restore_scenes(
                        network, alphas(), cuts.found, priors=self._guided(clip)[1], **arguments
                    )
                    restored = transparency.join_alpha(
                        restored, self._weakened(restored_alphas, alphas, first)
                    )
                for frame in sizes.resized(restored):
                    first += 1
                    yield frame
                return

    def _weakened(
        self, restored: Iterator[np.ndarray], read: Callable[[], Iterator[np.ndarray]], first: int
    ) -> Iterator[np.ndarray]:
        """Blend restored frames with the bicubic upscale of their LR frames, by --strength.

        `read` yields all LR frames of the clip; `restored` begins at index `first`.
        """
        if self._strength == 1:
            return restored
        return (
            to_frame(
                torch.lerp(
                    imresize_to(to_tensor(lr), frame.shape[:2]).clamp(0, 1),
                    to_tensor(frame),
                    self._strength,
                ),
                frame.dtype == np.uint16,
            )
            for frame, lr in zip(restored, islice(read(), first, None), strict=True)
        )
