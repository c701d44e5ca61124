"""Size and writing time of a report with the methods and degradations of the study `systems`, made
from copies of the demo's results.
"""

from __future__ import annotations

import json
import shutil
import tempfile
import time
from itertools import cycle
from pathlib import Path

from pipelines import params
from pipelines.evaluation import results
from pipelines.evaluation.results import MEASURED
from pipelines.params import Suite
from pipelines.report.render import page
from pipelines.report.render.versions import versions
from pipelines.workspace import creation

METHODS, DEGRADATIONS = 30, 10
REFERENCE = "bicubic"


def main() -> dict[str, float]:
    """Print the size of the page and the seconds to write it. There is nothing to compare them
    with.
    """
    loaded = creation.load_studies(["systems"])
    cells = [
        cell
        for cell in results.load(params.ROOT / "results")
        if cell.corpus == "parallax" and cell.applicable
    ]
    if not cells:
        print("  there are no results: run `make demo` first")
        return {}
    methods = [REFERENCE, *(name for name in loaded.tested if name != REFERENCE)][:METHODS]
    degradations = loaded.tests.degradations[:DEGRADATIONS]
    suite = Suite(
        title="All",
        methods=methods,
        corpora=["parallax"],
        degradations=degradations,
        metrics=["psnr", "ssim"],
    )
    sources = cycle(cells)
    with tempfile.TemporaryDirectory() as folder:
        root, out = Path(folder) / "results", Path(folder) / "report"
        for method in methods:
            for degradation in degradations:
                _copy(next(sources), root / method / "parallax" / degradation)
        out.mkdir()
        began = time.perf_counter()
        page.write(
            loaded.model_copy(update={"suites": {"all": suite}}),
            results.load(root),
            out,
            versions(),
        )
        seconds = time.perf_counter() - began
        size = (out / "index.html").stat().st_size / 1e6
    print(
        f"  {len(methods)} methods on {len(degradations)} degradations: {size:.1f} MB, written in {seconds:.1f} s"
    )
    return {}


def _copy(cell: results.Cell, folder: Path) -> None:
    """Copy a result and the cost of its method to the folder of another method and degradation."""
    shutil.copytree(cell.folder, folder)
    scores = json.loads((folder / "metrics.json").read_text())
    (folder / "metrics.json").write_text(
        json.dumps({**scores, "method": folder.parts[-3], "degradation": folder.name})
    )
    measured = cell.folder.with_name(MEASURED)
    if measured.is_dir() and not folder.with_name(MEASURED).exists():
        shutil.copytree(measured, folder.with_name(MEASURED))
