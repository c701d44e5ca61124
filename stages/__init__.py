"""One thin module per DVC stage.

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

import pipelines  # noqa: E402, F401 - its `moved.py` finds the former names of stages
