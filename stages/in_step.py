"""Stage `in_step`: a placeholder for the LR clips of trainings that degrade crops on the fly."""

from __future__ import annotations

from argparse import Namespace

from pipelines.params.references import IN_STEP
from pipelines.support.disk.atomic import atomic_folder
from stages.common import begin, data, end, main


def run(arguments: Namespace) -> None:
    """Write the placeholder `data/lr/<corpus>/in_step`, which holds no clips.

    It exists because every `train` stage must depend on a folder of LR clips.
    """
    stage, _ = begin(f"in_step@{arguments.corpus}")
    with atomic_folder(data("lr", arguments.corpus, IN_STEP)) as building:
        (building / "placeholder").touch()
    end(stage)


if __name__ == "__main__":
    main(
        run,
        "corpus",
        about="Make the placeholder for LR clips that are degraded in the training step.",
    )
