"""Dynamic context-guided upsampling against a slow reference implementation, pixel by pixel, and
its properties.
"""

from __future__ import annotations

from typing import Any

import numpy as np
import pytest
import torch
from torch import Tensor

import models
from models.heads import dcgu
from models.heads.coordinates import axis
from models.heads.dcgu import DCGU
from models.heads.search import PatchSearch
from pipelines.restoring.cost import cost
from tests.references.plain_dcgu import plain_dcgu
from tests.references.plain_layers import as_arrays
from tests.support.networks.lively import liven

torch.set_num_threads(1)  # tiny tensors; more threads only wait for each other

TINY: dict[str, Any] = {
    "channels": 5,
    "hidden": 6,
    "neighbours": 9,
    "patch": 3,
    "context": "confidence",
    "points": "searched",
    "gate": True,
    "gps": True,
    "range_filter": "similarity",
}
CHOSEN: dict[str, Any] = {"gate": False, "gps": False}
SQUARE: dict[str, Any] = {**CHOSEN, "points": "square", "range_filter": "none"}
DEFORMABLE: dict[str, Any] = {**CHOSEN, "points": "deformable"}
SWITCHES: list[dict[str, Any]] = [
    {"context": "bicubic"},
    {"context": "metasr"},
    {"range_filter": "none"},
    {"range_filter": "distance"},
    {"gate": False},
    {"gps": False},
    CHOSEN,
    SQUARE,
    {"patch": 2},  # smaller than the filter
    {"patch": 4, "neighbours": 1},
    {"neighbours": 25},  # larger than what is seen of the patch found
]


def small(seed: int = 0, **options: Any) -> DCGU:
    """A head with random parameters, whose similarities, thresholds and confidences vary over the
    frame.
    """
    torch.manual_seed(seed)
    head = DCGU(**{**TINY, **options})
    for parameter in head.parameters():
        parameter.data.add_(torch.randn_like(parameter) * 0.5)
    return head.double().eval()


def clip_of(
    height: int, width: int, frames: int = 3, count: int = 1, seed: int = 1
) -> tuple[list[Tensor], Tensor]:
    """Features that change a little from frame to frame, and random flow."""
    generator = torch.Generator().manual_seed(seed)
    first = torch.randn(count, 5, height, width, generator=generator, dtype=torch.float64)
    features = [
        first + 0.3 * torch.randn(first.shape, generator=generator, dtype=torch.float64)
        for _ in range(frames)
    ]
    return features, torch.randn(
        count, frames - 1, 2, height, width, generator=generator, dtype=torch.float64
    )


def show_features(head: DCGU) -> None:
    """Have a head return its first HR features, as long as they are positive."""
    for layer in (head.conv_hr, head.conv_last):
        torch.nn.init.dirac_(layer.weight)
        torch.nn.init.zeros_(layer.bias)  # type: ignore[arg-type]


def run(head: DCGU, features: list[Tensor], flows: Tensor, size: tuple[int, int]) -> Tensor:
    return torch.stack(list(head.frames(iter(features), flows, size)), dim=1)


SIZES = [
    (4, 6, (8, 12)),  # by 2
    (4, 4, (10, 10)),  # by 2.5
    (5, 3, (11, 10)),  # every offset its own, half patches, another factor for each axis
    (3, 4, (36, 24)),  # by 12 and by 6
    (4, 5, (4, 7)),  # one axis only
    (1, 2, (3, 5)),
]


@pytest.mark.sampled(2)
@pytest.mark.parametrize(("height", "width", "size"), SIZES)
def test_dcgu_is_the_plain_one(height: int, width: int, size: tuple[int, int]) -> None:
    check_plain({}, height, width, size)


@pytest.mark.sampled(2)
@pytest.mark.parametrize("options", SWITCHES, ids=str)
def test_switched_dcgu_is_the_plain_one(options: dict[str, Any]) -> None:
    check_plain(options, 5, 4, (9, 10))


def check_plain(options: dict[str, Any], height: int, width: int, size: tuple[int, int]) -> None:
    head = small(**options)
    features, flows = clip_of(height, width, count=2)
    with torch.no_grad():
        restored = run(head, features, flows, size).numpy()
    for clip in range(2):
        lr, motion = [x[clip].numpy() for x in features], list(flows[clip].numpy())
        expected = plain_dcgu(lr, motion, size, as_arrays(head), {**TINY, **options})
        np.testing.assert_allclose(restored[clip], expected, atol=1e-9)


@pytest.mark.parametrize(
    "options",
    [{}, {"neighbours": 25}, *SWITCHES, DEFORMABLE, {**DEFORMABLE, "range_filter": "none"}],
    ids=str,
)
@pytest.mark.parametrize("size", [(24, 28), (30, 35), (43, 51)])
def test_constant_features_stay_constant(options: dict[str, Any], size: tuple[int, int]) -> None:
    """Constant features give an output that repeats with every LR pixel, whatever is matched or
    gated: there is no visible grid of patches.
    """
    training = size == (24, 28)
    head = small(**options).float().train(training)
    height, width = 12, 14
    features = [x.float() for x in clip_of(1, 1)[0]]
    clip = [x.expand(-1, -1, height, width) for x in features]
    with torch.set_grad_enabled(training):
        restored = run(head, clip, torch.zeros(1, 2, 2, height, width), size)[:, -1].detach()
    (down, along), scale = (axis(height, size[0]), axis(width, size[1])), restored.abs().max()
    inner = [
        slice(4 * length // old, -4 * length // old)
        for length, old in zip(size, (height, width), strict=True)
    ]
    rows, columns = (list(range(length))[part] for length, part in zip(size, inner, strict=True))
    seen: dict[tuple[int, ...], Tensor] = {}
    for i in rows:
        for j in columns:
            # The layer that makes colours sees the phases of the points beside it.
            key = tuple(int(x) for x in (*down.phase[i - 1 : i + 2], *along.phase[j - 1 : j + 2]))
            assert (
                restored[0, :, i, j] - seen.setdefault(key, restored[0, :, i, j])
            ).abs().max() < 1e-5 * scale


def test_thresholds_leave_points_out() -> None:
    """In the comparisons above, some candidates pass the gate and some do not."""
    head, shares = small(), []
    assert head.threshold is not None
    head.threshold.register_forward_hook(
        lambda module, given, made: shares.append((given[0], made.sigmoid()))
    )
    with torch.no_grad():
        run(head, *clip_of(6, 6), (15, 15))
    counted = torch.cat(
        [(given > made * given.amax(-1, keepdim=True)).sum(-1).flatten() for given, made in shares]
    )
    assert len(set(counted.tolist())) > 3


@pytest.mark.slow
@pytest.mark.sampled(5)
@pytest.mark.parametrize("options", [{}, *SWITCHES], ids=str)
@pytest.mark.parametrize("size", [(12, 15), (13, 17)])
def test_one_result_however_it_is_computed(
    options: dict[str, Any], size: tuple[int, int], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The result does not depend on chunks, on precomputed filters, on gradients or on the batch."""
    head = small(**options)
    features, flows = clip_of(6, 6, count=2)
    with torch.no_grad():
        expected = run(head, features, flows, size)
        assert torch.equal(run(head, features, flows, size), expected)
        alone = [
            run(head, [x[clip : clip + 1] for x in features], flows[clip : clip + 1], size)
            for clip in range(2)
        ]
    assert torch.allclose(torch.cat(alone), expected, atol=1e-12)
    assert torch.allclose(run(head, features, flows, size), expected, atol=1e-12)
    for points in (7 if options else 1, 50, 150):
        monkeypatch.setattr(dcgu, "CHUNK", points)
        assert torch.allclose(run(head, features, flows, size), expected, atol=1e-12)
    monkeypatch.setattr(dcgu, "FILTER_TABLE", 0)
    with torch.no_grad():
        assert torch.allclose(run(head, features, flows, size), expected, atol=1e-12)


def test_every_switch_matters() -> None:
    features, flows = clip_of(6, 6)
    results = []
    for options in [{}, *SWITCHES[:8], DEFORMABLE]:
        head = small(**options)
        # The same parameters wherever there are such.
        state = head.state_dict()
        state |= {
            key: value
            for key, value in small().state_dict().items()
            if key in state and state[key].shape == value.shape
        }
        head.load_state_dict(state)
        with torch.no_grad():
            results.append(run(head, features, flows, (15, 15)))
    for i, one in enumerate(results):
        assert not any(torch.allclose(one, other, atol=1e-3) for other in results[:i])


def test_training_restores_what_evaluation_does() -> None:
    head = small()
    features, flows = clip_of(5, 6)
    with torch.no_grad():
        expected = run(head, features, flows, (9, 10))
        assert torch.equal(run(head.train(), features, flows, (9, 10)), expected)
    # With a gradient, some processors round the last bits differently.
    torch.testing.assert_close(
        run(head, features, flows, (9, 10)).detach(), expected, rtol=1e-13, atol=1e-13
    )


def test_the_gate_is_hard_with_a_gradient_as_wide_as_the_threshold() -> None:
    similarity = torch.tensor([0.001, 0.02, 0.3], dtype=torch.float64, requires_grad=True)
    for threshold in (0.0005, 0.02, 0.1):
        at = torch.tensor(threshold, dtype=torch.float64, requires_grad=True)
        gate = dcgu.hard_gate(similarity, at)
        assert gate.tolist() == [float(x >= threshold) for x in similarity.tolist()]
        to_similarity, to_threshold = torch.autograd.grad(gate.sum(), [similarity, at])
        expected = threshold / (similarity.detach() + threshold) ** 2
        assert torch.allclose(to_similarity, expected)
        assert torch.allclose(
            to_threshold, -(similarity.detach() / (similarity.detach() + threshold) ** 2).sum()
        )


def test_filters_know_which_side_a_point_lies_on() -> None:
    """A filter with a single weight shifts features by whole LR pixels, and adds them to
    interpolated ones.
    """
    head = DCGU(**{**TINY, **CHOSEN, "range_filter": "none"}).double().eval()
    show_features(head)
    features, flows = clip_of(6, 9, frames=1)
    features[0].abs_()
    with torch.no_grad():
        interpolated = run(head, features, flows, (12, 18))[:, 0]
    inner = torch.nn.functional.interpolate(
        features[0], size=(12, 18), mode="bilinear", align_corners=False
    )[:, :3, 1:-1, 1:-1]
    assert torch.allclose(
        interpolated[..., 1:-1, 1:-1], inner
    )  # at the borders, features are reflected
    padded = torch.nn.functional.pad(features[0], (1, 1, 1, 1), mode="reflect")
    for down, along in ((0, 0), (-1, 0), (1, 1), (0, -1)):
        weights = torch.zeros(3, 3, 5, dtype=torch.float64)
        weights[1 + down, 1 + along] = 1
        head.filters.last.bias.data.copy_(weights.flatten())
        with torch.no_grad():
            restored = run(head, features, flows, (12, 18))[:, 0] - interpolated
        moved = padded[..., 1 + down : 7 + down, 1 + along : 10 + along]
        assert torch.allclose(
            restored, moved[:, :3].repeat_interleave(2, 2).repeat_interleave(2, 3), atol=1e-12
        )


def test_a_point_found_has_the_weight_of_its_place() -> None:
    """A filter with a single weight adds the corresponding pixel of the matched patch, as a
    difference from the pixel itself, in the share that the head has learnt.
    """
    head = (
        DCGU(**{**TINY, "gate": False, "range_filter": "none", "context": "bicubic"})
        .double()
        .eval()
    )
    show_features(head)
    features, flows = clip_of(6, 9, frames=1)
    features[0].abs_().add_(5)
    weights = torch.zeros(3, 3, 5, dtype=torch.float64)
    weights[1, 1] = -1  # the interpolation, which is the pixel itself at scale 1
    weights[1, 2] = 1
    head.filters.last.bias.data.copy_(weights.flatten())
    assert head.search is not None and head.match_weight is not None
    head.search.forward = lambda patches: (torch.tensor([[4, 5, 3, 1, 2, 0]]), torch.ones(1, 6))  # type: ignore[method-assign]
    padded = torch.nn.functional.pad(features[0], (1, 1, 1, 1), mode="reflect")
    right = (
        padded[..., 1:7, 2:11]
        .unfold(2, 3, 3)
        .unfold(3, 3, 3)
        .flatten(2, 3)[:, :, [4, 5, 3, 1, 2, 0]]
    )
    found = right.unflatten(2, (2, 3)).transpose(3, 4).flatten(4).flatten(2, 3)
    for share in (0, 0.25):
        head.match_weight.data.fill_(share)
        with torch.no_grad():
            restored = run(head, features, flows, (6, 9))[:, 0]
        expected = padded[..., 1:7, 2:11] + share * (found - features[0])
        assert torch.allclose(restored, expected[:, :3], atol=1e-12)


def test_offsets_move_points() -> None:
    """Initially the samples are those of the square window; an offset of one pixel shifts the
    window by one pixel.
    """
    square, moved = small(**SQUARE), small(**{**DEFORMABLE, "range_filter": "none"})
    moved.load_state_dict(square.state_dict(), strict=False)
    assert moved.offsets is not None
    for parameter in moved.offsets.parameters():
        parameter.data.zero_()
    features, flows = clip_of(6, 7)
    with torch.no_grad():
        expected = run(square, features, flows, (15, 16))
        assert torch.allclose(run(moved, features, flows, (15, 16)), expected, atol=1e-9)
        moved.offsets.predict.bias.data.view(-1, 2)[:, 1] = 1.0  # type: ignore[union-attr, operator]
        further = [x.roll(-1, dims=3) for x in features]
        aside = run(square, further, flows, (12, 14))[..., 4:-4]
        assert torch.allclose(
            run(moved, features, flows, (12, 14))[..., 4:-6], aside[..., :-2], atol=1e-9
        )


def test_a_frame_depends_only_on_previous_frames() -> None:
    """The first frame depends on no flow and no other frame, later ones only on previous frames."""
    head = small()
    features, flows = clip_of(6, 5)

    def changed(frame: int | None = None, flow: int | None = None) -> list[bool]:
        others, motion = [x.clone() for x in features], flows.clone()
        if frame is not None:
            others[frame] += 0.5 * torch.randn_like(features[0])
        if flow is not None:
            motion[:, flow] += 1.0
        with torch.no_grad():
            now = run(head, others, motion, (12, 11))
        return [not torch.equal(now[:, t], expected[:, t]) for t in range(3)]

    with torch.no_grad():
        expected = run(head, features, flows, (12, 11))
        alone = run(head, features[:1], flows[:, :0], (12, 11))
    assert torch.equal(alone[:, 0], expected[:, 0])
    assert changed(frame=0) == [True, True, True]
    assert changed(frame=1) == [False, True, True]
    assert changed(frame=2) == [False, False, True]
    assert changed(flow=0) == [False, True, True]
    assert changed(flow=1) == [False, False, True]


def test_a_still_clip_keeps_what_is_trusted() -> None:
    """With zero confidence in the current frame and no motion, the context of every frame is that
    of the first one.
    """
    head = small()
    assert head.confidence is not None
    torch.nn.init.constant_(head.confidence[1].bias, -1e4)  # type: ignore[arg-type]
    features, flows = clip_of(4, 4)
    with torch.no_grad():
        moved = run(head, features, torch.zeros_like(flows), (8, 8))
        later = run(head, [features[0], features[2]], torch.zeros_like(flows[:, :1]), (8, 8))
        assert torch.equal(moved[:, 0], later[:, 0]) and not torch.allclose(
            moved[:, 2], later[:, 1]
        )
        # What is compared with is of the present: only with the past's HR features do they match.
        torch.nn.init.constant_(head.confidence[1].bias, 1e4)  # type: ignore[arg-type]
        still = run(head, features, flows, (8, 8))
        alone = torch.cat([run(head, [x], flows[:, :0], (8, 8)) for x in features], dim=1)
    assert torch.allclose(still, alone, atol=1e-9)


# ---------------------------------------------------------------- gradients


@pytest.mark.slow
@pytest.mark.sampled(2)
@pytest.mark.parametrize("options", [{}, *SWITCHES[:6], SQUARE, DEFORMABLE], ids=str)
def test_gradients(options: dict[str, Any], monkeypatch: pytest.MonkeyPatch) -> None:
    """Against finite differences, except for the matches, which are discrete. The hard gate is
    replaced by the soft one whose gradient it has.
    """
    forward = PatchSearch.forward
    monkeypatch.setattr(
        PatchSearch, "forward", lambda *given: tuple(x.detach() for x in forward(*given))
    )
    monkeypatch.setattr(dcgu, "CHUNK", 40)
    monkeypatch.setattr(
        dcgu, "hard_gate", lambda similarity, threshold: similarity / (similarity + threshold)
    )
    head = small(channels=3, hidden=3, **options)
    features, flows = clip_of(4, 3, frames=2)
    inputs = tuple(x[:, :3].clone().requires_grad_() for x in features)
    parameters = {
        name: value for name, value in head.named_parameters() if not name.startswith("search")
    }

    class Whole(torch.nn.Module):
        def __init__(self) -> None:
            super().__init__()
            self.head = head

        def forward(self, *given: Tensor) -> Tensor:
            return run(self.head, list(given[:2]), given[2], (6, 5))

    whole = Whole()

    def restored(*values: Tensor) -> Tensor:
        named = {f"head.{name}": value for name, value in zip(parameters, values[3:], strict=True)}
        return torch.func.functional_call(whole, named, values[:3])

    assert torch.autograd.gradcheck(
        restored, (*inputs, flows.requires_grad_(), *parameters.values()), fast_mode=True
    )


@pytest.mark.parametrize("options", [{}, *SWITCHES[:4], {"gps": False}, DEFORMABLE], ids=str)
def test_every_parameter_learns(options: dict[str, Any]) -> None:
    """Also without a range filter, and with the initial factor of 0."""
    head = small(**options).train()
    if head.delta is not None and options.get("points") != "deformable":
        head.delta.data.zero_()
    features, flows = clip_of(6, 6)
    run(head, features, flows, (13, 15)).square().mean().backward()
    for name, parameter in head.named_parameters():
        assert parameter.grad is not None and parameter.grad.abs().max() > 0, name


def test_patches_that_help_are_attended_to(monkeypatch: pytest.MonkeyPatch) -> None:
    """The gradient with respect to the log attention equals the contribution of the matched
    candidates.
    """
    head = small(gate=False, range_filter="none").train()
    assert head.search is not None and head.match_weight is not None
    features, flows = clip_of(4, 4, frames=1)
    factor = torch.ones((), dtype=torch.float64, requires_grad=True)
    forward = head.search.forward

    def attended(patches: Tensor) -> tuple[Tensor, Tensor]:
        found, attention = forward(patches)
        return found, attention.detach() * factor

    head.search.forward = attended  # type: ignore[method-assign]
    monkeypatch.setattr(
        "models.common.blocks.LEAK", 1
    )  # so that a frame is the sum of what its points contribute
    restored = run(head, features, flows, (8, 8)).sum()
    restored.backward()
    head.match_weight.data.zero_()
    with torch.no_grad():
        worth = restored - run(head, features, flows, (8, 8)).sum()
    assert factor.grad is not None and worth.abs() > 1e-3
    assert torch.allclose(factor.grad, worth, rtol=1e-6)


# ---------------------------------------------------------------- networks


def network_of(name: str, **options: Any) -> models.Network:
    torch.manual_seed(0)
    more = {"basicvsr_plusplus_dcgu": {"outer_blocks": 1, "groups": 4}}.get(name, {})
    network = models.create(name, channels=4, blocks=1, hidden=8, **more, **options)
    liven(network)
    return network.eval()


NAMES = ("basicvsr_dcgu", "basicvsr_plusplus_dcgu")


@pytest.mark.parametrize(
    ("name", "parameters", "published"),
    [(NAMES[0], 6_422_195, 6.4e6), (NAMES[1], 7_453_811, 7.4e6)],
)
def test_parameters(name: str, parameters: int, published: float) -> None:
    with torch.device("meta"):
        network = models.create(name)
    count = sum(parameter.numel() for parameter in network.parameters())
    assert count == parameters == pytest.approx(published, rel=0.01)


@pytest.mark.slow
@pytest.mark.parametrize("name", NAMES)
def test_networks(name: str) -> None:
    # In double precision: what is nearly alike may change places with rounding.
    network, clip = network_of(name).double(), torch.rand(2, 2, 3, 8, 10, dtype=torch.float64)
    with torch.no_grad():
        restored = network(clip, size=(21, 17))
        assert restored.shape == (2, 2, 3, 21, 17)
        assert torch.allclose(network(clip[1:], size=(21, 17))[0], restored[1], atol=1e-9)
    with torch.inference_mode():
        assert network(clip[:1, :1]).shape == (1, 1, 3, 32, 40)
    network.train()(clip).mean().backward()
    assert all(parameter.grad is not None for parameter in network.parameters())


@pytest.mark.parametrize("name", NAMES)
def test_the_head_alone_gives_the_residual(name: str) -> None:
    network, clip = network_of(name, base="bicubic"), torch.rand(1, 2, 3, 8, 9)
    for parameter in network.last.parameters():  # type: ignore[union-attr]
        parameter.data.zero_()
    with torch.no_grad():
        expected = models.create("bicubic")(clip)
        assert torch.allclose(network(clip), expected, atol=1e-6)


def test_autocast_leaves_the_head_in_full_precision() -> None:
    head = small().float()
    features, flows = clip_of(6, 7)
    features, flows = [x.bfloat16() for x in features], flows.float()
    with torch.no_grad(), torch.autocast("cpu", dtype=torch.bfloat16):
        restored = run(head, features, flows, (12, 17))
    with torch.no_grad():
        assert torch.equal(run(head, [x.float() for x in features], flows, (12, 17)), restored)


@pytest.mark.slow
def test_cost_counts_shapes() -> None:
    network = network_of(NAMES[1])
    assert cost(network, 20, 24)["gmacs"] > 0


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"context": "bicubik"}, "unknown context of dcgu 'bicubik': did you mean 'bicubic'"),
        ({"points": "squares"}, "unknown points of dcgu 'squares': did you mean 'square'"),
        (
            {"points": "square", "range_filter": "none"},
            "'points' of dcgu is 'square', which searches for no candidates",
        ),
        (
            {"points": "square", "gate": False, "gps": False},
            "'points' of dcgu is 'square', which computes no similarity",
        ),
        (
            {"context": "metasr", "range_filter": "distance"},
            "context 'metasr' of dcgu has no features",
        ),
        ({"neighbours": 16}, "'neighbours' of dcgu is 16: give the square of an odd number"),
        ({"patch": 0}, "'patch' of dcgu is 0"),
    ],
)
def test_impossible_options(options: dict[str, Any], message: str) -> None:
    with pytest.raises(ValueError, match=message):
        models.create("basicvsr_dcgu", **options)


@pytest.mark.gpu
@pytest.mark.skipif(not torch.cuda.is_available(), reason="needs a CUDA device")
def test_the_gpu_gives_what_the_cpu_does() -> None:
    head = small()
    features, flows = clip_of(12, 13, count=2)
    with torch.no_grad():
        expected = run(head, features, flows, (30, 31))
        found = run(head.cuda(), [x.cuda() for x in features], flows.cuda(), (30, 31))
    assert torch.allclose(found.cpu(), expected, atol=1e-9)
