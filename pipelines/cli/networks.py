"""The commands card and export-network."""

from __future__ import annotations

import json
import logging
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from models import Network
    from pipelines.params import Profile

Scale = Annotated[
    float | None,
    typer.Option(
        min=1, help="Scale factor for networks that support any scale, e.g. 2.5; 4 by default."
    ),
]

log = logging.getLogger(__name__)

_LARGE = 3_000_000
"""The parameters above which a training step can take minutes and many gigabytes on a CPU."""


def card(
    method: Annotated[str, typer.Argument(metavar="METHOD", help="A network, e.g. basicvsr.")],
    lr: Annotated[str, typer.Option(metavar="HxW", help="Size of the LR frame.")] = "180x320",
    frames: Annotated[
        int, typer.Option(min=1, help="Length of the clip, over which the cost is averaged.")
    ] = 100,
    scale: Scale = None,
    as_json: Annotated[bool, typer.Option("--json", help="Print JSON.")] = False,
    profile: Annotated[
        str | None,
        typer.Option(
            help="A profile of the method, e.g. published: count its network, and estimate the GPU "
            "memory of its training."
        ),
    ] = None,
) -> None:
    """Print the size and cost of a network.

    These are its parameters and its multiply-accumulate operations per frame, counted as in papers.
    With --profile, the memory of a training step is estimated too. A network of your own is first
    taken through a training step, a save, a load and a test frame. With more than three million
    parameters, that needs a --profile with a training.
    """
    from models.common.registry import is_foreign
    from pipelines import networks, params
    from pipelines.restoring.cost import cost

    height, width = pixels("--lr", lr)
    level = logging.DEBUG if as_json else logging.INFO
    recipe = params.Profile()
    if profile is not None:
        recipe = params.entry(
            f"profile of {method}", params.entry("method", params.load().methods, method), profile
        )
    network = networks.restorer(networks.create(method, **recipe.arguments))
    size = sized(network, scale, None)((height, width))
    if is_foreign(network) and (recipe.training or not profile):
        _rehearse(network, recipe, (frames, height, width), level)
    if is_foreign(network):
        log.log(level, "counting the operations of %s", method)
    counts = cost(network, height, width, frames, size)
    if recipe.training:
        memory, lines = _step_memory(network, recipe)
    else:
        memory = {}
        not_estimated = "The memory of a step is estimated for a profile with its own `training`."
        lines = [not_estimated] if profile else []
    if as_json:
        print(json.dumps({"method": method, **counts, **memory}))
        return
    to_size = f" to {size[0]}x{size[1]}" if size else ""
    print(f"{method} at {height}x{width}{to_size}, per frame of a clip of {frames}")
    print(f"  parameters                          {counts['parameters']:,}")
    print(f"  GMAC                                {counts['gmacs']:.1f}")
    print(f"  GMAC without deformable convolution {counts['gmacs_without_deform']:.1f}")
    for line in lines:
        print(line)


def _rehearse(network: Network, recipe: Profile, clip: tuple[int, int, int], level: int) -> None:
    """Try a user's network in a training step; a large one only if the profile has a training."""
    from pipelines import networks
    from pipelines.support.console import notes
    from pipelines.training.preflight import rehearsal

    if not network.state_dict() or network.frozen:
        return
    if not recipe.training and sum(each.numel() for each in network.parameters()) > _LARGE:
        advice = "%s is large, so no training step is tried; --profile with a `training` tries one"
        return log.log(level, advice, network.name)
    log.log(level, "trying a training step of %s", network.name)
    training = recipe.training or rehearsal.any_recipe(network, clip)
    notes.show(rehearsal.rehearse(networks.duplicate(network), training))


def _step_memory(network: Network, recipe: Profile) -> tuple[dict[str, int], list[str]]:
    """Estimate the memory of a profile's training step; return JSON fields and lines to print."""
    from models.common import foreign, registry
    from pipelines.training.costs.memory import RESERVE, estimate

    training = recipe.training
    assert training is not None
    try:
        memory = estimate(network.name, recipe.arguments, training)
    except Exception as error:
        if not registry.is_foreign(network):
            raise
        return {}, [f"a step's memory cannot be estimated from shapes: {foreign.explain(error)}"]
    fitting = ", ".join(
        f"{min(training.batch, memory.samples(size))} in {size} GB" for size in (24, 48, 80)
    )
    return {
        "networks_bytes": memory.networks,
        "sample_bytes": memory.sample,
        "batch": training.batch,
    }, [
        f"a training step, estimated in float32, with a batch of {training.batch}",
        f"  weights, gradients and optimiser    {memory.networks / 1e9:.2f} GB",
        f"  each sample                         {memory.sample / 1e9:.2f} GB",
        f"  samples at a time                   {fitting}, leaving {RESERVE / 1e9:g} GB to CUDA",
    ]


def export_network(
    method: Annotated[
        str,
        typer.Argument(
            metavar="NAME|FILE",
            help="A checkpoint, the name of published weights, or a network without weights, e.g. "
            "bicubic.",
        ),
    ],
    destination: Annotated[
        Path,
        typer.Argument(
            metavar="OUT", help="An .onnx, .pth or .safetensors file; must not exist yet."
        ),
    ],
    lr: Annotated[
        str, typer.Option(metavar="HxW", help="Size of the input frames; fixed unless --free-size.")
    ] = "180x320",
    frames: Annotated[
        int, typer.Option(min=1, help="Length of the input clips, if the network takes clips.")
    ] = 7,
    scale: Scale = None,
    size: Annotated[
        str | None,
        typer.Option(metavar="HxW", help="Size of the restored frames, instead of --scale."),
    ] = None,
    free_size: Annotated[
        bool,
        typer.Option(
            "--free-size",
            help="Let the file take frames of any size; for single-frame and online networks.",
        ),
    ] = False,
) -> None:
    """Export a network to ONNX, or its weights as a plain state dict.

    The output in onnxruntime is then compared with that of PyTorch; see docs/export.md. A state dict
    has the names of the network's own class, so that class or spandrel loads it.
    """
    from pipelines.tools.exporting import state_dict
    from pipelines.tools.exporting.engines import OPENVINO
    from pipelines.tools.exporting.export import export

    if destination.suffix.lower() not in (".onnx", *state_dict.SUFFIXES):
        raise VSRError(
            f"OUT is {str(destination)!r}: choose a name that ends in .onnx, .pth or .safetensors."
        )
    if destination.exists():
        raise VSRError(f"{destination} already exists: choose another name.")
    network = _load_named(method)
    lr_size = pixels("--lr", lr)
    if destination.suffix.lower() in state_dict.SUFFIXES:
        state_dict.write(network, destination, lr_size)
        return print(f"The weights of {network.name} were written to {destination}.")
    comparisons = export(
        network, destination, lr_size, frames, sized(network, scale, size)(lr_size), free_size
    )
    print(f"{network.name} exported to {destination}, compared with PyTorch:")
    for comparison in comparisons:
        where = f"{comparison.lr[0]}x{comparison.lr[1]}, " if free_size else ""
        print(
            f"  {where}{comparison.frames + ':':17} maximum difference "
            f"{comparison.difference:.1e}, PSNR {comparison.psnr:.1f} dB; time per call "
            f"{comparison.torch_ms:.0f} ms in PyTorch, {comparison.onnx_ms:.0f} ms in "
            f"{comparison.engine}"
        )
    if free_size and all(comparison.engine != OPENVINO for comparison in comparisons):
        print(f"  not compared in {OPENVINO}, which is not installed")


def _load_named(text: str) -> Network:
    """Load the network that `text` names: a checkpoint, published weights, or an architecture."""
    import models
    from pipelines.tools.footage.model import chosen, weights_file
    from pipelines.weights.registry import published

    if text in models.names() and not Path(text).is_file() and not published(text):
        return chosen(text, None)
    return chosen(None, weights_file(text))


def sized(
    network: Network, scale: float | None, size: str | None
) -> Callable[[tuple[int, int]], tuple[int, int] | None]:
    """Turn `--scale` and `--size` into a function from the LR size to the output size.

    The function returns None if neither option is given, so that the network determines the size.

    Raises:
        VSRError: the options contradict each other or the network.
    """
    import math

    if scale is None and size is None:
        return lambda lr: None
    if scale is not None and size is not None:
        raise VSRError("--scale and --size exclude each other: choose one.")
    if not network.any_scale:
        raise VSRError(
            f"{network.name} only supports a scale of {network.scale:g}: omit "
            f"{'--scale' if size is None else '--size'}, or choose a network for any scale, e.g. "
            "bicubic."
        )
    if size is not None:
        fixed = pixels("--size", size)
        return lambda lr: fixed
    if not math.isfinite(factor := scale or 1):
        raise VSRError(f"--scale is {scale}: choose a finite number, at least 1.")
    return lambda lr: (round(factor * lr[0]), round(factor * lr[1]))


def pixels(option: str, text: str) -> tuple[int, int]:
    """Parse the value of an option as (height, width).

    Raises:
        VSRError: `text` is not of the form HxW.
    """
    height, _, width = text.partition("x")
    if not (text.isascii() and height.isdigit() and width.isdigit() and int(height) and int(width)):
        raise VSRError(f"{option} is {text!r}: give height x width in pixels, e.g. 180x320.")
    return int(height), int(width)
