"""The command `vsr migrate`."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from pipelines.support.errors import VSRError


def migrate(
    dry: Annotated[bool, typer.Option("--dry", help="Only print what would change.")] = False,
) -> None:
    """Update a workspace of an older release, without retraining."""
    from pipelines.tools import migration

    here = Path.cwd()
    root = next(
        (folder for folder in (here, *here.parents) if (folder / "params.yaml").is_file()), None
    )
    if root is None or not any((root / name).exists() for name in ("dvc.yaml", "dvc.lock")):
        raise VSRError(
            f"{here} is in no workspace: run `vsr migrate` in the folder with params.yaml and "
            "dvc.yaml."
        )
    migration.migrate(root, partial(print, flush=True), dry=dry)
