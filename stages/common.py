"""Code that all stages share: command line, error handling, run key and paths."""

from __future__ import annotations

import argparse
import gc
import logging
import os
import shutil
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

from pipelines import params
from pipelines.graph.kind import Entry, Located, StageKind
from pipelines.graph.study import Study
from pipelines.own_code import observed
from pipelines.runtime import credentials, keyed_code, resources
from pipelines.runtime.dependencies import our_code, snapshots
from pipelines.runtime.dvc import cells_file, lineage
from pipelines.runtime.hooks import hook
from pipelines.runtime.shortcuts import fork_server
from pipelines.runtime.storage import integrity, unrecorded, user_files
from pipelines.support import checkout
from pipelines.support.console import logs, status
from pipelines.support.console.exits import translate_errors
from pipelines.support.errors import VSRError
from pipelines.support.importing import snapshot
from pipelines.support.machine.cpu import freeze_objects
from stages import STARTED

log = logging.getLogger(__name__)

ROOT = params.ROOT

_params_at_start: dict[str, snapshot.File] = {}
"""The files of the params, as they were before the stage first read them."""
_begun: list[lineage.Stage] = []


@dataclass(frozen=True)
class Job:
    """The stage that this process runs. Its name and paths come from its declaration.

    Attributes:
        kind: the declaration.
        keys: the parts of its name after `@`, such as a corpus and a degradation.
        options: the further options of its command, such as `split`; None for one that it lacks.
    """

    kind: StageKind
    keys: tuple[str, ...] = ()
    options: Mapping[str, str | None] = field(default_factory=dict)
    root: Path = ROOT

    @property
    def name(self) -> str:
        """Its name in DVC, such as `train@tiny`."""
        return self.kind.stage(*self.keys)

    @property
    def label(self) -> str:
        """The beginning of its messages, such as `degrade reds bi_x4`."""
        return " ".join([self.kind.name, *self.keys])

    @cached_property
    def loaded(self) -> params.Params:
        """The contents of params.yaml. Raises a `VSRError` if it is invalid."""
        return params.load()

    @cached_property
    def entry(self) -> Entry:
        """Its entry. Raises a `VSRError` if params.yaml gives no such stage."""
        entries = self.kind.list_entries(Study(self.loaded, targets=[self.name]))
        by_name = {self.kind.stage(entry.key): entry for entry in entries}
        return params.entry("stage", by_name, self.name)

    def relative_path(self, declared: Located) -> str:
        """The path of one of its declared inputs or outputs, as dvc.lock has it."""
        return declared.at(self.entry.key, **self.entry.values)

    def path(self, declared: Located) -> Path:
        """Like `relative_path`, but beginning with the workspace."""
        return self.root / self.relative_path(declared)

    @property
    def output(self) -> Path:
        """The place of its first output, which for most kinds is the only one."""
        return self.path(self.kind.outputs[0])


def main(kind: StageKind, work: Callable[[Job], None]) -> None:
    """Run a stage from the command line, with the options that its declaration gives it.

    An error that the user can fix is printed as one sentence, with exit status 1
    (see `translate_errors`). The message names the stage's log file, which has the traceback and
    all output.
    """
    freeze_objects()  # imported objects are permanent, so the garbage collector can skip them
    gc.enable()
    logs.configure()
    with _errors_as_status(), ExitStack() as stack:
        with translate_errors():
            job = _parse_command(kind)
            status.listen_to_request()
            root = params.workspace()
            file = logs.file_of(
                os.environ.get("DVC_STAGE", Path(sys.argv[0]).stem).rpartition(":")[2]
            )
            stack.enter_context(logs.copy_output(root / file))
        try:
            with translate_errors(), integrity.session(root), _from_snapshot(root):
                checkout.use_networks(root / checkout.NETWORKS)
                work(job)
        except SystemExit as ended:
            if isinstance(ended.code, str):
                ended.code += f" Log: {file}"
            raise
        except Exception:
            message = f"error: the stage failed unexpectedly. Log: {file}"
            log.exception(status.attach_errors(message))
            raise SystemExit(1) from None
    _share_imports()
    freeze_objects()  # shortens the collection at exit, which takes up to a second with torch


def _share_imports() -> None:
    """Spare the next stages the slow imports of this one, by having the fork server import them."""
    imported = [name for name in fork_server.OCCASIONAL_MODULES if name in sys.modules]
    # Some of them ask for the GPU, which no child of the server could use after that.
    if imported and not resources.may_use_gpu():
        fork_server.preload(imported)


def _parse_command(kind: StageKind) -> Job:
    """Read the key and the options of a stage from this process's command line."""
    parser = argparse.ArgumentParser(description=kind.description)
    words = kind.arguments.split()
    naming = []
    for flag, value in zip(words[::2], words[1::2], strict=True):
        is_part_of_key = value.startswith("${")
        argument = parser.add_argument(flag, required=is_part_of_key)
        if is_part_of_key:
            naming.append(argument.dest)
    for option in (*kind.options, *kind.selectors):
        parser.add_argument(f"--{option}")
    given = vars(parser.parse_args())
    keys = tuple(given.pop(name) for name in naming)
    return Job(kind, keys, given)


@contextmanager
def _from_snapshot(root: Path) -> Iterator[None]:
    """Surround a stage's work. Afterwards, the fingerprints get what its code was first seen to read."""
    _params_at_start.update(snapshots.settings_of(root))
    known = observed.read(root)
    try:
        yield
    except VSRError:
        if _begun and our_code.edited():  # a worker has refused that code; this lists all edits
            lineage.verify(_begun[-1])
        raise
    finally:
        _begun.clear()
        _params_at_start.clear()
        snapshot.use(None)
        our_code.guard(None, None)
    if observed.read(root) != known:
        keyed_code.refresh_reads(root)


@contextmanager
def _errors_as_status() -> Iterator[None]:
    """If the block exits with an error message, attach the status that `vsr repro` reads."""
    try:
        yield
    except SystemExit as ended:
        if isinstance(ended.code, str):
            ended.code = status.attach_errors(ended.code)
        raise


def begin(job: Job) -> lineage.Stage:
    """Start a stage: compute its run key and create its work folder.

    The run key is a hash of the stage's settings, code and input files. Damaged input files are
    repaired, if there is another copy. From here on, the stage reads the user's code and params
    from a snapshot.

    An earlier run with this key may have finished without DVC recording it, e.g. because DVC was
    killed. Then the outputs of that run are put back, and the process exits with status 0.

    Returns:
        The stage, which must be passed to `end`.

    Raises:
        VSRError: params.yaml is invalid, DVC does not know the stage, its code was edited during
            the import, or an output has a file that we did not write.
    """
    # The entry comes from params.yaml, whose errors we report more clearly than DVC does.
    name = job.kind.stage(job.entry.key)
    credentials.refuse_in(job.loaded.expanded.tree)
    if "DVC_STAGE" not in os.environ:  # started by hand, so nothing has prepared the workspace
        hook.prepare(ROOT, ["repro", "--single-item", name])
    cells_file.refresh_params(ROOT, job.kind, job.entry, job.loaded)
    stage = keyed_code.enter(name, ROOT, _params_at_start or snapshots.settings_of(ROOT), STARTED)
    _begun.append(stage)
    integrity.check_inputs(ROOT, stage.inputs)
    unrecorded.free_recorded(ROOT)  # else finished stages' work folders pile up in `dvc repro`
    lineage.start_work(stage)
    user_files.check(ROOT, [out for out in stage.outs if not out.is_file()])
    if unrecorded.restore(stage):
        end(stage)
        status.say_reused(
            "reused the outputs of its last run, which had ended before DVC recorded them"
        )
        raise SystemExit(0)
    return stage


def check_data(job: Job, *inputs: Located) -> None:
    """Check and repair the files of some declared inputs.

    `begin` does this for all inputs of a stage. So this function is needed only for inputs that are
    read before `begin`. Clips are not checked here, but when a `Store` reads them.

    Raises:
        VSRError: a file is damaged, and there is no other copy.
    """
    integrity.check_inputs(ROOT, map(job.relative_path, inputs))


def end(stage: lineage.Stage) -> None:
    """Finish a stage: check that its inputs did not change, and clear its work folder.

    Call it once the outputs are in place. If DVC started the stage and its outputs can be reused,
    the work folder stays until DVC has recorded them. `begin` can then recover them after a crash.

    Raises:
        VSRError: an input that the snapshot does not hold has changed; the outputs are removed.
    """
    lineage.verify_outputs(stage)
    stage = keyed_code.leave(stage)
    if stage.reusable and "DVC_STAGE" in os.environ:  # nothing records a stage started by hand
        unrecorded.keep(stage)
    else:
        shutil.rmtree(stage.work, ignore_errors=True)
