"""Finds the ffmpeg program, checks its features, runs it on frames, and reports its errors."""

from __future__ import annotations

import contextlib
import io
import os
import re
import subprocess
import threading
import weakref
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from functools import lru_cache
from pathlib import Path
from typing import IO, Any, Literal, cast

import imageio_ffmpeg
import numpy as np
from ffmpeg.nodes import OutputStream

from pipelines.support.errors import VSRError

Encoder = Literal["libx264", "libx265", "libvpx-vp9", "libaom-av1", "mpeg2video", "mpeg4"]
"""ffmpeg's names of the encoders for degradations."""

DAMAGE = re.compile(
    r"^\[.*(?:ended prematurely|corrupt|partial file|moov atom not found)",
    re.IGNORECASE | re.MULTILINE,
)
"""Lines of ffmpeg's log that report a damaged file, whether or not ffmpeg fails."""

WAITING = 2**27
"""The most bytes of frames that are queued for ffmpeg.

The queue lets a network that restores many frames at once go on while they are encoded.
"""

SINGLE_THREAD = {"threads": 1}
"""ffmpeg's option for live streams: with more threads, codecs hold frames back."""


def check_vmaf() -> None:
    """Check that ffmpeg has libvmaf.

    Raises:
        VSRError: there is no ffmpeg, or it was built without libvmaf.
    """
    binary = find_binary()
    if not _has_filter(binary, "libvmaf"):
        raise _lacks(binary, "libvmaf")


def check_encoder(encoder: str) -> None:
    """Check that ffmpeg has an encoder.

    Raises:
        VSRError: there is no ffmpeg, or it was built without the encoder.
    """
    binary = find_binary()
    if not _has_encoder(binary, encoder):
        raise _lacks(binary, encoder)


def find_binary() -> str:
    """The path of ffmpeg: `IMAGEIO_FFMPEG_EXE`, or the one that imageio-ffmpeg ships.

    Raises:
        VSRError: there is none.
    """
    try:
        return str(imageio_ffmpeg.get_ffmpeg_exe())
    except RuntimeError as error:
        raise VSRError(
            "there is no ffmpeg: run `pip install imageio-ffmpeg`, or set IMAGEIO_FFMPEG_EXE to "
            "one."
        ) from error


@lru_cache(maxsize=8)
def _has_encoder(binary: str, encoder: str) -> bool:
    return (
        f"Encoder {encoder} ".encode()
        in capture([binary, "-hide_banner", "-h", f"encoder={encoder}"]).stdout
    )


@lru_cache(maxsize=8)
def _has_filter(binary: str, name: str) -> bool:
    return (
        f"Filter {name}\n".encode()
        in capture([binary, "-hide_banner", "-h", f"filter={name}"]).stdout
    )


def _lacks(binary: str, part: str) -> VSRError:
    return VSRError(
        f"{binary} has no {part}: unset IMAGEIO_FFMPEG_EXE or set it to an ffmpeg that has, "
        "or run `pip install --force-reinstall imageio-ffmpeg`."
    )


@lru_cache(maxsize=8)
def version(binary: str, pattern: str) -> str:
    """Extract the first group of `pattern` from `ffmpeg -version`; "unknown" without a match."""
    match = re.search(pattern, capture([binary, "-version"]).stdout.decode(errors="replace"))
    return match[1] if match else "unknown"


def capture(command: Sequence[str]) -> subprocess.CompletedProcess[bytes]:
    """Run a command to its end and capture its output."""
    try:
        return subprocess.run(
            command, stdin=subprocess.DEVNULL, capture_output=True, env=_environment()
        )
    except OSError as error:
        raise _cannot_run(command[0], error) from error


def _environment() -> dict[str, str]:
    """A copy of the environment, which another thread may be changing.

    Without `env`, a new process reads the C library's own array. It fails with "Bad address" if
    that array moves meanwhile. `os.environ.copy` fails if a variable is deleted.
    """
    return {name: value for name in os.environ if (value := os.environ.get(name)) is not None}


def _cannot_run(binary: str, error: OSError) -> VSRError:
    return VSRError(
        f"{binary} cannot be run ({error.strerror}): unset IMAGEIO_FFMPEG_EXE, or set it to an "
        "ffmpeg."
    )


# ---------------------------------------------------------------- running it


def url(path: Path) -> str:
    """Turn a path into a `file:` URL, so that ffmpeg cannot mistake it for another protocol.

    Raises:
        VSRError: the path is not UTF-8, which neither ffmpeg-python nor PyAV can handle.
    """
    file_url = f"file:{path.resolve()}"
    try:
        file_url.encode()
    except UnicodeEncodeError:
        shown = os.fsencode(path).decode(errors="replace")
        raise VSRError(
            f"the name of {shown} is not UTF-8: rename the file, e.g. with `convmv -f latin1 -t "
            "utf8`."
        ) from None
    return file_url


def arguments_of(output: OutputStream, level: str = "error") -> list[str]:
    """ffmpeg's arguments for an ffmpeg-python output, with log `level`, stopping on errors."""
    return [
        "-hide_banner",
        "-v",
        level,
        "-xerror",
        "-y",
        "-filter_complex_threads",
        "1",
        *output.get_args(),
    ]


def start(
    arguments: Sequence[str], *, ends_at_error: bool = False, **options: Any
) -> tuple[subprocess.Popen[bytes], Callable[[], str]]:
    """Start ffmpeg in its own process group, so that it survives Ctrl-C and can finish its frames.

    A thread reads its log as it is written: a full pipe would block ffmpeg, and a file may not fit
    on a full disk. With `ends_at_error`, that thread kills ffmpeg at the first message of one of
    its components. After an error, ffmpeg would otherwise wait for the end of its input.

    Returns:
        The process, and a function that returns the log once the process has ended.
    """
    binary = find_binary()
    options.setdefault("env", _environment())
    try:
        process = subprocess.Popen(
            [binary, *arguments], stderr=subprocess.PIPE, process_group=0, **options
        )
    except OSError as error:
        raise _cannot_run(binary, error) from error
    stderr = cast(IO[bytes], process.stderr)
    chunks: list[bytes] = []

    def read_log() -> None:
        for line in stderr:
            chunks.append(line)
            if ends_at_error and line.startswith(b"["):
                process.kill()

    reader = threading.Thread(target=read_log, daemon=True)
    reader.start()

    def log() -> str:
        reader.join()
        stderr.close()
        return b"".join(chunks).decode(errors="replace")

    return process, log


class Sink:
    """An ffmpeg process that reads raw frames from its stdin.

    The process is killed by `close`, or when this object is garbage-collected.

    Args:
        arguments: ffmpeg's command-line arguments.
        target: the name of its output, for error messages.
        folder: its working folder.
    """

    def __init__(self, arguments: Sequence[str], target: str, folder: Path | None = None) -> None:
        self._process, self._log = start(
            arguments, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, cwd=folder
        )
        self._target = target
        self.close = weakref.finalize(self, _stop, self._process, self._log)

    def write(self, frame: np.ndarray) -> bool:
        """Send the next frame. Returns False if ffmpeg has ended early; `finish` raises why."""
        try:
            cast(IO[bytes], self._process.stdin).write(np.ascontiguousarray(frame).data)
        except BrokenPipeError:
            return False
        return True

    def end(self) -> None:
        """Close ffmpeg's stdin without waiting. It goes on with the frames it has received."""
        with contextlib.suppress(BrokenPipeError):
            cast(IO[bytes], self._process.stdin).close()

    def finish(self) -> None:
        """Close ffmpeg's stdin and wait for it to exit.

        Raises:
            VSRError: ffmpeg failed, or the disk is full.
        """
        self.end()
        self._process.wait()
        check_log(self._process.returncode, self._log(), self._target)


class Converter:
    """An ffmpeg process that converts frames one by one: each comes out before the next goes in.

    The process is killed by `close`, or when this object is garbage-collected.

    Args:
        arguments: ffmpeg's arguments to convert stdin to raw frames on stdout, with `SINGLE_THREAD`
            at both ends.
        size: the size of a converted frame in bytes.
        what: the name of the conversion, for error messages.
    """

    def __init__(self, arguments: Sequence[str], size: int, what: str) -> None:
        self._process, self._log = start(
            arguments, ends_at_error=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        self._size, self._what = size, what
        self.close = weakref.finalize(self, _stop, self._process, self._log)

    def __call__(self, *data: bytes | memoryview) -> bytearray:
        """Convert the bytes of one frame.

        Raises:
            VSRError: ffmpeg failed.
        """
        source, result = cast(IO[bytes], self._process.stdin), bytearray(self._size)
        with contextlib.suppress(BrokenPipeError):
            for part in data:
                source.write(part)
            source.flush()
        if cast(io.BufferedReader, self._process.stdout).readinto(result) != self._size:
            self._process.kill()
            self._process.wait()
            raise VSRError(f"{self._what} failed, ffmpeg says: {first_fault(self._log())}.")
        return result


def _stop(process: subprocess.Popen[bytes], log: Callable[[], str]) -> None:
    process.kill()  # first, because closing waits for a thread that writes
    with contextlib.suppress(BrokenPipeError):
        cast(IO[bytes], process.stdin).close()
    if process.stdout:
        process.stdout.close()
    process.wait()
    log()


def feed(
    arguments: Sequence[str], frames: Iterable[np.ndarray], target: str, folder: Path | None = None
) -> int:
    """Run ffmpeg on raw frames and return their number. Arguments and errors as in `Sink`."""
    count, sink = start_feeding(arguments, frames, target, folder)
    sink.finish()
    return count


def start_feeding(
    arguments: Sequence[str], frames: Iterable[np.ndarray], target: str, folder: Path | None = None
) -> tuple[int, Sink]:
    """Send raw frames to a new ffmpeg process; return their number and the `Sink`.

    Unlike `feed`, it does not wait for ffmpeg to process the last frames: call the sink's `finish`.
    A thread writes each frame while the next ones are produced, so frames must not share memory.
    """
    count = 0
    sink = Sink(arguments, target, folder)
    with ThreadPoolExecutor(1, thread_name_prefix="frames") as pool:
        waiting: deque[Future[bool]] = deque()
        try:
            for frame in frames:
                while waiting and (waiting[0].done() or len(waiting) * frame.nbytes >= WAITING):
                    if not waiting.popleft().result():
                        return count, sink
                waiting.append(pool.submit(sink.write, frame))
                count += 1
            for written in waiting:
                written.result()  # re-raises an exception of the thread
        except BaseException:
            sink.close()
            raise
    sink.end()
    return count, sink


# ---------------------------------------------------------------- its errors


def check_log(returncode: int, log: str, target: str) -> None:
    """Check the exit status and log of a finished ffmpeg process that wrote `target`.

    Raises:
        VSRError: it failed, or the disk is full.
    """
    if "No space left on device" in log:
        raise VSRError(
            f"{target} cannot be written, the disk is full: free some space and run again."
        )
    if returncode:
        raise VSRError(f"{target} failed, ffmpeg says: {first_fault(log)}.")


def damaged(path: Path, reason: str) -> VSRError:
    return VSRError(f"{path} is damaged or cut short ({reason}): copy or encode it again.")


def first_fault(log: str) -> str:
    """The first error message in ffmpeg's log, without its bracketed tags and addresses."""
    damage = DAMAGE.search(log)
    start_of_damage = damage.start() if damage else 0
    lines = [line for line in log[start_of_damage:].splitlines() if line.strip()]
    # Errors begin with the reporting component in brackets; descriptions of streams do not.
    tagged = [line for line in lines if line.startswith("[")]
    fault = (tagged or lines or ["no reason given"])[0]
    return without_tags(fault)


def without_tags(line: str) -> str:
    """A line of ffmpeg's log without the tags in brackets at its start."""
    return re.sub(r"^(\[[^]]*\] ?)+", "", line).strip().rstrip(".")
