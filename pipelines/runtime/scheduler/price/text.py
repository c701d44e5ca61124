"""Words a price for the plan."""

from __future__ import annotations

from collections.abc import Sequence

from humanize import naturalsize

from pipelines.graph.stage_name import StageName
from pipelines.runtime.scheduler.price import tasks
from pipelines.runtime.scheduler.price.stages import COUNT, TIMED, TRIAL, Cost, Price
from pipelines.support.console.notes import briefly
from pipelines.support.disk import downloads

_HEAD = ("", "steps", "TFLOP a step", "GPU hours", "memory, GB", "least, GB", "hours from")


def lines(price: Price) -> list[str]:
    """A table of each training, the other work and their total, and what its figures rest on."""
    trainings = [cost for cost in price.costs if cost.task.purpose == tasks.TRAININGS]
    rows = [_HEAD, *map(_of_training, trainings)]
    for purpose in tasks.LATENTS, tasks.PRIORS, tasks.RESTORING:
        if costs := [cost for cost in price.costs if cost.task.purpose == purpose]:
            rows.append((purpose, "", "", _hours(costs), "", "", _bases(costs)))
    rows.append(("total", "", "", _hours(price.costs), "", "", ""))
    return ["", *_aligned(rows), "", *_explanations(price), *_not_counted(price.costs)]


def _of_training(cost: Cost) -> tuple[str, ...]:
    name, steps = StageName(cost.task.stage).key, f"{cost.task.amount:,.0f}"
    arithmetic = _rounded(cost.step.flop / 1e12) if cost.step else "?"
    memory = ["?", "?"]
    if cost.memory:
        memory = [f"{size / 1e9:,.0f}" for size in cost.memory]
    return name, steps, arithmetic, _hours([cost]), *memory, _bases([cost])


def _hours(costs: Sequence[Cost]) -> str:
    """The sum of the costs' GPU hours, marked if some are not known."""
    known = [cost.seconds for cost in costs if cost.seconds is not None]
    if not known:
        return "?"
    return f"{'> ' if len(known) < len(costs) else ''}{_rounded(sum(known) / 3600)}"


def _rounded(value: float) -> str:
    """A number with two significant digits; the estimates have no more."""
    if 0 < value < 0.01:
        return "< 0.01"
    return f"{float(f'{value:.2g}'):,.12g}"


def _bases(costs: Sequence[Cost]) -> str:
    return ", ".join(sorted({cost.basis for cost in costs if cost.seconds is not None}))


def _aligned(rows: Sequence[Sequence[str]]) -> list[str]:
    """Lay out a table whose first and last columns are text, and all others numbers."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    table = []
    for name, *numbers, basis in rows:
        cells = [number.rjust(width) for number, width in zip(numbers, widths[1:], strict=False)]
        table.append("  ".join(["", name.ljust(widths[0]), *cells, basis]).rstrip())
    return table


def _explanations(price: Price) -> list[str]:
    gpu = price.gpu
    bases = {cost.basis for cost in price.costs if cost.seconds is not None}
    said = []
    if COUNT in bases:
        said.append(
            f"{COUNT}: operations are counted, and scaled by {len(gpu.timings)} timings on one "
            f"{gpu.name}. That is rough: the others predict each timing within a factor of "
            f"{gpu.worst_factor():.1f}, and a network that was not timed can be further off."
        )
    if TIMED in bases:
        said.append(f"{TIMED}: this network itself was timed on one {gpu.name}.")
    if TRIAL in bases:
        said.append(f"{TRIAL}: `vsr repro --trial` measured it on your GPUs.")
    if bases - {TRIAL}:
        said.append("`vsr repro --trial` on your GPUs replaces these hours by measured ones.")
    if any(cost.memory for cost in price.costs):
        said.append(
            "The memory is counted for the whole batch. A smaller GPU takes the samples in parts, "
            "and needs the least memory for one."
        )
    if price.downloads:
        size = naturalsize(sum(price.downloads.values()))
        said.append(f"Pretrained models take at least {size} in {downloads.cache()}.")
    return said


def _not_counted(costs: Sequence[Cost]) -> list[str]:
    """A line for each reason why stages have no price."""
    by_reason: dict[str, list[str]] = {}
    for cost in costs:
        if cost.unknown:
            by_reason.setdefault(cost.unknown, []).append(cost.task.stage)
    return [f"Without a price: {briefly(stages)}: {why}." for why, stages in by_reason.items()]
