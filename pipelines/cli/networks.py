"""Network options shared by several commands, and the commands card and export-network."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path
from typing import Annotated, Any

import typer

from pipelines.support.errors import VSRError

Scale = Annotated[
    float | None, typer.Option(min=1, help="Scale factor for networks that support any scale, e.g. 2.5; 4 by default.")
]


def card(
    method: Annotated[str, typer.Argument(metavar="METHOD", help="A network, e.g. basicvsr.")],
    lr: Annotated[str, typer.Option(metavar="HxW", help="Size of the LR frame.")] = "180x320",
    frames: Annotated[int, typer.Option(min=1, help="Length of the clip, over which the cost is averaged.")] = 100,
    scale: Scale = None,
    as_json: Annotated[bool, typer.Option("--json", help="Print JSON.")] = False,
    profile: Annotated[
        str | None,
        typer.Option(
            help="A profile of the method, e.g. published: count its network, and estimate the GPU memory of its training."
        ),
    ] = None,
) -> None:
    """Print the parameters of a network and its multiply-accumulate operations per frame, counted as in papers; with --profile also the
    memory of a training step."""
    from pipelines import networks, params
    from pipelines.restoring.cost import cost

    height, width = pixels("--lr", lr)
    recipe = params.Profile()
    if profile is not None:
        recipe = params.entry(f"profile of {method}", params.entry("method", params.load().methods, method), profile)
    network = networks.restorer(networks.create(method, **recipe.options))
    size = sized(network, scale, None)((height, width))
    found = cost(network, height, width, frames, size)
    memory, lines = _step_memory(method, recipe) if recipe.training else ({}, [f"{profile} has no training"] if profile else [])
    if as_json:
        print(json.dumps({"method": method, **found, **memory}))
        return
    enlarged = f" to {size[0]}x{size[1]}" if size else ""
    print(f"{method} at {height}x{width}{enlarged}, per frame of a clip of {frames}")
    print(f"  parameters                          {found['parameters']:,}")
    print(f"  GMAC                                {found['gmacs']:.1f}")
    print(f"  GMAC without deformable convolution {found['gmacs_without_deform']:.1f}")
    for line in lines:
        print(line)


def _step_memory(method: str, recipe: Any) -> tuple[dict[str, int], list[str]]:
    """The estimated memory of a profile's training step, as fields of JSON and as lines."""
    from pipelines.training.memory import RESERVE, estimate

    training = recipe.training
    memory = estimate(method, recipe.options, training)
    fitting = ", ".join(f"{min(training.batch, memory.samples(size))} in {size} GB" for size in (24, 48, 80))
    return {"networks_bytes": memory.networks, "sample_bytes": memory.sample, "batch": training.batch}, [
        f"a training step, estimated in float32, with a batch of {training.batch}",
        f"  weights, gradients and optimiser    {memory.networks / 1e9:.2f} GB",
        f"  each sample                         {memory.sample / 1e9:.2f} GB",
        f"  samples at a time                   {fitting}, leaving {RESERVE / 1e9:g} GB to CUDA",
    ]


def export_network(
    method: Annotated[
        str,
        typer.Argument(
            metavar="NAME|FILE", help="A checkpoint, the name of published weights, or a network without weights, e.g. bicubic."
        ),
    ],
    destination: Annotated[Path, typer.Argument(metavar="OUT.onnx", help="Output file; must not exist yet.")],
    lr: Annotated[str, typer.Option(metavar="HxW", help="Size of the input frames, which is fixed in the file.")] = "180x320",
    frames: Annotated[int, typer.Option(min=1, help="Length of the input clips, if the network takes clips.")] = 7,
    scale: Scale = None,
    size: Annotated[str | None, typer.Option(metavar="HxW", help="Size of the restored frames, instead of --scale.")] = None,
) -> None:
    """Export a network to ONNX and compare its output in onnxruntime with PyTorch; see docs/export.md."""
    from pipelines.exporting.export import export

    if destination.suffix.lower() != ".onnx":
        raise VSRError(f"OUT is {str(destination)!r}: choose a name that ends in .onnx.")
    if destination.exists():
        raise VSRError(f"{destination} already exists: choose another name.")
    network = _named(method)
    taken = pixels("--lr", lr)
    found = export(network, destination, taken, frames, sized(network, scale, size)(taken))
    print(f"{network.name} exported to {destination}, compared with PyTorch:")
    for one in found:
        print(
            f"  {one.frames + ':':17} maximum difference {one.difference:.1e}, PSNR {one.psnr:.1f} dB; "
            f"time per call {one.torch_ms:.0f} ms in PyTorch, {one.onnx_ms:.0f} ms in onnxruntime"
        )


def _named(text: str) -> Any:
    """The network of a checkpoint, of published weights, or of that name."""
    import models

    if text in models.names() and not Path(text).is_file():
        return chosen(text, None)
    return chosen(None, weights_file(text))


def weights_file(text: str) -> Path:
    """The file of a network's parameters: a path, or the name of published ones, which are downloaded if they are missing.

    Raises:
        VSRError: no published parameters of a network have this name, or they cannot be downloaded.
    """
    from pipelines import weights

    path = Path(text)
    return path if path.suffix or path.exists() or weights.is_path(text) else weights.checkpoint(text)


def chosen(method: str | None, weights: Path | None) -> Any:
    """Create the network that the options choose, with its parameters.

    Raises:
        VSRError: neither option is given, or the network needs weights.
    """
    from pipelines import networks

    if weights is not None:
        return networks.restorer(networks.load(weights, expect=method))
    if method is None:
        raise VSRError("no network is chosen: give --weights FILE, or a --method that needs none, such as bicubic.")
    network = networks.restorer(networks.create(method))
    if network.needs_weights:
        raise VSRError(f"{method} needs trained parameters: give them with --weights FILE.")
    return network


def sized(network: Any, scale: float | None, size: str | None) -> Callable[[tuple[int, int]], tuple[int, int] | None]:
    """A function from the size of LR frames to the size of restored ones by these options; it returns None if the network determines the size.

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
            f"{network.name} only supports a scale of {network.scale:g}: omit {'--scale' if size is None else '--size'}, "
            "or choose a network for any scale, e.g. bicubic."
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
        VSRError: it is not a size.
    """
    height, _, width = text.partition("x")
    if not (text.isascii() and height.isdigit() and width.isdigit() and int(height) and int(width)):
        raise VSRError(f"{option} is {text!r}: give height x width in pixels, e.g. 180x320.")
    return int(height), int(width)


def guiding(
    network: Any, weights: Path | None, name: str | None, device: str, masks: str | None = None
) -> Callable[[Any], tuple[Any, Any]]:
    """A function from a clip to the network's inputs: the frames, and their priors by keyword.

    Args:
        network: see `chosen`.
        weights: its parameters; a training record beside them contains the prior that it was trained with.
        name: a prior of params.yaml, None for the one in the record.
        device: for computing the prior.
        masks: instead of `name`, an entry of `masks` in params.yaml or its prior. It need not be the one in the record.

    Raises:
        VSRError: the network uses no prior or another one, or the prior cannot be computed from footage.
    """
    from pipelines import params
    from pipelines.priors import computed

    if masks is not None and name is not None:
        raise VSRError("--masks and --prior exclude each other: choose one.")
    if masks is not None and "masks" not in network.priors:
        raise VSRError(f"{network.name} is not guided by masks: omit --masks.")
    if not network.priors:
        if name is not None:
            raise VSRError(f"{network.name} uses no prior: omit --prior.")
        return lambda clip: (clip.frames(), {})
    loaded = params.load()
    known = loaded.priors_of(network.priors)
    trained = _trained_prior(weights)
    if masks is not None:
        segmenters = {prior: prior for prior in loaded.priors_of(("masks",))}
        name = params.entry("masks", segmenters | {key: entry.prior for key, entry in loaded.masks.items()}, masks)
        trained = None
    kinds = " and ".join(network.priors)
    if not known or (trained and trained["kind"] == "rendered"):
        raise VSRError(
            f"{network.name} needs {kinds} from a renderer, which cannot be computed from footage: test it on a rendered corpus."
        )
    if name is None and trained:
        name = str(trained["name"])
    if name is None:
        raise VSRError(f"{network.name} is guided by {kinds}: choose a prior with --prior, one of {', '.join(known)}.")
    model = params.entry("prior", known, name)
    _check_prior(trained, name, model)
    worker = computed.worker(model, device)
    return lambda clip: computed.with_priors(worker, network.priors, clip.frames(), clip.size)


DEFAULT = {"steps": 5, "rate": 1e-4, "optimiser": "adam", "kernel": "estimated"}
"""How a network adapts to footage if there is no training record: the settings published for `ada_vsr`."""


def adapting(network: Any, weights: Path | None, steps: int | None, device: str) -> Callable[[Any, int], Any]:
    """A function from a clip, and the maximum number of frames to adapt to, to the network that restores the clip.

    Args:
        network: see `chosen`.
        weights: its parameters; a training record beside them contains the settings for the adaptation.
        steps: replaces the number in the record; 0 for no adaptation.
        device: for the adaptation. In place of Apple's GPU, which lacks the gradient of deformable convolution, the CPU adapts.
    """
    from pipelines import params
    from pipelines.training import saved_network

    record = _record(weights)
    found = saved_network.adaptation(record) if record else None
    if steps is not None and steps > 0:
        found = params.Adaptation.model_validate({**(found.model_dump() if found else DEFAULT), "steps": steps})
    if found is None or steps == 0:
        return lambda clip, most: network
    if found.kernel == "oracle":  # the degradation of footage is unknown
        found = found.model_copy(update={"kernel": "estimated"})
    if device == "mps":
        typer.echo("Apple's GPU lacks some gradients: adapting on the CPU, then restoring on the GPU.", err=True)
        device = "cpu"

    def adapted_to(clip: Any, most: int) -> Any:
        from itertools import islice

        from pipelines.restoring.adapting import adaptation_range, adapted

        seen = adaptation_range(clip.count, most)
        return adapted(network, list(islice(clip.frames(), seen.start, seen.stop)), found, device)

    return adapted_to


def _record(weights: Path | None) -> dict[str, Any] | None:
    """The training record beside a file of parameters, None if there is none."""
    from pipelines.training import saved_network

    if weights is None or weights.name != saved_network.WEIGHTS or not (weights.parent / saved_network.RECORD).is_file():
        return None
    return saved_network.read(weights.parent)


def _trained_prior(weights: Path | None) -> dict[str, Any] | None:
    """The prior in the training record beside a file of parameters, None if there is none."""
    record = _record(weights)
    return record.get("prior") if record else None


def _check_prior(trained: dict[str, Any] | None, name: str, model: Any) -> None:
    """Check that a prior is the same as in training, whatever its name.

    Raises:
        VSRError: it is another one.
    """
    from pipelines import weights

    found = weights.provenance(model)
    if trained is None or trained["model"] == found:
        return
    wanted, given = (", ".join(f"{key} {value}" for key, value in model.items()) for model in (trained["model"], found))
    raise VSRError(
        f"the network was trained with the prior {trained['name']} ({wanted}), but {name} is another one ({given}): choose the first with --prior."
    )
