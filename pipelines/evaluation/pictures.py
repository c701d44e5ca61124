"""Pictures and a short video of a clip for the report, taken while the clip is scored."""

from __future__ import annotations

import tempfile
from collections.abc import Sequence
from pathlib import Path

import numpy as np
from PIL import Image

from pipelines.clips import video

PICTURES = ("lr", "bicubic", "restored", "truth", "profile", "profile_truth")
"""The middle frame in four versions, and the temporal profiles of the restored and true clip."""

HALLUCINATION_MAP = "invented"
"""The hallucination map of the middle frame, see `redegrade.hallucination_map`; only where `consistency` is measured."""

CLIPS = 16
"""Maximum number of clips of a test pair with pictures. They take 0.8 MB per clip, and test sets have up to thousands of clips."""

FILMED = 1
"""Clips of a test pair with a video, the first ones by name. Encoding one takes as long as scoring it, and a report has room for few."""

VIDEO_FRAMES = 24
PANE_HEIGHT, PANE_WIDTH = 240, 320
"""Maximum size in pixels of each of the three panes of the video. Larger frames are cropped to their centre."""


def pictured(clips: Sequence[str]) -> Sequence[str]:
    """The clips of a test pair to take pictures of: at most `CLIPS`, evenly spaced, so the same for every method."""
    return clips[:: -(-len(clips) // CLIPS)]


class ClipPictures:
    """Collects the pictures of a clip frame by frame.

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
        """Add frame number `index`: LR (h, w, 3), restored and true (H, W, 3), all uint8."""
        row = min(self._row, len(restored) - 1)
        for rows, frame in zip(self._rows, (restored, truth), strict=True):
            rows.append(frame[row].copy())
        if index not in self.in_video:  # which includes the middle frame
            return
        bicubic = _upsampled(lr, restored.shape[:2])
        if index == self._middle:
            self._middle_frame = {
                "lr": lr,
                "bicubic": bicubic,
                "restored": restored,
                "truth": truth,
            }
        self._video.append(np.hstack([_pane(frame) for frame in (bicubic, restored, truth)]))

    def pictures(self) -> dict[str, np.ndarray]:
        """The `PICTURES` by name, after the last frame."""
        profile, truth = map(np.stack, self._rows)
        return {**self._middle_frame, "profile": profile, "profile_truth": truth}

    def video(self, fps: float) -> bytes:
        """An MP4 file with bicubic, restored and true frames side by side. The same frames give the same bytes.

        Raises:
            VSRError: libx264 is missing, or frames are smaller than 2x2.
        """
        with tempfile.TemporaryDirectory(prefix="vsr-video-") as folder:
            path = Path(folder) / "clip.mp4"
            video.encode(self._video, path, fps)
            return path.read_bytes()


def _upsampled(lr: np.ndarray, size: tuple[int, ...]) -> np.ndarray:
    """An LR frame enlarged as by the method `bicubic`, (H, W, 3) uint8, but without torch, which takes seconds to import. Pillow has the same
    kernel, and mirrored edges give it the same border."""
    height, width = lr.shape[:2]
    planes = np.pad(np.moveaxis(lr, 2, 0).astype(np.float32), ((0, 0), (2, 2), (2, 2)), "symmetric")
    box = (2, 2, width + 2, height + 2)
    enlarged = [
        np.asarray(Image.fromarray(plane).resize((size[1], size[0]), Image.Resampling.BICUBIC, box))
        for plane in planes
    ]
    return np.stack([(plane + 0.5).clip(0, 255).astype(np.uint8) for plane in enlarged], axis=2)


def _pane(frame: np.ndarray) -> np.ndarray:
    """The centre of a frame, with even sides as the codec needs them."""
    height, width = (
        min(side, most) // 2 * 2
        for side, most in zip(frame.shape[:2], (PANE_HEIGHT, PANE_WIDTH), strict=True)
    )
    top, left = (frame.shape[0] - height) // 2, (frame.shape[1] - width) // 2
    return frame[top : top + height, left : left + width]
