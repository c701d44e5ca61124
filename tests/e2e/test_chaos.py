"""Random kills: a few rounds of `chaos`."""

from __future__ import annotations

import random
import time
from pathlib import Path

import pytest

from tests.support.chaos import Chaos
from tests.support.project import SCORE, TRAIN, clone, smallest


@pytest.mark.timeout(2400)
@pytest.mark.long
@pytest.mark.parametrize(("faults", "stages"), [(1, (SCORE,)), (5, (TRAIN, SCORE))])
def test_random_kills_change_no_output(
    tmp_path: Path, faults: int, stages: tuple[str, ...]
) -> None:
    """In the short forms, test_repro.py kills a training, test_pool.py workers, and
    test_orchestration.py the command.
    """
    chaos = Chaos(clone(tmp_path / "clone", smallest), random.Random(1), stages)
    chaos.make(faults, time.monotonic() + 300)
    assert chaos.made == 1
