"""Ranks the evaluations in MLflow, and saves the views that compare them.

Each evaluation gets its gain over bicubic and its rank twice: as metrics for charts and searches,
and as tags in words for the table, where MLflow would print every digit of a metric and no unit.
Further tags say how its network was trained.

Every seed of a method is a run, and all have the gain and the rank of their mean. The views of
suites show only the first.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import product
from statistics import fmean

from pipelines.evaluation.results import Cell
from pipelines.params import Params, Suite
from pipelines.report.analysis import answer, gains, progress, summary, tables, titles, trainings
from pipelines.report.analysis.gains import Gain
from pipelines.report.analysis.lineup import Lineup
from pipelines.runtime import branches, tracking
from pipelines.runtime.branches import Branch
from pipelines.runtime.tracking import (
    crops,
    membership,
    model_registry,
    rank_page,
    searches,
    views,
)
from pipelines.runtime.tracking.aliases import SuiteAlias
from pipelines.runtime.tracking.encoding import valid_key
from pipelines.runtime.tracking.links import Links
from pipelines.runtime.tracking.origins import Origin
from pipelines.runtime.tracking.stage_runs import (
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

MARKS = "Marks"
"""The tag with the report's marks of a row, such as `still improving`."""

NEIGHBOURS = "From neighbours"
"""The tag with the gain from neighbouring frames in words, as a mean over the seeds."""

_WIDER = {"Initial checkpoint": 170, "Samples": 150, "Losses": 200}
"""The width in pixels of those `trainings.COLUMNS` that need more than the others."""

_ROW = "vsr.row."
"""Before a view's name, the tag with a run's position in it. MLflow sorts by only one key."""

_UNRANKED = "reference"
"""What stands in place of the rank of a row that stands apart."""

Key = tuple[str, str, str]
"""The (method, corpus, degradation) of a result."""


@dataclass(frozen=True)
class _Table:
    """The content of one view: its `rows` in order, and its `metrics`, of which the first ranks."""

    title: str
    where: str
    metrics: Sequence[str]
    rows: Sequence[Key]


@dataclass(frozen=True)
class _Evaluation:
    """A result, the `tags` that its run got here, and the address of its `page`."""

    cell: Cell
    tags: membership.Changes
    page: str


def update(
    runs: Sequence[tuple[tracking.Run, Mapping[str, str]]],
    cells: Sequence[Cell],
    origins: Mapping[str, Origin],
    params: Params,
    report_page: str,
) -> None:
    """Give each evaluation its labels, colour, gain and rank, and save the views and the ranking.

    Only the tags and metrics that have changed are sent to MLflow.

    Args:
        runs: the evaluations of this git branch, one or more, with their tags.
        cells: the results, from `same_frames.current`.
        origins: those of the results' networks, by name.
        report_page: the address of the report in MLflow.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    results = {_key(cell): cell for cell in cells if cell.applicable}
    if not results:
        return
    branch = branches.current()
    ranking_metrics = dict.fromkeys(["psnr", *(each.metrics[0] for each in params.suites.values())])
    standings = {metric: gains.of_cells(params, cells, metric) for metric in ranking_metrics}
    entrants = Lineup(params)
    shown = _tables(results, standings, entrants, branch)
    trained = summary.how_trained(params, cells, summary.summaries(params, cells))
    how_trained = {row.entrant.name: row for row in trained}
    neighbours = _neighbours_gains(list(results), origins, entrants)

    links = Links.of(EVALUATIONS)
    evaluations: dict[Key, _Evaluation] = {}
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
        wanted[CAVEAT] = "; ".join(_caveats(cell)) or None
        wanted[NEIGHBOURS] = neighbours.get(key, tags.get(NEIGHBOURS))
        run.tag(membership.changed(tags, wanted))
        evaluations[key] = _Evaluation(cell, wanted, links.run(run.id))

    for name, table in shown.items():
        view = _view(name, table, results, standings[table.metrics[0]], entrants, origins)
        views.save_view(EVALUATIONS, name, view)
    addresses = views.view_addresses(empty=False)
    others = {"Report": report_page}
    for name in (*shown, views.name_on(views.TRAININGS, branch)):
        if name in addresses:
            others[name] = addresses[name]
    rankings = _rankings(shown, standings, evaluations, entrants)
    rank_page.log(rankings, answer.unranked(params, cells), others)


def _by_row(keys: Sequence[Key], entrants: Lineup) -> list[list[Key]]:
    """Group the results into rows, in their order: the seeds of a method on one test pair."""
    rows: dict[Key, list[Key]] = {}
    for key in keys:
        if key[0] in entrants.params.tested:
            rows.setdefault((entrants[key[0]].name, *key[1:]), []).append(key)
    return list(rows.values())


def _neighbours_gains(
    keys: Sequence[Key], origins: Mapping[str, Origin], entrants: Lineup
) -> dict[Key, str]:
    """The value of the tag `NEIGHBOURS` for each result whose row has it for all of its seeds."""
    words: dict[Key, str] = {}
    for seeds in _by_row(keys, entrants):
        records = [origins[method].record for method, _, _ in seeds]
        values = [record["neighbours_gain"] for record in records if "neighbours_gain" in record]
        if len(values) == len(seeds):
            words |= dict.fromkeys(seeds, f"{fmean(values):+.2f} dB")
    return words


def _rankings(
    shown: Mapping[str, _Table],
    standings: Mapping[str, Mapping[Key, Gain]],
    evaluations: Mapping[Key, _Evaluation],
    entrants: Lineup,
) -> list[rank_page.Ranking]:
    """The content of the page: one ranking for each metric by which a view ranks."""
    params = entrants.params
    labels = {}
    for key in _first_seeds(list(evaluations), entrants):
        labels[entrants[key[0]].name] = titles.label(evaluations[key].cell, params)
    names = titles.told_apart(labels)
    pairs_by_metric: dict[str, dict[tuple[str, str], None]] = {}
    for table in shown.values():
        pairs = pairs_by_metric.setdefault(table.metrics[0], {})
        pairs |= dict.fromkeys(key[1:] for key in table.rows)
    has_corpora = len({corpus for _, corpus, _ in evaluations}) > 1

    rankings = []
    for metric, pairs in pairs_by_metric.items():
        standing = standings[metric]
        rows: dict[str, list[rank_page.Row]] = {}
        for pair in pairs:
            keys = _ordered(list(evaluations), [pair], standing)
            if not keys:
                continue
            title = _pair_title(params, pair, has_corpora, standing.get(keys[0]))
            rows[title] = []
            for seeds in _by_row(keys, entrants):
                name = names[entrants[seeds[0][0]].name]
                of_seeds = [evaluations[key] for key in seeds]
                rows[title].append(_page_row(name, of_seeds, metric, standing.get(seeds[0])))
        rankings.append(rank_page.Ranking(_gain_tag(metric), rows))
    return rankings


def _pair_title(params: Params, pair: tuple[str, str], has_corpora: bool, best: Gain | None) -> str:
    """A (corpus, degradation) in words, with what its gains are over unless that is bicubic."""
    corpus, degradation = pair
    title = titles.with_key(titles.of_degradation(params, degradation), degradation)
    if best and best.reference_name not in (None, "bicubic"):
        title += f", over {best.reference_name}"
    return f"{corpus}: {title}" if has_corpora else title


def _page_row(
    name: str, seeds: Sequence[_Evaluation], metric: str, gain: Gain | None
) -> rank_page.Row:
    """A row of the page, with the remarks of its first seed's tags."""
    tags = seeds[0].tags
    size = titles.MINIATURE if tags[MINIATURE] == "yes" else None
    remarks = size, tags.get(BUDGET), tags.get(MARKS), tags[CAVEAT]
    return rank_page.Row(
        rank=gain.rank if gain else None,
        name=name,
        runs=[seed.page for seed in seeds],
        gain=_in_words(gain, metric, _key(seeds[0].cell)) if gain else "",
        neighbours=tags[NEIGHBOURS] or "",
        remarks=[remark for remark in remarks if remark],
    )


def _training_tags(row: trainings.Row | None) -> membership.Changes:
    """The tags that say how a row was trained. `row` is None for a method that was not."""
    if row is None:
        return {**dict.fromkeys([*trainings.COLUMNS, NOTE, MARKS]), BUDGET: "not trained here"}
    tags: membership.Changes = dict(zip(trainings.COLUMNS, row.cells(), strict=True))
    tags[MARKS] = ", ".join(row.progress.marks) or None
    tags[NOTE] = row.entrant.note or None
    tags[BUDGET] = f"other {', '.join(row.other_budget)}" if row.other_budget else None
    return tags


def _caveats(cell: Cell) -> list[str]:
    """The warnings of a result, without those that the tag `MARKS` has."""
    return [caveat for caveat in tables.caveats_of(cell) if caveat not in progress.MARKS]


def _key(cell: Cell) -> Key:
    return cell.method, cell.corpus, cell.degradation


def _tables(
    results: Mapping[Key, Cell],
    standings: Mapping[str, Mapping[Key, Gain]],
    entrants: Lineup,
    branch: Branch,
) -> dict[str, _Table]:
    """The content of each view by its name: all results, and every suite."""
    params = entrants.params
    # Footage without ground truth has no PSNR, and is ranked by a suite's metric.
    metric = next((name for name, standing in standings.items() if standing), "psnr")
    standing = standings[metric]
    pairs = [(pair.corpus, pair.degradation) for pair in tables.tested_pairs(params)]
    everything = _ordered(list(results), pairs, standing)

    on_branch = views.having(membership.tag_of(branch.name))
    shown = {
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
    return [seeds[0] for seeds in _by_row(keys, entrants)]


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


def _in_words(gain: Gain, metric: str, key: Key) -> str:
    """The gain of the result `key`, such as `+0.87 ± 0.02 dB`; its score if there is no reference."""
    if gain.reference == key[0]:
        return "the reference"
    heading = tables.heading(metric)
    figure = f"scores {heading.write(gain.value)}"
    if gain.over_reference is not None:
        figure = f"{gain.over_reference:+.{heading.decimals}f}"
    spread = "" if gain.deviation is None else f" ± {heading.write(gain.deviation)}"
    return f"{figure}{spread} {heading.unit}".strip()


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
        text = _in_words(gain, metric, key)
        if gain.reference != key[0] and gain.reference_name != "bicubic":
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
    origins: Mapping[str, Origin],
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
    records = [origins[method].record for method, _, _ in table.rows]
    if any("neighbours_gain" in record for record in records):
        columns[views.tag(NEIGHBOURS)] = 120
    if any(_caveats(results[key]) for key in table.rows):
        columns[views.tag(CAVEAT)] = 280
    if any(standing[key].seeds > 1 for key in table.rows if key in standing):
        columns[views.tag(SEEDS)] = 90
    shown = entrants.entrants(key[0] for key in table.rows if key[0] in params.tested)
    if any(entrant.is_trained for entrant in shown):
        columns[views.tag(BUDGET)] = 150
        columns[views.tag(MARKS)] = 200
        columns |= {views.tag(name): _WIDER.get(name, 110) for name in trainings.COLUMNS}
    if any("search" in record for record in records):
        columns |= {views.tag(searches.CHOSEN): 140, views.tag(searches.AT_EDGE): 110}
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
    pictures: dict[str, None] = {}
    for key in table.rows:
        if folder := crops.folder_of(results[key]):
            pictures[crops.name(results[key], folder)] = None
    of_gains = Section(f"{gain_title}: {table.title}", [views.bars(f"gain/{lead}")], bars_height)
    of_crops = Section("The same crop", [views.images(each) for each in pictures], 620)
    of_scores = Section("Scores", [views.bars(score) for score in scores], bars_height)
    of_sizes = Section(
        "Score against size", [views.scatter("cost/parameters", each) for each in scores[:1]]
    )
    if any(standing[key].reference for key in table.rows if key in standing):
        sections = [of_gains, of_crops, of_scores, of_sizes]
    else:  # bicubic was not tested
        sections = [of_scores, of_crops, of_sizes]
    return View(table.where, columns, views.tag(_ROW + name), sections, name_width=130)
