"""Writes the report: a self-contained HTML page, its Markdown version, and every value as CSV."""

from __future__ import annotations

import itertools
import json
import shutil
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from markupsafe import Markup

from pipelines.evaluation import leaks
from pipelines.evaluation.results import Cell, load
from pipelines.evaluation.same_frames import current
from pipelines.params import Params
from pipelines.report.analysis import (
    answer,
    claims,
    colours,
    facts,
    footage_ranking,
    lineup,
    marks,
    outdated,
    overview,
    progress,
    records,
    summary,
    tables,
    titles,
)
from pipelines.report.analysis import trainings as training_table
from pipelines.report.analysis.lineup import Lineup
from pipelines.report.papers import verdicts
from pipelines.report.render import (
    charts,
    contact_sheet,
    dvc_metrics,
    forest,
    gallery,
    learning_curves,
    missing_metrics,
    pictures,
    player,
    robustness,
    templates,
)
from pipelines.report.render import claims as claim_tables
from pipelines.report.render.latex import how_trained, latex
from pipelines.report.render.markdown import markdown
from pipelines.report.render.versions import versions
from pipelines.report.viewers import preferences
from pipelines.support import layout
from pipelines.support.console.notes import briefly
from pipelines.support.disk.atomic import atomic_folder
from pipelines.training.monitoring import Points

Tested = Sequence[tuple[tables.Pair, Sequence[Cell]]]
"""Test pairs, each with its applicable results in the order of the methods."""


def publish(params: Params, root: Path, cells: list[Cell] | None = None) -> list[Cell]:
    """Write the folder `report/` of the workspace `root`, atomically.

    `cells` are the results from `freshness.load_results`, which marks the outdated ones. Without
    them, everything in `results/` is read and counts as current.

    Returns:
        All results, including outdated ones, with the marks of `leaks` and of `progress`.

    Raises:
        VSRError: a result is damaged.
    """
    cells = leaks.marked(load(root / layout.RESULTS) if cells is None else cells, params, root)
    cells = progress.marked(cells, params)
    by_method, by_run = learning_curves.read(params, current(cells))
    with atomic_folder(root / layout.REPORT) as out:
        write(
            params,
            cells,
            out,
            versions(),
            player.read(root),
            preferences.studies(root, params, cells),
            by_method,
            gallery.of_results(params, root, current(cells)),
            contact_sheet.of_corpora(params, root),
        )
        if by_run:
            (out / learning_curves.FILE).write_text(json.dumps(by_run, sort_keys=True))
        if recorded := records.to_keep(params, current(cells)):
            (out / records.FILE).write_text(json.dumps(recorded, sort_keys=True))
    return cells


@dataclass(frozen=True)
class Chart:
    """A chart with its title.

    `shows` names the axes. `of` holds the chart's corpus, degradation and metric, which the page
    filters by. `chart` is the SVG, or None if there is too little data.
    """

    title: str
    shows: str
    of: dict[str, str]
    chart: Markup | None


@dataclass(frozen=True)
class Section:
    """Everything that the page shows for one test pair.

    `anchor` is the prefix of its HTML ids. `missing` lists the methods without a result on the
    pair. `frames` are the charts of PSNR per frame, one for each of a few clips.
    """

    anchor: str
    pair: tables.Pair
    missing: str
    styles: list[charts.Series]
    album: pictures.Album
    overviews: list[overview.Overview]
    tables: list[tables.ClipTable]
    frames: list[Chart]


def write(
    params: Params,
    results: Iterable[Cell],
    out: Path,
    versions: dict[str, str],
    preview: player.Preview | None = None,
    studies: Sequence[preferences.Study] = (),
    trainings: Mapping[str, Points] | None = None,
    galleries: Sequence[gallery.Gallery] = (),
    contact_sheets: Sequence[contact_sheet.ContactSheet] = (),
) -> None:
    """Write all files of the report into the folder `out`. The same inputs give the same bytes.

    The files are index.html, report.md, results.csv, `latex/`, `charts/` and `dvc/`. Trainings add
    training.csv. Claims add claims.csv, claims.tex and claims.svg. Outdated results are left out of the tables, and are
    listed in a section of their own and in outdated.csv. Missing and inapplicable results are shown
    as such.

    Args:
        params: params.yaml. Results whose method or pair it does not test are ignored.
        results: all results, with the outdated ones marked.
        out: the folder to write into.
        versions: the versions of the software, by name.
        preview: the player at the top of the page. Its frames are the only files that the page
            does not embed.
        studies: the results of viewer studies.
        trainings: the curves of each method's training.
        galleries: the pictures of degraded frames, masks and flow.
        contact_sheets: the excerpts of videos. Each is also written as an image, in `excerpts/`.

    Raises:
        VSRError: the images of a result are damaged, or a suite names an unknown metric.
    """
    named = set(itertools.product(params.tested, params.tests.corpora, params.tests.degradations))
    methods = list(params.tested)
    cells = [cell for cell in results if (cell.method, cell.corpus, cell.degradation) in named]
    cells.sort(key=lambda cell: methods.index(cell.method))
    stale = outdated.rows(params, cells)
    # A table that is pasted into a paper must itself say which results it leaves out.
    latex_comments = "".join(
        f"% {' '.join(line.split())}\n" for line in outdated.lines(params, cells)
    )
    cells = current(cells)
    content = _content(params, methods, cells, versions)
    learning = learning_curves.of_results(Lineup(params), cells, trainings or {}, content["styles"])
    content |= {
        "galleries": galleries,
        "contact_sheets": contact_sheets,
        "studies": studies,
        "study_columns": preferences.COLUMNS,
        "study_method": preferences.METHOD,
        "validations": _learning_charts(learning),
        "outdated": stale,
        "outdated_columns": outdated.COLUMNS,
        "outdated_count": outdated.count(stale),
    }
    for sheet in contact_sheets:
        contact_sheet.write(sheet, out)
    scripts = ["viewer.js.j2", "picker.js.j2"]
    if content["summaries"]:
        scripts.append("summary.js.j2")
    if preview:
        scripts.append("player.js.j2")
    page = templates.render(
        "page.html.j2",
        scripts,
        content | {"preview": preview, "preview_folder": f"../{player.FOLDER}"},
    )
    _write(out / "index.html", page)
    _write(out / "report.md", markdown(content))
    _write(out / "results.csv", overview.csv(params, tables.tested_pairs(params), methods, cells))
    for table in content["suites"]:
        if table.shown:
            _write(out / "latex" / f"{table.key}.tex", latex_comments + latex(table))
        if of_trainings := how_trained(table, content["how_trained"]):
            _write(out / "latex" / f"{table.key}-training.tex", of_trainings)
    if content["how_trained"]:
        _write(out / "training.csv", training_table.as_csv(content["how_trained"]))
    for film in content["links_videos"]:
        (out / pictures.LINKED).mkdir(exist_ok=True)
        shutil.copyfile(film.linked, out / film.video)
    if stale:
        _write(out / "outdated.csv", outdated.as_csv(stale))
    if content["claims"]:
        _write(out / "claims.csv", claim_tables.as_csv(content["claims"]))
        _write(out / "claims.tex", claim_tables.as_latex(content["claims"]))
    if content["forest"]:
        _write(out / "claims.svg", forest.standalone(content["forest"]))
    all_charts = [content["leading"]] if content["leading"] else []
    for group in (
        *content["costly"],
        content["perceived"],
        content["robust"],
        content["validations"],
    ):
        all_charts += group
    for chart in all_charts:
        name = charts.file_name(chart.title, chart.shows)
        _write(out / "charts" / f"{name}.svg", forest.standalone(chart.chart))
    for drawn in learning:
        name = charts.file_name(drawn.trained_on, drawn.shows)
        (out / "charts" / f"{name}.pdf").write_bytes(drawn.pdf())
    dvc_metrics.write(cells, params, out / "dvc", trainings)


def _content(
    params: Params, methods: Sequence[str], cells: Sequence[Cell], versions: dict[str, str]
) -> dict[str, Any]:
    """Compute the template variables that the HTML page and the Markdown report share."""
    colour_of = colours.of_methods(params)
    pairs = tables.tested_pairs(params)
    entrants = Lineup(params)
    applicable = _without_unscored_options(params, [cell for cell in cells if cell.applicable])
    tested = [(pair, tables.on_pair(applicable, pair)) for pair in pairs]
    # A chart has one point for all the seeds of a method.
    merged = entrants.merged(applicable)
    names = titles.told_apart({cell.method: titles.label(cell, params) for cell in merged})
    styles = charts.series(methods, set(), colour_of, names, marks.of_rows(entrants, cells))
    charted = [(pair, tables.on_pair(merged, pair)) for pair in pairs]
    groups = answer.by_metric(params, cells)
    rankings = groups[0] if groups else []
    # A pair that several metrics rank is charted by the first of them.
    leading: dict[tables.Pair, tables.Heading] = {}
    for ranking in itertools.chain(*groups):
        leading.setdefault(ranking.pair, ranking.metric)
    judged = verdicts.of_results(params, cells)
    costly = _cost_charts(charted, styles, leading)
    costs = facts.costs(methods, cells)
    findings = claims.findings(params, cells)
    run = facts.behind(params, cells)
    summaries = summary.summaries(params, cells)
    alternatives = summary.alternatives(params, cells)
    films, featured = _films(params, [*summaries, *alternatives])
    suites = [tables.suite(params, key, cells) for key in params.suites]
    sections = []
    for index, album in enumerate(pictures.albums(tested, params=params, featured=featured)):
        pair, pair_cells = tested[index]
        sections.append(_section(f"pair-{index}", entrants, pair, pair_cells, cells, styles, album))
    with_scores = {cell.method for cell in applicable}
    how_trained = summary.how_trained(params, cells, summaries)
    return {
        "about": answer.QUESTION,
        "claims": findings,
        "claim_count": claims.count(findings),
        "claim_columns": claims.COLUMNS,
        "claim_method": claims.METHOD,
        "claim_holm": claims.HOLM,
        "forest": forest.plot(findings),
        "footage": footage_ranking.answers(params, cells),
        "clip_columns": footage_ranking.CLIP_COLUMNS,
        "distance": footage_ranking.DISTANCE,
        "answers": rankings,
        "answer_groups": groups,
        "summaries": summaries,
        "alternatives": alternatives,
        "films": films,
        "missing_metrics": missing_metrics.sentences(params, cells),
        "links_videos": [film for film in itertools.chain(*films) if film and film.linked],
        "how_trained": how_trained,
        "training_columns": training_table.COLUMNS,
        "training_figures": training_table.FIGURES,
        "training_legend": training_table.LEGEND,
        "tuning_columns": training_table.TUNING_COLUMNS,
        "tuning_legend": training_table.TUNING_LEGEND,
        "budget_mark": lineup.mark,
        "colours": colour_of,
        "method_titles": {cell.method: titles.title(cell, params) for cell in cells},
        "degradation_titles": {
            name: titles.of_degradation(params, name) for name in params.tests.degradations
        },
        "disagreements": answer.disagreements(params, cells),
        "unranked": answer.unranked(params, cells),
        "sentence": answer.sentence(rankings) if rankings else "",
        "small_networks": answer.caveat(rankings),
        "verdicts": judged,
        "verdict_count": verdicts.count(judged),
        "verdict_columns": verdicts.COLUMNS,
        "tolerance": verdicts.TOLERANCE,
        "briefly": briefly,
        "gained": answer.gained,
        "highlight": _highlight(params, rankings, cells),
        "unrun": answer.missing(params, cells),
        "choices": _choices(tested, applicable),
        "suites": suites,
        "psnr": tables.heading("psnr"),
        "room": {
            "pictures": pictures.PICTURES // 1_000_000,
            "videos": pictures.VIDEOS // 1_000_000,
            "covered": pictures.COVERED,
        },
        "costly": costly,
        "leading": _pop_leading_chart(rankings, costly),
        "perceived": _perception_charts(charted, styles),
        "robust": _robustness_charts(params, merged, styles),
        "shown": sections,
        "styles": [style for style in styles if style.method in with_scores],
        "elsewhere": facts.elsewhere(params, methods, cells),
        "costs": costs,
        "real_time": facts.real_time(costs),
        "priors": facts.priors(run),
        "starts": facts.starts(run),
        "trained": facts.trained(run, training_table.tuned_recipes(how_trained)),
        "recipes": facts.outlines(run),
        "inputs": facts.inputs(cells),
        "versions": versions,
        "human": facts.human,
        "duration": facts.duration,
    }


def _without_unscored_options(params: Params, cells: Sequence[Cell]) -> list[Cell]:
    """The results without the optional metrics that none has a value of, so that no column is empty.

    The tables of suites and results.csv say why these metrics were skipped.
    """
    scored: set[str] = set()
    for cell in cells:
        scored.update(cell.lead.metrics)
    shown = []
    for cell in cells:
        unscored = set(params.tests.corpora[cell.corpus].optional or ()) - scored
        protocols = {}
        for name, scores in cell.protocols.items():
            skipped = {key: why for key, why in scores.skipped.items() if key not in unscored}
            protocols[name] = scores.model_copy(update={"skipped": skipped})
        shown.append(cell.model_copy(update={"protocols": protocols}))
    return shown


def _films(
    params: Params, summaries: Sequence[summary.Summary]
) -> tuple[list[list[pictures.Film | None]], set[Path]]:
    """Return the `Film` of each column of each table, and the results whose videos they include."""
    cells = [column.featured.cell for table in summaries for column in table.columns]
    films = pictures.films(cells, params)
    with_video = {
        cell.folder for cell, film in zip(cells, films, strict=True) if film and film.video
    }
    remaining = iter(films)
    by_table = [list(itertools.islice(remaining, len(table.columns))) for table in summaries]
    return by_table, with_video


def _choices(tested: Tested, applicable: Sequence[Cell]) -> list[tuple[str, str, list[str]]]:
    """Return the page's filters, each as (name, label, values), for the `applicable` results."""
    corpora, degradations = [], []
    for pair, cells in tested:
        if cells:
            corpora.append(pair.corpus)
            degradations.append(pair.degradation)
    scored: set[str] = set()
    for cell in applicable:
        for scores in cell.protocols.values():
            scored.update(scores.metrics)
    methods = [cell.method for cell in applicable]
    metrics = [metric.name for metric in tables.headings(scored)]
    return [
        ("corpus", "Footage", list(dict.fromkeys(corpora))),
        ("degradation", "Degradations", list(dict.fromkeys(degradations))),
        ("method", "Methods", list(dict.fromkeys(methods))),
        ("metric", "Metrics", metrics),
    ]


def _highlight(
    params: Params, rankings: Sequence[answer.Answer], cells: Sequence[Cell]
) -> pictures.Highlight | None:
    """Crop the frames of the reference and the best method on the first pair."""
    if not rankings:
        return None
    first = rankings[0]
    cell_index = tables.find(cells)
    shown = dict.fromkeys((first.reference, first.best.method))
    keys = [(method, first.pair.corpus, first.pair.degradation) for method in shown]
    return pictures.highlight(
        first.pair,
        [
            cell_index[key]
            for key in keys
            if key in cell_index and first.pair.protocol in cell_index[key].protocols
        ],
        params,
    )


def _write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, encoding="utf-8", newline="\n")


def _drawn(candidates: Iterable[Chart]) -> list[Chart]:
    """The charts that had enough data to be drawn."""
    return [candidate for candidate in candidates if candidate.chart is not None]


def _filter_keys(pair: tables.Pair) -> dict[str, str]:
    """The `Chart.of` of a test pair's chart, by which the page's filters show or hide it."""
    return {"corpus": pair.corpus, "degradation": pair.degradation}


def _cost_charts(
    tested: Tested, styles: Sequence[charts.Series], leading: Mapping[tables.Pair, tables.Heading]
) -> list[list[Chart]]:
    """Chart quality against cost: one list per kind of cost, with one chart per test pair.

    `leading` gives the metric of each pair. Pairs that it lacks get no chart.
    """
    groups = []
    for cost, label in ("seconds", "latency"), ("delay", "delay"), ("parameters", "parameters"):
        group = []
        for index, (pair, cells) in enumerate(tested):
            metric = leading.get(pair)
            if metric is None:
                continue
            name = f"{cost}-{index}"
            svg = charts.quality_against_cost(pair, cells, styles, cost, name, metric.name)
            if svg is not None:
                shows = f"{metric.label} against {label}"
                group.append(Chart(pair.label, shows, _filter_keys(pair), svg))
        if group:
            groups.append(group)
    return groups


def _learning_charts(found: Sequence[learning_curves.LearningCurves]) -> list[Chart]:
    return [
        Chart(each.trained_on, each.shows, {}, each.svg(f"learning-{index}"))
        for index, each in enumerate(found)
    ]


def _perception_charts(tested: Tested, styles: Sequence[charts.Series]) -> list[Chart]:
    """Perception against distortion, one chart per test pair."""
    return _drawn(
        Chart(
            pair.label,
            "PSNR against perceptual quality",
            _filter_keys(pair),
            charts.perception_against_distortion(pair, cells, styles, f"perceived-{index}"),
        )
        for index, (pair, cells) in enumerate(tested)
    )


def _pop_leading_chart(
    rankings: Sequence[answer.Answer], costly: list[list[Chart]]
) -> Chart | None:
    """Remove and return the chart for the top of the page from `costly`; None if there is none.

    It plots quality against the first cost, on the test pair of the first ranking.
    """
    if not rankings or not costly:
        return None
    for index, chart in enumerate(costly[0]):
        if chart.of == _filter_keys(rankings[0].pair):
            return costly[0].pop(index)
    return None


def _robustness_charts(
    params: Params, cells: Sequence[Cell], styles: Sequence[charts.Series]
) -> list[Chart]:
    """Plot each metric of the suites against the varying setting of each degradation family."""
    drawn = []
    for index, found in enumerate(robustness.of_workspace(params, cells, styles)):
        of = {"corpus": found.corpus, "metric": found.metric.name}
        drawn.append(Chart(found.corpus, found.shows, of, found.svg(f"robust-{index}")))
    return drawn


def _section(
    anchor: str,
    entrants: Lineup,
    pair: tables.Pair,
    pair_cells: Sequence[Cell],
    cells: Sequence[Cell],
    styles: Sequence[charts.Series],
    album: pictures.Album,
) -> Section:
    """Collect what the page shows for one test pair.

    `pair_cells` are its applicable results, and `cells` those on all pairs. `anchor` is the prefix
    of the section's ids.
    """
    params = entrants.params
    methods = [style.method for style in styles]
    scored_clips: set[str] = set()
    for cell in pair_cells:
        for scores in cell.protocols.values():
            scored_clips.update(scores.clips)
    clips = pictures.few(sorted(scored_clips))
    frames = {cell.method: cell.frames() for cell in pair_cells}
    drawn = [
        Chart(
            clip,
            "PSNR over the frames",
            {},
            charts.quality_over_frames(pair, clip, frames, styles, f"{anchor}-frames-{place}"),
        )
        for place, clip in enumerate(clips)
    ]
    return Section(
        anchor,
        pair,
        tables.missing(params, pair, cells),
        [style for style in styles if style.method in frames],
        album,
        overview.overviews(entrants, pair, methods, pair_cells),
        tables.clip_tables(entrants, pair, methods, pair_cells, tables.shown_metrics(params, pair)),
        _drawn(drawn),
    )
