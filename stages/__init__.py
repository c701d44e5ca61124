"""One thin module per DVC stage.

The commands of the stages call `python`, whichever the shell finds. If that one lacks the project's packages, it hands over to the environment of
`make setup`, so that `.venv/bin/dvc repro` works in any shell.
"""

from __future__ import annotations

import gc
import importlib.util
import os
import sys
import time
from pathlib import Path

STARTED = time.time()
"""The time in seconds since the epoch before any other module of the project was imported."""

if importlib.util.find_spec("cv2") is None:
    _python = Path(__file__).resolve().parent.parent / ".venv" / "bin" / "python"
    if not _python.exists() or Path(sys.executable) == _python:
        sys.exit(
            "error: this Python lacks the project's packages: run `make setup`, then `source .venv/bin/activate`."
        )
    os.execv(_python, [str(_python), *sys.orig_argv[1:]])

if (
    sys.argv[0] == "-m"
):  # Python is about to import the stage: report errors of its imports as a stage does
    from pipelines.support.exits import set_hooks

    set_hooks()
    gc.disable()  # until `common.main`: imports leave little garbage, and looking for it takes a fifth of their time

import pipelines  # noqa: E402, F401 - its `moved.py` finds the former names of stages
