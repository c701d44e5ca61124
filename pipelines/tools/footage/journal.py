"""Records in DST which clips `vsr restore` has finished, so that an interrupted run can resume."""

from __future__ import annotations

import contextlib
import hashlib
import json
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import TypedDict

from pipelines.clips.media import Footage, Target, Writing, check_destination
from pipelines.support.disk.atomic import write
from pipelines.support.errors import VSRError

MARK = ".unfinished"
"""The journal file, a `Begun` as JSON. It stays in DST until all clips of a folder are restored."""

OPTIONS = ".restored"
"""The file that stays in a folder of clips, with a digest of the weights and options that made them."""

Comparison = dict[str, object]
"""A clip's entry in the --report file: how it compares with its source and how it was restored."""


class Begun(TypedDict):
    """The contents of the journal file.

    Attributes:
        made_from: the digest of each clip's source files and options, keyed by clip name.
        compared: the comparison of each finished clip, keyed by clip name; None if it is unknown.
        report: the absolute path of the --report file; None without that option.
    """

    made_from: dict[str, str]
    compared: dict[str, Comparison | None]
    report: str | None


class Journal:
    """Decides which clips an earlier run has finished in DST, and records those of this run.

    Call `resume` once, then `record` for every restored clip inside `recording`. A single clip has
    no journal file; resuming within a clip is left to `media.write_like`.

    Args:
        destination: DST.
        report: the file to write the comparisons to; None for no report.

    Raises:
        VSRError: the report exists and does not belong to an interrupted run in DST.
    """

    def __init__(self, destination: Path, report: Path | None) -> None:
        report_path = str(report.resolve()) if report else None
        self._destination = destination
        self._report = report
        self._clip_names: list[str] = []
        self._options = ""
        self._previous_run = begun_in(destination)
        self._this_run = Begun(made_from={}, compared={}, report=report_path)
        if report and report.exists() and report_path != self._previous_run["report"]:
            raise VSRError(f"{report} already exists: choose another name.")

    @property
    def finished(self) -> dict[str, Comparison | None]:
        """The comparison of each finished clip, keyed by clip name, in the order of the source."""
        comparisons = self._this_run["compared"]
        return {name: comparisons[name] for name in self._clip_names if name in comparisons}

    def resume(
        self,
        clips: Mapping[str, Footage],
        identity: Mapping[str, object],
        writing: Writing,
        output_size: Callable[[Footage], tuple[int, int]],
    ) -> dict[str, Target]:
        """Return every clip's target, and count the clips that are already restored as `finished`.

        Args:
            clips: all clips of SRC, keyed by name.
            identity: the weights and options that the restored frames depend on (JSON values).
            writing: the output options.
            output_size: returns the (height, width) of a clip's restored frames.

        Raises:
            VSRError: DST has clips of other options, or a target exists and cannot be reused; or see `check_destination`.
        """
        self._clip_names = list(clips)
        self._this_run["made_from"] = {
            name: made_from(clip, [identity, repr(writing)])
            for name, clip in clips.items()
            if not clip.alone
        }
        self._options = hashlib.sha256(json.dumps([identity, repr(writing)]).encode()).hexdigest()
        if self._this_run["made_from"] and self._has_clips_of_other_options():
            raise VSRError(
                f"{self._destination} already exists: choose another name, or repeat the weights "
                "and options with which its clips were restored."
            )
        unchanged = self._unchanged_clips(clips, writing)
        targets = check_destination(self._destination, clips, writing, output_size, unchanged)
        self._this_run["compared"] = {
            name: self._previous_run["compared"].get(name)
            for name, target in targets.items()
            if name in unchanged and target.exists
        }
        return targets

    @contextlib.contextmanager
    def recording(self) -> Iterator[None]:
        """Keep the journal file in DST during the block, then write the report, even on failure."""
        with marked_unfinished(self._destination, self._this_run):
            if self._this_run["made_from"]:
                write(self._destination / OPTIONS, self._options.encode())
            try:
                yield
            finally:
                if self._report and self.finished:
                    text = json.dumps(self.finished, indent=2, ensure_ascii=False)
                    self._report.parent.mkdir(parents=True, exist_ok=True)
                    self._report.write_text(text + "\n")

    def record(self, clip: Footage, comparison: Comparison) -> None:
        """Record a clip as finished, so that a later run skips it."""
        self._this_run["compared"][clip.name] = comparison
        if not clip.alone:
            mark(self._destination, self._this_run)

    def _has_clips_of_other_options(self) -> bool:
        file = self._destination / OPTIONS
        has_clips = any(self._destination.glob("[!.]*"))
        return has_clips and file.is_file() and file.read_text() != self._options

    def _unchanged_clips(self, clips: Mapping[str, Footage], writing: Writing) -> frozenset[str]:
        """The names of the clips whose output, if it exists in DST, need not be restored again.

        After an interrupted run, these are the clips with the same digest as then. A completed run
        leaves only `OPTIONS`, so a clip then counts if its output is at least as new as its source
        files. If that holds for every clip, none counts: the command has nothing to add.
        """
        digests = self._this_run["made_from"]
        previous_digests = self._previous_run["made_from"]
        if previous_digests or not digests or not (self._destination / OPTIONS).is_file():
            return frozenset(
                name for name, digest in digests.items() if digest == previous_digests.get(name)
            )
        targets = check_destination(self._destination, clips, writing, finished=frozenset(clips))
        up_to_date = frozenset(
            name
            for name, target in targets.items()
            if target.exists
            and target.path.stat().st_mtime
            # A file that was moved here keeps its time of modification, but not that of its change.
            >= max(max(file.stat().st_mtime, file.stat().st_ctime) for file in clips[name].stored)
        )
        return up_to_date if len(up_to_date) < len(clips) else frozenset()


def file_stamp(file: Path) -> list[str | int]:
    """The path, size and modification time of a file, which show whether it was replaced."""
    return [str(file.resolve()), file.stat().st_size, file.stat().st_mtime_ns]


def made_from(clip: Footage, options: list[object]) -> str:
    """The SHA-256 of a clip's file stamps (see `file_stamp`) and its restore options."""
    files = [file_stamp(file) for file in clip.stored]
    return hashlib.sha256(json.dumps([options, files]).encode()).hexdigest()


def begun_in(destination: Path) -> Begun:
    """Read the journal file that an interrupted run left in DST; an empty record without one."""
    path = destination / MARK
    if not path.is_file():
        return Begun(made_from={}, compared={}, report=None)
    record: Begun = json.loads(path.read_text())
    return record


def mark(destination: Path, begun: Begun) -> None:
    """Write the journal file in DST atomically: an interruption leaves the previous version."""
    write(destination / MARK, json.dumps(begun).encode())


@contextlib.contextmanager
def marked_unfinished(destination: Path, begun: Begun) -> Iterator[None]:
    """Write the journal file in DST, and remove it when the block succeeds.

    If the block fails, the file stays for the next run, unless DST holds nothing else: then it is
    removed, and so is DST if it was created here. For a single clip, whose `begun` has no digests,
    nothing is written.
    """
    if not begun["made_from"]:
        yield
        return
    created = not destination.exists()
    destination.mkdir(parents=True, exist_ok=True)
    try:
        mark(destination, begun)
        yield
    except BaseException:
        if all(entry.name in (MARK, OPTIONS) for entry in destination.iterdir()):
            (destination / OPTIONS).unlink(missing_ok=True)
            (destination / MARK).unlink(missing_ok=True)
            if created:
                destination.rmdir()
        raise
    (destination / MARK).unlink()
