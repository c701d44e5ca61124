"""The report in Markdown: the tables of the HTML page without its images and charts."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from pipelines.report.analysis import facts, footage
from pipelines.report.analysis.recipes import Item
from pipelines.report.render import claims, formats


def markdown(content: Mapping[str, Any]) -> str:
    """Render the report as Markdown from `content`, the template variables of the HTML page."""
    text = formats.escape
    grid = formats.grid
    parts = ["# Video super-resolution report\n", content["about"] + "\n"]
    lead = (
        content["caveat"],
        content["sentence"],
        content["verdicts"] and content["verdict_count"],
        *content["unranked"],
        *content["disagreements"],
        content["unrun"],
    )
    parts += [text(line) + "\n" for line in lead if line]
    if content["outdated"]:
        stale = [list(map(text, row)) for row in content["outdated"]]
        parts += [
            "## Outdated results\n",
            content["outdated_count"] + "\n",
            grid(content["outdated_columns"], stale),
        ]
    if content["claims"]:
        parts += [
            "## Claims\n",
            f"{content['claim_count']} {content['claim_method']}\n",
            claims.markdown(content["claims"]),
        ]
    parts += [_footage(item) for item in content["footage"]]
    for suite in content["suites"]:
        if not suite.shown:
            parts += [
                f"## {text(suite.title)}\n",
                f"No method of this table was run: {text(suite.absent)}.\n",
            ]
            continue
        parts += [
            f"## {text(suite.title)}\n",
            formats.markdown(suite),
            "Means over the clips. The best value is **bold**, "
            "the second-best <ins>underlined</ins>."
            + (
                " The published figure is below a value: = in the same setting, ≠ in another.\n"
                if suite.published
                else "\n"
            ),
        ]
    for study in content["studies"]:
        parts += [f"## What viewers prefer: {text(study.suite)}\n", text(study.summary) + "\n"]
        if study.rates:
            parts += [
                grid(content["study_columns"], [[*map(text, row)] for row in study.rows()]),
                grid(
                    ["Metric", "Agrees with the votes"],
                    [[*map(text, row)] for row in study.metric_rows()],
                ),
                content["study_method"] + "\n",
            ]
    if content["verdicts"]:
        judged = [list(map(text, item.cells())) for item in content["verdicts"]]
        parts += [
            "## Published figures\n",
            content["tolerance"] + "\n",
            grid(content["verdict_columns"], judged),
        ]
    if content["costs"]:
        parts += [
            "## Cost\n",
            _costs(content["costs"]),
            *(text(sentence) + "\n" for sentence in content["real_time"]),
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
        parts.append("## Initial checkpoints\n")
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
        parts.append(_degradations(content["recipes"]))
    if content["trained"]:
        rows = [
            [
                text(item.name),
                text(item.method),
                text(item.pair),
                text(item.start),
                text(item.recipe),
            ]
            for item in content["trained"]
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


def _degradations(outlines: Mapping[str, Sequence[Item]]) -> str:
    """List the degradations, each with its only step or with a numbered list of its steps."""
    lines = []
    for name, steps in outlines.items():
        if len(steps) == 1 and not steps[0].parts:
            lines.append(f"- **{formats.escape(name)}**: {formats.escape(steps[0].text)}")
            continue
        lines.append(f"- **{formats.escape(name)}**:")
        for number, step in enumerate(steps, 1):
            lines += _list_item(step, f"  {number}. ")
    return "\n".join(lines) + "\n"


def _list_item(item: Item, marker: str) -> list[str]:
    """The lines of an item and its parts. `marker` is the item's indentation and bullet or number."""
    lines = [marker + formats.escape(item.text)]
    for part in item.parts:
        lines += _list_item(part, " " * len(marker) + "- ")
    return lines


def _footage(ranking: footage.Footage) -> str:
    text = formats.escape
    grid = formats.grid
    parts = [f"## {text(ranking.title)}\n", text(ranking.sentence()) + "\n"]
    parts += [
        grid(ranking.columns, [list(map(text, row)) for row in ranking.rows()], 4),
        text(ranking.about_time()) + "\n",
    ]
    if ranking.corpus:
        parts += [
            grid(footage.CLIP_COLUMNS, [list(map(text, row)) for row in ranking.clip_rows()], 5),
            footage.DISTANCE + "\n",
        ]
    return "\n".join(parts)


def _costs(costs: Sequence[facts.CostRow]) -> str:
    text = formats.escape
    rows = [
        [
            text(row.method),
            f"{row.timing.lr[1]} × {row.timing.lr[0]}",
            f"{row.cost.parameters:,}" if row.cost else "–",
            facts.human(row.cost.gmacs if row.cost else None),
            facts.human(row.cost.gmacs_without_deform if row.cost else None),
            facts.duration(row.timing.seconds_per_frame),
            facts.duration(row.timing.native_seconds),
            facts.human(row.timing.throughput),
            facts.duration(row.timing.delay),
            text(row.timing.place),
        ]
        for row in costs
    ]
    header = [
        "method",
        "LR size",
        "parameters",
        "GMAC per frame",
        "GMAC without deformable convolution",
        "time per frame",
        "with native kernels",
        "frames per second, disk to disk",
        "delay",
        "on",
    ]
    return formats.grid(header, rows)
