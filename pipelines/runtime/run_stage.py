"""Runs a stage that turns clips into clips. The stage itself only says how to compute one.

This module reuses finished clips, spreads the others over the workers, resumes after an
interruption, and checks that the inputs have not changed.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from pipelines.clips.storage.writer import is_finished
from pipelines.clips.store import Store
from pipelines.runtime import placement
from pipelines.runtime.dvc.lineage import Stage, verify
from pipelines.runtime.ray import devices_used, store_builder
from pipelines.runtime.reuse import earlier
from pipelines.runtime.workers import Worker


@dataclass(frozen=True, kw_only=True)
class ClipWork[Job]:
    """Work that makes one clip of a new store from each of some clips of another store.

    Attributes:
        label: the prefix of the progress lines.
        source: the store that is read.
        jobs: the worker's argument for each clip, by the clip's name.
        factory: given a device, `cpu` or `cuda`, returns a picklable function that creates a worker.
        out: the store to write.
        seconds_per_pixel: the rough time on one core for a pixel of `source`, which decides whether
            Ray is worth starting. None if it is unknown, as for a user's code.
        runs_network: whether the workers run a neural network, and so may use a GPU.
        is_light: whether parallel stages may share that GPU, however long the work takes.
        folder: the name of the folder in which the finished clips are collected.
    """

    label: str
    source: Store
    jobs: Mapping[str, Job]
    factory: Callable[[str], Callable[[], Worker[Job, store_builder.Part]]]
    out: Path
    seconds_per_pixel: float | None
    runs_network: bool = False
    is_light: bool = False
    folder: str


def make_store(
    stage: Stage,
    clips: ClipWork[Any],
    *,
    work: Path | None = None,
    announce: Callable[[list[str]], None] | None = None,
    about: Callable[[str | None], Mapping[str, object]] | None = None,
    **options: Any,
) -> Store:
    """Write a store, of which only the clips are computed that no earlier run has made.

    Args:
        work: the folder for unfinished work; by default the stage's.
        announce: gets the names of the clips that are about to be computed, if there are any.
        about: returns the store's metadata, given the devices that have made its clips.
        options: further arguments of `store_builder.build`.

    Raises:
        VSRError: a clip failed, or an input of the stage changed meanwhile.
    """
    work = work or stage.work
    # DVC's cache has only the outputs of stages, and not a store that a stage makes for itself.
    reused = earlier.find_clips(stage, clips.jobs) if clips.out in stage.outs else {}
    missing = [clip for clip in clips.jobs if clip not in reused]
    new = [clip for clip in missing if not is_finished(work / clips.folder, clip)]
    if announce and new:
        announce(new)
    seconds = None if new else 0.0
    if clips.seconds_per_pixel is not None:
        seconds = clips.seconds_per_pixel * placement.pixels(clips.source, new)
    noted_in = work if new else None
    with placement.choose_placement(seconds, noted_in, clips.runs_network, clips.is_light) as place:
        options.setdefault("lengths", clips.source.lengths())
        store_builder.build(
            clips.jobs,
            clips.factory(place.device),
            {clips.folder: (clips.out, None)},
            work,
            label=clips.label,
            gpus=place.gpus,
            here=place.here,
            about=about(devices_used.of(work)) if about else None,
            verify=partial(verify, stage),
            reused={clips.folder: reused},
            **options,
        )
    return Store(clips.out)
