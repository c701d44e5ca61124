"""Frames that are sought equal those of decoding the whole file, in every container."""

from itertools import islice

import numpy as np
import pytest

from pipelines.clips.video import seeking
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
