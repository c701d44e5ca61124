"""What the results of an external method depend on besides params.yaml, which DVC cannot see: its folder, or its program."""

from __future__ import annotations

import glob
import hashlib
import json
import os
import re
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

from pipelines.params import External, Params
from pipelines.support import digests
from pipelines.support.atomic import atomic_folder

GUIDES = Path("data/guides")
COMMAND = "command.json"
"""The file beside those of the pairs that measurements depend on."""

_NUMBERS = re.compile(r"\{(?:scale|width|height|short_side|fps)\}")
"""The placeholders of a command that stand for numbers."""


def results_folder(external: External, corpus: str, degradation: str, root: Path) -> Path:
    """The folder with the results on a pair; the method must have `results`."""
    assert external.results is not None
    return (
        root
        / Path(
            external.results.replace("{corpus}", corpus).replace("{degradation}", degradation)
        ).expanduser()
    )


def working_folder(external: External, root: Path) -> Path:
    """The folder that its command runs in."""
    return root / Path(external.folder or ".").expanduser()


def record(params: Params, name: str, root: Path) -> None:
    """Bring `data/guides/<name>` up to date: for every tested pair a file with the sha256 of the results, or of the program and the
    files and folders that the command names. If nothing has changed, the folder is not touched."""
    external, texts = params.externals[name], {}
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
    out = root / GUIDES / name
    if texts != {file.relative_to(out): file.read_text() for file in out.rglob("*.json")}:
        with atomic_folder(out) as building:
            for path, text in texts.items():
                (building / path).parent.mkdir(exist_ok=True)
                (building / path).write_text(text)


def _of_command(external: External, root: Path, sha256: Callable[[Path], str]) -> dict[str, str]:
    """The sha256 of the program, and of the files and folders that its arguments name."""
    folder, found = working_folder(external, root), {}
    changing = [
        place.resolve() for place in (root / GUIDES, folder)
    ]  # with every run, as do the folders above them
    for index, word in enumerate(external.words):
        program = shutil.which(word) if index == 0 and "/" not in word else None
        for key, named in [(word, program)] if program else _named(word, folder):
            path = folder / os.path.expanduser(named)
            try:
                if path.is_file():
                    found[key] = sha256(path)
                elif path.is_dir() and not any(
                    place.is_relative_to(path.resolve()) for place in changing
                ):
                    files = (
                        file
                        for file in digests.files_below(path)
                        if "__pycache__" not in file.parts
                    )
                    found |= {
                        f"{key}/{file.relative_to(path).as_posix()}": sha256(file) for file in files
                    }
            except OSError:  # an argument that is too long for a name, or a file that the tool itself will report
                continue
    return found


def _named(word: str, folder: Path) -> Iterator[tuple[str, str]]:
    """The paths that an argument may name, each after a key for its checksum.

    They are the argument itself, the value of `--model=path`, the values in lists such as
    `model=a,b` or `sr=model=a:scale=2`, and all that `models/x{scale}` can stand for in `folder`.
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
