"""Observes what a user's code reads and imports, and keeps edited files away from it.

`interception.py` reports each access to a file. A `Watch` adds those that count (`file_names.py`)
to the record (`observed.py`). If the file differs from the stage's snapshot, the code gets the
snapshot's copy. Without a copy the stage fails, before anything that was computed from it is saved.

The snapshot has no copy of data files above 1 MiB, nor of files that compiled code reads. If the
user undoes an edit of such a file, the stage resumes.
"""

from __future__ import annotations

import itertools
import os
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from importlib.util import resolve_name
from pathlib import Path
from types import FrameType

from pipelines.own_code import file_names, interception, observed, reporting
from pipelines.own_code.interception import Access, Caller
from pipelines.own_code.observed import Use
from pipelines.support.disk import atomic, checks, files
from pipelines.support.errors import VSRError
from pipelines.support.importing import snapshot, user_code

_UNVERSIONED = {*file_names.OUR_PACKAGES, "numpy", "torch", "torchvision"}
"""Packages whose version does not count. Upgrading them outdates none of our own networks either."""

_SETTINGS = ("cells.json", "dvc.yaml", "params.yaml", "recipes")
"""Paths of a workspace that count by the keys that a stage uses, if it is we who read them."""

_MAX_COMPARED = 64
"""How many of the files that only compiled code may read are compared around one call."""

_unobserved: list[str] = []
"""The folders of `unobserved`, each ending in a separator."""

_shared_reads: list[tuple[str, str, frozenset[str]]] = []
"""The name and state of each file that this process has read in a stage, with the user's Python
files that were on the stack. A cache in one of those may hand the content to other code."""


@contextmanager
def unobserved(*folders: Path) -> Iterator[None]:
    """Ignore these folders and all in them during the block, as their files count elsewhere."""
    count = len(_unobserved)
    for folder in folders:
        for path in os.path.abspath(folder), folder.resolve():
            _unobserved.append(os.path.join(path, ""))
    try:
        yield
    finally:
        del _unobserved[count:]


class Watch:
    """Observes one piece of code while it runs in a stage. Outside stages it does nothing.

    Args:
        key: the name of the code in the record; see `observed.key`.
        place: its file or module.
        root: the workspace.
        registered: whether it is a registered network. It imports files of the user as modules of
            `models`, which only the record can tell apart from ours.
        is_network: whether it is a network. All profiles of a network share its `key`.

    Attributes:
        sources: the paths of the code's file and of those that it is known to import.
    """

    def __init__(
        self, key: str, place: str, root: Path, registered: bool = False, is_network: bool = False
    ) -> None:
        files.enter_workspace()
        self._names = file_names.Names(root)
        repository = None
        with suppress(VSRError):  # importing the code reports a missing file
            repository = user_code.repository_of(place, root)
        self._key = key
        self._root = root
        self._is_network = is_network
        self._created = time.time()
        self.sources = set(map(str, repository.files.values())) if repository else set()
        self._covered = set() if registered else self.sources
        self._awaited_packages = (repository.outside if repository else set()) - _UNVERSIONED
        self._awaited_modules = set(repository.outside_modules) if repository else set()
        self._module_count = 0
        self._shared_count = 0
        self._imported = set(self.sources)
        self._read: set[Use] = set()
        self._written: set[str] = set()
        self._made_folders: tuple[str, ...] = ()
        self._newly_missing: list[str] = []
        self._opened: set[str] = set()
        self._unreported: list[Use] = []
        self._edited: str | None = None
        self._named = _named_files(root)
        self._next_named = itertools.cycle(self._named)

    @contextmanager
    def active(self) -> Iterator[None]:
        """Observe the block, and add what is new to the workspace's record at its end.

        Raises:
            VSRError: the block has read a file that was edited since the stage began.
        """
        if checks.current is None:
            yield
            return
        if self._is_network and snapshot.current and snapshot.current.refusal:
            raise VSRError(snapshot.current.refusal)
        reporter = reporting.reporter()
        named = itertools.islice(self._next_named, min(len(self._named), _MAX_COMPARED))
        with interception.paused():
            signatures = {path: observed.signature(path) for path in named}
        try:
            with interception.observing(self):
                yield
        finally:
            with interception.paused():
                self._note_what_compiled_code_wrote()
                self._note_imports()
                self._note_shared_reads()
                self._compare_named(signatures)
                uses, self._unreported = self._unreported, []
                if uses:
                    reporter.report(self._root, uses)
            self._raise_if_edited()  # again, since the code may have caught the error

    def runs_in(self, frame: FrameType) -> bool:
        """Whether a stack includes the watched code."""
        return any(each.f_code.co_filename in self._imported for each in interception.stack(frame))

    def note(self, path: str, access: Access, frame: FrameType, can_replace: bool) -> str | None:
        """Note that the code accesses a path, with `frame` on top of the stack.

        Returns:
            A path with the snapshot's content, if the file was edited and `can_replace` is set.

        Raises:
            VSRError: the file was edited, and cannot be replaced.
        """
        name = self._names.of(path)
        if name is None or os.path.join(path, "").startswith((*_unobserved, *self._made_folders)):
            return None
        if access in (Access.WRITE, Access.MAKE_FOLDER):
            self._note_written(path, name, access)
            return None
        if name in self._written or not self._counts(path, name, access, frame):
            return None
        if access is Access.READ:
            self._opened.add(os.path.realpath(path))
        state = observed.state_of(path)
        kept = self._keep(path, state)
        is_copied = kept.content is not None or kept.state == observed.MISSING
        is_served = is_copied and (can_replace or access is Access.IMPORT)
        is_late = not snapshot.was_taken(path)
        if path not in self._covered:
            # A second state of a file that the snapshot lacked fails the stage at its end.
            seen = state if is_late and not is_served else kept.state
            self._note_read(frame, name, seen, is_late)
        if state == kept.state or access is Access.IMPORT:
            return None
        if is_served:
            return _replacement(path, kept)
        if not is_late:
            self._edited = name
            self._raise_if_edited()
        return None

    def _counts(self, path: str, name: str, access: Access, frame: FrameType) -> bool:
        """Whether an access is the code's own, and can change what it computes."""
        if access is Access.IMPORT:
            self._imported.add(path)
            return True
        caller = interception.caller_of(frame)
        if caller is Caller.MACHINERY or self._is_scratch_file(path, name):
            return False
        if caller is Caller.US_FOR_USER and name.partition("/")[0] in _SETTINGS:
            return False
        if access is Access.LIST:  # libraries search `sys.path` for plugins and versions
            return caller is Caller.USER or path not in map(os.path.abspath, sys.path)
        if access is Access.PROBE:  # libraries look for their own settings in many places
            is_outside = name.startswith(("..", "/"))
            return not os.path.isdir(path) and (caller is Caller.USER or not is_outside)
        return True

    def _is_scratch_file(self, path: str, name: str) -> bool:
        """Whether a path is a new temporary file, such as the output of a program that was called."""
        temporary = tempfile.gettempdir()
        if not name.startswith(("..", "/")) or os.path.dirname(path) != temporary:
            return False
        return not os.path.exists(path) or os.path.getctime(path) >= self._created - 1

    def _keep(self, path: str, state: str) -> snapshot.File:
        """The snapshot's entry for a path. One that it lacks is added in its present state."""
        kept = snapshot.find(path)
        if kept is None:
            kept = observed.copy(path) if snapshot.current else snapshot.File(state)
            snapshot.add(path, kept)
            if kept.state == observed.MISSING:
                self._newly_missing.append(path)
        return kept

    def _note_read(self, frame: FrameType, name: str, state: str, is_late: bool) -> None:
        on_stack = [each.f_code for each in interception.stack(frame)]
        # A module runs only once in a process, so what it reads counts for all that import it.
        modules = [code.co_filename for code in on_stack if code.co_name == "<module>"]
        importers = [self._names.of(file) for file in modules if file in self._imported]
        importer = next(filter(None, importers), None)
        use = Use(importer or self._key, name, state)
        if snapshot.current and not importer and use not in self._read:
            readers = self._imported.intersection(code.co_filename for code in on_stack)
            _shared_reads.append((name, state, frozenset(readers)))
        self._add(use)
        if is_late and self._is_network and snapshot.current and snapshot.current.profile:
            self._add(Use(snapshot.current.profile, name, state))

    def _add(self, use: Use) -> None:
        if use not in self._read and use.name not in self._written and use.user != use.name:
            self._read.add(use)
            self._unreported.append(use)

    def _note_written(self, path: str, name: str, access: Access) -> None:
        if access is Access.MAKE_FOLDER:
            if os.path.exists(path):
                return
            if name.startswith(("..", "/")):  # a temporary folder, which other programs may fill
                self._made_folders += (os.path.join(path, ""),)
        snapshot.release(path)
        snapshot.release(os.path.dirname(path))
        new = {name, os.path.dirname(name)} - self._written  # the folder's names change too
        self._written |= new
        for use in self._read if new else ():
            if use.name in new:
                self._unreported.append(use._replace(state=observed.WRITTEN))

    def _note_what_compiled_code_wrote(self) -> None:
        """Treat a file as written if it was missing earlier in the call, as a cache of `torch.save`."""
        paths, self._newly_missing = self._newly_missing, []
        for path in paths:
            if os.path.exists(path):
                self._note_written(path, str(self._names.of(path)), Access.WRITE)

    def _note_shared_reads(self) -> None:
        new = _shared_reads[self._shared_count :] if snapshot.current else []
        self._shared_count += len(new)
        for name, state, readers in new:
            if not readers.isdisjoint(self._imported):
                self._add(Use(self._key, name, state))

    def _note_imports(self) -> None:
        """Note what the code's files import from elsewhere, even if other code imported it first."""
        if len(sys.modules) == self._module_count:
            return
        self._module_count = len(sys.modules)
        for package in self._awaited_packages & sys.modules.keys():
            self._awaited_packages.discard(package)
            if not self._file_of(package) and (version := observed.version(package)):
                self._add(Use(self._key, observed.PACKAGE + package, version))
        followed: set[str] = set()
        while loaded := (self._awaited_modules - followed) & sys.modules.keys():
            followed |= loaded
            for module in loaded:
                self._follow(module)
        self._awaited_modules -= followed

    def _follow(self, module: str) -> None:
        """Note a loaded module if it is the user's, and await its package and its imports."""
        file = self._file_of(module)
        self._awaited_modules.add(module.rpartition(".")[0])
        if file is None or file in self._covered:
            return
        name = str(self._names.of(file))
        self._imported.add(file)
        self._add(Use(self._key, name, self._keep(file, observed.state_of(file)).state))
        package = vars(sys.modules[module]).get("__package__")
        for level, imported in user_code.imports_of(Path(file)) if file.endswith(".py") else ():
            with suppress(ImportError):  # a relative import outside a package
                absolute = resolve_name("." * level + imported, package)
                self._awaited_modules |= {absolute, absolute.rpartition(".")[0]}

    def _file_of(self, module: str) -> str | None:
        """The file of a loaded module, if it counts."""
        file = getattr(sys.modules[module], "__dict__", {}).get("__file__")
        path = os.path.abspath(file) if isinstance(file, str) else None
        return path if path and self._names.of(path) and snapshot.is_file(Path(path)) else None

    def _compare_named(self, signatures: dict[str, object]) -> None:
        """Compare the files that compiled code may have read during a call with the snapshot."""
        for path, before in signatures.items():
            kept = snapshot.find(path)
            if kept is None or os.path.realpath(path) in self._opened:
                continue
            if observed.signature(path) != before or observed.state_of(path) != kept.state:
                self._edited = self._names.of(path) or path

    def _raise_if_edited(self) -> None:
        if self._edited is not None:
            raise VSRError(
                f"{self._edited} changed while the stage ran, and is read in a way that no copy can "
                "serve: undo the edit and run the command again to resume, or keep it to start anew."
            )


def _named_files(root: Path) -> list[str]:
    """This node's paths of the snapshot's files that compiled code may read unobserved."""
    entries = snapshot.current.files.items() if snapshot.current else ()
    paths = [path for path, file in entries if file.is_unobserved]
    if not files.is_remote():
        return paths
    copies = [os.path.abspath(os.path.relpath(path, root)) for path in paths]
    return list(filter(os.path.exists, copies))


def _replacement(path: str, kept: snapshot.File) -> str:
    """A path that has the snapshot's content of a file, or is missing if that file was."""
    assert checks.current is not None
    folder = checks.folder(checks.current.name) / kept.state
    copy = folder / os.path.basename(path)
    if kept.content is not None and not copy.exists():
        folder.mkdir(parents=True, exist_ok=True)
        atomic.write(copy, kept.content, durable=False)
    return str(copy)
