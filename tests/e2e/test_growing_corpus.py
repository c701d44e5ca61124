"""A corpus of excerpts through the front door, while it grows and whatever its files are."""

import csv
import os

import numpy as np
import pytest

from pipelines.clips.export import exported_name
from pipelines.clips.store import Store
from pipelines.runtime.reuse import held_out
from tests.e2e.test_footage import run
from tests.support import films
from tests.support.project import workspace
from tests.support.shots import film, shot

pytestmark = pytest.mark.slow

PARAMS = """version: 3
corpora:
  own: {kind: videos, source: ../videos, split: train, hold_out: {validation: 1, test: 1},
        excerpts: {frames: 5, per_video: 4}}
degradations: [bi_x4]
baselines: {bicubic: {method: bicubic, profile: published}}
tests:
  corpora:
    own: {split: test, passes: {window: 8, overlap: 2}, protocols: [y], metrics: [psnr]}
  degradations: [bi_x4]
"""


@pytest.fixture
def root(tmp_path):
    return workspace(tmp_path / "study", {"params.yaml": PARAMS}).root


def repro(root, *targets):
    return run(root, "vsr", "repro", *targets, VSR_IN_PROCESS="1")


def texture(seed, frames=8, size=(64, 96)):
    """A pan over random blocks, which resembles that of no other seed."""
    height, width = size
    cells = np.random.default_rng(seed).integers(
        40, 220, (height // 8, (width + frames) // 8 + 1, 3)
    )
    scene = cells.repeat(8, 0).repeat(8, 1).astype(np.uint8)
    return [scene[:, left : left + width] for left in range(frames)]


def test_whole_videos_are_held_out_once_there_are_enough_and_under_any_name(root):
    videos = root.parent / "videos"
    film(videos / "first.mp4", shot(0))
    assert "first is divided by time" in repro(root, "split@own")
    for number in 1, 2, 3:
        film(videos / f"later{number}.mp4", shot(number, 12))
    repro(root, "split@own")
    held = held_out.read(root, "own")[0].clips
    assert len(held) == 2 and all(name.startswith("later") and "@" not in name for name in held)
    for name in held:
        (videos / f"{name}.mp4").rename(videos / f"a_{name}.mp4")
    repro(root, "split@own")
    assert held_out.read(root, "own")[0].clips == {f"a_{name}": held[name] for name in held}


def test_no_file_stops_a_corpus(root):
    videos = root.parent / "videos"
    names = [
        "100%d",
        "-i",
        "a:b",
        "a\nb",
        "[x]*?",
        "${a}",
        "it's \"",
        "猫 🐈",
        "a@000000",
        "a",
        "1e3",
    ]
    names += ["a\\b", " ", "a,b", "é" * 125]
    for seed, name in enumerate(names):
        film(videos / "new.mp4", texture(seed)).rename(videos / f"{name}.mp4")
    film(
        videos / "matrix.mkv",
        texture(20),
        "-pix_fmt",
        "yuv420p",
        "-bsf:v",
        "h264_metadata=matrix_coefficients=10",
    )
    open_gops = "-pix_fmt", "yuv420p", "-preset", "veryfast", "-x264-params", "open-gop=1:keyint=50"
    film(videos / "open.mp4", texture(21, 800), *open_gops)
    tracks = "split[a][main];[a]scale=48:32[preview]"
    maps = "-map", "[preview]", "-map", "[main]", "-disposition:0", 0, "-disposition:1", "default"
    film(videos / "tracks.mp4", texture(22), "-filter_complex", tracks, *maps)
    film(videos / "one_frame.mp4", texture(23, 1))
    film(videos / os.fsdecode(b"caf\xe9.mp4"), texture(24))
    films.run("-f", "lavfi", "-i", "sine=d=0.2", videos / "audio.mp4")
    (videos / "empty.mkv").touch()
    (videos / "script.ts").write_text("export const a = 1;\n" * 100)

    said = repro(root, "ingest@own")
    for name in "one_frame.mp4", "audio.mp4", "empty.mkv", "script.ts":
        assert f"{name} gives no excerpt" in said
    assert "names that are not UTF-8" in said and "a part of it is left out" not in said
    clips = Store(root / "data/hr/own").clips
    stored = {clip.attributes.parameters["video"] for clip in clips.values()}
    assert stored == {*names, "matrix", "open", "tracks"}
    assert {clip.attributes.width for clip in clips.values()} == {96}

    run(root, "vsr", "export", "data/hr/own", "../out")
    with (root.parent / "out/splits.csv").open(encoding="utf-8", newline="") as file:
        exported = {row["clip"]: row["split"] for row in csv.DictReader(file)}
    assert exported == {exported_name(name): clip.attributes.split for name, clip in clips.items()}
    for folder in exported:
        films.run("-i", root.parent / "out" / folder / "%08d.png", "-f", "null", "-")
