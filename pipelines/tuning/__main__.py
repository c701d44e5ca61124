"""`python -m pipelines.tuning [STAGE …]`: `vsr repro` without its tables, for `vsr tune`.

It needs its own process: the workspace is fixed at import, and `vsr tune` starts before one exists.
"""

import sys

from pipelines import params
from pipelines.runtime.dvc.repro import repro
from pipelines.support import checkout, settings
from pipelines.support.cpu import all_threads
from pipelines.support.exits import translate_errors

if __name__ == "__main__":
    with translate_errors():
        checkout.use_networks(params.workspace() / checkout.NETWORKS)
        sys.exit(
            0
            if repro(
                params.workspace(), min(4, settings.WORKERS.get() or all_threads()), sys.argv[1:]
            )
            else 1
        )
