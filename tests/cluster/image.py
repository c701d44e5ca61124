"""Builds an environment by the steps of infra/image/Dockerfile, without Docker.

It borrows this environment's libraries, so the steps' `pip` finds them installed and asks no index.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

from tests.support.project import ROOT

DOCKERFILE = ROOT / "infra/image/Dockerfile"


def instructions():
    """The Dockerfile's (keyword, arguments)."""
    return re.findall(r"^([A-Z]+) (.*)", DOCKERFILE.read_text().replace("\\\n", ""), re.M)


def context():
    """The paths that Docker may copy."""
    return re.findall(r"^!(.+)", Path(f"{DOCKERFILE}.dockerignore").read_text(), re.M)


def variables():
    """The image's environment variables."""
    words = " ".join(text for keyword, text in instructions() if keyword == "ENV").split()
    return dict(word.split("=") for word in words)


def build(folder):
    """Run the steps that copy and install, with `folder` as /tmp. Returns the environment's Python."""
    python = folder / "env/bin/python"
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", folder / "env"], check=True)
    (site,) = folder.glob("env/lib/*/site-packages")
    (site / "libraries.pth").write_text(sysconfig.get_path("purelib"))
    environment = {
        "PATH": f"{python.parent}{os.pathsep}{os.environ['PATH']}",
        "PIP_NO_INDEX": "1",
        "PIP_NO_BUILD_ISOLATION": "0",  # pip reads this as "do not isolate"
        "PIP_QUIET": "1",
    }
    for keyword, text in instructions():
        text = text.replace("/tmp/", f"{folder}/")
        if keyword == "ARG":
            name, _, value = text.partition("=")
            environment[name] = value.strip('"')
        elif keyword == "COPY":
            *names, target = text.split()
            for name in context() if names == ["."] else names:
                _copy(ROOT / name, Path(target, name))
        elif keyword == "RUN" and "pip install" in text:
            script = f'pip() {{ python -m pip "$@"; }}; {text}'
            subprocess.run(["sh", "-c", script], cwd=folder, env=environment, check=True)
    return python


def _copy(source, target):
    target.parent.mkdir(parents=True, exist_ok=True)
    if source.is_dir():
        shutil.copytree(source, target, ignore=shutil.ignore_patterns("__pycache__"))
    else:
        shutil.copy(source, target)
