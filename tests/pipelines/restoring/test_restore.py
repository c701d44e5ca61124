"""Restoring in passes, with mirrored clips, at any size and with priors."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import numpy as np
import pytest
import torch
from hypothesis import given, settings
from hypothesis import strategies as st
from torch import Tensor

import models
from models import Network
from models.common.resize import imresize_to
from pipelines.clips.levels import to_frame, to_tensor
from pipelines.restoring.passes import windows
from pipelines.restoring.restore import restore
from pipelines.support.errors import VSRError
from tests.support.networks.spies import Spy, noise, small

torch.set_num_threads(1)  # tiny tensors; more threads only wait for each other


def numbered(count: int, height: int = 2, width: int = 3) -> Iterator[np.ndarray]:
    """Frames whose pixels are their index."""
    for index in range(count):
        yield np.full((height, width, 3), index, np.uint8)


# ---------------------------------------------------------------- windows


class CrossFade(Network):
    """Interpolates linearly in time, so the frames of `numbered` give their own times."""

    min_frames = 2

    def forward(self, clip):
        size = self.output_frames(clip.shape[1]), *clip.shape[-2:]
        dense = torch.nn.functional.interpolate(
            clip.transpose(1, 2), size, mode="trilinear", align_corners=True
        )
        return dense.transpose(1, 2)


@pytest.mark.parametrize("time_scale", [2, 3, 4, 8])
def test_passes_give_every_interpolated_frame_once(time_scale):
    network = CrossFade()
    network.time_scale = time_scale
    frames = (time_scale * frame for frame in numbered(9))
    restored = restore(network, frames, window=4, overlap=1)
    assert [int(frame[0, 0, 0]) for frame in restored] == list(range(8 * time_scale + 1))


@pytest.mark.slow
@settings(max_examples=150)
@given(st.integers(1, 60), st.integers(1, 12), st.integers(0, 5))
def test_every_frame_is_restored_once_in_a_full_pass(count: int, window: int, overlap: int) -> None:
    if window <= 2 * overlap:
        window += 2 * overlap
    network = Spy()
    restored = list(restore(network, numbered(count), window=window, overlap=overlap))
    assert [int(frame[0, 0, 0]) for frame in restored] == list(range(count))
    assert all(len(frames) == min(window, count) for frames in network.passes)
    assert all(frames == list(range(frames[0], frames[-1] + 1)) for frames in network.passes)


@settings(max_examples=150)
@given(st.integers(1, 60), st.integers(1, 12), st.integers(0, 5))
def test_frames_at_inner_edges_are_dropped(count: int, window: int, overlap: int) -> None:
    window += 2 * overlap
    given_ = []
    for clip, first, last in windows(numbered(count), window, overlap):
        begin = int(clip[0][0, 0, 0])
        assert first >= overlap or begin == 0
        assert len(clip) - last >= overlap or begin + len(clip) == count
        given_ += range(begin + first, begin + last)
    assert given_ == list(range(count))


def test_no_more_frames_are_read_than_the_passes_need() -> None:
    read = 0

    def counted() -> Iterator[np.ndarray]:
        nonlocal read
        for frame in numbered(200):
            read += 1
            yield frame

    for given_, _ in enumerate(restore(Spy(), counted(), window=10, overlap=2)):
        assert read <= min(200, given_ + 10 + 10)


def test_a_clip_that_fits_is_restored_in_one_pass() -> None:
    network, clip = small(), noise(0, 5, 8, 10)
    with torch.no_grad():
        whole = network(to_tensor(clip)[None])[0]
    for window in (5, 6, 50):
        restored = list(restore(network, clip, window=window, overlap=2))
        assert all(
            np.array_equal(one, to_frame(other)) for one, other in zip(restored, whole, strict=True)
        )


def test_independent_frames_are_restored_one_by_one() -> None:
    network = Spy()
    network.lookahead = 0
    assert len(list(restore(network, numbered(9), window=5, overlap=1))) == 9
    assert network.passes == [[frame] for frame in range(9)]


def test_a_recurrent_network_is_restored_pass_by_pass() -> None:
    network, clip = small(), noise(1, 9, 8, 10)
    restored = list(restore(network, clip, window=5, overlap=1))
    # passes: frames 0-4 give 0-3, frames 3-7 give 4-6, frames 4-8 give 7-8
    for start, first, last in ((0, 0, 4), (3, 4, 7), (4, 7, 9)):
        part = list(restore(network, clip[start : start + 5], window=5, overlap=0))
        assert all(
            np.array_equal(restored[index], part[index - start]) for index in range(first, last)
        )


def test_quantisation_clips_and_rounds() -> None:
    values = (
        torch.tensor([-0.2, 0.0, 0.4999 / 255, 0.5001 / 255, 254.6 / 255, 1.0, 1.7])
        .view(1, 1, 7)
        .expand(3, 1, 7)
    )
    assert to_frame(values)[0, :, 0].tolist() == [0, 0, 0, 1, 255, 255, 255]


class Faulty(Spy):
    """Outputs one non-finite value, in the frame of that brightness."""

    def __init__(self, frame: int, value: float) -> None:
        super().__init__()
        self.frame, self.value = frame, value

    def forward(self, clip: Tensor) -> Tensor:
        restored = super().forward(clip)
        restored[:, [number == self.frame for number in self.passes[-1]], 1, 0, 2] = self.value
        return restored


@pytest.mark.parametrize("value", [float("nan"), float("inf"), -float("inf")])
def test_non_finite_values_are_an_error(value: float) -> None:
    restored = restore(Faulty(7, value), numbered(9), window=5, overlap=1)
    with pytest.raises(VSRError, match="^restored frame 7 has values that are not finite numbers"):
        for given_, _ in enumerate(restored):
            assert given_ < 7


def test_inference_mode_does_not_leak() -> None:
    for _ in restore(Spy(), numbered(2), window=2, overlap=0):
        assert not torch.is_inference_mode_enabled()


@pytest.mark.parametrize(
    ("frames", "window", "overlap", "needed", "message"),
    [
        (3, 4, 2, 1, "a window of at least 5"),
        (3, 4, -1, 1, "overlap of at least 0"),
        (3, 2, 0, 3, "a window of at least 3"),
        (2, 5, 0, 3, "has 2 frames but spy needs 3"),
        (0, 5, 0, 1, "has no frames"),
    ],
)
def test_clips_that_cannot_be_restored(
    frames: int, window: int, overlap: int, needed: int, message: str
) -> None:
    with pytest.raises(VSRError, match=message):
        list(restore(Spy(needed), numbered(frames), window=window, overlap=overlap))


def test_frames_that_cannot_be_restored() -> None:
    with pytest.raises(VSRError, match="frame 1 is 4x4 but the ones before are 4x6"):
        list(
            restore(
                Spy(),
                [np.zeros((6, 4, 3), np.uint8), np.zeros((4, 4, 3), np.uint8)],
                window=4,
                overlap=0,
            )
        )
    with pytest.raises(VSRError, match="frame 0 is float32"):
        list(restore(Spy(), [np.zeros((6, 4, 3), np.float32)], window=4, overlap=0))


# ---------------------------------------------------------------- mirrored, any size, priors


def test_a_mirrored_clip_is_the_mean_of_both_directions() -> None:
    """BasicVSR's protocol for Vimeo-90K: 2T frames in one pass, and the mean of the two results for
    each.
    """
    network, clip = small(), noise(2, 5, 8, 10)
    x = to_tensor(clip)[None]
    with torch.no_grad():
        both = network(torch.cat([x, x.flip(1)], dim=1))[0]
        alone = network(x)[0]
    found = list(restore(network, clip, window=5, overlap=0, mirrored=True))
    for t, frame in enumerate(found):
        assert np.array_equal(frame, to_frame((both[t] + both[9 - t]) / 2))
    assert any(
        not np.array_equal(frame, to_frame(other))
        for frame, other in zip(found, alone, strict=True)
    )


def test_a_mirrored_clip_runs_forwards_and_backwards() -> None:
    network = Spy(min_frames=7)
    found = list(restore(network, numbered(6), window=8, overlap=1, mirrored=True))
    assert network.passes == [[0, 1, 2, 3, 4, 5, 5, 4, 3, 2, 1, 0]]  # long enough as it is shown
    assert [int(frame[0, 0, 0]) for frame in found] == list(range(6))
    network = Spy()
    found = list(restore(network, numbered(6), window=4, overlap=1, mirrored=True))
    assert network.passes == [[0, 1, 2, 3, 3, 2, 1, 0], [2, 3, 4, 5, 5, 4, 3, 2]]
    assert [int(frame[0, 0, 0]) for frame in found] == list(range(6))


class Middle(Spy):
    """Restores the middle of three frames."""

    window = min_frames = 3

    def __init__(self) -> None:
        super().__init__(3)

    def forward(self, clip: Tensor) -> Tensor:
        return super().forward(clip)[:, 1]


def test_windows_are_not_mirrored() -> None:
    passes = []
    for mirrored in (False, True):
        network = Middle()
        found = list(restore(network, numbered(4), window=4, overlap=0, mirrored=mirrored))
        assert [int(frame[0, 0, 0]) for frame in found] == list(range(4))
        passes.append(network.passes)
    assert passes[0] == passes[1] == [[2, 0, 1], [0, 1, 2], [1, 2, 3], [2, 3, 1]]


@pytest.mark.parametrize("size", [(15, 20), (14, 31), (96, 132)])
def test_any_size(size: tuple[int, int]) -> None:
    clip = noise(3, 3, 8, 11)
    found = list(restore(models.create("bicubic"), clip, window=2, overlap=0, size=size))
    assert all(
        (one == to_frame(imresize_to(to_tensor([lr])[0], size))).all()
        for one, lr in zip(found, clip, strict=True)
    )
    torch.manual_seed(0)
    network = models.create("basicvsr_liif", channels=4, blocks=1, hidden=8)
    with torch.no_grad():
        whole = network(to_tensor(clip)[None], size=size)[0]
    found = list(restore(network, clip, window=3, overlap=0, size=size))
    assert all(
        np.array_equal(one, to_frame(other)) for one, other in zip(found, whole, strict=True)
    )
    with pytest.raises(VSRError, match="basicvsr restores only at scale 4"):
        list(restore(small(), clip, window=3, overlap=0, size=size))


class Guided(Network):
    """Repeats pixels. Checks that the masks are those of its frames, whose bits they encode."""

    name = "guided"
    scale = 2
    priors = ("masks",)

    def __init__(self, window: int | None = None) -> None:
        super().__init__()
        self.window = window
        self.min_frames = window or 1
        self.passes = 0

    def forward(self, clip: Tensor, *, masks: Tensor) -> Tensor:
        self.passes += 1
        count, frames, _, height, width = clip.shape
        assert masks.shape == (count, frames, 8, height, width) and masks.dtype == clip.dtype
        bits = 2.0 ** torch.arange(8)
        assert torch.equal((masks * bits.view(8, 1, 1)).sum(2), (255 * clip[:, :, 0]).round())
        restored = clip.repeat_interleave(2, -1).repeat_interleave(2, -2)
        return restored if self.window is None else restored[:, self.window // 2]


def bits_of(frames: list[np.ndarray], kind: type = np.bool_) -> Iterator[np.ndarray]:
    for frame in frames:
        yield np.stack([(frame[..., 0] >> bit) & 1 for bit in range(8)]).astype(kind)


@pytest.mark.parametrize("kind", [np.bool_, np.uint8])
@pytest.mark.parametrize("window", [None, 3])
@pytest.mark.parametrize(
    "how",
    [
        {"window": 20},
        {"window": 5},
        {"window": 6, "tile": 8, "tile_overlap": 1},
        {"window": 4, "mirrored": True},
    ],
)
def test_priors_stay_with_their_frames(how: dict[str, Any], window: int | None, kind: type) -> None:
    clip, network = noise(4, 9, 12, 18), Guided(window)
    found = list(restore(network, clip, overlap=1, priors={"masks": bits_of(clip, kind)}, **how))
    assert all((one[::2, ::2] == frame).all() for one, frame in zip(found, clip, strict=True))
    assert network.passes >= 1


def test_priors_that_do_not_fit() -> None:
    clip = noise(5, 3, 8, 8)
    for network, priors, told in (
        (Guided(), {}, "guided needs masks but got no priors"),
        (Guided(), {"flow": bits_of(clip)}, "guided needs masks but got flow"),
        (Spy(), {"masks": bits_of(clip)}, "spy needs no priors but got masks"),
        (Guided(), {"masks": bits_of(clip[:2])}, "the priors end after 2 frames"),
        (Guided(), {"masks": bits_of([*clip, clip[0]])}, "the clip ends after 3 frames"),
        (
            Guided(),
            {"masks": bits_of([frame[1:] for frame in clip])},
            r"frame 0 is 8x8 but its prior is bool of shape \(8, 7, 8\)",
        ),
        (
            Guided(),
            {"masks": (bits.astype(float) for bits in bits_of(clip))},
            "its prior is float64",
        ),
    ):
        with pytest.raises(VSRError, match=told):
            list(restore(network, clip, window=9, overlap=0, priors=priors))
