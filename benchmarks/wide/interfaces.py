"""Times the commands and the functions of `import vsr`, in the finished workspace of `study`."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from benchmarks.pipeline import workspace
from benchmarks.support.footage import write_pan
from benchmarks.wide import floors, study
from benchmarks.wide.floors import Floor, Timed
from pipelines import api

FRAMES = 20
NETWORK = "lite_clean"
TRUTH, LR, RESTORED = "truth.mp4", "lr.mkv", "restored.mp4"


def commands(root: Path, factor: int) -> dict[str, Timed]:
    """Time each command once, with its start. Those for single files get `factor` × `FRAMES` frames."""
    write_pan(root / TRUTH, FRAMES * factor, study.SIZE, seed=1000)
    decoding = floors.decoder([root / TRUTH])
    results = floors.disk(root / "results")
    lines: dict[str, Floor | None] = {
        f"degrade {TRUTH} {LR} --recipe bi_x4": decoding,
        f"restore {LR} {RESTORED} --weights {NETWORK}": _restoring(root, FRAMES * factor),
        f"score {RESTORED} {TRUTH}": floors.decoder([root / TRUTH] * 2),
        f"diagnose {TRUTH}": decoding,
        f"pick {LR}": decoding,
        f"preview {LR} preview --weights {NETWORK}": decoding,
        "repro": floors.disk(root / "data", root / "results"),
        "report": floors.disk(root / "results", root / "report"),
        f"compare bicubic {study.TRAINED[0]}": results,
        "viewers all": results,
        "export data/hr/own exported": floors.disk(root / "data" / "hr"),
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
        times[f"`vsr {words[0]}`"] = Timed(_command_seconds(root, words), floor)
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


def _restoring(root: Path, frames: int) -> Floor:
    return floors.arithmetic(frames * study.gmacs_per_frame(root)[NETWORK])


def _command_seconds(root: Path, words: list[str]) -> float:
    return floors.seconds(
        lambda: workspace.finish(root, workspace.start(root, ["pipelines.cli", *words]))
    )
