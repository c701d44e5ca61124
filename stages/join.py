"""Stage `join`: puts two trained networks in one folder, to initialise a network from both."""

from __future__ import annotations

import json
import shutil
from argparse import Namespace

from pipelines import params
from pipelines.runtime.dvc.lineage import verify
from pipelines.support.disk.atomic import atomic_folder
from pipelines.training import saved_network
from stages.common import begin, data, end, main


def run(arguments: Namespace) -> None:
    """Write the weights of both networks and a combined record to `data/trained/<join>`.

    The record lists the two original records under `parts`, each with the `file` of its weights.
    """
    name = arguments.join
    stage, loaded = begin(f"join@{name}")
    join = params.entry("join", loaded.joins, name)
    folders = {"first": data("trained", join.first), "second": data("trained", join.second)}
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
    with atomic_folder(data("trained", name)) as building:
        for file, folder in zip(parts, folders.values(), strict=True):
            shutil.copyfile(folder / saved_network.WEIGHTS, building / file)
        (building / saved_network.RECORD).write_text(
            json.dumps(record, indent=2, sort_keys=True) + "\n"
        )
    end(stage)


if __name__ == "__main__":
    main(run, "join", about="Join two trained networks to start from both.")
