"""Cuts a folder of clips down to a further test corpus for the studies `claims_*`.

Each clip becomes a folder of PNG files: its first ten frames, centre-cropped to at most 480×360.
"""

from __future__ import annotations

import argparse
from pathlib import Path

from benchmarks.support import footage
from pipelines.clips.media import open_source
from pipelines.clips.video.images import write_png
from pipelines.support.console.exits import translate_errors
from pipelines.support.errors import VSRError

FRAMES = 10
LARGEST = (360, 480)
"""Height and width, in pixels."""


def main(source: Path, target: Path) -> None:
    """Write the excerpt of each clip of `source` to `target/<clip>/`.

    Raises:
        VSRError: `target` exists, or a clip cannot be read. Nothing is written then.
    """
    if target.exists():
        raise VSRError(f"{target} exists: give a new folder.")
    clips = dict(zip(open_source(source), footage.clips([source], FRAMES, LARGEST), strict=True))
    for name, clip in clips.items():
        (target / name).mkdir(parents=True)
        for index, frame in enumerate(clip):
            write_png(target / name / f"{index:08d}.png", frame)
    print(f"Wrote {len(clips)} clips to {target}.")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("source", type=Path, metavar="FOOTAGE")
    parser.add_argument("target", type=Path, metavar="FOLDER")
    with translate_errors():
        main(**vars(parser.parse_args()))
