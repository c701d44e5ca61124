"""Compressed clips and command lines for the benchmarks that work on files."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterable
from itertools import islice
from pathlib import Path

import av
import cv2
import numpy as np
from PIL import Image

from pipelines.clips.media import open_source
from pipelines.clips.video.process import find_binary

HALF = "scale=iw/2:ih/2:flags=bicubic+accurate_rnd+full_chroma_int+full_chroma_inp"
YUV = f"{HALF}:out_color_matrix=bt709,format=yuv420p"
CODINGS = {
    "clean": f"-vf {HALF},format=gbrp -c:v ffv1",
    "crf23": f"-vf {YUV} -c:v libx264 -crf 23",
    "crf32": f"-vf {YUV} -c:v libx264 -crf 32",
    "hevc": f"-vf {YUV} -c:v libx265 -crf 28 -x265-params pools=none:log-level=error",
    "vp9": f"-vf {YUV} -c:v libvpx-vp9 -crf 40 -b:v 0 -cpu-used 2",
    "av1": f"-vf {YUV} -c:v libaom-av1 -crf 40 -b:v 0 -cpu-used 5",
    "noise_mpeg2": f"-vf {YUV},noise=alls=8:allf=t -c:v mpeg2video -q:v 5",
}
"""ffmpeg's options that halve and compress a clip."""


def ffmpeg(*words: object) -> list[str]:
    """The command line of a quiet ffmpeg."""
    return [find_binary(), "-v", "error", "-nostdin", "-y", *map(str, words)]


def restore_command(source: Path, target: Path, weights: str, *options: str) -> list[str]:
    """The command line of `vsr restore` on the CPU, at ×2 unless an option sets the `--size`."""
    words = [str(source), str(target), "--weights", weights, "--device", "cpu", *options]
    scale = [] if "--size" in options else ["--scale", "2"]
    return [sys.executable, "-m", "pipelines.cli", "restore", *words, *scale]


def looped(video: Path, target: Path, frames: int, size: tuple[int, int]) -> Path:
    """Write `frames` frames of a looped video at (height, width), by x264 at CRF 23."""
    options = f"-an -frames:v {frames} -vf scale={size[1]}:{size[0]} -c:v libx264 -crf 23"
    subprocess.run(ffmpeg("-stream_loop", -1, "-i", video, *options.split(), target), check=True)
    return target


def write_pan(path: Path, frames: int, size: tuple[int, int], seed: int) -> None:
    """Write one shot of this (height, width) that pans over a texture of its own."""
    random, height, width = np.random.default_rng(seed), size[0], size[1] + 2 * frames
    texture = np.full((height, width, 3), 128.0)
    for cell, contrast in (16, 40), (4, 14), (1, 6):
        noise = random.normal(size=(height // cell, width // cell, 3))
        texture += contrast * cv2.resize(noise, (width, height), interpolation=cv2.INTER_CUBIC)
    scene = texture.clip(30, 240).astype(np.uint8)
    with av.open(path, "w") as file:
        stream = file.add_stream("libx264", 25, options={"crf": "14", "preset": "ultrafast"})
        stream.codec_context.height, stream.codec_context.width = size
        for left in range(0, 2 * frames, 2):
            view = scene[:, left : left + size[1]].copy()
            file.mux(stream.encode(av.VideoFrame.from_ndarray(view, format="rgb24")))
        file.mux(stream.encode())


def clips(folders: Iterable[Path], frames: int, most: tuple[int, int]) -> Iterable[np.ndarray]:
    """Yield each clip's first frames (T, H, W, 3), centre-cropped to multiples of 4 up to `most`."""
    for folder in folders:
        for clip in open_source(folder).values():
            height, width = (min(sides) // 4 * 4 for sides in zip(clip.size, most, strict=True))
            top, left = (clip.size[0] - height) // 2, (clip.size[1] - width) // 2
            whole = np.stack(list(islice(clip.frames(), frames)))
            yield whole[:, top : top + height, left : left + width].copy()


def halved(truth: np.ndarray, coding: str, target: Path) -> Path:
    """Write a clip (T, H, W, 3) uint8 to a `.mkv` by one of `CODINGS`."""
    source = f"-f rawvideo -pix_fmt rgb24 -s {truth.shape[2]}x{truth.shape[1]} -i pipe:"
    command = ffmpeg(*source.split(), *CODINGS[coding].split(), "-threads", 1, target)
    subprocess.run(command, input=truth.tobytes(), check=True)
    return target


def resized(frames: Iterable[np.ndarray], size: tuple[int, int]) -> np.ndarray:
    """Frames (H, W, 3) uint8 as a clip of this (height, width), by Lanczos."""
    images = (
        Image.fromarray(frame).resize(size[::-1], Image.Resampling.LANCZOS) for frame in frames
    )
    return np.stack([np.asarray(image) for image in images])
