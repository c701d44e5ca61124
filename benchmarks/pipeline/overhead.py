"""What the stages `restore` and `score` take beyond their work, on 80 frames of 384x216 with the
small BasicVSR.

The work is that of a warm process on one thread: reading, restoring and storing the frames, or
reading and scoring them. All else is overhead: imports, checks of params and code, pictures and
MLflow. Under `vsr repro` it includes DVC. Under `python -m` the stage is not forked, as with
`VSR_SHORTCUTS=0`, and DVC is left out. The stages run one at a time and may use a second core. Each
is compared with the work of the same round, since the speed of a shared machine drifts.
"""

from __future__ import annotations

import shutil
import sqlite3
import tempfile
from collections.abc import Callable, Mapping
from contextlib import closing
from functools import partial
from pathlib import Path
from statistics import median

from benchmarks.pipeline import workspace
from benchmarks.pipeline.workspace import CORPUS, DEGRADATION, NETWORK
from benchmarks.support.timing import best
from models.common.threads import limit_threads
from pipelines.clips.store import Store
from pipelines.evaluation.pair_scores import Score
from pipelines.restoring.pair_worker import Restore
from pipelines.runtime.ray import store_builder
from pipelines.runtime.tracking import RUN_KEY
from pipelines.training import saved_network

KINDS, ROUNDS = ("restore", "score"), 5


def main() -> dict[str, float]:
    """Print the seconds, and return those of the stages relative to their work."""
    with tempfile.TemporaryDirectory() as folder:
        root = workspace.create(Path(folder), clips=4, frames=20)
        _forked(root)
        works = {"restore": _restoring(root), "score": _scoring(root)}
        rounds = [_round(root, works) for _ in range(ROUNDS)]
    ratios = {}
    for kind in KINDS:
        times = [each[kind] for each in rounds]
        line = f"  {kind:<8} work {median(each['work'] for each in times):4.1f} s"
        for name in ("vsr repro", "python -m"):
            beyond = [each[name] - each["work"] for each in times]
            line += f"   {name} {median(beyond):+4.1f} s ({min(beyond):+.1f} to {max(beyond):+.1f})"
            ratios[f"{kind}, {name}"] = median(each[name] / each["work"] for each in times)
        print(line)
    return ratios


def _round(root: Path, works: Mapping[str, Callable[[], object]]) -> dict[str, dict[str, float]]:
    """The seconds of each stage under both commands, and of its work in between them."""
    forked, seconds = _forked(root), {}
    for kind in KINDS:
        with limit_threads(1):
            seconds[kind] = best({"work": works[kind]}, 1) | {
                "vsr repro": forked[workspace.stage(kind)]
            }
    for kind in KINDS:
        seconds[kind] |= best({"python -m": partial(_plain, root, kind)}, 1)
    return seconds


def _forked(root: Path) -> dict[str, float]:
    """The times of a `vsr repro` that has to run the stages again, and logs a new run."""
    for made in ("dvc.lock", ".dvc/cache", "data/restored", "results"):
        shutil.rmtree(root / made) if (root / made).is_dir() else (root / made).unlink(
            missing_ok=True
        )
    _forget_runs(root)
    workspace.finish(
        root,
        workspace.start(root, ["pipelines.cli", "repro", "--jobs", "1", workspace.stage("score")]),
    )
    return workspace.times(root)


def _plain(root: Path, kind: str) -> None:
    _forget_runs(root)
    words = [
        f"stages.{kind}",
        "--method",
        NETWORK,
        "--corpus",
        CORPUS,
        "--degradation",
        DEGRADATION,
    ]
    workspace.finish(root, workspace.start(root, words))


def _forget_runs(root: Path) -> None:
    """Take the run keys off MLflow's runs, or a stage would find that it has nothing to log."""
    if (root / "mlflow.db").exists():
        with closing(sqlite3.connect(root / "mlflow.db")) as database, database:
            database.execute("DELETE FROM tags WHERE key = ?", (RUN_KEY,))


def _restoring(root: Path) -> Callable[[], None]:
    lr = Store(root / "data" / "lr" / CORPUS / DEGRADATION)
    worker = Restore(
        root / "data" / "trained" / NETWORK / saved_network.WEIGHTS, lr.path, workspace.PASSES
    )

    def restore() -> None:
        with tempfile.TemporaryDirectory(dir=root) as folder:
            jobs, outputs = (
                {clip: clip for clip in lr.clips},
                {"restored": (Path(folder, "restored"), None)},
            )
            store_builder.build(
                jobs,
                lambda: worker,
                outputs,
                Path(folder, "work"),
                label="work",
                compress=True,
                here=True,
            )

    return restore


def _scoring(root: Path) -> Callable[[], object]:
    data = root / "data"
    stores = (
        data / "restored" / NETWORK / CORPUS / DEGRADATION,
        data / "hr" / CORPUS,
        data / "lr" / CORPUS / DEGRADATION,
    )

    def score() -> object:
        worker = Score(*stores, ["y", "rgb"], ["psnr", "ssim"], pictured=())
        return [next(worker(clip)) for clip in Store(stores[0]).clips]

    return score
