"""How often the host may wait for a GPU."""

from __future__ import annotations

STEP_SYNCS = 4
"""Syncs of a learner's step: its loss and gradient are checked and logged. Each further value that
is logged takes one more.
"""
FRAME_SYNCS = 2
"""Syncs of a restored frame: it is checked and fetched."""
