"""The steps of `vsr tune`, each of which is skipped if an earlier call has finished it."""

from __future__ import annotations

import json
import logging
import os
import shlex
import shutil
import sys
from contextlib import redirect_stdout
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path

from models.common.threads import limit_threads
from pipelines import params
from pipelines.evaluation import results, same_frames
from pipelines.graph.kinds.score import SCORE
from pipelines.report.analysis import footage_ranking
from pipelines.report.render import player
from pipelines.report.render.player import Preview
from pipelines.runtime.scheduler.repro import repro
from pipelines.support import checkout, layout, settings
from pipelines.support.disk import atomic, ownership
from pipelines.support.errors import VSRError
from pipelines.support.patching import with_items
from pipelines.tools.diagnosis.diagnose import diagnose
from pipelines.tools.footage import side_by_side
from pipelines.tools.footage.model import load
from pipelines.tools.footage.side_by_side import Sample
from pipelines.tools.tuning import candidates, isolated, machine, workspace
from pipelines.tools.tuning.ranking import Ranking, rank
from pipelines.tools.tuning.workspace import BEST, BICUBIC, NAME, TUNED, Request
from pipelines.training.saved_network import WEIGHTS

log = logging.getLogger(__name__)

OVERHEAD = 4
"""Estimated minutes of all work but the training, on two cores with the shipped networks."""

_REQUEST = Path(".vsr/tune.json")


def tune(clip: Path, root: Path, request: Request) -> tuple[Preview, str]:
    """Fine-tune a network for a clip, rank it, preview it, and save the best one as `BEST`.

    `root` is the workspace, which is created or resumed.

    Returns:
        The preview, whose tracks are in the order of the ranking, and the command that restores the
            whole clip.

    Raises:
        VSRError: the clip, the footage or the weights cannot be used, `root` holds something else,
            or a stage failed.
    """
    asked = {"clip": str(clip.resolve()), **asdict(request)}
    _check_folder(root, asked)
    _reserve_preview(root)
    sample = side_by_side.open_sample(clip)
    device = machine.device()
    gpu = device == "cuda"
    if (root / "params.yaml").is_file():
        log.info(f"Resuming in {root}.")
    else:
        _begin(root, asked, sample, request, gpu)
    loaded = params.load(root / "params.yaml")
    batch = workspace.training_of(loaded).batch
    workers = workspace.workers(gpu, batch)
    environment = {
        settings.TRAIN_WORKERS.name: str(workers),
        settings.TRAIN_CPUS.name: str(machine.cores() // workers or 1),
    }
    suite = loaded.suites[NAME]
    _repro(
        root,
        environment,
        [SCORE.stage(method, suite.corpora[0], suite.degradations[0]) for method in suite.methods],
    )
    cells = same_frames.current(results.load(root / layout.RESULTS))
    reported = (
        each.found.level for each in footage_ranking.answers(loaded, cells) if each.suite == NAME
    )
    ranking = replace(rank(suite, cells), level=next(reported, ()))
    atomic.write(root / BEST, _weights_file(root, ranking.best).read_bytes())
    preview = _preview(root, sample, ranking, request.scale, device)
    _repro(root, environment, [])
    return preview, restore_command(clip, sample, root, request.scale)


def restore_command(clip: Path, sample: Sample, root: Path, scale: int) -> str:
    """The command that restores the whole clip with the best network, for the working directory."""
    suffix = ""  # a folder of frames
    if sample.whole.info is not None:
        suffix = clip.suffix if clip.suffix.lower() in (".mp4", ".mov", ".mkv") else ".mkv"
    paths = (clip, Path(f"{sample.whole.name}_restored{suffix}"), root / BEST)
    source, destination, best = (
        f"./{path}" if str(path).startswith("-") else str(path) for path in paths
    )
    options = ["--scale", str(scale)] * (scale != 4)
    return shlex.join(["vsr", "restore", source, destination, "--weights", best, *options])


def _check_folder(root: Path, asked: dict[str, object]) -> None:
    if (root / _REQUEST).is_file():
        before = json.loads((root / _REQUEST).read_text())
        differing = [name for name, value in asked.items() if before.get(name) != value]
        changed = [f"{name} {before.get(name)}" for name in differing]
        if changed:
            raise VSRError(
                f"{root} was tuned with {' and '.join(changed)}: repeat that to resume, or "
                f"choose another DIR."
            )
    elif root.exists() and (not root.is_dir() or any(root.iterdir())):
        raise VSRError(
            f"{root} exists and was not made by `vsr tune`: choose a new or empty folder."
        )


def _reserve_preview(root: Path) -> None:
    frames = partial(ownership.named_like, r"\d+/\d+\.jpg")
    ownership.reserve(root, root / player.FOLDER, frames)


def _begin(
    root: Path, asked: dict[str, object], sample: Sample, request: Request, gpu: bool
) -> None:
    """Diagnose the clip and create the workspace. On failure, the folder is left as it was."""
    diagnosis = diagnose(sample.part)
    chosen, notes = candidates.choose(request.weights, gpu, (TUNED, BICUBIC))
    workspace.initial_recipe(chosen[0], request.scale)
    log.info(
        f"This takes about {request.minutes + OVERHEAD:.0f} minutes, {request.minutes:g} of them "
        f"for training. Ctrl-C loses nothing."
    )
    log.info(
        f"{diagnosis.name}: {diagnosis.severity or 'too little detail to estimate blur and noise'}."
    )
    for note in notes:
        log.info(note)
    before = set(root.iterdir()) if root.exists() else None
    try:
        (root / _REQUEST).parent.mkdir(parents=True, exist_ok=True)
        atomic.write(root / _REQUEST, json.dumps(asked).encode())
        workspace.make(root, diagnosis, chosen, request, gpu, log.info)
    except BaseException:
        for entry in [root] if before is None else set(root.iterdir()) - before:
            shutil.rmtree(entry) if entry.is_dir() else entry.unlink(missing_ok=True)
        raise


def _repro(root: Path, defaults: dict[str, str], targets: list[str]) -> None:
    """Run the stale stages that the targets need, or all, with their output on standard error.

    `defaults` are environment variables that apply unless the user has set them.
    """
    environment = {name: os.environ.get(name, value) for name, value in defaults.items()}
    if folders := settings.WEIGHTS.get():  # relative paths would mean others in the workspace
        environment[settings.WEIGHTS.name] = os.pathsep.join(map(os.path.abspath, folders))
    checkout.use_networks(root.resolve() / checkout.NETWORKS)
    with with_items(os.environ, environment), redirect_stdout(sys.stderr):
        succeeded = repro(root.resolve(), min(4, machine.cores()), targets)
    if not succeeded:
        raise VSRError(
            f"a stage in {root} failed: correct the error above, and run the same command again "
            f"to resume."
        )


def _weights_file(root: Path, method: str) -> Path:
    return root / layout.TRAINED / method / WEIGHTS


def _preview(root: Path, sample: Sample, ranking: Ranking, scale: int, device: str) -> Preview:
    """The clip's preview for the report, with bicubic as the last track."""
    names = sorted(ranking.scores, key=lambda name: name == BICUBIC)
    restore = partial(_restore_sample, root, sample, names, scale, device)
    preview = isolated.call(restore) if device == "cuda" else restore()
    preview.verdict = ranking.verdict()
    for track in preview.tracks:
        track.scores = ranking.written(track.name)
    atomic.write(root / player.IN_RESULTS, preview.model_dump_json(indent=2).encode())
    return preview


def _restore_sample(
    root: Path, sample: Sample, names: list[str], scale: int, device: str
) -> Preview:
    """Restore the sample with the named methods, unless the workspace already has that preview."""
    models = {name: load(_weights_file(root, name), device=device) for name in names}
    preview = player.read(root)
    if preview is None or preview.made_from != side_by_side.made_from(sample, models, scale):
        _reserve_preview(root)  # again, since this may be another process
        with limit_threads(machine.cores()), atomic.atomic_folder(root / player.FOLDER) as folder:
            preview = side_by_side.restore_excerpt(sample, models, scale, folder)
    return preview
