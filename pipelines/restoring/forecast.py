"""Forecasts the downloads, memory and time of a network with frozen pretrained parts.

The user sees the forecast before gigabytes are downloaded and hours are spent.
"""

from __future__ import annotations

import json
import time
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

import torch
from humanize import natural_list, naturalsize
from safetensors import safe_open
from torch import nn
from torch.nn import functional as F

from models import Network
from models.checkpoints import METADATA
from models.common.frozen import LAYOUTS, Source
from models.diffusion import chunks
from pipelines import networks
from pipelines.restoring.meta_counters import work
from pipelines.restoring.passes import check_passes, windows
from pipelines.restoring.restore import TILE_OVERLAP
from pipelines.restoring.speed import PLAIN, Speed, running
from pipelines.restoring.tiles import Size, tiles
from pipelines.support.console.progress import format_duration
from pipelines.support.disk import files
from pipelines.support.errors import VSRError
from pipelines.support.machine.cpu import free_memory
from pipelines.weights import pretrained

TRIAL_SECONDS = 0.3
"""How long the trial convolution is repeated to measure the device's speed."""


@dataclass(frozen=True)
class Job:
    """The restoration work to forecast: the clips, and the options of `restore`.

    `clips` has the frame count and (h, w) of every LR clip. Without a `window`, each clip is
    restored in one pass.
    """

    clips: list[tuple[int, Size]]
    window: int | None
    overlap: int
    mirrored: bool = False
    tile: int | None = None
    tile_overlap: int = TILE_OVERLAP


def of_network(network: Network, job: Job, device: str, speed: Speed = PLAIN) -> list[str]:
    """Return sentences that forecast the downloads, memory and time of a job.

    The network must be loaded on the CPU. The list is empty if the network has no frozen parts or
    the job has no clips.

    Raises:
        VSRError: the network cannot do the job, or the configuration of a frozen part is not
            available.
    """
    if not network.frozen or not job.clips:
        return []
    meta_network = _without_weights(
        network.name, network.options, {name: part.source for name, part in network.frozen.items()}
    )
    return _sentences(
        meta_network, job, device, speed, loaded=_bytes(network) if device == "cpu" else 0
    )


def of_file(checkpoint: Path, job: Job, device: str) -> list[str]:
    """Return the forecast of `of_network` for a checkpoint file, reading only its metadata."""
    with safe_open(files.local(checkpoint), framework="numpy") as file:
        stored = json.loads(file.metadata()[METADATA])
    sources = {name: Source(**source) for name, source in stored.get("frozen", {}).items()}
    return _sentences(
        _without_weights(stored["network"], stored["options"], sources),
        job,
        device,
        PLAIN,
        loaded=0,
    )


def fetch(network: Network) -> None:
    """Download and verify all frozen parts, so that none is found missing after an hour of work.

    Raises:
        VSRError: a part cannot be downloaded or verified.
    """
    try:
        for part in network.frozen.values():
            part.folder()
    except ValueError as error:
        raise VSRError(str(error)) from error


def _without_weights(
    name: str, options: Mapping[str, object], sources: Mapping[str, Source | None]
) -> Network:
    with torch.device("meta"):
        network = networks.create(name, **options).eval()
    for part, source in sources.items():
        network.frozen[part].source = source
    return network


def _sentences(network: Network, job: Job, device: str, speed: Speed, loaded: int) -> list[str]:
    """Return the three sentences of a forecast: downloads, memory and time.

    `loaded` is the number of bytes of the network's weights that are already in the device's
    memory.
    """
    operations, memory = _totals(network, job)
    meta_tensor = torch.empty(0, device="meta")
    part_bytes = {
        name: _bytes(part.module(meta_tensor))
        for name, part in network.frozen.items()
        if LAYOUTS[name].classes
    }
    weights = _bytes(network) + sum(part_bytes.values())
    free = (torch.cuda.mem_get_info()[0] if device == "cuda" else free_memory()) + loaded
    advice = ": expect tiles or a failure, or restore fewer frames at a time" * (
        weights + memory > free
    )
    rate = _rate(device, speed)
    frames = sum(count for count, _ in job.clips)
    return [
        _downloads(network, part_bytes),
        f"{network.name} needs {naturalsize(weights)} for weights and {naturalsize(memory)} for frames, "
        f"counted in float32; {device} has {naturalsize(free)} free{advice}.",
        f"{network.name} takes {format_duration(operations / rate)} or more for {frames} frames: "
        f"{operations / 1e9:,.0f} GMAC are counted, and a trial convolution on {device} did "
        f"{rate / 1e9:,.0f} per second.",
    ]


def _totals(network: Network, job: Job) -> tuple[float, int]:
    """Return a job's total multiply-accumulates, and the peak bytes of its largest pass.

    Only one chunk is counted per frame size; its cost per frame is applied to all other chunks.
    """
    overlap = (network.chunk - network.period) // 2
    passes: dict[Size, list[int]] = defaultdict(list)
    for count, size in job.clips:
        if job.window:
            check_passes(network, job.window, job.overlap)
        clip_passes = (
            windows(range(count), job.window, job.overlap)
            if job.window
            else [([0] * count, 0, count)]
        )
        passes[size] += [len(frames) * (2 if job.mirrored else 1) for frames, _, _ in clip_passes]
    operations, memory = 0.0, 0
    for (height, width), lengths in passes.items():
        restored = round(network.scale * height), round(network.scale * width)
        tile_count = (
            len(list(tiles((height, width), restored, job.tile, job.tile_overlap)))
            if job.tile
            else 1
        )
        height, width = (min(side, job.tile or side) for side in (height, width))
        longest = max(1, *lengths)
        counted = work(network, chunk := min(longest, network.chunk), height, width)
        processed_frames = sum(
            part.stop - part.start
            for length in lengths
            for part, _ in chunks.chunks(length, network.chunk, overlap)
        )
        operations += tile_count * counted.operations * processed_frames / chunk
        memory = max(
            memory,
            counted.memory + round((longest - chunk) * 3 * 4 * height * width * network.scale**2),
        )
    return operations, memory


def _downloads(network: Network, sizes: Mapping[str, int]) -> str:
    sources = network.frozen_sources
    missing = {
        name: source for name, source in sources.items() if pretrained.needs_download(name, source)
    }
    if not missing:
        return f"{network.name} downloads nothing: its {natural_list(list(sources))} can be read from disk."
    locations = (
        f"{source.location} (licence {source.licence or 'not stated'})"
        for source in missing.values()
    )
    size = naturalsize(sum(sizes.get(name, 0) for name in missing))
    return f"{network.name} downloads about {size} from huggingface.co: {natural_list(list(locations))}."


def _rate(device: str, speed: Speed) -> float:
    """Measure the device's multiply-accumulates per second in a denoiser-like convolution.

    Most other layers are slower.
    """
    channels = 320
    x = torch.ones(
        (1, channels, 32, 32) if device == "cpu" else (8, channels, 90, 160), device=device
    )
    kernel = x.new_ones(channels, channels, 3, 3)

    def seconds() -> float:
        began = time.perf_counter()
        F.conv2d(x, kernel, padding=1)[0, 0, 0, 0].item()  # `item` waits for the device
        return time.perf_counter() - began

    with torch.inference_mode(), running(speed, device):
        seconds()  # warm-up: libraries choose their kernels
        durations = [seconds()]
        while sum(durations) < TRIAL_SECONDS:
            durations.append(seconds())
    return x.numel() * channels * 9 * len(durations) / sum(durations)


def _bytes(module: nn.Module) -> int:
    return 4 * sum(parameter.numel() for parameter in module.parameters())
