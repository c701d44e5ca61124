"""Small films made by ffmpeg, remade by this project and compared."""

from __future__ import annotations

import itertools
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import imageio_ffmpeg
import numpy as np

from pipelines.clips import video

FFMPEG = imageio_ffmpeg.get_ffmpeg_exe()
SIZE = (64, 96)


def run(*words: object, **options: Any) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(
        [FFMPEG, "-hide_banner", "-y", *map(str, words)],
        check=True,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        **options,
    )


def picture(rate: object = 24, length: float = 1, size: str = "96x64") -> list[str]:
    return ["-f", "lavfi", "-i", f"testsrc2=s={size}:r={rate}:d={length}"]


def record(path: Path) -> None:
    """24 frames at 24 per second in BT.709, with a white frame and a beep at half a second."""
    run("-f", "lavfi", "-i", "testsrc2=s=96x64:r=24:d=1,drawbox=c=white:t=fill:enable='eq(n,12)'",
        "-f", "lavfi", "-i", "aevalsrc='0.5*sin(880*2*PI*t)*between(t,0.5,0.54)':s=48000:d=1",
        "-vf", "scale=out_color_matrix=bt709:out_range=tv,format=yuv420p,setparams=color_primaries=bt709:color_trc=bt709:colorspace=bt709:range=tv",
        "-c:v", "libx264", "-crf", 10, "-bf", 2, "-c:a", "aac", path)  # fmt: skip


def told(path: Path, *filters: str, kind: str = "v") -> tuple[list[float], str]:
    """The times of all frames in seconds from the start of the file, and the log, by ffmpeg alone."""
    show = "showinfo" if kind == "v" else "ashowinfo"
    said = run("-v", "info", "-copyts", "-i", path, "-map", f"0:{kind}:0", f"-filter:{kind}", ",".join([*filters, show]), "-fps_mode", "passthrough",
               "-f", "null", "-").stderr.decode()  # fmt: skip
    start = re.search(r", start: ([\d.-]+)", said)
    begins = float(start[1]) if start else 0.0
    return [
        float(time) - begins for time in re.findall(r"\] n: *\d+ pts:.*?pts_time:([\d.-]+)", said)
    ], said


def remade(
    source: Path,
    target: Path,
    size: tuple[int, int] | None = None,
    silent: bool = False,
    **how: Any,
) -> dict[str, Any]:
    """Remake a video as `vsr restore` does, with its own frames enlarged by nearest neighbour."""
    info = video.probe(source)
    to = size or (2 * info.height, 2 * info.width)
    plan = video.plan(source, info, target, video.coding(target, info, **how), to, silent)

    def frames(first: int) -> Iterator[np.ndarray]:
        for frame in itertools.islice(
            video.decode(source, info, deep=True, alpha="drop"), first, None
        ):
            rows, columns = (
                np.arange(new) * old // new for new, old in zip(to, frame.shape, strict=False)
            )
            yield frame[rows][:, columns]

    report = video.remake(plan, target, frames)
    decoded, by_packets = (
        video.probe(target),
        video.probe(target, by_packets=True),
    )  # the comparison relies on the latter
    assert by_packets == decoded and by_packets.times() == decoded.times()
    return report


def same_times(source: Path, target: Path, tolerance: float = 0.001) -> None:
    (ours, _), (theirs, _) = told(target), told(source)
    assert len(ours) == len(theirs)
    assert max(abs(a - b) for a, b in zip(ours, theirs, strict=True)) <= tolerance + 1e-6
