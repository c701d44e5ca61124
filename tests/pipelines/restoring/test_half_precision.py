"""When a network restores its test clips in float16, and when it goes back to float32."""

import numpy as np
import pytest
import torch

import models
from pipelines.restoring.half_precision import HALF, HalfPrecision
from pipelines.restoring.images import NotFiniteFrame
from pipelines.restoring.speed import PLAIN, check_precision
from pipelines.support.errors import VSRError


def choice(name="basicvsr", device="cuda"):
    with torch.device("meta"):
        return HalfPrecision(models.create(name), device)


def off_by_one(percent):
    """Restores a frame of which float16 changes so many percent of the values by one level."""

    def restore(speed):
        frame = np.full(100, 7, np.uint8)
        frame[: percent * (speed is HALF)] -= 1
        yield frame

    return restore


def test_only_a_large_network_on_a_gpu_tries_it():
    assert choice().prove(off_by_one(0)) is HALF
    assert choice(device="cpu").prove(off_by_one(0)) is PLAIN
    assert choice("safmn").prove(off_by_one(0)) is PLAIN


@pytest.mark.parametrize(("percent", "speed"), [(4, HALF), (6, PLAIN)])
def test_the_first_frames_decide_for_all_clips(percent, speed):
    chosen = choice()
    assert chosen.prove(off_by_one(percent)) is speed
    assert chosen.prove(off_by_one(10 - percent)) is speed


def test_a_clip_goes_on_in_float32_after_an_overflow():
    def frames_from(speed, begin):
        for index in range(begin, 4):
            if speed is HALF and index == 2:
                raise NotFiniteFrame("frame 2")
            yield index, speed.precision

    chosen = choice()
    chosen.prove(off_by_one(0))
    assert [*chosen.frames(frames_from, 1)] == [(1, "float16"), (2, "float32"), (3, "float32")]
    assert chosen.speed is PLAIN


def test_a_cpu_refuses_float16():
    with pytest.raises(VSRError, match="float16 needs an NVIDIA GPU"):
        check_precision("float16", "cpu")
