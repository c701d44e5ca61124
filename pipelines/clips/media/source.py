"""The SRC of a command: a video, an image, a folder of frames, or a tree of such clips."""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Generator, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from fractions import Fraction
from pathlib import Path
from typing import Literal

import numpy as np

from pipelines.clips import database, discovery, video
from pipelines.clips.corpora import own_footage
from pipelines.clips.corpora.source_clips import FRAMES_FPS, Frames, frame_names, is_sequence
from pipelines.clips.places import Folder, Place
from pipelines.clips.read_ahead import read_ahead
from pipelines.clips.video.fields import Fields
from pipelines.clips.video.images import PICTURES, decode_picture
from pipelines.clips.video.transparency import Alpha, grey_alpha, visible_colours
from pipelines.support.disk.atomic import exists
from pipelines.support.errors import VSRError

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Reading:
    """The options for opening a source: which clips, and how their pixels are read.

    Attributes:
        deep, alpha: whether to accept more than 8 bits per channel, and how to treat transparency.
        side, exclude: select the clips of a folder, see `discovery.find`.
        raw: the format of raw videos, instead of the one in their names.
        matrix, range: the colour matrix and range of videos without such tags, see
            `video.with_colours`.
        partial: accept gaps in the numbers of frames.
        photographs: take each image of a folder as a clip, if they differ in size.
    """

    deep: bool = False
    alpha: Alpha = "refuse"
    side: discovery.Side | None = None
    exclude: tuple[str, ...] = ()
    raw: video.Raw | None = None
    matrix: str | None = None
    range: str | None = None
    partial: bool = False
    photographs: bool = False


@dataclass(frozen=True)
class Footage:
    """A clip on disk.

    Attributes:
        name, path: of the clip.
        kind: whether it is a video, or a folder of frames or a single image.
        size: (height, width).
        count: the number of frames.
        fps: the frame rate of a video; None for frames, which have none.
        alone: whether SRC is the clip itself, not a folder that contains it.
        deep: whether frames have 16 bits.
        alpha: how to read transparency; "keep" only if the clip has some.
        info: the result of `video.probe`; None for frames.
        files: the image files; empty for a video.
        place: the database that holds those files; None if they are in the file system.
        whole: for a video that `edits` trimmed or deinterlaced, the `info` of the unedited file.
        kept: the indices of that file's frames that are read; None for all.
        fields: how the frames are deinterlaced; None to leave them as they are.
    """

    name: str
    path: Path
    kind: Literal["video", "frames"]
    size: tuple[int, int]
    count: int
    fps: Fraction | None
    alone: bool
    deep: bool = False
    alpha: Alpha = "refuse"
    info: video.VideoInfo | None = None
    files: tuple[Path, ...] = ()
    place: Place | None = None
    whole: video.VideoInfo | None = None
    kept: range | None = None
    fields: Fields | None = None

    @property
    def is_image(self) -> bool:
        """Whether the clip is a single image, and not a folder of frames."""
        return self.files == (self.path,)

    @property
    def stored(self) -> tuple[Path, ...]:
        """The files on disk that the clip is read from."""
        return (
            (self.place.root / database.DATA,)
            if isinstance(self.place, database.Database)
            else self.files or (self.path,)
        )

    @property
    def rate(self) -> Fraction:
        """Frames per second: the video's own, or the default for frames."""
        return self.fps or video.rational(FRAMES_FPS)

    @property
    def transparent(self) -> bool:
        """Whether the clip has transparency that is to be restored."""
        return self.alpha == "keep"

    @property
    def has_audio(self) -> bool:
        return self.info is not None and self.info.has_audio

    def frames(self) -> Iterator[np.ndarray]:
        """Yield the frames: (H, W, 3) RGB, uint8, or uint16 of full scale if `deep`.

        Raises:
            VSRError: a file is damaged.
        """
        if self.transparent and not self.fields:  # images read with alpha are not deinterlaced
            return map(visible_colours, self._read("keep"))
        return self._read("drop" if self.transparent else self.alpha)

    def alphas(self) -> Iterator[np.ndarray]:
        """Yield the alpha channel of every frame as a grey image in the format of `frames`.

        Raises:
            VSRError: a file is damaged.
        """
        return map(grey_alpha, self._read("keep"))

    def _read(self, alpha: Alpha) -> Iterator[np.ndarray]:
        if self.kind == "frames":
            return read_ahead(self._images(alpha))
        info = self.whole or self.info
        return read_ahead(
            video.decode(
                self.path, info, deep=self.deep, alpha=alpha, kept=self.kept, fields=self.fields
            )
        )

    def _images(self, alpha: Alpha) -> Generator[np.ndarray]:
        images = (
            decode_picture(
                (self.place or Folder(file.parent)).read(file.name),
                str(file),
                deep=self.deep,
                alpha=alpha,
            )
            for file in self.files
        )
        # Images that are read with alpha are not deinterlaced.
        yield from self.fields.undone_rgb(images) if self.fields and alpha != "keep" else images


def check_exists(path: Path) -> None:
    """Check that SRC exists, without reading it.

    Raises:
        VSRError: it does not.
        OSError: the system cannot tell, as under a folder without permissions.
    """
    if not exists(path):
        raise VSRError(
            f"{path} does not exist: give a video, a folder of frames, or a folder of either."
        )


def open_source(
    path: Path, failures: dict[str, str] | None = None, reading: Reading = Reading()
) -> dict[str, Footage]:  # noqa: B008
    """Open the clips of SRC; return them keyed by name, in natural order.

    A warning names anything else that a folder holds; see `discovery.find`.

    Args:
        path: a video, an image, a folder of frames, or a folder with such clips at any depth.
        failures: receives the reason for each clip of a folder that cannot be opened, keyed by clip
            name. Without it, the first such error is raised.
        reading: which clips to open, and how to read them.

    Raises:
        VSRError: the path is missing, empty, or something else; a clip is damaged, or its frames
            have a gap or different sizes.
    """
    if path.is_file():
        if path.suffix.lower() in PICTURES:
            return {
                path.stem: _open_frames(
                    path.stem, path, Frames(Folder(path.parent), (path.name,)), True, reading
                )
            }
        if not discovery.is_video(path.name):
            raise VSRError(
                f"{path} does not have the suffix of a video or an image: give one of them, or a "
                "folder of clips."
            )
        return {path.stem: _open_video(path.stem, path, True, reading)}
    check_exists(path)
    if not path.is_dir():
        raise VSRError(
            f"{path} is neither a file nor a folder: restore a pipe as a stream, with `vsr restore "
            "- -`."
        )
    discovered = discovery.find(Folder(path), side=reading.side, exclude=reading.exclude)
    if not discovered:
        raise VSRError(
            f"{path} has neither frames ({', '.join(sorted(PICTURES))}) nor videos nor folders of "
            "frames: give another path."
        )
    clips = {}
    for clip in discovered.values():
        name = clip.name or path.resolve().name
        alone = not clip.name
        try:
            if clip.files is None:
                clips[name] = _open_video(name, path / clip.path, alone, reading)
            else:
                frames = own_footage.frames(clip.place, list(clip.files), reading.partial)
                clips[name] = _open_frames(name, path / clip.path, frames, alone, reading)
        except VSRError as error:
            if reading.photographs and _are_photographs(clip):
                log.warning(
                    "%s: its images differ in size, so each is processed on its own.",
                    path / clip.path,
                )
                clips |= _open_each_image(path, clip, failures, reading)
                continue
            if failures is None or alone:
                raise
            failures.setdefault(name, str(error))
    return clips


def holds_images(path: Path, reading: Reading) -> bool:
    """Whether a path is a folder of images that differ in size, and so are not one clip."""
    if not path.is_dir():
        return False
    entries = Folder(path).entries()
    files = [
        name
        for name in entries.files
        if not any(fnmatchcase(name, pattern) for pattern in reading.exclude)
    ]
    return not entries.folders and own_footage.differ_in_size(Folder(path), files)


def open_images(path: Path, failures: dict[str, str], reading: Reading) -> dict[str, Footage]:
    """Open every image below a folder as a one-frame clip, named by its path without suffix.

    The arguments and errors are those of `open_source`.
    """
    check_exists(path)
    clips: dict[str, Footage] = {}
    for folder in discovery.find(Folder(path), side=reading.side, exclude=reading.exclude).values():
        clips |= _open_each_image(path, folder, failures, reading)
    return clips


def _open_each_image(
    path: Path, folder: discovery.Found, failures: dict[str, str] | None, reading: Reading
) -> dict[str, Footage]:
    """Open each image of one folder below `path` as a clip; see `open_source` for `failures`."""
    clips = {}
    for stem, file in own_footage.images(folder.place, folder.files or ()).items():
        name = f"{folder.name}/{stem}" if folder.name else stem
        try:
            clips[name] = _open_frames(
                name, path / folder.path / file, Frames(folder.place, (file,)), False, reading
            )
        except VSRError as error:
            if failures is None:
                raise
            failures.setdefault(name, str(error))
    return clips


def _are_photographs(folder: discovery.Found) -> bool:
    """Whether a folder holds unrelated images of several sizes, as Set5 and DIV2K do.

    Numbered frames of which a single one has another size are a damaged clip instead.
    """
    names, _ = frame_names(folder.files or ())
    sizes: Counter[tuple[int, int]] = Counter()
    for name in names:
        with suppress(VSRError):  # reported when the image is opened
            sizes[Frames(folder.place, (name,)).headers(deep=True)[0].size] += 1
    if len(sizes) < 2:
        return False
    is_damaged_clip = is_sequence(names) and max(sizes.values()) == sizes.total() - 1
    return not is_damaged_clip


def _open_video(name: str, path: Path, alone: bool, reading: Reading) -> Footage:
    info = video.with_colours(video.probe(path, raw=reading.raw), reading.matrix, reading.range)
    # The commands that read LR clips find the fields themselves, and say what they do with them.
    noted = replace(info, interlaced=False) if reading.side == "lr" else info
    for note in video.notes_of(noted):
        log.warning("%s: %s.", path, note)
    video.check_pixels(path, info, deep=reading.deep, alpha=reading.alpha)
    alpha: Alpha = "drop" if reading.alpha == "keep" and not info.alpha else reading.alpha
    size = (info.height, info.width)
    return Footage(
        name, path, "video", size, info.frames, info.fps, alone, info.depth > 8, alpha, info
    )


def _open_frames(name: str, path: Path, frames: Frames, alone: bool, reading: Reading) -> Footage:
    headers = frames.headers(deep=reading.deep)
    files = tuple(Path(str(frames.place)) / file for file in frames.names)
    deep = reading.deep and any(header.deep for header in headers)
    place = frames.place if isinstance(frames.place, database.Database) else None
    clip = Footage(
        name,
        path,
        "frames",
        headers[0].size,
        len(files),
        None,
        alone,
        deep,
        reading.alpha,
        None,
        files,
        place,
    )
    if clip.transparent and all(
        alpha.min() == np.iinfo(alpha.dtype).max for alpha in clip.alphas()
    ):
        return replace(clip, alpha="drop")
    return clip
