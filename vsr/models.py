"""The project's package `models`, under a name that a user's own `models` cannot hide."""

import sys
from typing import TYPE_CHECKING

from vsr._private import import_own

if TYPE_CHECKING:
    from models import *  # noqa: F403
else:
    sys.modules[__name__] = import_own("models")
