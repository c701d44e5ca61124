"""Counts the parameters of a network and its multiply-accumulate operations per frame."""

from __future__ import annotations

import logging
import math
import sys
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

import torch
from torch import Tensor, nn
from torch.nn.attention import SDPBackend, sdpa_kernel
from torch.utils._python_dispatch import TorchDispatchMode
from torch.utils.flop_counter import FlopCounterMode

from models import Network
from models.common import foreign
from models.common.deform import ModulatedDeformConv
from models.common.registry import is_foreign
from models.common.repeats import abridged
from pipelines import networks
from pipelines.priors import kinds
from pipelines.restoring.devices import gpu_allowed
from pipelines.restoring.layouts import result_of
from pipelines.restoring.used_parameters import UsedParameters, outermost
from pipelines.support.errors import VSRError

log = logging.getLogger(__name__)

aten = torch.ops.aten

SHORT = 4
"""The clip length beyond which each extra frame costs the same; no network looks back as far."""


def cost(
    network: Network,
    height: int,
    width: int,
    frames: int = 100,
    size: tuple[int, int] | None = None,
) -> dict[str, float]:
    """Count a network's parameters and operations per frame, from tensor shapes alone.

    This follows the convention of published tables. Convolutions and matrix products count;
    interpolation, warping and element-wise operations do not. The operations of a clip of `frames`
    frames are divided evenly among the restored frames. BasicVSR's two flows between neighbours
    therefore count 2 (T-1)/T times per frame, and EDVR, which restores every frame from its own
    window, counts one window per frame. A foreign network that needs the values of its tensors is
    run on random frames. Its parameters count only if restoring uses them, so a teacher's do not.

    Args:
        network: a registered network.
        height, width: size of an LR frame, in pixels.
        frames: length of the clip.
        size: (H, W) of the restored frames, for networks that restore at any scale.

    Returns:
        `parameters`; `gmacs`, 10^9 multiply-accumulates per restored frame; `gmacs_without_deform`,
        the same without deformable convolutions but with their offset convolutions, as some tables
        report it.

    Raises:
        VSRError: the clip is too short for the network, its frames are too small, or a foreign
            network fails.
    """
    if frames < network.min_frames or min(height, width) < 1:
        raise VSRError(
            f"{network.name} cannot restore {frames} frames of {width}x{height}, so they have no "
            f"cost: give at least {network.min_frames} frames of at least 1x1."
        )
    flops = _foreign_flops if is_foreign(network) else _clip_flops
    total, deform = flops(network, frames, height, width, size)
    parameters = list(network.parameters())
    if is_foreign(network):
        parameters = _restoring_parameters(network, height, width, size)
    return {
        "parameters": sum(parameter.numel() for parameter in parameters),
        "gmacs": total / (2e9 * network.output_frames(frames)),
        "gmacs_without_deform": (total - deform) / (2e9 * network.output_frames(frames)),
    }


def _restoring_parameters(
    network: Network, height: int, width: int, size: tuple[int, int] | None
) -> list[nn.Parameter]:
    """Return the parameters that a foreign network uses to restore, and log which others it has."""
    by_name = dict(network.named_parameters(remove_duplicate=False))
    unused = _unused_parameters(network, height, width, size) if by_name else set()
    used = {id(parameter): parameter for name, parameter in by_name.items() if name not in unused}
    left_out = {name for name, parameter in by_name.items() if id(parameter) not in used}
    if left_out:
        parts = ", ".join(outermost(left_out, by_name))
        log.info("the size of %s leaves out what restoring does not use: %s", network.name, parts)
    return list(used.values())


def _unused_parameters(
    network: Network, height: int, width: int, size: tuple[int, int] | None
) -> set[str]:
    """Return the names of the parameters that a foreign network does not use to restore a clip.

    A network that runs on the meta device takes the same path on all frames. Any other may choose
    its layers by the frames, as a mixture of experts does. Then only frozen parameters are returned.
    """
    # BasicVSR++ and its successors test the values of an even clip for being mirrored.
    shortest = max(SHORT, network.min_frames, network.chunk) | 1
    frames = network.window or math.ceil(shortest / network.period) * network.period

    def unused_on(twin: Network, device: str) -> set[str]:
        clip, inputs = _random_inputs(twin, frames, height, width, size, device)
        twin.train()  # some networks fuse their branches when they leave this mode
        used = UsedParameters(twin, device)
        with torch.no_grad(), abridged(), _KnownShapes(), ShapesOnly(), used:
            twin.eval()(clip, **inputs)
        return used.others()

    with suppress(Exception):  # it needs values
        return unused_on(networks.duplicate(network), "meta")
    twin = networks.duplicate(network)
    frozen = set()
    for name, parameter in twin.named_parameters(remove_duplicate=False):
        if not parameter.requires_grad:
            frozen.add(name)
    if not frozen:
        return set()
    try:
        return frozen & unused_on(twin, "cuda" if gpu_allowed() else "cpu")
    except Exception as error:  # foreign code raises anything
        raise VSRError(
            f"{network.name} fails on a clip of {frames} frames, so its parameters cannot be "
            f"counted: {foreign.explain(error)}; {foreign.remedy_for(error)}."
        ) from error


def _foreign_flops(
    network: Network, frames: int, height: int, width: int, size: tuple[int, int] | None
) -> tuple[int, int]:
    """Return `_clip_flops`, on the meta device if the network runs there, else on its own."""
    with suppress(Exception):  # a real fault is raised again below
        return _clip_flops(network, frames, height, width, size)
    if (
        network.lookahead is None
        and network.period == 1
        and frames > (short := max(SHORT, network.min_frames) | 1)
    ):
        # BasicVSR++ and its successors test the values of an even clip for being mirrored.
        with suppress(Exception):
            twin = networks.duplicate(network).to("meta").eval()
            base, longer = (_count(twin, each, height, width, size) for each in (short, short + 2))
            total, deform = (
                a + (frames - short) * (b - a) // 2 for a, b in zip(base, longer, strict=True)
            )
            return total, deform
    try:
        return _flops_with_values(network, frames, height, width, size)
    except VSRError:
        raise
    except Exception as error:
        raise VSRError(
            f"{network.name} fails on frames of {width}x{height}: {foreign.explain(error)}; "
            f"{foreign.remedy_for(error)}."
        ) from error


def _flops_with_values(
    network: Network, frames: int, height: int, width: int, size: tuple[int, int] | None
) -> tuple[int, int]:
    """Return `_clip_flops` on the network's own device, or else on a GPU that this process may use.

    Some networks, such as IART and MIA-VSR, create CUDA tensors wherever their input is.
    """
    device = next((parameter.device.type for parameter in network.parameters()), "cpu")
    with sdpa_kernel(SDPBackend.MATH):  # the counter does not know the CPU's fused attention
        try:
            return _clip_flops(network, frames, height, width, size, device)
        except Exception as error:
            if device != "cpu" or "cuda" not in str(error).lower() or not gpu_allowed():
                raise
        return _clip_flops(network, frames, height, width, size, "cuda")


def _clip_flops(
    network: Network,
    frames: int,
    height: int,
    width: int,
    size: tuple[int, int] | None,
    device: str = "meta",
) -> tuple[int, int]:
    """Return the FLOPs for a whole clip: the total, and the part in deformable convolutions.

    A multiply-add counts as two. A network that restores the middle frame of a window repeats the
    same work for every frame. In other networks every further `period` of frames costs the same, so
    the cost of long clips is extrapolated.
    """
    network = networks.duplicate(network).to(device).eval().requires_grad_(False)
    if network.wraps_foreign and (tiles := network.options.get("tiles")):
        wholes = frames, height, width
        sizes, overlaps = ((*tiles[key], tiles[key][1]) for key in ("size", "overlap"))
        count = math.prod(
            len(range(0, w - s, s - o)) + 1 for w, s, o in zip(wholes, sizes, overlaps, strict=True)
        )
        length, rows, columns = map(min, wholes, sizes, strict=False)
        total, deform = _count(network, length, rows, columns, size, device)
        return count * total, count * deform
    if network.window or network.wraps_foreign and network.causal:
        total, deform = _count(network, network.window or 1, height, width, size, device)
        return frames * total, frames * deform
    short = max(SHORT, network.min_frames, network.chunk)
    short += (frames - short) % network.period
    periods = (frames - short) // network.period
    if periods < 2:
        return _count(network, frames, height, width, size, device)
    base, longer = (
        _count(network, count, height, width, size, device)
        for count in (short, short + network.period)
    )
    total, deform = (
        cost + periods * (more - cost) for cost, more in zip(base, longer, strict=True)
    )
    return total, deform


def _count(
    network: Network,
    frames: int,
    height: int,
    width: int,
    size: tuple[int, int] | None = None,
    device: str = "meta",
) -> tuple[int, int]:
    """Count the total and deformable-convolution FLOPs by running the network on a device."""
    deform = _deform_operator(network)
    counter = FlopCounterMode(
        display=False, custom_mapping={deform: _deform_flops} if deform else {}
    )
    clip, inputs = _random_inputs(network, frames, height, width, size, device)
    try:
        with torch.no_grad(), abridged() as rounds, _KnownShapes(), counter, ShapesOnly():
            counter.flop_registry = {
                key: partial(_repeated_flops, rounds, formula)
                for key, formula in counter.flop_registry.items()
            }
            network(clip, **inputs)
    except ValueError as error:
        raise VSRError(str(error)) from error
    return counter.get_total_flops(), counter.get_flop_counts().get("Global", {}).get(deform, 0)


def _random_inputs(
    network: Network,
    frames: int,
    height: int,
    width: int,
    size: tuple[int, int] | None,
    device: str,
) -> tuple[Tensor, dict[str, object]]:
    """Return a random clip (1, T, 3, h, w), and the keyword arguments that the network needs."""
    generator = torch.Generator("cpu" if device == "meta" else device).manual_seed(0)
    clip = torch.rand(1, frames, 3, height, width, device=device, generator=generator)
    inputs: dict[str, object] = {
        name: clip.new_zeros(1, frames, *kind.shape(height, width))
        for name, kind in kinds.of_network(network).items()
    }
    if size is not None:
        inputs["size"] = size
    return clip, inputs


def _repeated_flops(
    rounds: list[int], formula: Callable[..., int], *args: object, **kwargs: object
) -> int:
    """Return an operation's FLOPs, multiplied by the iterations of the abridged loops around it."""
    return int(math.prod(rounds) * formula(*args, **kwargs))


class ShapesOnly(TorchDispatchMode):
    """A dispatch mode that replaces uncounted operations on meta tensors by empty results.

    PyTorch needs up to 35 ms for each such operation, because it runs their definitions in Python.
    """

    def __torch_dispatch__(
        self, operation: Any, types: Any, args: tuple[Any, ...] = (), kwargs: Any = None
    ) -> Any:
        # A tensor with data needs the real result, because a network may cache it.
        if not (args and isinstance(args[0], torch.Tensor) and args[0].is_meta):
            return operation(*args, **(kwargs or {}))
        match operation:
            case aten.upsample_bilinear2d.default | aten.upsample_bicubic2d.default:
                return args[0].new_empty(*args[0].shape[:2], *args[1])
            case aten.grid_sampler_2d.default:
                return args[0].new_empty(*args[0].shape[:2], *args[1].shape[1:3])
            case (
                aten.clamp.default | aten.gelu.default | aten.leaky_relu.default | aten.relu.default
            ):
                return torch.empty_like(args[0])
            case aten.leaky_relu_.default | aten.relu_.default:
                return args[0]
        return operation(*args, **(kwargs or {}))


class _KnownShapes(TorchDispatchMode):
    """A dispatch mode that works out an operation's result on meta tensors once for given shapes.

    Networks repeat their operations for every block and frame. Enter it before the counter, which
    then still sees each repetition.
    """

    def __torch_dispatch__(
        self, operation: Any, types: Any, args: tuple[Any, ...] = (), kwargs: Any = None
    ) -> Any:
        return result_of(operation, args, kwargs or {})


def _deform_operator(network: Network) -> object:
    """Return torchvision's deformable convolution operator, or None if the network lacks it.

    torchvision is imported only when needed, because that takes longer than most counts.
    """
    if "torchvision.ops" not in sys.modules and not any(
        isinstance(module, ModulatedDeformConv) for module in network.modules()
    ):
        return None
    import torchvision.ops  # noqa: F401 - registers the operator

    return torch.ops.torchvision.deform_conv2d


def _deform_flops(
    x: torch.Size, weight: torch.Size, *rest: object, out_shape: torch.Size, **options: object
) -> int:
    """Return a deformable convolution's FLOPs: two per multiplication, none for the sampling."""
    return 2 * math.prod(out_shape) * math.prod(weight[1:])
