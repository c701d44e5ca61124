"""One thin module per DVC stage, which dvc.yaml runs as `python -m stages.<name>`.

A stage reads its entry of params.yaml, has the code in `pipelines/` do the work, and writes its
outputs. It takes its name, options and paths from its declaration in `pipelines/graph/kinds/`.
Read `degrade.py` first, a short and typical stage. Then read `common.py`, which starts and ends
a stage. In the order of a run, the stages are:

- Checks and checksums: `preflight/`.
- Clips: `split.py` chooses held-out clips, and `ingest.py` stores the HR clips. `degrade.py` makes
  LR clips from them, and `given.py` reads those that come with a corpus.
- Priors: `masks.py`, `flows.py` and, for a user's code, `prior.py`, which share `prior_store.py`.
- Initial checkpoints: `start.py`, `join.py` and `latents.py`.
- Networks: `train.py` trains one, and `adopt.py` saves a baseline that needs no training.
  `train.py` and `start.py` run their trainings through `ray_train.py`.
- Tests: `restore.py`, `score.py` with `evaluation/`, and `measure.py`. `externals/` restores and
  measures with other tools.
- `report.py` compares all results.

Stage commands run whichever `python` the shell finds. If that interpreter lacks the project's
packages, importing this package restarts the command in the `.venv` of `make setup`, so that
`.venv/bin/dvc repro` works in any shell.
"""

from __future__ import annotations

import gc
import importlib.util
import os
import sys
import time
from pathlib import Path

STARTED = time.time()
"""The Unix time at which the stage started, before it imported any other project module."""

if importlib.util.find_spec("cv2") is None:
    _python = Path(__file__).resolve().parent.parent / ".venv" / "bin" / "python"
    if not _python.exists() or Path(sys.executable) == _python:
        sys.exit(
            "error: this Python lacks the project's packages: run `make setup`, then `source "
            ".venv/bin/activate`."
        )
    os.execv(_python, [str(_python), *sys.orig_argv[1:]])

# Python is about to import a stage: report import errors like any other error of a stage.
if sys.argv[0] == "-m":
    from pipelines.support.console.exits import set_hooks

    set_hooks()
    # Disabled until `common.main`: imports leave little garbage, and collecting it takes a fifth of
    # their time.
    gc.disable()
