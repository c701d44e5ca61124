"""Finds the result of every test clip in the folder that an external tool has written."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from pipelines.clips import matching, media
from pipelines.clips.corpora.source_clips import listed
from pipelines.clips.export import exported_names
from pipelines.clips.media import Footage, Reading
from pipelines.clips.store import Clip
from pipelines.params import External
from pipelines.restoring.external.conformance import reading
from pipelines.support.errors import VSRError


@dataclass
class _Listing:
    """A folder's clips, the errors of those that cannot be opened, and each test clip's match."""

    clips: dict[str, Footage] = field(default_factory=dict)
    failures: dict[str, str] = field(default_factory=dict)
    matches: dict[str, str] = field(default_factory=dict)


class Results:
    """An external tool's results in a folder: a video, frame folder or image for every test clip.

    Each is named after its clip, or after the name that `vsr export` gave the clip; see
    `matching.by_name`.

    Args:
        folder: the folder of the results. With a single test clip, it may be the result itself.
        external: the method.
        tested: the test clips.
        corpus: the names of all clips of the corpus, whose results may also be in the folder.

    Raises:
        VSRError: the folder cannot be read, or has no single result for a test clip.
    """

    def __init__(
        self, folder: Path, external: External, tested: Sequence[Clip], corpus: Iterable[str]
    ) -> None:
        self._tested = [clip.name for clip in tested]
        self._corpus = list(corpus)
        options = reading(external)
        try:
            listing = self._list(media.open_source, folder, options)
        except VSRError as error:
            # Images of different sizes, or with gaps in their numbers, do not form a clip.
            listing = (
                self._list(media.open_images, folder, options) if folder.is_dir() else _Listing()
            )
            if not listing.matches:
                raise error
        alone = next((clip for clip in listing.clips.values() if clip.alone), None)
        if alone and len(tested) == 1 and (alone.count == 1 or tested[0].frames > 1):
            listing.matches = {tested[0].name: alone.name}
        if len(listing.matches) < len(tested) and folder.is_dir():
            images = self._list(media.open_images, folder, options)
            listing = images if len(images.matches) > len(listing.matches) else listing
        if missing := [name for name in self._tested if name not in listing.matches]:
            raise VSRError(
                f"{folder} has {listed(sorted({*listing.clips, *listing.failures}))}, but no "
                f"single result for {listed(missing)}: name one video, folder or image after each "
                "test clip, or test on a corpus of the clips that it has."
            )
        self._listing = listing

    def made(self, clip: Clip) -> tuple[Footage, str]:
        """Return the tool's result for a test clip, and its path for error messages.

        Raises:
            VSRError: the result cannot be opened.
        """
        name = self._listing.matches[clip.name]
        if name in self._listing.failures:
            raise VSRError(self._listing.failures[name])
        return self._listing.clips[name], str(self._listing.clips[name].path)

    def _list(
        self,
        open_clips: Callable[[Path, dict[str, str], Reading], dict[str, Footage]],
        folder: Path,
        options: Reading,
    ) -> _Listing:
        failures: dict[str, str] = {}
        clips = open_clips(folder, failures, options)
        present = clips.keys() | failures.keys()
        sought = {name: _spelling(name, present) for name in self._corpus}
        matches = matching.by_name(present, sought.values())
        return _Listing(
            clips,
            failures,
            {name: matches[sought[name]] for name in self._tested if sought[name] in matches},
        )


def _spelling(clip: str, present: Collection[str]) -> str:
    """The name under which to look for a clip: its own, or one that `vsr export` gave its file.

    A tool may have added to that name, as in `walk_x4`.
    """
    if clip in present:
        return clip
    today, earlier = exported_names(clip)
    return earlier if earlier != today and any(earlier in name for name in present) else today
