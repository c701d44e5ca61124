"""The forecast of a job, and progress within a pass."""

from types import SimpleNamespace

import numpy as np

from pipelines import api
from pipelines.tools.footage import estimate
from pipelines.tools.footage.frame_counter import PassProgress
from tests.support.front_door import moving, pngs, put


def test_a_long_job_is_forecast_and_its_frames_are_the_same(tmp_path, monkeypatch, capsys):
    source = put(tmp_path / "in", moving(3, 16, 24))
    api.restore_files(api.load(), source, tmp_path / "short")
    assert "Faster" not in capsys.readouterr().err
    monkeypatch.setattr(estimate, "MIN_PIXELS", 0)
    monkeypatch.setattr(estimate, "LONG_SECONDS", 0)
    api.restore_files(api.load(), source, tmp_path / "long")
    told = capsys.readouterr().err
    assert "All 3 frames take about" in told and "Faster: --weights lite_fast" in told
    assert np.array_equal(pngs(tmp_path / "short"), pngs(tmp_path / "long"))


def test_the_count_moves_within_a_pass_and_never_finishes_it(monkeypatch):
    now, counts = 0, []
    monkeypatch.setattr(
        "pipelines.tools.footage.frame_counter.time", SimpleNamespace(monotonic=lambda: now)
    )
    progress = PassProgress(SimpleNamespace(frames=counts.append), 2, total=15, window=10)
    for moment, arrived, shown in (7, 0, 3), (40, 0, 9), (40, 10, 10), (48, 0, 12), (99, 0, 14):
        now = moment
        progress._update(arrived)
        assert sum(counts) == shown
    progress._update(5)
    assert sum(counts) == 15
