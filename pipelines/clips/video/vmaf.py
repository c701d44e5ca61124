"""VMAF, computed by the libvmaf in ffmpeg."""

from __future__ import annotations

import contextlib
import json
import tempfile
from pathlib import Path

import ffmpeg
import numpy as np

from pipelines.clips.video.process import Sink, arguments_of, check_vmaf, find_binary, version
from pipelines.support.errors import VSRError

VMAF_SMALLEST = 33
"""The minimum side of a frame in pixels.

Smaller frames have no pixels left at libvmaf's coarsest VIF scale, an eighth of the size, and even
identical frames then score too low.
"""

_LOG = "vmaf.json"


class Vmaf:
    """VMAF of one clip. Frames arrive in pairs, go straight to ffmpeg, and are not stored.

    libvmaf receives luma as it is, without a conversion by ffmpeg; its models use luma only. It
    runs on one thread.

    Args:
        model: the version of a model that is built into libvmaf.

    Raises:
        VSRError: ffmpeg has no libvmaf.
    """

    def __init__(self, model: str) -> None:
        check_vmaf()
        self._model = model
        self._frames = 0

    def add(self, restored: np.ndarray, truth: np.ndarray) -> None:
        """Add the next pair of frames.

        Args:
            restored: luma, (H, W) uint8.
            truth: the luma of the ground truth, in the same format.

        Raises:
            VSRError: a side is shorter than `VMAF_SMALLEST`, frames differ in size, or libvmaf
                fails.
        """
        if not self._frames:
            self._start(*truth.shape)
        for frame in (restored, truth):
            if frame.shape != self._shape:
                sizes = " after one of ".join(
                    f"{width}x{height}" for height, width in (frame.shape, self._shape)
                )
                raise VSRError(
                    f"VMAF was given a frame of {sizes}: all frames must have the same size."
                )
        for plane in (restored, self._chroma, truth, self._chroma):
            if not self._sink.write(plane):
                self._sink.finish()
                raise VSRError(
                    "VMAF failed, ffmpeg ended early and gave no reason: set IMAGEIO_FFMPEG_EXE to "
                    "another ffmpeg."
                )
        self._frames += 1

    def finish(self) -> tuple[list[float], dict[str, str]]:
        """Wait for ffmpeg, and return the score of every frame (0 to 100) and their provenance.

        The provenance has the keys `model`, `libvmaf` and `ffmpeg`; the last two are versions.

        Raises:
            VSRError: there were no frames, or libvmaf failed.
        """
        if not self._frames:
            raise VSRError("VMAF was given no frames: check the clip's source.")
        with self._folder, contextlib.closing(self._sink):
            self._sink.finish()
            log = json.loads((Path(self._folder.name) / _LOG).read_text())
        values = [float(frame["metrics"]["vmaf"]) for frame in log["frames"]]
        if len(values) != self._frames:
            raise VSRError(
                f"VMAF scored {len(values)} of {self._frames} frames: set IMAGEIO_FFMPEG_EXE to "
                "another ffmpeg."
            )
        provenance = {
            "model": self._model,
            "libvmaf": str(log["version"]),
            "ffmpeg": version(find_binary(), r"ffmpeg version (\S+)"),
        }
        return values, provenance

    def _start(self, height: int, width: int) -> None:
        size = f"{width}x{height}"
        if min(height, width) < VMAF_SMALLEST:
            raise VSRError(
                f"frames of {size} are too small for VMAF: give {VMAF_SMALLEST}x{VMAF_SMALLEST} "
                "and larger."
            )
        self._shape = height, width
        # Both chroma planes of a grey 4:2:0 frame.
        self._chroma = np.full(2 * ((height + 1) // 2) * ((width + 1) // 2), 128, np.uint8)
        # One pipe carries restored and ground-truth frames alternately; two pipes could deadlock.
        pairs = ffmpeg.input(
            "pipe:", format="rawvideo", pix_fmt="yuv420p", s=size
        ).filter_multi_output("split")
        inputs = [
            pairs[part].filter("select", f"eq(mod(n,2),{part})").filter("setpts", "N")
            for part in range(2)
        ]
        options = {
            "model": f"version={self._model}",
            "log_fmt": "json",
            "log_path": _LOG,
            "n_threads": 1,
        }
        output = ffmpeg.output(
            ffmpeg.filter(inputs, "libvmaf", **options),
            "pipe:",
            format="null",
            fps_mode="passthrough",
        )
        self._folder = tempfile.TemporaryDirectory(prefix="vsr-vmaf-")
        self._sink = Sink(arguments_of(output), "VMAF", Path(self._folder.name))
