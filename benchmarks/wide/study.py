"""Times the stages of a comparison of two methods on videos, by their kind."""

from __future__ import annotations

from collections import defaultdict
from pathlib import Path

import torch
from skimage.segmentation import felzenszwalb

from benchmarks.pipeline import workspace
from benchmarks.support import restoring
from benchmarks.support.footage import write_pan
from benchmarks.wide import floors
from benchmarks.wide.floors import Floor, Timed
from models.common import dis
from pipelines import api
from pipelines.restoring import measure
from pipelines.workspace import creation

SIZE, LR_SIZE = (256, 384), (64, 96)
VIDEOS, TESTED, FRAMES = 3, 1, 7
STEPS, BATCH, CROP, CLIP_LENGTH = 10, 2, 24, 5
TRAINED = ("all_seem", "all_sdatc")

_PARAMS = """
version: 3
corpora:
  own: {{kind: videos, source: videos, split: train, hold_out: {{validation: 1, test: {tested}}},
        excerpts: {{frames: {frames}, per_video: 1, height: {size[0]}, width: {size[1]}}}}}
priors: {{sam: felzenszwalb, raft: dis}}
comparisons:
  all:
    methods: [seem, sdatc]
    corpus: own
    degradations: [bi_x4]
    training: {{iterations: {steps}, batch: {batch}, crop: {crop}, clip_length: {clip_length}}}
    references: [bicubic, lite_clean]
"""


def stages(root: Path, factor: int) -> dict[str, Timed]:
    """Make and run the study in an empty folder, with `factor` times the videos and steps.

    Returns the time of each kind of stage under `vsr repro`, summed over the stages of that kind.
    """
    (root / "videos").mkdir()
    for seed in range(VIDEOS * factor):
        write_pan(root / "videos" / f"{seed}.mp4", 3 * FRAMES, SIZE, seed)
    text = _PARAMS.format(
        tested=TESTED * factor,
        frames=FRAMES,
        size=SIZE,
        steps=STEPS * factor,
        batch=BATCH,
        crop=CROP,
        clip_length=CLIP_LENGTH,
    )
    creation.create(root, text)
    times, least = run(root), _floors(root, factor)
    return {f"stage `{kind}`": Timed(seconds, least.get(kind)) for kind, seconds in times.items()}


def run(root: Path, *targets: str) -> dict[str, float]:
    """Run a workspace's stages one at a time, and return the seconds of each kind."""
    command = ["pipelines.cli", "repro", "--jobs", "1", *targets]
    workspace.finish(root, workspace.start(root, command))
    times = defaultdict[str, float](float)
    for stage, seconds in workspace.times(root).items():
        times[stage.partition("@")[0]] += seconds
    return times


def gmacs_per_frame(root: Path) -> dict[str, float]:
    """The operations of each method of the finished study for an LR frame, in billions."""
    return dict(api.results(root).groupby("method").gmacs.first().fillna(0))


def _floors(root: Path, factor: int) -> dict[str, Floor]:
    gmacs, data = gmacs_per_frame(root), root / "data"
    decoding = floors.decoder((root / "videos").iterdir())
    frames_per_step = BATCH * CLIP_LENGTH * CROP**2 / (LR_SIZE[0] * LR_SIZE[1])
    # A backward pass takes twice the operations of the forward pass.
    training = 3 * STEPS * factor * frames_per_step * sum(gmacs[name] for name in TRAINED)

    clip = restoring.texture(FRAMES, *LR_SIZE)
    segmenting = floors.seconds(lambda: [felzenszwalb(frame) for frame in clip])
    enlarged = torch.stack([torch.from_numpy(frame) for frame in restoring.texture(FRAMES, *SIZE)])
    searching = floors.seconds(lambda: dis.search(enlarged.permute(0, 3, 1, 2), "medium"))
    return {
        "split": decoding,
        "ingest": decoding,
        "degrade": floors.disk(data / "hr", data / "lr"),
        "masks": Floor("scikit-image's segmentation", segmenting * VIDEOS * factor),
        "flows": Floor("OpenCV's flow", searching * VIDEOS * factor),
        "train": floors.arithmetic(training),
        "restore": floors.arithmetic(TESTED * factor * FRAMES * sum(gmacs.values())),
        "measure": floors.arithmetic(measure.FRAMES["cpu"] * sum(gmacs.values())),
        "score": floors.disk(data / "hr", root / "results"),
        "report": floors.disk(root / "results", root / "report"),
    }
