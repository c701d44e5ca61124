"""Saved results of clips survive the process that made them."""

from __future__ import annotations

from pathlib import Path

from pipelines.runtime.ray.saved_results import SavedResults


def test_only_results_of_finished_clips_are_saved(tmp_path: Path) -> None:
    saved: SavedResults[list[int]] = SavedResults(tmp_path / "work", len)
    for clip, frames in (("a/b", [1, 2]), ("c", [3]), ("d", [4])):
        assert saved.receive(clip, frames) == len(frames)
    saved.done("a/b")
    saved.drop("c")  # it failed
    resumed: SavedResults[list[int]] = SavedResults(
        tmp_path / "work", len
    )  # another process; "d" was not finished in the first
    assert [resumed.has(clip) for clip in ("a/b", "c", "d")] == [True, False, False]
    resumed.receive("d", [5])
    resumed.done("d")
    assert resumed.results(["d", "c", "a/b"]) == [[5], [1, 2]]
    assert sorted(path.suffix for path in (tmp_path / "work").iterdir()) == [".pickle"] * 2
