"""The script that a submitted job runs on the cluster, as `python job.py`.

Its folder contains job.json, commit.pack, changes.diff if there are uncommitted edits, and
code.zip if the workspace has no code of its own. It uses only the standard library and
`packaging`, which Ray has, since it checks out the project itself.

It first checks the versions of Python, Ray and the libraries. It then checks out the commit,
downloads results that the DVC remote already has, reproduces the rest, uploads each stage when it
ends, and prints the new dvc.lock as its last line. The secrets that this needs are in the
environment of the cluster.
"""

from __future__ import annotations

import base64
import json
import os
import platform
import signal
import subprocess
import sys
import time
import zipfile
import zlib
from importlib import metadata
from pathlib import Path
from types import FrameType
from typing import Any

from packaging.requirements import Requirement
from packaging.specifiers import SpecifierSet

RESULT = "dvc.lock:"
"""The prefix of the last line of a job's log, which carries the compressed dvc.lock."""

OWN_CODE = "own-code.lock:"
"""The prefix of the line before `RESULT`, which lists the files that the user's code has opened."""

LACKS = "libraries:"
"""The prefix of a job's only line if libraries are missing; their names and Ray's version follow."""

COMMIT = "commit.pack"
"""Git's objects of the commit and its files, without any earlier commit."""

CODE = "code.zip"
"""The archive of this project's packages, sent if the commit does not contain them."""
_UNPACKED = Path(".vsr/code")


def main(package: Path) -> int:
    """Run the job whose files are in the folder `package`; returns the exit status."""
    job = json.loads((package / "job.json").read_text())
    if fault := _version_fault(job):
        print(f"error: {fault}")
        return 1
    if lacking := _lacking_libraries(job):
        print(LACKS, json.dumps({"names": lacking, "ray": metadata.version("ray")}))
        return 1
    home = Path(os.environ.get("VSR_JOBS") or "~/vsr-jobs").expanduser().resolve()
    root = home / job["key"]
    if not root.is_dir():
        _check_out(package, root, job["commit"])
    dvc = (sys.executable, "-m", "dvc")
    for option, value in {"cache.dir": str(home / "cache"), **job["remote"]}.items():
        _call(root, *dvc, "config", "--local", option, value)
    options = ["--pull", "--trial" if job["trial"] else "--push"]
    if job["jobs"]:
        options += ["--jobs", str(job["jobs"])]
    vsr = (sys.executable, "-P", "-m", "pipelines.cli")
    status = _run(root, *vsr, "repro", *options, *job["targets"])
    if (root / "dvc.lock").is_file() and not job["trial"]:
        print("uploading finished results to the DVC remote", flush=True)
        if _run(root, *dvc, "push", "--run-cache", "--quiet"):  # also after a failed run
            print(
                "error: the results were not uploaded: check the DVC remote and run the same "
                "command again. The cluster keeps them."
            )
            return 1
        if (root / "own-code.lock").is_file():
            print(OWN_CODE, pack((root / "own-code.lock").read_bytes()), flush=True)
        print(RESULT, pack((root / "dvc.lock").read_bytes()), flush=True)
    return status


def _version_fault(job: dict[str, Any]) -> str | None:
    """Say why this Python or Ray cannot run the job. Unlike libraries, no job can replace them."""
    (ray,) = (each for each in map(Requirement, job["requirements"]) if each.name == "ray")
    for name, found, allowed in (
        ("Python", platform.python_version(), SpecifierSet(job["python"])),
        ("Ray", metadata.version("ray"), ray.specifier),
    ):
        if not allowed.contains(found, prereleases=True):
            return (
                f"the cluster has {name} {found}, but vsr needs {name} {allowed}: start it with "
                f"such a version, like the {job['submitter'][name]} of your machine."
            )
    return None


def _lacking_libraries(job: dict[str, Any]) -> list[str]:
    """The names of the required libraries that are missing here, or have an unsuitable version."""
    lacking = []
    for each in map(Requirement, job["requirements"]):
        try:
            fits = each.specifier.contains(metadata.version(each.name), prereleases=True)
        except metadata.PackageNotFoundError:
            fits = False
        if not fits:
            lacking.append(each.name)
    return lacking


def pack(data: bytes) -> str:
    """Compress bytes and encode them as base64, to fit on one line of a log."""
    return base64.b64encode(zlib.compress(data, 9)).decode()


def unpack(word: str) -> bytes:
    """Decode and decompress the text that `pack` produced."""
    return zlib.decompress(base64.b64decode(word))


def _check_out(package: Path, root: Path, commit: str) -> None:
    """Check out the commit into `root` atomically, with the edits. Later attempts reuse it."""
    partial = root.with_name(f".{root.name}.partial")
    _call(package, "rm", "-rf", str(partial))
    partial.mkdir(parents=True)
    _call(partial, "git", "init", "--quiet")
    (partial / ".git" / "shallow").write_text(f"{commit}\n")  # git then looks for no parents
    with (package / COMMIT).open("rb") as objects:
        subprocess.run(["git", "unpack-objects", "-q"], cwd=partial, stdin=objects, check=True)
    _call(partial, "git", "checkout", "--quiet", "--detach", commit)
    if (package / "changes.diff").is_file():
        _call(
            partial,
            "git",
            "apply",
            "--whitespace=nowarn",
            str((package / "changes.diff").resolve()),
        )
    if (package / CODE).is_file():
        with zipfile.ZipFile(package / CODE) as archive:
            archive.extractall(partial / _UNPACKED)
    partial.rename(root)


def _call(folder: Path, *command: str) -> None:
    subprocess.run(command, cwd=folder, check=True)


def _run(root: Path, *command: str) -> int:
    """Run a command in the checkout and return its exit status.

    If the job is stopped, the command is terminated and awaited first.
    """
    code = root / _UNPACKED if (root / _UNPACKED).is_dir() else root
    path = os.pathsep.join(filter(None, (str(code), os.environ.get("PYTHONPATH"))))
    # The signal is only noted: an exception could come before `Popen` has returned the process.
    signals: list[int] = []
    previous = signal.signal(signal.SIGTERM, lambda number, frame: signals.append(number))
    process = subprocess.Popen(command, cwd=root, env={**os.environ, "PYTHONPATH": path})
    while process.poll() is None and not signals:
        time.sleep(0.05)
    signal.signal(signal.SIGTERM, previous)
    if signals:
        process.terminate()
        process.wait()
        _end(signals[0], None)
    return process.returncode


def _end(number: int, frame: FrameType | None) -> None:
    """Signal handler that exits with status 128 plus the signal's number."""
    sys.exit(128 + number)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, _end)
    sys.exit(main(Path(__file__).resolve().parent))
