"""Ranks the evaluations in MLflow, and saves the views that compare them.

Each evaluation gets its gain over bicubic and its rank twice: as metrics for charts and searches,
and as tags in words for the table, where MLflow would print every digit of a metric and no unit.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import product

from pipelines.evaluation.results import Cell
from pipelines.params import Params, Suite
from pipelines.report.analysis import gains, tables, titles
from pipelines.report.analysis.gains import Gain
from pipelines.runtime import tracking
from pipelines.runtime.branches import Branch
from pipelines.runtime.tracking import crops, membership, model_registry, views
from pipelines.runtime.tracking.aliases import SuiteAlias
from pipelines.runtime.tracking.encoding import valid_key
from pipelines.runtime.tracking.stage_runs import EVALUATIONS, TITLE, appearance, metric_name
from pipelines.runtime.tracking.views import Section, View

DEGRADATION = "Degradation"
"""The tag with an evaluation's degradation in words. Its name is the heading of a column."""

MINIATURE = "Miniature"
"""The tag that says `yes` or `no`. A view without miniatures would else leave that to a guess."""

_ROW = "vsr.row."
"""Before a view's name, the tag with a run's position in it. MLflow sorts by only one key."""

_PODIUM = 3
"""The lowest rank in the view `views.BEST`. Five degradations then fill one screen."""

Key = tuple[str, str, str]
"""The (method, corpus, degradation) of a result."""


@dataclass(frozen=True)
class _Table:
    """The content of one view: its `rows` in order, and its `metrics`, of which the first ranks."""

    title: str
    where: str
    metrics: Sequence[str]
    rows: Sequence[Key]


def update(
    runs: Sequence[tuple[tracking.Run, Mapping[str, str]]],
    cells: Sequence[Cell],
    params: Params,
    branch: Branch,
) -> None:
    """Give each evaluation its labels, colour, gain, rank and crop, and save the views.

    Only what has changed is sent to MLflow.

    Args:
        runs: the evaluations of this git branch, with their tags.
        cells: the results, from `results.current`.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    results = {_key(cell): cell for cell in cells if cell.applicable}
    if not results:
        return
    ranking_metrics = dict.fromkeys(["psnr", *(each.metrics[0] for each in params.suites.values())])
    standings = {metric: gains.of_cells(params, cells, metric) for metric in ranking_metrics}
    shown = _tables(results, standings, params, branch)

    for run, tags in runs:
        key = tags["vsr.name"], tags["vsr.corpus"], tags["vsr.degradation"]
        if key not in results:
            continue
        cell = results[key]
        wanted = _row_tags(key, shown)
        wanted.update(appearance(params, cell.method))
        wanted[DEGRADATION] = titles.of_degradation(params, cell.degradation)
        wanted[MINIATURE] = "yes" if titles.MINIATURE in titles.label(cell, params).tags else "no"
        for metric, standing in standings.items():
            wanted |= _log_standing(run, tags, metric, key, standing)
        wanted.update(crops.log(run, tags, cell))
        run.tag(membership.changed(tags, wanted))
    for name, table in shown.items():
        standing = standings[table.metrics[0]]
        views.save_view(EVALUATIONS, name, _view(name, table, results, standing, params))


def _key(cell: Cell) -> Key:
    return cell.method, cell.corpus, cell.degradation


def _tables(
    results: Mapping[Key, Cell],
    standings: Mapping[str, Mapping[Key, Gain]],
    params: Params,
    branch: Branch,
) -> dict[str, _Table]:
    """The content of each view by its name: the best methods, all results, and every suite."""
    # Footage without ground truth has no PSNR, and is ranked by a suite's metric.
    metric = next((name for name, standing in standings.items() if standing), "psnr")
    standing = standings[metric]
    pairs = [(pair.corpus, pair.degradation) for pair in tables.tested_pairs(params)]
    everything = _ordered(list(results), pairs, standing)
    best = [key for key in everything if key in standing and standing[key].rank <= _PODIUM]

    on_branch = views.having(membership.tag_of(branch.name))
    best_name = views.name_on(views.BEST, branch)
    shown = {
        best_name: _Table(
            "The three best methods under each degradation",
            f"{views.having(_ROW + best_name)} AND {on_branch}",
            [metric],
            best or everything,
        ),
        views.name_on(views.EVERYTHING, branch): _Table(
            "All methods under each degradation", on_branch, [metric], everything
        ),
    }
    for key, suite in params.suites.items():
        # The view ends in the branch's name if the suite's alias does.
        name = key + SuiteAlias.find(model_registry.MODEL, key, branch).suffix
        rows = _rows_of_suite(suite, results, standings[suite.metrics[0]])
        shown[name] = _Table(suite.title, membership.of_suite(key, branch), suite.metrics, rows)
    return shown


def _rows_of_suite(
    suite: Suite, results: Mapping[Key, Cell], standing: Mapping[Key, Gain]
) -> list[Key]:
    keys = [key for key in results if key[0] in suite.methods]
    return _ordered(keys, list(product(suite.corpora, suite.degradations)), standing)


def _ordered(
    keys: Sequence[Key], pairs: Sequence[tuple[str, str]], standing: Mapping[Key, Gain]
) -> list[Key]:
    """The results on these (corpus, degradation), pair by pair, best first and unranked last."""

    def rank(key: Key) -> float:
        return standing[key].rank if key in standing else math.inf

    rows = []
    for pair in pairs:
        rows += sorted((key for key in keys if key[1:] == pair), key=rank)
    return rows


def _row_tags(key: Key, shown: Mapping[str, _Table]) -> membership.Changes:
    """A result's position in each view, padded so that it sorts as text; None if it is not there."""
    tags: membership.Changes = {}
    for name, table in shown.items():
        tags[_ROW + name] = f"{table.rows.index(key) + 1:05}" if key in table.rows else None
    return tags


def _gain_tag(metric: str) -> str:
    return f"{_label(metric)} over bicubic"


def _rank_tag(metric: str) -> str:
    return f"{_label(metric)} rank"


def _label(metric: str) -> str:
    """A metric's label as part of a tag's name, in which MLflow allows no brackets."""
    return valid_key(re.sub(r"[()]", "", tables.heading(metric).label))


def _log_standing(
    run: tracking.Run, tags: Mapping[str, str], metric: str, key: Key, standing: Mapping[Key, Gain]
) -> membership.Changes:
    """Log a result's `gain/<metric>` and `rank/<metric>`; return the tags that say them in words.

    MLflow cannot remove a metric, so a gain or rank that no longer exists becomes NaN.
    """
    rank_tag, gain_tag = _rank_tag(metric), _gain_tag(metric)
    words: membership.Changes = {rank_tag: None, gain_tag: None}
    values = {}
    for tag, name in ((rank_tag, f"rank/{metric}"), (gain_tag, f"gain/{metric}")):
        if tag in tags:
            values[name] = math.nan
    if gain := standing.get(key):
        rivals = sum(other[1:] == key[1:] for other in standing)
        words[rank_tag] = f"{gain.rank} of {rivals}"
        values[f"rank/{metric}"] = gain.rank
    if gain and gain.over_reference is not None:
        heading = tables.heading(metric)
        text = f"{gain.over_reference:+.{heading.decimals}f} {heading.unit}".strip()
        if gain.reference == key[0]:
            text = "the reference"
        elif gain.reference_name != "bicubic":
            text += f" over {gain.reference_name}"
        words[gain_tag] = text
        values[f"gain/{metric}"] = gain.over_reference
    if membership.changed(tags, words):
        run.update({valid_key(name): value for name, value in values.items()})
    return words


def _view(
    name: str,
    table: _Table,
    results: Mapping[Key, Cell],
    standing: Mapping[Key, Gain],
    params: Params,
) -> View:
    """Lay out a view. Its first columns fit a window of 1440 pixels beside MLflow's assistant."""
    lead = table.metrics[0]
    corpora = list(dict.fromkeys(corpus for _, corpus, _ in table.rows))
    protocols = [params.tests.corpora[corpus].protocols[0] for corpus in corpora]
    pairs = product(table.metrics, protocols)
    scores = list(dict.fromkeys(metric_name(protocol, metric) for metric, protocol in pairs))

    columns = {views.param("corpus"): 80} if len(corpora) > 1 else {}
    wider = 8 * max(0, len(_label(lead)) - len("PSNR"))  # for the letters of a longer label
    columns |= {
        views.tag(DEGRADATION): 130,
        views.tag(_rank_tag(lead)): 82 + wider,
        views.tag(_gain_tag(lead)): 128 + wider,
        views.tag(MINIATURE): 76,
        views.tag(TITLE): 310,
    }
    for metric in (*scores, "cost/parameters", f"gain/{lead}"):
        columns[views.metric(metric)] = 120
    columns[views.param("degradation")] = 120

    heading = tables.heading(lead)
    gain_title = f"{heading.label} over bicubic" + (f" in {heading.unit}" if heading.unit else "")
    if heading.higher is False:
        gain_title += ", lower is better"
    bars_height = min(max(360, 150 + 22 * len(table.rows)), 900)
    pictures = dict.fromkeys(crops.name(results[key]) for key in table.rows)
    of_gains = Section(f"{gain_title}: {table.title}", [views.bars(f"gain/{lead}")], bars_height)
    of_crops = Section("The same crop", [views.images(each) for each in pictures if each], 620)
    of_scores = Section("Scores", [views.bars(score) for score in scores], bars_height)
    of_sizes = Section(
        "Score against size", [views.scatter("cost/parameters", each) for each in scores[:1]]
    )
    if any(standing[key].reference for key in table.rows if key in standing):
        sections = [of_gains, of_crops, of_scores, of_sizes]
    else:  # bicubic was not tested
        sections = [of_scores, of_crops, of_sizes]
    return View(table.where, columns, views.tag(_ROW + name), sections, name_width=144)
