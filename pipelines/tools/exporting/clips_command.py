"""`vsr export`: writes the clips of a store as ordinary files, and says which ones it wrote.

Each clip gets a folder. Frame 0 is `00000000.png` there, its flow `flow_forward/00000000.flo`, its
occlusion `occlusion_forward/00000000.png`, and its masks `masks/00000000/00.png` and so on, the
largest first. Other priors are NPY files. A corpus can read these files again as its `side`, and a
network then gets the same values.
"""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np

from pipelines.clips.export import Frames, VideoWriter, export
from pipelines.clips.store import MANIFEST, Store
from pipelines.runtime.dvc import lockfile
from pipelines.support import layout
from pipelines.support.checkout import CELLS
from pipelines.support.console.progress import Progress
from pipelines.support.errors import unknown

log = logging.getLogger(__name__)

_CORPUS_AT = {"hr": 1, "lr": 1, "truth": 1, "restored": 2, "priors": 3}
"""For each folder below `data/`, which part of a store's path names its corpus."""


@dataclass(frozen=True)
class _Origin:
    """The workspace `root` that holds a store, the store's `path` in it, and its corpus's `hr`."""

    root: Path
    path: Path
    hr: Store


def export_clips(
    path: Path,
    destination: Path,
    clips: Sequence[str],
    splits: Sequence[str],
    *,
    video: bool,
    lossless: bool,
    npy: bool,
) -> None:
    """Export the `clips` of the store at `path`, or all of them; see `clips.export.export`.

    If `splits` are given, only their clips are exported. With `video`, a clip that a codec has degraded is
    written as that codec's own stream.

    Raises:
        VSRError: see `_chosen`, `export` and `own_streams.write`.
    """
    store = Store(path)
    names = _chosen(store, clips, splits)
    origin = _origin_of(path)
    writers = _stream_writers(store, names, origin) if video and not lossless else {}
    with Progress("export", len(names)) as progress:

        def counted(frames: Frames) -> Iterator[np.ndarray]:
            yield from progress.counted(frames)
            progress.clip()

        export(store, names, destination, video, counted, lossless, npy=npy, writers=writers)
    counts = Counter(store.clips[name].attributes.split for name in names)
    of_splits = ", ".join(f"{count} {split}" for split, count in sorted(counts.items()))
    line = f"wrote {len(names)} clip{'s' * (len(names) != 1)} to {destination}"
    log.info(f"{line} ({of_splits})." if names else f"{line}.")
    if writers:
        log.info(f"not compressed again, but written as their own streams: {len(writers)}.")
    if origin and store.clips and not (clips or splits):
        _say_absent_splits(store, origin)


def _chosen(store: Store, clips: Sequence[str], splits: Sequence[str]) -> list[str]:
    """The names of the `clips`, or of all clips, that are in one of the `splits`, if any are given.

    Raises:
        VSRError: the store has no such split, or one of the `clips` is in another.
    """
    if not splits:
        return list(dict.fromkeys(clips or store.clips))
    present = sorted({clip.attributes.split for clip in store.clips.values()})
    for split in splits:
        if split not in present:
            raise unknown(f"split of {store.path}", split, present)
    of_splits = [name for name, clip in store.clips.items() if clip.attributes.split in splits]
    for name in clips:
        if name not in of_splits:
            raise unknown(f"{' or '.join(splits)} clip of {store.path}", name, of_splits)
    return list(dict.fromkeys(clips or of_splits))


def _origin_of(store: Path) -> _Origin | None:
    """Locate a store in its workspace; None if it lies elsewhere, or its HR clips are missing."""
    store = store.absolute()
    # A corpus or a method may itself be named `data`.
    for data in (folder for folder in store.parents if folder.name == layout.DATA):
        parts = store.relative_to(data).parts
        position = _CORPUS_AT.get(parts[0], len(parts))
        if (
            position < len(parts)
            and (data.parent / layout.HR / parts[position] / MANIFEST).is_file()
        ):
            hr = Store(data.parent / layout.HR / parts[position])
            return _Origin(data.parent, store.relative_to(data.parent), hr)
    return None


def _stream_writers(
    store: Store, names: Sequence[str], origin: _Origin | None
) -> dict[str, VideoWriter]:
    """Return a writer for each clip whose own stream can be recovered, and warn about the rest."""
    clips = [store.clips[name] for name in names if name in store.clips]
    compressed = [clip for clip in clips if _has_codec(clip.attributes.parameters)]
    if not compressed:
        return {}
    from pipelines.tools.exporting import own_streams  # it imports torch

    writers: dict[str, VideoWriter] = {}
    reasons: Counter[str] = Counter()
    for clip in compressed:
        if reason := own_streams.why_unavailable(clip, origin.hr if origin else None):
            reasons[reason] += 1
        elif origin:
            writers[clip.name] = partial(own_streams.write, clip, origin.hr)
    for reason, count in reasons.items():
        log.warning(
            f"warning: {count} clips are compressed a second time, because {reason}: --lossless "
            "keeps their frames exactly."
        )
    return writers


def _has_codec(parameters: dict[str, Any]) -> bool:
    """Whether a clip's degradation has a video codec, whose entry records what it `measured`."""
    return any("measured" in entry for entry in parameters.get("steps", ()))


def _say_absent_splits(store: Store, origin: _Origin) -> None:
    """Name the splits of the corpus that a store lacks, and say how to compute them."""
    present = {clip.attributes.split for clip in store.clips.values()}
    absent = sorted({clip.attributes.split for clip in origin.hr.clips.values()} - present)
    if not absent:
        return
    lacks = f"{origin.path} has no {' or '.join(absent)} clips"
    if origin.path.parts[1] == "restored":
        log.info(f"{lacks}: a method restores only the `split` of its entry in tests.corpora.")
        return
    for stage, entry in lockfile.read(origin.root).items():
        if origin.path.as_posix() in lockfile.by_path(entry, "outs"):
            log.info(
                f'{lacks}, because nothing reads them: to get them, add "{stage}" to `targets` in '
                f"{CELLS}, and run `vsr repro {stage}`."
            )
            return
    log.info(f"{lacks}.")
