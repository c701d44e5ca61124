"""Stage `report`: compares all results on one page, in Markdown and in CSV."""

from __future__ import annotations

from argparse import Namespace

from pipelines.report.analysis import answer, claims
from pipelines.report.papers import verdicts
from pipelines.report.render import page
from pipelines.runtime import tracking
from pipelines.runtime.dvc.lineage import verify_outputs
from pipelines.runtime.tracking import claims as tracked_claims
from pipelines.runtime.tracking import tracked
from stages.common import ROOT, begin, end, main


def report(arguments: Namespace) -> None:
    """Write `report/` from all existing results, log it to MLflow and print its conclusion."""
    stage, loaded = begin("report")
    tracking.preflight()
    cells = page.publish(loaded, ROOT)
    verify_outputs(stage)
    tracked.report(ROOT / "report", cells, loaded)
    findings = claims.findings(loaded, cells)
    tracked_claims.log(findings)
    answers = next(iter(answer.by_metric(loaded, cells)), [])
    paper_verdicts = verdicts.of_results(loaded, cells)
    sentences = (
        [
            answer.caveat(answers),
            answer.sentence(answers),
            verdicts.count(paper_verdicts) if paper_verdicts else "",
            claims.count(findings),
            "`vsr report` prints the tables.",
        ]
        if answers
        else []
    )
    print("report:", *filter(None, sentences or ["there is nothing to compare yet."]))
    end(stage)


if __name__ == "__main__":
    main(report, about="Write the report from all existing results.")
