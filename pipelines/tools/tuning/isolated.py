"""Calls a function in a process of its own, whose GPU memory is free again when it returns."""

from __future__ import annotations

import pickle
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from pipelines.support.console import logs
from pipelines.support.console.exits import translate_errors
from pipelines.support.errors import VSRError


def call[Result](function: Callable[[], Result]) -> Result:
    """Return the result of a function. Both must be picklable.

    Raises:
        VSRError: the function raised one, or its process failed.
    """
    with tempfile.TemporaryDirectory(prefix="vsr-") as folder:
        file = Path(folder, "call")
        file.write_bytes(pickle.dumps(function))
        if status := subprocess.call([sys.executable, "-P", "-m", __name__, file]):
            raise VSRError(
                f"the work on the GPU ended with status {status}: correct the error above, or set "
                "VSR_GPUS=0."
            )
        result = pickle.loads(file.read_bytes())
    if isinstance(result, VSRError):
        raise result
    return result


def _answer(file: Path) -> None:
    try:
        result = pickle.loads(file.read_bytes())()
    except VSRError as error:
        result = VSRError(str(error))
    file.write_bytes(pickle.dumps(result))


if __name__ == "__main__":
    logs.configure()
    with translate_errors():
        _answer(Path(sys.argv[1]))
