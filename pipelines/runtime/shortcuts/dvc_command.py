"""The `dvc` command that `vsr repro` runs: DVC with faster access to dvc.lock.

Before and after every stage, DVC parses all of dvc.lock, and then writes all of it. That takes
seconds for the hundred stages of the demo and more for the whole pipeline. Here only the stage's
own entry is read and written. The file is the same, byte for byte, except that DVC uses a YAML
alias for a value that occurs twice in a stage.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Mapping, Sequence
from functools import partialmethod
from pathlib import Path

from pipelines.support.console.exits import set_hooks

if __name__ == "__main__":
    set_hooks()  # before the next imports, which take long enough to be interrupted

from dvc import cli
from dvc import lock as repository_lock
from dvc.dvcfile import Lockfile
from dvc.stage.serialize import to_lockfile
from dvc.utils.serialize import dumps_yaml, parse_yaml

from pipelines.runtime.shortcuts import dvc_params, dvc_record
from pipelines.support.disk.atomic import write

HEADER = "schema: '2.0'\nstages:\n"

_LOCK_SECONDS = 0.2


def with_entries(text: str, entries: Mapping[str, object]) -> str | None:
    """Replace the entries of some stages in dvc.lock; new ones are appended.

    Args:
        text: the content of dvc.lock, empty if there is no such file.
        entries: the new entries by stage name.

    Returns:
        The new text, or None if `text` is not formatted as DVC formats it.
    """
    blocks = _blocks(text)
    if blocks is None:
        return None
    for name, entry in entries.items():
        block = dumps_yaml({"stages": {name: _copy_without_aliases(entry)}}).partition("\n")[2]
        blocks[block.partition("\n")[0]] = block
    return HEADER + "".join(blocks.values())


def _blocks(text: str) -> dict[str, str] | None:
    """Split dvc.lock into stage entries keyed by their first line; None if not in DVC's format."""
    head = text[: len(HEADER)] or HEADER
    body = text[len(HEADER) :]
    if (
        head != HEADER
        or re.search(r"^(?!  \S|   )", body.removesuffix("\n"), re.MULTILINE)
        and body
    ):
        return None
    return {
        block.partition("\n")[0]: block
        for block in re.split(r"^(?=  \S)", body, flags=re.MULTILINE)
        if block
    }


def _copy_without_aliases(value: object) -> object:
    """Copy nested mappings and lists so that no object occurs twice.

    YAML then needs no alias, whose name could clash with another stage's.
    """
    if isinstance(value, Mapping):
        return {key: _copy_without_aliases(each) for key, each in value.items()}
    if isinstance(value, list):
        return [_copy_without_aliases(each) for each in value]
    return value


def _dump_stages(lock: Lockfile, stages: Sequence[object], **options: object) -> None:
    path = Path(lock.path)
    text = path.read_text() if path.exists() else ""
    entries: dict[str, object] = {}
    for stage in stages:
        entries |= to_lockfile(stage, **options)
    new = with_entries(text, entries)
    if new is None:
        return _dump_all(lock, stages, **options)
    if new != text:
        write(path, new.encode())
        lock.repo.scm_context.track_file(lock.relpath)


def _load_entry(lock: Lockfile, stage: str) -> object:
    """Parse only those entries of dvc.lock whose stage names contain `stage`."""
    path = Path(lock.path)
    blocks = _blocks(path.read_text()) if path.exists() else None
    if not blocks:
        return _load_all(lock)
    matching = [block for first_line, block in blocks.items() if stage in first_line]
    return parse_yaml(HEADER + "".join(matching), str(path)) if matching else {}


_dump_all, _load_all = Lockfile.dump_stages, Lockfile.load


def write_atomically() -> None:
    """Patch DVC in this process, so that it replaces dvc.lock in one step.

    DVC itself overwrites the file in place, so a kill could leave half of it.

    A dvc.lock that is not formatted as DVC formats it is still left to DVC's own writer.
    """
    Lockfile.dump_stages = _dump_stages


if __name__ == "__main__":
    write_atomically()
    dvc_params.install()
    dvc_record.install()
    if "--wait-for-lock" in sys.argv:
        # A stage takes the lock a dozen times, and DVC sleeps for a sixth of this between attempts.
        repository_lock.DEFAULT_TIMEOUT = _LOCK_SECONDS
    # In all other cases, DVC looks up other stages too.
    if "--single-item" in sys.argv and "--pull" not in sys.argv:
        Lockfile.load = partialmethod(_load_entry, sys.argv[-1])
    sys.exit(cli.main())
