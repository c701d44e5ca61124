"""Fails a stage if the user changes the footage while it is being read.

DVC compares only a checksum of the footage (`sources.py`), which is written before the stage
starts. It would otherwise record the new frames as those of the old footage.
"""

from __future__ import annotations

import json
import shutil
from pathlib import Path

from pipelines.graph.study import checksum_file
from pipelines.params import Params
from pipelines.runtime.dvc import sources
from pipelines.runtime.dvc.folder_hash import file_stamps
from pipelines.support.console.notes import briefly
from pipelines.support.disk import atomic
from pipelines.support.errors import VSRError

_STAMPS = "footage.json"
"""The file in a work folder with the stamps of the footage from which its clips were read."""


class FootageWatch:
    """Watches the local footage of a corpus. Create it before any frame is read.

    Args:
        root: the workspace.
        corpus: the corpus's name.

    Raises:
        VSRError: the footage is not that of the checksum file, or see `sources.check_watched`.
    """

    def __init__(self, root: Path, loaded: Params, corpus: str) -> None:
        sources.check_watched(root, loaded, corpus)
        self._source = loaded.corpora[corpus].source
        self._folder = (root / self._source).resolve()
        self._stamps: dict[str, str] = {}
        file = root / checksum_file(corpus)
        is_hashed = corpus in sources.local(root, loaded) and file.is_file()
        # A folder that holds the workspace changes with every stage.
        if (
            not is_hashed
            or not self._folder.is_dir()
            or root.resolve().is_relative_to(self._folder)
        ):
            return
        self._stamps = file_stamps(self._folder)
        checksum = sources.checksums(root, loaded, [corpus])[corpus]
        if sources.content(checksum) != file.read_bytes():
            raise VSRError(
                f"the footage in {self._source} changed after it was hashed: run the command again."
            )

    def discard_other_work(self, work: Path) -> None:
        """Delete the clips that an earlier run left in a work folder, if it may have read others."""
        file = work / _STAMPS
        if not self._stamps:
            return
        if file.is_file() and json.loads(file.read_bytes()) != self._stamps:
            for folder in filter(Path.is_dir, work.iterdir()):
                shutil.rmtree(folder)
        atomic.write(file, json.dumps(self._stamps).encode())

    def verify(self) -> None:
        """Check that no file was written meanwhile, even if it has its former bytes again.

        Raises:
            VSRError: a file was changed or removed. New files are left to the next run.
        """
        now = file_stamps(self._folder) if self._stamps else {}
        if changed := [name for name, stamp in self._stamps.items() if now.get(name) != stamp]:
            raise VSRError(
                f"{briefly(changed)} in {self._source} changed while the footage was read: run the "
                "command again."
            )
