"""Stage `code`: writes the fingerprints through which all other stages depend on their code."""

from __future__ import annotations

import os

from pipelines.graph.kinds.preflight import CODE
from pipelines.runtime import experiments
from pipelines.runtime.dependencies import fingerprints, snapshots
from pipelines.runtime.dvc import cells_file, releases
from pipelines.runtime.storage import user_files
from pipelines.support.checkout import CELLS
from pipelines.support.errors import VSRError
from stages.common import ROOT, Job, main


def run(job: Job) -> None:
    """Write the fingerprints of the source code to `data/code`."""
    # This stage runs first, so it reports errors in params.yaml before DVC fails on them.
    loaded = job.loaded
    releases.check_migrated(ROOT)
    if cells_file.refresh(ROOT, loaded):
        raise VSRError(
            f"{CELLS} has only now been updated from params.yaml, as this `dvc` is not the one "
            "installed with vsr: run the same command again."
        )
    experiments.prepare(ROOT, os.environ)
    fingerprints.write(ROOT)
    user_files.check(ROOT, [ROOT / fingerprints.FOLDER])  # DVC would record and push them
    snapshots.keep_all(ROOT)


if __name__ == "__main__":
    main(CODE, run)
