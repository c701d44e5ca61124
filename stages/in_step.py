"""In step: a placeholder for the LR clips of a corpus, for trainings that degrade HR crops in every step."""

from __future__ import annotations

import shutil
from argparse import Namespace

from pipelines.params.references import IN_STEP
from pipelines.runtime.dependencies import fingerprints
from pipelines.support.atomic import atomic_folder
from stages.common import ROOT, begin, data, end, main


def run(arguments: Namespace) -> None:
    """Make `data/lr/<corpus>/in_step`, which has no clips, only the fingerprint of the degradation code.

    Dependencies in DVC cannot be conditional. Trainings that degrade in the step depend on this folder as others depend on their LR clips. An
    edit of the degradation code therefore makes them stale, and no others.
    """
    stage, _ = begin(f"in_step@{arguments.corpus}")
    with atomic_folder(data("lr", arguments.corpus, IN_STEP)) as building:
        shutil.copyfile(ROOT / fingerprints.STAGES / f"{IN_STEP}.json", building / "code.json")
    end(stage)


if __name__ == "__main__":
    main(run, "corpus", about="Make the placeholder for LR clips that are degraded in the training step.")
