"""BasicVSR and SPyNet against slow reference implementations, and how networks are created."""

from __future__ import annotations

import importlib
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest
import torch
from hypothesis import given, settings
from hypothesis import strategies as st
from torch.utils.flop_counter import FlopCounterMode

import models
from models.common import registry
from models.common.resize import imresize
from models.common.warp import flow_warp
from tests.references.plain_layers import (
    State,
    as_arrays,
    convolve,
    leaky,
    plain_trunk,
    shuffle,
    stretch,
    warp,
)
from tests.support.networks.small_basicvsr import small

torch.set_num_threads(1)  # tiny tensors; more threads only wait for each other


def halve(x: np.ndarray) -> np.ndarray:
    return (x[:, ::2, ::2] + x[:, 1::2, ::2] + x[:, ::2, 1::2] + x[:, 1::2, 1::2]) / 4


def plain_flow(ref: np.ndarray, supp: np.ndarray, state: State, prefix: str) -> np.ndarray:
    height, width = ref.shape[1:]
    tall, wide = (height + 31) // 32 * 32, (width + 31) // 32 * 32
    pyramids = []
    for frame in (ref, supp):
        frame = stretch(frame, tall, wide, corners=False)
        levels = [(frame - state[f"{prefix}mean"][0]) / state[f"{prefix}std"][0]]
        for _ in range(5):
            levels.insert(0, halve(levels[0]))
        pyramids.append(levels)
    flow = np.zeros((2, tall // 32, wide // 32))
    for level, (one, other) in enumerate(zip(*pyramids, strict=True)):
        if level > 0:
            flow = 2 * stretch(flow, *one.shape[1:], corners=True)
        x = np.concatenate([one, warp(other, flow, border=True), flow])
        for layer in (0, 2, 4, 6, 8):
            x = convolve(x, state, f"{prefix}basic_module.{level}.basic_module.{layer}")
            x = np.maximum(x, 0) if layer < 8 else x
        flow = flow + x
    flow = stretch(flow, height, width, corners=False)
    return np.stack([flow[0] * width / wide, flow[1] * height / tall])


def plain_basicvsr(clip: np.ndarray, state: State, blocks: int) -> np.ndarray:
    last = len(clip) - 1
    channels = state["fusion.bias"].shape[0]
    following: dict[int, np.ndarray] = {}
    for t in range(last, -1, -1):
        feature = np.zeros((channels, *clip.shape[2:]))
        if t < last:
            feature = warp(
                following[t + 1], plain_flow(clip[t], clip[t + 1], state, "spynet."), border=False
            )
        following[t] = plain_trunk(
            np.concatenate([clip[t], feature]), state, "backward_trunk", blocks
        )
    out = []
    feature = np.zeros((channels, *clip.shape[2:]))
    for t in range(last + 1):
        if t > 0:
            feature = warp(
                feature, plain_flow(clip[t], clip[t - 1], state, "spynet."), border=False
            )
        feature = plain_trunk(np.concatenate([clip[t], feature]), state, "forward_trunk", blocks)
        x = leaky(convolve(np.concatenate([following[t], feature]), state, "fusion"))
        x = leaky(shuffle(convolve(x, state, "upconv1")))
        x = leaky(shuffle(convolve(x, state, "upconv2")))
        x = convolve(leaky(convolve(x, state, "conv_hr")), state, "conv_last")
        out.append(x + stretch(clip[t], 4 * clip.shape[2], 4 * clip.shape[3], corners=False))
    return np.stack(out)


# ---------------------------------------------------------------- SPyNet


@pytest.mark.parametrize(("height", "width"), [(32, 32), (18, 37)])
def test_spynet_is_the_plain_one(height: int, width: int) -> None:
    network = small().spynet.double()
    ref, supp = torch.rand(2, 3, height, width, dtype=torch.float64)
    with torch.no_grad():
        flow = network(ref[None], supp[None])[0].numpy()
    expected = plain_flow(ref.numpy(), supp.numpy(), as_arrays(network), "")
    assert np.abs(expected).max() > 0.05
    np.testing.assert_allclose(flow, expected, atol=1e-9)


def test_spynet_with_zero_weights_sees_no_motion() -> None:
    network = models.create("spynet")
    for parameter in network.parameters():
        parameter.data.zero_()
    assert not network(torch.rand(2, 3, 40, 50), torch.rand(2, 3, 40, 50)).any()


def test_spynet_stays_in_single_precision_under_autocast() -> None:
    network = small().spynet
    ref, supp = torch.rand(2, 1, 3, 32, 32)
    with torch.no_grad(), torch.autocast("cpu", dtype=torch.bfloat16):
        low = network(ref, supp)
    with torch.no_grad():
        assert torch.equal(low, network(ref, supp))


# ---------------------------------------------------------------- warping


@settings(max_examples=30)
@given(st.integers(-4, 4), st.integers(-4, 4), st.sampled_from(["zeros", "border"]))
def test_warp_by_whole_pixels_shifts(dx: int, dy: int, padding: str) -> None:
    x = torch.rand(2, 3, 9, 12, dtype=torch.float64)
    flow = torch.tensor([dx, dy], dtype=torch.float64).view(1, 2, 1, 1).expand(2, 2, 9, 12)
    padded = torch.nn.functional.pad(
        x, (4, 4, 4, 4), mode="replicate" if padding == "border" else "constant"
    )
    expected = padded[:, :, 4 + dy : 13 + dy, 4 + dx : 16 + dx]
    assert torch.allclose(flow_warp(x, flow, padding), expected, atol=1e-10)


@pytest.mark.parametrize("padding", ["zeros", "border"])
def test_warp_by_parts_of_pixels(padding: str) -> None:
    x, flow = (
        torch.rand(3, 7, 8, dtype=torch.float64),
        torch.randn(2, 7, 8, dtype=torch.float64) * 3,
    )
    expected = warp(x.numpy(), flow.numpy(), border=padding == "border")
    np.testing.assert_allclose(
        flow_warp(x[None], flow[None], padding)[0].numpy(), expected, atol=1e-10
    )


def test_warp_keeps_the_type_and_the_precision_of_positions() -> None:
    x = torch.arange(4096.0).repeat(1, 1, 2, 1)
    moved = flow_warp(
        x.bfloat16(),
        torch.ones(1, 2, 2, 4096).bfloat16() * torch.tensor([1.0, 0.0]).view(1, 2, 1, 1).bfloat16(),
    )
    assert moved.dtype == torch.bfloat16
    assert torch.equal(moved[..., 0, :-1], x.bfloat16()[..., 0, 1:])


# ---------------------------------------------------------------- BasicVSR


@pytest.mark.slow
@pytest.mark.parametrize("frames", [1, 2, 3])
def test_basicvsr_is_the_plain_one(frames: int) -> None:
    network = small().double()
    clip = torch.rand(1, frames, 3, 7, 10, dtype=torch.float64)
    with torch.no_grad():
        restored = network(clip)[0].numpy()
    np.testing.assert_allclose(
        restored, plain_basicvsr(clip[0].numpy(), as_arrays(network), 2), atol=1e-9
    )


@pytest.mark.parametrize(("base", "scale"), [("bilinear", 4), ("bicubic", 4)])
def test_basicvsr_adds_to_the_enlarged_frame(base: str, scale: int) -> None:
    network = small(base=base)
    network.conv_last.weight.data.zero_()
    network.conv_last.bias.data.zero_()
    clip = torch.rand(2, 2, 3, 8, 9)
    plain = torch.nn.functional.interpolate(
        clip.flatten(0, 1), scale_factor=scale, mode="bilinear"
    ).view(2, 2, 3, 32, 36)
    with torch.no_grad():
        assert torch.allclose(
            network(clip), plain if base == "bilinear" else imresize(clip, scale), atol=1e-6
        )


def test_clips_of_a_batch_do_not_see_each_other() -> None:
    network = small()
    clips = torch.rand(3, 4, 3, 16, 18)
    with torch.no_grad():
        together = network(clips)
        for index in range(3):
            assert torch.allclose(together[index], network(clips[index : index + 1])[0], atol=1e-5)


def test_flows_of_a_mirrored_clip_mirror() -> None:
    half = torch.rand(1, 3, 3, 20, 24)
    to_next, to_previous = small().flows(torch.cat([half, half.flip(1)], dim=1))
    assert torch.allclose(to_previous, to_next.flip(1), atol=1e-6)


def test_flows_do_not_depend_on_how_many_pairs_are_computed_at_once(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    network, clip = small(), torch.rand(2, 4, 3, 16, 16)
    with torch.no_grad():
        whole = network.flows(clip)
        monkeypatch.setattr("models.common.blocks.BATCH_PIXELS", 1)
        for one, other in zip(whole, network.flows(clip), strict=True):
            assert torch.allclose(one, other, atol=1e-6)


def test_flow_directions() -> None:
    """Entry t of the first flows leads from frame t to t+1, entry t of the second from t+1 to t."""
    network, clip = small(), torch.rand(1, 3, 3, 32, 32)
    to_next, to_previous = network.flows(clip)
    assert torch.allclose(to_next[:, 1], network.spynet(clip[:, 1], clip[:, 2]), atol=1e-6)
    assert torch.allclose(to_previous[:, 1], network.spynet(clip[:, 2], clip[:, 1]), atol=1e-6)


def test_every_frame_reaches_every_other_and_every_parameter_learns() -> None:
    network = small()
    clip = torch.rand(1, 4, 3, 8, 8, requires_grad=True)
    network(clip)[:, 1].square().mean().backward()
    assert clip.grad is not None and all(clip.grad[0, t].abs().sum() > 0 for t in range(4))
    assert all(parameter.grad is not None for parameter in network.parameters())


def test_residual_blocks_start_near_the_identity() -> None:
    torch.manual_seed(0)
    network = models.create("basicvsr", blocks=2)
    block = network.backward_trunk.main[2][0]
    assert block.conv1.weight.std().item() == pytest.approx(0.1 * (2 / (64 * 9)) ** 0.5, rel=0.05)
    assert not block.conv1.bias.any()


@pytest.mark.parametrize(
    ("options", "parameters"),
    [
        ({}, 6_291_311),
        ({"blocks": 20}, 4_814_191),
        ({"blocks": 3}, 2_303_087),
        ({"channels": 32, "blocks": 5}, 1_797_199),
    ],
)
def test_published_parameter_counts(options: dict[str, int], parameters: int) -> None:
    with torch.device("meta"):
        network = models.create("basicvsr", **options)
    assert sum(parameter.numel() for parameter in network.parameters()) == parameters


def test_published_cost_of_spynet() -> None:
    with torch.device("meta"):
        network = models.create("spynet")
        frame = torch.empty(1, 3, 180, 320)
    assert sum(parameter.numel() for parameter in network.parameters()) == 1_440_300
    with FlopCounterMode(display=False) as counter:
        network(frame, frame)
    assert counter.get_total_flops() / 2e9 == pytest.approx(19.65, abs=0.005)


def test_bicubic() -> None:
    network = models.create("bicubic", scale=3)
    clip = torch.rand(2, 2, 3, 6, 7)
    assert torch.equal(network(clip), imresize(clip, 3))
    assert (network.scale, network.min_frames, network.options) == (3, 1, {"scale": 3})
    assert not list(network.parameters())


# ---------------------------------------------------------------- names and options


def test_create_fills_in_the_published_options() -> None:
    with torch.device("meta"):
        network = models.create("basicvsr", blocks=1)
    assert network.name == "basicvsr" and (network.scale, network.min_frames) == (4, 1)
    assert network.options == {
        "channels": 64,
        "blocks": 1,
        "upsample_channels": 64,
        "base": "bilinear",
        "flow": "own",
        "scale": 4,
    }
    assert {"basicvsr", "bicubic", "spynet"} <= set(models.names())


def test_a_network_stands_in_the_file_of_its_name() -> None:
    for path in Path(models.__file__).parent.glob("*.py"):
        importlib.import_module("models" if path.stem == "__init__" else f"models.{path.stem}")
    assert {name: f"models.{name}" for name in models.names()} == {
        n: k.__module__ for n, k in registry._IMPORTED.items()
    }


@pytest.mark.slow
def test_a_network_is_imported_when_it_is_asked_for(tmp_path: Path) -> None:
    """Loading a checkpoint imports only its network: our files name it, and for published files the
    expected network is tried first.
    """
    models.save(models.create("spynet"), tmp_path / "ours.safetensors")
    torch.save(
        {"params": dict(models.create("edvr_m", channels=8, groups=2).state_dict())},
        tmp_path / "theirs.pth",
    )
    steps = {
        "models.names()": set(),
        "models.create('bicubic')": {"bicubic"},
        f"models.load({str(tmp_path / 'ours.safetensors')!r})": {"bicubic", "spynet"},
        f"models.load({str(tmp_path / 'theirs.pth')!r}, expect='edvr_m')": {
            "bicubic",
            "spynet",
            "edvr_m",
        },
        f"models.load({str(tmp_path / 'theirs.pth')!r})": {
            name for name in models.names() if name <= "edvr_m"
        }
        | {"spynet"},
    }
    imported = "print(*(name for name in models.names() if f'models.{name}' in sys.modules))"
    code = "\n".join(["import models, sys", *(f"{step}\n{imported}" for step in steps)])
    root = Path(models.__file__).parents[1]
    found = subprocess.run(
        [sys.executable, "-c", code], cwd=root, capture_output=True, text=True, check=True
    ).stdout
    assert [set(line.split()) for line in found.split("\n")[:-1]] == list(steps.values())


@pytest.mark.parametrize(
    ("name", "options", "message"),
    [
        ("basicvrs", {}, "did you mean 'basicvsr'"),
        ("basicvsr", {"chanels": 8}, "did you mean 'channels'"),
        ("basicvsr", {"base": "bicubik"}, "did you mean 'bicubic'"),
        ("basicvsr", {"channels": 0}, "positive integer"),
        ("basicvsr", {"blocks": 2.5}, "positive integer"),
        ("bicubic", {"scale": 0}, "positive number"),
        ("spynet", {"levels": 4}, "unknown option"),
    ],
)
def test_impossible_networks(name: str, options: dict[str, object], message: str) -> None:
    with pytest.raises(ValueError, match=message):
        models.create(name, **options)
