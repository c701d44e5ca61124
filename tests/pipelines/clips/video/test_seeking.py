"""Frames that are sought equal those of decoding the whole file, in every container."""

import random
from itertools import islice

import av
import numpy as np
import pytest

from pipelines.clips import video
from pipelines.clips.video import seeking
from pipelines.support.errors import VSRError
from tests.support import films
from tests.support.shots import film, shot

H264 = ("-c:v", "libx264", "-pix_fmt", "yuv420p", "-g", 12, "-bf", 3)
OPEN_HEVC = ("-c:v", "libx265", "-pix_fmt", "yuv420p", "-x265-params", "keyint=12:log-level=0")
FILES = {
    "closed.mp4": H264,
    "open.mp4": (*H264, "-x264-params", "open-gop=1"),
    "open.mkv": OPEN_HEVC,
    "hevc.mov": OPEN_HEVC,
    "camcorder.ts": H264,
    "mpeg2.ts": ("-c:v", "mpeg2video", "-g", 12, "-bf", 2),
    "dvd.mpg": ("-c:v", "mpeg2video", "-g", 12, "-bf", 2),
    "web.webm": ("-c:v", "libvpx-vp9", "-g", 12, "-cpu-used", 8, "-pix_fmt", "yuv420p"),
    "old.avi": ("-c:v", "mpeg4", "-g", 12, "-bf", 2),
}


def decoded(path, stamp, count=None):
    with seeking.open_at(path, stamp) as (_, frames):
        return [(frame.pts, frame.to_ndarray(format="gray")) for frame in islice(frames, count)]


@pytest.mark.parametrize("name", FILES)
def test_any_frame_is_found_again(name, tmp_path):
    path = film(tmp_path / name, shot(0, 60), *FILES[name])
    whole = decoded(path, None)
    stretches, has_stamps = seeking.stretches(path, 20)
    assert sum(stretch.frames for stretch in stretches) == len(whole) == 60
    assert (len(stretches) > 1) == has_stamps
    assert has_stamps or name.endswith((".avi", ".mpg"))
    for index in (0, 5, 11, 12, 13, 23, 24, 35, 58) if has_stamps else ():
        found = decoded(path, whole[index][0], 2)
        for (stamp, frame), (expected_stamp, expected) in zip(found, whole[index:], strict=False):
            assert stamp == expected_stamp
            np.testing.assert_array_equal(frame, expected)


X264 = "libx264 -x264-params keyint={gop}:bframes={b}:ref={refs}:scenecut=0:b-adapt={adapt}"
X265 = "libx265 -preset superfast -x265-params log-level=0:pools=none:keyint={gop}:bframes={b}"
ENCODERS = {
    "H.264": (X264, "mp4 mkv ts flv"),
    "H.264, open": (f"{X264}:open-gop=1", "mp4 mkv ts mov"),
    "H.264, Blu-ray": (f"{X264}:open-gop=1:bluray-compat=1:slices=2", "m2ts mkv"),
    "H.264, interlaced": (f"{X264}:open-gop=1:interlaced=1", "ts mp4"),
    "H.264, intra refresh": (f"{X264}:intra-refresh=1", "mp4 mkv ts"),
    "HEVC": (f"{X265}:open-gop=0:radl=0", "mp4 mkv ts"),
    "HEVC, open": (f"{X265}:open-gop=1", "mov mkv ts"),
    "MPEG-2": ("mpeg2video -g {gop} -bf {b}", "ts mkv mov"),
    "MPEG-4": ("mpeg4 -g {gop} -bf {b}", "mp4 mkv"),
    "VP8": ("libvpx -g {gop} -cpu-used 8 -auto-alt-ref 1", "webm"),
    "VP9": ("libvpx-vp9 -g {gop} -cpu-used 8 -deadline realtime", "webm mp4"),
    "AV1": ("libaom-av1 -g {gop} -cpu-used 8 -usage realtime", "mkv mp4"),
    "WMV": ("wmv2 -g {gop}", "wmv"),
    "FFV1": ("ffv1 -g {gop}", "mkv"),
}
"""ffmpeg's options for each encoder, and containers for it."""
SIZE = 64, 96


def ffmpegs_lumas(path):
    raw = films.run(
        "-i", path, "-vf", "extractplanes=y", "-fps_mode", "passthrough", "-f", "rawvideo", "-"
    )
    return np.frombuffer(raw.stdout, np.uint8).reshape(-1, *SIZE)


@pytest.mark.parametrize(
    "seed", [0, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(1, 6))]
)
@pytest.mark.parametrize("encoder", ENCODERS)
def test_seeking_gives_ffmpegs_frames(encoder, seed, tmp_path):
    draw = random.Random(f"{encoder} {seed}")
    options, containers = ENCODERS[encoder]
    options = options.format(
        gop=draw.choice([7, 12, 25, 140]),
        b=draw.choice([1, 2, 3, 5]),
        refs=draw.choice([1, 3, 6]),
        adapt=draw.choice([0, 1]),
    )
    path = tmp_path / f"film.{draw.choice(containers.split())}"
    # At one frame per second, the film is longer than any search for a keyframe goes back.
    source = films.picture(1, seeking._STEPS_BACK[-1] + 52)
    moving = "scroll=h=0.02,noise=alls=6:allf=t,format=yuv420p"
    films.run(*source, "-vf", moving, "-threads", 1, "-c:v", *options.split(), path)
    expected = ffmpegs_lumas(path)
    stamps = [stamp for stamp, _ in decoded(path, None)]
    stretches, has_stamps = seeking.stretches(path, 1)
    assert has_stamps and len(stamps) == len(expected)
    keyframes = [stamps.index(stretch.start) for stretch in stretches[1:]]
    for index in *keyframes[-3:], *draw.sample(range(len(stamps)), 6):
        with seeking.open_at(path, stamps[index]) as (_, frames):
            found = [frame.to_ndarray()[: SIZE[0]] for frame in islice(frames, 20)]
        np.testing.assert_array_equal(found, expected[index : index + 20], f"{options}: {index}")


@pytest.mark.parametrize("suffix", ["mkv", "mp4", "ts"])
@pytest.mark.parametrize("before_keyframe", [[], ["-copyinkf"]])
def test_a_part_that_was_copied_out_of_open_gops_is_read(before_keyframe, suffix, tmp_path):
    options = *H264, "-x264-params", "open-gop=1:repeat-headers=1"
    whole = film(tmp_path / "whole.mkv", shot(0, 60, SIZE), *options)
    part = tmp_path / f"part.{suffix}"
    films.run("-i", whole, "-ss", 0.7, "-c", "copy", *before_keyframe, part)
    found = [frame.to_ndarray()[: SIZE[0]] for frame in frames_of(part)]
    assert len(found) == video.probe(part).frames >= 30
    np.testing.assert_array_equal(found, ffmpegs_lumas(part))


def frames_of(path, stamp=None):
    with seeking.open_at(path, stamp) as (_, frames):
        return list(frames)


def test_damage_is_found_after_seeking_into_an_open_gop(tmp_path):
    path = film(tmp_path / "a.mp4", shot(0, 60), *FILES["open.mp4"])
    with av.open(path) as file:
        keyframes = [(p.pts, p.pos, p.size) for p in file.demux(video=0) if p.is_keyframe]
    _, position, size = keyframes[2]
    data = bytearray(path.read_bytes())
    data[position + size // 2 : position + size] = b"\xff" * (size - size // 2)
    path.write_bytes(data)
    for stamp, _, _ in keyframes[:3]:
        with pytest.raises(VSRError, match=r"a\.mp4 is damaged"):
            frames_of(path, stamp)
    assert len(frames_of(path, keyframes[3][0])) == 24


def test_frames_are_found_behind_one_whose_time_is_wrong(tmp_path):
    late = r"setts=pts=if(eq(N\,2)\,PTS+9000\,PTS)"
    path = film(tmp_path / "a.mkv", shot(0, 8), "-c:v", "libx264", "-bf", 0, "-bsf:v", late)
    whole = decoded(path, None)
    assert whole[2][0] > whole[-1][0]
    np.testing.assert_array_equal(decoded(path, whole[5][0], 1)[0][1], whole[5][1])
