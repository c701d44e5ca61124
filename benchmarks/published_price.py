"""Prints the operations, memory and GPU hours of each method of the default published comparison.

    python -m benchmarks.published_price [--timings]

The comparison is that of `vsr init --size published` on 20 videos that give all their excerpts in
1280×720. The figures are the plan's, and need no GPU. A second table shows how well the plan's
formula predicts each timing of `pipelines/training/costs/gpu.yaml` from the others.
"""

from __future__ import annotations

import argparse
import tempfile
from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path

import yaml

from pipelines import params
from pipelines.graph import registry
from pipelines.graph.stage_name import StageName
from pipelines.graph.study import Study
from pipelines.params import Params
from pipelines.runtime.scheduler.price import stages, tasks
from pipelines.runtime.scheduler.price.stages import Cost, Price
from pipelines.tools import footage_study
from pipelines.training.costs.gpu import Gpu
from pipelines.workspace import creation

VIDEOS, HEIGHT, WIDTH = 20, 720, 1280


def make_workspace(folder: Path) -> Path:
    """Create the workspace, with generated clips of the same number and size as its excerpts."""
    root, videos = folder / "study", folder / "videos"
    videos.mkdir()
    for number in range(VIDEOS):
        (videos / f"{number}.mp4").touch()
    tree = yaml.safe_load(footage_study.make(root, [str(videos)], "published").text)
    corpus = tree["corpora"]["footage"]
    by_split = {"train": VIDEOS - sum(corpus["hold_out"].values()), **corpus["hold_out"]}
    excerpts = corpus["excerpts"]
    tree["corpora"]["footage"] = {
        "kind": "collage",
        "source": "data/code/parallax.json",
        "seed": 0,
        "height": HEIGHT,
        "width": WIDTH,
        "frames": excerpts["frames"],
        "clips": {split: count * excerpts["per_video"] for split, count in by_split.items()},
    }
    creation.create(root, yaml.safe_dump(tree, sort_keys=False))
    return root


def methods_of(loaded: Params, price: Price) -> dict[str, list[Cost]]:
    """The costs of each method's trainings and stored latents, by its title."""
    titles = {name: place.title for place in loaded.compared.values() for name in place.stages}
    titles |= {name: titles[latents.start] for name, latents in loaded.latents.items()}
    methods: dict[str, list[Cost]] = {title: [] for title in titles.values()}
    for cost in price.costs:
        if cost.task.purpose in (tasks.TRAININGS, tasks.LATENTS):
            methods.setdefault(
                titles.get(StageName(cost.task.stage).key, "searches and parts"), []
            ).append(cost)
    return methods


def row(name: str, costs: Sequence[Cost], is_method: bool = False) -> str:
    """A line of the table. A method's has each of its trainings, and its largest memory."""
    flop, seconds = sum(cost.flop for cost in costs), sum(cost.seconds or 0 for cost in costs)
    line = f"{name:20}{f'{flop / 1e18:,.2f}' if flop else '':>9}{seconds / 3600:11,.1f}"
    if is_method:
        memories = [cost.memory for cost in costs if cost.memory]
        whole, least = (max(sizes) / 1e9 for sizes in zip(*memories, strict=True))
        steps = [
            f"{cost.task.amount:,} × {cost.step.flop / 1e12:,.1f} ({cost.task.schedule.precision})"
            for cost in costs
            if cost.step and cost.task.schedule
        ]
        line += f"{whole:12.0f}{least:11.0f}  {' + '.join(steps)}"
    return line


def print_price(loaded: Params, price: Price) -> None:
    """Print the table of methods. The arithmetic of the priors is not counted."""
    head = f"{'':20}{'EFLOP':>9}{'GPU hours':>11}{'memory, GB':>12}{'least, GB':>11}"
    print(f"{head}  steps × TFLOP")
    methods = methods_of(loaded, price)
    for title, costs in methods.items():
        print(row(title, costs, is_method=True))
    print(row("all trainings", [cost for costs in methods.values() for cost in costs]))
    for purpose in tasks.PRIORS, tasks.RESTORING:
        print(row(purpose, [cost for cost in price.costs if cost.task.purpose == purpose]))
    print(row("total", price.costs))


def print_errors(gpu: Gpu) -> None:
    """Print each timing beside what the formula gives when it is fitted to the others."""
    print(f"\n{f'on one {gpu.name}':62}{'measured, ms':>13}{'from the others':>17}{'ratio':>7}")
    for timing in gpu.timings:
        predicted = gpu.from_the_others(timing)
        name = f"{timing.about or f'a step of {timing.step_of}'}, {timing.precision}"
        times = f"{1000 * timing.seconds:13,.1f}{1000 * predicted:17,.1f}"
        print(f"{name:62}{times}{predicted / timing.seconds:7.2f}")


def print_timings(price: Price) -> None:
    """Print a line for `timings` of gpu.yaml for each training, with its estimate as a comment."""
    for cost in price.costs:
        if cost.step and cost.task.schedule and cost.seconds:
            work = ", ".join(f"{name}: {value:.4e}" for name, value in asdict(cost.step).items())
            print(
                f"  - {{step_of: {cost.task.profile}, precision: {cost.task.schedule.precision}, "
                f"work: {{{work}}}, seconds: }}  # estimated: {cost.seconds / cost.task.amount:.3g}"
            )


def main() -> None:
    """Price the comparison, and print what the command line asks for."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--timings", action="store_true", help="print the lines for gpu.yaml")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        root = make_workspace(Path(folder))
        loaded = params.load(root / "params.yaml")
        price = stages.price(root, loaded, registry.stages(Study(loaded)))
    if unknown := [f"{cost.task.stage}: {cost.unknown}" for cost in price.costs if cost.unknown]:
        raise SystemExit("\n".join(["error: these stages have no price:", *unknown]))
    if options.timings:
        print_timings(price)
    else:
        print_price(loaded, price)
        print_errors(price.gpu)


if __name__ == "__main__":
    main()
