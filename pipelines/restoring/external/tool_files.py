"""Lists the files on which the results of another tool's command depend."""

from __future__ import annotations

import glob
import os
import re
import shutil
import sys
from collections.abc import Iterator
from contextlib import suppress
from itertools import pairwise
from pathlib import Path

from pipelines.params import External
from pipelines.support import checkout, layout, settings
from pipelines.support.disk import digests
from pipelines.support.errors import VSRError
from pipelines.support.importing import user_code

SCRIPTS = {".py", ".sh", ".bash", ".vpy", ".avs", ".m", ".lua", ".jl", ".js"}
"""The suffixes of files that are searched for the names of further files."""

WEIGHTS = {".pth", ".pt", ".ckpt", ".safetensors", ".onnx", ".bin", ".param", ".npy", ".npz"}

_WITHOUT_EFFECT = {
    *(".log", ".out", ".err", ".md", ".pdf", ".ipynb", ".pyc"),
    *(".png", ".jpg", ".jpeg", ".bmp", ".gif", ".webp", ".tif", ".tiff", ".exr"),
    *(".mp4", ".mkv", ".mov", ".avi", ".webm", ".y4m", ".yuv"),
}
"""The suffixes of logs, documents and footage. Such a file counts only if something names it."""

_FILE_NAME = re.compile(r"[\w./~-]*\w\.\w+")
_NUMBERS = re.compile(r"\{(?:scale|width|height|short_side|fps)\}")
"""The placeholders of a command that stand for numbers."""


def working_folder(external: External, root: Path) -> Path:
    """Return the folder that an external method's command runs in."""
    return root / Path(external.folder or ".").expanduser()


def search_path() -> str:
    """The `PATH` on which a tool's program is found: vsr's own environment, then the user's.

    It is the same in a stage and outside one, so that both take the checksum of the program that
    runs. A stage's own `PATH` begins with a wrapper of `python`, whose bytes differ in every run.
    """
    server = settings.FORK_SERVER.get()
    wrapper = os.path.dirname(server) if server else None
    folders = [os.path.dirname(sys.executable), *os.get_exec_path()]
    return os.pathsep.join(folder for folder in dict.fromkeys(folders) if folder != wrapper)


def find(external: External, root: Path) -> list[tuple[str, Path]]:
    """Return all files of a tool, each after a label that is the same in every workspace.

    These are the `named` files, all that its scripts import or name, and the files in the tool's
    own folders. A folder that holds the workspace or the user's home is not the tool's own.
    """
    folder = working_folder(external, root)
    files = list(named(external, root).items())
    scripts = list(_scripts(external, folder))
    files += [(file.name, file) for file in _used_by([folder / each for each in scripts], folder)]
    own_folders = {folder}
    # An absolute path may lead to any folder, such as /tmp.
    own_folders.update(folder / script.parent for script in scripts if not script.is_absolute())
    for own in own_folders:
        if external.command and not _is_shared(own.resolve(), root):
            files += [(file.relative_to(own).as_posix(), file) for file in _files_in(own)]
    return [(label, file) for label, file in files if os.access(file, os.R_OK)]


def named(external: External, root: Path) -> dict[str, Path]:
    """Return a command's program and every file that its arguments name, by their labels.

    A folder stands for all files below it.
    """
    folder = working_folder(external, root)
    files = {}
    # These folders, and so their parents, change with every run.
    changing = [place.resolve() for place in (root / layout.TOOLS, folder)]
    for index, word in enumerate(external.words):
        program = shutil.which(word, path=search_path()) if index == 0 and "/" not in word else None
        for key, name in [(word, program)] if program else _named_paths(word, folder):
            path = folder / os.path.expanduser(name)
            if os.path.isfile(path):
                files[key] = path
            elif os.path.isdir(path):
                if any(place.is_relative_to(path.resolve()) for place in changing):
                    continue
                for file in digests.files_below(path):
                    if "__pycache__" not in file.parts:
                        files[f"{key}/{file.relative_to(path).as_posix()}"] = file
    return files


def _named_paths(word: str, folder: Path) -> Iterator[tuple[str, str]]:
    """Yield (checksum key, path) for every path that a command-line argument may refer to.

    The candidates are the argument itself, the value of `--model=path`, the values in lists such as
    `model=a,b` or `sr=model=a:scale=2`, and every match of `models/x{scale}` in `folder`.
    """
    whole = word.partition("=")[2] if word.startswith("-") else word
    yield word, whole
    for part in dict.fromkeys([whole, *re.split("[=,:]", whole)]):
        pattern = _NUMBERS.sub("[0-9]*", glob.escape(os.path.expanduser(part)))
        if _NUMBERS.search(part) and not _NUMBERS.fullmatch(part):
            yield from (
                (f"{word} {name}", name) for name in sorted(glob.glob(pattern, root_dir=folder))
            )
        elif part != whole:
            yield f"{word} {part}", part


def _scripts(external: External, folder: Path) -> Iterator[Path]:
    """Yield the scripts that a command names, also as `-m module`, by their paths from `folder`."""
    names = []
    for word in external.words:
        names += _FILE_NAME.findall(word)  # a word may be a whole command, as after `bash -c`
    for option, module in pairwise(external.words):
        if option == "-m":
            path = module.replace(".", "/")
            names += [f"{path}.py", f"{path}/__main__.py"]
    for name in (*external.words, *names):
        script = Path(os.path.expanduser(name))
        if script.suffix in SCRIPTS and os.path.isfile(folder / script):
            yield script


def _used_by(scripts: list[Path], folder: Path) -> set[Path]:
    """The scripts, the neighbours that they import, and the files whose names these contain."""
    found: set[Path] = set()
    waiting = list(scripts)
    while waiting:
        file = waiting.pop().resolve()
        if file in found:
            continue
        found.add(file)
        if file.suffix not in SCRIPTS or not os.access(file, os.R_OK):
            continue
        if file.suffix == ".py":
            with suppress(VSRError, SyntaxError):  # the tool's own Python reports that
                waiting += user_code.Repository(file).files.values()
        for name in set(_FILE_NAME.findall(file.read_text(errors="replace"))):
            # The second spelling is that of `$(dirname "$0")/model.sh`.
            for path in folder / os.path.expanduser(name), file.parent / name.lstrip("/"):
                if os.path.isfile(path):
                    waiting.append(path)
    return found


def _is_shared(folder: Path, root: Path) -> bool:
    """Whether a folder holds more than one tool: the workspace, its networks or the user's home."""
    places = root / checkout.NETWORKS, checkout.original(root) / checkout.NETWORKS, Path.home()
    return any(place.resolve().is_relative_to(folder) for place in places)


def _files_in(folder: Path) -> Iterator[Path]:
    """Yield the files below a tool's folder, without hidden ones and Python environments."""
    visited = set()
    for parent, folders, names in os.walk(folder, followlinks=True):
        is_environment = "pyvenv.cfg" in names or "conda-meta" in folders
        is_workspace = str(checkout.CELLS) in names and "dvc.yaml" in names
        real = Path(parent).resolve()
        if is_environment or is_workspace or real in visited or real in folder.resolve().parents:
            folders.clear()
            continue
        visited.add(real)
        folders[:] = [name for name in folders if not name.startswith((".", "__pycache__"))]
        for name in names:
            file = Path(parent, name)
            if name[0] != "." and file.suffix.lower() not in _WITHOUT_EFFECT and file.is_file():
                yield file
