"""Networks for video super-resolution, in PyTorch.

To add a network, add one file to this package that registers it under the file's name. The file is
imported when the network is requested.
"""

from __future__ import annotations

from models.checkpoints import load, save
from models.common.registry import Network, create, names, register

__all__ = ["Network", "create", "load", "names", "register", "save"]
