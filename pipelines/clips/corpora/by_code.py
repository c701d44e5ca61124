"""A corpus that a user's two functions list and read (`kind: own`); see docs/datasets.md.

The first lists the clips, each with the files that it is read from. The second reads one clip, on a
worker. It is shown a folder that has only these files. So a clip cannot depend on any other footage,
and is read again only if its own files change.
"""

from __future__ import annotations

import json
import math
import os
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path
from typing import get_args

import numpy as np

from pipelines import params
from pipelines.clips.captions.sources import tidy
from pipelines.clips.corpora.source_clips import FRAMES_FPS, OwnFiles, SourceClip, for_each, listed
from pipelines.clips.frame_batches import batches
from pipelines.clips.places import Folder
from pipelines.clips.side import columns
from pipelines.clips.store import ClipAttributes, Frame
from pipelines.own_code import OwnCodeError, Piece, watching
from pipelines.support.disk import digests, files

_FRAMES = "frames"
_NEEDED = ("name", "split", "files")
_OPTIONAL = ("fps", "caption")


def clips(corpus: params.OwnCorpus, root: Path) -> list[SourceClip]:
    """List the clips of a corpus by calling its `code` in this process, where the footage is.

    Raises:
        VSRError: the source is missing, the code fails, or it describes a clip wrongly.
    """
    source = Folder(root.resolve() / corpus.source)
    source.entries()  # fails if it is missing
    piece = Piece(corpus, "the corpus's function", root=root)
    with watching.unobserved(source.path):  # the stage `source` follows these files
        result = piece(source.path)
        if not isinstance(result, Iterable) or isinstance(result, str | Mapping):
            raise piece.wrong_result(f"{_describe(result)} instead of a list of clips")
        with piece.running(seed=0):  # the body of a generator runs only now
            entries = list(result)
    found: dict[str, SourceClip] = {}
    for clip in for_each(lambda entry: _to_clip(entry, corpus, source, piece), entries):
        if found.setdefault(clip.name, clip) is not clip:
            raise piece.wrong_result(f"two clips with the name {clip.name!r}", "rename one")
    return list(found.values())


def _to_clip(entry: object, corpus: params.OwnCorpus, source: Folder, piece: Piece) -> SourceClip:
    """Check one entry of the user's list, and convert it."""
    if not isinstance(entry, Mapping) or not entry.keys() >= set(_NEEDED):
        raise piece.wrong_result(
            f"{_describe(entry)} as a clip", f"give a dict with the keys {', '.join(_NEEDED)}"
        )
    name, split = entry["name"], entry["split"]
    fps, caption = entry.get("fps", FRAMES_FPS), entry.get("caption", "")
    if not isinstance(name, str) or not name.strip() or not name.isprintable():
        raise piece.wrong_result(f"{name!r} as a clip's name", "give a line of text")
    if split not in get_args(params.Split):
        raise piece.wrong_result(f"the split {split!r}", "give train, validation or test")
    if not isinstance(fps, int | float) or not 0 < fps < math.inf:
        raise piece.wrong_result(f"{fps!r} as `fps`", "give a positive number")
    if not isinstance(caption, str):
        raise piece.wrong_result(f"{_describe(caption)} as a caption", "give text")
    if caption and not corpus.captions:
        raise piece.wrong_result("a caption", "set `captions: true` in the corpus, or leave it out")
    keywords = {key: value for key, value in entry.items() if key not in _NEEDED + _OPTIONAL}
    try:
        as_json = json.dumps(keywords, sort_keys=True)
    except TypeError as error:
        raise piece.wrong_result(
            f"a clip whose further keys are not plain values ({error})",
            "give paths under `files`, and read arrays in the function that reads a clip",
        ) from error
    given = entry["files"] if isinstance(entry["files"], list | tuple) else [entry["files"]]
    paths = tuple(_inside(source, path, piece) for path in given)
    names = sorted({name for path in paths for name in _files_below(source, path)})
    location = OwnFiles(source, paths, tuple(names), as_json)
    origin = paths[0] if paths else name
    return SourceClip(name, split, origin, float(fps), location, caption=tidy(caption))


def _inside(source: Folder, path: object, piece: Piece) -> str:
    """Check one of a clip's `files`, and return its path relative to the source."""
    if not isinstance(path, str | os.PathLike):
        raise piece.wrong_result(
            f"{_describe(path)} among `files`", "give a path or a list of paths"
        )
    whole = Path(os.path.normpath(source.path / path))
    for base in Path(os.path.normpath(source.path)), source.path.resolve():
        if whole.is_relative_to(base):
            if not (source.path / whole.relative_to(base)).exists():
                raise piece.wrong_result(f"the file {whole}, which does not exist")
            return whole.relative_to(base).as_posix()
    raise piece.wrong_result(
        f"the file {whole}, which lies outside {source}", "move it there, or link to it"
    )


def _files_below(source: Folder, path: str) -> Iterator[str]:
    """Yield the path itself if it is a file, or else those of all files below it."""
    if not (source / path).exists():
        yield path
        return
    entries = (source / path).entries()
    for name in *entries.files, *entries.folders:
        yield from _files_below(source, Path(path, name).as_posix())


class ReadOwn:
    """A worker that reads one clip per call with the user's function, which it loads once.

    Like `clips.ingest.Ingest`, it yields lists of frames, then the clip's attributes.
    """

    def __init__(self, corpus: params.OwnCorpus) -> None:
        self._sides = corpus.side_names
        self._piece = Piece(corpus.reader, "the corpus's function")

    def __call__(self, clip: SourceClip) -> Iterator[list[Frame] | ClipAttributes]:
        """Read a clip of `clips`.

        Raises:
            VSRError: the function fails, or returns other arrays than the corpus declares.
        """
        assert isinstance(clip.location, OwnFiles) and clip.fps
        arrays = self._read(clip.name, clip.location)
        frames = self._checked_frames(arrays[_FRAMES])
        with_sides: Iterable[Frame] = ({"rgb": frame} for frame in frames)
        for side in sorted(self._sides):
            origin = f"the result of {self._piece.entry.code}"
            with_sides = columns.with_side(with_sides, side, arrays[side], origin)
        yield from batches(with_sides)
        height, width, _ = frames[0].shape
        yield ClipAttributes(clip.split, clip.fps, height, width, clip.source)

    def _read(self, name: str, location: OwnFiles) -> dict[str, list[np.ndarray]]:
        """Read a clip in a process of its own, so that nothing of it reaches the next clip.

        Other code is first tested for that on noise, but only real files can be read.
        """
        from pipelines.own_code import forked  # it imports torch

        seed = int(digests.of_text(name)[:15], 16)
        with _only_own_files(location) as folder, watching.unobserved(folder, location.place.path):
            self._piece.reset(seed)
            with closing(forked.Fork(self._call)) as process:
                try:
                    arrays: dict[str, list[np.ndarray]] = process(location, folder, seed)
                except forked.ProcessFailed as error:
                    raise OwnCodeError(f"{self._piece} fails: {error}; correct that.") from error
        return arrays

    def _call(self, location: OwnFiles, folder: Path, seed: int) -> dict[str, list[np.ndarray]]:
        """Call the function on the files in `folder`, and return each key's arrays by frame."""
        paths = [folder / path for path in location.paths]
        try:
            result = self._piece(*paths, **json.loads(location.keywords))
            self._check_keys(result)
            with self._piece.running(seed):  # generators open their files only now
                return {key: [*map(np.asarray, result[key])] for key in result}
        except OwnCodeError as error:
            message = str(error).replace(str(folder), str(location.place))
            if isinstance(error.__cause__, FileNotFoundError):
                message += " It sees only the paths that the clip lists under `files`."
            raise OwnCodeError(message) from error

    def _check_keys(self, result: object) -> None:
        expected = [_FRAMES, *self._sides]
        if not isinstance(result, Mapping) or result.keys() != set(expected):
            raise self._piece.wrong_result(
                f"{_describe(result)} instead of a dict with the keys {listed(expected)}",
                "correct that, or the corpus's `side`",
            )

    def _checked_frames(self, frames: list[np.ndarray]) -> list[np.ndarray]:
        if not frames:
            raise self._piece.wrong_result("no frames")
        for frame in frames:
            if frame.dtype != np.uint8 or frame.shape[2:] != (3,) or not frame.size:
                raise self._piece.wrong_result(
                    f"frames of {frame.shape} {frame.dtype}", "give RGB frames of (H, W, 3) uint8"
                )
            if frame.shape != frames[0].shape:
                raise self._piece.wrong_result(
                    f"frames of {frames[0].shape} and of {frame.shape}", "give all the same size"
                )
        return frames


@contextmanager
def _only_own_files(location: OwnFiles) -> Iterator[Path]:
    """Yield a folder that is laid out like the corpus's, with links to one clip's files only."""
    with tempfile.TemporaryDirectory(prefix="vsr-clip-") as folder:
        for name in location.names:
            link = Path(folder, name)
            link.parent.mkdir(parents=True, exist_ok=True)
            link.symlink_to(files.local(location.place.path / name))
        yield Path(folder)


def _describe(value: object) -> str:
    from pipelines.own_code import returned  # it imports torch

    return returned.describe(value)
