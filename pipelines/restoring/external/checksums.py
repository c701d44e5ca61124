"""Hashes the inputs of an external method that DVC cannot see: its result files or its program."""

from __future__ import annotations

import glob
import hashlib
import json
import os
import re
import shutil
import sys
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from pipelines.params import External, Params
from pipelines.support import layout, settings
from pipelines.support.disk import digests, ownership
from pipelines.support.disk.atomic import atomic_folder

COMMAND = "command.json"
"""The file with the hash of the command, beside the pairs' files. Measurements depend on it."""

_NUMBERS = re.compile(r"\{(?:scale|width|height|short_side|fps)\}")
"""The placeholders of a command that stand for numbers."""


def results_folder(external: External, corpus: str, degradation: str, root: Path) -> Path:
    """Return the folder of an external method's results on a test pair; `results` must be set."""
    assert external.results is not None
    return (
        root
        / Path(
            external.results.replace("{corpus}", corpus).replace("{degradation}", degradation)
        ).expanduser()
    )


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


def record(params: Params, name: str, root: Path) -> None:
    """Write hashes of an external method's inputs to `data/tools/<name>`, for DVC to depend on.

    Each tested pair gets a file with the sha256 of the method's results, or of its program and the
    files and folders that its command names. If nothing has changed, the folder is not touched.
    """
    external = params.externals[name]
    texts = {}
    with digests.remembered(root / ".vsr" / "digests.json") as sha256:
        program = texts[Path(COMMAND)] = _text(_of_command(external, root, sha256))
        for corpus in params.tests.corpora:
            for degradation in params.tests.degradations:
                text = program
                if external.results and external.applies_to(corpus, degradation):
                    folder = results_folder(external, corpus, degradation, root)
                    files = [folder] if folder.is_file() else digests.files_below(folder)
                    text = _text(
                        {file.relative_to(folder).as_posix(): sha256(file) for file in files}
                    )
                texts[Path(corpus, f"{degradation}.json")] = text
    out = root / layout.TOOLS / name
    if texts != {file.relative_to(out): file.read_text() for file in out.rglob("*.json")}:
        ownership.reserve(root, out, partial(ownership.named_like, rf"{COMMAND}|[^/]+/[^/]+\.json"))
        with atomic_folder(out) as building:
            for path, text in texts.items():
                (building / path).parent.mkdir(exist_ok=True)
                (building / path).write_text(text)


def _of_command(external: External, root: Path, sha256: Callable[[Path], str]) -> dict[str, str]:
    """Return the sha256 of a command's program and of every file that its arguments name.

    A folder stands for all files below it.
    """
    folder = working_folder(external, root)
    hashes = {}
    # These folders, and so their parents, change with every run and are not hashed.
    changing = [place.resolve() for place in (root / layout.TOOLS, folder)]
    for index, word in enumerate(external.words):
        program = shutil.which(word, path=search_path()) if index == 0 and "/" not in word else None
        for key, named in [(word, program)] if program else _named_paths(word, folder):
            path = folder / os.path.expanduser(named)
            try:
                if path.is_file():
                    hashes[key] = sha256(path)
                elif path.is_dir() and not any(
                    place.is_relative_to(path.resolve()) for place in changing
                ):
                    files = (
                        file
                        for file in digests.files_below(path)
                        if "__pycache__" not in file.parts
                    )
                    hashes |= {
                        f"{key}/{file.relative_to(path).as_posix()}": sha256(file) for file in files
                    }
            except OSError:
                # The argument is too long for a file name, or the tool itself will report the file.
                continue
    return hashes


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


def _text(files: dict[str, str]) -> str:
    return (
        json.dumps(
            {"files": len(files), "sha256": hashlib.sha256(json.dumps(files).encode()).hexdigest()},
            indent=2,
        )
        + "\n"
    )
