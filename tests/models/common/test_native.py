"""Native convolution and sampling against the operators of PyTorch and torchvision in float64."""

from __future__ import annotations

import copy
import ctypes
import hashlib
import mmap
import os
import runpy
import subprocess
import sys
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import numpy as np
import pytest
import torch
from torch import Tensor, nn
from torch.utils.flop_counter import FlopCounterMode

import models
from models.common import inert, pooling
from models.common.blocks import LeakyConv2d, ResidualBlockNoBN
from models.common.deform import by_gather, by_operator
from models.common.threads import limit_threads
from models.common.warp import flow_warp
from models.heads import spatial_filter
from models.native import (
    attending,
    channelwise,
    compiler,
    convolution,
    filtering,
    moving,
    phases,
    pointwise,
    private_torch,
    recycling,
    routine,
    rows,
    sampling,
    weight_gradient,
    winograd,
)
from models.native.convolution import use_native
from models.native.fused import fused, gated
from models.native.routine import LANES, supported
from pipelines.restoring.cost import cost
from pipelines.restoring.meta_counters import work

pytestmark = pytest.mark.skipif(not supported(), reason="needs a processor with AVX2")

LAYOUTS: dict[str, Callable[[Tensor], Tensor]] = {
    "planes": lambda x: x,
    "channels-last": lambda x: x.contiguous(memory_format=torch.channels_last),
    "cropped": lambda x: LAYOUTS["channels-last"](nn.functional.pad(x, [1] * 6, value=np.nan))[
        :, 1:-1, 1:-1, 1:-1
    ],
}


@pytest.fixture(autouse=True)
def seeded() -> None:
    torch.manual_seed(0)


def native(layer: nn.Module) -> nn.Module:
    layer = copy.deepcopy(layer)
    use_native(layer)
    return layer


def with_gradients(function: Callable[..., Tensor], *inputs: Tensor) -> list[Tensor]:
    """The result, and its gradients in a fixed direction by all inputs and parameters."""
    leaves = [each.detach().requires_grad_() for each in inputs]
    out = function(*leaves)
    direction = torch.from_numpy(np.random.default_rng(0).standard_normal(out.shape)).to(out)
    parameters = function.parameters() if isinstance(function, nn.Module) else ()
    return [out.detach(), *torch.autograd.grad(out, [*leaves, *parameters], direction)]


def assert_close(found: Sequence[Tensor], exact: Sequence[Tensor]) -> None:
    for ours, theirs in zip(found, exact, strict=True):
        torch.testing.assert_close(
            ours.double(), theirs.double(), rtol=0, atol=3e-5 * theirs.abs().max().item()
        )


@pytest.mark.parametrize("size", winograd.TILE)
def test_the_matrices_correlate(size: int) -> None:
    inputs, kernels, outputs = winograd.matrices(size)
    signal, kernel = np.sin(np.arange(len(inputs))), np.sqrt(np.arange(size) + 1)
    np.testing.assert_allclose(
        outputs @ ((kernels @ kernel) * (inputs @ signal)), np.correlate(signal, kernel), atol=1e-12
    )


@pytest.mark.parametrize(
    "size, inputs, outputs",
    [(3, 3, 8), (3, 19, 40), (3, 64, 3), (3, 32, 81), (3, 67, 48), (7, 8, 32), (7, 17, 2)],
)
@pytest.mark.parametrize(
    "frames, height, width", [(1, 16, 16), (2, 37, 30), (1, 1, 300), (1, 130, 2)]
)
@pytest.mark.parametrize("layout", LAYOUTS)
def test_convolution(
    size: int, inputs: int, outputs: int, frames: int, height: int, width: int, layout: str
) -> None:
    plain = nn.Conv2d(inputs, outputs, size, padding=size // 2, bias=layout != "cropped")
    plain.weight.data = LAYOUTS[layout](plain.weight.data)
    ours, x = native(plain), LAYOUTS[layout](torch.randn(frames, inputs, height, width))
    assert ours(x).grad_fn.name() == "ConvolutionBackward"
    assert_close(with_gradients(ours, x), with_gradients(plain.double(), x.double()))


@pytest.mark.parametrize("frames, height, width", [(2, 9, 13), (1, 1, 7), (1, 6, 1)])
@pytest.mark.parametrize("layout", LAYOUTS)
def test_warping_a_packed_plane(frames, height, width, layout):
    packed, flow = (
        LAYOUTS[layout](2 * torch.randn(frames, channels, height, width)) for channels in (16, 2)
    )

    def unpacked(x):
        fine = nn.functional.interpolate(4 * flow.double(), scale_factor=4, mode="bilinear")
        return nn.functional.pixel_unshuffle(
            flow_warp(nn.functional.pixel_shuffle(x, 4), fine, "border"), 4
        )

    assert phases.fits(packed, flow) and not phases.fits(packed, flow.clone().requires_grad_())
    assert_close(
        with_gradients(partial(phases.warp, flow=flow), packed),
        with_gradients(unpacked, packed.double()),
    )
    assert phases.warp(packed, torch.full_like(flow, np.nan)).isnan().all()
    assert phases.warp(packed, torch.full_like(flow, 1e30)).isfinite().all()


@pytest.mark.parametrize("side", [5, 18])
def test_a_residual_block(side: int) -> None:
    plain, x = ResidualBlockNoBN(12), torch.randn(2, 12, side, side)
    ours = native(plain)
    assert (
        isinstance(ours, convolution.FusedResidualBlock)
        and ours.state_dict().keys() == plain.state_dict().keys()
    )
    assert_close(with_gradients(ours, x), with_gradients(plain.double(), x.double()))
    ours.conv1.bias.data[0] = np.nan
    assert ours(x).isnan().all()


@pytest.mark.parametrize("name", ["basicvsr", "safmn"])
@torch.no_grad()
def test_fusing_leaves_out_no_hook(name: str) -> None:
    def called(network: nn.Module) -> list[str]:
        layers = []
        for key, layer in network.named_modules():
            if isinstance(layer, nn.Conv2d):
                layer.register_forward_pre_hook(lambda *_, key=key: layers.append(key))
        network(torch.rand(1, 2, 3, 32, 32))
        return sorted(layers)

    plain = models.create(name, channels=8, blocks=1).eval()
    ours = native(plain)
    assert called(ours) == called(plain) != []


@pytest.mark.parametrize(
    "outputs, shuffle, in_one",
    [(19, False, True), (8, True, True), (24, True, True), (6, True, False)],
)
@pytest.mark.parametrize("frames, height, width", [(2, 17, 19), (1, 1, 300), (2, 300, 1)])
def test_leaky_relu_and_pixel_shuffle(
    outputs: int, shuffle: bool, in_one: bool, frames: int, height: int, width: int
) -> None:
    plain, x = LeakyConv2d(5, outputs, shuffle), torch.randn(frames, 5, height, width)
    ours = native(plain)
    assert (ours(x).grad_fn.name() == "ConvolutionBackward") == in_one
    assert torch.equal(ours(x), LeakyConv2d.forward(ours, x))  # type: ignore[arg-type]
    assert_close(with_gradients(ours, x), with_gradients(plain.double(), x.double()))


@pytest.mark.parametrize(
    "channels, outputs", [((3,), 5), ((9, 9, 9, 9), 36), ((18, 54), 72), ((191, 1), 192)]
)
@pytest.mark.parametrize("layout", LAYOUTS)
@torch.no_grad()
def test_a_1x1_convolution_with_what_is_around_it(
    channels: tuple[int, ...], outputs: int, layout: str
) -> None:
    def random(count: int, *size: int) -> Tensor:
        return LAYOUTS[layout](torch.randn(2, count, *size))

    plain = nn.Conv2d(sum(channels), outputs, 1, bias=layout != "cropped")
    ours, exact = native(plain), plain.double()
    parts = [random(count, 5, 29) for count in channels[:2]]
    coarse = [random(count, 2, 7 * index + 1) for index, count in enumerate(channels[2:])]
    parts[0][:, :, 0, 0] = 0
    others = {
        "gate": random(outputs, 5, 29),
        "skip": random(outputs, 5, 29),
        "skip_gate": random(outputs, 3, 4),
    }
    assert isinstance(ours, convolution.PointwiseConv2d) and ours.is_native(*parts, *coarse)
    for names in ((), ("normalise", "skip"), ("gelu", "gate"), ("normalise", "gelu", *others)):
        found = fused(
            ours, *parts, coarse=coarse, **{name: others.get(name, True) for name in names}
        )
        options = {name: others[name].double() if name in others else True for name in names}
        assert_close(
            [found],
            [
                fused(
                    exact,
                    *map(Tensor.double, parts),
                    coarse=[*map(Tensor.double, coarse)],
                    **options,
                )
            ],
        )


@torch.no_grad()
def test_gelu() -> None:
    x = torch.cat([torch.linspace(-20, 20, 40001), torch.tensor([-1e30, 1e30, np.nan])]).view(
        1, 1, 1, -1
    )
    found = pointwise.convolve([x], torch.ones(1, 1, 1, 1), None, gelu=True)
    torch.testing.assert_close(
        found.double(), nn.functional.gelu(x.double()), rtol=1e-7, atol=2e-6, equal_nan=True
    )
    plain, x = nn.Conv2d(5, 70, 3, padding=1), torch.randn(1, 5, 17, 19)
    assert_close(
        [fused(native(plain), x, gelu=True)], [nn.functional.gelu(plain.double()(x.double()))]
    )


@torch.no_grad()
def test_a_1x1_convolution_leaves_other_shapes_to_pytorch() -> None:
    plain, x = nn.Conv2d(4, 4, 1), torch.randn(2, 4, 3, 20)
    ours = native(plain)
    for skip in (x[:1], x[:, :1], x[:, :, :1]):
        assert_close([fused(ours, x, skip=skip)], [plain(x) + skip])
    for parts in ([x[:, :3]], [x[:, :2], x[:1, :2]], [x[:, :2], x[:, :2, :2]]):
        with pytest.raises(RuntimeError):
            fused(ours, *parts)


@pytest.mark.parametrize("inputs, repeats", [(9, 1), (36, 2), (5, 2)])
@pytest.mark.parametrize("height, width", [(1, 1), (4, 67)])
@pytest.mark.parametrize("layout", LAYOUTS)
def test_depthwise_convolution(
    inputs: int, repeats: int, height: int, width: int, layout: str
) -> None:
    plain = nn.Conv2d(
        inputs, repeats * inputs, 3, padding=1, groups=inputs, bias=layout != "cropped"
    )
    ours, x = native(plain), LAYOUTS[layout](torch.randn(2, inputs, height, width))
    assert isinstance(ours, convolution.DepthwiseConv2d) and torch.equal(
        ours(x), plain(x)
    )  # with gradients, it is PyTorch's
    with torch.no_grad():
        assert_close([ours(x)], [plain.double()(x.double())])


@pytest.mark.parametrize(
    "height, width, size", [(1, 1, (1, 1)), (19, 33, (2, 4)), (8, 6, (4, 3)), (2, 3, (5, 4))]
)
@torch.no_grad()
def test_pooling(height: int, width: int, size: tuple[int, int]) -> None:
    x = LAYOUTS["cropped"](torch.randn(2, 19, height, width) - 100)
    for statistic in (pooling.variance, pooling.energy):
        assert_close([statistic(x)], [statistic(x.double())])
    x[0, 0, -1, -1] = x[1, 0, 0, 0] = np.nan
    expected = nn.functional.adaptive_max_pool2d(x, size)
    torch.testing.assert_close(
        pooling.adaptive_max_pool(x, size), expected, rtol=0, atol=0, equal_nan=True
    )


@torch.no_grad()
def test_a_gate() -> None:
    x, gate = (LAYOUTS["cropped"](3 * torch.randn(2, 19, 5, 7)) for _ in range(2))
    assert_close([gated(x, gate)], [x.double() * nn.functional.gelu(gate.double())])


@pytest.mark.parametrize("scale", [1, 2, 3, 4, 8])
@torch.no_grad()
def test_pixel_shuffle(scale: int) -> None:
    for layout in LAYOUTS.values():
        x = layout(torch.randn(2, 3 * scale**2, 5, 7))
        assert torch.equal(native(nn.PixelShuffle(scale))(x), nn.functional.pixel_shuffle(x, scale))


def test_gradients_of_gradients() -> None:
    def second(block: nn.Module, x: Tensor) -> Sequence[Tensor]:
        first = torch.autograd.grad(
            block(x).square().sum(), [*block.parameters()], create_graph=True
        )
        return torch.autograd.grad(
            sum(each.square().sum() for each in first), [*block.parameters()]
        )

    plain, x = (
        nn.Sequential(ResidualBlockNoBN(8), LeakyConv2d(8, 8, shuffle=True)),
        torch.randn(1, 8, 16, 16),
    )
    assert_close(second(native(plain), x), second(plain.double(), x.double()))


def test_unsupported_cases_are_left_to_pytorch() -> None:
    others = [
        {"padding": 0},
        {"stride": 2},
        {"groups": 2},
        {"dilation": 2},
        {"padding_mode": "reflect"},
    ]
    assert {type(native(nn.Conv2d(8, 8, 3, **{"padding": 1, **how}))) for how in others} == {
        nn.Conv2d
    }
    plain, x = nn.Conv2d(8, 8, 3, padding=1), torch.randn(1, 8, 16, 16)
    ours = native(plain)
    with torch.autocast("cpu"):
        assert torch.equal(ours(x), plain(x))
    with FlopCounterMode(display=False) as counter:
        ours(x)
    assert counter.get_total_flops() == 2 * 9 * 8 * x.numel()
    with pytest.raises(RuntimeError, match="to have 8 channels"):
        ours(x[:, :7])
    assert torch.equal(ours(x[0]), plain(x[0])) and torch.equal(
        ours.double()(x.double()), plain.double()(x.double())
    )


@pytest.mark.parametrize("padding", ["zeros", "border"])
@pytest.mark.parametrize("layout", LAYOUTS)
@pytest.mark.parametrize("channels, height, width", [(8, 2, 3), (24, 9, 21)])
def test_warping(padding: str, layout: str, channels: int, height: int, width: int) -> None:
    x, flow = (LAYOUTS[layout](2 * torch.randn(2, count, height, width)) for count in (channels, 2))
    warp = partial(flow_warp, padding=padding)
    assert sampling.fits(x, flow)
    assert_close(with_gradients(warp, x, flow), with_gradients(warp, x.double(), flow.double()))


@pytest.mark.parametrize("channels, rows_of_phases", [(3, 1), (16, 7), (37, 7)])
def test_the_spatial_filter(channels: int, rows_of_phases: int) -> None:
    candidates, weights, filters = (
        torch.randn(7, 5, channels),
        torch.randn(7, 4, 5).mT,
        torch.randn(4, channels, 6).mT,
    )
    phases, centre = torch.randint(6, (rows_of_phases, 4)), candidates[:, 1]
    factors = (
        filters[[0, 1, 2, 2, 0]][:, phases.expand(7, -1)],
        weights,
        candidates - centre[:, None],
    )
    exact = torch.einsum("jlpc,ljp,ljc->lpc", *(each.double() for each in factors))
    assert_close(
        [
            filtering.filter_candidates(
                candidates, centre, weights, filters, phases, [[0, 4], [1], [2, 3]]
            )
        ],
        [exact],
    )


@pytest.mark.parametrize("channels", [3, 16, 37])
def test_the_gradients_of_the_spatial_filter(channels):
    phases, taps = torch.randint(6, (7, 4)), [[0, 4], [1], [2, 3]]
    inputs = (
        torch.randn(7, 5, channels),
        torch.randn(7, channels),
        torch.randn(7, 4, 5).mT,
        torch.randn(4, channels, 6).mT,
    )

    def filtered(*tensors):
        return spatial_filter.SpatialFilter.apply(*tensors, phases, taps)

    def formula(candidates, centre, weights, filters):
        per_pixel = filters[[0, 1, 2, 2, 0]][:, phases]
        return torch.einsum("jlpc,ljp,ljc->lpc", per_pixel, weights, candidates - centre[:, None])

    found = with_gradients(filtered, *inputs)
    exact = with_gradients(formula, *(each.double() for each in inputs))
    assert_close(found, exact)
    with routine.disabled():
        assert_close(with_gradients(filtered, *inputs), exact)


@pytest.mark.parametrize("channels", [1, 16, 37])
def test_selected_rows_have_the_gradients_of_an_embedding(channels):
    matrix, index = torch.randn(channels, 9).T, torch.randint(8, (6, 5)).T
    ours, theirs = partial(rows.select_rows, index=index), partial(nn.functional.embedding, index)
    assert all(
        map(torch.equal, with_gradients(ours, matrix), with_gradients(theirs, matrix), strict=True)
    )

    def slope(select, x):
        return torch.autograd.grad(select(x).sin().sum(), x, create_graph=True)[0]

    assert_close(*(with_gradients(partial(slope, select), matrix) for select in (ours, theirs)))


def deformable(inputs: int, groups: int, height: int, width: int, layout: str) -> list[Tensor]:
    x, offset, mask = (
        LAYOUTS[layout](torch.randn(2, count, height, width))
        for count in (inputs, 18 * groups, 9 * groups)
    )
    return [x, offset.mul_(3), mask, torch.randn(3, inputs, 3, 3), torch.randn(3)]


@pytest.mark.parametrize("shape", [(16, 2, 5, 11), (16, 1, 1, 4), (32, 4, 3, 1)])
@pytest.mark.parametrize("layout", LAYOUTS)
def test_deformable_convolution(shape: tuple[int, int, int, int], layout: str) -> None:
    given = deformable(*shape, layout)
    assert_close(
        with_gradients(by_gather, *given),
        with_gradients(by_operator, *(each.double() for each in given)),
    )


@torch.no_grad()
def test_deformable_convolution_in_bands_with_wild_offsets() -> None:
    x, offset, *others = deformable(16, 2, 70, 130, "channels-last")
    offset[:, :, 0, 0], offset[:, :, -1, -1] = 1e9, -np.inf
    torch.testing.assert_close(
        by_gather(x, offset, *others), by_operator(x, offset, *others), rtol=1e-5, atol=1e-5
    )
    offset[1, 0, 0, 0] = np.nan
    assert not by_gather(x, offset, *others)[1, :, 0, 0].isfinite().any()


@pytest.mark.parametrize(
    "offset, mask", [((1, 2), (1, 1)), ((2, 3), (2, 1)), ((2, 2), (2, 2)), ((2, 4), (2, 2))]
)
def test_shapes_that_do_not_fit(offset: tuple[int, int], mask: tuple[int, int]) -> None:
    with pytest.raises(ValueError, match="do not fit a kernel of 1x1"):
        sampling.sample(
            torch.zeros(2, 8, 4, 4), torch.zeros(*offset, 4, 4), torch.zeros(*mask, 4, 4)
        )


def guarded(x: Tensor, at_end: bool) -> Tensor:
    """A channels-last copy that begins or ends at a page which kills the process when it is
    touched.
    """
    page = mmap.PAGESIZE
    memory = torch.frombuffer(mmap.mmap(-1, (x.nbytes // page + 3) * page), dtype=torch.uint8)
    for guard in (memory[:page], memory[-page:]):
        assert ctypes.CDLL(None).mprotect(ctypes.c_void_p(guard.data_ptr()), page, 0) == 0
    inner = memory[-page - x.nbytes : -page] if at_end else memory[page : page + x.nbytes]
    return (
        inner.view(torch.float32)
        .view(x.movedim(min(1, x.dim() - 1), -1).shape)
        .movedim(-1, min(1, x.dim() - 1))
        .copy_(x)
    )


def digest(place: Callable[[Tensor], Tensor] = torch.clone) -> str:
    """A hash of the results of all routines on fixed inputs of awkward sizes."""
    draw = np.random.default_rng(0)

    def random(*shape: int) -> Tensor:
        return place(torch.from_numpy(3 * draw.standard_normal(shape, np.float32)))

    def attend(*tokens: Tensor, head: int) -> Tensor:
        return attending.FewKeys.apply(*(each.contiguous() for each in tokens), head)

    found = with_gradients(
        partial(sampling.sample, size=3), *(random(2, channels, 7, 13) for channels in (16, 36, 18))
    )
    for size, inputs in (3, 19), (3, 35), (7, 19):
        conv = native(nn.Conv2d(inputs, 70, size, padding=size // 2))
        for parameter in conv.parameters():
            parameter.data = random(*parameter.shape)
        found += with_gradients(conv, random(2, inputs, 37, 31))
    found += with_gradients(partial(phases.warp, flow=random(2, 2, 5, 7)), random(2, 16, 5, 7))
    x, small = random(2, 19, 5, 37), random(2, 70, 2, 3)
    wide = pointwise.convolve([x], random(70, 19, 1, 1), random(70), normalise=True, gelu=True)
    found += [
        pointwise.convolve(
            [x, small], random(70, 89, 1, 1), None, gate=wide, skip=wide, skip_gate=small
        )
    ]
    found += [
        channelwise.convolve(x, random(19 * repeats, 1, 3, 3), None)
        for repeats in channelwise.REPEATS
    ]
    found += [
        channelwise.gated(x, x),
        channelwise.max_pool(x, (2, 5)),
        *(moment.float() for moment in channelwise.moments(x)),
    ]
    found += [
        moving.shift(x, {(2, -3): range(0, 19, 2), (-1, 1): range(1, 19, 2)}),
        moving.pixel_shuffle(random(2, 27, 5, 7), 3),
    ]
    found += with_gradients(native(nn.GroupNorm(3, 21)), random(2, 21, 5, 37))
    found += with_gradients(native(nn.LayerNorm(13)), random(70, 13))
    for head in 2, 12, 32:
        tokens = (random(3, 3 * head, count).mT for count in (7, 5, 5))
        found += with_gradients(partial(attend, head=head), *tokens)
    filters = random(7, 4, 19), random(7, 3, 19), random(7, 3, 4), random(2, 1, 19)
    found += filtering.filter_gradients(*filters, torch.zeros(1, 4).long(), [[0, 2], [1]])
    return hashlib.sha256(b"".join(each.numpy().tobytes() for each in found)).hexdigest()


@pytest.mark.parametrize("at_end", [False, True])
def test_no_access_outside_of_tensors(at_end: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    """Nor is anything read before it was written: new memory is NaN."""
    expected = digest()
    for module, name in (
        (winograd, "workspace"),
        (winograd, "empty_features"),
        (weight_gradient, "workspace"),
        (phases, "empty_features"),
        (sampling, "empty_features"),
        (pointwise, "workspace"),
        (pointwise, "empty_features"),
        (channelwise, "empty_features"),
        (moving, "empty_features"),
    ):
        monkeypatch.setattr(module, name, lambda *shape: guarded(torch.full(shape, np.nan), at_end))
    assert digest(partial(guarded, at_end=at_end)) == expected


@torch.inference_mode()
def test_memory_is_recycled_only_when_no_tensor_uses_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recycling, "LARGE", 100)
    assert recycling.recycled(100) is None
    with recycling.recycling():
        assert recycling.recycled(99) is None
        part = recycling.recycled(200)[50:]
        address, other = part.data_ptr() - 4 * 50, recycling.recycled(200)
        assert other.data_ptr() != address
        del part
        assert recycling.recycled(150).data_ptr() != address == recycling.recycled(200).data_ptr()


@torch.inference_mode()
def test_few_unused_blocks_are_kept(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recycling, "LARGE", 100)
    with recycling.recycling():
        used = [recycling.recycled(200).fill_(1) for _ in range(3 * recycling.SPARE)]
        del used
        recycling.recycled(200)
        assert len(recycling._of_thread.blocks) == recycling.SPARE


@torch.inference_mode()
def test_denormal_numbers_are_zeros_within_a_routine_only() -> None:
    tiny, weight = torch.full((1, 1, 4, 16), 1e-30), torch.full((1, 1, 1, 1), 1e-10)
    assert not pointwise.convolve([tiny], weight, None).any()
    assert (tiny * weight).all()


@torch.inference_mode()
def test_recycling_changes_no_bit(monkeypatch: pytest.MonkeyPatch) -> None:
    network, clip = (
        models.create("basicvsr", channels=16, blocks=1, upsample_channels=16, flow="dis"),
        torch.rand(1, 4, 3, 20, 24),
    )
    use_native(network)
    plain = network(clip)
    monkeypatch.setattr(recycling, "LARGE", 1)
    assert torch.equal(network(clip), plain)


def test_threads_change_no_bit() -> None:
    """Neither those of a routine, nor others that call it at the same time."""

    def run(threads: int) -> str:
        with limit_threads(threads):
            return digest()

    with limit_threads(1), ThreadPoolExecutor(3) as pool:
        assert {digest()} == {*pool.map(run, [1, 2, 5])}


def test_machine_code_is_kept_until_it_is_stale_or_damaged(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def run(number: int) -> int:
        address = compiler.load(
            "constant", lambda: f"define i32 @run() {{ ret i32 {number} }}", "haswell", {}
        )
        return ctypes.cast(address, ctypes.CFUNCTYPE(ctypes.c_int))()

    monkeypatch.setattr(compiler, "CACHE", tmp_path)
    assert (run(1), run(2)) == (1, 1)
    monkeypatch.setattr(compiler, "_SOURCES", b"edited")
    assert run(3) == 3
    (file,) = tmp_path.iterdir()
    file.write_bytes(file.read_bytes()[:-1])
    assert (run(4), run(5)) == (4, 4)
    monkeypatch.setattr(compiler, "CACHE", file / "not a folder")
    assert (run(6), run(7)) == (6, 7)


def on_older_processor(capability: str, expression: str) -> str:
    environment = {**os.environ, "ATEN_CPU_CAPABILITY": capability}
    program = f"from {__name__} import *; print({expression})"
    return subprocess.check_output(
        [sys.executable, "-c", program], env=environment, text=True
    ).strip()


@pytest.mark.slow
@pytest.mark.skipif(LANES < 16, reason="needs a processor with AVX-512")
def test_shorter_vectors_change_no_bit() -> None:
    assert on_older_processor("avx2", "LANES, digest()") == f"8 {digest()}"


@pytest.mark.slow
def test_a_processor_without_vectors_uses_pytorch() -> None:
    convolved = "native(nn.Conv2d(8, 8, 3, padding=1))(torch.ones(1, 8, 16, 16))"
    assert on_older_processor("default", f"{convolved}.grad_fn.name()") == "ConvolutionBackward0"


def test_an_unknown_pytorch_switches_the_routines_off(monkeypatch):
    assert routine._knows_torch()
    monkeypatch.setattr(torch, "__version__", "2.99.0+cpu")
    monkeypatch.setattr(private_torch, "KNOWN", runpy.run_path(private_torch.__file__)["KNOWN"])
    with pytest.warns(UserWarning, match="off under PyTorch 2.99"):
        monkeypatch.setattr(routine, "_AVAILABLE", routine._knows_torch())
    monkeypatch.delattr(torch._C, "_len_torch_dispatch_stack")
    assert not routine.supported(torch.ones(1))


@pytest.mark.filterwarnings("ignore:TypedStorage")
def test_an_unknown_pytorch_loads_and_counts_the_same(monkeypatch, tmp_path):
    network = models.create("basicvsr", channels=4, blocks=1, flow="given")
    counted = cost(network, 8, 8, 2), work(copy.deepcopy(network).to("meta"), 2, 8, 8)
    view = torch.arange(12.0).view(3, 4)[1:].T
    torch.save(view, tmp_path / "view.pth")
    monkeypatch.setattr(private_torch, "KNOWN", False)
    assert torch.load(tmp_path / "view.pth", pickle_module=inert, weights_only=False).equal(view)
    assert (cost(network, 8, 8, 2), work(network.to("meta"), 2, 8, 8)) == counted
