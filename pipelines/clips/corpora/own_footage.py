"""Users' own footage: videos, folders of frames, or folders of frames with G-buffers.

A corpus of `kind: own`, which a user's code reads, is in `by_code.py`.

Videos and plain frame folders may be at any depth; see `discovery`.

Beside frame folders with G-buffers, the folder `lr` may hold the same clips rendered at LR size,
with buffers of that size. The HR frames then need no buffers.
"""

from __future__ import annotations

import fnmatch
import logging
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import PurePosixPath

from pipelines import params
from pipelines.clips import discovery, gbuffers, video
from pipelines.clips.corpora import selection
from pipelines.clips.corpora.registry import register
from pipelines.clips.corpora.source_clips import (
    FRAMES_FPS,
    Frames,
    SourceClip,
    Video,
    for_each,
    frame_names,
    frame_numbers,
    is_sequence,
    listed,
    numbering_fault,
)
from pipelines.clips.places import Place
from pipelines.clips.side.paths import SidePaths
from pipelines.clips.video.images import EXR, PICTURES
from pipelines.support.errors import VSRError, unknown

log = logging.getLogger(__name__)

LR = "lr"
"""The folder of clips that are rendered at LR size."""

SEPARATOR = "_"
"""Joins the folders in the name of a nested clip, as in `00001_0266`."""


@register(params.Footage)
def clips(
    corpus: params.Footage,
    place: Place,
    *,
    flat_is_clip: bool = True,
    side_paths: SidePaths | None = None,
    dispensable: Sequence[str] = (),
) -> list[SourceClip]:
    """List the clips of a user's own corpus of videos, frames or frames with G-buffers.

    Images directly in the place are the frames of one clip. If they differ in size, or without
    `flat_is_clip`, each is a clip of one frame. With the key `images`, so is every image.
    `side_paths` are those of the whole corpus, if the place is only a part of it. The clips
    `dispensable` may be missing, although the corpus's list names them.

    Raises:
        VSRError: the place is missing or has no clips, two clips have the same name, a clip has no
            frames or a gap in their numbers, a frame lacks its G-buffer, `splits` or `exclude`
            names an unknown clip, or `fps` is given for videos.
    """
    if corpus.kind == "videos" and corpus.fps is not None:
        raise VSRError(
            f"fps is given for the videos in {corpus.source}, which have their own rates: "
            "remove it from params.yaml."
        )
    if corpus.images and corpus.kind != "frames":
        raise VSRError(f"`images` is set for the {corpus.kind} in {corpus.source}: remove it.")
    side_paths = side_paths or SidePaths(place, corpus.side)
    sources: dict[str, tuple[str, Frames | Video]]
    if corpus.images:
        sources = dict(_single_images(place, corpus.exclude, side_paths))
    elif corpus.kind == "videos":
        files = video_files(place, corpus.exclude, bool(corpus.excerpts), side_paths)
        sources = {name: (file, Video(place, file)) for name, file in files.items()}
    elif corpus.kind == "gbuffers":
        sources = {name: (name, location) for name, location in _hr_frames(corpus, place).items()}
    else:
        folders = discovery.find(
            place, "frames", "hr", corpus.exclude, SEPARATOR, side_paths=side_paths
        )
        flat = folders.get("")
        if flat and flat.files and (not flat_is_clip or differ_in_size(flat.place, flat.files)):
            sources = {
                name: (file, Frames(flat.place, (file,)))
                for name, file in images(place, flat.files).items()
            }
            log.warning("%s: each of its %d images is a clip of one frame.", place, len(sources))
        else:
            locations = for_each(
                lambda clip: frames(clip.place, list(clip.files or ())), folders.values()
            )
            sources = {
                name or PurePosixPath(str(place)).name: (clip.path or ".", location)
                for (name, clip), location in zip(folders.items(), locations, strict=True)
            }
    if not sources:
        raise no_folders(place)
    if corpus.listed_in:
        unwanted = [*corpus.exclude, *dispensable]
        kept = selection.listed_clips(sources, corpus.listed_in, place, SEPARATOR, unwanted)
        sources = {name: sources[name] for name in kept}
    for name in corpus.splits:
        if name not in sources and name not in corpus.exclude:
            raise unknown(f"clip in the splits of {corpus.source}", name, sources)
    fps = None if corpus.kind == "videos" else corpus.fps or FRAMES_FPS
    splits = _splits(corpus, sources)
    return [
        SourceClip(name, splits[name], path, fps, location)
        for name, (path, location) in sources.items()
    ]


def _single_images(
    place: Place, exclude: Sequence[str], side_paths: SidePaths
) -> dict[str, tuple[str, Frames]]:
    """Make a clip of every image below a place: its path and location, by the clip's name.

    Raises:
        VSRError: there is no image, two would have one name, or `exclude` names none of them.
    """
    found: dict[str, tuple[str, Frames]] = {}
    folders = discovery.find(place, "frames", separator=SEPARATOR, side_paths=side_paths)
    for folder in folders.values():
        for stem, file in images(folder.place, folder.files or ()).items():
            name = f"{folder.name}{SEPARATOR}{stem}" if folder.name else stem
            path = str(PurePosixPath(folder.path, file))
            if name in found:
                raise VSRError(
                    f"{place / found[name][0]} and {path} would both be the clip {name!r}: "
                    "rename one."
                )
            found[name] = path, Frames(folder.place, (file,))
    if not found:
        raise VSRError(f"{place} has no images: give a folder that has some.")
    for pattern in exclude:
        matching = fnmatch.filter(found, pattern)
        if not matching:
            raise unknown(f"clip to exclude from {place}", pattern, found)
        for name in matching:
            del found[name]
    return found


def _splits(corpus: params.Footage, names: Collection[str]) -> dict[str, params.Split]:
    """The split of each clip, by `splits`, `hold_out` and `split`.

    Raises:
        VSRError: `hold_out` would leave no clip in `split`.
    """
    free = sorted(name for name in names if name not in corpus.splits)
    # Which videos can be held out of a corpus of excerpts is known only once these are chosen.
    hold_out = {} if corpus.excerpts else corpus.hold_out or {}
    if hold_out and sum(hold_out.values()) >= len(free):
        raise VSRError(
            f"`hold_out` takes {sum(hold_out.values())} clips, and {corpus.source} has "
            f"{len(free)} that are not in `splits`: hold out fewer, or add clips."
        )
    return dict.fromkeys(names, corpus.split) | evenly_held_out(free, hold_out) | corpus.splits


def evenly_held_out(
    names: Iterable[str], counts: Mapping[params.Split, int]
) -> dict[str, params.Split]:
    """Choose so many of the `names` for each split, evenly spaced in alphabetical order."""
    free = sorted(names)
    held: dict[str, params.Split] = {}
    # Test clips first, so that they do not depend on the number of validation clips.
    for split, count in sorted(counts.items()):
        held |= {free[(2 * index + 1) * len(free) // (2 * count)]: split for index in range(count)}
        free = [name for name in free if name not in held]
    return held


def rendered(corpus: params.Footage, place: Place) -> list[SourceClip]:
    """List the clips rendered at LR size in the corpus's folder `lr`; none without that folder.

    Raises:
        VSRError: the LR and HR folders differ in their clips or numbers of frames, or an LR frame
            lacks its G-buffer.
    """
    if corpus.kind != "gbuffers" or LR not in place.entries().folders:
        return []
    hr = _hr_frames(corpus, place)
    tree = (place / LR).tree()
    lr = {
        name: _with_buffers(place / LR / name, files)
        for name, files in tree.items()
        if name not in corpus.exclude
    }
    for name in hr.keys() | lr.keys():
        if name not in hr or name not in lr:
            has, lacks = (place / LR, place) if name in lr else (place, place / LR)
            raise VSRError(
                f"{has} has the clip {name!r} and {lacks} has not: "
                "render it at both sizes, or exclude it."
            )
        if len(hr[name].names) != len(lr[name].names):
            raise VSRError(
                f"{place / LR} has {len(lr[name].names)} frames of the clip {name!r} and {place} "
                f"has {len(hr[name].names)}: render the same frames at both sizes."
            )
    if corpus.listed_in:
        kept = selection.listed_clips(hr, corpus.listed_in, place, SEPARATOR, corpus.exclude)
        hr = {name: hr[name] for name in kept}
        lr = {name: lr[name] for name in kept}
    lr_clips, splits = [], _splits(corpus, hr)
    for name, location in lr.items():
        provenance: dict[str, object] = {
            "backend": "rendered",
            "normals": corpus.normals or "world",
            "crop": list(hr[name].first_size()),
        }
        fps = corpus.fps or FRAMES_FPS
        lr_clips.append(SourceClip(name, splits[name], f"{LR}/{name}", fps, location, provenance))
    return lr_clips


def _hr_frames(corpus: params.Footage, place: Place) -> dict[str, Frames]:
    """The frame files of each HR clip of a corpus with G-buffers, keyed by clip name."""
    tree = place.tree()
    for name in corpus.exclude:
        if name not in tree:
            raise unknown(f"clip to exclude from {place}", name, tree)
    has_lr = tree.pop(LR, None) is not None

    def read(name: str, files: list[str]) -> Frames:
        bare = has_lr and not any(
            PurePosixPath(file).suffix.lower() in gbuffers.READABLE for file in files
        )
        return frames(place / name, files) if bare else _with_buffers(place / name, files)

    return {name: read(name, files) for name, files in tree.items() if name not in corpus.exclude}


def video_files(
    place: Place,
    exclude: Sequence[str] = (),
    everywhere: bool = False,
    side_paths: SidePaths | None = None,
) -> dict[str, str]:
    """Map clip names to the paths of the videos below a place; see `discovery.find`.

    The paths are relative to the place, and in natural order.

    Raises:
        VSRError: the place is missing, has no videos, or has two for one clip name.
    """
    videos = discovery.find(place, "videos", "hr", exclude, SEPARATOR, everywhere, side_paths)
    if not videos:
        raise VSRError(
            f"{place} has no video files ({', '.join(sorted(video.READABLE))}): "
            "give another folder."
        )
    return {name: clip.path for name, clip in videos.items()}


def frames(place: Place, files: list[str], gaps: bool = False) -> Frames:
    """Select the frames among the files of a clip's folder, and warn about other images.

    Raises:
        VSRError: there are no frames, or their numbers have a duplicate, or a gap unless `gaps` are
            allowed.
    """
    names, others = frame_names(files)
    fault = numbering_fault(names)
    if fault and not (gaps and fault.startswith("lacks")):
        raise VSRError(
            f"{place} {fault}: "
            "give each clip a folder with one file per frame, or exclude what does not belong."
        )
    if others:
        log.warning(
            "%s: its frames are %s to %s, and other images are left out: %s.",
            place,
            names[0],
            names[-1],
            listed(others),
        )
    if is_sequence(names) and frame_numbers(names) is None:
        log.warning(
            "%s: its file names have no single frame number; they are read from %s to %s.",
            place,
            names[0],
            names[-1],
        )
    return Frames(place, names)


def images(place: Place, files: Sequence[str]) -> dict[str, str]:
    """Map clip names to file names, treating each image among `files` as a one-frame clip.

    A clip's name is its file's name without the suffix.

    Raises:
        VSRError: two images would have the same clip name, or a name is not UTF-8.
    """
    suffixes = (
        PICTURES
        if all(name.lower().endswith(EXR) for name in frame_names(files)[0])
        else PICTURES - {EXR}
    )
    by_stem: dict[str, str] = {}
    for path in map(PurePosixPath, files):
        if (
            path.suffix.lower() in suffixes
            and by_stem.setdefault(path.stem, path.name) != path.name
        ):
            raise VSRError(
                f"{place / by_stem[path.stem]} and {path} would both be the clip {path.stem!r}: "
                "remove one."
            )
    for name in by_stem.values():
        if not discovery.is_text(name):
            raise VSRError(f"the name of {ascii(name)} in {place} is not UTF-8: rename the file.")
    return by_stem


def differ_in_size(place: Place, files: Sequence[str]) -> bool:
    """Whether the readable frames among these files differ in size, and so cannot form one clip."""
    sizes = set()
    for name in frame_names(files)[0]:
        with suppress(VSRError):  # reported when the image is read
            sizes.add(Frames(place, (name,)).headers(deep=True)[0].size)
        if len(sizes) > 1:
            return True
    return False


def no_folders(place: Place) -> VSRError:
    return VSRError(
        f"{place} has no folders of frames: give the folder that holds one folder per clip."
    )


def _with_buffers(place: Place, files: list[str]) -> Frames:
    """Select the frames among a clip's files, and pair each with the G-buffer of the same stem."""
    return with_buffers(frames(place, files), files, "or use `kind: frames`")


def with_buffers(clip: Frames, files: list[str], otherwise: str) -> Frames:
    """Pair each frame with the G-buffer of the same stem among the `files` of its folder.

    Raises:
        VSRError: a frame has two, or none; `otherwise` then ends the advice.
    """
    place = clip.place
    buffers: dict[str, str] = {}
    for file in files:
        path = PurePosixPath(file)
        if path.suffix.lower() not in gbuffers.READABLE:
            continue
        if path.stem in buffers:
            raise VSRError(
                f"{place} has both {buffers[path.stem]} and {file} for one frame: "
                "move one to another folder."
            )
        buffers[path.stem] = file
    stems = [PurePosixPath(name).stem for name in clip.names]
    for name, stem in zip(clip.names, stems, strict=True):
        if stem not in buffers:
            raise VSRError(
                f"{place / name} has no G-buffer {stem}.exr or {stem}.npz beside it: "
                f"render it, {otherwise}."
            )
    return Frames(place, clip.names, buffers=tuple(buffers[stem] for stem in stems))
