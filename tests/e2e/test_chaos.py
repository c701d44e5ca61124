"""Random kills: the short form of `chaos`."""

from __future__ import annotations

import random
import time
from pathlib import Path

import pytest

from tests.support.chaos import Chaos
from tests.support.project import SCORE, TRAIN, clone, smallest


@pytest.mark.timeout(2400)
@pytest.mark.parametrize(("faults", "stages"), [(1, (SCORE,)), pytest.param(5, (TRAIN, SCORE), marks=pytest.mark.long)])
def test_what_random_kills_leave_is_what_none_leave(tmp_path: Path, faults: int, stages: tuple[str, ...]) -> None:
    """The short form trains nothing: test_repro.py kills a training."""
    chaos = Chaos(clone(tmp_path / "clone", smallest), random.Random(1), stages)
    chaos.make(faults, time.monotonic() + 300)
    assert chaos.made == 1
