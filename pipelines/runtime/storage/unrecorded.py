"""Saves a finished stage from running again if DVC is stopped before it records the outputs.

After a stage has ended, DVC puts its outputs into the cache and writes dvc.lock. If a full disk or
a signal stops DVC there, the next `dvc repro` deletes the outputs and runs the stage again. To
prevent that loss, the stage's work folder is kept until DVC has finished:

1. `keep` writes the hashes of the outputs into the work folder. That file is the *receipt*.
2. `settle` runs before and after DVC. It deletes a work folder if dvc.lock has its outputs, and
   otherwise makes hard links to them in it.
3. If DVC runs the stage again, `restore` puts the outputs back, and nothing is computed.

`keep` makes no links itself, because DVC replaces an output that has a second link: by a fresh
copy, or by a link to its cache, which would then share any damage.

If a run of `dvc repro --force` was not recorded, the user must repeat it with `--force`. It is then
only recorded, whereas DVC would otherwise go back to the result before it.
"""

from __future__ import annotations

import json
import logging
import os
import re
import shutil
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from uuid import uuid4

from pipelines.graph.kind import Unit
from pipelines.graph.registry import kind_of
from pipelines.graph.run import hashes
from pipelines.runtime import experiments
from pipelines.runtime.dvc import lineage, lockfile
from pipelines.runtime.dvc.lineage import Stage
from pipelines.runtime.repository import repository
from pipelines.runtime.storage.cache import Cache
from pipelines.support import settings
from pipelines.support.disk import atomic

log = logging.getLogger(__name__)

_RECEIPT = "ended.json"
_OUTPUTS = "outputs"
"""The subfolder of a work folder with the links, at the outputs' paths in the workspace."""


@dataclass(frozen=True)
class _Receipt:
    """What dvc.lock will say about a stage that has ended.

    Args:
        stage: the stage's name.
        params: its params by file and key, as JSON text.
        deps: the MD5 of each dependency, by path.
        outs: the MD5 of each output, by path.
        forced: whether it ran under `dvc repro --force`.
        in_copy: whether it ran in the temporary copy of a DVC experiment, which has its own
            dvc.lock.
    """

    stage: str
    params: str
    deps: dict[str, str]
    outs: dict[str, str]
    forced: bool
    in_copy: bool


def keep(stage: Stage) -> None:
    """Write the receipt of a finished stage, and delete the work that its outputs replace.

    A training keeps its checkpoints. It can write its network again from them, even if the output
    is deleted before `settle` sees it.
    """
    receipt = _Receipt(
        stage=stage.name,
        params=_as_text(stage.params),
        deps=stage.hashes,
        outs=lineage.output_hashes(stage),
        forced=settings.FORCED.get(),
        in_copy=experiments.is_copy(stage.root),
    )
    atomic.write(stage.work / _RECEIPT, json.dumps(asdict(receipt)).encode())
    if kind_of(stage.name).unit is not Unit.TRAINING:
        _empty(stage.work, but=(lineage.STAGE_FILE, _RECEIPT, _OUTPUTS))


def restore(stage: Stage) -> bool:
    """Put back the outputs of an earlier run that DVC failed to record; False if there are none.

    `--force` discards them, unless that run was forced too: repeating a failed command resumes it.
    """
    receipt = _read_receipt(stage.work)
    if receipt is None:
        return False
    is_overruled = settings.FORCED.get() and not receipt.forced
    if is_overruled or _is_recorded(stage.root, receipt):
        _empty(stage.work, but=(lineage.STAGE_FILE, _RECEIPT))
    elif (stage.work / _OUTPUTS).is_dir():
        for path in receipt.outs:
            _remove(stage.root / path)
            _link(stage.work / _OUTPUTS / path, stage.root / path)
        if lineage.output_hashes(stage) == receipt.outs:
            return True
        log.warning("%s: the outputs of its last run were changed, and are made again.", stage.name)
        for path in receipt.outs:
            _remove(stage.root / path)
        _remove(stage.work / _OUTPUTS)
    _remove(stage.work / _RECEIPT)
    return False


def settle(root: Path, stage: str | None = None) -> None:
    """Delete the work folders whose outputs DVC has recorded, and secure the outputs of the others.

    Call it before DVC runs stages, which deletes their outputs, and afterwards.

    Args:
        stage: the name of the only stage to look at; by default all.
    """
    free_recorded(root, stage)
    for work, receipt in _ended(root, stage):
        with suppress(OSError), lineage.idle(work) as is_idle:  # the outputs may be gone
            if is_idle:
                _remove_empty_runs(root)
                if not receipt.in_copy:
                    _link_outputs(root, work, receipt)


def free_recorded(root: Path, stage: str | None = None) -> None:
    """Delete the work folders whose outputs DVC has recorded: all, or those of one `stage`."""
    for work, _ in _ended(root, stage):
        # After a failure the folder stays as it is, and the next call tries again.
        with suppress(OSError), lineage.idle(work) as is_idle:
            receipt = _read_receipt(work)  # the stage may have started again meanwhile
            if is_idle and receipt and _is_recorded(root, receipt):
                _drop_second_copies(root, receipt)
                _empty(work, but=(lineage.STAGE_FILE, _RECEIPT))  # a kill here leaves the receipt
                shutil.rmtree(work)


def announce(root: Path, since: float) -> None:
    """After `settle`, name the stages that ended after the Unix time `since` and are not recorded."""
    for work, receipt in _ended(root):
        with suppress(OSError), lineage.idle(work) as is_idle:
            if is_idle and (work / _RECEIPT).stat().st_mtime >= since:
                log.warning(
                    "%s has finished, but DVC has not recorded it. Its outputs are kept, and the "
                    "same command will only record them.",
                    receipt.stage,
                )


def awaits_recording(root: Path, run_key: str) -> bool:
    """Whether a run has already ended, so that running its stage computes nothing."""
    receipt = _read_receipt(root / lineage.WORK / run_key)
    return receipt is not None and not _is_recorded(root, receipt)


def ended_with(work: Path) -> dict[str, str] | None:
    """The MD5 of each output of the run of a work folder, by path; None if it has not ended."""
    receipt = _read_receipt(work)
    return receipt.outs if receipt else None


def _ended(root: Path, stage: str | None = None) -> Iterator[tuple[Path, _Receipt]]:
    """Yield each work folder that has a receipt, with the receipt: all, or those of one `stage`."""
    for file in sorted((root / lineage.WORK).glob(f"*/{_RECEIPT}")):
        receipt = _read_receipt(file.parent)
        if receipt and stage in (None, receipt.stage):
            yield file.parent, receipt


def _read_receipt(work: Path) -> _Receipt | None:
    try:
        return _Receipt(**json.loads((work / _RECEIPT).read_bytes()))
    except OSError, ValueError, TypeError:
        return None


def _is_recorded(root: Path, receipt: _Receipt) -> bool:
    """Whether dvc.lock has the run of a receipt, and DVC's cache has every file of its outputs."""
    # An experiment's dvc.lock is gone with its copy. DVC finds such a run in its run cache, which
    # it writes before it stores the files.
    if not receipt.in_copy:
        entry = _locked_entry(root, receipt.stage)
        if (
            _as_text(entry.get("params", {})) != receipt.params
            or hashes(entry, "deps") != receipt.deps
            or hashes(entry, "outs") != receipt.outs
        ):
            return False
    cache = Cache(repository(root), pull=False)
    for md5 in receipt.outs.values():
        files = cache.files(Path(), md5)
        if files is None or not all(cache.path(each).is_file() for each in files.values()):
            return False
    return True


def _drop_second_copies(root: Path, receipt: _Receipt) -> None:
    """Keep the recorded outputs of a stage on the disk once, if the cache uses hard links."""
    cache = Cache(repository(root), pull=False)
    if receipt.in_copy or not cache.prefers_hard_links:
        return
    for path, output_md5 in receipt.outs.items():
        for file, md5 in (cache.files(root / path, output_md5) or {}).items():
            with suppress(OSError):  # the copy stays, which costs only space
                cache.drop_second_copy(file, md5)


def _locked_entry(root: Path, stage: str) -> lockfile.Entry:
    """One stage's entry in dvc.lock; empty if it has none, or if the file is damaged."""
    from dvc.exceptions import DvcException

    with suppress(FileNotFoundError, DvcException, KeyError, TypeError):
        text = (root / lockfile.LOCK).read_text(errors="replace")
        if stage not in text:
            return {}
        # Parsing the whole file can take seconds. An entry is the line with the stage's name, and
        # the lines below it that are indented further.
        if found := re.search(rf"^  {re.escape(stage)}:\n(   .*\n)+", text, re.MULTILINE):
            with suppress(DvcException):  # it uses a YAML alias that another entry defines
                return lockfile.parse(f"stages:\n{found[0]}")[stage]
        return lockfile.parse(text)[stage]
    return {}


def _remove_empty_runs(root: Path) -> None:
    """Delete the folders of DVC's run cache that got no entry. DVC crashes when it reads one."""
    runs = Path(repository(root).stage_cache.cache_dir)
    for folder in runs.glob("*/*"):
        with suppress(OSError):  # it is not empty
            folder.rmdir()


def _as_text(params: object) -> str:
    return json.dumps(params, sort_keys=True, default=str)


def _link_outputs(root: Path, work: Path, receipt: _Receipt) -> None:
    """Link all outputs into a work folder, unless it has them already."""
    if (work / _OUTPUTS).is_dir():
        return
    draft = work / f".{uuid4().hex}"
    try:
        for path in receipt.outs:
            _link(root / path, draft / path)
        draft.rename(work / _OUTPUTS)
    finally:
        _remove(draft)


def _link(source: Path, target: Path) -> None:
    """Give a file, or each file of a folder, a second name. Where that is impossible, copy it."""
    target.parent.mkdir(parents=True, exist_ok=True)
    if source.is_dir():
        target.mkdir(exist_ok=True)
        for child in source.iterdir():
            _link(child, target / child.name)
        return
    try:
        os.link(source.resolve(), target)
    except OSError:  # on another file system, or on one without hard links
        shutil.copy2(source, target)


def _empty(folder: Path, but: tuple[str, ...]) -> None:
    """Delete everything in a folder, except the entries with the names in `but`."""
    for path in folder.iterdir():
        if path.name not in but:
            _remove(path)


def _remove(path: Path) -> None:
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path, ignore_errors=True)
    else:
        path.unlink(missing_ok=True)
