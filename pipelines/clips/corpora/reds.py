"""REDS (Nah et al., NTIRE 2019): 240 training and 30 validation clips of 100 frames.

The clips are in `train/train_sharp/000` to `239` and `val/val_sharp/000` to `029`, or both folders
are directly in the source. The validation clips are renumbered 240 to 269 as in EDVR
("regrouping"), and may already be in `train_sharp` under these numbers, moved or copied, or with it
in BasicSR's `train_sharp_with_val.lmdb`. Two partitions are in use, and their results cannot be
compared: REDS4 holds out four clips of the original training set (Wang et al., EDVR, CVPRW 2019),
`official` the publisher's validation set.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from pipelines import params
from pipelines.clips import database
from pipelines.clips.corpora.official_lists import Release, Shape, check
from pipelines.clips.corpora.registry import register
from pipelines.clips.corpora.source_clips import SourceClip, png_names
from pipelines.clips.places import Place
from pipelines.support.errors import VSRError

FPS = 24.0

TRAIN, VALIDATION = 240, 30
REDS4 = ("000", "011", "015", "020")

RELEASE = Release(
    "REDS", {f"{number:03d}": Shape(100, 720, 1280) for number in range(TRAIN + VALIDATION)}
)


class _Clip(NamedTuple):
    path: str
    place: Place
    files: Sequence[str]


@register(params.Reds)
def clips(corpus: params.Reds, place: Place, release: Release = RELEASE) -> list[SourceClip]:
    """List the clips of REDS, assigned to splits by the corpus's `partition`.

    Raises:
        VSRError: there is no folder train_sharp, or the clips are not as published.
    """
    train = _part(
        place,
        "train/train_sharp",
        "train_sharp/train/train_sharp",
        "train_sharp",
        "train_sharp_with_val.lmdb",
    )
    if train is None:
        raise VSRError(
            f"{place} has no folder train/train_sharp or train_sharp: "
            "give the folder that REDS was unpacked to."
        )
    by_name = _clips_by_number(place, train, 0)
    validation = _part(place, "val/val_sharp", "val_sharp/val/val_sharp", "val_sharp")
    if validation is not None:
        renumbered = _clips_by_number(place, validation, TRAIN)
        for name in sorted(by_name.keys() & renumbered.keys()):
            if _first_frame(by_name[name]) != _first_frame(renumbered[name]):
                raise VSRError(
                    f"REDS in {place} has different clips as {by_name[name].path} and "
                    f"{renumbered[name].path}: unpack it again."
                )
        by_name = renumbered | by_name
    located = {name: (clip.place, clip.files) for name, clip in by_name.items()}
    subset = (
        "use the clips that are there as a corpus of `kind: frames` "
        f"with the source {place / train}"
    )
    checked = check(release, located, place, subset)
    return [
        SourceClip(name, _split(corpus, name), by_name[name].path, FPS, frames)
        for name, frames in checked.items()
    ]


def _split(corpus: params.Reds, name: str) -> params.Split:
    if corpus.partition == "reds4":
        return "test" if name in REDS4 else "train"
    return "train" if int(name) < TRAIN else "validation"


def _clips_by_number(place: Place, part: str, first: int) -> dict[str, _Clip]:
    """The clips in the subfolder `part`, keyed by their three-digit number plus `first`."""
    folder = database.opened(place / part)
    return {
        f"{int(name) + first:03d}" if name.isdecimal() and len(name) == 3 else name: _Clip(
            f"{part}/{name}", folder / name, files
        )
        for name, files in folder.tree().items()
    }


def _first_frame(clip: _Clip) -> list[bytes]:
    return [clip.place.read(name) for name in png_names(clip.files)[:1]]


def _part(place: Place, *paths: str) -> str | None:
    """The first of `paths` that exists as a folder in `place`; None if none does."""
    return next((path for path in paths if (place / path).exists()), None)
