"""Runs the command of an external method on one clip."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import numpy as np

from pipelines.clips import media, video
from pipelines.clips.fit import Size
from pipelines.clips.media import Footage
from pipelines.clips.video.images import PICTURES, write_png
from pipelines.params import External
from pipelines.restoring.external.conformance import reading
from pipelines.support.disk.digests import files_below
from pipelines.support.errors import VSRError

TIMEOUT = 3600.0
"""Seconds that a clip may take by default."""


@dataclass(frozen=True)
class Tool:
    """The command of the external method `name`, with its working folder and environment."""

    name: str
    external: External
    folder: Path
    environment: Mapping[str, str]

    def restore(
        self, frames: Iterable[np.ndarray], fps: float, size: Size, scratch: Path, log: Path
    ) -> tuple[Footage, float]:
        """Write an LR clip to disk, run the tool on it, and open the clip that the tool writes.

        Args:
            frames: (h, w, 3) uint8 RGB.
            fps: the frame rate.
            size: the requested output size, (height, width).
            scratch: a folder for the tool's input and output, which is emptied first.
            log: the file that receives the tool's stdout and stderr.

        Returns:
            The restored clip, inside `scratch`, and the tool's run time in seconds.

        Raises:
            VSRError: the tool cannot be started, fails, times out, or does not write exactly one
                clip.
        """
        shutil.rmtree(scratch, ignore_errors=True)
        inputs, output = scratch / "input", scratch / "output"
        for folder in (inputs, output, log.parent):
            folder.mkdir(parents=True, exist_ok=True)
        input_path, lr_size = self._write(list(frames), fps, inputs)
        values = {
            "input": input_path,
            "input_folder": inputs,
            "output": output,
            "height": size[0],
            "width": size[1],
        }
        values |= {"short_side": min(size), "scale": f"{size[0] / lr_size[0]:g}", "fps": f"{fps:g}"}
        pattern = re.compile(rf"\{{({'|'.join(values)})\}}")

        def placeholder_value(match: re.Match[str]) -> str:
            return str(values[match[1]])

        command = [pattern.sub(placeholder_value, word) for word in self.external.words]
        seconds = self._run(command, log)
        return self._open_output(output, log), seconds

    def _write(self, frames: list[np.ndarray], fps: float, folder: Path) -> tuple[Path, Size]:
        """Write the LR clip; returns its path and size."""
        if self.external.input == "video":
            path = folder / "clip.mkv"
            video.encode(frames, path, fps, video.coding(path, codec="ffv1"))
        else:
            path = folder / "clip"
            path.mkdir()
            for index, frame in enumerate(frames):
                write_png(path / f"{index:08d}.png", frame)
        return path, (frames[0].shape[0], frames[0].shape[1])

    def _run(self, words: list[str], log: Path) -> float:
        limit = self.external.timeout or TIMEOUT
        start_time = time.perf_counter()
        with log.open("wb") as file:
            try:
                process = subprocess.Popen(
                    [os.path.expanduser(words[0]), *words[1:]],
                    cwd=self.folder,
                    env=dict(self.environment),
                    stdin=subprocess.DEVNULL,
                    stdout=file,
                    stderr=subprocess.STDOUT,
                    start_new_session=True,  # so that its children end with it
                )
            except OSError as error:
                raise VSRError(
                    f"{words[0]} does not start in {self.folder} ({error.strerror}): correct "
                    f"`command` or `folder` of externals.{self.name} in params.yaml."
                ) from error
            try:
                status = process.wait(limit)
            except subprocess.TimeoutExpired:
                raise VSRError(
                    f"{words[0]} was stopped after {limit:g} s: see {log}, "
                    f"or raise `timeout` of externals.{self.name} in params.yaml."
                ) from None
            finally:
                with suppress(ProcessLookupError, PermissionError):
                    os.killpg(process.pid, signal.SIGKILL)
                process.wait()
        if status:
            last_line = "".join(log.read_text(errors="replace").strip().splitlines()[-1:])[-200:]
            raise VSRError(
                f"{words[0]} ended with status {status}{f' ({last_line})' if last_line else ''}: "
                f"see {log}."
            )
        return time.perf_counter() - start_time

    def _open_output(self, output: Path, log: Path) -> Footage:
        """Open the only clip in the output folder: a video or a frame folder, at any depth."""
        files = list(files_below(output))
        clips = {file for file in files if file.suffix.lower() in video.READABLE}
        clips |= {file.parent for file in files if file.suffix.lower() in PICTURES}
        if len(clips) != 1:
            names = ", ".join(sorted(str(clip.relative_to(output.parent)) for clip in clips))
            raise VSRError(
                f"{self.external.words[0]} left "
                f"{f'several clips ({names})' if clips else 'no video and no frames'} in "
                f"{{output}}: see {log}, and have it write exactly one."
            )
        (clip,) = media.open_source(clips.pop(), reading=reading(self.external)).values()
        return clip
