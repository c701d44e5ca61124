"""Networks that restore chunk after chunk, and frames that leave a pass as they are made."""

import numpy as np
import pytest
import torch

from pipelines.clips.levels import to_frame, to_tensor
from pipelines.restoring.live import lookahead
from pipelines.restoring.passes import steps
from pipelines.restoring.restore import restore
from pipelines.restoring.runners import can_stream
from tests.support.front_door import moving
from tests.support.networks.chunked import Summing
from tests.support.networks.tiny_networks import RESTORING, case, example, run, small


def test_chunks_cover_every_frame_once_and_restart_on_the_period():
    rng = np.random.default_rng(0)
    for length, period, warm_up, chunk, ahead in rng.integers(
        1, [30, 12, 5, 6, 4], (200, 5)
    ).tolist():
        restored = []
        for frames, first, last in steps(range(length), period, warm_up, chunk, ahead):
            start = frames[first]
            assert frames == list(range(start - first, min(start + last - first + ahead, length)))
            assert first == (min(warm_up, start) if start % period == 0 else 0)
            assert last - first <= chunk and start // period == frames[last - 1] // period
            restored += frames[first:last]
        assert restored == list(range(length))


@pytest.mark.parametrize("length", [1, 3, 4, 11])
def test_a_clip_of_any_length_is_restored_as_in_one_call(length):
    network, clip = Summing(), moving(length, 4, 8)
    whole = [*map(to_frame, network(to_tensor(clip)[None])[0])]
    assert np.array_equal(list(restore(network, clip, window=5, overlap=1)), whole)


def test_no_more_frames_are_read_than_the_lookahead():
    network, read = Summing(), []
    frames = (read.append(frame) or frame for frame in moving(20, 4, 8))
    waited = [
        len(read) - 1 - t for t, _ in enumerate(restore(network, frames, window=9, overlap=1))
    ]
    assert max(waited) == network.lookahead == lookahead(network, 9, 1).window - 1 == 3


def test_a_resumed_run_gives_the_same_frames():
    clip, options = moving(17, 4, 8), {"window": 7, "overlap": 2, "restarts": True}
    whole = list(restore(Summing(), clip, **options))
    assert not np.array_equal(whole, list(restore(Summing(), clip, window=7, overlap=2)))
    for begin in (1, 7, 8, 15):
        assert np.array_equal(list(restore(Summing(), clip, begin=begin, **options)), whole[begin:])


@pytest.mark.parametrize("name", [*map(case, RESTORING)])
def test_streamed_frames_are_those_of_a_call(name):
    network = small(name)
    if not can_stream(network):
        assert not name.startswith(("basicvsr", "lite_video"))
        pytest.skip(f"{name} does not stream")
    inputs = example(network)
    with torch.no_grad():
        frames = list(
            network.stream(inputs[0], **dict(zip(network.priors, inputs[1:], strict=True)))
        )
    assert torch.allclose(torch.stack(frames, dim=1), run(network, inputs), atol=1e-5)


def test_a_subclass_that_changes_forward_is_not_streamed():
    class Darker(Summing):
        def forward(self, clip):
            return super().forward(clip) / 2

    assert can_stream(Summing()) and not can_stream(Darker())
