"""Restores a finished training from DVC's cache instead of training it again.

This applies when DVC reruns the stage for a param that is not part of the run key, such as
`validate_every`.
"""

from __future__ import annotations

import json
import shutil
from pathlib import Path

from pipelines.runtime.dvc import lockfile
from pipelines.runtime.dvc.lineage import Stage
from pipelines.support.atomic import atomic_folder
from pipelines.support.errors import VSRError
from pipelines.training.saved_network import RECORD


def restore(stage: Stage, out: Path) -> bool:
    """Restore the output folder `out` from DVC's cache, and return whether that was done.

    It is restored only if dvc.lock records it with different params but the same run key. Equal
    params mean that the stage was forced or that its output is meant to be regenerated.
    """
    from dvc.repo import Repo
    from dvc_data.hashfile.hash_info import HashInfo
    from dvc_data.hashfile.tree import Tree

    try:
        entry = lockfile.read(stage.root).get(stage.name)
    except (VSRError, AttributeError, TypeError):
        # A parallel stage's DVC is rewriting dvc.lock. Training again gives the same bytes.
        return False
    if entry is None or entry.get("params") == stage.params:
        return False
    recorded_hash = (
        lockfile.by_path(entry, "outs").get(out.relative_to(stage.root).as_posix(), {}).get("md5")
    )
    with Repo(str(stage.root)) as repo:
        cache = repo.cache.local
    if not recorded_hash or not cache.exists(recorded_hash):
        return False
    files = {
        "/".join(key): Path(cache.oid_to_path(digest.value))
        for key, _, digest in Tree.load(cache, HashInfo("md5", str(recorded_hash)))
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
