"""A pool worker that restores the LR clips of a pair."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from itertools import chain, islice
from pathlib import Path
from typing import TYPE_CHECKING

from pipelines.clips import fit
from pipelines.clips.captions import stored
from pipelines.clips.frame_batches import batches
from pipelines.clips.store import ClipAttributes, Frame, Store
from pipelines.params import Adaptation, Passes
from pipelines.restoring.any_rate import RateChange
from pipelines.support.errors import VSRError, unknown

if TYPE_CHECKING:  # importing torch takes seconds
    import numpy as np

    from models import Network
    from pipelines.restoring.speed import Speed


class Restore:
    """Loads a network once, then restores LR clips by name.

    Args:
        checkpoint: file of the network, for `models.load`.
        lr: path of the store of LR clips.
        passes: the window length, overlap and mirroring of the passes.
        device: `cpu` or `cuda`.
        priors: for a network that takes priors, the path of each one's store by its keyword.
        adaptation: how to adapt the network to every clip first; None for no adaptation.
        prompt: a description of the clips, for networks that take text.
        captions: the path of a store whose captions replace `prompt` for the clips that have one.
        any_rate: restore every HR frame once, even if the network's frame rate does not fit the
            LR clips; see `RateChange`.

    Raises:
        VSRError: the checkpoint or a store cannot be read, or the prior is missing.
    """

    def __init__(
        self,
        checkpoint: Path,
        lr: Path,
        passes: Passes,
        device: str = "cpu",
        priors: Mapping[str, Path] | None = None,
        adaptation: Adaptation | None = None,
        prompt: str | None = None,
        captions: Path | None = None,
        any_rate: bool = False,
    ) -> None:
        # Imported in the worker and not in the driver, because importing torch takes seconds.
        from pipelines import networks
        from pipelines.restoring.half_precision import HalfPrecision
        from pipelines.restoring.prompts import tell

        self._network = networks.load(checkpoint)
        tell(self._network, prompt, "the `prompt` of the corpus")
        self._prompt = prompt or ""
        self._captions = stored.read(captions) if captions else {}
        self._lr = Store(lr)
        self._passes = passes
        self._device = device
        self._precision = HalfPrecision(self._network, device)
        self._adaptation = adaptation
        self._any_rate = any_rate
        self._priors = {name: Store(path) for name, path in (priors or {}).items()}
        if len(self._priors) < len(self._network.priors):
            raise VSRError(
                f"{self._network.name} is guided by {' and '.join(self._network.priors)} of the LR "
                f"frames, and there are none for {self._lr.path}: compute them first."
            )

    def __call__(self, clip: str) -> Iterator[Sequence[Frame] | ClipAttributes]:
        """Restore the named clip; yield batches of frames, then the clip's attributes.

        This is the protocol of `store_builder.build`.
        """
        from pipelines.restoring.half_precision import HALF, TRIED_FRAMES
        from pipelines.restoring.pass_progress import reported
        from pipelines.restoring.passes import can_mirror
        from pipelines.restoring.prompts import tell
        from pipelines.restoring.runners import with_offloading

        for store in (self._lr, *self._priors.values()):
            if clip not in store.clips:
                raise unknown(f"clip of {store.path}", clip, store.clips)
        source = self._lr.clips[clip].attributes
        if self._captions:
            tell(self._network, self._captions.get(clip, self._prompt), "`captions`")
        try:
            network = self._network_for(clip)
            restoring = partial(self._frames, network, clip)
            speed = self._precision.prove(partial(restoring, begin=0, most=TRIED_FRAMES))
            frames_from = partial(self._precision.frames, restoring)
            frames = with_offloading(network, self._device, frames_from)
            frames = reported(network, frames, self._passes.mirrored and can_mirror(network))
            first = next(frames)
            yield from batches({"rgb": frame} for frame in chain([first], frames))
        except VSRError as error:
            raise (
                error if repr(clip) in str(error) else VSRError(f"clip {clip!r}: {error}")
            ) from error
        change = self._rate_change(clip)
        yield ClipAttributes(
            source.split,
            source.fps * (change.raised * self._network.time_scale // change.kept),
            first.shape[0],
            first.shape[1],
            source.source,
            {"precision": speed.precision} if speed is HALF else {},
        )

    def _frames(
        self, network: Network, clip: str, speed: Speed, begin: int, most: int | None = None
    ) -> Iterator[np.ndarray]:
        """Restore a clip from the frame with the index `begin` on, as if it had `most` frames."""
        from pipelines.priors import kinds
        from pipelines.restoring.interpolation import frames_at_rate, prior_at_rate
        from pipelines.restoring.restore import restore

        change = self._rate_change(clip)
        priors = {}
        for name, store in self._priors.items():
            kind = kinds.of_store(name, store, clip)
            kinds.check_fits(network, name, kind, str(store.path))
            priors[name] = prior_at_rate(name, kinds.clip_planes(kind, store, clip), change.raised)
        restored = restore(
            network,
            islice(frames_at_rate(self._lr.frames(clip), change.raised), most),
            window=self._passes.window,
            overlap=self._passes.overlap,
            mirrored=self._passes.mirrored,
            device=self._device,
            speed=speed,
            priors={name: islice(planes, most) for name, planes in priors.items()},
            size=self._size(clip) if self._network.any_scale else None,
            begin=begin * change.kept,
        )
        return islice(restored, 0, None, change.kept)

    def _rate_change(self, clip: str) -> RateChange:
        if not self._any_rate:
            return RateChange()
        return RateChange.between(fit.time_factor(self._lr.clip(clip)), self._network.time_scale)

    def _network_for(self, clip: str) -> Network:
        """Return the loaded network, or a copy adapted to the clip if adaptation is on."""
        if self._adaptation is None:
            return self._network
        from pipelines.restoring.adaptation import adaptation_range, adapted

        part = adaptation_range(self._lr.clips[clip].frames, self._passes.window)
        frames = self._lr.read(clip, part.start, part.stop)
        drawn = self._lr.clips[clip].attributes.parameters
        return adapted(self._network, list(frames), self._adaptation, self._device, drawn)

    def _size(self, clip: str) -> tuple[int, int]:
        """Return the (H, W) of the HR frames that an LR clip covers."""
        crop = self._lr.clips[clip].attributes.parameters.get("crop")
        if crop is None:
            raise VSRError(
                f"{self._lr.path} does not say which part of the HR frames its clip {clip!r} "
                "covers: degrade the corpus again."
            )
        height, width = crop
        return height, width
