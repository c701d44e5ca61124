"""Lets a user edit their code and params while a stage runs, without a wrong result.

The stage runs on a copy of those files from its start, the *snapshot*. dvc.lock then records the
copy and not the edited files, so the result counts as outdated, and is reused if the edit is
undone. DVC sees code only through *fingerprints*, which are files that list source files with their
hashes.

1. `refresh_reads` adds to the fingerprints the data files that the user's code has read in earlier
   runs.
2. `enter` takes the snapshot, and makes the stage and its workers read from it.
3. `leave` tells DVC which code and params the stage really ran, and which further files it read.

A stage that tests a network must run the code that the network was trained with. It depends only on
the weights, so it looks up the code in dvc.lock's record of that training.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from pipelines.graph.run import is_fingerprint
from pipelines.own_code import file_names, observed
from pipelines.runtime.dependencies import fingerprints, imports, our_code, snapshots
from pipelines.runtime.dependencies.snapshots import Entries, Taken
from pipelines.runtime.dvc import lineage, releases
from pipelines.runtime.dvc.lineage import Stage
from pipelines.runtime.repository import repository
from pipelines.runtime.shortcuts import dvc_record
from pipelines.runtime.storage.cache import Cache
from pipelines.support import layout, settings
from pipelines.support.console.notes import briefly
from pipelines.support.disk import atomic, checks, digests
from pipelines.support.errors import VSRError
from pipelines.support.importing import snapshot
from pipelines.support.importing.snapshot import File, Snapshot

if TYPE_CHECKING:
    from pipelines.runtime.reuse.workspace import FinishedWork

log = logging.getLogger(__name__)

_MADE_BY_NETWORKS = (f"{layout.TRAINED}/", f"{layout.RESTORED}/")
"""The inputs that lead to the training of a network."""
_OWNERS_OF_OPTIONS = fingerprints.PROFILES, fingerprints.STARTS
"""The folders of the fingerprints that have the files which a network's options name."""


@dataclass(frozen=True)
class _Entered:
    """What `leave` needs to know of the stage's start.

    Attributes:
        own: the stage's fingerprints, by path.
        recorded: the (user, name) of each line that the record of observations had.
    """

    own: Mapping[Path, Entries]
    recorded: frozenset[tuple[str, str]]


_entered: dict[str, _Entered] = {}


def refresh_reads(root: Path, paths: Iterable[Path] | None = None) -> None:
    """Update the data files in each fingerprint, unless its code has been edited too.

    Args:
        paths: the fingerprints to look at; by default all.
    """
    if not observed.read(root):
        return
    fingerprints.recall(root)
    if paths is None:
        paths = [file.relative_to(root) for file in (root / fingerprints.FOLDER).rglob("*.json")]
    for path in paths:
        written = _written(path, root)
        today = _today(path, root) if snapshots.of_user(written) else None
        if today and today != written and _same_but_for_reads(today, written):
            _cache(root, today)
            atomic.write(root / path, fingerprints.encode(today), durable=False)


def refresh_users_files(root: Path) -> None:
    """Write all fingerprints if a user's file in one of them has changed, such as a prior's weights.

    Raises:
        VSRError: the workspace has to be migrated first, or see `fingerprints.write`.
    """
    releases.check_migrated(root)
    paths = [file.relative_to(root) for file in (root / fingerprints.FOLDER).rglob("*.json")]
    with_users_files = [path for path in paths if snapshots.of_user(_written(path, root))]
    if with_users_files and fingerprints.edited(with_users_files, root):
        fingerprints.write(root)


def enter(name: str, root: Path, params_at_start: Mapping[str, File], started: float) -> Stage:
    """Identify a stage's run, and make this process read the user's files from a snapshot.

    Args:
        name: the stage's name in DVC.
        params_at_start: the result of `snapshots.settings_of`, from before the params were read.
        started: the Unix time at which the process began to import this project.

    Raises:
        VSRError: as for `lineage.stage`, or the code or params were edited during the start.
    """
    recorded = frozenset((use.user, use.name) for use in observed.read(root))
    fingerprints.recall(root)
    stage = lineage.as_dvc_sees_it(name, root)
    paths = [Path(path) for path in stage.hashes if is_fingerprint(Path(path))]
    refresh_reads(root, paths)
    own = {path: _written(path, root) for path in paths}
    stage = lineage.with_hashes(stage, _hashes(own))
    borrowed = {} if _has_network(own) else _of_trainings(stage)
    taken = _snapshot_of(own, stage)
    _add_borrowed(taken, borrowed, root)
    taken.files |= params_at_start
    owners = [path for path in (*own, *borrowed) if path.parent in _OWNERS_OF_OPTIONS]
    taken.profile = owners[0].as_posix() if owners else None
    if edited := _edited_params(params_at_start, root):
        raise VSRError(f"{name}: {edited} changed while the stage was starting: run it again.")
    ours: dict[str, str] = {}
    for entries in *borrowed.values(), *own.values():
        # A user may have a folder `models` too.
        ours |= {file: entries[file] for file in entries if str(root / file) not in taken.files}
    our_code.guard(our_code.expect(ours, started), imported_since=started)
    snapshot.use(taken)
    _entered[name] = _Entered(own, recorded)
    return replace(stage, is_from_snapshot=dvc_record.is_listening())


def _snapshot_of(own: Mapping[Path, Entries], stage: Stage) -> Snapshot:
    """Copy the user's files that a stage depends on. Raises if they have changed since."""
    root = stage.root
    # Under a user's `dvc repro --single-item`, the stage `code` may have run long ago.
    may_be_kept = settings.REFRESHED.get() == str(root) or dvc_record.has_written_fingerprints()
    taken = Snapshot()
    for path, entries in own.items():
        found = _find(path, entries, root, may_be_kept)
        if found is None or _of_project(entries) != _of_project(_today(path, root) or entries):
            raise lineage.edited_after_fingerprints(stage.name, fingerprints.edited(own, root))
        if found.files:
            _cache(root, entries)  # another command may replace the file before the key is computed
        taken.files |= found.files
    return taken


def _add_borrowed(taken: Snapshot, borrowed: Mapping[Path, Entries], root: Path) -> None:
    """Add the code that a tested network was trained with, or the reason why it is gone."""
    for path, entries in borrowed.items():
        found = _find(path, entries, root, may_be_kept=True)
        if found is None and path.parent == fingerprints.NETWORKS:
            taken.refusal = _refusal(path, _differences(entries, _today(path, root) or {}))
        elif found is None and (data := _edited_data(path, entries, root)):
            taken.refusal = _refusal(path, data)
        elif found := found or snapshots.take(path, root):
            taken.files = {**found.files, **taken.files}


def _edited_data(path: Path, wanted: Entries, root: Path) -> list[str]:
    """The edited data files of a profile. A network may read them, unlike its loss's code."""
    edited = _differences(wanted, _today(path, root) or wanted)
    settings_files = snapshots.settings_of(root)
    data = [name for name in edited if (root / name).is_file() and not name.endswith(".py")]
    return [name for name in data if str(root / name) not in settings_files]


def leave(stage: Stage) -> Stage:
    """Have DVC record a stage with the code and params that it ran, and return it with these.

    Raises:
        VSRError: the stage's processes have read one file in two states.
    """
    entered = _entered.pop(stage.name)
    seen = _seen_states(stage)
    ran = {}
    for path, entries in entered.own.items():
        ran[path] = _as_run(entries, _today(path, stage.root), seen)
    if ran:
        first = min(ran, key=lambda path: path.parent == fingerprints.STAGES)
        ran[first] = {**ran[first], **_uncovered(ran.values(), entered, seen, stage.root)}
    for path, entries in ran.items():
        if entries != entered.own[path]:
            _cache(stage.root, entries)
            if not stage.is_from_snapshot:  # this DVC hashes the file once the stage has ended
                atomic.write(stage.root / path, fingerprints.encode(entries), durable=False)
    if stage.is_from_snapshot:
        contents = {path.as_posix(): fingerprints.encode(entries) for path, entries in ran.items()}
        dvc_record.hand_over(stage.name, contents, stage.params)
        _announce_edits(stage, ran)
    return replace(stage, hashes=stage.hashes | _hashes(ran))


def _written(path: Path, root: Path) -> dict[str, str]:
    with suppress(OSError, ValueError):
        return dict(json.loads((root / path).read_bytes()))
    return {}


def _today(path: Path, root: Path) -> dict[str, str] | None:
    """The fingerprint of the files on the disk; None if they are missing or invalid."""
    with suppress(FileNotFoundError, VSRError), snapshot.suspended(), imports.snapshot():
        return fingerprints.of(path, root)
    return None


def _hashes(by_path: Mapping[Path, Entries]) -> dict[str, str]:
    return {
        path.as_posix(): digests.md5(fingerprints.encode(entries))
        for path, entries in by_path.items()
    }


def _cache(root: Path, entries: Entries) -> None:
    """Put a fingerprint into DVC's cache, from where keys read it."""
    content = fingerprints.encode(entries)
    Cache(repository(root), pull=False).add_bytes(content, digests.md5(content))


def _same_but_for_reads(one: Entries, other: Entries) -> bool:
    return snapshots.without_reads(one) == snapshots.without_reads(other)


def _of_project(entries: Entries) -> dict[str, str]:
    of_user = snapshots.of_user(entries)
    return {entry: digest for entry, digest in entries.items() if entry not in of_user}


def _differences(wanted: Entries, found: Entries) -> list[str]:
    """The user's files that differ. A file counts as read only if both fingerprints say so."""
    wanted, found = snapshots.of_user(wanted), snapshots.of_user(found)
    names = set()
    for entry, _ in wanted.items() ^ found.items():
        name = observed.name_in(entry)
        if name is None or (entry in wanted and entry in found):
            names.add(name or entry)
    return sorted(names)


def _find(path: Path, wanted: Entries, root: Path, may_be_kept: bool) -> Taken | None:
    """The user's files as a fingerprint lists them: from the disk, or else from an earlier copy."""
    today = snapshots.take(path, root)
    if today and not _differences(wanted, today.entries):
        return _with_reads(today, wanted, root)
    kept = snapshots.kept(path, root) if may_be_kept else None
    if kept is None or _differences(wanted, kept.entries):
        return None
    edited = briefly(_differences(wanted, today.entries)) if today else "its code"
    log.info("%s changed, but this stage runs the code from before the edit", edited)
    return _with_reads(kept, wanted, root)


def _with_reads(taken: Taken, wanted: Entries, root: Path) -> Taken:
    """Add the files that were first read after a snapshot was taken, in their `wanted` states."""
    files = dict(taken.files)
    for entry in wanted.keys() - taken.entries.keys():
        name = observed.name_in(entry)
        if name and (path := observed.path_of(name, root)):
            now = observed.copy(path)
            files[str(path)] = now if now.state == wanted[entry] else File(wanted[entry])
    return replace(taken, files=files)


def _has_network(paths: Iterable[Path]) -> bool:
    return any(path.parent == fingerprints.NETWORKS for path in paths)


def _of_trainings(stage: Stage) -> dict[Path, Entries]:
    """The fingerprints of the network and profile that made a stage's weights or restored frames."""
    if not any(path.startswith(_MADE_BY_NETWORKS) for path in stage.inputs):
        return {}
    from pipelines.runtime.reuse.workspace import FinishedWork  # most stages start without it

    work = FinishedWork(stage.root)
    borrowed: dict[Path, Entries] = {}
    for path, md5 in _dependencies_of_makers(stage.inputs, work, set()):
        if path.parent in (fingerprints.NETWORKS, *_OWNERS_OF_OPTIONS):
            work.contents.add(fingerprints.encode(_written(path, stage.root)))
            entries = work.contents.fingerprint(md5)
            if entries is None:  # DVC's cache has lost it, and it is not today's
                entries = {"the code": md5}
            borrowed.setdefault(path, entries)
    return borrowed


def _dependencies_of_makers(
    inputs: Mapping[str, str], work: FinishedWork, visited: set[str]
) -> Iterator[tuple[Path, str]]:
    for path, md5 in inputs.items():
        is_new = path.startswith(_MADE_BY_NETWORKS) and md5 not in visited
        visited.add(md5)
        maker = work.contents.maker(md5) if is_new else None
        if maker and _has_network(map(Path, maker.deps)):
            yield from ((Path(each), value) for each, value in maker.deps.items())
        elif maker:
            yield from _dependencies_of_makers(maker.deps, work, visited)


def _refusal(path: Path, edited: list[str]) -> str:
    return (
        f"{briefly(edited)} changed after the weights of {path.stem} were made: run `vsr repro` to "
        "make them again, or undo the edit."
    )


def _edited_params(at_start: Mapping[str, File], root: Path) -> str:
    paths = {path for path, _ in at_start.items() ^ snapshots.settings_of(root).items()}
    return " and ".join(sorted(Path(path).relative_to(root).as_posix() for path in paths))


def _journal() -> frozenset[observed.Use]:
    return observed.journal(checks.current.name) if checks.current else frozenset()


def _seen_states(stage: Stage) -> dict[str, str]:
    """The state in which the stage has read each file, by its name. Raises like `leave`."""
    uses = _journal()
    written = {use.name for use in uses if use.state == observed.WRITTEN}
    states: dict[str, str] = {}
    for _, name, state in sorted(uses):
        if name in written or name.startswith(observed.PACKAGE):
            continue
        if file_names.locate(name, stage.root) is None:
            continue  # only the workers have it, so no later command could compare it
        if states.setdefault(name, state) != state:
            raise VSRError(
                f"{stage.name}: {name} changed while the stage ran, which has read both versions: "
                "run the command again."
            )
    return states


def _as_run(begun: Entries, today: Entries | None, seen: Mapping[str, str]) -> Entries:
    """Add to a fingerprint the files that the stage was the first to read."""
    if today is None or not _same_but_for_reads(today, begun):
        return begun
    entries = {}
    for entry, digest in today.items():  # in today's order, so that the bytes can be today's
        entries[entry] = begun.get(entry) or seen.get(observed.name_in(entry) or "", digest)
    return entries


def _uncovered(
    ran: Iterable[Entries], entered: _Entered, seen: Mapping[str, str], root: Path
) -> dict[str, str]:
    """The entries for the files that the stage was the first to read, and that `ran` lacks."""
    covered: set[str] = set()
    for entries in ran:
        covered.update(observed.name_in(entry) or entry for entry in entries)
    new = {use.name for use in _journal() if (use.user, use.name) not in entered.recorded}
    missing = {}
    for name in sorted((new & seen.keys()) - covered):
        path = file_names.locate(name, root)
        if path and not snapshot.was_taken(path):
            missing[observed.READS + name] = seen[name]
    return missing


def _announce_edits(stage: Stage, ran: Mapping[Path, Entries]) -> None:
    edited = set()
    for path, entries in ran.items():
        if snapshots.of_user(entries):
            edited.update(_differences(entries, _today(path, stage.root) or {}))
    if edited:
        log.warning(
            "%s ran the code from before %s changed. Its result is outdated, and is reused if you "
            "undo the edit.",
            stage.name,
            briefly(sorted(edited)),
        )
