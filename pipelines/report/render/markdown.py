"""The report in Markdown: the tables of the HTML page without its images and charts."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from pipelines.report.analysis import facts, footage_ranking, titles, trainings
from pipelines.report.analysis.recipes import Item
from pipelines.report.render import claims, formats, markdown_text, summary
from pipelines.report.render.markdown_text import escape

Content = Mapping[str, Any]
"""The template variables of the HTML page, from `page.write`."""


def markdown(content: Content) -> str:
    """Render the report as Markdown. Each section below returns its paragraphs, or none."""
    sections = (
        _opening,
        _outdated,
        _summaries,
        _trainings,
        _claims,
        _own_footage,
        _suites,
        _viewer_studies,
        _published_figures,
        _cost,
        _priors,
        _initial_checkpoints,
        _what_was_run,
    )
    parts = []
    for section in sections:
        parts += section(content)
    return "\n".join(parts)


def _paragraph(text: str) -> str:
    return escape(text) + "\n"


def _table(header: Sequence[str], rows: Iterable[Sequence[str]], numbers: int = 0) -> str:
    """Like `markdown_text.grid`, for rows of plain text."""
    return markdown_text.grid(header, [list(map(escape, row)) for row in rows], numbers)


def _opening(content: Content) -> list[str]:
    """The title, the question, and the caveats of the answer."""
    sentences = (
        content["verdict_count"] if content["verdicts"] else "",
        *content["unranked"],
        *content["disagreements"],
        content["unrun"],
    )
    title = "# Video super-resolution report\n"
    return [title, content["about"] + "\n", *map(_paragraph, filter(None, sentences))]


def _outdated(content: Content) -> list[str]:
    if not content["outdated"]:
        return []
    table = _table(content["outdated_columns"], content["outdated"])
    return ["## Outdated results\n", content["outdated_count"] + "\n", table]


def _summaries(content: Content) -> list[str]:
    """The tables of gains, and how certain the best method of the first pair is."""
    parts = []
    for table in content["summaries"]:
        parts += summary.markdown(table)
    if content["sentence"]:
        parts.append(_paragraph(f"{content['small_networks']} {content['sentence']}"))
    for table in content["alternatives"]:
        parts += summary.markdown(table, is_alternative=True)
    return parts


def _trainings(content: Content) -> list[str]:
    if not content["how_trained"]:
        return []
    rows, tuning_rows = [], []
    for row in content["how_trained"]:
        name = "<br>".join(map(escape, filter(None, (row.words.name, row.key, row.mark))))
        rows.append([name, *map(escape, row.cells())])
        tuning_rows.append([name, *map(escape, row.tuning_cells())])
    return [
        "## How each method was trained\n",
        markdown_text.grid(["Method", *trainings.COLUMNS], rows, len(trainings.FIGURES)),
        _paragraph(trainings.LEGEND),
        markdown_text.grid(["Method", *trainings.TUNING_COLUMNS], tuning_rows),
        _paragraph(trainings.TUNING_LEGEND),
    ]


def _claims(content: Content) -> list[str]:
    if not content["claims"]:
        return []
    summary = f"{content['claim_count']} {content['claim_method']}\n"
    return ["## Claims\n", summary, claims.markdown(content["claims"])]


def _own_footage(content: Content) -> list[str]:
    parts = []
    for ranking in content["footage"]:
        parts += [
            f"## {escape(ranking.title)}\n",
            _paragraph(ranking.sentence()),
            _table(ranking.columns, ranking.rows(), numbers=4),
            _paragraph(ranking.about_time()),
        ]
        if ranking.corpus:
            clips = _table(footage_ranking.CLIP_COLUMNS, ranking.clip_rows(), numbers=5)
            parts += [clips, footage_ranking.DISTANCE + "\n"]
    return parts


def _suites(content: Content) -> list[str]:
    parts = []
    for suite in content["suites"]:
        parts.append(f"## {escape(suite.title)}\n")
        if not suite.shown:
            parts.append(f"No method of this table was run: {escape(suite.absent)}.\n")
            continue
        legend = (
            "Means over the clips. The best value is **bold**, "
            "the second-best <ins>underlined</ins>."
        )
        if suite.legend:
            legend += f" {suite.legend}"
        if suite.published:
            legend += " The published figure is below a value: = in the same setting, ≠ in another."
        parts += [formats.markdown(suite), legend + "\n"]
    return parts


def _viewer_studies(content: Content) -> list[str]:
    parts = []
    for study in content["studies"]:
        parts += [f"## What viewers prefer: {escape(study.suite)}\n", _paragraph(study.summary)]
        if study.rates:
            parts += [
                _table(content["study_columns"], study.rows()),
                _table(["Metric", "Agrees with the votes"], study.metric_rows()),
                content["study_method"] + "\n",
            ]
    return parts


def _published_figures(content: Content) -> list[str]:
    if not content["verdicts"]:
        return []
    rows = []
    for verdict in content["verdicts"]:
        method, *others = verdict.cells()
        rows.append([titles.with_key(content["method_titles"].get(method, ""), method), *others])
    table = _table(content["verdict_columns"], rows)
    return ["## Published figures\n", content["tolerance"] + "\n", table]


_COST_COLUMNS = (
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
)


def _cost(content: Content) -> list[str]:
    if not content["costs"]:
        return []
    rows = [_cost_row(row, content["method_titles"][row.method]) for row in content["costs"]]
    table = _table(_COST_COLUMNS, rows)
    return ["## Cost\n", table, *map(_paragraph, content["real_time"])]


def _cost_row(row: facts.CostRow, title: str) -> list[str]:
    """The texts under `_COST_COLUMNS`."""
    cost, timing = row.cost, row.timing
    counts = ["–"] * 3  # nothing is counted for an external tool
    if cost:
        counts = [
            f"{cost.parameters:,}",
            facts.human(cost.gmacs),
            facts.human(cost.gmacs_without_deform),
        ]
    return [
        titles.with_key(title, row.method),
        f"{timing.lr[1]} × {timing.lr[0]}",
        *counts,
        facts.duration(timing.seconds_per_frame),
        facts.duration(timing.native_seconds),
        facts.human(timing.throughput),
        facts.duration(timing.delay),
        timing.place,
    ]


def _priors(content: Content) -> list[str]:
    lines = []
    for prior in content["priors"]:
        line = f"- {prior.kind} of {escape(prior.pair)}: {escape(prior.model)}"
        if prior.stand_in_for:
            line += f", a classical method instead of {prior.stand_in_for}"
        if prior.experiments:
            line += f"; guides {escape(', '.join(prior.experiments))}"
        lines.append(line + "\n")
    return ["## Priors\n", "".join(lines)] if lines else []


def _initial_checkpoints(content: Content) -> list[str]:
    lines = []
    for start in content["starts"]:
        line = f"- {escape(start.name)} ({escape(start.network)}): {escape(start.origin)}"
        if start.experiments:
            line += f"; used by {escape(', '.join(start.experiments))}"
        lines.append(line + "\n")
    return ["## Initial checkpoints\n", "".join(lines)] if lines else []


def _what_was_run(content: Content) -> list[str]:
    parts = ["## What was run\n"]
    methods = [item for item in content["method_titles"].items() if item[1]]
    if methods:
        parts.append(_table(["name in params.yaml", "network"], methods))
    if content["recipes"]:
        parts.append(_degradations(content["recipes"]))
    if content["trained"]:
        header = ["experiment", "method", "trained on", "initialised from", "recipe"]
        rows = [
            (row.name, row.method, row.pair, row.start, row.recipe) for row in content["trained"]
        ]
        parts.append(_table(header, rows))
    parts.append(_table(["program", "version"], content["versions"].items()))
    if content["inputs"]:
        digests = [(escape(path), f"`{digest}`") for path, digest in content["inputs"]]
        parts.append(markdown_text.grid(["input", "DVC digest"], digests))
    return parts


def _degradations(outlines: Mapping[str, Sequence[Item]]) -> str:
    """List the degradations, each with its only step or with a numbered list of its steps."""
    lines = []
    for name, steps in outlines.items():
        if len(steps) == 1 and not steps[0].parts:
            lines.append(f"- **{escape(name)}**: {escape(steps[0].text)}")
            continue
        lines.append(f"- **{escape(name)}**:")
        for number, step in enumerate(steps, 1):
            lines += _list_item(step, f"  {number}. ")
    return "\n".join(lines) + "\n"


def _list_item(item: Item, marker: str) -> list[str]:
    """The Markdown lines of a list item and its nested parts.

    `marker` is the item's indentation, followed by its bullet or number.
    """
    lines = [marker + escape(item.text)]
    for part in item.parts:
        lines += _list_item(part, " " * len(marker) + "- ")
    return lines
