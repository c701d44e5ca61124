"""How many cuts are found in a film spliced from clips without any, at several contrasts.

Every two clips meet at a cut. Frames are reduced to 160x90.
"""

from __future__ import annotations

import argparse
from collections import deque
from collections.abc import Sequence
from itertools import accumulate, combinations
from pathlib import Path

import cv2
import numpy as np

from benchmarks.quality.diagnose import head, row
from benchmarks.support import footage
from pipelines.clips.cuts import Cuts


def main(clips: Sequence[np.ndarray], contrasts: Sequence[float] = (1, 0.3, 0.1)) -> None:
    """Print the found and the false cuts in files and streams, for clips (T, H, W, 3) uint8."""
    shots = [clip for pair in combinations(clips, 2) for clip in pair]
    head("contrast", "read as", "cuts", "found", "false", "frames")
    for contrast in contrasts:
        dimmed = {id(clip): (contrast * clip).round().astype(np.uint8) for clip in clips}
        film = [frame for shot in shots for frame in dimmed[id(shot)]]
        true = set(accumulate(map(len, shots[:-1])))
        for name, watch in ("file", Cuts.watch), ("stream", Cuts.watch_live):
            deque(watch(cuts := Cuts(), film), maxlen=0)
            found = set(cuts.found)
            counts = len(true), len(found & true), len(found - true), len(film)
            row(f"{contrast:g}", name, *map(str, counts))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "footage", type=Path, nargs="+", help="clips of one shot, or folders of them"
    )
    parser.add_argument("--frames", type=int, default=30, help="of each clip")
    given = parser.parse_args()
    main(
        [
            np.stack([cv2.resize(frame, (160, 90), interpolation=cv2.INTER_AREA) for frame in clip])
            for clip in footage.clips(given.footage, given.frames, (720, 1280))
        ]
    )
