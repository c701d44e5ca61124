"""Converts the checksums of other tools' commands.

Up to release 0.10, such a checksum covered only the program and the files that its arguments name.
"""

from __future__ import annotations

import os
from pathlib import Path

from pipelines.graph.run import folder_of, hashes
from pipelines.graph.stage_name import StageName
from pipelines.params import External, Params
from pipelines.restoring.external import checksums, tool_files
from pipelines.runtime.dvc import lockfile
from pipelines.runtime.dvc.lockfile import Entries, Entry
from pipelines.support import layout
from pipelines.support.disk import digests


def convert(entries: Entries, root: Path, loaded: Params) -> None:
    """Give the `entries` of dvc.lock today's checksums, in place, unless their tool was edited."""
    for name, external in loaded.externals.items():
        own = [entry for stage, entry in entries.items() if name in StageName(stage).keys[:1]]
        if not external.command or not own:
            continue
        checksums.record(loaded, name, root)
        today = digests.md5((root / layout.TOOLS / name / checksums.COMMAND).read_bytes())
        former = _former_checksum(external, root)
        for entry in own:
            for path, dependency in lockfile.by_path(entry, "deps").items():
                is_same = folder_of(path) == layout.TOOLS and dependency.get("md5") == former
                if is_same and not _was_edited_since(entry, external, root):
                    dependency["md5"] = today


def _former_checksum(external: External, root: Path) -> str:
    """DVC's hash of the file that release 0.10 would write for the tool as it is today."""
    files = tool_files.named(external, root)
    readable = {label: file for label, file in files.items() if os.access(file, os.R_OK)}
    text = checksums.text_of({label: digests.sha256(file) for label, file in readable.items()})
    return digests.md5(text.encode())


def _was_edited_since(entry: Entry, external: External, root: Path) -> bool:
    """Whether a tool's code or weights were written after a stage's output.

    No release has hashed them, so only their times can tell. Settings are left out, because a later
    run of the tool may have written them.
    """
    (output,) = hashes(entry, "outs")
    made = [file.stat().st_mtime for file in digests.files_below(root / output)]
    if not made:
        return False
    named = tool_files.named(external, root).values()
    files = {file for _, file in tool_files.find(external, root)}
    suffixes = tool_files.SCRIPTS | tool_files.WEIGHTS
    newer = {file for file in files if file.suffix in suffixes and file.stat().st_mtime > max(made)}
    # The named files are known to be unchanged. If one is newer too, the tool was only copied.
    return bool(newer) and newer.isdisjoint(named)
