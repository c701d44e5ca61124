"""Ranks the evaluations in MLflow, and saves the views that compare them.

Each evaluation gets its gain over bicubic and its rank twice: as metrics for charts and searches,
and as tags in words for the table, where MLflow would print every digit of a metric and no unit.
Further tags say how its network was trained.

Every seed of a method is a run, and all have the gain and the rank of their mean. The views of the
best methods and of suites show only the first.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import product

from pipelines.evaluation.results import Cell
from pipelines.params import Params, Suite
from pipelines.report.analysis import answer, gains, summary, tables, titles, trainings
from pipelines.report.analysis.gains import Gain
from pipelines.report.analysis.lineup import Lineup
from pipelines.runtime import tracking
from pipelines.runtime.branches import Branch
from pipelines.runtime.tracking import crops, membership, model_registry, rank_page, views
from pipelines.runtime.tracking.aliases import SuiteAlias
from pipelines.runtime.tracking.encoding import valid_key
from pipelines.runtime.tracking.stage_runs import (
    COLOUR,
    EVALUATIONS,
    TITLE,
    appearance,
    metric_name,
)
from pipelines.runtime.tracking.views import Section, View

DEGRADATION = "Degradation"
"""The tag with an evaluation's degradation in words. Its name is the heading of a column."""

MINIATURE = "Miniature"
"""The tag that says `yes` or `no`. A view without miniatures would else leave that to a guess."""

BUDGET = "Budget"
"""The tag that marks a network which was not trained like those that it is ranked against."""

CAVEAT = "Caveat"
"""The tag with the warnings of a result, such as why it has no rank."""

SEEDS, NOTE = "Seeds", "Note"
"""The tags with the number of seeds behind a gain, and with how a method differs from its paper."""

_TRAINING_WIDTHS = dict(zip(trainings.COLUMNS, (170, 110, 150, 200, 100, 110), strict=True))
"""The tags that say how a network was trained, each with the width of its column in pixels."""

_ROW = "vsr.row."
"""Before a view's name, the tag with a run's position in it. MLflow sorts by only one key."""

_UNRANKED = "reference"
"""What stands in place of the rank of a row that stands apart."""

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
    report: tracking.Run,
    runs: Sequence[tuple[tracking.Run, Mapping[str, str]]],
    cells: Sequence[Cell],
    params: Params,
    branch: Branch,
) -> None:
    """Give each evaluation its labels, colour, gain, rank and crop, and save the views.

    Only what has changed is sent to MLflow.

    Args:
        report: the run that gets the page of ranks.
        runs: the evaluations of this git branch, with their tags.
        cells: the results, from `same_frames.current`.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    results = {_key(cell): cell for cell in cells if cell.applicable}
    if not results:
        return
    ranking_metrics = dict.fromkeys(["psnr", *(each.metrics[0] for each in params.suites.values())])
    standings = {metric: gains.of_cells(params, cells, metric) for metric in ranking_metrics}
    entrants = Lineup(params)
    shown = _tables(results, standings, entrants, branch)
    trained = summary.how_trained(params, cells, summary.summaries(params, cells))
    how_trained = {row.entrant.name: row for row in trained}

    described: dict[Key, membership.Changes] = {}
    for run, tags in runs:
        key = tags["vsr.name"], tags["vsr.corpus"], tags["vsr.degradation"]
        if key not in results:
            continue
        cell = results[key]
        wanted = _row_tags(key, shown)
        if cell.method in params.tested:
            wanted |= _training_tags(how_trained.get(entrants[cell.method].name))
        wanted.update(appearance(params, cell.method))
        wanted[DEGRADATION] = titles.of_degradation(params, cell.degradation)
        wanted[MINIATURE] = "yes" if titles.MINIATURE in titles.label(cell, params).tags else "no"
        for metric, standing in standings.items():
            wanted |= _log_standing(run, tags, metric, key, standing)
        seeds = max((each[key].seeds for each in standings.values() if key in each), default=1)
        wanted[SEEDS] = f"mean of {seeds}" if seeds > 1 else None
        wanted[CAVEAT] = "; ".join(tables.caveats_of(cell)) or None
        wanted.update(crops.log(run, tags, cell))
        run.tag(membership.changed(tags, wanted))
        described[key] = wanted
    rankings = []
    for name, table in shown.items():
        standing = standings[table.metrics[0]]
        views.save_view(EVALUATIONS, name, _view(name, table, results, standing, entrants))
        rankings.append(_ranking(name, table, standing, described))
    in_order = [rankings[0], *rankings[2:], rankings[1]]  # all results come last
    rank_page.log(report, in_order, answer.unranked(params, cells))


def _ranking(
    name: str,
    table: _Table,
    standing: Mapping[Key, Gain],
    described: Mapping[Key, membership.Changes],
) -> rank_page.Ranking:
    """A view's rows for the page of ranks, in the words of the tags that `described` has."""
    metric = table.metrics[0]
    rows: dict[str, list[rank_page.Row]] = {}
    for key in table.rows:
        if key not in standing or key not in described:
            continue
        method, corpus, degradation = key
        tags = described[key]
        row = rank_page.Row(
            run=f"{method} {degradation}",
            rank=tags[_rank_tag(metric)] or "",
            method=tags.get(TITLE) or method,
            gain=tags[_gain_tag(metric)] or "",
            value=standing[key].over_reference or 0.0,
            colour=tags.get(COLOUR) or "grey",
            budget=(tags.get(BUDGET) or "") if standing[key].rank else "",
        )
        rows.setdefault(f"{corpus}: {tags[DEGRADATION]}", []).append(row)
    return rank_page.Ranking(name, table.title, _gain_tag(metric), rows)


def _training_tags(row: trainings.Row | None) -> membership.Changes:
    """The tags that say how a row was trained. `row` is None for a method that was not."""
    if row is None:
        return {**dict.fromkeys([*trainings.COLUMNS, NOTE]), BUDGET: "not trained here"}
    tags: membership.Changes = dict(zip(trainings.COLUMNS, row.cells(), strict=True))
    tags[NOTE] = row.entrant.note or None
    tags[BUDGET] = f"other {', '.join(row.other_budget)}" if row.other_budget else None
    return tags


def _key(cell: Cell) -> Key:
    return cell.method, cell.corpus, cell.degradation


def _tables(
    results: Mapping[Key, Cell],
    standings: Mapping[str, Mapping[Key, Gain]],
    entrants: Lineup,
    branch: Branch,
) -> dict[str, _Table]:
    """The content of each view by its name: the best methods, all results, and every suite."""
    params = entrants.params
    # Footage without ground truth has no PSNR, and is ranked by a suite's metric.
    metric = next((name for name, standing in standings.items() if standing), "psnr")
    standing = standings[metric]
    pairs = [(pair.corpus, pair.degradation) for pair in tables.tested_pairs(params)]
    everything = _ordered(list(results), pairs, standing)
    best = []
    for row in _first_seeds(everything, entrants):
        rank = standing[row].rank if row in standing else None
        if rank is not None and rank <= _PODIUM:
            best.append(row)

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
        where = f"{views.having(_ROW + name)} AND {membership.of_suite(key, branch)}"
        shown[name] = _Table(suite.title, where, suite.metrics, _first_seeds(rows, entrants))
    return shown


def _first_seeds(keys: Sequence[Key], entrants: Lineup) -> list[Key]:
    """Keep one result of each entrant on each test pair: the first among `keys`."""
    first: dict[Key, Key] = {}
    for key in keys:
        if key[0] in entrants.params.tested:
            first.setdefault((entrants[key[0]].name, *key[1:]), key)
    return list(first.values())


def _rows_of_suite(
    suite: Suite, results: Mapping[Key, Cell], standing: Mapping[Key, Gain]
) -> list[Key]:
    keys = [key for key in results if key[0] in suite.methods]
    return _ordered(keys, list(product(suite.corpora, suite.degradations)), standing)


def _ordered(
    keys: Sequence[Key], pairs: Sequence[tuple[str, str]], standing: Mapping[Key, Gain]
) -> list[Key]:
    """The results on these (corpus, degradation), pair by pair, in the order of `standing`.

    That is best first, and references last. Results without a standing follow them.
    """
    places = {key: place for place, key in enumerate(standing)}

    def rank(key: Key) -> float:
        return places.get(key, math.inf)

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
        if tags.get(tag, _UNRANKED) != _UNRANKED:
            values[name] = math.nan
    gain = standing.get(key)
    if gain and gain.rank is None:
        words[rank_tag] = _UNRANKED
    elif gain and gain.rank:
        words[rank_tag] = f"{gain.rank} of {gain.rivals}"
        values[f"rank/{metric}"] = gain.rank
    if gain and gain.over_reference is not None:
        heading = tables.heading(metric)
        spread = "" if gain.deviation is None else f" ± {heading.write(gain.deviation)}"
        text = f"{gain.over_reference:+.{heading.decimals}f}{spread} {heading.unit}".strip()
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
    entrants: Lineup,
) -> View:
    """Lay out a view. Its first columns fit a window of 1280 pixels beside MLflow's assistant."""
    params = entrants.params
    lead = table.metrics[0]
    corpora = list(dict.fromkeys(corpus for _, corpus, _ in table.rows))
    protocols = [params.tests.corpora[corpus].protocols[0] for corpus in corpora]
    scored = {lead}  # an optional metric may have no value at all
    for key in table.rows:
        scored.update(results[key].lead.metrics)
    pairs = product([metric for metric in table.metrics if metric in scored], protocols)
    scores = list(dict.fromkeys(metric_name(protocol, metric) for metric, protocol in pairs))

    columns = {views.param("corpus"): 80} if len(corpora) > 1 else {}
    wider = 8 * max(0, len(_label(lead)) - len("PSNR"))  # for the letters of a longer label
    columns |= {
        views.tag(TITLE): 140,
        views.tag(DEGRADATION): 130,
        views.tag(_rank_tag(lead)): 82 + wider,
        views.tag(_gain_tag(lead)): 128 + wider,
        views.tag(MINIATURE): 76,
    }
    if any(tables.caveats_of(results[key]) for key in table.rows):
        columns[views.tag(CAVEAT)] = 280
    if any(standing[key].seeds > 1 for key in table.rows if key in standing):
        columns[views.tag(SEEDS)] = 90
    shown = entrants.entrants(key[0] for key in table.rows if key[0] in params.tested)
    if any(entrant.is_trained for entrant in shown):
        columns[views.tag(BUDGET)] = 150
        columns |= {views.tag(name): width for name, width in _TRAINING_WIDTHS.items()}
    if any(entrant.note for entrant in shown):
        columns[views.tag(NOTE)] = 280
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
    return View(table.where, columns, views.tag(_ROW + name), sections, name_width=130)
