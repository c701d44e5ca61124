"""Stage `join`: puts two trained networks in one folder, to initialise a network from both."""

from __future__ import annotations

import json
import shutil

from pipelines.graph.kinds.join import FIRST, JOIN, SECOND
from pipelines.runtime.dvc.lineage import verify
from pipelines.support.disk.atomic import atomic_folder
from pipelines.training import saved_network
from stages.common import Job, begin, end, main


def run(job: Job) -> None:
    """Write the weights of both networks and a combined record to `data/trained/<join>`.

    The record lists the two original records under `parts`, each with the `file` of its weights.
    """
    (name,) = job.keys
    stage = begin(job)
    folders = {"first": job.path(FIRST), "second": job.path(SECOND)}
    parts = {
        f"{place}.safetensors": saved_network.read(folder) for place, folder in folders.items()
    }
    notes = []
    for part in parts.values():
        notes += [f"{part['name']}: {note}" for note in part["notes"]]
    record = {
        "name": name,
        "notes": notes,
        "parts": [{**part, "file": file} for file, part in parts.items()],
    }
    verify(stage)
    with atomic_folder(job.output) as building:
        for file, folder in zip(parts, folders.values(), strict=True):
            shutil.copyfile(folder / saved_network.WEIGHTS, building / file)
        (building / saved_network.RECORD).write_text(
            json.dumps(record, indent=2, sort_keys=True) + "\n"
        )
    end(stage)


if __name__ == "__main__":
    main(JOIN, run)
