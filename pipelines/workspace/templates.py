"""The files of a new workspace other than params.yaml, derived from the shipped ones."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from pipelines import params
from pipelines.graph import dvc_yaml
from pipelines.support import checkout

NO_CELLS: dict[str, Any] = {
    "about": "Generated from params.yaml. Commit it with dvc.lock, and edit only `targets`.",
    "cells": "named",
    "targets": [],
    **dvc_yaml.cells(None),
}
"""The cells.json of an empty workspace. With it, any `dvc` can reach the stage that fills it."""

_GITIGNORE = (
    "/.venv/\n/.vsr/\n/data/\n/results/\n/report/\n/mlflow.db*\n/mlruns/\n"
    "/.vscode/\n__pycache__/\n.*.partial\n"
)


def files(root: Path) -> dict[Path, str]:
    """The text of each file of a workspace at `root` except params.yaml, keyed by relative path.

    Outside a source checkout, dvc.yaml is adapted to run the installed package.
    """
    plots = [
        path.relative_to(checkout.SHIPPED)
        for path in sorted((checkout.SHIPPED / ".dvc" / "plots").glob("*.json"))
    ]
    copied = [
        *map(Path, (".dvcignore", ".dvc/config")),
        checkout.NETWORKS / "README.md",
        *params.FILES.values(),
        *plots,
    ]
    texts = {path: (checkout.SHIPPED / path).read_text(encoding="utf-8") for path in copied}
    texts[checkout.CELLS] = f"{json.dumps(NO_CELLS, indent=1)}\n"
    texts[Path("dvc.yaml")] = dvc_yaml.text(checkout.python(root))
    if checkout.python(root) == checkout.PLAIN:
        return texts | {Path(".gitignore"): (root / ".gitignore").read_text(encoding="utf-8")}
    return texts | {Path(".gitignore"): _GITIGNORE}
