"""Finds the result of every test clip in the folder that another tool has written."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from pipelines.clips import matching, media
from pipelines.clips.corpora.clips import listed
from pipelines.clips.export import exported_name
from pipelines.clips.media import Footage, Reading
from pipelines.clips.store import Clip
from pipelines.external.conformance import reading
from pipelines.params import External
from pipelines.support.errors import VSRError


@dataclass
class _Listing:
    """The clips of a folder, why others cannot be opened, and the one of either for each test clip."""

    clips: dict[str, Footage] = field(default_factory=dict)
    failures: dict[str, str] = field(default_factory=dict)
    matches: dict[str, str] = field(default_factory=dict)


class Results:
    """The results in a folder: a video, a folder of frames or an image for every test clip.

    They are named after the clip, or after the name that `vsr export` gave it; see `matching.by_name`.
    `notes` has the guesses.

    Args:
        folder: where they are. With a single test clip, it may be that clip's result.
        external: the method.
        tested: the test clips.
        corpus: the names of all clips of the corpus, whose results may lie there, too.

    Raises:
        VSRError: the folder cannot be read, or has no single result for a test clip.
    """

    def __init__(
        self, folder: Path, external: External, tested: Sequence[Clip], corpus: Iterable[str]
    ) -> None:
        self._tested = [clip.name for clip in tested]
        self._corpus = list(corpus)
        how = reading(external)
        try:
            listing = self._list(media.open_source, folder, how)
        except (
            VSRError
        ) as error:  # images of several sizes, or with gaps in their numbers, are no clip
            listing = self._list(media.open_images, folder, how) if folder.is_dir() else _Listing()
            if not listing.matches:
                raise error
        alone = next((clip for clip in listing.clips.values() if clip.alone), None)
        if alone and len(tested) == 1 and (alone.count == 1 or tested[0].frames > 1):
            listing.matches = {tested[0].name: alone.name}
        if len(listing.matches) < len(tested) and folder.is_dir():
            images = self._list(media.open_images, folder, how)
            listing = images if len(images.matches) > len(listing.matches) else listing
        if missing := [name for name in self._tested if name not in listing.matches]:
            raise VSRError(
                f"{folder} has {listed(sorted({*listing.clips, *listing.failures}))}, but no single result for {listed(missing)}: "
                "name one video, folder or image after each test clip, or test on a corpus of the clips that it has."
            )
        self._listing = listing
        self.notes = matching.name_notes(listing.matches)

    def made(self, clip: Clip) -> tuple[Footage, str]:
        """The result of a test clip, and its path for errors.

        Raises:
            VSRError: it cannot be opened.
        """
        name = self._listing.matches[clip.name]
        if name in self._listing.failures:
            raise VSRError(self._listing.failures[name])
        return self._listing.clips[name], str(self._listing.clips[name].path)

    def _list(
        self,
        open_clips: Callable[[Path, dict[str, str], Reading], dict[str, Footage]],
        folder: Path,
        how: Reading,
    ) -> _Listing:
        failures: dict[str, str] = {}
        clips = open_clips(folder, failures, how)
        there = clips.keys() | failures.keys()
        sought = {name: name if name in there else exported_name(name) for name in self._corpus}
        found = matching.by_name(there, sought.values())
        return _Listing(
            clips,
            failures,
            {name: found[sought[name]] for name in self._tested if sought[name] in found},
        )
