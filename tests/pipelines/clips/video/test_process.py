"""Starting ffmpeg."""

import os
import shutil
from concurrent.futures import ThreadPoolExecutor
from itertools import count

import pytest

from pipelines.clips.video import process
from pipelines.support.errors import VSRError


def start_and_wait():
    running, log = process.start(["KEPT"])
    log()
    return running.wait()


def capture():
    return process.capture([process.find_binary(), "KEPT"]).returncode


@pytest.mark.parametrize("run", [start_and_wait, capture])
def test_a_program_starts_while_another_thread_sets_variables(run, monkeypatch):
    """Scoring encodes its videos while the imports of Ray and torch set theirs."""
    monkeypatch.setenv("IMAGEIO_FFMPEG_EXE", shutil.which("printenv"))
    monkeypatch.setenv("KEPT", "1")
    numbers = count()
    with ThreadPoolExecutor(1) as thread:
        statuses = thread.submit(lambda: {run() for _ in range(50)})
        while not statuses.done():
            names = [f"ADDED_{next(numbers)}" for _ in range(50)]
            os.environ.update(dict.fromkeys(names, "1"))
            for name in names:
                del os.environ[name]
    assert statuses.result() == {0}


def test_a_caller_can_give_the_environment(monkeypatch):
    monkeypatch.setenv("IMAGEIO_FFMPEG_EXE", shutil.which("printenv"))
    running, log = process.start(["GIVEN"], env={"GIVEN": "1"})
    log()
    assert running.wait() == 0


def test_a_conversion_that_fails_does_not_wait_for_more_frames() -> None:
    source = ["-f", "rawvideo", "-pix_fmt", "gray", "-s", "8x8", "-threads", "1", "-i", "pipe:"]
    arguments = ["-v", "error", *source, "-vf", "crop=99:99", "-f", "rawvideo", "pipe:"]
    with pytest.raises(VSRError, match="cropping failed, ffmpeg says: Invalid too big"):
        process.Converter(arguments, 64, "cropping")(bytes(64))
