"""Fits the scales of `pipelines/degradations/estimation/compression.py`:
`python -m benchmarks.quality.compression FOOTAGE`.

FOOTAGE holds real clips. Sixteen frames of each are downscaled, which removes their own
compression, and encoded by every encoder at three qualities. A result counts as the CRF at which
x264 reaches the same luma PSNR on that clip.
"""

from __future__ import annotations

import itertools
import sys
import tempfile
from collections import defaultdict
from fractions import Fraction
from pathlib import Path
from typing import cast

import cv2
import numpy as np

from pipelines.clips import media, video
from pipelines.clips.video import quantisers
from pipelines.clips.video.frames import raw_input
from pipelines.clips.video.process import feed
from pipelines.degradations.base import step_class
from pipelines.degradations.estimation import compression
from pipelines.degradations.estimation.spectra import luma
from pipelines.degradations.steps.codec import ConstantQuality, compress
from pipelines.degradations.steps.jpeg import jpeg_level
from pipelines.tools.diagnosis import traces

HEIGHT, WIDTH, FRAMES, RATE = 176, 320, 16, Fraction(25)
X264 = (10, 18, 26, 34, 42, 50)
ENCODERS = {
    "libx265 -x265-params log-level=none:pools=none -crf": (20, 30, 42),
    "libx265 -x265-params log-level=none:pools=none -qp": (22, 32, 42),
    "libvpx-vp9 -cpu-used 5 -b:v 0 -crf": (20, 42, 62),
    "libsvtav1 -preset 10 -svtav1-params lp=1 -crf": (20, 42, 62),
    "mpeg2video -q:v": (3, 9, 28),
    "mpeg4 -q:v": (3, 9, 28),
}
STEPS = {"x265": (20, 30, 42), "vp9": (20, 42, 62), "av1": (20, 42, 62), "mpeg2": (3, 9, 28)}
"""The values of `crf` at which the steps of recipes are measured, with their `usual` settings."""
Clip = list[np.ndarray]


def small(clip: media.Footage) -> Clip:
    factor = max(HEIGHT / clip.size[0], WIDTH / clip.size[1])
    frames = itertools.islice(clip.frames(), FRAMES)
    return [
        cv2.resize(frame, None, fx=factor, fy=factor, interpolation=cv2.INTER_AREA)[:HEIGHT, :WIDTH]
        for frame in frames
    ]


def encoded(clip: Clip, encoder: str, quality: int) -> tuple[Clip, quantisers.Stream]:
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "clip.mkv"
        raw = [
            word
            for key, value in raw_input(HEIGHT, WIDTH, RATE).items()
            for word in ("-f" if key == "format" else f"-{key}", value)
        ]
        feed(
            [
                *raw,
                "-i",
                "pipe:",
                "-pix_fmt",
                "yuv420p",
                "-threads",
                "1",
                "-c:v",
                *encoder.split(),
                str(quality),
                str(path),
            ],
            clip,
            encoder,
        )
        return list(video.decode(path)), quantisers.stream(path, RATE)


def psnr(one: Clip, other: Clip) -> float:
    return float(
        10
        * np.log10(
            255**2 / np.mean([(luma(a) - luma(b)) ** 2 for a, b in zip(one, other, strict=True)])
        )
    )


def main(folder: Path) -> None:
    points = defaultdict(list)  # by scale: the clip, its level and its CRF
    seen = []  # of every result: its CRF, and whether it has a grid and halved colour
    clips = {name: small(clip) for name, clip in media.open_source(folder).items()}
    for name, clip in clips.items():
        results = [encoded(clip, "libx264 -crf", crf) for crf in X264]
        curve = [psnr(frames, clip) for frames, _ in reversed(results)]
        results += [
            encoded(clip, encoder, quality)
            for encoder, qualities in ENCODERS.items()
            for quality in qualities
        ]
        for frames, stream in results:
            crf = float(np.interp(psnr(frames, clip), curve, X264[::-1]))
            seen.append(
                (crf, traces.has_grid(frames[1::3]), traces.has_halved_colour(frames[1::3]))
            )
            if stream.codec in ("h264", "mpeg4"):
                points[f"{stream.codec} by bits"].append(
                    (name, np.log2(float(stream.bit_rate / RATE) / (HEIGHT * WIDTH)), crf)
                )
            if stream.codec != "h264":
                points[stream.codec].append((name, compression.level(stream), crf))
        for op, qualities in STEPS.items():
            step = cast(type[ConstantQuality], step_class(op))
            for quality in qualities:
                entry = {"op": op, "crf": quality, "fps": RATE, **step.usual}
                with compress(entry, clip) as (decoded, record):
                    crf = float(np.interp(psnr(list(decoded), clip), curve, X264[::-1]))
                bits = 8 * cast(int, record["bytes"]) / (len(clip) * HEIGHT * WIDTH)
                points[f"{step.codec} by crf"].append((name, step.level(quality), crf))
                points[f"{step.codec} by bits"].append((name, np.log2(bits), crf))
        for quality in (20, 50, 75, 90):
            files = [
                cv2.imencode(".jpg", frame[..., ::-1], [cv2.IMWRITE_JPEG_QUALITY, quality])[1]
                for frame in clip
            ]
            frames = [np.asarray(cv2.imdecode(file, cv2.IMREAD_COLOR_RGB)) for file in files]
            points["jpeg"].append(
                (
                    name,
                    jpeg_level(quality),
                    np.interp(psnr(frames, clip), curve, X264[::-1]),
                )
            )
    print(
        "| scale | results | CRF per level | CRF at level 0 | error on a held-out clip, nine in ten |\n|---|--:|--:|--:|--:|"
    )
    for scale, found in points.items():
        names, levels, factors = map(np.array, zip(*found, strict=True))
        errors = [
            np.polyval(
                np.polyfit(levels[names != name], factors[names != name], 1), levels[names == name]
            )
            - factors[names == name]
            for name in clips
        ]
        slope, offset = np.polyfit(levels, factors, 1)
        print(
            f"| {scale} | {len(found)} | {slope:.3f} | {offset:.1f} | {np.quantile(np.abs(np.concatenate(errors)), 0.9):.1f} |"
        )
    factors, grids, halved = map(np.array, zip(*seen, strict=True))
    print(
        f"\nOf {len(seen)} results, {grids.sum()} have a grid, at CRF {np.quantile(factors[grids], [0.05, 0.5, 0.95]).round()},"
    )
    print(f"and {(halved & ~grids).sum()} more have halved colour.")
    clean = sum(
        traces.has_grid(clip[1::3]) or traces.has_halved_colour(clip[1::3])
        for clip in clips.values()
    )
    print(f"Of the {len(clips)} clips without compression, {clean} have either.")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
