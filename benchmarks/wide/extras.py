"""Times the stages that a plain comparison lacks: supplied pairs, an own prior, a tool and latents."""

from __future__ import annotations

from pathlib import Path

from benchmarks.support.footage import write_pan
from benchmarks.wide import floors, study
from benchmarks.wide.floors import Timed
from pipelines import api
from pipelines.clips.video.images import decode_picture, write_png
from pipelines.workspace import creation

CLIPS = 2
TARGETS = ("given@pairs", "prior@brightness-pairs-given", "tool@upscaler", "latents@sampled")

_PARAMS = """
version: 3
corpora:
  pairs: {kind: pairs, source: pairs, hr: hr, lr: lr, split: train, splits: {"0": test, "1": validation}}
priors:
  brightness: {backend: own, code: "networks/brightness.py:brightness", takes: frame}
  raft: dis
comparisons:
  one: {methods: [sdatc], corpus: pairs, degradations: [given], training: {iterations: 5}}
experiments:
  guided: {method: guided, profile: small, corpus: pairs, degradation: given, prior: brightness,
           start: scratch}
latents:
  sampled: {start: one_sdatc_stage1, corpus: pairs, degradation: given}
externals:
  upscaler: {results: pairs/hr, corpus: pairs, degradation: given}
"""
_PROFILE = """
guided:
  small:
    network: {class: "networks/brightness.py:Guided", scale: 4, takes: image, priors: {brightness: {channels: 1}}}
    training: {inherits: lite.clean_1}
"""
_CODE = """
import torch

def brightness(frames):
    return frames.mean(1, keepdim=True)

class Guided(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Conv2d(4, 48, 1)

    def forward(self, frames, brightness):
        return torch.pixel_shuffle(self.layer(torch.cat([frames, brightness], 1)), 4)
"""


def stages(root: Path, factor: int, denoising: float) -> dict[str, Timed]:
    """Make and run their workspace in a new folder, with `factor` × `CLIPS` training clips.

    `denoising` is SDATC's operations for a frame, in billions.
    """
    root.mkdir()
    for clip in range(2 + CLIPS * factor):
        _write_pair(root / "pairs", clip)
    creation.create(root, _PARAMS)
    (root / "networks/brightness.py").write_text(_CODE)
    with (root / "recipes/methods.yaml").open("a") as methods:
        methods.write(_PROFILE)
    times = study.run(root, *TARGETS)
    images = [*(root / "pairs/lr").rglob("*.png")]
    decoding = floors.seconds(lambda: [decode_picture(file.read_bytes(), "") for file in images])
    least = {
        "given": floors.Floor("the decoder", decoding),
        "prior": floors.disk(root / "data/lr", root / "data/priors/brightness"),
        "tool": floors.disk(root / "pairs/hr"),
        "latents": floors.arithmetic(CLIPS * factor * study.FRAMES * denoising),
    }
    return {f"stage `{kind}`": Timed(times[kind], floor) for kind, floor in least.items()}


def _write_pair(folder: Path, clip: int) -> None:
    video = folder.parent / "pan.mp4"
    write_pan(video, study.FRAMES, study.SIZE, seed=clip)
    hr = api.read(video)
    for side, frames in {"hr": hr, "lr": api.degrade(hr, "bi_x4")}.items():
        (folder / side / str(clip)).mkdir(parents=True)
        for index, frame in enumerate(frames):
            write_png(folder / side / str(clip) / f"{index:04d}.png", frame)
