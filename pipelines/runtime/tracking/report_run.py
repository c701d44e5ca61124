"""The MLflow run of a report, and the tags and views that it brings up to date."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from pathlib import Path

from pipelines.evaluation.results import Cell
from pipelines.evaluation.same_frames import current
from pipelines.params import Params, workspace
from pipelines.runtime import branches, experiments, tracking
from pipelines.runtime.branches import Branch
from pipelines.runtime.tracking import membership, model_registry, models, origins, searches
from pipelines.runtime.tracking.links import Links
from pipelines.runtime.tracking.stage_runs import EVALUATIONS, METHODS, cost_metrics, suite_tag
from pipelines.support import layout

REPORTS = "vsr/reports"


def report(folder: Path, cells: list[Cell], params: Params) -> None:
    """Log the report to MLflow, and bring the other runs up to date with it.

    This updates the suite tags of trainings and evaluations, the costs, verdicts, pages and ranks
    of evaluations, the scores of models, the saved views, and the alias of each suite's best network.
    Reports whose results differ only in timing share one run.

    Args:
        folder: folder of the report.
        cells: the results that it shows.
        params: params.yaml.

    Raises:
        VSRError: MLflow does not answer, or rejects the run.
    """
    # These are slow to import, and only this stage needs them.
    from pipelines.runtime.tracking import evaluation_page, rankings

    measured = [cell.model_dump(mode="json", exclude={"timing", "folder"}) for cell in cells]
    identity = json.dumps(
        [{key: suite.model_dump() for key, suite in params.suites.items()}, measured],
        sort_keys=True,
    )
    run = tracking.Run.find_or_create(
        name="report",
        run_key=hashlib.sha256(identity.encode()).hexdigest()[:16],
        params={},
        tags={},
        inputs=[],
        experiment=REPORTS,
    )
    for path in sorted(folder.iterdir()):
        run.artifact(path)
    model_ids = model_registry.update(cells, params)
    cells = current(cells)
    branch = branches.current()
    origin_of = origins.of_results(cells, params, model_ids)
    for trained, tags in _runs_of(cells, METHODS, tracking.RUN_KEY):
        changes = membership.join(tags, branch, suite_tag(params, tags["vsr.name"]))
        origin = origin_of.get(tags["vsr.name"])
        if origin and origin.record:  # a wider search may have chosen the same values
            changes |= membership.changed(tags, searches.tags(origin.record.get("search")))
        trained.tag(changes)
    evaluations = _runs_of(cells, EVALUATIONS, "vsr.network")
    evaluations = [(each, tags) for each, tags in evaluations if membership.is_member(tags, branch)]
    verdicts = _verdicts(run, cells, params)
    _update_evaluations(evaluations, cells, params, branch, model_ids, verdicts)
    # A queued experiment replaces no result, so it must not change the ranks of the workspace's.
    if evaluations and not experiments.is_copy(workspace()):
        evaluation_page.update(evaluations, cells, origin_of)
        report_page = Links.of(REPORTS).artifact(run.id, "index.html")
        rankings.update(evaluations, cells, origin_of, params, report_page)
    run.finish("FINISHED")
    earlier_reports = tracking.find_runs(REPORTS)
    earlier_reports.pop(run, None)
    tracking.supersede(earlier_reports)


def _runs_of(
    cells: list[Cell], experiment: str, tag: str
) -> list[tuple[tracking.Run, dict[str, str]]]:
    """The runs of an MLflow experiment that belong to the networks of `cells`, with their tags.

    `tag` names the tag in which these runs keep their network's run key. The experiment's other
    runs are of another recipe, or of someone else on the same server.
    """
    networks = {str(cell.run_key) for cell in cells}
    runs = tracking.find_runs(experiment)
    return [(run, tags) for run, tags in runs.items() if tags.get(tag) in networks]


def _update_evaluations(
    evaluations: list[tuple[tracking.Run, dict[str, str]]],
    cells: list[Cell],
    params: Params,
    branch: Branch,
    model_ids: Mapping[str, str],
    verdicts: Mapping[tuple[str, str, str], dict[str, str]],
) -> None:
    """Give each evaluation its model, suites, verdicts and costs, unless it has them already."""
    costs = {
        (str(cell.run_key), cell.corpus, cell.degradation): cost_metrics(cell.cost, cell.timing)
        for cell in cells
        if cell.timing
    }
    for run, tags in evaluations:
        key = tags["vsr.network"], tags["vsr.corpus"], tags["vsr.degradation"]
        network, corpus, degradation = key
        if network in model_ids and tags.get(models.ID) != model_ids[network]:
            models.link_evaluation(run, model_ids[network], f"{layout.LR}/{corpus}/{degradation}")
        suites = suite_tag(params, tags["vsr.name"], corpus, degradation)
        wanted = membership.join(tags, branch, suites) | verdicts.get(key, {})
        if cost := costs.get(key):  # for charts of quality against cost
            wanted["vsr.measured"] = hashlib.sha256(json.dumps(cost).encode()).hexdigest()[:16]
            if tags.get("vsr.measured") != wanted["vsr.measured"]:
                run.update(cost)
        if not wanted.items() <= tags.items():
            run.tag(wanted)


def _verdicts(
    report: tracking.Run, cells: list[Cell], params: Params
) -> dict[tuple[str, str, str], dict[str, str]]:
    """Compare the results with published figures, and tag the report's run with the verdict counts.

    Returns the verdict tags for each evaluation, keyed by (network's run key, corpus, degradation).
    """
    from pipelines.report.papers import verdicts  # only this stage needs the published figures

    all_verdicts = verdicts.of_results(params, cells)
    if all_verdicts:
        report.tag(
            {
                "vsr.verdicts": verdicts.count(all_verdicts),
                "mlflow.note.content": verdicts.count(all_verdicts),
            }
        )
    tags: dict[tuple[str, str, str], dict[str, str]] = {}
    for verdict in reversed(all_verdicts):  # those of the lead protocol last
        of_run = tags.setdefault(
            (str(verdict.cell.run_key), verdict.cell.corpus, verdict.cell.degradation), {}
        )
        of_run |= {
            f"vsr.verdict.{verdict.metric}": str(verdict),
            f"vsr.published.{verdict.metric}": f"{verdict.figure.text} ({verdict.figure.where})",
        }
    return tags
