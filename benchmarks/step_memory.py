"""The memory of a training step of every published recipe, as the table of README.md in this
folder.

`python -m benchmarks.step_memory [METHOD …]` estimates it, without a GPU. `python -m
benchmarks.step_memory --check [--device cuda]` compares estimates with the allocations of real
trainings on small crops.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import accumulate
from typing import Any
from unittest.mock import patch

import torch
from torch.profiler import ProfilerActivity, profile

from models import Network
from pipelines import networks, params
from pipelines.priors import kinds
from pipelines.support.errors import VSRError
from pipelines.training import loop
from pipelines.training.batches.batch import Batch
from pipelines.training.costs.memory import Memory, estimate
from pipelines.training.restoration import Restoration

GPUS = {24: "24 GB", 48: "48 GB (L40S)", 80: "80 GB (A100, H100)", 141: "141 GB (H200)"}
"""By their memory in GB."""

SHORT = ("compared", "small", "fine_tuned", "frozen", "claims")
"""How the names of the profiles begin that train in minutes on a CPU."""

CHECKED = (
    ("basicvsr", "published"),
    ("realbasicvsr", "without_gan"),
    ("safmn", "published"),
    ("rdg_s", "published"),
)
"""Without deformable convolution, which a CPU computes in another way than a GPU."""


def published() -> dict[str, dict[str, params.Profile]]:
    """By method, the profiles with a training of a paper's size, `published` first."""
    found = {
        method: {
            name: profiles[name]
            for name in sorted(profiles, key=lambda name: name != "published")
            if profiles[name].training and not name.startswith(SHORT)
        }
        for method, profiles in params.load().methods.items()
        if "shipped" not in profiles and method != "image"  # its network comes from a file
    }
    return {method: profiles for method, profiles in found.items() if profiles}


def main(methods: Sequence[str] = ()) -> None:
    """Print the table for some methods, by default all.

    Raises:
        VSRError: a method has no published recipe.
    """
    known = published()
    chosen = {
        method: params.entry("method with a published recipe", known, method)
        for method in methods or known
    }
    print(
        "| method | profiles | batch | networks, GB | one sample, GB | smallest GPU | samples at a time on it |"
    )
    print("|---|---|--:|--:|--:|---|--:|")
    for method, profiles in chosen.items():
        for row in _rows(method, profiles):
            print(row, flush=True)


def _rows(method: str, profiles: Mapping[str, params.Profile]) -> Iterator[str]:
    """Profiles with the same figures share a row."""
    names: dict[str, list[str]] = {}
    for name, chosen in profiles.items():
        assert chosen.training is not None
        names.setdefault(
            _cells(estimate(method, chosen.options, chosen.training), chosen.training.batch), []
        ).append(f"`{name}`")
    return (f"| `{method}` | {', '.join(same)} | {cells} |" for cells, same in names.items())


def _cells(memory: Memory, batch: int) -> str:
    size = next((size for size in GPUS if memory.samples(size)), None)
    fitting = (
        f"more than {max(GPUS)} GB | 0"
        if size is None
        else f"{GPUS[size]} | {min(batch, memory.samples(size))}"
    )
    return f"{batch} | {memory.networks / 1e9:.2f} | {memory.sample / 1e9:.2f} | {fitting}"


class _Noise:
    """A source with one random sample."""

    def __init__(self, network: Network, training: params.Training, device: torch.device) -> None:
        self.scale, self.time_scale, self.views = network.scale, 1, []  # type: ignore[var-annotated]
        frames, crop = training.clip_length * (1 + training.mirror), training.crop
        shapes = {"lr": (3, crop), "hr": (3, round(network.scale * crop))}
        shapes |= {name: (kinds.get(name).channels, crop) for name in network.priors}
        self._sample = {
            name: torch.rand(1, frames, planes, side, side, device=device)
            for name, (planes, side) in shapes.items()
        }

    def batch(self, step: int, indices: Iterable[int], device: torch.device) -> Batch:
        return dict(self._sample)


def measured(
    method: str, options: Mapping[str, Any], training: params.Training, device: str = "cpu"
) -> int:
    """The most bytes that PyTorch's allocator has given out at one time during a real training, one
    sample at a time.
    """

    def train() -> None:
        network = networks.create(method, **options)
        task = Restoration(network, training, _Noise(network, training, torch.device(device)))  # type: ignore[arg-type]
        loop.fit(task, training, device=device, microbatch=1)

    if device == "cuda":
        torch.cuda.reset_peak_memory_stats()
        before = torch.cuda.memory_allocated()
        train()
        return torch.cuda.max_memory_allocated() - before
    # Native code keeps other tensors than the operators of a GPU.
    with (
        patch("models.native.routine._AVAILABLE", False),
        profile(activities=[ProfilerActivity.CPU], profile_memory=True) as run,
    ):
        train()
    changes = [
        event for event in run.profiler.kineto_results.events() if event.name() == "[memory]"
    ]
    return max(
        accumulate(event.nbytes() for event in sorted(changes, key=lambda event: event.start_ns()))
    )


def shortened(training: params.Training, **changes: Any) -> params.Training:
    """A recipe for `measured`: two steps of two samples, so that a pass meets Adam's moments and
    earlier gradients, with nothing frozen.
    """
    short = {
        "iterations": 2,
        "batch": 2,
        "periods": None,
        "groups": [],
        "degradation": None,
        "sharpened": False,
    }
    return training.model_copy(update=short | changes)


def check(device: str) -> None:
    """Print estimates and measurements for networks of published size, on at most three frames of
    32x32.
    """
    print(f"{'':<14}{'estimated MB':>14}{'measured MB':>13}{'ratio':>7}")
    for method, name in CHECKED:
        chosen = published()[method][name]
        assert chosen.training is not None
        training = shortened(
            chosen.training, crop=32, clip_length=min(3, chosen.training.clip_length), mirror=False
        )
        memory, real = (
            estimate(method, chosen.options, training),
            measured(method, chosen.options, training, device),
        )
        total = memory.networks + memory.sample
        print(
            f"{method:<14}{total / 1e6:>14.1f}{real / 1e6:>13.1f}{total / real:>7.2f}", flush=True
        )


if __name__ == "__main__":
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("methods", nargs="*", metavar="METHOD")
    parser.add_argument("--check", action="store_true")
    parser.add_argument(
        "--device", default="cpu", choices=("cpu", "cuda"), help="where --check trains"
    )
    arguments = parser.parse_args()
    if arguments.device == "cuda" and not torch.cuda.is_available():
        sys.exit("error: this machine has no GPU that PyTorch can use: leave --device out.")
    try:
        check(arguments.device) if arguments.check else main(arguments.methods)
    except VSRError as error:
        sys.exit(f"error: {error}")
