"""Sample images and a short video of a clip for the report, collected during scoring."""

from __future__ import annotations

import tempfile
from collections.abc import Sequence
from pathlib import Path

import numpy as np
from PIL import Image

from pipelines.clips import video

HALLUCINATION_MAP = "invented"
"""Name of the middle frame's `redegrade.hallucination_map`, saved if `consistency` is measured."""

CLIPS = 16
"""Maximum number of clips per test pair that get sample images.

The images take 0.8 MB per clip, and test sets have up to thousands of clips.
"""

FILMED = 1
"""Number of clips per test pair that get a sample video, the first ones by name.

Encoding a clip takes as long as scoring it, and a report has room for few videos.
"""

VIDEO_FRAMES = 24
PANE_HEIGHT, PANE_WIDTH = 240, 320
"""Maximum size in pixels of each of the video's three panes. Larger frames are centre-cropped."""


def pictured(clips: Sequence[str]) -> Sequence[str]:
    """Choose the clips that get sample images: at most `CLIPS`, evenly spaced.

    The choice is the same for every method.
    """
    return clips[:: -(-len(clips) // CLIPS)]


class ClipPictures:
    """Collects the sample images and video frames of a clip, frame by frame.

    Args:
        frames: number of frames of the clip.
        row: the row that the temporal profiles show.
        filmed: whether to collect the frames of `video`.
    """

    def __init__(self, frames: int, row: int, filmed: bool = True) -> None:
        self._middle = frames // 2
        first = max(0, self._middle - VIDEO_FRAMES // 2)
        self.in_video = (
            range(first, min(frames, first + VIDEO_FRAMES)) if filmed else [self._middle]
        )
        self._row = row
        self._video: list[np.ndarray] = []
        self._rows: tuple[list[np.ndarray], list[np.ndarray]] = [], []
        self._middle_frame: dict[str, np.ndarray] = {}

    def add(self, index: int, lr: np.ndarray, restored: np.ndarray, truth: np.ndarray) -> None:
        """Add frame `index`: LR (h, w, 3), restored and ground truth (H, W, 3), all uint8."""
        row = min(self._row, len(restored) - 1)
        for rows, frame in zip(self._rows, (restored, truth), strict=True):
            rows.append(frame[row].copy())
        if index not in self.in_video:  # which includes the middle frame
            return
        bicubic = _upscale(lr, restored.shape[:2])
        if index == self._middle:
            self._middle_frame = {
                "lr": lr,
                "bicubic": bicubic,
                "restored": restored,
                "truth": truth,
            }
        self._video.append(np.hstack([_pane(frame) for frame in (bicubic, restored, truth)]))

    def pictures(self) -> dict[str, np.ndarray]:
        """Return the sample images by name. Call after the last frame.

        The middle frame is `lr`, `bicubic`, `restored` and `truth`. The temporal profiles are
        `profile` and `profile_truth`.
        """
        profile, truth = map(np.stack, self._rows)
        return {**self._middle_frame, "profile": profile, "profile_truth": truth}

    def video(self, fps: float) -> bytes:
        """Encode an MP4 with the bicubic, restored and ground-truth frames side by side.

        The same frames give the same bytes.

        Raises:
            VSRError: libx264 is missing, or frames are smaller than 2x2.
        """
        with tempfile.TemporaryDirectory(prefix="vsr-video-") as folder:
            path = Path(folder) / "clip.mp4"
            video.encode(self._video, path, fps)
            return path.read_bytes()


def _upscale(lr: np.ndarray, size: tuple[int, ...]) -> np.ndarray:
    """Upscale an LR frame to `size` like the method `bicubic`; returns (H, W, 3) uint8.

    It uses Pillow because torch takes seconds to import. Pillow has the same kernel, and mirrored
    padding gives it the same border.
    """
    height, width = lr.shape[:2]
    planes = np.pad(np.moveaxis(lr, 2, 0).astype(np.float32), ((0, 0), (2, 2), (2, 2)), "symmetric")
    box = (2, 2, width + 2, height + 2)
    upscaled = [
        np.asarray(Image.fromarray(plane).resize((size[1], size[0]), Image.Resampling.BICUBIC, box))
        for plane in planes
    ]
    return np.stack([(plane + 0.5).clip(0, 255).astype(np.uint8) for plane in upscaled], axis=2)


def _pane(frame: np.ndarray) -> np.ndarray:
    """Centre-crop a frame to at most the pane size, with the even sides that the codec needs."""
    height, width = (
        min(side, limit) // 2 * 2
        for side, limit in zip(frame.shape[:2], (PANE_HEIGHT, PANE_WIDTH), strict=True)
    )
    top, left = (frame.shape[0] - height) // 2, (frame.shape[1] - width) // 2
    return frame[top : top + height, left : left + width]
