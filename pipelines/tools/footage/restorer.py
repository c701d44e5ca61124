"""Restores a clip with its priors, scene by scene, in smaller pieces if memory runs out."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import asdict, replace
from itertools import islice

import numpy as np

from models import Network
from pipelines.clips.cuts import Cuts
from pipelines.clips.video import transparency
from pipelines.restoring import scenes
from pipelines.restoring.passes import is_recurrent, uses_other_frames
from pipelines.restoring.runners import TooLarge
from pipelines.restoring.sizes import Sizes, Wanted
from pipelines.restoring.tiles import Size
from pipelines.tools.footage import guidance
from pipelines.tools.footage.finishing import Finish, tap
from pipelines.tools.footage.guidance import Clip
from pipelines.tools.footage.model import Model
from pipelines.tools.footage.options import FileOptions, Options
from pipelines.tools.footage.pieces import Divider, Pieces


class Restorer:
    """Restores clips with one model and one set of options.

    Raises:
        VSRError: the options do not fit the network, or its prior cannot be computed.
    """

    def __init__(self, model: Model, options: Options) -> None:
        network, checkpoint = model.network, model.checkpoint
        self.model = model
        self.device = model.device
        self._finish = Finish(
            network, options.strength, options.protocol is None, is_recurrent(network)
        )
        self._as_published = options.protocol is not None
        self._wanted = Wanted(options.scale, options.size, options.height, options.width)
        trusts_motion = isinstance(options, FileOptions) and options.trust_motion
        self._guided = guidance.guiding(
            network, checkpoint, options.prior, model.device, trust_motion=trusts_motion
        )
        self._adapted = guidance.adapting(network, checkpoint, options.adapt, model.device)
        self._scales = guidance.scales_of(network, checkpoint)
        self.divider = Divider(model, options)
        self._by_scene = (
            options.cuts == "auto" and options.protocol is None and uses_other_frames(network)
        )

    def sizes(self, clip: Clip, multiples: Size = (1, 1)) -> Sizes:
        """The sizes of the restored frames of a clip, see `Wanted.of`."""
        network = self.model.network
        if not self._as_published:
            network = self._wanted.cheapest(network, clip.size)
        sizes = self._wanted.of(network, clip.size, multiples)
        warnings = guidance.scale_notes(self._scales, sizes.written[0] / clip.size[0])
        return replace(sizes, notes=sizes.notes + warnings)

    def network_for(self, clip: Clip, sizes: Sizes) -> Network:
        """The network that gives a clip the size `sizes.made`, adapted to it if that is asked for."""
        network = self._adapted(clip, self.divider.window(clip.count))
        return network.for_scale(sizes.made[0] / clip.size[0])

    def frames(
        self,
        clip: Clip,
        sizes: Sizes,
        cuts: Cuts,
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
        network = self.network_for(clip, sizes)

        def layer(
            frames: Iterator[np.ndarray],
            priors: Mapping[str, Iterator[np.ndarray]],
            pieces: Pieces,
            alpha: bool = False,
        ) -> Iterator[np.ndarray]:
            frames, sources = tap(frames, begin // network.time_scale)
            restored = scenes.restore_scenes(
                network,
                frames,
                cuts.found,
                priors=priors,
                begin=begin,
                size=sizes.asked,
                device=self.model.device,
                speed=self.model.speed,
                **asdict(pieces),
            )
            finished = self._finish.frames(sizes.resized(restored), sources, begin, alpha)
            return islice(finished, first - begin, None)

        for pieces in self.divider.attempts(network, clip, sizes, note):
            with suppress(TooLarge, MemoryError):
                begin = self._finish.begin(clip.frames, first)
                frames, priors = self._guided(clip)
                if self._by_scene:
                    # Find the cuts before `first`, so that finished scenes are skipped.
                    cuts.find_before(clip.frames, first // network.time_scale)
                    frames = cuts.watch(frames)
                restored = layer(frames, priors, pieces)
                if alphas is not None:
                    restored = transparency.join_alpha(
                        restored, layer(alphas(), self._guided(clip)[1], pieces, alpha=True)
                    )
                for frame in restored:
                    first += 1
                    yield frame
                return
