"""Videos that are interrupted while they are remade, or do not become what they should."""

from __future__ import annotations

import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from fractions import Fraction
from pathlib import Path

import av
import numpy as np
import pytest

from pipelines.clips import video
from pipelines.clips.video import frame_cache, remux
from pipelines.support.errors import VSRError
from tests.support.films import remade


def test_a_video_that_differs_from_its_source_is_removed_and_its_parts_stay(
    recording: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The comparison reads the file itself; here the times of its frames are wrong."""
    monkeypatch.setattr(remux, "timescale", lambda info: 24 * 512 + 60)
    real = remux._join
    monkeypatch.setattr(
        remux,
        "_join",
        lambda parts, path, made: real(
            parts, path, made.__class__(**{**made.__dict__, "info": faster(made.info)})
        ),
    )
    with pytest.raises(
        VSRError,
        match=r"out\.mp4 would differ from its source in more than its size \(.*a frame is .* ms from its time",
    ):
        remade(recording, tmp_path / "out.mp4")
    assert [path.name for path in tmp_path.iterdir()] == [".out.mp4.parts"]
    monkeypatch.undo()
    monkeypatch.setattr(video, "decode", None)  # no frame is restored again
    remade(recording, tmp_path / "out.mp4")
    assert [path.name for path in tmp_path.iterdir()] == ["out.mp4"]


def test_unsupported_tracks_are_reported_before_the_work(
    recording: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        remux, "_add_tracks", lambda stream, target, planned: shutil.copy(stream, target)
    )
    monkeypatch.setattr(video, "decode", None)
    with pytest.raises(VSRError, match="the audio is .*, not .*'aac'"):
        remade(recording, tmp_path / "out.mp4")
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("count", [23, 25])
def test_a_wrong_number_of_frames(recording: Path, tmp_path: Path, count: int) -> None:
    info = video.probe(recording)
    plan = video.plan(
        recording, info, tmp_path / "out.mp4", video.coding(tmp_path / "out.mp4", info), (64, 96)
    )
    for _ in range(2):
        with pytest.raises(VSRError, match=f"{count} frames were restored, not 24"):
            video.remake(
                plan,
                tmp_path / "out.mp4",
                lambda first: [np.zeros((64, 96, 3), np.uint8)] * (count - first),
            )
    assert not list(tmp_path.iterdir())


def faster(info: video.VideoInfo) -> video.VideoInfo:
    return info.__class__(**{**info.__dict__, "fps": info.fps * Fraction(101, 100)})


@pytest.mark.slow
@pytest.mark.sampled(2)
@pytest.mark.parametrize(("slow", "resumed"), [(99.0, [0, 7, 14]), (-1.0, [3, 10, 20])])
def test_an_interrupted_video_resumes(
    recording: Path,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    slow: float,
    resumed: list[int],
) -> None:
    """After the last part of seven frames, or after the last frame if frames take long."""
    monkeypatch.setattr(remux, "PART", 7)
    monkeypatch.setattr(frame_cache, "SLOW", slow)
    target = tmp_path / "out.mp4"
    remade(recording, tmp_path / "undisturbed.mp4")
    info = video.probe(recording)
    plan = video.plan(recording, info, target, video.coding(target, info), (128, 192))
    asked: list[int] = []

    def until(stop: int) -> Callable[[int], Iterator[np.ndarray]]:
        def frames(first: int) -> Iterator[np.ndarray]:
            asked.append(first)
            for index, frame in enumerate(video.decode(recording, info)):
                if index == stop:
                    raise KeyboardInterrupt
                if index >= first:
                    yield frame.repeat(2, 0).repeat(2, 1)

        return frames

    for stop in (3, 10, 20):
        with pytest.raises(KeyboardInterrupt):
            video.remake(plan, target, until(stop), "network")
        assert [path.name for path in tmp_path.glob(".*")] == (
            [".out.mp4.parts"] if resumed[0] or stop > 7 else []
        )
        assert not target.exists() and not list(tmp_path.glob(".*.parts/partial*"))
    video.remake(plan, target, until(99), "network")
    assert asked == [0, *resumed]
    assert target.read_bytes() == (tmp_path / "undisturbed.mp4").read_bytes()
    assert not list(tmp_path.glob(".*"))
    with pytest.raises(KeyboardInterrupt):
        video.remake(plan, tmp_path / "b.mp4", until(10), "network")
    video.remake(plan, tmp_path / "b.mp4", until(99), "another network")
    assert asked[-1] == 0  # nothing of the other network's is taken


@pytest.mark.slow
@pytest.mark.parametrize("damage", ["empty", "cut", "zeros"])
def test_a_part_that_a_crash_damaged_is_made_again(
    recording: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, damage: str
) -> None:
    def interrupt(kept: frame_cache.KeptFrames, end: int) -> None:
        if end == 24:
            raise KeyboardInterrupt

    monkeypatch.setattr(remux, "PART", 12)
    remade(recording, tmp_path / "undisturbed.mp4")
    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(frame_cache.KeptFrames, "discard", interrupt)
        remade(recording, tmp_path / "out.mp4")
    part = tmp_path / ".out.mp4.parts" / "000001.mkv"
    with av.open(part) as file:
        packet = max([*map(bytes, file.demux())][6:], key=len)
    before, after = part.read_bytes().split(packet)
    part.write_bytes(
        {
            "empty": b"",
            "cut": before,
            "zeros": before + packet[:5].ljust(len(packet), b"\0") + after,
        }[damage]
    )
    remade(recording, tmp_path / "out.mp4")
    assert (tmp_path / "out.mp4").read_bytes() == (tmp_path / "undisturbed.mp4").read_bytes()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("number", "part", "left"),
    [
        (signal.SIGHUP, 99, []),
        (signal.SIGTERM, 99, []),
        (signal.SIGINT, 7, ["", "000000.mkv", "made.json"]),
    ],
)
def test_signals_leave_finished_parts_alone(
    recording: Path, tmp_path: Path, number: signal.Signals, part: int, left: list[str]
) -> None:
    """Even if the encoder is still busy with them, and the whole process group gets the signal, as
    by Ctrl-C.
    """
    program = (
        "import os, sys\nfrom pathlib import Path\nfrom pipelines.clips import video\nfrom pipelines.support.console.exits import translate_errors\n"
        "from pipelines.clips.video import remux\n"
        "source, target, remux.PART = Path(sys.argv[1]), Path(sys.argv[2]), int(sys.argv[4])\n"
        "with translate_errors():\n info = video.probe(source)\n"
        " plan = video.plan(source, info, target, video.coding(target, info), (64, 96))\n"
        " def frames(first):\n  for i, frame in enumerate(video.decode(source, info)):\n"
        "   if i == 9: os.killpg(0, int(sys.argv[3]))\n   yield frame\n"
        " video.remake(plan, target, frames)\n"
    )
    words = [
        sys.executable,
        "-c",
        program,
        recording,
        tmp_path / "out.mp4",
        str(int(number)),
        str(part),
    ]
    done = subprocess.run(words, capture_output=True, start_new_session=True)
    assert done.returncode == 128 + number, done.stderr.decode()
    assert sorted(tmp_path.rglob("*")) == [tmp_path / ".out.mp4.parts" / name for name in left]
