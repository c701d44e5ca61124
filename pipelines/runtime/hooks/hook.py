"""Prepares a workspace when a `dvc` command starts in it, before DVC has read any file."""

from __future__ import annotations

import atexit
import os
import re
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from pipelines import params
from pipelines.graph.kind import Unit
from pipelines.graph.registry import kind_of
from pipelines.runtime import shortcuts
from pipelines.runtime.dvc import cells_file, dvc_lock, sources
from pipelines.runtime.hooks import report_state
from pipelines.runtime.ray import job_folder
from pipelines.runtime.shortcuts import dvc_verify
from pipelines.runtime.storage import remote_config
from pipelines.support import checkout, settings
from pipelines.support.errors import VSRError

_FORCE = re.compile(r"--force(-downstream)?|--no-run-cache|-[ipPRsqv]*f[ipPRsqv]*")
"""The options of `dvc repro` that ask for work to be done again."""
_SKIP_STAGES = {"-s", "-sf", "-fs", "--single-item", "--downstream"}
"""The options of `dvc repro` that leave out the stages before a target."""
_CHANGE_OUTPUTS = {"repro", "exp", "experiments", "commit", "checkout", "pull"}
"""The commands of DVC that delete or record the outputs of stages."""


def prepare(root: Path, words: Sequence[str]) -> None:
    """Update the generated files before DVC runs the command line `words`.

    cells.json is always refreshed. The checksums of footage are too, if the command needs them but
    does not run the stage `source`, as with `dvc status`.

    Errors are left to the stages `code` and `source`, which meet them again, so that commands such
    as `dvc checkout` still work with an invalid params.yaml.
    """
    if not cells_file.is_used(root):
        return
    given = set(words)
    runs = bool(given & {"repro", "run"})
    if runs and any(map(_FORCE.fullmatch, words)):
        os.environ[settings.FORCED.name] = "1"
    with suppress(VSRError, OSError):
        if runs and "--dry" not in given:
            report_state.refresh(root)
        loaded = params.load(root / "params.yaml")
        cells_file.refresh(root, loaded, words if runs else ())
        if runs and root.resolve() == checkout.CODE:
            # Here the stage `code` runs only after an edit in the folders that it depends on.
            from pipelines.runtime import keyed_code

            keyed_code.refresh_reads(root)
            if not given & _SKIP_STAGES:
                keyed_code.refresh_users_files(root)
        ingests = any(kind_of(word.rpartition(":")[2]).unit is Unit.FOOTAGE for word in words)
        skips = ingests and given & _SKIP_STAGES
        if skips or given & {"status", "commit", "--dry"}:
            sources.record(root, loaded, loaded.corpora)
        if given & {"metrics", "plots"}:  # they show the files of the last report
            from pipelines.runtime.reuse import freshness

            freshness.current_results(root, loaded)


def guard_results(root: Path, words: Sequence[str]) -> None:
    """Protect finished outputs that DVC has not recorded yet from the command line `words`.

    DVC would delete them before it reruns their stage; see `storage/unrecorded.py`. Errors are left
    to DVC, which meets them again. In a folder that Ray will delete, no stage may run at all.
    """
    if not _CHANGE_OUTPUTS.intersection(words) or {"-h", "--help", "--dry"}.intersection(words):
        return
    if {"repro", "run"}.intersection(words):
        with _exiting_on_error():
            job_folder.refuse_plain_dvc(root)
    if "repro" in words:
        with suppress(VSRError):  # the stages report a wrong setting
            if shortcuts.enabled("dvc"):
                from pipelines.runtime.shortcuts import dvc_command

                dvc_command.write_atomically()
    _settle(root)
    atexit.register(_settle, root, began=time.time())
    _guard_user_files(root, words)


def _guard_user_files(root: Path, words: Sequence[str]) -> None:
    """Keep the command line `words` from deleting a user's file in the output of a stage."""
    from dvc.exceptions import DvcException

    from pipelines.runtime.storage import user_files

    user_files.guard_dvc()
    given = set(words)
    in_copy = given & {"--queue", "--temp", "--run-all"}
    if given & {"exp", "experiments"} and given & {"run", "apply"} and not in_copy:
        with _exiting_on_error(), suppress(DvcException):  # these begin with `dvc checkout --force`
            user_files.check_all(root)


@contextmanager
def _exiting_on_error() -> Iterator[None]:
    try:
        yield
    except VSRError as error:
        print(f"error: {error}", file=sys.stderr, flush=True)
        os._exit(1)  # Python would call `SystemExit` a fatal error of its start


def _settle(root: Path, began: float | None = None) -> None:
    """Secure the outputs that DVC has not recorded, and delete the work folders of the others.

    At the end of a command, pass the Unix time at which it `began`. The user is then told which of
    its stages were not recorded.
    """
    from dvc.exceptions import DvcException

    from pipelines.runtime.storage import integrity, unrecorded

    with suppress(DvcException, VSRError, OSError):
        dvc_lock.repair(root)
        unrecorded.settle(root)
        if began is None:
            integrity.discard_edited_links(root)
        else:
            unrecorded.announce(root, began)


def guard_transfers(root: Path, words: Sequence[str]) -> None:
    """Keep the command line `words` from downloading or uploading a damaged file.

    Errors of the stages and of the remote are left to DVC, which meets them again.
    """
    if not {"pull", "fetch", "--pull", "push"}.intersection(words) or {"-h", "--help"} & {*words}:
        return
    from pipelines.runtime.storage import remote

    if "push" not in words:
        global_remotes = remote_config.require_verification(root)
        if global_remotes and shortcuts.is_known("dvc"):
            dvc_verify.install(global_remotes)
    elif not {"exp", "experiments"}.intersection(words):
        with suppress(VSRError):
            remote.check_push(root, words[words.index("push") + 1 :])
