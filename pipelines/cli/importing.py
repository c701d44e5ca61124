"""The command `vsr import`."""

from __future__ import annotations

from contextlib import nullcontext
from pathlib import Path
from typing import Annotated

import typer

from pipelines.support.errors import VSRError


def import_options(
    file: Annotated[
        Path,
        typer.Argument(metavar="OPTIONS.yml", help="The option file of a training or of a test."),
    ],
    dry: Annotated[
        bool, typer.Option("--dry", help="Print the entries, and change nothing.")
    ] = False,
    keys: Annotated[
        bool, typer.Option("--keys", help="Also print what becomes of every key of the file.")
    ] = False,
    gpus: Annotated[
        int | None,
        typer.Option(
            min=1,
            metavar="N",
            help="The number of GPUs on which BasicSR would train, which multiplies "
            "batch_size_per_gpu. By default the file's num_gpu.",
        ),
    ] = None,
    name: Annotated[
        str | None,
        typer.Option(
            "--name", metavar="NAME", help="The name of the entries. By default that of the file."
        ),
    ] = None,
    fork: Annotated[
        Path | None,
        typer.Option(
            metavar="DIR",
            help="The repository that has the file's classes, and from which its relative paths "
            "start. By default it is found above the file.",
        ),
    ] = None,
) -> None:
    """Add an option file of BasicSR, or of a fork of it, to the workspace.

    It writes the profile, corpora, experiment and test, and names every key that cannot be carried
    over exactly. No code of the fork runs, and the fork is not edited. See docs/basicsr.md.
    """
    from pipelines import params
    from pipelines.runtime.dvc import cells_file, workspace_lock
    from pipelines.tools.basicsr import printout
    from pipelines.tools.basicsr.draft import name_from
    from pipelines.tools.basicsr.translation import translate

    if name is not None and name != (name_from(name) or None):
        raise VSRError(f"--name {name!r} may only have lower-case letters, digits and single '_'.")
    root = params.workspace()
    # Stages that run would discard their outputs if params.yaml changed.
    with nullcontext() if dry else workspace_lock.hold(root, "vsr import"):
        result = translate(file.expanduser(), root, fork and fork.expanduser(), name, gpus)
        if not dry:
            result.draft.save()
            cells_file.refresh(root, result.loaded)
    if not result.draft.added:
        print(f"The workspace already has all entries of {result.name}.\n")
    elif dry:
        print(printout.entries(result.draft))
    else:
        print(f"Added {result.name}:\n{printout.places(result.draft)}\n")
    if keys:
        print(f"{printout.every_key(result.account)}\n")
    print(printout.verdict(result.account))
    if not dry:
        print("\nNext:")
        print(f"  vsr repro {result.name} --trial    # finds errors, and forecasts the time")
        print(f"  vsr repro {result.name}")
