"""The report in Markdown: the tables of the page without its pictures and charts."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from pipelines.report.analysis import facts, footage
from pipelines.report.render import formats


def markdown(content: Mapping[str, Any]) -> str:
    """The report in Markdown, from what the page shows by name."""
    text, grid = formats.escape, formats.grid
    parts = ["# Video super-resolution report\n", content["about"] + "\n"]
    lead = (
        content["caveat"],
        content["sentence"],
        content["verdicts"] and content["verdict_count"],
        content["unrun"],
    )
    parts += [text(line) + "\n" for line in lead if line]
    parts += [_footage(one) for one in content["footage"]]
    for found in content["suites"]:
        if not found.shown:
            parts += [
                f"## {text(found.title)}\n",
                f"No method of this table was run: {text(found.absent)}.\n",
            ]
            continue
        parts += [
            f"## {text(found.title)}\n",
            formats.markdown(found),
            "Means over the clips. The best value is **bold**, the second-best <ins>underlined</ins>."
            + (
                " The published figure is below a value: = in the same setting, ≠ in another.\n"
                if found.published
                else "\n"
            ),
        ]
    if content["verdicts"]:
        judged = [list(map(text, one.cells())) for one in content["verdicts"]]
        parts += [
            "## Published figures\n",
            content["tolerance"] + "\n",
            grid(content["verdict_columns"], judged),
        ]
    if content["costs"]:
        parts += [
            "## Cost\n",
            _costs(content["costs"]),
            *(text(said) + "\n" for said in content["real_time"]),
        ]
    if content["priors"]:
        parts.append("## Priors\n")
        for prior in content["priors"]:
            stand_in = (
                f", a classical method instead of {prior.stand_in_for}"
                if prior.stand_in_for
                else ""
            )
            guides = (
                f"; guides {', '.join(map(text, prior.experiments))}" if prior.experiments else ""
            )
            parts.append(
                f"- {prior.kind} of {text(prior.pair)}: {text(prior.model)}{stand_in}{guides}"
            )
        parts[-1] += "\n"
    if content["starts"]:
        parts.append("## Networks that trainings start from\n")
        for start in content["starts"]:
            used = (
                f"; used by {', '.join(map(text, start.experiments))}" if start.experiments else ""
            )
            parts.append(
                f"- {text(start.name)} ({text(start.network)}): {text(start.origin)}{used}"
            )
        parts[-1] += "\n"
    parts.append("## What was run\n")
    if content["recipes"]:
        parts.append(
            grid(
                ["degradation", "steps"],
                [[text(name), text(steps)] for name, steps in content["recipes"].items()],
            )
        )
    if content["trained"]:
        rows = [
            [text(one.name), text(one.method), text(one.pair), text(one.start), text(one.recipe)]
            for one in content["trained"]
        ]
        parts.append(
            grid(["experiment", "method", "trained on", "initialised from", "recipe"], rows)
        )
    parts.append(
        grid(
            ["program", "version"],
            [[text(name), text(version)] for name, version in content["versions"].items()],
        )
    )
    if content["inputs"]:
        parts.append(
            grid(
                ["input", "DVC digest"],
                [[text(path), f"`{digest}`"] for path, digest in content["inputs"]],
            )
        )
    return "\n".join(parts)


def _footage(one: footage.Footage) -> str:
    text, grid = formats.escape, formats.grid
    parts = [f"## {text(one.title)}\n", text(one.sentence()) + "\n"]
    parts += [
        grid(one.columns, [list(map(text, row)) for row in one.rows()], 4),
        text(one.about_time()) + "\n",
    ]
    if one.corpus:
        parts += [
            grid(footage.CLIP_COLUMNS, [list(map(text, row)) for row in one.clip_rows()], 5),
            footage.DISTANCE + "\n",
        ]
    return "\n".join(parts)


def _costs(found: Sequence[facts.CostRow]) -> str:
    text = formats.escape
    rows = [
        [
            text(row.method),
            f"{row.timing.lr[1]} × {row.timing.lr[0]}",
            f"{row.cost.parameters:,}" if row.cost else "–",
            facts.human(row.cost.gmacs if row.cost else None),
            facts.human(row.cost.gmacs_without_deform if row.cost else None),
            facts.duration(row.timing.seconds_per_frame),
            facts.human(row.timing.throughput),
            facts.duration(row.timing.delay),
            text(row.timing.place),
        ]
        for row in found
    ]
    header = [
        "method",
        "LR size",
        "parameters",
        "GMAC per frame",
        "GMAC without deformable convolution",
        "time per frame",
        "frames per second, disk to disk",
        "delay",
        "on",
    ]
    return formats.grid(header, rows)
