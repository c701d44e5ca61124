"""Stage `report`: compares all results on one page, in Markdown and in CSV."""

from __future__ import annotations

import logging

from rich.console import Console

from pipelines.evaluation import same_frames
from pipelines.evaluation.results import Cell
from pipelines.graph.kinds.report import REPORT
from pipelines.params import Params
from pipelines.report.analysis import answer, claims, outdated, summary
from pipelines.report.papers import verdicts
from pipelines.report.render import formats, page
from pipelines.report.viewers import preferences
from pipelines.runtime import tracking
from pipelines.runtime.dvc import workspace_lock
from pipelines.runtime.dvc.lineage import verify_outputs
from pipelines.runtime.hooks import report_state
from pipelines.runtime.reuse import freshness
from pipelines.runtime.scheduler import unscored
from pipelines.runtime.tracking import claims as tracked_claims
from pipelines.runtime.tracking import mirror, tracked, viewers
from pipelines.support.console import status
from stages.common import ROOT, Job, begin, end, main

log = logging.getLogger("stages.report")


def report(job: Job) -> None:
    """Write `report/` from all existing results, log it to MLflow and print its conclusion."""
    stage, loaded = begin(job), job.loaded
    tracking.preflight()
    read = report_state.inputs(ROOT)
    marked = freshness.load_results(ROOT)
    runs = mirror.update(stage, marked, loaded)
    with workspace_lock.hold(ROOT, "dvc repro report", workspace_lock.REPORT):
        marked = page.publish(loaded, ROOT, marked)
        verify_outputs(stage)
    viewers.log(preferences.studies(ROOT, loaded, marked))
    tracked.report(job.output, marked, loaded)
    cells = same_frames.current(marked)
    findings = claims.findings(loaded, cells)
    outdated_methods = {cell.method for cell in marked if cell.outdated}
    tracked_claims.log(
        findings,
        [
            key
            for key, claim in loaded.claims.items()
            if outdated_methods.intersection(claim.experiments)
        ],
    )
    report_state.note(ROOT, read, runs)
    if warning := outdated.count(outdated.rows(loaded, marked)):
        log.warning(warning)
    if lacking := unscored.summary(loaded, cells):
        log.warning(lacking)
    if status.is_wanted:  # `vsr repro` prints the table itself, after all stages
        for sentence in answer.unranked(loaded, cells):
            log.warning(sentence)
    else:
        print()
        formats.show_answers(loaded, cells, Console())
    print("report:", _conclusion(loaded, cells, findings))
    end(stage)


def _conclusion(loaded: Params, cells: list[Cell], findings: list[claims.Finding]) -> str:
    """Say in a line where the report is, with the verdicts on papers and claims."""
    if not summary.summaries(loaded, cells):
        return "there is nothing to compare yet."
    sentences = ["open report/index.html in a browser."]
    if paper_verdicts := verdicts.of_results(loaded, cells):
        sentences.append(verdicts.count(paper_verdicts))
    sentences += [claims.count(findings), "`vsr report` prints the tables."]
    return " ".join(sentence for sentence in sentences if sentence)


if __name__ == "__main__":
    main(REPORT, report)
