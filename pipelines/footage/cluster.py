"""`vsr restore --cluster`: workers restore the parts of clips, and this process reads and writes.

So workers need neither the footage nor ffmpeg, and files are written and resumed as on one machine.
"""

from __future__ import annotations

import os
import tempfile
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from functools import lru_cache, partial
from itertools import islice
from pathlib import Path
from typing import Protocol, TypeVar

import numpy as np

import models
from pipelines import networks
from pipelines.clips import transparency
from pipelines.clips.media import Footage
from pipelines.footage.guidance import Clip
from pipelines.footage.model import Model
from pipelines.footage.options import Options
from pipelines.footage.parts import Part, divide
from pipelines.footage.pieces import Pieces
from pipelines.footage.restorer import Restorer
from pipelines.restoring import prompts
from pipelines.restoring.restore import checked
from pipelines.restoring.scenes import Cuts
from pipelines.restoring.sizes import Sizes
from pipelines.restoring.speed import Speed
from pipelines.support import checkout, files, settings

Result = TypeVar("Result")


class Workers(Protocol):
    """Runs tasks elsewhere, see `pipelines.runtime.ray.ordered.Workers`."""

    @property
    def count(self) -> int: ...

    @property
    def device(self) -> str: ...

    def chain(
        self, tasks: Iterable[Callable[[], Iterator[Result]]]
    ) -> Generator[Result, None, None]: ...


class ClusterRestorer(Restorer):
    """A `Restorer` whose network runs on workers. Call `frames` within `expecting`."""

    def __init__(self, model: Model, options: Options, workers: Workers) -> None:
        super().__init__(model, options)
        self.device = workers.device
        self._workers = workers
        self._running = ExitStack()
        self._cuts: dict[int, Cuts] = {}
        self._next_clip: int | None = None

    @contextmanager
    def expecting(self, clips: Sequence[tuple[Footage, Sizes]]) -> Iterator[None]:
        """Name the clips that the block restores, in order, so that workers can begin the next."""
        self._clips = clips
        self._places = {id(clip): place for place, (clip, _) in enumerate(clips)}
        with tempfile.TemporaryDirectory(prefix="vsr-weights-") as folder, self._running:
            self._weights = Path(folder, "network.safetensors")
            models.save(self.model.network, self._weights)
            yield

    def frames(
        self,
        clip: Clip,
        sizes: Sizes,
        cuts: Cuts,
        note: Callable[[str], None],
        first: int = 0,
        alphas: Callable[[], Iterator[np.ndarray]] | None = None,
    ) -> Iterator[np.ndarray]:
        """See `Restorer.frames`. A part that does not fit into a worker's memory is an error."""
        network = self.model.network
        place = self._places[id(clip)]
        if first or place != self._next_clip:
            self._running.close()
            results = self._workers.chain(self._tasks(place, first, note))
            self._results = self._running.enter_context(closing(results))
        self._next_clip = None

        def layer(read: Callable[[], Iterator[np.ndarray]], alpha: bool) -> Iterator[np.ndarray]:
            restored = islice(self._results, network.output_frames(clip.count) - first)
            sources = islice(read(), first // network.time_scale, None)
            return self._finish.frames(restored, sources, first, alpha)

        # The layers take turns, both in the results and in `join_alpha`.
        colours = layer(clip.frames, False)
        yield from transparency.join_alpha(colours, layer(alphas, True)) if alphas else colours
        cuts.found[:] = self._cuts[place].found
        self._next_clip = place + 1

    def _tasks(
        self, start: int, first: int, note: Callable[[str], None]
    ) -> Iterator[Callable[[], Iterator[np.ndarray]]]:
        """Yield a task for every part from frame `first` of the expected clip `start` on."""
        model = self.model
        folder = os.environ.get(settings.NETWORKS.name)
        own_networks = Path(folder).absolute() if folder else None
        for place, (clip, sizes) in enumerate(self._clips[start:], start):
            weights = self._weights
            network = self.network_for(clip, sizes)
            if network is not model.network:
                models.save(network, weights := weights.with_stem(f"adapted_{place}"))
            saved = _SavedModel(weights, own_networks, self.device, model.speed, model.prompt)
            pieces = next(self.divider.attempts(network, clip, sizes, note))
            cuts = self._cuts[place] = Cuts()
            frames, priors = self._guided(clip)
            layers = [checked(cuts.watch(frames) if self._by_scene else frames, priors)]
            if clip.transparent:
                layers.append(checked(clip.alphas(), self._guided(clip)[1]))
            wanted = range(first if place == start else 0, network.output_frames(clip.count))
            for part in divide(network, zip(*layers, strict=True), cuts.found, pieces, wanted):
                yield partial(_restore, saved, part, pieces, sizes)


@dataclass(frozen=True)
class _SavedModel:
    """A `Model` for a worker to load. The paths are the driver's."""

    weights: Path
    own_networks: Path | None
    device: str
    speed: Speed
    prompt: str | None


@lru_cache(maxsize=1)
def _load(saved: _SavedModel) -> Model:
    if saved.own_networks:
        checkout.use_networks(files.local(saved.own_networks))
    network = networks.load(saved.weights)
    prompts.tell(network, saved.prompt)
    return Model(network, saved.weights, saved.device, saved.speed)


def _restore(saved: _SavedModel, part: Part, pieces: Pieces, sizes: Sizes) -> Iterator[np.ndarray]:
    for layers in part.restored(_load(saved), pieces, sizes):
        yield from layers
