"""Times the commands and the functions of `import vsr`, in the finished workspace of `study`."""

from __future__ import annotations

from collections.abc import Callable
from itertools import product
from pathlib import Path
from zipfile import ZipFile

import numpy as np

from benchmarks.pipeline import workspace
from benchmarks.support.footage import write_pan
from benchmarks.wide import floors, study
from benchmarks.wide.floors import Floor, Timed
from pipelines import api
from pipelines.clips.video.images import encode_png
from tests.pipelines.tools.basicsr.miniature import write_fork

FRAMES = 20
NETWORK = "lite_clean"
TUNED_MINUTES = 0.1
TRUTH, LR, RESTORED = "truth.mp4", "lr.mkv", "restored.mp4"


def commands(root: Path, factor: int) -> dict[str, Timed]:
    """Time each command once, with its start. Those for single files get `factor` × `FRAMES` frames."""
    write_pan(root / TRUTH, FRAMES * factor, study.SIZE, seed=1000)
    decoding = floors.decoder([root / TRUTH])
    results = floors.disk(root / "results")
    restoring = _restoring(root, FRAMES * factor)
    archives = _write_archive(root.parent / "archives", factor)
    write_fork(root.parent / "fork")
    lines: dict[str, Floor | None] = {
        f"degrade {TRUTH} {LR} --recipe bi_x4": decoding,
        f"restore {LR} {RESTORED} --weights {NETWORK}": restoring,
        f"score {RESTORED} {TRUTH}": floors.decoder([root / TRUTH] * 2),
        f"diagnose {TRUTH}": decoding,
        f"pick {LR}": decoding,
        f"preview {LR} preview --weights {NETWORK}": decoding,
        "repro": floors.disk(root / "data", root / "results"),
        "report": floors.disk(root / "results", root / "report"),
        f"compare bicubic {study.TRAINED[0]}": results,
        "viewers all": results,
        "export data/hr/own exported": floors.disk(root / "data" / "hr"),
        f"tune {LR} ../tuned --minutes {TUNED_MINUTES * factor}": Floor(
            "the training that is asked for", 60 * TUNED_MINUTES * factor
        ),
        f"fetch udm10 --to {archives}": floors.disk(archives),
        "debug degrade@own-bi_x4": floors.disk(root / "data" / "hr", root / "data" / "lr"),
        "import ../fork/options/train_Tiny.yml --dry": None,
        "migrate": None,
        "clean": None,
        "sources": None,
        "doctor": None,
        "weights": None,
        "card basicvsr": None,
        f"export-network {NETWORK} network.safetensors": None,
        "init another": None,
        "add --list": None,
    }
    times = {}
    for line, floor in lines.items():
        words = line.split()
        times[f"`vsr {words[0]}`"] = Timed(command_seconds(root, words), floor)
    return times


def functions(root: Path) -> dict[str, Timed]:
    """Time each function once, on the files that `commands` has left, with the libraries imported."""
    truth, lr, restored = (api.read(root / name) for name in (TRUTH, LR, RESTORED))
    model = api.load(NETWORK)
    api.restore(model, lr[:3])  # the first call compiles native code
    decoding, restoring = floors.decoder([root / TRUTH]), _restoring(root, len(lr))
    copying = Floor("a copy in memory", floors.seconds(truth.copy))
    calls: dict[str, tuple[Callable[[], object], Floor | None]] = {
        "read": (lambda: api.read(root / TRUTH), decoding),
        "degrade": (lambda: api.degrade(truth, "bi_x4"), copying),
        "restore": (lambda: api.restore(model, lr), restoring),
        "score": (lambda: api.score(restored, truth), copying),
        "degrade_files": (
            lambda: api.degrade_files(root / TRUTH, root / f"second_{LR}", "bi_x4"),
            decoding,
        ),
        "restore_files": (
            lambda: api.restore_files(model, root / LR, root / f"second_{RESTORED}"),
            restoring,
        ),
        "score_files": (
            lambda: api.score_files(root / RESTORED, root / TRUTH),
            floors.decoder([root / RESTORED, root / TRUTH]),
        ),
        "results": (lambda: api.results(root), floors.disk(root / "results")),
        "load": (lambda: api.load(NETWORK), None),
        "create": (lambda: api.create("basicvsr"), None),
    }
    return {
        f"`vsr.{name}`": Timed(floors.seconds(call), floor) for name, (call, floor) in calls.items()
    }


def _write_archive(folder: Path, factor: int) -> Path:
    """Write an archive shaped like UDM10's into a new folder. Its bytes grow with `factor`."""
    frame = np.zeros((720, 1272, 3), np.uint8)
    noise = frame[: 10 * factor]
    noise[:] = np.random.default_rng(0).integers(0, 256, noise.shape)
    image = encode_png(frame)
    folder.mkdir()
    with ZipFile(folder / "udm10.zip", "w") as archive:
        for clip, index in product(range(10), range(32)):
            archive.writestr(f"udm10/{clip}/truth/{index:03d}.png", image)
    return folder


def _restoring(root: Path, frames: int) -> Floor:
    return floors.arithmetic(frames * study.gmacs_per_frame(root)[NETWORK])


def command_seconds(root: Path, words: list[str]) -> float:
    """The time of a command of `vsr` in a workspace, with its start."""
    return floors.seconds(
        lambda: workspace.finish(root, workspace.start(root, ["pipelines.cli", *words]))
    )
