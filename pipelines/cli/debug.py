"""`vsr debug`: runs a stage so that a debugger can stop in it."""

from __future__ import annotations

from typing import Annotated

import typer


def debug(
    stage: Annotated[
        str,
        typer.Argument(metavar="STAGE", help="Such as train@NAME; `dvc stage list` prints all."),
    ],
) -> None:
    """Run a stage in one process, without Ray, so that `breakpoint()` works.

    Its outdated inputs are made first. The stage itself runs even if it is up to date.
    """
    from pipelines import params
    from pipelines.runtime.scheduler.debugging import run_in_process

    if run_in_process(params.workspace(), stage):
        raise typer.Exit(1)
