"""Networks at ×2 on an edited reel of ten shots: each shot's gain in luma PSNR over bicubic.

The reel is restored as one clip. A shot's PSNR comes from the mean squared error of all its frames,
which stays finite through a fade to black.
"""

from __future__ import annotations

import argparse
import tempfile
from itertools import cycle, islice
from pathlib import Path

import cv2
import numpy as np

from benchmarks.quality.diagnose import head, row
from benchmarks.support import footage
from benchmarks.support.options import frame_size
from pipelines import api
from pipelines.evaluation.metrics import luma
from pipelines.restoring.scenes import extend


def lettered(image: np.ndarray, rows: range) -> np.ndarray:
    """A copy of an image (H, W, 3) with a line of white text on each of these rows."""
    image = image.copy()
    for y in rows:
        text = f"Scene {y}, directed by nobody"
        cv2.putText(image, text, (8, y), cv2.FONT_HERSHEY_SIMPLEX, 0.5, (255,) * 3, 1, cv2.LINE_AA)
    return image


def edit(sources: list[Path], length: int, size: tuple[int, int]) -> dict[str, np.ndarray]:
    """Make the shots, each (length, H, W, 3) uint8, from one source clip after the other."""
    height, width = size
    clips = cycle(
        footage.resized(extend(list(clip), length), size)
        for clip in islice(footage.clips(sources, length, (2 * height, 2 * width)), 10)
    )
    times = np.arange(length)
    ramp = np.linspace(0, 1, length, dtype=np.float32)[:, None, None, None]
    photo = np.pad(next(clips)[0], ((0, 0), (0, length), (0, 0)), "reflect")
    page = lettered(np.zeros((height + length, width, 3), np.uint8), range(16, height + length, 24))
    shots = {
        "fade in and out": next(clips) * (1 - abs(2 * ramp - 1)),
        "slow pan": np.stack([photo[:, t : t + width] for t in times]),
        "plain": next(clips),
        "still slide": np.stack([255 - page[:height]] * length),
        "dissolve": next(clips) * (1 - ramp) + next(clips) * ramp,
        "subtitles": np.stack(
            [
                lettered(frame, range(height - 12, height, 12)) if t % 30 < 18 else frame
                for t, frame in enumerate(next(clips))
            ]
        ),
        "held frames": next(clips)[times // 3 * 3],
        "freeze frame": next(clips)[0 * times],
        "grey": next(clips)[..., [1, 1, 1]],
        "credits": np.stack([page[t : t + height] for t in times]),
    }
    return {name: shot.round().astype(np.uint8) for name, shot in shots.items()}


def main(shots: dict[str, np.ndarray], weights: list[str], coding: str) -> None:
    """Print a row per shot and a column per network, in dB."""
    truth = np.concatenate(list(shots.values()))
    with tempfile.TemporaryDirectory() as folder:
        lr = api.read(footage.halved(truth, coding, Path(folder, "reel.mkv")))

    def errors(model: api.Model) -> np.ndarray:
        pairs = zip(api.restore(model, lr, api.Options(scale=2)), truth, strict=True)
        of_frames = [np.mean((luma(ours) - luma(true)) ** 2) for ours, true in pairs]
        return np.reshape(of_frames, (len(shots), -1)).mean(1)

    bicubic = errors(api.load(method="bicubic"))
    gains = np.transpose([10 * np.log10(bicubic / errors(api.load(name))) for name in weights])
    head(f"{len(truth)} frames, {coding}", *weights)
    for shot, of_shot in zip([*shots, "worst"], [*gains, gains.min(0)], strict=True):
        row(shot, *(f"{gain:+.2f}" for gain in of_shot))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("footage", type=Path, nargs="+", help="HR clips, or folders of them")
    parser.add_argument("--weights", nargs="+", required=True)
    parser.add_argument("--frames", type=int, default=1000)
    parser.add_argument("--size", type=frame_size, default=(192, 256), metavar="HxW", help="of HR")
    parser.add_argument("--coding", choices=footage.CODINGS, default="crf23")
    given = parser.parse_args()
    main(edit(given.footage, given.frames // 10, given.size), given.weights, given.coding)
