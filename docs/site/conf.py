"""Sphinx's settings for `make docs`, which builds a site from the repository's Markdown files."""

from __future__ import annotations

import shutil
from pathlib import Path

from sphinx.application import Sphinx

NAVIGATION = {
    "Getting started": "docs/concepts docs/debugging docs/first-hour docs/tutorial docs/own-code docs/own-method docs/training docs/workspaces docs/team docs/python docs/basicsr docs/upgrading",
    "Your footage": "docs/footage docs/live docs/lite docs/tune docs/diagnose docs/export",
    "Comparisons": "docs/systems docs/claims docs/sweeps docs/benchmark docs/tables docs/results docs/paper docs/external docs/mlflow",
    "Definitions": "docs/methods docs/diffusion docs/datasets docs/degradations docs/priors docs/metrics networks/README",
    "Running it": "docs/performance benchmarks/README docs/scale docs/reliability docs/disk docs/limits infra/README infra/*/README",
    "Reference": "docs/reference/*",
    "Development": "docs/architecture CONTRIBUTING",
}

project = "vsr"
extensions = ["myst_parser"]
root_doc = "README"
include_patterns = [f"{name}.md" for name in " ".join([root_doc, *NAVIGATION.values()]).split()]
exclude_patterns = [".*", "data", "results", "site", "workspaces"]
myst_heading_anchors = 4
smartquotes = False  # it would turn an option's two hyphens into a dash
html_theme = "furo"
html_title = "vsr"
html_show_copyright = False
html_show_sourcelink = False


def _add_navigation(app: Sphinx, name: str, source: list[str]) -> None:
    """Append the navigation to the README, where GitHub would show it as code."""
    if name == root_doc:
        for caption, pages in NAVIGATION.items():
            options = [f":caption: {caption}", ":hidden:", ":glob:"]
            source[0] += "\n".join(["", "```{toctree}", *options, *pages.split(), "```", ""])


def _add_index(app: Sphinx, error: Exception | None) -> None:
    if error is None:
        shutil.copyfile(Path(app.outdir, f"{root_doc}.html"), Path(app.outdir, "index.html"))


def setup(app: Sphinx) -> None:
    """Sphinx calls this to register the handlers."""
    app.connect("source-read", _add_navigation)
    app.connect("build-finished", _add_index)
