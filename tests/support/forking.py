"""One fork server for tests that run stages or Ray and need no server of their own: its imports
take longer than most of them.
"""

import atexit
import os
from contextlib import ExitStack, chdir
from functools import cache
from pathlib import Path
from unittest.mock import patch

from pipelines.runtime.shortcuts.fork_server import (
    ADDRESS,
    STAGE_MODULES,
    TRAINING_MODULES,
    forked_workers,
    preload,
)

_ENVIRONMENT = {name: value for name, value in os.environ.items() if name != ADDRESS}
"""Before any test has changed it."""
_until_exit = ExitStack()
addresses = []
"""That of the server, once it runs."""


@cache
def variables():
    """The environment variables for using the server; none on systems without one."""
    with patch.dict(os.environ, _ENVIRONMENT, clear=True), chdir(Path(__file__).parents[2]):
        _until_exit.enter_context(forked_workers())
        preload([*STAGE_MODULES, *TRAINING_MODULES, "matplotlib.figure"])
        if ADDRESS in os.environ:
            addresses.append(os.environ[ADDRESS])
            atexit.register(_stop)
    return {ADDRESS: addresses[0]} if addresses else {}


def _stop():
    os.environ.update(variables())
    _until_exit.close()
