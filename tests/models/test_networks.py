"""Properties that every registered restoration network must have. A new network adds its tiny
options to `TINY`.
"""

from __future__ import annotations

import copy
import inspect
from collections.abc import Callable
from pathlib import Path

import pytest
import torch
from torch import Tensor
from torch.nn import functional as F

import models
from models import Network
from models.backbones.basicvsr import BasicVSRFeatures
from models.backbones.dap import DAP
from models.backbones.edvr import EDVR
from models.backbones.framewise import FramewiseNetwork
from models.backbones.recurrent import RecurrentFeatures, RecurrentNetwork
from models.common.blocks import SubPixelNetwork
from models.common.deform import SecondOrderDeformAlignment
from models.common.registry import network_class
from models.common.resize import imresize_to
from models.common.threads import limit_threads
from models.common.warp import flow_warp
from models.common.window import neighbours
from models.realbasicvsr import RealBasicVSR
from models.seem import SEEM
from pipelines.priors.kinds import KINDS
from pipelines.restoring.cost import ShapesOnly, cost
from pipelines.training.learners import Learner
from pipelines.training.optimisation.groups import groups
from tests.support.checkpoint_files import same
from tests.support.moving import training
from tests.support.networks.tiny_networks import (
    RESTORING,
    TINY,
    Options,
    call,
    each,
    example,
    run,
    small,
)

torch.set_num_threads(1)  # tiny tensors; more threads only wait for each other
pytestmark = pytest.mark.usefixtures("narrow_flow_network")

CONTINUOUS: Options = {"points": "square", "gate": False, "gps": False, "range_filter": "none"}
"""Options of DCGU without discrete choices, which rounding errors could change."""
SAMPLING = ("sdatc_lite", "star_lite")
"""Recurrent networks whose noise differs from pixel to pixel and from frame to frame."""


def of_kind(*kinds: type, but: tuple[str, ...] = ()) -> list[str]:
    return [
        name
        for name in RESTORING
        if issubclass(network_class(name), kinds) and not name.endswith(but)
    ]


def continuous(name: str, **options: object) -> Network:
    return small(name, **({**CONTINUOUS, **options} if name.endswith("dcgu") else {}))


def expected_shape(network: Network, clip: Tensor) -> tuple[int, ...]:
    size = tuple(round(network.scale * side) for side in clip.shape[-2:])
    return (
        len(clip),
        *(() if network.window else [network.output_frames(clip.shape[1])]),
        3,
        *size,
    )


# ---------------------------------------------------------------- what a network says of itself


def test_tiny_options_are_those_of_registered_networks() -> None:
    assert set(TINY) == set(RESTORING), (
        "TINY must name every network that restores clips, and no other"
    )


@each(RESTORING)
def test_sizes(name: str) -> None:
    """The output size follows from `scale` and `window`, whatever the sides are multiples of."""
    network = small(name).float()
    inputs = example(network, 7, 9, count=2)
    restored = run(network, inputs)
    assert (
        restored.shape == expected_shape(network, inputs[0]) and restored.dtype == inputs[0].dtype
    )
    assert restored.isfinite().all()


@each(RESTORING)
def test_the_call_is_what_attributes_say(name: str) -> None:
    known = network_class(name)
    assert set(known.priors) <= set(KINDS)
    _, clip, *keywords = inspect.signature(known.forward).parameters.values()
    if name == "cascade":  # it passes on the priors of the networks inside it
        assert keywords.pop().kind == inspect.Parameter.VAR_KEYWORD
    positional = [keyword.name for keyword in keywords if keyword.kind != keyword.KEYWORD_ONLY]
    assert clip.name == "clip" and set(positional) <= {"size", "masks"}  # as in the first release
    flow = ["flow"] * (issubclass(known, RecurrentFeatures) or name == "cascade")
    others = ["size"] * known.any_scale + ["kept"] * known.skips
    assert sorted(keyword.name for keyword in keywords) == sorted([*known.priors, *flow, *others])
    network = small(name).float()
    inputs = example(network)
    if not known.any_scale:
        with pytest.raises(TypeError, match="size"):
            run(network, inputs, size=(20, 30))
        return
    assert torch.equal(
        run(network, inputs),
        run(network, inputs, size=(round(network.scale * 8), round(network.scale * 12))),
    )
    assert run(network, inputs, size=(19, 30)).shape == (*inputs[0].shape[:3], 19, 30)


@pytest.mark.slow
@each([name for name in RESTORING if network_class(name).skips])
def test_some_frames_of_a_clip(name: str) -> None:
    """They are the same as when all are restored, whatever the number of threads."""
    network = small(name)
    inputs = example(network, frames=6)
    whole = run(network, inputs)
    for kept, threads in (range(2, 5), 2), (range(1), 1), (range(5, 6), 2), (range(6), 1):
        with torch.inference_mode(), limit_threads(threads):
            some = call(network, inputs, kept=kept)
        assert torch.allclose(some, whole[:, kept.start : kept.stop], rtol=0, atol=1e-12)


@each(RESTORING)
def test_the_shortest_clip(name: str) -> None:
    network = small(name).float()
    clip, *priors = example(network, frames=1)
    assert clip.shape[1] == network.min_frames
    restored = run(network, [clip, *priors])
    assert restored.shape == expected_shape(network, clip) and restored.isfinite().all()
    if network.min_frames > 1:
        with pytest.raises(
            ValueError,
            match=rf"^{name} restores .* {network.min_frames}.* but got {network.min_frames - 1}: give",
        ):
            run(network, [clip[:, 1:], *(prior[:, 1:] for prior in priors)])


@each(RESTORING)
def test_impossible_options(name: str) -> None:
    with torch.device("meta"):
        with pytest.raises(ValueError, match=f"unknown option of {name} 'nonsense'"):
            models.create(name, nonsense=1)
        for option, parameter in inspect.signature(network_class(name)).parameters.items():
            wrong = {bool: ["yes"], int: [0, -1, 2.5], str: ["nonsense"]}.get(
                type(parameter.default), []
            )
            for value in wrong if name != "bicubic" else [0, -1]:
                with pytest.raises(ValueError, match=f"{option}|'{value}'"):
                    models.create(name, **{**TINY[name], option: value})


@pytest.mark.slow
@each(RESTORING)
def test_operations_can_be_counted_without_computing(name: str) -> None:
    with torch.device("meta"):
        network = models.create(name, **TINY[name])
        inputs = [x.float() for x in example(network, 12, 16)]
    with ShapesOnly():
        assert run(network, inputs).shape == expected_shape(network, inputs[0])
    found = cost(network, 12, 16, frames=max(3, network.min_frames))
    assert found["parameters"] == sum(parameter.numel() for parameter in network.parameters())
    assert 0 <= found["gmacs_without_deform"] <= found["gmacs"] and (
        found["gmacs"] > 0 or name in ("bicubic", "cascade")
    )


@each(RESTORING)
def test_saved_it_comes_back(name: str, tmp_path: Path) -> None:
    network = small(name).float()
    models.save(network, tmp_path / "model.safetensors")
    loaded = models.load(tmp_path / "model.safetensors", expect=name)
    assert (
        (loaded.name, loaded.options) == (name, network.options)
        and same(network, loaded)
        and not loaded.training
    )
    inputs = [x.float() for x in example(network)]
    assert torch.equal(run(loaded, inputs), run(network, inputs))


# ---------------------------------------------------------------- clips that do not see each other, and precision


@each(RESTORING)
def test_clips_of_a_batch_do_not_see_each_other(name: str) -> None:
    network = small(name).float()
    inputs = [x.float() for x in example(network, 9, 10, count=2)]
    together = run(network, inputs)
    for index in range(2):
        assert torch.allclose(
            together[index], run(network, [x[index : index + 1] for x in inputs])[0], atol=1e-4
        )


@each(RESTORING)
def test_clips_of_one_network_do_not_see_those_before(name: str) -> None:
    network = small(name).float()  # equal to the bit in any precision
    inputs, before = (
        [x.float() for x in each] for each in (example(network), example(network, 9, 8, seed=2))
    )
    expected = run(network, inputs)
    run(network, before)
    assert torch.equal(run(network, inputs), expected)


@each(RESTORING)
def test_single_precision_is_enough(name: str) -> None:
    network = continuous(name)
    inputs = example(network)
    exact = run(network, inputs)
    single = run(network.float(), [x.float() for x in inputs])
    # These solve for flow between random frames.
    rounding = 1e-3 if name in ("dap_lite", "lite_fast_v2", "lite_video_v2") else 1e-5
    assert single.dtype == torch.float32 and torch.allclose(
        single.double(), exact, atol=rounding * float(exact.abs().max())
    )


@each(RESTORING)
def test_half_precision_keeps_to_the_picture(name: str) -> None:
    network = continuous(name).float()
    inputs = [x.float() for x in example(network)]
    exact = run(network, inputs)
    with torch.autocast("cpu", dtype=torch.bfloat16):
        rough = run(network, inputs).float()
    assert (rough - exact).abs().mean() < 0.05 * exact.std()


@pytest.mark.gpu
@pytest.mark.skipif(not torch.cuda.is_available(), reason="needs a CUDA device")
@each(RESTORING)
def test_the_gpu_gives_what_the_cpu_does(name: str) -> None:
    network = small(name)
    inputs = example(network, 22, 30, count=2)
    expected = run(network, inputs)
    found = run(network.cuda(), [x.cuda() for x in inputs])
    assert torch.allclose(found.cpu(), expected, atol=1e-8)


# ---------------------------------------------------------------- flow that is given


RECURRENT_NAMES = [name for name in RESTORING if issubclass(network_class(name), RecurrentFeatures)]


def cleaned(network: Network, clip: Tensor) -> Tensor:
    """The frames that a network restores: after cleaning, if it has a cleaning module."""
    with torch.no_grad():
        return network.clean(clip) if isinstance(network, RealBasicVSR) else clip


def flow_prior(network: Network, clip: Tensor) -> Tensor:
    """The flow that a network estimates itself, in the form of a prior. Flow that leaves the clip
    is filled with arbitrary values.
    """
    with torch.no_grad():
        to_next, to_previous = network.flows(cleaned(network, clip))
    outside = torch.full_like(clip[:, :1, :2], 3.0)
    return torch.cat(
        [torch.cat([to_next, outside], dim=1), torch.cat([-outside, to_previous], dim=1)], dim=2
    )


@each(RECURRENT_NAMES)
def test_its_own_flow_given_restores_the_same_frames(name: str) -> None:
    own = small(name).float()
    inputs = example(own)
    expected = run(own, inputs)
    with pytest.raises(
        ValueError,
        match=f"^{name} estimates its own flow: omit `flow`, or create .* with flow='given'",
    ):
        run(own, inputs, flow=inputs[0])
    given = models.create(name, **TINY[name] | {"flow": "given"}).eval()
    state = {key: value for key, value in own.state_dict().items() if not key.startswith("spynet.")}
    given.load_state_dict(state)
    assert (
        given.priors == (*network_class(name).priors, "flow")
        and network_class(name).priors == own.priors
    )
    flow = flow_prior(own, inputs[0])
    assert torch.equal(run(given, [*inputs, flow]), expected)
    assert not torch.equal(run(given, [*inputs, 0 * flow]), expected)
    for wrong in (flow[:, :, :2], flow[..., 1:]):
        with pytest.raises(
            ValueError,
            match=f"^the prior 'flow' of {name} has shape .* and does not match the clip: give shape",
        ):
            run(given, [*inputs, wrong])
    with pytest.raises(ValueError, match=f"^{name} needs the prior 'flow': pass it by keyword"):
        given(inputs[0], **dict(zip(own.priors, inputs[1:], strict=True)))


@pytest.mark.slow
@each(RECURRENT_NAMES)
def test_flow_by_dense_inverse_search_is_like_flow_given(name: str) -> None:
    searching = models.create(name, **TINY[name] | {"flow": "dis"}).eval()
    inputs = example(searching)
    assert searching.priors == network_class(name).priors
    given = models.create(name, **TINY[name] | {"flow": "given"}).eval()
    given.load_state_dict(searching.state_dict())
    expected = run(searching, inputs)
    assert torch.equal(run(given, [*inputs, flow_prior(searching, inputs[0])]), expected)
    assert torch.equal(run(copy.deepcopy(searching), inputs), expected)
    assert cost(searching.float(), 12, 16, frames=3) == cost(given.float(), 12, 16, frames=3)


def test_given_flow_is_mirrored_with_the_frames() -> None:
    """IconVSR pads frames to multiples of 4 by reflection, which also reflects the motion."""
    network = small("iconvsr", flow="given")
    clip, flow = example(network, 8, 12)
    rows, columns = [0, 1, 2, 3, 4, 5, 4, 3], [*range(10), 8, 7]
    signs = torch.ones(4, 8, 12, dtype=torch.float64)
    signs[0::2, :, 10:], signs[1::2, 6:] = -1, -1
    whole = [x[..., :6, :10][..., rows, :][..., columns] for x in (clip, flow)]
    cut = run(network, [clip[..., :6, :10], flow[..., :6, :10]])
    assert torch.equal(cut, run(network, [whole[0], whole[1] * signs])[..., :24, :40])


@each(RECURRENT_NAMES)
def test_a_network_without_its_own_flow_is_saved_and_counted(name: str, tmp_path: Path) -> None:
    network = small(name, flow="given").float()
    models.save(network, tmp_path / "model.safetensors")
    loaded = models.load(tmp_path / "model.safetensors", expect=name)
    assert loaded.priors == network.priors and same(network, loaded)
    own, flow = (
        sum(p.numel() for p in each.parameters())
        for each in (small(name, flow="own"), models.create("spynet"))
    )
    assert cost(network, 12, 16, frames=3)["parameters"] == own - flow


# ---------------------------------------------------------------- learning


@each(of_kind(RecurrentNetwork, DAP))
def test_learning_in_batches_restores_as_frame_by_frame(name: str) -> None:
    network = small(name)
    clip, *priors = inputs = example(network, count=2)
    expected = run(network, inputs)
    restored = network.train().learn(clip, **dict(zip(network.priors, priors, strict=True)))[
        "restored"
    ]
    assert restored.requires_grad and torch.allclose(restored, expected, rtol=0, atol=1e-12)


@each([name for name in RESTORING if name != "bicubic"])
def test_every_frame_counts_and_every_parameter_is_used(name: str) -> None:
    network = small(name).float().train()
    if network.needs_weights:
        recipe = training(groups=[])
        Learner("restorer", network, recipe, groups(network, recipe)).enable_gradients(0)
    clip, *priors = example(network)
    clip.requires_grad_()
    restored = call(network, [clip, *priors])
    # The last frame of a network that sees none ahead, else one in the middle.
    t = clip.shape[1] - 1 if network.causal else 1
    (restored if network.window else restored[:, t]).square().mean().backward()
    assert clip.grad is not None
    seen, alone = clip.grad[0].flatten(1).any(1).tolist(), isinstance(network, FramewiseNetwork)
    assert seen == [index == t or not alone for index in range(len(seen))]
    learning = {
        key: parameter.grad
        for key, parameter in network.named_parameters()
        if parameter.requires_grad
    }
    assert not [
        key
        for key, gradient in learning.items()
        if gradient is None or not gradient.isfinite().all()
    ]


@pytest.mark.parametrize("base", ["bilinear", "bicubic"])
@each(
    name
    for name in RESTORING
    if name not in ("bicubic", "resized")
    and "lite" not in name  # these add their estimate of the luma too
    and network_class(name).time_scale == 1
    and not network_class(name).needs_truth
)
def test_the_last_layer_makes_what_is_added_to_the_base(name: str, base: str) -> None:
    network = small(name, base=base)
    for parameter in network.last.parameters():
        parameter.data.zero_()
    inputs = example(network)
    clip = (
        inputs[0][:, network.window // 2]
        if network.window
        else cleaned(network, inputs[0]).flatten(0, 1)
    )
    plain = (
        F.interpolate(clip, scale_factor=4, mode="bilinear")
        if base == "bilinear"
        else imresize_to(clip, (32, 48))
    )
    assert torch.allclose(
        run(network, inputs), plain.view(expected_shape(network, inputs[0])), atol=1e-10
    )


def test_gradients_of_warping() -> None:
    """At sub-pixel positions inside and outside the frame; at whole pixels the gradient is not
    defined.
    """
    torch.manual_seed(0)
    x = torch.rand(2, 2, 4, 5, dtype=torch.float64, requires_grad=True)
    flow = (
        torch.randint(-3, 4, (2, 2, 4, 5)) + torch.rand(2, 2, 4, 5, dtype=torch.float64) * 0.8 + 0.1
    )
    flow.requires_grad_()
    assert torch.autograd.gradcheck(lambda x, flow: flow_warp(x, flow), (x, flow))
    assert torch.autograd.gradcheck(lambda x, flow: flow_warp(x, flow, padding="border"), (x, flow))


# ---------------------------------------------------------------- space


def exchange(values: Tensor, order: list[int], dim: int = 0) -> None:
    values.copy_(values.index_select(dim, torch.tensor(order)))


@torch.no_grad()
def transpose(network: Network) -> None:
    """Parameters that treat rows as the original parameters treat columns."""
    # Samples of deformable convolutions: places in the kernel, row by row, and of each how far down
    # and along.
    places = [0, 3, 6, 1, 4, 7, 2, 5, 8]
    for key, value in network.named_parameters():
        layer = key.rpartition(".")[0]
        if layer.startswith(
            "profile"
        ):  # of slices through time, along rows and along columns by the same kernels
            continue
        if value.ndim == 4:
            value.copy_(value.transpose(2, 3).clone())
        if (
            network.name == "temporal_profile" and key == "fuse.weight"
        ):  # sees frames, then rows, then columns
            around, rows, columns = value.chunk(3, dim=1)
            value.copy_(torch.cat([around, columns, rows], dim=1))
        if layer in ("upconv1", "upconv2"):  # two rows of two columns
            exchange(
                value,
                [
                    4 * channel + place
                    for channel in range(len(value) // 4)
                    for place in (0, 2, 1, 3)
                ],
            )
        elif layer.endswith(("conv_offset", "conv_offset.6")):
            groups = len(value) // 27
            moves = [
                18 * group + 2 * place + axis
                for group in range(groups)
                for place in places
                for axis in (1, 0)
            ]
            exchange(
                value,
                moves
                + [18 * groups + 9 * group + place for group in range(groups) for place in places],
            )
        elif key.endswith("conv_offset.0.weight"):  # sees two flows last
            exchange(
                value,
                [
                    *range(value.shape[1] - 4),
                    *(value.shape[1] - 4 + channel for channel in (1, 0, 3, 2)),
                ],
                dim=1,
            )
        elif layer.startswith("spynet") and key.endswith("basic_module.0.weight"):  # sees flow last
            exchange(value, [*range(6), 7, 6], dim=1)
        elif layer.startswith("spynet") and layer.endswith("basic_module.8"):
            exchange(value, [1, 0])


@each(of_kind(SubPixelNetwork))
def test_rows_are_treated_like_columns(name: str) -> None:
    """A network with transposed kernels restores the transposed clip, including flow, deformable
    convolutions and masks.
    """
    network = small(name)
    inputs = example(network, 10, 13)
    turned = [x.transpose(-1, -2) for x in inputs]
    expected = run(network, inputs)
    assert not torch.allclose(run(network, turned).transpose(-1, -2), expected, atol=1e-3)
    transpose(network)
    assert torch.allclose(run(network, turned).transpose(-1, -2), expected, atol=1e-9)
    if network.priors:  # which have to be turned with their frames
        still = [turned[0], *(F.pad(x, (0, 0, 0, 3))[..., :10] for x in inputs[1:])]
        assert not torch.allclose(run(network, still).transpose(-1, -2), expected, atol=1e-3)


@pytest.mark.slow
@pytest.mark.parametrize("axis", [-1, -2])
@each(of_kind(RecurrentFeatures, EDVR, but=("dcgu", "dcgu_lite", *SAMPLING)))
def test_a_shifted_input_gives_a_shifted_output(name: str, axis: int) -> None:
    """Shifting a scene by four pixels shifts the restored scene. Four pixels are one pixel on
    EDVR's coarsest level. Borders are left out, where flow differs. DCGU is left out, because it
    has a grid of patches and searches the whole frame.
    """
    network, pixels, reach, seen = small(name).float(), 4, 112, 24
    if isinstance(network, RecurrentFeatures):
        for parameter in network.spynet.parameters():
            parameter.data.zero_()
        network.spynet.basic_module[-1].basic_module[-1].bias.data.copy_(torch.tensor([2, -1]))
    for module in network.modules():
        if isinstance(module, SecondOrderDeformAlignment):
            module.max_residual = (
                1.0  # what is further than ten pixels from the flow would need larger frames
            )
        if isinstance(module, SEEM):  # pays attention to the mean of the frame
            module.fc_up.weight.data.zero_()
    length = 2 * reach + seen
    scene = [x.float().transpose(axis, -2) for x in example(network, length + pixels, 12, frames=3)]
    here, there = (
        run(network, [x.narrow(axis, first, length) for x in scene]) for first in (0, pixels)
    )
    here, there = (
        here.narrow(axis, 4 * (reach + pixels), 4 * (seen - pixels)),
        there.narrow(axis, 4 * reach, 4 * (seen - pixels)),
    )
    rounding = (
        1e-3 if "lite" in name else 1e-5
    )  # it warps a thousand HR pixels, whose positions are float32
    assert torch.allclose(here, there, atol=rounding) and not torch.allclose(
        here, here.roll(4, axis), atol=1e-2
    )


# ---------------------------------------------------------------- time


def whole_clip(network: Network, inputs: list[Tensor]) -> Tensor:
    """All restored frames of a clip, (T, 3, H, W), also for networks that restore the centre of a
    window.
    """
    if network.window is None:
        return run(network, inputs)[0]
    around = [neighbours(t, network.window, inputs[0].shape[1]) for t in range(inputs[0].shape[1])]
    return torch.cat([run(network, [x[:, window] for x in inputs]) for window in around])


@pytest.mark.slow
@each(name for name in RESTORING if name != "lite_video_v2")  # its chunks are in test_lite.py
def test_frames_depend_on_those_ahead_as_far_as_lookahead_says(name: str) -> None:
    network, t = small(name).float(), 3  # equal to the bit in any precision
    examples = (example(network, seed=seed) for seed in range(3))
    clip, *priors = (torch.cat(parts, dim=1).float() for parts in zip(*examples, strict=True))
    assert network.causal == (network.lookahead == 0) and clip.shape[1] >= 9
    last = clip.shape[1] - 1 if network.lookahead is None else t + network.lookahead
    made = slice(
        network.time_scale * t, network.time_scale * (t + 1)
    )  # the frame, and those made after it
    expected = whole_clip(network, [clip, *priors])[made]
    changed = clip.clone()
    changed[:, last] = 1 - clip[:, last]
    assert not torch.equal(whole_clip(network, [changed, *priors])[made], expected)
    changed = clip.clone()
    changed[:, last + 1 :] = 1 - clip[:, last + 1 :]
    assert torch.equal(whole_clip(network, [changed, *priors])[made], expected)


@torch.no_grad()
def reverse(network: Network) -> None:
    """Parameters that treat the future as the original parameters treat the past."""
    state = {key: value.clone() for key, value in network.state_dict().items()}
    other = {"backward": "forward", "forward": "backward"}
    for key, value in network.state_dict().items():
        direction = next((word for word in other if word in key), None)
        if direction:
            value.copy_(state[key.replace(direction, other[direction])])
        elif isinstance(network, EDVR) and key in (
            "fusion.feat_fusion.weight",
            "fusion.spatial_attn1.weight",
        ):
            value.copy_(state[key].unflatten(1, (network.window, -1)).flip(1).flatten(1, 2))
        elif isinstance(network, BasicVSRFeatures) and key == "fusion.weight":
            value.copy_(state[key].roll(network.channels, dims=1))


@each(of_kind(BasicVSRFeatures, EDVR, but=("dcgu",)))
def test_the_future_is_treated_like_the_past(name: str) -> None:
    """Only for methods with this symmetry: IconVSR's second branch sees the first, BasicVSR++ has
    coupled branches, and DCGU only looks back.
    """
    network = small(name)
    inputs = example(network)
    backwards = [x.flip(1) for x in inputs]
    flip: Callable[[Tensor], Tensor] = (lambda x: x) if network.window else (lambda x: x.flip(1))
    expected = run(network, inputs)
    assert not torch.allclose(flip(run(network, backwards)), expected, atol=1e-6)
    reverse(network)
    assert torch.allclose(flip(run(network, backwards)), expected, atol=1e-9)


@pytest.mark.slow
@each(of_kind(RecurrentFeatures, but=("ada_lite", "dcgu_lite", *SAMPLING)))
def test_a_still_scene_is_restored_still(name: str) -> None:
    """Far from the ends of a clip, where the influence of the initial state has faded. The context
    of DCGU does not fade and is left out, as are frames that random weights interpolate.
    """
    network = continuous(name, context="bicubic")
    for key, parameter in network.named_parameters():
        if (
            any(
                part in key
                for part in ("_trunk.main.0.", "_trunk.first.", "_fusion.", "deform_align.")
            )
            and "conv_offset" not in key
        ):
            parameter.data.mul_(0.01)
        if key.endswith("_trunk.update.bias"):  # nearly closes the gates of `lite`
            parameter.data.fill_(-5)
    still = [x[:, :1].expand(-1, 12, -1, -1, -1) for x in example(network)]
    restored = run(network, still)[0]
    within = (restored[5] - restored[5 + network.period]).abs().max()
    at_ends = min((restored[5] - restored[end]).abs().max() for end in (0, 11))
    if name in ("lite_video", "seem_lite"):  # a repeated frame keeps its result
        assert within == at_ends == 0
    else:
        assert within < 1e-2 * at_ends and at_ends > 1e-9
