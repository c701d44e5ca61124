"""The commands for footage, in a process that lacks what Python lacks on Windows."""

import subprocess
import sys

import pytest

from tests.support.front_door import moving, put

PROGRAM = """
import builtins, ctypes, os, signal, sys

def ours(depth=2):
    return sys._getframe(depth).f_globals.get("__name__", "").split(".")[0] in ("vsr", "pipelines", "models")

# Libraries know that they are on Linux, so names are hidden from this project's code only.
def importing(name, *rest, original=builtins.__import__, **named):
    if name in ("fcntl", "grp", "pty", "pwd", "resource", "termios", "tty") and ours():
        raise ModuleNotFoundError(name)
    return original(name, *rest, **named)

def hide(module, names):
    hidden = {name: vars(module).pop(name) for name in names.split()}
    def attribute(name):
        if name not in hidden or ours():
            raise AttributeError(name)
        return hidden[name]
    module.__getattr__ = attribute

def library(self, name, *rest, original=ctypes.CDLL.__init__, **named):
    assert name or not ours()
    original(self, name, *rest, **named)

builtins.__import__, ctypes.CDLL.__init__ = importing, library
hide(os, "fork geteuid getuid killpg mkfifo pread pwrite sched_getaffinity setsid statvfs sysconf uname")
hide(signal, "SIGALRM SIGHUP SIGKILL SIGPIPE SIGUSR1 SIGUSR2")

from vsr.__main__ import main

for command in sys.argv[1:]:
    sys.argv[1:] = command.split()
    try:
        main()
    except SystemExit as ended:
        if ended.code:
            raise
from vsr import *
"""


def run(folder, *commands):
    command = [sys.executable, "-c", PROGRAM, *commands]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True)


def test_help_works_and_stages_name_wsl(tmp_path):
    done = run(tmp_path, "--help", "repro --help", "repro")
    assert done.returncode == 1 and "Your footage" in done.stdout
    assert done.stderr.count("\n") == 1 and "WSL" in done.stderr


@pytest.mark.slow
def test_the_commands_for_footage_run(tmp_path):
    put(tmp_path / "hr", moving(4, 256, 256))
    done = run(
        tmp_path,
        "degrade hr lr.mkv --recipe bi_x4",
        "restore lr.mkv sr.mp4 --weights lite_clean",
        "score sr.mp4 hr",
        "diagnose lr.mkv",
        "preview lr.mkv page --weights lite_clean",
        "weights",
    )
    assert done.returncode == 0 and (tmp_path / "page/index.html").is_file(), done.stderr
