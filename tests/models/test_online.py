"""Online networks: restoring by steps equals restoring the clip, and no frame depends on a later
one.
"""

from __future__ import annotations

import numpy as np
import pytest
import torch

from models.backbones.framewise import FramewiseNetwork
from models.backbones.online import OnlineNetwork, State
from models.backbones.rdg import CHANNELS
from models.common.registry import network_class
from pipelines.clips.levels import to_frame, to_tensor
from pipelines.restoring.restore import restore
from tests.support.networks.tiny_networks import RESTORING, example, run, small

torch.set_num_threads(1)  # tiny tensors; more threads only wait for each other

ONLINE = [name for name in RESTORING if issubclass(network_class(name), OnlineNetwork)]


@pytest.mark.parametrize("name", ONLINE)
def test_a_clip_is_its_steps(name: str) -> None:
    """The state does not grow, and the network keeps nothing of an earlier clip."""
    network = small(name).float()
    assert isinstance(network, OnlineNetwork) and network.causal
    clip, *priors = (x.float() for x in example(network, 7, 9, frames=5, count=2))
    expected = run(network, [clip, *priors])
    state: State | None = None
    sizes = []
    for t in range(5):
        now = {prior: planes[:, t] for prior, planes in zip(network.priors, priors, strict=True)}
        with torch.no_grad():
            restored, state = network.step(clip[:, t], state, **now)
        assert state is not None and torch.allclose(restored, expected[:, t], atol=1e-6)
        sizes.append(sum(part.numel() for part in state))
    assert len(set(sizes)) == 1


@pytest.mark.parametrize("name", ONLINE)
def test_online_networks_ignore_later_frames_and_recurrent_ones_use_earlier(name: str) -> None:
    network = small(name)
    inputs = example(network, frames=4)
    expected = run(network, inputs)
    other = example(network, frames=4, seed=2)
    later = [
        torch.cat([one[:, :2], two[:, 2:]], dim=1) for one, two in zip(inputs, other, strict=True)
    ]
    assert torch.equal(run(network, later)[:, :2], expected[:, :2])
    earlier = [
        torch.cat([two[:, :1], one[:, 1:]], dim=1) for one, two in zip(inputs, other, strict=True)
    ]
    kept = torch.allclose(run(network, earlier)[:, 2], expected[:, 2], atol=1e-5)
    assert kept == isinstance(network, FramewiseNetwork)


@pytest.mark.parametrize("name", ["dap_64", "rdg"])
def test_a_clip_that_is_longer_than_a_pass_is_restored_as_one(name: str) -> None:
    network = small(name).float()
    generator = np.random.default_rng(0)
    frames = generator.integers(0, 256, (5, 8, 12, 3), dtype=np.uint8)
    priors = {
        name: generator.random((5, channels, 8, 12), dtype=np.float32)
        for name, channels in CHANNELS.items()
    }
    given = {name: priors[name] for name in network.priors}
    restored = list(restore(network, list(frames), window=3, overlap=1, priors=given))
    with torch.no_grad():
        whole = network(
            to_tensor(list(frames))[None],
            **{name: torch.tensor(prior)[None] for name, prior in given.items()},
        )
    for one, other in zip(restored, whole[0], strict=True):
        assert abs(one.astype(int) - to_frame(other)).max() <= 1


def test_a_mirrored_clip_brings_no_later_frames() -> None:
    """As the protocols of Vimeo-90K mirror it, the fourth of seven frames would depend on the last
    three.
    """
    network = small("dap_64").float()
    frames = list(np.random.default_rng(0).integers(0, 256, (7, 8, 12, 3), dtype=np.uint8))
    alone, mirrored = (
        list(restore(network, frames, window=7, overlap=0, mirrored=mirrored))
        for mirrored in (False, True)
    )
    assert np.array_equal(mirrored, alone)
