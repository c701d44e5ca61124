"""An empty workspace to import into."""

from __future__ import annotations

from pathlib import Path

from pipelines.workspace import creation, templates


def write_empty(root: Path) -> Path:
    """Write the files of a workspace without entries, git or DVC, and return its folder."""
    texts = templates.files(root) | {Path("params.yaml"): creation.params_of([]).text}
    for file, text in texts.items():
        (root / file).parent.mkdir(parents=True, exist_ok=True)
        (root / file).write_text(text, encoding="utf-8")
    return root
