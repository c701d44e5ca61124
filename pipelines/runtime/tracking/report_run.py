"""The MLflow run of a report, and the tags and views that it brings up to date."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from pathlib import Path

from pipelines.params import Params, Suite
from pipelines.results import Cell, current
from pipelines.runtime import branches, tracking
from pipelines.runtime.branches import Branch
from pipelines.runtime.tracking import membership, models, registry
from pipelines.runtime.tracking.aliases import SuiteAlias
from pipelines.runtime.tracking.stage_runs import (
    EVALUATIONS,
    METHODS,
    cost_metrics,
    metric_name,
    suite_tag,
)

REPORTS = "vsr/reports"


def report(folder: Path, cells: list[Cell], params: Params) -> None:
    """Log the report to MLflow, and bring the other runs up to date with it.

    This updates the suite tags of trainings and evaluations, the costs and verdicts of evaluations,
    the scores of models, each suite's saved view, and the alias of each suite's best network.
    Reports whose results differ only in timing share one run.

    Args:
        folder: folder of the report.
        cells: the results that it shows.
        params: params.yaml.

    Raises:
        VSRError: MLflow does not answer, or rejects the run.
    """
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
    model_ids = registry.update(cells, params)
    cells = current(cells)
    branch = branches.current()
    for trained, tags in _runs_of(cells, METHODS, tracking.RUN_KEY):
        trained.tag(membership.join(tags, branch, suite_tag(params, tags["vsr.name"])))
    _update_evaluations(cells, params, branch, model_ids, _verdicts(run, cells, params))
    for key, suite in params.suites.items():
        _view(key, suite, cells, params, branch)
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
    for run, tags in _runs_of(cells, EVALUATIONS, "vsr.network"):
        if not membership.is_member(tags, branch):
            continue
        key = tags["vsr.network"], tags["vsr.corpus"], tags["vsr.degradation"]
        network, corpus, degradation = key
        if network in model_ids and tags.get(models.ID) != model_ids[network]:
            models.link_evaluation(run, model_ids[network], f"data/lr/{corpus}/{degradation}")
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


def of_suite(key: str, branch: Branch | None = None) -> str:
    """The MLflow search filter for the runs of the suite `key`, on one git branch or on any."""
    tag = membership.tag_of(branch.name) if branch else membership.SUITE
    return f"tags.`{tag}` LIKE '%|{key}|%'"


def _view(key: str, suite: Suite, cells: list[Cell], params: Params, branch: Branch) -> None:
    """Save an MLflow view of a suite's evaluations, with its metrics and one clip per corpus.

    The view is named like the suite, and ends in the branch's name if the suite's alias does.
    """
    protocols = [params.tests.corpora[corpus].protocols[0] for corpus in suite.corpora]
    shown: list[str] = []
    for metric in suite.metrics:
        shown += [metric_name(protocol, metric) for protocol in protocols]
    samples = {cell.corpus: list(cell.samples().values()) for cell in cells if cell.applicable}
    images = []
    for corpus in suite.corpora:
        if clips := samples.get(corpus):
            images.append(f"{corpus}/{clips[0].name}/restored")
    tracking.save_view(
        EVALUATIONS,
        key + SuiteAlias.find(registry.MODEL, key, branch).suffix,
        title=suite.title,
        where=of_suite(key, branch),
        params=["corpus", "degradation"],
        metrics=list(dict.fromkeys(shown)),
        against="cost/parameters",
        images=images,
    )
