"""`vsr submit`: runs the pipeline as a job on a remote Ray cluster and fetches its dvc.lock.

A submission has a *key*: a hash of the commit, the uncommitted edits, the targets and the DVC
remote. A workspace that is not a checkout also sends the installed code, which then enters the key.
Jobs are named `vsr-<commit>-<key>-<attempt>`. If the same work is submitted again, the command
attaches to the running or finished job.

The job gets a git bundle of the commit, a diff, and settings without secrets. S3 keys and passwords
must be in the environment of the cluster, because Ray stores the arguments of a job and shows them
to everyone who may list jobs.
"""

from __future__ import annotations

import asyncio
import hashlib
import json
import logging
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
import zipfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING

from pipelines.runtime import job
from pipelines.runtime.dependencies.imports import PACKAGES
from pipelines.runtime.dvc import sources
from pipelines.support import checkout
from pipelines.support.atomic import write
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from ray.job_submission import JobDetails, JobSubmissionClient

FORWARDED = (
    "VSR_TRAIN_WORKERS",
    "VSR_TRAIN_CPUS",
    "VSR_TRAIN_SHARDED",
    "VSR_TRAIN_MICROBATCH",
    "VSR_GPUS",
    "VSR_GPU_WAIT",
    "VSR_GPU_SHARE",
    "VSR_CHECKPOINTS",
    "VSR_CHECKPOINT_SECONDS",
    "VSR_SHORTCUTS",
    "MLFLOW_TRACKING_URI",
)
"""Environment variables that are sent with a job."""
SECRETS = (
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
    "MLFLOW_TRACKING_PASSWORD",
    "MLFLOW_TRACKING_TOKEN",
)
"""Environment variables that are not sent; the cluster must have its own."""
REMOTE_OPTIONS = ("url", "endpointurl", "region")
"""Options of the DVC remote that are sent with a job."""
NEW_FILES = (
    "models",
    "pipelines",
    "stages",
    "networks",
    "recipes",
    "splits",
    "votes",
    ".vsr-project",
    "cells.json",
    "dvc.lock",
)
"""Paths under which untracked files are sent too, unless git ignores them."""
STOP_SECONDS = "60"
"""Time that a stopped job has to clean up before Ray kills it."""
_PREFIX = "vsr-"
_FINAL_STATES = ("SUCCEEDED", "FAILED", "STOPPED")


@dataclass(frozen=True)
class Submission:
    """Everything that a remote job needs to run.

    Args:
        root: the local repository.
        commit: the commit to check out.
        diff: uncommitted edits of tracked files, and the untracked `NEW_FILES`.
        files: the paths that the diff changes.
        edited: short hash of the edits, empty if there are none. It ignores dvc.lock, which the
            diff may contain.
        targets, jobs, trial: as for `vsr repro`.
        remote: options of the DVC remote, as in `dvc config`.
        variables: environment variables of the job.
        code: the files of the installed packages by relative path; empty for a checkout, whose
            commit contains them.
        footage: the checksums of the corpora that were ingested here.
    """

    root: Path
    commit: str
    diff: bytes
    files: tuple[str, ...]
    edited: str
    targets: tuple[str, ...]
    jobs: int | None
    remote: Mapping[str, str]
    variables: Mapping[str, str] = field(default_factory=dict)
    code: Mapping[str, bytes] = field(default_factory=dict, repr=False)
    footage: tuple[str, ...] = ()
    trial: bool = False

    @property
    def key(self) -> str:
        """An identifier of the work, independent of the number of parallel stages or workers."""
        code = [(name, hashlib.sha256(content).hexdigest()) for name, content in self.code.items()]
        identity = json.dumps(
            [
                self.commit,
                self.edited,
                self.targets,
                dict(self.remote),
                *code,
                *self.footage,
                *["trial"] * self.trial,
            ],
            sort_keys=True,
        )
        return f"{self.commit[:8]}-{hashlib.sha256(identity.encode()).hexdigest()[:8]}"

    def description(self) -> str:
        """A short phrase that names the targets, the commit and any uncommitted edits."""
        what = "a trial of " * self.trial + (", ".join(self.targets) or "the whole pipeline")
        return f"{what} of commit {self.commit[:8]}" + (
            f" with uncommitted edits {self.edited}" if self.edited else ""
        )


@dataclass(frozen=True)
class JobInfo:
    """A job as listed by `vsr jobs`."""

    id: str
    state: str
    began: str
    targets: str
    message: str


def submission(
    root: Path,
    targets: Sequence[str],
    jobs: int | None,
    environment: Mapping[str, str] = os.environ,
) -> Submission:
    """Build the submission for the current state of a repository, including uncommitted edits.

    Raises:
        VSRError: the repository has no commit or no default DVC remote, or an address contains a
            password.
    """
    variables = {name: environment[name] for name in FORWARDED if environment.get(name)}
    for name, value in variables.items():
        if "@" in value:
            raise VSRError(
                f"{name} contains a password, which would be visible in the list of jobs: set it "
                "in the environment of the cluster."
            )
    commit = _git(root, "rev-parse", "HEAD").decode().strip()
    diff, diff_without_lock, files = _edits(root)
    edited = hashlib.sha256(diff_without_lock).hexdigest()[:8] if diff_without_lock else ""
    checksums = sorted(root.glob(sources.checksum_file("*").as_posix()))
    return Submission(
        root,
        commit,
        diff,
        files,
        edited,
        tuple(targets),
        jobs,
        _remote(root),
        variables,
        _installed_code(root),
        tuple(file.read_text() for file in checksums),
    )


def _installed_code(root: Path) -> dict[str, bytes]:
    """Read the installed packages' files by relative path; empty if `root` has its own code."""
    if not checkout.runs_installed_code(root):
        return {}
    files = sorted(
        file
        for package in PACKAGES
        for file in (checkout.CODE / package).rglob("*")
        if "__pycache__" not in file.parts
    )
    return {
        file.relative_to(checkout.CODE).as_posix(): file.read_bytes()
        for file in files
        if file.is_file()
    }


def not_forwarded(environment: Mapping[str, str] = os.environ) -> list[str]:
    """The names of the secret variables that are set in `environment` but are not sent to jobs."""
    return [name for name in SECRETS if environment.get(name)]


def connect(address: str | None) -> JobSubmissionClient:
    """Connect to the job server at `address`, else at `RAY_API_SERVER_ADDRESS`.

    Raises:
        VSRError: neither is given, the server does not answer, or it rejects the token.
    """
    address = address or os.environ.get("RAY_API_SERVER_ADDRESS")
    if not address:
        raise VSRError(
            "no cluster is given: set --address or RAY_API_SERVER_ADDRESS to the URL of its "
            "dashboard, e.g. http://127.0.0.1:8265."
        )
    from ray.job_submission import JobSubmissionClient

    with _translate_errors(address):
        return JobSubmissionClient(address)


def attach_or_start(client: JobSubmissionClient, wanted: Submission) -> tuple[str, bool]:
    """Find a submission's job, or start one if there is none or the last failed or was stopped.

    Returns:
        The id of the job, and whether it is new.

    Raises:
        VSRError: the cluster does not accept the job.
    """
    with _translate_errors(str(client.get_address())):
        attempts = sorted(_attempts(client, wanted.key).items())
        if attempts and attempts[-1][1].status not in ("FAILED", "STOPPED"):
            return str(attempts[-1][1].submission_id), False
        number = attempts[-1][0] + 1 if attempts else 1
        name = f"{_PREFIX}{wanted.key}-{number}"
        with _packed(wanted) as package:
            try:
                client.submit_job(
                    entrypoint="python3 job.py",
                    submission_id=name,
                    runtime_env={
                        "working_dir": str(package),
                        "env_vars": {**wanted.variables, "RAY_JOB_STOP_WAIT_TIME_S": STOP_SECONDS},
                    },
                    metadata={
                        "commit": wanted.commit,
                        "edits": wanted.edited,
                        "targets": " ".join(wanted.targets),
                        "lock": _lock_hash(wanted.root),
                    },
                )
            except RuntimeError:  # someone else submitted the same attempt
                if number not in _attempts(client, wanted.key):
                    raise
                return name, False
        return name, True


def follow(
    client: JobSubmissionClient, name: str, root: Path, say: Callable[[str], None] = print
) -> tuple[str, Path | None]:
    """Pass a job's log lines to `say` until it ends, then save its dvc.lock with `save_lock`.

    Returns:
        The job's final state, and the path of the saved dvc.lock or None if the job wrote none.

    Raises:
        VSRError: the cluster stops answering.
    """
    locks: list[bytes] = []

    def take(line: str) -> None:
        if line.startswith(job.RESULT):
            locks.append(job.unpack(line.removeprefix(job.RESULT).strip()))
        else:
            say(line)

    async def tail() -> None:
        rest = ""
        async for part in client.tail_job_logs(name):
            *lines, rest = (rest + part).split("\n")
            for line in lines:
                take(line)
        if rest:
            take(rest)

    with _translate_errors(str(client.get_address())):
        asyncio.run(tail())
        info = client.get_job_info(name)
        if info.status not in _FINAL_STATES:
            raise VSRError(
                f"the log of {name} ended before the job did: run the same command again to follow "
                "it."
            )
        if info.status == "FAILED" and not locks and info.message:
            say(str(info.message).strip().splitlines()[-1])
    submitted_lock_hash = str((info.metadata or {}).get("lock", ""))
    return str(info.status), save_lock(
        root, name, submitted_lock_hash, locks[-1]
    ) if locks else None


def stop(client: JobSubmissionClient, name: str) -> None:
    """Stop a job and wait until it has ended; its finished results stay on the cluster.

    Raises:
        VSRError: the cluster does not answer.
    """
    with _translate_errors(str(client.get_address())):
        client.stop_job(name)
        # Wait, or the next submission would attach to this job.
        while client.get_job_status(name) not in _FINAL_STATES:
            time.sleep(0.5)


def save_lock(root: Path, name: str, before: str, lock: bytes) -> Path:
    """Save a job's dvc.lock in the repository.

    If the local dvc.lock has changed since the job was submitted, it is kept and the job's goes to
    .vsr/jobs.

    Args:
        root: the local repository.
        name: the name of the job.
        before: the `_lock_hash` when the job was submitted.
        lock: the job's dvc.lock.

    Returns:
        The path of the written file.
    """
    path = root / "dvc.lock"
    if _lock_hash(root) not in (before, hashlib.sha256(lock).hexdigest()):
        path = root / ".vsr" / "jobs" / f"{name}.dvc.lock"
        path.parent.mkdir(parents=True, exist_ok=True)
    write(path, lock)
    return path


def _lock_hash(root: Path) -> str:
    """The SHA-256 of the local dvc.lock, empty if there is none."""
    path = root / "dvc.lock"
    return hashlib.sha256(path.read_bytes()).hexdigest() if path.is_file() else ""


def list_jobs(client: JobSubmissionClient) -> list[JobInfo]:
    """The jobs that were submitted by `vsr submit`, newest first.

    Raises:
        VSRError: the cluster does not answer.
    """
    with _translate_errors(str(client.get_address())):
        jobs = [
            details
            for details in client.list_jobs()
            if str(details.submission_id).startswith(_PREFIX)
        ]
    jobs.sort(key=lambda details: details.start_time or 0, reverse=True)
    return [
        JobInfo(
            id=str(details.submission_id),
            state=str(details.status),
            began=datetime.fromtimestamp((details.start_time or 0) / 1000).strftime(
                "%Y-%m-%d %H:%M"
            ),
            targets=(details.metadata or {}).get("targets") or "the whole pipeline",
            message=" ".join(str(details.message or "").split()),
        )
        for details in jobs
    ]


def _attempts(client: JobSubmissionClient, key: str) -> dict[int, JobDetails]:
    """The cluster's jobs for a submission key, by attempt number."""
    prefix = f"{_PREFIX}{key}-"
    return {
        int(str(details.submission_id).removeprefix(prefix)): details
        for details in client.list_jobs()
        if str(details.submission_id).startswith(prefix)
        and str(details.submission_id).removeprefix(prefix).isdigit()
    }


@contextmanager
def _packed(wanted: Submission) -> Iterator[Path]:
    """Yield a temporary folder with all files of the job."""
    # With the shipped weights the package is large enough for Ray to advise leaving out the code.
    logging.getLogger("ray._private.runtime_env.packaging").setLevel(logging.ERROR)
    with tempfile.TemporaryDirectory(prefix="vsr-submit-") as folder:
        package = Path(folder)
        _git(wanted.root, "bundle", "create", "--quiet", str(package / "commit.bundle"), "HEAD")
        if wanted.diff:
            (package / "changes.diff").write_bytes(wanted.diff)
        if wanted.code:
            with zipfile.ZipFile(package / job.CODE, "w", zipfile.ZIP_DEFLATED) as archive:
                for name, content in wanted.code.items():
                    archive.writestr(name, content)
        spec: dict[str, object] = {
            "key": wanted.key,
            "commit": wanted.commit,
            "targets": wanted.targets,
            "jobs": wanted.jobs,
            "trial": wanted.trial,
        }
        (package / "job.json").write_text(
            json.dumps({**spec, "remote": dict(wanted.remote)}, indent=1)
        )
        shutil.copyfile(job.__file__, package / "job.py")
        yield package


def _edits(root: Path) -> tuple[bytes, bytes, tuple[str, ...]]:
    """Return the uncommitted diff, the same diff without dvc.lock, and the changed paths.

    A temporary index is used, so the repository's own index is not touched.
    """
    with tempfile.TemporaryDirectory(prefix="vsr-index-") as folder:
        index = {"GIT_INDEX_FILE": str(Path(folder) / "index")}
        _git(root, "read-tree", "HEAD", **index)
        _git(root, "add", "--update", **index)
        _git(root, "add", "--", *(name for name in NEW_FILES if (root / name).exists()), **index)
        for line in _git(root, "ls-files", "--stage", "networks", **index).decode().splitlines():
            if line.startswith("160000"):  # git's mode for a repository inside another
                inner = line.partition("\t")[2]
                raise VSRError(
                    f"{inner} is a git repository, whose files would not be sent: move {inner}/.git away."
                )
        diff = ("diff", "--cached", "--binary", "--no-color", "--no-ext-diff", "HEAD", "--", ".")
        names = _git(root, "diff", "--cached", "--name-only", "-z", "HEAD", **index).decode(
            errors="replace"
        )
        return (
            _git(root, *diff, **index),
            _git(root, *diff, ":(exclude)dvc.lock", **index),
            tuple(names.split("\0")[:-1]),
        )


def _remote(root: Path) -> dict[str, str]:
    """The options of the default DVC remote, without secrets.

    Raises:
        VSRError: there is no default remote, or its address contains a password.
    """
    options = dict(
        line.split("=", 1) for line in _dvc(root, "config", "--list").splitlines() if "=" in line
    )
    name = options.get("core.remote")
    url = options.get(f"remote.{name}.url")
    if name is None or url is None:
        raise VSRError(
            "there is no default DVC remote, which the job needs to return its results: add one, "
            "e.g. with `dvc remote add --default store s3://bucket/vsr`."
        )
    if "@" in url:
        raise VSRError(
            f"the address of the DVC remote {name!r} contains a password: set the password with "
            "`dvc remote modify --local` instead."
        )
    keys = {f"remote.{name}.{option}" for option in REMOTE_OPTIONS}
    return {option: value for option, value in options.items() if option in {"core.remote", *keys}}


def _git(root: Path, *words: str, **environment: str) -> bytes:
    try:
        result = subprocess.run(
            ["git", *words], cwd=root, capture_output=True, env={**os.environ, **environment}
        )
    except FileNotFoundError as error:
        raise VSRError(
            "git is not installed, but `vsr submit` sends a commit: install git."
        ) from error
    if result.returncode:
        reason = result.stderr.decode(errors="replace").strip().partition("\n")[0]
        raise VSRError(
            f"`git {words[0]}` failed in {root} ({reason}): run `vsr submit` in a workspace with "
            "at least one commit."
        )
    return result.stdout


def _dvc(root: Path, *words: str) -> str:
    result = subprocess.run(
        [sys.executable, "-m", "dvc", *words], cwd=root, capture_output=True, text=True
    )
    if result.returncode:
        raise VSRError(
            f"`dvc {' '.join(words)}` failed in {root}: "
            f"{result.stderr.replace('ERROR: ', '').strip()}"
        )
    return result.stdout


@contextmanager
def _translate_errors(address: str) -> Iterator[None]:
    """Turn errors of the connection to a cluster into a `VSRError`."""
    import aiohttp
    import requests
    from ray.exceptions import AuthenticationError

    try:
        yield
    except AuthenticationError as error:
        raise VSRError(_rejected_token(address)) from error
    except (
        ConnectionError,
        requests.RequestException,
        aiohttp.ClientError,
        RuntimeError,
        ValueError,
    ) as error:
        reason = " ".join(str(error).split())
        if re.search(r"status code (?!40[13])", reason):  # the server answered with a traceback
            last = [line.strip() for line in str(error).splitlines() if line.strip(" .")][-1]
            remedy = (
                "remove large files from the commit"
                if "maximum size" in last
                else "see the log of the dashboard on its head node"
            )
            raise VSRError(
                f"the cluster at {address} rejects the request ({last[:300]}): {remedy}."
            ) from error
        if "401" in reason or "403" in reason or "nauthenticated" in reason:
            raise VSRError(_rejected_token(address)) from error
        raise VSRError(
            f"the cluster at {address} does not answer ({reason[:300]}): check that its head node "
            "is running and that the port is forwarded."
        ) from error


def _rejected_token(address: str) -> str:
    return (
        f"the cluster at {address} rejects the token: set RAY_AUTH_MODE=token, and "
        "RAY_AUTH_TOKEN_PATH to a file with the token of its head node."
    )
