"""Stage `score`: compares the restored frames of a test pair with the HR frames."""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Sequence

from pipelines.clips.store import Store
from pipelines.evaluation import results
from pipelines.runtime.tracking.ahead import importing_ahead
from stages.common import ROOT, check_data, data, main


def run(arguments: Namespace) -> None:
    """Write a method's scores on a pair to `results/<method>/<corpus>/<degradation>`."""
    cell = arguments.method, arguments.corpus, arguments.degradation
    check_data("/".join(["restored", *cell]))
    about = results.Restored.model_validate(Store(data("restored", *cell)).about)
    if not about.applicable:  # nothing to resume or log: skip the run key and the slow imports
        results.write(ROOT.joinpath("results", *cell), results.Result(**about.model_dump()), [], {})
        print(f"score {' '.join(cell)}: not applicable, {about.reason}")
        return
    with importing_ahead() as log:
        from stages.evaluation.score_clips import score_and_log

        score_and_log(*cell, log)


def runs_network(names: Sequence[str]) -> bool:
    """Return whether any of the named metrics runs a neural network.

    This keeps a released import path working. The function is in `evaluation/score_clips.py`.
    """
    from stages.evaluation import score_clips

    return score_clips.runs_network(names)


if __name__ == "__main__":
    main(run, "method", "corpus", "degradation", about="Score the restored frames of a test pair.")
