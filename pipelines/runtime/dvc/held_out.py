"""Keeps the clips that `hold_out` chose in their splits, when others are added or removed.

The choice is that of the corpus's last ingest. `splits/<corpus>.json` records it for git, so that a
clone without DVC's cache makes the same splits.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Mapping
from pathlib import Path
from typing import get_args

from pipelines.params import Footage, Split
from pipelines.runtime.dvc import lockfile
from pipelines.runtime.dvc.history import History
from pipelines.support import atomic
from pipelines.support.errors import VSRError
from pipelines.support.notes import briefly

log = logging.getLogger(__name__)


def keep_splits(
    root: Path, name: str, corpus: Footage, drawn: Mapping[str, Split], record: bool = True
) -> dict[str, Split]:
    """Return the split of each clip, and `record` those that are held out.

    `drawn` has the splits of a first ingest. They apply again if `hold_out` has changed, or if a
    split has lost all of its clips.

    Raises:
        VSRError: the record is damaged, or the remote fails.
    """
    file = root / "splits" / f"{name}.json"
    held = _recorded_splits(file, corpus) | _ingested_splits(
        root, name, corpus, pull=record and not file.is_file()
    )
    splits: dict[str, Split] = {
        clip: corpus.splits.get(clip) or held.get(clip, corpus.split) for clip in drawn
    }
    anew = not held or not set(splits.values()).issuperset(corpus.hold_out or ())
    if not record:
        return dict(drawn) if anew else splits
    if anew:
        splits = dict(drawn)
        held = {
            clip: split
            for clip, split in drawn.items()
            if split != corpus.split and clip not in corpus.splits
        }
        log.info("`hold_out` of %s chose %s; commit splits/%s.", name, briefly([*held]), file.name)
    elif gone := sorted(held.keys() - drawn.keys()):
        log.warning(
            "%s has lost the held-out clips %s; no others replace them.", name, briefly(gone)
        )
    file.parent.mkdir(exist_ok=True)
    content = {"hold_out": corpus.hold_out, "clips": held}
    atomic.write(file, f"{json.dumps(content, indent=2, sort_keys=True)}\n".encode())
    return splits


def _recorded_splits(file: Path, corpus: Footage) -> dict[str, Split]:
    try:
        record = json.loads(file.read_bytes())
        if not set(record["clips"].values()) <= set(get_args(Split)):
            raise ValueError("it names an unknown split")
        return dict(record["clips"]) if record["hold_out"] == corpus.hold_out else {}
    except FileNotFoundError:
        return {}
    except (ValueError, TypeError, KeyError, AttributeError) as error:
        raise VSRError(
            f"{file} is damaged ({error}): restore it from git, or delete it."
        ) from error


def _ingested_splits(root: Path, name: str, corpus: Footage, pull: bool) -> dict[str, Split]:
    """The clips that the same `hold_out` chose in the store of dvc.lock, with their splits."""
    entry = lockfile.read(root).get(f"ingest@{name}", {})
    for _, _, old in lockfile.values(entry):
        if old.get("hold_out") == corpus.hold_out:
            rows = History(root, pull=pull).rows(lockfile.hashes(entry, "outs")[f"data/hr/{name}"])
            return {
                clip: row["split"]
                for clip, row in (rows or {}).items()
                if row["split"] != old["split"] and clip not in old.get("splits", ())
            }
    return {}
