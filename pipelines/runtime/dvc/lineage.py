"""Identity of a stage: its params and the hashes of its dependencies, as DVC sees them.

The run key is a hash of the stage's name, its params and the hashes of its dependencies, data and code. It names the work folder, the
Ray Train run and the MLflow run, so an interrupted stage resumes its own work and never that of another version.

A stage computes its key when it starts and compares it twice: before it publishes its outputs (`verify`), and as its last step
(`verify_outputs`, which removes them again). DVC does not compare: it hashes the dependencies after the command has ended and writes
these hashes to dvc.lock. Two edits stay undetected:

- one between the last comparison and the moment when DVC hashes the file, well under a second later for code and params;
- one that is undone before the stage ends, although workers may have read the file. Hashes are compared, not modification times, because
  a file that was only touched should not cost hours of training.
"""

from __future__ import annotations

import fcntl
import functools
import hashlib
import json
import os
import shutil
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.dependencies.imports import PACKAGES
from pipelines.runtime.shortcuts.dvc_read_cache import cached_params, defined_stage
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from dvc.stage import PipelineStage

VALIDATE_EVERY = "validate_every"
"""The key of a training recipe that is no part of the run key, unless the recipe chooses its weights by validation."""
_STAGE_FILE = "stage"
"""File in a work folder with the name of its stage."""
_MAX_EDITS = 3
"""Number of edits that an error message lists."""


@dataclass(frozen=True)
class Stage:
    """A stage of dvc.yaml that is about to run.

    Args:
        name: in DVC, e.g. `degrade@parallax-bi_x4`.
        root: the workspace.
        run_key: see above.
        params: the values that it depends on, by file and key.
        hashes: DVC's hashes of its other dependencies, by path.
        outs: the paths of its outputs.
        work: the folder for unfinished work.
    """

    name: str
    root: Path
    run_key: str
    params: dict[str, dict[str, object]]
    hashes: dict[str, str]
    outs: tuple[Path, ...]
    work: Path

    @property
    def inputs(self) -> dict[str, str]:
        """DVC's hashes of its input data, by path."""
        return {path: value for path, value in self.hashes.items() if not _is_code(path)}


def stage(name: str, root: Path) -> Stage:
    """Compute the identity of a stage.

    Args:
        name: in DVC, e.g. `degrade@parallax-bi_x4`.
        root: the workspace.

    Raises:
        VSRError: dvc.yaml has no such stage, a dependency is missing, or its code differs from the fingerprints.
    """
    found = _as_dvc_sees_it(name, root)
    if edited := _edited_code(found):
        raise VSRError(
            f"{name}: {' and '.join(edited)} changed after the stage `{fingerprints.STAGE}` ran: run `dvc repro` without --single-item, "
            "or `vsr sources` first."
        )
    return found


def _edited_code(found: Stage) -> list[str]:
    return fingerprints.edited(
        filter(fingerprints.is_fingerprint, map(Path, found.hashes)), found.root
    )


@cached_params()
def _as_dvc_sees_it(name: str, root: Path) -> Stage:
    from dvc.exceptions import DvcException
    from dvc.stage.exceptions import StageNotFound

    try:
        found = _defined(
            name, root, b"".join((root / file).read_bytes() for file in ("dvc.yaml", "params.yaml"))
        )
        params, hashes, key = _identity(name, found)
        outs = tuple(Path(str(out.fs_path)) for out in found.outs)
    except FileNotFoundError as error:
        raise VSRError(
            f"{name}: {error.filename} is missing: run the stage that makes it, e.g. with `dvc repro {name}`."
        ) from error
    except StageNotFound as error:
        raise VSRError(
            f"{name}: dvc.yaml has no such stage: list all stages with `dvc stage list --all`."
        ) from error
    except DvcException as error:
        raise VSRError(
            f"{name}: DVC cannot read the stage ({error}): run `dvc status {name}` for details."
        ) from error
    return Stage(name, root, key, params, hashes, outs, root / ".vsr" / "work" / key)


@cached_params()
def run_keys(root: Path) -> tuple[set[str], set[str]]:
    """The current run keys of all stages, and the names of the stages without one because a dependency is missing.

    Raises:
        VSRError: DVC cannot read the pipeline.
    """
    from dvc.exceptions import DvcException
    from dvc.repo import Repo

    keys, unknown = set(), set()
    try:
        for found in Repo(str(root)).index.stages:
            name = str(found.name)
            try:
                keys.add(_identity(name, found)[2])
            except (FileNotFoundError, DvcException):
                unknown.add(name)
    except DvcException as error:
        raise VSRError(
            f"DVC cannot read the pipeline in {root} ({error}): run `dvc dag` for details."
        ) from error
    return keys, unknown


def _identity(
    name: str, found: PipelineStage
) -> tuple[dict[str, dict[str, object]], dict[str, str], str]:
    """The params, hashes and run key of a DVC stage."""
    params: dict[str, dict[str, object]] = {}
    hashes: dict[str, str] = {}
    for dependency in found.deps:
        path = str(dependency.def_path)
        if hasattr(dependency, "read_params"):
            params[path] = dependency.read_params()
        else:
            hashes[path] = str(dependency.get_hash().value)
    return params, hashes, run_key(name, _effective(params), hashes)


def run_key(name: str, params: object, hashes: Mapping[str, str]) -> str:
    """The hash of a stage's name, its params and the hashes of its dependencies."""
    identity = json.dumps(
        {"stage": name, "params": params, "hashes": hashes}, sort_keys=True, default=str
    )
    return hashlib.sha256(identity.encode()).hexdigest()[:16]


def _effective(params: object) -> object:
    """Params without the `validate_every` of recipes in which the validation decides nothing."""
    if not isinstance(params, Mapping):
        return params
    decides = params.get("keep") == "best" or params.get("patience") is not None
    return {
        key: _effective(value) for key, value in params.items() if decides or key != VALIDATE_EVERY
    }


def start_work(begun: Stage) -> None:
    """Create the work folder of a stage, with the name of the stage in it.

    This process locks the folder until it ends. A stage whose command was killed may still clean up there, so wait for it.
    """
    path = begun.work / _STAGE_FILE
    if begun.name.startswith(("train@", "start@")) and not path.exists():
        with suppress(OSError):  # parallel stages remove their folders
            if any(stage_of(other) == begun.name for other in begun.work.parent.iterdir()):
                print(
                    f"{begun.name}: its inputs changed since it was interrupted, so it starts at step 0; undo the edit to resume",
                    flush=True,
                )
    while True:
        begun.work.mkdir(parents=True, exist_ok=True)
        with suppress(FileNotFoundError):  # the other process removed the folder
            lock = os.open(path, os.O_RDWR | os.O_CREAT)
            # This kind of lock is lost if the process opens and closes the file again.
            try:
                fcntl.lockf(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                print(f"{begun.name}: waiting for its previous process to clean up", flush=True)
                fcntl.lockf(lock, fcntl.LOCK_EX)
            if os.path.samestat(os.fstat(lock), path.stat()):
                os.pwrite(lock, begun.name.encode(), 0)
                return
            os.close(lock)


def stage_of(work: Path) -> str | None:
    """The name of the stage that a work folder belongs to, None if it is not recorded."""
    return (work / _STAGE_FILE).read_text() if (work / _STAGE_FILE).is_file() else None


@functools.lru_cache(maxsize=1)
def _defined(name: str, root: Path, files: bytes) -> PipelineStage:
    """DVC's stage of that name, cached by the contents of dvc.yaml and params.yaml (`files`)."""
    return defined_stage(name, root)


def verify(begun: Stage) -> None:
    """Check that the inputs of a stage have not changed since it began; call this before its outputs are published.

    Raises:
        VSRError: params, code or data were edited; lists the edits and says how to continue.
    """
    edits = list(_edits(begun))
    if not edits:
        return
    shown = ", ".join(edits[:_MAX_EDITS]) + (
        f" and {len(edits) - _MAX_EDITS} more" if len(edits) > _MAX_EDITS else ""
    )
    resumable = begun.work.is_dir() and any(
        path.name != _STAGE_FILE for path in begun.work.iterdir()
    )
    old = (
        f"resumes the work in {begun.work.relative_to(begun.root)}"
        if resumable
        else "runs with the old inputs"
    )
    raise VSRError(
        f"{begun.name} was edited while it ran, so its outputs are discarded ({shown}): undo the edit and "
        f"`dvc repro {begun.name}` {old}, or keep it and the same command starts with the new inputs."
    )


def verify_outputs(begun: Stage) -> None:
    """`verify` after the outputs were published: removes them if it fails.

    Raises:
        VSRError: as `verify`.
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


def edited_since(begun: Stage, moment: float) -> list[str]:
    """The fingerprints of a stage that changed after `moment`, in seconds since the epoch: it may have imported the code before."""
    paths = filter(fingerprints.is_fingerprint, map(Path, begun.hashes))
    return sorted(str(path) for path in paths if (begun.root / path).stat().st_mtime > moment)


def _edits(begun: Stage) -> Iterator[str]:
    """One phrase for each change since the stage began."""
    try:
        now = _as_dvc_sees_it(begun.name, begun.root)
        code = _edited_code(now)
    except VSRError as error:
        yield str(error).rstrip(".")
        return
    old, new = _flat(begun.params), _flat(now.params)
    for key in [*old, *(key for key in new if key not in old)]:
        if old.get(key) != new.get(key):
            was, is_now = (
                repr(values[key]) if key in values else "nothing" for values in (old, new)
            )
            yield f"{key} was {was} and now is {is_now}"
    for path in [*begun.hashes, *(path for path in now.hashes if path not in begun.hashes)]:
        if begun.hashes.get(path) != now.hashes.get(path):
            yield f"{path} changed"
    if code:
        yield f"{' and '.join(code)} changed"


def _flat(params: Mapping[str, object], prefix: str = "") -> dict[str, object]:
    """The leaves of nested params, by `file: key.key`."""
    leaves: dict[str, object] = {}
    for key, value in params.items():
        name = f"{prefix}{key}"
        if isinstance(value, Mapping) and value:
            leaves |= _flat(value, f"{name}." if prefix else f"{name}: ")
        else:
            leaves[name] = value
    return leaves


def _is_code(path: str) -> bool:
    return (
        fingerprints.is_fingerprint(Path(path)) or path.partition("/")[0] in PACKAGES
    )  # the `source` of parallax may be its package
