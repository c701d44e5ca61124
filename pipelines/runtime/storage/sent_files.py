"""Decides which files that git does not track may leave this machine, for a job or for a worker.

Such a file may hold a secret. So it goes only if the study's code imports or reads it, and a hidden
one only if a key `files` names it.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from pipelines import params
from pipelines.own_code import observed
from pipelines.own_code.file_names import OUR_PACKAGES
from pipelines.runtime import experiments
from pipelines.runtime.dependencies import named_files, read_paths
from pipelines.runtime.dependencies.imports import follow
from pipelines.runtime.git import git
from pipelines.support import checkout
from pipelines.support.disk.digests import files_below
from pipelines.support.errors import VSRError
from pipelines.support.importing import user_code

_SENT = (*OUR_PACKAGES, "recipes", "studies", ".dvc/plots")
"""The folders of a checkout that go to a cluster as this project's package."""


@dataclass(frozen=True)
class Needed:
    """What a study's code imports or reads, by paths relative to the workspace.

    Attributes:
        files: the files that may be sent.
        folders: the folders that are needed whole. Their files are in `files` too.
        withheld: the hidden files that the code reads, and that no key `files` names.
    """

    files: frozenset[Path] = frozenset()
    folders: frozenset[Path] = frozenset()
    withheld: frozenset[Path] = frozenset()

    def topmost(self) -> list[Path]:
        """The `folders`, and the `files` outside them."""
        paths = self.files | self.folders
        return sorted(path for path in paths if paths.isdisjoint(path.parents))


def needed(root: Path, further_code: Iterable[Path] = ()) -> Needed:
    """Find what the code of the study in `root` needs, and what the Python files `further_code` do."""
    if not (root / params.FILES["methods"]).is_file():
        return Needed()
    root = root.resolve()
    loaded = params.load(root / "params.yaml")
    listed: set[Path] = set()
    values: set[str] = set()
    sources = set(further_code)
    for reference, options, files in named_files.code_in_use(loaded):
        listed.update(Path(os.path.normpath(name)) for name in files)
        values.update(_values(options))
        sources.update(_sources(user_code.split(reference)[0], root))
    for method in values & loaded.methods.keys():  # `cascade` and `resized` run other methods
        sources.update(_sources_of_method(method, loaded, root))
    named = listed | {Path(os.path.normpath(value)) for value in values}
    for _, text in experiments.paths_in(loaded):  # such as weights, or another tool's script
        if Path(text).is_relative_to(checkout.NETWORKS):
            named.add(Path(text))
            sources.update(_sources(text, root) if text.endswith(".py") else ())

    named = {path for path in named if named_files.is_users(path, root, loaded)}
    folders = {path for path in named if (root / path).is_dir()}
    read = named | _observed(root)
    for folder in folders:
        read.update(file.relative_to(root) for file in files_below(root / folder))
    for source in sources:
        read.add(Path(os.path.relpath(source, root)))
        read |= read_paths.files_read_by(source, root, values)

    sent: set[Path] = set()
    withheld: set[Path] = set()
    for path in read:
        is_file = named_files.is_users(path, root, loaded) and (root / path).is_file()
        if is_file and "__pycache__" not in path.parts:
            (withheld if _is_hidden(path, listed) else sent).add(path)
    folders = {folder for folder in folders if not _is_hidden(folder, listed)}
    return Needed(frozenset(sent), frozenset(folders), frozenset(withheld))


def for_worker(folder: Path, files: list[Path], root: Path) -> list[Path]:
    """Those `files` of a folder that a worker on another node gets from the workspace `root`."""
    doubtful = {file for file in files if _is_hidden(file.relative_to(folder))}
    code = []
    if folder == root / checkout.NETWORKS:
        # `vsr restore` may run any network of this folder, also one that the study lacks.
        code = [file for file in files if file.suffix == ".py" and file not in doubtful]
        tracked = git(folder, "ls-files", "-z") or ""
        doubtful = {*files} - {*code} - {folder / name for name in tracked.split("\0")}
    if doubtful:
        doubtful -= {root / path for path in needed(root, map(Path.resolve, code)).files}
    return [file for file in files if file not in doubtful]


def strays() -> list[Path]:
    """The untracked files in `_SENT` that are no code, relative to their folder.

    Only a git checkout of the project can have any.
    """
    if not git(checkout.CODE, "ls-files", "pipelines/__init__.py"):
        return []
    untracked = git(checkout.CODE, "ls-files", "-z", "--others", "--exclude=*.pyc", "--", *_SENT)
    paths = [Path(name) for name in (untracked or "").split("\0") if name]
    return [path for path in paths if not is_code(path)]


def is_code(path: Path) -> bool:
    """Whether a relative path is that of a Python file that can be imported."""
    return path.suffix == ".py" and not _is_hidden(path)


def _is_hidden(path: Path, listed: Iterable[Path] = ()) -> bool:
    """Whether a path has a part that begins with a dot, and that no `listed` path spells out."""
    inside = [path.relative_to(each) for each in listed if path.is_relative_to(each)]
    parts = min((each.parts for each in inside), key=len, default=path.parts)
    return any(part.startswith(".") for part in parts)


def _values(options: object) -> Iterator[str]:
    """Yield the strings among nested options, without the keys."""
    if isinstance(options, str):
        yield options
    elif isinstance(options, Mapping):
        yield from _values(list(options.values()))
    elif isinstance(options, list | tuple):
        for value in options:
            yield from _values(value)


def _sources(place: str, root: Path) -> set[Path]:
    """The Python file that a place means, and the user's files that it imports."""
    sources: set[Path] = set()
    with suppress(VSRError):  # a network of `models`, or a file that its stage will miss
        if file := user_code.file_of(place, root):
            sources.update(user_code.Repository(file).files.values())
            if file.parent == root / checkout.NETWORKS:  # it may import others as `models.<name>`
                # Not `of_network`, which needs our `models`: Ray sends that to another folder.
                imported = follow(f"models.{file.stem}", checkout.CODE, own=file.parent)
                for each in imported.values():
                    if each.parent == file.parent:
                        sources.update(user_code.neighbours_of(each).files.values())
    return sources


def _sources_of_method(method: str, loaded: params.Params, root: Path) -> set[Path]:
    network = next(iter(loaded.methods[method].values())).network
    place = user_code.split(network.class_)[0] if network else f"{checkout.NETWORKS / method}.py"
    return _sources(place, root)


def _observed(root: Path) -> set[Path]:
    """The files that the code was seen to open, and those in the folders that it was seen to list."""
    uses = observed.read(root)
    written = {use.name for use in uses if use.state == observed.WRITTEN}
    paths = {Path(use.name) for use in uses if use.name not in written}
    for folder in [path for path in paths if (root / path).is_dir()]:
        names = os.listdir(root / folder)
        paths.update(folder / name for name in names if not name.startswith("."))
    return paths
