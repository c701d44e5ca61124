"""The version guard of all code that uses a private part of PyTorch."""

from __future__ import annotations

import torch

NEWEST = (2, 16)
"""The last release of PyTorch whose private parts may be used."""

KNOWN = tuple(map(int, torch.__version__.split(".")[:2])) <= NEWEST
"""If False, each use takes its fallback on the public API."""
