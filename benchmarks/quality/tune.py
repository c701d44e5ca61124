"""What `vsr tune` gains over every fixed choice, on real clips whose ground truth it does not see.

    python -m benchmarks.quality.tune FOOTAGE FOLDER [WEIGHTS…] [--draws 0 1 …] [--minutes 5] [--start NAME]

Each draw degrades a clip of FOOTAGE by blur, noise and compression, and gives the compressed file
to `vsr tune`. The workspaces stay in FOLDER, so an interrupted run continues. The fixed choices are
bicubic, `lite_clean`, the weights that are tuned and WEIGHTS.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import time
from itertools import islice
from pathlib import Path

from pipelines import api  # isort: skip

import imageio_ffmpeg
import numpy as np
from pydantic import TypeAdapter

from benchmarks.quality.diagnose import head, row
from pipelines.clips.media import open_source
from pipelines.degradations import recipes
from pipelines.params import Recipe
from pipelines.weights.default import DEFAULT

FRAMES = 40
OTHER_CODECS = {
    1: ["libx265", "-x265-params", "log-level=error", "-crf", "28"],
    2: ["mpeg2video", "-q:v", "6"],
}
"""By draw; all others use x264."""


def degrade(truth: np.ndarray, index: int, path: Path) -> str:
    """Write the LR video of a draw, and return its degradation in words."""
    rng = np.random.default_rng(index)
    sigma, noise, crf = rng.uniform(1.2, 3.6), rng.uniform(0, 10), int(rng.integers(18, 33))
    blur = {
        "sigma_x": sigma,
        "sigma_y": sigma * rng.uniform(0.6, 1),
        "theta": rng.uniform(0, np.pi),
        "size": 25,
        "scale": 4,
    }
    steps = TypeAdapter(Recipe).validate_python(
        [{"op": "anisotropic", **blur}, {"op": "gaussian_noise", "sigma": noise, "grey": 0.5}]
    )
    frames, _ = recipes.degrade(
        steps,
        truth,
        degradation="draw",
        clip=str(index),
        count=len(truth),
        size=truth.shape[1:3],
        fps=25,
    )
    lr, codec = np.stack(list(frames)), OTHER_CODECS.get(index, ["libx264", "-crf", str(crf)])
    raw = [
        "-f",
        "rawvideo",
        "-pix_fmt",
        "rgb24",
        "-s",
        f"{lr.shape[2]}x{lr.shape[1]}",
        "-r",
        "25",
        "-i",
        "-",
    ]
    command = [
        imageio_ffmpeg.get_ffmpeg_exe(),
        "-v",
        "error",
        "-y",
        *raw,
        "-c:v",
        *codec,
        "-pix_fmt",
        "yuv420p",
        f"file:{path}",
    ]
    subprocess.run(command, input=lr.tobytes(), check=True)
    return f"σ {sigma:.1f}, noise {noise:.1f}, {codec[0]} {codec[-1]}"


def main(
    footage: Path, folder: Path, weights: list[str], draws: list[int], minutes: float, start: str
) -> None:
    """Print the PSNR on luma of every choice for each draw, and the means."""
    clips, table = list(open_source(footage).values()), []
    fixed = {"bicubic": api.load(method="bicubic")} | {
        Path(name).name: api.load(name) for name in ("lite_clean", start, *weights)
    }
    folder.mkdir(parents=True, exist_ok=True)
    head("clip", "degradation", *fixed, "best.safetensors", "minutes")
    for index in draws:
        clip, video, root = clips[index % len(clips)], folder / f"{index}.mkv", folder / str(index)
        height, width = (side // 8 * 8 for side in clip.size)
        truth = np.stack([frame[:height, :width] for frame in islice(clip.frames(), FRAMES)])
        said, began = degrade(truth, index, video), time.monotonic()
        with (folder / f"{index}.log").open("w") as log:
            command = [
                sys.executable,
                "-m",
                "pipelines.cli",
                "tune",
                str(video),
                str(root),
                "--minutes",
                str(minutes),
                "--weights",
                start,
            ]
            subprocess.run(command, stdout=log, stderr=log, check=True)
        took, lr = (time.monotonic() - began) / 60, api.read(video)
        models = [*fixed.values(), api.load(root / "best.safetensors")]
        table.append(
            [api.score(api.restore(model, lr), truth, ["psnr"])["psnr"] for model in models]
        )
        row(clip.name, said, *(f"{value:.2f}" for value in table[-1]), f"{took:.1f}")
    row("mean", "", *(f"{value:.2f}" for value in np.mean(table, axis=0)), "")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("footage", type=Path)
    parser.add_argument("folder", type=Path)
    parser.add_argument("weights", nargs="*")
    parser.add_argument("--start", default=DEFAULT, help="the weights to tune")
    parser.add_argument("--draws", type=int, nargs="+", default=list(range(12)))
    parser.add_argument("--minutes", type=float, default=5)
    arguments = parser.parse_args()
    main(
        arguments.footage,
        arguments.folder,
        arguments.weights,
        arguments.draws,
        arguments.minutes,
        arguments.start,
    )
