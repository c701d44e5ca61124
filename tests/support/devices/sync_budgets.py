"""How often the host may wait for a GPU."""

from __future__ import annotations

STEP_SYNCS = 3
"""Syncs of a training's second step: a pass is timed, and the metrics are read. Later ones have
none, see `test_fast_steps.py`.
"""
FRAME_SYNCS = 2
"""Syncs of a restored frame: it is checked and fetched."""
