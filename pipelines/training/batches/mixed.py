"""Mixes the samples of several sources, for a training on several corpora or degradations."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

import numpy as np
import torch

from pipelines.support.console.notes import Note
from pipelines.support.errors import VSRError
from pipelines.training.batches.batch import CPU, Batch
from pipelines.training.batches.processes import SampleProcesses
from pipelines.training.batches.samplers import Degraded, MetaTasks, Stored, View
from pipelines.training.batches.windows import generator


class Part(NamedTuple):
    """One corpus under one degradation.

    Attributes:
        label: names both in messages.
        frames: the number of HR frames that its samples are drawn from, which is its weight in the mix.
        prefix: goes before the names of its clips, to tell them from those of other corpora.
    """

    source: Stored | Degraded
    label: str
    frames: int
    prefix: str = ""


@dataclass(frozen=True)
class _ViewOfPart(View):
    part: int
    inner: View


class Mixed:
    """A source whose every sample comes from one of its parts; see `samplers.Source`.

    The part depends only on the seed, the step and the index. Validation uses the clips of all.

    Raises:
        VSRError: the parts differ in their scale or their frame rate.
    """

    def __init__(self, parts: Sequence[Part], seed: int) -> None:
        self._parts = parts
        self._seed = seed
        self._ends = np.cumsum([part.frames for part in parts])
        first = parts[0].source
        self.scale, self.time_scale = first.scale, first.time_scale
        self.views: list[View] = []
        self.notes: list[Note] = []
        for number, part in enumerate(parts):
            if (part.source.scale, part.source.time_scale) != (self.scale, self.time_scale):
                raise VSRError(
                    f"{parts[0].label} and {part.label} differ in their scale or frame rate, so "
                    "their samples cannot be in one batch: train a network for each."
                )
            self.notes += [note for note in part.source.notes if note not in self.notes]
            for view in part.source.views:
                clip = replace(view.clip, name=part.prefix + view.clip.name)
                shown = view.shown and number == 0
                self.views.append(_ViewOfPart(clip, view.scale, shown, number, view))
        self.views.sort(key=lambda view: view.scale)
        # All parts run a user's code if one does. They share one set of processes.
        self._finishers = [part.source.processes.finish for part in parts if part.source.processes]
        self.processes = SampleProcesses(self._finish) if self._finishers else None
        for part in parts:
            part.source.processes = self.processes

    def _finish(self, crop: Batch, step: int, index: int, *more: Any) -> tuple[Batch, Any]:
        return self._finishers[self._number_of(step, index)](crop, step, index, *more)

    def _number_of(self, step: int, index: int) -> int:
        # The fourth number separates this draw from those of crops, degradations and augmentations.
        frame = generator(self._seed, step, index, 4).integers(self._ends[-1])
        return int(np.searchsorted(self._ends, frame, side="right"))

    def part_of(self, step: int, index: int) -> Stored | Degraded:
        """Return the source of sample `index` of `step`."""
        return self._parts[self._number_of(step, index)].source

    def clip_of(self, step: int, index: int) -> str:
        part = self._parts[self._number_of(step, index)]
        return part.prefix + part.source.clip_of(step, index)

    def batch(self, step: int, indices: Iterable[int], device: torch.device = CPU) -> Batch:
        wanted = list(indices)
        by_part: dict[int, list[int]] = {}
        for index in wanted:
            by_part.setdefault(self._number_of(step, index), []).append(index)
        batches = [self._parts[part].source.batch(step, by_part[part], device) for part in by_part]
        if isinstance(self._parts[0].source, MetaTasks):
            return _joined_tasks(batches)
        made = [index for of_part in by_part.values() for index in of_part]
        places = [made.index(index) for index in wanted]
        mixed = {}
        for name in batches[0]:
            samples = [sample for batch in batches for sample in batch[name]]
            mixed[name] = torch.stack([samples[place] for place in places])
        return mixed

    def middle(self, view: View, device: torch.device = CPU) -> Batch:
        assert isinstance(view, _ViewOfPart)
        return self._parts[view.part].source.middle(view.inner, device)


def _joined_tasks(batches: Sequence[Batch]) -> Batch:
    """Join batches of `MetaTasks`. Their keys begin with the place of the sample, as in `0.inner`."""
    joined: Batch = {}
    for batch in batches:
        # Numbered through, so that all steps have the same keys and can share a CUDA graph.
        earlier = len({key.partition(".")[0] for key in joined})
        for key, value in batch.items():
            place, _, name = key.partition(".")
            joined[f"{earlier + int(place)}.{name}"] = value
    return joined
