"""Only a video that is really divided among splits takes a network's rank."""

import json

import pytest

from pipelines.evaluation import leaks
from tests.pipelines.report.test_lineup import experiment, score, written


@pytest.mark.parametrize(
    ("held_out", "videos", "competes"),
    [
        ("cat@000000", ["cat@000000", "cup@000000"], True),
        ("cat@000000", ["cat@000000", "cat"], True),
        ("cat@000000", ["cup@000000"], True),  # it has been deleted since
        ("cat@000040", ["cat"], False),
        ("cat@000000@000040", ["cat@000000"], False),
    ],
)
def test_the_name_of_a_video_changes_no_rank(tmp_path, held_out, videos, competes):
    params = written(tmp_path, {"one": experiment()})
    (cell,) = score(tmp_path, params, {"one": 1})
    record = {"clips": {held_out: cell.split}, "videos": [{"name": name} for name in videos]}
    (tmp_path / "splits").mkdir()
    (tmp_path / "splits/parallax.json").write_text(json.dumps(record))
    assert leaks.marked([cell], params, tmp_path)[0].competes == competes
