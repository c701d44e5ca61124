"""Stage `scratch`: placeholders for experiments without an initial checkpoint or a prior.

They exist because every `train` stage must depend on both.
"""

from __future__ import annotations

import json
from argparse import Namespace

from pipelines.params.references import NO_PRIOR, SCRATCH
from pipelines.support.disk.atomic import atomic_folder
from stages.common import begin, data, end, main


def run(arguments: Namespace) -> None:
    """Write the placeholders `data/trained/scratch` (a record only) and `data/priors/none`."""
    stage, _ = begin("scratch")
    records = {
        data("trained", SCRATCH) / "model.json": {"name": SCRATCH, "notes": [], "parts": []},
        data("priors", NO_PRIOR) / "prior.json": {"name": NO_PRIOR},
    }
    for path, record in records.items():
        with atomic_folder(path.parent) as building:
            # "model.json" is `saved_network.RECORD`. Importing that would make this stage depend on
            # more code.
            (building / path.name).write_text(json.dumps(record, indent=2, sort_keys=True) + "\n")
    end(stage)


if __name__ == "__main__":
    main(run, about="Make the placeholders for no initial checkpoint and no prior.")
