"""Pictures and a short video of a clip for the report, taken while the clip is scored."""

from __future__ import annotations

import tempfile
from collections.abc import Sequence
from pathlib import Path

import numpy as np

from pipelines.clips import video

PICTURES = ("lr", "bicubic", "restored", "truth", "profile", "profile_truth")
"""The middle frame in four versions, and the temporal profiles of the restored and true clip."""

HALLUCINATION_MAP = "invented"
"""The hallucination map of the middle frame, see `redegrade.hallucination_map`; only where `consistency` is measured."""

CLIPS = 16
"""Maximum number of clips of a test pair with pictures. They take 0.8 MB per clip, and test sets have up to thousands of clips."""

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
    """

    def __init__(self, frames: int, row: int) -> None:
        self._middle = frames // 2
        first = max(0, self._middle - VIDEO_FRAMES // 2)
        self._in_video = range(first, min(frames, first + VIDEO_FRAMES))
        self._row = row
        self._video: list[np.ndarray] = []
        self._rows: tuple[list[np.ndarray], list[np.ndarray]] = [], []
        self._middle_frame: dict[str, np.ndarray] = {}

    def add(self, index: int, lr: np.ndarray, restored: np.ndarray, truth: np.ndarray) -> None:
        """Add frame number `index`: LR (h, w, 3), restored and true (H, W, 3), all uint8."""
        row = min(self._row, len(restored) - 1)
        for rows, frame in zip(self._rows, (restored, truth), strict=True):
            rows.append(frame[row].copy())
        if index not in self._in_video:  # which includes the middle frame
            return
        bicubic = _upsampled(lr, restored.shape[:2])
        if index == self._middle:
            self._middle_frame = {"lr": lr, "bicubic": bicubic, "restored": restored, "truth": truth}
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
    """An LR frame enlarged by bicubic interpolation, (H, W, 3) uint8."""
    # Importing torch takes seconds, and only the workers need it.
    from models.common.resize import imresize_to
    from pipelines.clips.levels import to_frame, to_tensor

    height, width = size
    return to_frame(imresize_to(to_tensor(lr), (height, width)))


def _pane(frame: np.ndarray) -> np.ndarray:
    """The centre of a frame, with even sides as the codec needs them."""
    height, width = (min(side, most) // 2 * 2 for side, most in zip(frame.shape[:2], (PANE_HEIGHT, PANE_WIDTH), strict=True))
    top, left = (frame.shape[0] - height) // 2, (frame.shape[1] - width) // 2
    return frame[top : top + height, left : left + width]
