"""`vsr submit`: runs the pipeline as a job on a remote Ray cluster and fetches its dvc.lock.

Jobs are named `vsr-<key>-<attempt>`, with the key of their `Submission`. If the same work is
submitted again, the command attaches to the running or finished job.
"""

from __future__ import annotations

import asyncio
import hashlib
import json
import os
import re
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pipelines.own_code import observed
from pipelines.runtime import job
from pipelines.runtime.ray import tokens
from pipelines.runtime.storage import package
from pipelines.runtime.submission import Submission, pack
from pipelines.support.disk.atomic import write
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from ray.job_submission import JobDetails, JobSubmissionClient

STOP_SECONDS = "60"
"""Time that a stopped job has to clean up before Ray kills it."""
_INSTALL_SECONDS = 1800
"""Time that a node has to install the libraries. PyTorch with CUDA is several GB."""
_PREFIX = "vsr-"
_FINAL_STATES = ("SUCCEEDED", "FAILED", "STOPPED")


@dataclass(frozen=True)
class JobInfo:
    """A job as listed by `vsr jobs`."""

    id: str
    state: str
    began: str
    targets: str
    message: str


class LibrariesMissing(VSRError):
    """A job has ended at once, because the cluster lacks the libraries `names`."""

    def __init__(self, names: list[str], ray: str) -> None:
        listed = ", ".join(names[:3]) + (f" and {len(names) - 3} more" if names[3:] else "")
        super().__init__(f"the cluster lacks suitable versions of {listed}")
        self.ray = ray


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
    tokens.leave_it_to_the_server()
    from ray.job_submission import JobSubmissionClient

    with _translate_errors(address):
        return JobSubmissionClient(address)


def attach_or_start(
    client: JobSubmissionClient, wanted: Submission, libraries: Sequence[str] = ()
) -> tuple[str, bool]:
    """Find a submission's job, or start one if there is none or the last failed or was stopped.

    Ray installs the requirements `libraries` for a new job, on each node that works for it.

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
        installing: dict[str, Any] = {}
        if libraries:
            # Without options uv keeps its cache, so that other versions cost only the difference.
            installing["uv"] = {"packages": list(libraries), "uv_pip_install_options": []}
            installing["config"] = {"setup_timeout_seconds": _INSTALL_SECONDS}
        with pack(wanted) as folder:
            try:
                client.submit_job(
                    entrypoint="python3 job.py",
                    submission_id=name,
                    runtime_env={
                        **installing,
                        "working_dir": str(folder),
                        "env_vars": {
                            **wanted.environment,
                            "RAY_JOB_STOP_WAIT_TIME_S": STOP_SECONDS,
                        },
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


def restart_with_libraries(
    client: JobSubmissionClient, wanted: Submission, ray_version: str
) -> str:
    """Follow a job that lacked libraries with one that brings them; return its id.

    The failed job stays, since one with the same id would continue its log.

    Raises:
        VSRError: the cluster does not accept the job.
    """
    return attach_or_start(client, wanted, package.pinned(ray_version))[0]


def follow(
    client: JobSubmissionClient, name: str, root: Path, say: Callable[[str], None] = print
) -> tuple[str, Path | None]:
    """Pass a job's log lines to `say` until it ends, then save its dvc.lock with `save_lock`.

    Returns:
        The job's final state, and the path of the saved dvc.lock or None if the job wrote none.

    Raises:
        LibrariesMissing: the job could not start.
        VSRError: the cluster stops answering.
    """
    locks: list[bytes] = []
    lacking: dict[str, Any] = {}

    def take(line: str) -> None:
        if line.startswith(job.RESULT):
            locks.append(job.unpack(line.removeprefix(job.RESULT).strip()))
        elif line.startswith(job.OWN_CODE):
            record = job.unpack(line.removeprefix(job.OWN_CODE).strip())
            observed.add(root, observed.parse(record))
        elif line.startswith(job.LACKS):
            lacking.update(json.loads(line.removeprefix(job.LACKS)))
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
        if lacking:
            raise LibrariesMissing(**lacking)
        if info.status == "FAILED" and not locks and info.message:
            lines = str(info.message).strip().splitlines()
            # A job whose libraries cannot be installed has no log, and uv's reason is long.
            for line in lines[-20:] if "runtime_env" in lines[0] else lines[-1:]:
                say(line)
    submitted_lock_hash = str((info.metadata or {}).get("lock", ""))
    saved = save_lock(root, name, submitted_lock_hash, locks[-1]) if locks else None
    return str(info.status), saved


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
    attempts = {}
    for details in client.list_jobs():
        name = str(details.submission_id)
        number = name.removeprefix(prefix)
        if name.startswith(prefix) and number.isdigit():
            attempts[int(number)] = details
    return attempts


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
        if re.search(r"\b40[13]\b|nauthenticated", reason):
            raise VSRError(_rejected_token(address)) from error
        raise VSRError(
            f"the cluster at {address} does not answer ({reason[:300]}): check that its head node "
            "is running and that the port is forwarded."
        ) from error


def _rejected_token(address: str) -> str:
    return (
        f"the cluster at {address} rejects the token: set RAY_AUTH_MODE=token, and "
        "RAY_AUTH_TOKEN_PATH to a file with the token of its head node, or RAY_AUTH_MODE=disabled "
        "if it has none."
    )
