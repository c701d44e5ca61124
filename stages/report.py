"""Report: compares all results on one page, in Markdown and in CSV."""

from __future__ import annotations

from argparse import Namespace

from pipelines.report.analysis import answer
from pipelines.report.papers import verdicts
from pipelines.report.render import page
from pipelines.runtime import tracking
from pipelines.runtime.dvc.lineage import verify_outputs
from pipelines.runtime.tracking import tracked
from stages.common import ROOT, begin, end, main


def report(arguments: Namespace) -> None:
    """Make `report/` from all existing results, and log it to MLflow."""
    stage, loaded = begin("report")
    tracking.preflight()
    cells = page.publish(loaded, ROOT)
    verify_outputs(stage)
    tracked.report(ROOT / "report", cells, loaded)
    found = next(iter(answer.by_metric(loaded, cells)), [])
    judged = verdicts.of_results(loaded, cells)
    said = (
        [
            answer.caveat(found),
            answer.sentence(found),
            verdicts.count(judged) if judged else "",
            "`vsr report` prints the tables.",
        ]
        if found
        else []
    )
    print("report:", *filter(None, said or ["there is nothing to compare yet."]))
    end(stage)


if __name__ == "__main__":
    main(report, about="Write the report from all existing results.")
