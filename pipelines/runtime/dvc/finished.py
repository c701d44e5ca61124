"""Takes a finished training back from DVC's cache when DVC runs its stage again for a key that is no part of the run key."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

from pipelines.runtime.dvc.lineage import Stage
from pipelines.runtime.migration import lockfile
from pipelines.support.atomic import atomic_folder
from pipelines.support.errors import VSRError
from pipelines.training.saved_network import RECORD


def restore(stage: Stage, out: Path) -> bool:
    """Restore the folder `out` as dvc.lock records it, if other params made it under the same run key; returns whether it did.

    With equal params it does not: the stage was forced, or its output is to be made again.
    """
    from dvc.repo import Repo
    from dvc_data.hashfile.hash_info import HashInfo
    from dvc_data.hashfile.tree import Tree

    try:
        entry = lockfile.read(stage.root).get(stage.name)
    except (
        VSRError,
        AttributeError,
        TypeError,
    ):  # the DVC of a parallel stage is rewriting the file; training gives the same bytes
        return False
    if entry is None or entry.get("params") == stage.params:
        return False
    recorded = (
        lockfile.by_path(entry, "outs").get(out.relative_to(stage.root).as_posix(), {}).get("md5")
    )
    with Repo(str(stage.root)) as repo:
        cache = repo.cache.local
    if not recorded or not cache.exists(recorded):
        return False
    files = {
        "/".join(key): Path(cache.oid_to_path(digest.value))
        for key, _, digest in Tree.load(cache, HashInfo("md5", str(recorded)))
    }
    if (
        not all(file.is_file() for file in files.values())
        or json.loads(files[RECORD].read_text()).get("run_key") != stage.run_key
    ):
        return False
    with atomic_folder(out) as building:
        for name, file in files.items():
            shutil.copyfile(file, building / name)
    return True
