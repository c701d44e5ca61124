"""Restores the frames of a clip: with its priors, scene by scene, and in smaller pieces if memory runs out."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import asdict

import numpy as np

from pipelines.clips import transparency
from pipelines.footage import guidance
from pipelines.footage.guidance import Clip
from pipelines.footage.model import Model
from pipelines.footage.options import Options
from pipelines.footage.pieces import Divider
from pipelines.restoring import scenes
from pipelines.restoring.restore import TooLarge, uses_other_frames
from pipelines.restoring.sizes import Sizes, Wanted
from pipelines.restoring.tiles import Size


class Restorer:
    """A model and the options that it restores clips with.

    Raises:
        VSRError: the options do not fit the network, or its prior cannot be computed.
    """

    def __init__(self, model: Model, options: Options) -> None:
        network, checkpoint = model.network, model.checkpoint
        self.model = model
        self._wanted = Wanted(options.scale, options.size, options.height, options.width)
        self._guided = guidance.guiding(network, checkpoint, options.prior, model.device, options.masks)
        self._adapted = guidance.adapting(network, checkpoint, options.adapt, model.device)
        self.divider = Divider(model, options)
        self._by_scene = options.cuts == "auto" and options.protocol is None and uses_other_frames(network)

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
        """The restored frames of a clip.

        Args:
            clip: the LR frames.
            sizes: see `sizes`.
            cuts: finds the scene cuts of this clip while it is read.
            note: receives lines for the user.
            first: index of the first restored frame to yield.
            alphas: yields the transparency of every frame as a grey image, if that is to be restored too.

        Raises:
            VSRError: see `restore` and `Divider.attempts`.
        """
        network = self._adapted(clip, self.divider.window(clip.count))
        for pieces in self.divider.attempts(network, clip, sizes, note):
            how = asdict(pieces) | {"begin": first, "size": sizes.asked, "device": self.model.device, "speed": self.model.speed}
            with suppress(TooLarge, MemoryError):
                frames, priors = self._guided(clip)
                if self._by_scene:
                    cuts.find_before(clip.frames, first // network.time_scale)  # so that finished scenes are skipped
                    frames = cuts.watch(frames)
                made = scenes.restore_scenes(network, frames, cuts.found, priors=priors, **how)
                if alphas is not None:
                    grey = scenes.restore_scenes(network, alphas(), cuts.found, priors=self._guided(clip)[1], **how)
                    made = transparency.join_alpha(made, grey)
                for frame in sizes.resized(made):
                    first += 1
                    yield frame
                return
