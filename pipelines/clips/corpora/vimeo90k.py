"""The septuplets (seven-frame clips) of Vimeo-90K (Xue et al., IJCV 2019).

Their frames are `sequences/<video>/<septuplet>/im1.png` to `im7.png`.

The publisher's two lists split the septuplets into training and test; those in neither list are not
used. Three more lists, which papers have used since RBPN (Haris et al., CVPR 2019), sort the test
septuplets by motion; nine septuplets are in none of them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from pipelines import params
from pipelines.clips.corpora.official_lists import Shape, listed_clips
from pipelines.clips.corpora.registry import register
from pipelines.clips.corpora.source_clips import FRAMES_FPS, Frames, SourceClip
from pipelines.clips.lists import numbered_clips
from pipelines.clips.places import Place, map_concurrently
from pipelines.support.errors import VSRError

TRAIN_LIST, TEST_LIST = "sep_trainlist.txt", "sep_testlist.txt"
META_INFO = {
    TRAIN_LIST: "meta_info_vimeo90k_train_gt.txt",
    TEST_LIST: "meta_info_vimeo90k_test_gt.txt",
    **{
        f"{kind}_testset.txt": f"meta_info_vimeo90k_test_{kind}_gt.txt"
        for kind in ("fast", "medium", "slow")
    },
}
"""Maps the name of each list file to its name in BasicSR and mmagic, in lower case."""
ARCHIVE = "vimeo_septuplet"
FOLDERS = ("sequences", "GT", f"{ARCHIVE}/sequences")
"""Folders that may hold the septuplets: as published, renamed by mmagic, or in `ARCHIVE`."""
SEPTUPLET = tuple(f"im{number}.png" for number in range(1, 8))


@dataclass(frozen=True)
class Release:
    """The published lengths of Vimeo-90K's clip lists, and the shape of a septuplet."""

    train: int = 64_612
    test: int = 7_824
    motion: Mapping[str, int] = field(
        default_factory=lambda: {"fast": 1_225, "medium": 4_977, "slow": 1_613}
    )
    shape: Shape = Shape(len(SEPTUPLET), 256, 448)


RELEASE = Release()


@register(params.Vimeo90k)
def clips(corpus: params.Vimeo90k, place: Place, release: Release = RELEASE) -> list[SourceClip]:
    """List the septuplets in Vimeo-90K's training and test lists, named `<video>_<septuplet>`.

    A septuplet in one of the motion lists has the parameter `motion`: `fast`, `medium` or `slow`.

    Without the training list, the source must contain the test septuplets only, as the publisher's
    test archive does.

    Raises:
        VSRError: a list is missing or has the wrong length, a septuplet is missing or in two lists,
            or lacks a frame.
    """
    inner = ARCHIVE if not _lists(place) and (place / ARCHIVE).exists() else ""
    listing = place / inner if inner else place
    lists = _lists(listing)
    if TEST_LIST not in lists:
        raise VSRError(
            f"{place} has no {TEST_LIST}: give the folder that holds it beside `sequences`."
        )
    test = _read(listing, lists[TEST_LIST], release.test)
    train = _read(listing, lists[TRAIN_LIST], release.train) if TRAIN_LIST in lists else []
    both = sorted(set(train) & set(test))
    if both:
        raise VSRError(
            f"{place}: {both[0]} is in {TRAIN_LIST} and in {TEST_LIST}: "
            "get the publisher's lists again."
        )
    motion = _motion(listing, lists, test, release)
    folder = next((name for name in FOLDERS if (place / name).exists()), FOLDERS[0])
    sequences = place / folder
    septuplets = _septuplets(sequences)
    if not train and septuplets.keys() - set(test):
        raise VSRError(
            f"{place} has more septuplets than {TEST_LIST} names, and no {TRAIN_LIST}: "
            "add that list."
        )
    train = _without(train, corpus.exclude)
    _check(
        listing,
        sequences,
        {lists.get(TRAIN_LIST, TRAIN_LIST): train, lists[TEST_LIST]: test},
        septuplets,
    )
    size = (release.shape.height, release.shape.width)
    splits: dict[str, params.Split] = {
        **dict.fromkeys(train, "train"),
        **dict.fromkeys(test, "test"),
    }
    return [
        SourceClip(
            key.replace("/", "_"),
            split,
            f"{folder}/{key}",
            FRAMES_FPS,
            Frames(sequences / key, SEPTUPLET, size),
            {"motion": motion[key]} if key in motion else {},
        )
        for key, split in splits.items()
    ]


def _lists(place: Place) -> dict[str, str]:
    """Map the lower-case published name of each list to its actual file name in a folder.

    Case is ignored. If the publisher's test list is absent, the lists of BasicSR and mmagic are
    used.
    """
    files = {name.lower().replace(".txt.txt", ".txt"): name for name in place.entries().files}
    if TEST_LIST in files:
        return files
    return {published: files[alias] for published, alias in META_INFO.items() if alias in files}


def _without(train: Sequence[str], exclude: Sequence[str]) -> list[str]:
    """The training septuplets that are not excluded."""
    left_out = {name.replace("_", "/") for name in exclude}
    for key in sorted(left_out - set(train)):
        raise VSRError(
            f"`exclude` names {key}, which is not in {TRAIN_LIST}: "
            "only training septuplets can be left out."
        )
    return [key for key in train if key not in left_out]


def _motion(
    place: Place, lists: Mapping[str, str], test: Sequence[str], release: Release
) -> dict[str, str]:
    """Map test septuplets to `fast`, `medium` or `slow`; empty if there are no motion lists."""
    names = {
        kind: lists.get(f"{kind}_testset.txt") or lists.get(f"sep_{kind}_testset.txt")
        for kind in release.motion
    }
    if not any(names.values()):
        return {}
    test_keys = set(test)
    motions: dict[str, str] = {}
    for kind, name in names.items():
        if name is None:
            raise VSRError(f"{place} has lists by motion but not {kind}_testset.txt: add it.")
        for key in _read(place, name, release.motion[kind]):
            if key not in test_keys:
                raise VSRError(
                    f"{place / name} names {key}, which is not in {TEST_LIST}: get the lists again."
                )
            if key in motions:
                raise VSRError(
                    f"{place / name} names {key}, which is {motions[key]} in another list: "
                    "get the lists again."
                )
            motions[key] = kind
    return motions


def _read(place: Place, name: str, count: int) -> list[str]:
    """Read the septuplet names in a list file, and check that there are `count` distinct ones."""
    keys = numbered_clips(place, name)
    twice = [key for key, times in Counter(keys).items() if times > 1]
    if twice:
        raise VSRError(f"{place / name} names {twice[0]} more than once: get the list again.")
    if len(keys) != count:
        raise VSRError(
            f"{place / name} names {len(keys):,} septuplets instead of {count:,}: "
            "get the list again."
        )
    return keys


def _septuplets(sequences: Place) -> dict[str, list[str]]:
    """The file names in each septuplet's folder, keyed by `<video>/<septuplet>`."""
    videos = sequences.entries().folders
    trees = map_concurrently(lambda video: (sequences / video).tree(), videos)
    return {
        f"{video}/{name}": files
        for video, tree in zip(videos, trees, strict=True)
        for name, files in tree.items()
    }


def _check(
    place: Place,
    sequences: Place,
    lists: Mapping[str, Sequence[str]],
    found: Mapping[str, Sequence[str]],
) -> None:
    """Check that every listed septuplet exists and has its seven frames."""
    for name, keys in lists.items():
        missing = [key for key in keys if key not in found]
        if missing:
            raise VSRError(
                f"{place / name} names the {listed_clips(missing)}, missing from {sequences}: "
                "unpack it again."
            )
    faults = []
    for key in (key for keys in lists.values() for key in keys):
        lacks = [frame for frame in SEPTUPLET if frame not in found[key]]
        if lacks:
            faults.append(f"{key} lacks {', '.join(lacks)}")
    if faults:
        raise VSRError(
            f"Vimeo-90K in {place} is not as published, {listed_clips(faults)}: unpack it again."
        )


def has_motion_lists(place: Place) -> bool:
    """Whether a copy of the data set has lists by motion of its own."""
    folders = (folder for folder in (place, place / ARCHIVE) if folder.exists())
    return any(name.endswith("fast_testset.txt") for each in folders for name in _lists(each))
