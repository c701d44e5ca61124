"""Stage `source`: records the checksum of a corpus's local footage, on which `ingest` depends."""

from __future__ import annotations

from pipelines import params
from pipelines.clips.datasets.locations import how_to_get
from pipelines.graph.kinds.preflight import SOURCE
from pipelines.graph.study import checksum_file
from pipelines.runtime.dvc import sources
from pipelines.runtime.storage import remote
from pipelines.support import settings
from pipelines.support.errors import VSRError
from stages.common import ROOT, Job, main


def run(job: Job) -> None:
    """Write the checksum of a corpus's footage to `data/sources/<corpus>.json`.

    If the footage is not on this machine, the checksum that dvc.lock recorded is used instead.
    """
    (name,) = job.keys
    loaded = job.loaded
    source = params.entry("corpus", loaded.corpora, name).source
    # `vsr repro` has already written the checksum, before it started any stage.
    if settings.REFRESHED.get() == str(ROOT) and (ROOT / checksum_file(name)).is_file():
        return
    sources.record(ROOT, loaded, [name])
    if (ROOT / source).is_dir():
        return
    if (ROOT / source).exists():
        raise VSRError(f"{source} is not a folder: give a folder of clips.")
    if not remote.recall_source(ROOT, name, source):
        raise VSRError(f"ingest@{name} needs {source}, which does not exist: {how_to_get(source)}.")


if __name__ == "__main__":
    main(SOURCE, run)
