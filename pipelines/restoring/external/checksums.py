"""Hashes the inputs of an external method that DVC cannot see: its result files or its program."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Callable
from functools import partial
from pathlib import Path

from pipelines.params import External, Params
from pipelines.restoring.external import tool_files
from pipelines.restoring.external.tool_files import search_path as search_path
from pipelines.restoring.external.tool_files import working_folder as working_folder
from pipelines.restoring.external.written import Written
from pipelines.support import layout
from pipelines.support.disk import digests, ownership
from pipelines.support.disk.atomic import atomic_folder
from pipelines.support.errors import VSRError

_DIGESTS = Path(".vsr/digests.json")

COMMAND = "command.json"
"""The file with the hash of the command, beside the pairs' files. Measurements depend on it."""

_CHECKSUM = re.compile(rb'\{\s*"files": \d+,\s*"sha256": "[0-9a-f]{64}"\s*\}\s*')
"""What `text_of` gives."""


def results_folder(external: External, corpus: str, degradation: str, root: Path) -> Path:
    """Return the folder of an external method's results on a test pair; `results` must be set."""
    assert external.results is not None
    return (
        root
        / Path(
            external.results.replace("{corpus}", corpus).replace("{degradation}", degradation)
        ).expanduser()
    )


def record(params: Params, name: str, root: Path) -> None:
    """Write hashes of an external method's inputs to `data/tools/<name>`, for DVC to depend on.

    Each tested pair gets a file with the sha256 of the method's results, or of the files behind
    its command (`tool_files.py`). If nothing has changed, the folder is not touched.
    """
    external = params.externals[name]
    out = root / layout.TOOLS / name
    written = Written(root, working_folder(external, root))
    texts = {}
    with written.locked(), digests.remembered(root / _DIGESTS) as sha256:
        if external.command and written.is_running and (out / COMMAND).is_file():
            program = (out / COMMAND).read_text()  # what the tool writes is known only afterwards
        else:
            program = text_of(_of_command(external, root, sha256))
        texts[Path(COMMAND)] = program
        for corpus in params.tests.corpora:
            for degradation in params.tests.degradations:
                text = program
                if external.results and external.applies_to(corpus, degradation):
                    folder = results_folder(external, corpus, degradation, root)
                    files = [folder] if folder.is_file() else digests.files_below(folder)
                    text = text_of(
                        {file.relative_to(folder).as_posix(): sha256(file) for file in files}
                    )
                texts[Path(corpus, f"{degradation}.json")] = text
    present = out.rglob("*.json")
    if texts != {file.relative_to(out): file.read_text(errors="replace") for file in present}:
        ownership.reserve(root, out, partial(_checksums_among, out))
        with atomic_folder(out) as building:
            for path, text in texts.items():
                (building / path).parent.mkdir(exist_ok=True)
                (building / path).write_text(text)


def _checksums_among(folder: Path, names: set[str]) -> set[str]:
    """Those of the names in a tool's folder of checksums whose files `record` can have written."""
    candidates = ownership.named_like(rf"{COMMAND}|[^/]+/[^/]+\.json", names)
    return {name for name in candidates if _CHECKSUM.fullmatch((folder / name).read_bytes())}


def run_unedited[T](name: str, external: External, root: Path, run: Callable[[], T]) -> T:
    """Call `run`, which runs a method's command once, and return its result.

    The files that the command writes in its own folder do not change the method's checksum.

    Raises:
        VSRError: the tool is not as `record` last saw it, or was edited during the run.
    """
    written = Written(root, working_folder(external, root))

    def list_files() -> list[Path]:
        return [file for _, file in tool_files.find(external, root)]

    with digests.remembered(root / _DIGESTS) as sha256:
        with written.locked():
            recorded = (root / layout.TOOLS / name / COMMAND).read_text()
            if not written.is_running and text_of(_of_command(external, root, sha256)) != recorded:
                raise VSRError(
                    f"{name} changed after its files were hashed: run `vsr repro` again."
                )
        return written.observe(name, run, list_files, sha256)


def _of_command(external: External, root: Path, sha256: Callable[[Path], str]) -> dict[str, str]:
    """Return the sha256 of each file of a tool, without what the tool has written itself."""
    written = Written(root, working_folder(external, root))
    return written.without_own_changes(tool_files.find(external, root), sha256)


def text_of(files: dict[str, str]) -> str:
    """The content of a checksum file, given the sha256 of each file that it stands for."""
    return (
        json.dumps(
            {"files": len(files), "sha256": hashlib.sha256(json.dumps(files).encode()).hexdigest()},
            indent=2,
        )
        + "\n"
    )
