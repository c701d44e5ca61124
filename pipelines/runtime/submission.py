"""Collects what `vsr submit` sends to a cluster.

A submission has a *key*: a hash of the commit, its branch, the uncommitted edits, the targets and
the DVC remote. A workspace that is not a checkout also sends the installed code, which then enters
the key.

The job gets the commit without its history, a diff, and settings without secrets. The diff has the
edits of tracked files, and the untracked files that the job needs (`storage/sent_files.py`).
S3 keys and passwords must be in the environment of the cluster, because Ray stores the arguments of
a job and shows them to everyone who may list jobs.
"""

from __future__ import annotations

import glob
import hashlib
import json
import logging
import os
import platform
import re
import shutil
import subprocess
import sys
import tempfile
import zipfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from importlib import metadata
from pathlib import Path

from pipelines import params
from pipelines.graph.study import checksum_file
from pipelines.own_code import observed
from pipelines.params import yaml_files
from pipelines.params.inheritance import DEFAULTS
from pipelines.runtime import branches, credentials, job
from pipelines.runtime.dependencies import named_files
from pipelines.runtime.dependencies.imports import PACKAGES
from pipelines.runtime.dvc import lockfile
from pipelines.runtime.storage import package, sent_files
from pipelines.support import checkout, settings
from pipelines.support.errors import VSRError

log = logging.getLogger(__name__)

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
    "VSR_STALL_SECONDS",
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


_OF_THE_STUDY = (
    *map(str, (checkout.PROJECT, checkout.CELLS, lockfile.LOCK, observed.FILE)),
    *map(str, (DEFAULTS, *params.FILES.values())),
    "splits/*.json",
    *(f"{checkout.VOTES}/**/*.{suffix}" for suffix in ("csv", "json", "zip")),
)
"""Patterns of the files that the pipeline itself reads. They are sent even if they are untracked."""

_SECRET_OPTION = re.compile(
    r"^\s*(?!ask_)(secret_access_key|\w*(?:secret|password|passphrase|token|account_key|connection_string))\s*=",
    re.MULTILINE,
)
"""Finds the options of DVC's remotes that hold a secret."""


@dataclass(frozen=True)
class Submission:
    """Everything that a remote job needs to run.

    Args:
        root: the local repository.
        commit: the commit to check out.
        diff: uncommitted edits of tracked files, and the untracked files that the job needs.
        files: the paths that the diff changes.
        untracked: those of them that the commit lacks.
        edited: short hash of the edits, empty if there are none. It ignores the lock files,
            which the diff may contain.
        targets, jobs, trial: as for `vsr repro`.
        remote: options of the DVC remote, as in `dvc config`.
        variables: environment variables of the job.
        code: the files of the installed packages by relative path; empty for a checkout, whose
            commit contains them.
        footage: the checksums of the corpora that were ingested here.
        branch: the git branch, whose aliases and runs the job updates in MLflow.
    """

    root: Path
    commit: str
    diff: bytes
    files: tuple[str, ...]
    untracked: tuple[str, ...]
    edited: str
    targets: tuple[str, ...]
    jobs: int | None
    remote: Mapping[str, str]
    variables: Mapping[str, str] = field(default_factory=dict)
    code: Mapping[str, bytes] = field(default_factory=dict, repr=False)
    footage: tuple[str, ...] = ()
    trial: bool = False
    branch: branches.Branch | None = None

    @property
    def environment(self) -> dict[str, str]:
        """All environment variables that the job gets: `variables`, and the branch."""
        of_branch = {settings.BRANCH.name: self.branch.to_json()} if self.branch else {}
        return {**self.variables, **of_branch}

    @property
    def key(self) -> str:
        """An identifier of the work, by which a repeated `vsr submit` finds the earlier job.

        It does not depend on the number of parallel stages or workers.
        """
        code = [(name, hashlib.sha256(content).hexdigest()) for name, content in self.code.items()]
        identity = json.dumps(
            [
                self.commit,
                self.branch.name if self.branch else None,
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


def submission(
    root: Path,
    targets: Sequence[str],
    jobs: int | None,
    environment: Mapping[str, str] = os.environ,
) -> Submission:
    """Build the submission for the current state of a repository, including uncommitted edits.

    `targets` and `jobs` are the arguments of the job's `vsr repro`. Of the `environment`, only the
    variables in `FORWARDED` are sent.

    Raises:
        VSRError: the repository has no commit or no default DVC remote, an address or DVC's shared
            settings contain a password, or the code reads a hidden file that `files` does not name.
    """
    variables = {name: environment[name] for name in FORWARDED if environment.get(name)}
    for name, value in variables.items():
        if "@" in value:
            raise VSRError(
                f"{name} contains a password, which would be visible in the list of jobs: set it "
                "in the environment of the cluster."
            )
    commit = _git(root, "rev-parse", "HEAD").decode().strip()
    for file in (root / "params.yaml", *(root / file for file in params.FILES.values())):
        credentials.refuse_in(yaml_files.read(file) if file.is_file() else {})
    diff, diff_without_lock, files, untracked = _edits(root)
    edited = hashlib.sha256(diff_without_lock).hexdigest()[:8] if diff_without_lock else ""
    checksums = sorted(root.glob(checksum_file("*").as_posix()))
    return Submission(
        root,
        commit,
        diff,
        files,
        untracked,
        edited,
        tuple(targets),
        jobs,
        _remote(root),
        variables,
        package.files() if checkout.runs_installed_code(root) else {},
        tuple(file.read_text() for file in checksums),
        branch=branches.current(root),
    )


def not_forwarded(environment: Mapping[str, str] = os.environ) -> list[str]:
    """The names of the secret variables that are set in `environment` but are not sent to jobs."""
    return [name for name in SECRETS if environment.get(name)]


@contextmanager
def pack(wanted: Submission) -> Iterator[Path]:
    """Yield a temporary folder with all files of the job."""
    # With the shipped weights the package is large enough for Ray to advise leaving out the code.
    logging.getLogger("ray._private.runtime_env.packaging").setLevel(logging.ERROR)
    with tempfile.TemporaryDirectory(prefix="vsr-submit-") as folder:
        sent = Path(folder)
        objects = _git(wanted.root, "rev-list", "--objects", "--no-walk", wanted.commit)
        packed = _git(wanted.root, "pack-objects", "--quiet", "--stdout", stdin=objects)
        (sent / job.COMMIT).write_bytes(packed)
        if wanted.diff:
            (sent / "changes.diff").write_bytes(wanted.diff)
        if wanted.code:
            with zipfile.ZipFile(sent / job.CODE, "w", zipfile.ZIP_DEFLATED) as archive:
                for name, content in wanted.code.items():
                    archive.writestr(name, content)
        spec: dict[str, object] = {
            "key": wanted.key,
            "commit": wanted.commit,
            "targets": wanted.targets,
            "jobs": wanted.jobs,
            "trial": wanted.trial,
            "python": package.python_versions(),
            "requirements": [str(each) for each in package.requirements()],
            "submitter": {"Python": platform.python_version(), "Ray": metadata.version("ray")},
        }
        (sent / "job.json").write_text(
            json.dumps({**spec, "remote": dict(wanted.remote)}, indent=1)
        )
        shutil.copyfile(job.__file__, sent / "job.py")
        yield sent


def _edits(root: Path) -> tuple[bytes, bytes, tuple[str, ...], tuple[str, ...]]:
    """Return the uncommitted diff, that diff without the lock files, its paths, and its new paths.

    A temporary index is used, so the repository's own index is not touched.
    """
    with tempfile.TemporaryDirectory(prefix="vsr-index-") as folder:
        git = partial(_git, root, index=Path(folder) / "index")
        git("read-tree", "HEAD")
        git("add", "--update")
        tracked = _paths(git("ls-files", "-z"))
        untracked = _paths(git("ls-files", "-z", "--others", "--exclude-standard"))
        new = sorted(_choose_untracked(root, tracked, untracked))
        git("update-index", "--add", "-z", "--stdin", stdin=b"".join(bytes(p) + b"\0" for p in new))
        diff = ("diff", "--cached", "--binary", "--no-color", "--no-ext-diff", "HEAD", "--", ".")
        changed = _paths(git("diff", "--cached", "--name-only", "-z", "HEAD"))
        return (
            git(*diff),
            git(*diff, ":(exclude)dvc.lock", ":(exclude)own-code.lock"),
            tuple(sorted(map(str, changed))),
            tuple(map(str, new)),
        )


def _choose_untracked(root: Path, tracked: set[Path], untracked: set[Path]) -> set[Path]:
    """Choose the files that the job needs among the `untracked` ones, which git does not ignore.

    Raises:
        VSRError: the code reads a hidden file that `files` does not name, or it lies in a git
            repository of its own.
    """
    needed = sent_files.needed(root)
    if hidden := sorted(needed.withheld & untracked):
        raise VSRError(
            f"your code reads {hidden[0]}, and a hidden file may hold secrets: list it under `files` "
            "to send it, or add it to .gitignore to keep it here."
        )
    chosen = set(needed.files)
    for pattern in _OF_THE_STUDY:
        chosen.update(map(Path, glob.glob(pattern, root_dir=root, recursive=True)))
    if not checkout.runs_installed_code(root):
        in_packages = (path for path in untracked if path.parts[0] in PACKAGES)
        chosen.update(filter(sent_files.is_code, in_packages))
    chosen &= untracked
    sent = tracked | chosen
    for path in sorted((needed.files | needed.withheld) - sent):
        _explain_unsent(root, path)
    for path in named_files.find(root):
        if not any(each.is_relative_to(path) for each in sent | needed.files | needed.withheld):
            log.warning(
                "note: %s is not sent, although your code has its name: if the job needs it, list "
                "it under `files`.",
                path,
            )
    return chosen


def _explain_unsent(root: Path, path: Path) -> None:
    """Warn of a file that the code reads and git cannot send; raise if it is a network's code."""
    for folder in path.parents[:-1]:
        if (root / folder / ".git").exists() and folder.is_relative_to(checkout.NETWORKS):
            raise VSRError(
                f"{folder} is a git repository, whose files would not be sent: move {folder}/.git away."
            )
    log.warning(
        "warning: your code names %s, which is not sent, because git ignores it or it is in another "
        "repository: if the job needs it, add it with `git add --force` and commit it.",
        path,
    )


def _paths(listing: bytes) -> set[Path]:
    """The paths in the output of a git command with `-z`."""
    return {Path(name) for name in os.fsdecode(listing).split("\0") if name}


def _remote(root: Path) -> dict[str, str]:
    """The options of the default DVC remote, without secrets.

    Raises:
        VSRError: there is no default remote, or its address or the settings that git tracks contain
            a password.
    """
    if secret := _SECRET_OPTION.search((root / ".dvc" / "config").read_text(encoding="utf-8")):
        raise VSRError(
            f".dvc/config, which is sent with the commit, has the secret `{secret[1]}`: move that "
            "line to .dvc/config.local, as `dvc remote modify --local` writes it."
        )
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


def _git(root: Path, *words: str, stdin: bytes = b"", index: Path | None = None) -> bytes:
    environment = os.environ | ({"GIT_INDEX_FILE": str(index)} if index else {})
    try:
        result = subprocess.run(
            ["git", *words], cwd=root, input=stdin, capture_output=True, env=environment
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
