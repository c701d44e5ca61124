"""Writes the study of `vsr init --footage`, with as many excerpts as suit its size."""

from __future__ import annotations

import json
import os
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from string import Template

from pipelines.clips import discovery, places
from pipelines.params.comparisons.schema import Size
from pipelines.params.comparisons.table import table
from pipelines.report.analysis.statistics import FEWEST
from pipelines.support import settings
from pipelines.support.console.notes import counted
from pipelines.support.errors import VSRError
from pipelines.support.machine import cuda

LINKS = Path("footage")
"""The workspace's folder of links to the footage, if that is not one folder already."""

_MAX_TEST, _MAX_VALIDATION = 12, 3

STEPS_ON_A_GPU = 10_000
"""The budget of the small networks if a GPU trains them. A step takes 13 to 25 ms on an H200."""


@dataclass(frozen=True)
class _Sizing:
    """The footage that a study takes.

    Attributes:
        excerpts: the number of excerpts that it is sized for.
        frames: the length of an excerpt. It is odd, so that dropping every second frame keeps both ends.
        sides: the keys `height` and `width` of `excerpts`.
        tested: the share of the videos that are tested on.
        about: the comment on its key `size`.
    """

    excerpts: int
    frames: int
    sides: str
    tested: float
    about: str


_SIZINGS = {
    "small": _Sizing(
        excerpts=16,
        frames=7,
        sides="height: 256, width: 384",
        tested=0.3,
        about="Small networks, which a CPU can fine-tune. For the papers' own, make a study with `vsr init --size published`.",
    ),
    # STAR's own recipe has the longest samples, of 32 frames, and the largest, of 512 pixels.
    "published": _Sizing(
        excerpts=480,
        frames=33,
        sides="height: 720",
        tested=0.15,
        about="The papers' networks, with their pretrained parts. Try it first with `vsr repro --trial`.",
    ),
}


@dataclass(frozen=True)
class FootageStudy:
    """A study's params.yaml as text, the `links` it needs in `LINKS`, and its `size` in words."""

    text: str
    links: dict[Path, Path]
    size: str


def make(root: Path, footage: Sequence[str], size: Size = "small") -> FootageStudy:
    """Write a study for the workspace `root`. No file of the footage is opened.

    Args:
        footage: folders and video files as the user typed them, or the address of one S3 prefix.
        size: that of the compared networks.

    Raises:
        VSRError: some footage is missing or has no clips, or the workspace is inside it.
    """
    links: dict[Path, Path] = {}
    if len(footage) == 1 and "://" in footage[0]:
        source, searched = footage[0], [places.find(footage[0], root)]
    else:
        paths = [_checked(root, each) for each in footage]
        searched = [places.Folder(path) for path in paths if path.is_dir()]
        if len(paths) == 1 and searched:
            source = _as_written(root, paths[0])
        else:
            source, links = LINKS.as_posix(), _links(root, paths)
    kind, count = _count(searched, files=len(footage) - len(searched))
    if not count:
        raise VSRError(
            f"--footage {' and '.join(footage)} has no videos and no folders of frames: give a "
            "folder that has some."
        )
    sizing = _SIZINGS[size]
    per_video = max(1, round(sizing.excerpts / count))
    validation = min(_MAX_VALIDATION, max(1, count // 10))
    # No difference is significant on fewer videos, but most of them should be trained on.
    fewest = FEWEST if count >= 3 * FEWEST else 1
    test = min(_MAX_TEST, max(fewest, round(count * sizing.tested)))
    iterations, about_budget = table().budgets[size]["iterations"], "One budget for all methods."
    if size == "published":
        about_budget = (
            "One budget for all but SDATC and STAR, whose own steps shrink or grow with it."
        )
    is_for_a_gpu = size == "small" and _has_gpu()
    if is_for_a_gpu:
        about_budget = (
            "One budget for all methods, chosen for a GPU: a few minutes each on an H200. "
            f"Without a GPU, set {iterations}."
        )
        iterations = STEPS_ON_A_GPU
    text = Template(Path(__file__).with_suffix(".yaml").read_text(encoding="utf-8")).substitute(
        kind=kind,
        source=json.dumps(source, ensure_ascii=False),  # JSON's strings are also YAML's
        hold_out=f"{{validation: {validation}, test: {test}}}",
        excerpts=f"{{frames: {sizing.frames}, per_video: {per_video}, {sizing.sides}}}",
        priors="{{sam: {sam}, raft: {raft}}}".format(**table().priors[size]),
        about_size=sizing.about,
        size=size,
        about_budget=about_budget,
        iterations=iterations,
    )
    found = counted(count, "video") if kind == "videos" else f"{counted(count, 'folder')} of frames"
    amount = f"{found}, up to {counted(per_video, 'excerpt')} of {sizing.frames} frames from each"
    if is_for_a_gpu:
        amount += f", and a budget of {iterations:,} steps for a GPU"
    if count > 2 * sizing.excerpts:
        amount += (
            f". That is {count / sizing.excerpts:.0f} times what the study is sized for, so expect "
            "it to take that much longer, or `exclude` videos in params.yaml"
        )
    return FootageStudy(text, links, amount)


def _has_gpu() -> bool:
    """Whether trainings will get a GPU: by `VSR_GPUS` if that is set, or else on this machine."""
    if (wanted := settings.GPUS.get()) is not None:
        return wanted > 0
    # PyTorch takes seconds to import, so it is only asked about a GPU that the driver has found.
    return cuda.driver_version() is not None and cuda.usable()


def _checked(root: Path, typed: str) -> Path:
    """The absolute path of a folder or video that the user named."""
    if "://" in typed:
        raise VSRError(f"--footage {typed} is a bucket: give no other --footage beside it.")
    path = Path(os.path.abspath(Path(typed).expanduser()))
    if not path.exists():
        raise VSRError(f"--footage {typed} does not exist: give a folder of videos or of frames.")
    if not path.is_dir() and not discovery.is_video(path.name):
        raise VSRError(f"--footage {typed} is no video: give a video, or the folder that has it.")
    if root.is_relative_to(path.resolve()):
        raise VSRError(
            f"the workspace {root} would be inside --footage {typed}, and every run would change "
            "the footage: choose a folder outside it."
        )
    return path


def _as_written(root: Path, folder: Path) -> str:
    """A folder's path for params.yaml: relative if it is near enough to move with the workspace."""
    resolved = folder.resolve()
    is_near = resolved.is_relative_to(root.parent)
    return Path(os.path.relpath(resolved, root) if is_near else folder).as_posix()


def _links(root: Path, paths: Sequence[Path]) -> dict[Path, Path]:
    """The target of each link in `LINKS`, by its path."""
    if (root / LINKS).exists():
        raise VSRError(
            f"{root / LINKS} exists, and the links to the footage would go there: choose another "
            "folder, or put all footage into one folder."
        )
    links: dict[Path, Path] = {}
    for path in paths:
        if links.setdefault(LINKS / path.name, path) != path:
            raise VSRError(
                f"--footage {links[LINKS / path.name]} and {path} have one name: rename one."
            )
    return links


def _count(searched: Sequence[places.Place], files: int) -> tuple[str, int]:
    """The kind of corpus and the number of its clips, in some folders and so many video `files`."""
    videos = files
    for place in searched:
        videos += len(discovery.find(place, "videos", "hr", everywhere=True))
    if videos:
        return "videos", videos
    return "frames", sum(len(discovery.find(place, "frames", "hr")) for place in searched)
