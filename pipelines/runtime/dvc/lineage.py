"""Tells a running stage its params and inputs, and notices if they change meanwhile.

From these it computes the *run key* (`graph/key.py`), a hash that names the stage's work folder and
its runs in Ray Train and MLflow. An interrupted stage therefore resumes its own work, and never
work that was begun with other settings. A training can also take over other checkpoints: see
`reuse/usable_checkpoints.py`.

DVC hashes a stage's inputs only after the stage has ended, so it would record a changed input as
the one that was used. The stage therefore compares its inputs itself: before it writes its outputs
(`verify`), and as its last step (`verify_outputs`, which deletes them if an input has changed). The
user's code and params may change, because the stage reads a copy of them (`keyed_code.py`).
"""

from __future__ import annotations

import functools
import logging
import os
import shutil
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

import filelock

from pipelines.graph.key import run_key
from pipelines.graph.kind import Unit
from pipelines.graph.registry import kind_of, kind_writing
from pipelines.graph.run import Run, is_fingerprint
from pipelines.own_code import observed
from pipelines.runtime import experiments
from pipelines.runtime.dependencies import fingerprints, our_code
from pipelines.runtime.dependencies.imports import PACKAGES
from pipelines.runtime.shortcuts.dvc_stage import defined_stage
from pipelines.support.errors import VSRError
from pipelines.support.importing import snapshot

if TYPE_CHECKING:
    from dvc.stage import PipelineStage

log = logging.getLogger(__name__)

WORK = Path(".vsr/work")
"""The folder with a work folder for each run key."""
STAGE_FILE = "stage"
"""File in a work folder with the name of its stage."""
_MAX_EDITS = 3
"""Number of edits that an error message lists."""

_begun_definitions: dict[str, PipelineStage] = {}
"""DVC's stage behind each run key of this process. A change of branch may remove it from the files."""


@dataclass(frozen=True)
class Stage:
    """A stage of dvc.yaml that is about to run.

    Args:
        name: the stage's name in DVC, e.g. `degrade@parallax-bi_x4`.
        root: the workspace.
        run_key: identifies this run; see `key.run_key`.
        params: the values that it depends on, by file and key.
        hashes: DVC's hashes of its other dependencies, by path.
        outs: the paths of its outputs.
        work: the folder for unfinished work.
        reusable: whether the run key determines the outputs. It does not for a stage that is
            `always_changed` or has `persist` outputs, which DVC's run cache leaves out too.
        command: its command line.
        is_from_snapshot: whether it runs from a snapshot of the user's code and params, and DVC
            will record it with these.
    """

    name: str
    root: Path
    run_key: str
    params: dict[str, dict[str, object]]
    hashes: dict[str, str]
    outs: tuple[Path, ...]
    work: Path
    reusable: bool = True
    command: str = ""
    is_from_snapshot: bool = False

    @property
    def inputs(self) -> dict[str, str]:
        """DVC's hashes of the stage's input data, without its code, keyed by path."""
        return {path: value for path, value in self.hashes.items() if not _is_code(path)}


def stage(name: str, root: Path) -> Stage:
    """Read a stage's params and dependency hashes through DVC, and compute its run key.

    Args:
        name: the stage's name in DVC, e.g. `degrade@parallax-bi_x4`.
        root: the workspace.

    Raises:
        VSRError: dvc.yaml has no such stage, a dependency is missing, or its code differs from the
            fingerprints.
    """
    identity = as_dvc_sees_it(name, root)
    if edited := _edited_code(identity):
        raise edited_after_fingerprints(name, edited)
    return identity


def edited_after_fingerprints(name: str, edited: list[str]) -> VSRError:
    """The error of a stage whose fingerprints are older than these source files."""
    return VSRError(
        f"{name}: {' and '.join(edited) or 'its code'} changed after the stage "
        f"`{kind_writing('data/code').name}` ran: run `dvc repro` without --single-item, or "
        "`vsr sources` first."
    )


def with_hashes(begun: Stage, hashes: Mapping[str, str]) -> Stage:
    """The stage with other hashes of some dependencies, and with the run key that follows."""
    merged = begun.hashes | dict(hashes)
    key = run_key(begun.name, _as_run(_begun_definitions[begun.name], begun.params, merged))
    return replace(begun, hashes=merged, run_key=key, work=begun.work.with_name(key))


def _edited_code(identity: Stage) -> list[str]:
    """List the stage's source files that were edited after its fingerprints were written."""
    return fingerprints.edited(filter(is_fingerprint, map(Path, identity.hashes)), identity.root)


def as_dvc_sees_it(name: str, root: Path) -> Stage:
    """Like `stage`, but without comparing the fingerprints with the code."""
    from dvc.exceptions import DvcException
    from dvc.stage.exceptions import StageNotFound

    try:
        dvc_stage = _begun_definitions[name] = _definition(name, root)
        params, hashes, key = _identity(name, dvc_stage)
        outs = tuple(Path(str(out.fs_path)) for out in dvc_stage.outs)
    except FileNotFoundError as error:
        raise VSRError(
            f"{name}: {error.filename} is missing: run the stage that makes it, "
            f"e.g. with `dvc repro {name}`."
        ) from error
    except StageNotFound as error:
        raise VSRError(
            f"{name}: dvc.yaml has no such stage: list all stages with `dvc stage list --all`."
        ) from error
    except DvcException as error:
        raise VSRError(
            f"{name}: DVC cannot read the stage ({error}): run `dvc status {name}` for details."
        ) from error
    # DVC deletes an experiment's copy of the workspace, also when it is interrupted.
    outlives = kind_of(name).unit is Unit.TRAINING and experiments.NAME in os.environ
    home = experiments.original(root) if outlives else root
    reusable = not dvc_stage.always_changed and not any(out.persist for out in dvc_stage.outs)
    return Stage(name, root, key, params, hashes, outs, home / WORK / key, reusable, dvc_stage.cmd)


def output_hashes(begun: Stage) -> dict[str, str]:
    """DVC's hash of each output of a stage, by path. DVC remembers them, and hashes no file twice."""
    outs = _begun_definitions[begun.name].outs
    return {str(out.def_path): str(out.get_hash().value) for out in outs}


def run_keys(root: Path) -> tuple[set[str], set[str]]:
    """Return the current run keys of all stages, and the names of the stages that have none.

    A stage has no run key while one of its dependencies is missing.

    Raises:
        VSRError: DVC cannot read the pipeline.
    """
    from dvc.exceptions import DvcException
    from dvc.repo import Repo

    keys, unknown = set(), set()
    try:
        for dvc_stage in Repo(str(root)).index.stages:
            name = str(dvc_stage.name)
            try:
                keys.add(_identity(name, dvc_stage)[2])
            except FileNotFoundError, DvcException:
                unknown.add(name)
    except DvcException as error:
        raise VSRError(
            f"DVC cannot read the pipeline in {root} ({error}): run `dvc dag` for details."
        ) from error
    return keys, unknown


def _identity(
    name: str, dvc_stage: PipelineStage
) -> tuple[dict[str, dict[str, object]], dict[str, str], str]:
    """The params, hashes and run key of a DVC stage."""
    params: dict[str, dict[str, object]] = {}
    hashes: dict[str, str] = {}
    for dependency in dvc_stage.deps:
        path = str(dependency.def_path)
        if hasattr(dependency, "read_params"):
            params[path] = dependency.read_params()
        else:
            hashes[path] = str(dependency.get_hash().value)
    return params, hashes, run_key(name, _as_run(dvc_stage, params, hashes))


def _as_run(
    dvc_stage: PipelineStage, params: Mapping[str, Mapping[str, object]], hashes: Mapping[str, str]
) -> Run:
    outs = {str(out.def_path): "" for out in dvc_stage.outs}
    return Run(str(dvc_stage.cmd), params, hashes, outs)


def start_work(begun: Stage) -> None:
    """Create and lock the work folder of a stage, and record the stage's name in it.

    The lock is held until this process ends. If an earlier, killed run of the stage is still
    cleaning up in the folder, this waits for it.
    """
    path = begun.work / STAGE_FILE
    while True:
        begun.work.mkdir(parents=True, exist_ok=True)
        with suppress(FileNotFoundError):  # the other process removed the folder
            lock = os.open(path, os.O_RDWR | os.O_CREAT)
            if not _try_lock(lock):
                log.info(f"{begun.name}: waiting for its previous process to clean up")
                filelock.lock_descriptor(lock)
            if os.path.samestat(os.fstat(lock), path.stat()):
                os.pwrite(lock, begun.name.encode(), 0)
                _work_locks.append(lock)
                return
            os.close(lock)


@contextmanager
def idle(work: Path) -> Iterator[bool]:
    """Yield True if no other process uses a work folder, and then keep others out during the block."""
    with ExitStack() as stack:
        try:
            file = stack.enter_context((work / STAGE_FILE).open("r+"))
            is_idle = _try_lock(file.fileno())
        except OSError:
            is_idle = True
        yield is_idle


def _try_lock(descriptor: int) -> bool:
    """Lock a work folder's open `STAGE_FILE`, and return False if another process holds it."""
    is_ours = any(os.path.sameopenfile(descriptor, held) for held in _work_locks)
    return is_ours or filelock.lock_descriptor(descriptor, blocking=False)


def _close_work_locks() -> None:
    while _work_locks:
        os.close(_work_locks.pop())


_work_locks: list[int] = []
"""The descriptors of the files that `start_work` has locked in this process."""
# A forked process that outlives its killed stage must not keep the stage's next run waiting.
os.register_at_fork(after_in_child=_close_work_locks)


def is_running(work: Path) -> bool:
    """Whether another process works in a work folder."""
    with idle(work) as is_idle:
        return not is_idle


def stage_of(work: Path) -> str | None:
    """The name of the stage that a work folder belongs to, None if it is not recorded."""
    return (work / STAGE_FILE).read_text() if (work / STAGE_FILE).is_file() else None


def _definition(name: str, root: Path) -> PipelineStage:
    """DVC's stage of that name, as dvc.yaml and params.yaml define it now."""
    files = b"".join((root / file).read_bytes() for file in ("dvc.yaml", "params.yaml"))
    return _load_stage(name, root, files)


@functools.lru_cache(maxsize=1)
def _load_stage(name: str, root: Path, files: bytes) -> PipelineStage:
    """DVC's stage of that name, cached by the contents of dvc.yaml and params.yaml (`files`)."""
    return defined_stage(name, root)


def verify(begun: Stage) -> None:
    """Check that a stage's inputs have not changed since it began. Call this before publishing.

    Raises:
        VSRError: params, code or data were edited; lists the edits and says how to continue.
    """
    outside_snapshot = list(_edits_outside_snapshot(begun)) if begun.is_from_snapshot else []
    if begun.is_from_snapshot and not outside_snapshot:
        return
    with snapshot.suspended():
        edits = list(dict.fromkeys([*_edits(begun), *outside_snapshot]))
    if not edits:
        return
    shown = ", ".join(edits[:_MAX_EDITS]) + (
        f" and {len(edits) - _MAX_EDITS} more" if len(edits) > _MAX_EDITS else ""
    )
    resumable = begun.work.is_dir() and any(
        path.name != STAGE_FILE for path in begun.work.iterdir()
    )
    old = (
        f"resumes the work in {os.path.relpath(begun.work, begun.root)}"
        if resumable
        else "runs with the old inputs"
    )
    raise VSRError(
        f"{begun.name} was edited while it ran, so its outputs are discarded ({shown}): "
        f"undo the edit and `dvc repro {begun.name}` {old}, "
        "or keep it and the same command starts with the new inputs."
    )


def verify_outputs(begun: Stage) -> None:
    """Check a stage's inputs again after publishing, and delete its outputs if they have changed.

    Raises:
        VSRError: params, code or data were edited while the stage ran.
    """
    try:
        verify(begun)
    except VSRError:
        for out in begun.outs:
            if out.is_dir():
                shutil.rmtree(out)
            else:
                out.unlink(missing_ok=True)
        raise


def _edits_outside_snapshot(begun: Stage) -> Iterator[str]:
    """Yield a phrase for each changed input that a snapshot does not hold."""
    for dependency in _begun_definitions[begun.name].deps:
        path = str(dependency.def_path)
        if path not in begun.hashes or is_fingerprint(Path(path)):
            continue
        if not dependency.exists:
            yield f"{path} is missing"
        elif str(dependency.get_hash().value) != begun.hashes[path]:
            yield f"{path} changed"
    for name in our_code.edited():
        yield f"{name} changed"
    for path, file in snapshot.current.files.items() if snapshot.current else ():
        if file.is_unobserved and observed.state_of(path) != file.state:
            yield f"{os.path.relpath(path, begun.root)} changed"


def _edits(begun: Stage) -> Iterator[str]:
    """Yield a phrase for each param, dependency or source file changed since the stage began."""
    try:
        now = as_dvc_sees_it(begun.name, begun.root)
        code = _edited_code(now)
    except VSRError as error:
        yield str(error).rstrip(".")
        return
    yield from param_changes(begun.params, now.params)
    for path in [*begun.hashes, *(path for path in now.hashes if path not in begun.hashes)]:
        if begun.hashes.get(path) != now.hashes.get(path):
            yield f"{path} changed"
    if code:
        yield f"{' and '.join(code)} changed"


def param_changes(before: Mapping[str, object], now: Mapping[str, object]) -> Iterator[str]:
    """Yield a phrase with both values for each param that differs. They are nested by file and key."""
    old, new = _flat(before), _flat(now)
    for key in [*old, *(key for key in new if key not in old)]:
        if (key in old, old.get(key)) != (key in new, new.get(key)):
            was = repr(old[key]) if key in old else "nothing"
            is_now = repr(new[key]) if key in new else "nothing"
            yield f"{key} was {was} and now is {is_now}"


def _flat(params: Mapping[str, object], prefix: str = "") -> dict[str, object]:
    """Flatten params, nested by file and key, into a dict with keys like `params.yaml: a.b`."""
    leaves: dict[str, object] = {}
    for key, value in params.items():
        name = f"{prefix}{key}"
        if isinstance(value, Mapping) and value:
            leaves |= _flat(value, f"{name}." if prefix else f"{name}: ")
        else:
            leaves[name] = value
    return leaves


def _is_code(path: str) -> bool:
    # The `source` of the parallax corpus may be its Python package.
    return is_fingerprint(Path(path)) or path.partition("/")[0] in PACKAGES
