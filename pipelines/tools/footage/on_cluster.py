"""`vsr restore --cluster`: workers restore the parts of clips, and this process reads and writes.

So workers need neither the footage nor ffmpeg, and files are written and resumed as on one machine.
What depends on the hardware is asked of a worker, because this process may run on a head without a
GPU.
"""

from __future__ import annotations

import logging
import math
import os
import tempfile
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass, replace
from functools import lru_cache, partial
from itertools import count, islice
from pathlib import Path
from typing import Protocol

import numpy as np

import models
from models import Network
from models.backbones.online import State
from pipelines import networks
from pipelines.clips.cuts import Cuts
from pipelines.clips.media import Footage
from pipelines.clips.video import transparency
from pipelines.restoring import prompts
from pipelines.restoring.restore import checked
from pipelines.restoring.runners import TooLarge
from pipelines.restoring.sizes import Sizes
from pipelines.restoring.speed import Speed
from pipelines.runtime.workers import SizedTask
from pipelines.support import checkout, settings
from pipelines.support.disk import files
from pipelines.tools.footage.guidance import Clip
from pipelines.tools.footage.model import Model, choose_speed
from pipelines.tools.footage.options import Options
from pipelines.tools.footage.parts import FRAMES, Part, divide
from pipelines.tools.footage.pieces import Divider, Memory, Pieces
from pipelines.tools.footage.restorer import Restorer

log = logging.getLogger(__name__)


_MAX_PART_BYTES = 2**30
"""The most bytes of restored frames in a part that may be split. It bounds the LR frames too."""


class Workers(Protocol):
    """Runs tasks elsewhere, see `pipelines.runtime.ray.ordered.Workers`.

    Workers that also have `max_bytes` must honour what a `SizedTask` states.
    """

    @property
    def count(self) -> int: ...

    @property
    def device(self) -> str: ...

    def chain[Result](
        self, tasks: Iterable[Callable[[], Iterator[Result]]]
    ) -> Generator[Result]: ...


def with_speed(
    model: Model,
    workers: Workers,
    compiled: bool,
    precision: str | None,
    fast: bool,
    channels_last: bool,
) -> Model:
    """Give a model the speed that these options of `load` mean on the workers' device.

    Raises:
        VSRError: see `choose_speed`.
    """
    choose = partial(choose_speed, compiled, precision, fast, channels_last, workers.device)
    speed, notes = _ask(workers, choose) if fast or precision else choose()
    for note in notes:
        log.info(note)
    return replace(model, speed=speed)


class ClusterRestorer(Restorer):
    """A `Restorer` whose network runs on workers. Call `frames` within `expecting`."""

    def __init__(self, model: Model, options: Options, workers: Workers) -> None:
        super().__init__(model, options)
        self.device = workers.device
        self.divider = Divider(model, options, _WorkerMemory(workers, self._save_network))
        self._workers = workers
        self._running = ExitStack()
        self._cuts: dict[int, Cuts] = {}
        self._attempts: dict[int, Iterator[Pieces]] = {}
        self._pieces: dict[int, Pieces] = {}
        self._next_clip: int | None = None

    @contextmanager
    def expecting(self, clips: Sequence[tuple[Footage, Sizes]]) -> Iterator[None]:
        """Announce the clips that the block restores, in order, so that workers can start early."""
        self._clips = clips
        self._places = {id(clip): place for place, (clip, _) in enumerate(clips)}
        with tempfile.TemporaryDirectory(prefix="vsr-weights-") as folder, self._running:
            self._weights, self._files = Path(folder, "network.safetensors"), count()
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
        """See `Restorer.frames`."""
        network = self.model.network
        place = self._places[id(clip)]
        begin = self._finish.begin(clip.frames, first)
        if first or place != self._next_clip:
            self._running.close()
            self._plan(place, note)
            self._start(place, begin)
        self._next_clip = None

        def layer(read: Callable[[], Iterator[np.ndarray]], alpha: bool) -> Iterator[np.ndarray]:
            restored = islice(self._results, network.output_frames(clip.count) - begin)
            sources = islice(read(), begin // network.time_scale, None)
            return self._finish.frames(restored, sources, begin, alpha)

        while True:
            with suppress(TooLarge, MemoryError):
                # The layers take turns, both in the results and in `join_alpha`.
                colours = layer(clip.frames, False)
                frames = (
                    transparency.join_alpha(colours, layer(alphas, True)) if alphas else colours
                )
                for frame in islice(frames, first - begin, None):
                    first += 1
                    yield frame
                break
            self._running.close()
            self._pieces[place] = next(self._attempts[place])
            self._plan(place + 1, note)
            self._start(place, begin := self._finish.begin(clip.frames, first))
        cuts.found[:] = self._cuts[place].found
        self._next_clip = place + 1

    def _plan(self, start: int, note: Callable[[str], None]) -> None:
        """Choose the passes and tiles of all clips from index `start` on.

        This asks a worker for its memory, so it is done before the workers are busy.
        """
        for place, (clip, sizes) in enumerate(self._clips[start:], start):
            network = self.model.network.for_scale(sizes.made[0] / clip.size[0])
            self._attempts[place] = self.divider.attempts(network, clip, sizes, note)
            self._pieces[place] = next(self._attempts[place])

    def _start(self, place: int, first: int) -> None:
        results = self._workers.chain(self._tasks(place, first))
        self._results = self._running.enter_context(closing(results))

    def _save_network(self, network: Network) -> _SavedModel:
        """Save the model's network, or one that was made from it, for the workers."""
        weights = self._weights
        if network is not self.model.network:
            models.save(network, weights := weights.with_stem(f"network_{next(self._files)}"))
        folder = os.environ.get(settings.NETWORKS.name)
        own_networks = Path(folder).absolute() if folder else None
        return _SavedModel(weights, own_networks, self.device, self.model.speed, self.model.prompt)

    def _tasks(self, start: int, first: int) -> Iterator[SizedTask[np.ndarray]]:
        """Yield a task for every part from frame `first` of the expected clip `start` on."""
        for place, (clip, sizes) in enumerate(self._clips[start:], start):
            network = self.network_for(clip, sizes)
            saved, pieces = self._save_network(network), self._pieces[place]
            wanted = range(first if place == start else 0, network.output_frames(clip.count))
            cuts = self._cuts[place] = Cuts()
            frames, priors = self._guided(clip)
            if self._by_scene:
                cuts.find_before(clip.frames, wanted.start // network.time_scale)
                frames = cuts.watch(frames)
            layers = [checked(frames, priors, network)]
            if clip.transparent:
                layers.append(checked(clip.alphas(), self._guided(clip)[1], network))
            nbytes = len(layers) * 3 * math.prod(sizes.written) * (2 if clip.deep else 1)
            inputs = zip(*layers, strict=True)
            for part in divide(network, inputs, cuts.found, pieces, wanted, self._longest(nbytes)):
                run = partial(_restore, saved, part, pieces, sizes)
                yield SizedTask(run, nbytes * len(part.kept), part.continues)

    def _longest(self, frame_bytes: int) -> int | None:
        """Return the most frames of a part that passes its recurrent state on to the next part.

        Returns None if the workers cannot pass states on.

        Such parts run one after the other, so a scene stays whole while every worker can have one.
        """
        max_bytes: int | None = getattr(self._workers, "max_bytes", None)
        if max_bytes is None:
            return None
        part_bytes = min(max_bytes // (self._workers.count + 1), _MAX_PART_BYTES)
        return max(FRAMES, part_bytes // frame_bytes)


class _WorkerMemory(Memory):
    """The memory of a worker's device. Querying it may start a worker, which takes seconds."""

    def __init__(self, workers: Workers, save: Callable[[Network], _SavedModel]) -> None:
        self._workers, self._save = workers, save
        self._share = settings.GPU_SHARE.get() if workers.device == "cuda" else 1.0
        self._free: int | None = None
        self._pixels: dict[tuple[int, float], float] = {}

    def free(self) -> int:
        if self._free is None:
            self._free = _ask(self._workers, Memory(self._workers.device).free)
        return int(self._share * self._free)

    def pixels(self, network: Network, frames: int, scale: float) -> float:
        key = frames, round(scale, 1)
        if key not in self._pixels:
            trial = partial(_pixels, self._save(network), frames, scale)
            self._pixels[key] = _ask(self._workers, trial)
        return self._share * self._pixels[key]


def _ask[Result](workers: Workers, question: Callable[[], Result]) -> Result:
    """Call a picklable function on a worker."""
    (answer,) = workers.chain([partial(_answer, question)])
    return answer


def _answer[Result](question: Callable[[], Result]) -> Iterator[Result]:
    yield question()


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


def _pixels(saved: _SavedModel, frames: int, scale: float) -> float:
    return Memory(saved.device).pixels(_load(saved).network, frames, scale)


def _restore(
    saved: _SavedModel, part: Part, pieces: Pieces, sizes: Sizes, states: Sequence[State] = ()
) -> Generator[np.ndarray, None, list[State] | None]:
    frames = part.restored(_load(saved), pieces, sizes, states)
    try:
        while True:
            yield from next(frames)
    except StopIteration as end:
        left: list[State] | None = end.value
        return left
