"""Converts the dvc.lock entries of releases whose stages depended on folders of footage."""

from __future__ import annotations

from pathlib import Path

from pipelines.graph.kinds.preflight import SOURCE
from pipelines.graph.study import checksum_file
from pipelines.params import Params
from pipelines.runtime.dvc import lockfile, sources
from pipelines.runtime.dvc.lockfile import Entries
from pipelines.support.disk import digests


def convert(entries: Entries, root: Path, loaded: Params) -> list[str]:
    """Make the entries depend on checksum files instead, in place, and write these files.

    A file gets the hash that DVC recorded for the folder, so the footage need not be present.

    Returns:
        The `source` stages of the ingested corpora, which have yet to run.
    """
    stages = []
    for name, source in sources.local(root, loaded).items():
        file = checksum_file(name).as_posix()
        for group in ("given", "ingest"):
            deps = entries.get(f"{group}@{name}", {}).get("deps", [])
            for index, dep in enumerate(deps):
                if Path(dep["path"]) == Path(source):
                    data = sources.content(dep["md5"])
                    sources.write(root, name, data)
                    deps[index] = lockfile.item(file, digests.md5(data))
        if file in lockfile.by_path(entries.get(f"ingest@{name}", {}), "deps"):
            stages.append(f"{SOURCE.name}@{name}")
    return stages
