"""Keeps DVC and the stages from deleting a user's file that lies in the output of a stage.

DVC deletes an output folder before it runs the stage, whatever is in it. So each output is checked
first. Its files are ours if `support/disk/ownership.py` has recorded them. DVC also puts files
there itself, with `dvc pull` or from its run cache. These are known by dvc.lock and by the cache.
"""

from __future__ import annotations

import functools
import json
import re
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pipelines.graph.run import CODE
from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.dvc import lineage, lockfile
from pipelines.runtime.repository import repository
from pipelines.runtime.storage import integrity
from pipelines.runtime.storage.cache import Cache
from pipelines.support import layout
from pipelines.support.disk import digests, ownership
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from dvc.stage import Stage

_REPORT_FILES = (
    r"index\.html|report\.md|(results|outdated)\.csv|claims\.(csv|tex|svg)|curves\.json"
    r"|latex/[^/]+\.tex|charts/[^/]+\.svg|dvc/.+\.json|excerpts/[^/]+\.jpg"
)
"""The names in a report. They stand in if `.vsr/` has no record of what `vsr report` wrote."""


def check(root: Path, outputs: Iterable[Path]) -> None:
    """Check that we wrote all files of these outputs, and reserve them for this process.

    Raises:
        VSRError: one has another file, which the message names.
    """
    for output in outputs:
        ownership.reserve(root, output, functools.partial(_recognise, root, output))


def check_code(root: Path) -> None:
    """Like `check` for the folder of the fingerprints, but without writing anything."""
    folder = root / CODE
    unknown = ownership.names_in(folder) - ownership.written(root, folder)
    ownership.refuse(folder, unknown - _recognise(root, folder, unknown))


def replaced_outputs(stage: Stage) -> list[Path]:
    """The outputs that one of our stages replaces as a whole; none for a stage of the user's.

    The fingerprints and the single files that DVC leaves in place are updated one by one.
    """
    if " -m stages." not in str(stage.cmd):
        return []
    outputs = []
    for out in stage.outs:
        is_updated = out.persist and (Path(out.def_path).suffix or Path(out.def_path) == CODE)
        if not is_updated:
            outputs.append(Path(out.fs_path))
    return outputs


def check_all(root: Path) -> list[Path]:
    """`check` the fingerprints and the `replaced_outputs` of all stages, and return these folders."""
    from dvc.repo import Repo

    with Repo(str(root)) as repo:
        outputs = [path for stage in repo.index.stages for path in replaced_outputs(stage)]
    outputs.append(root / CODE)
    check(root, outputs)
    return outputs


@functools.cache
def guard_dvc() -> None:
    """Patch DVC in this process, so that it checks the outputs of a stage before it deletes them."""
    from dvc.exceptions import DvcException
    from dvc.stage import Stage

    remove = Stage.remove_outs

    def check_and_remove(stage: Stage, *arguments: Any, **options: Any) -> None:
        try:
            check(Path(stage.repo.root_dir), replaced_outputs(stage))
        except VSRError as error:
            raise DvcException(str(error)) from None
        remove(stage, *arguments, **options)

    Stage.remove_outs = check_and_remove


def _recognise(root: Path, output: Path, names: set[str]) -> set[str]:
    """Those of the names in an output that we have not recorded, but that DVC or we put there."""
    if output == root / CODE:  # DVC records this folder with whatever it has
        return {name for name in names if fingerprints.is_encoded((output / name).read_bytes())}
    cache = Cache(repository(root), pull=False)
    versions = _recorded_versions(root, output)
    listings = [files for md5 in versions if (files := cache.files(output, md5))]
    listed = {name for name in names if any(output / name in files for files in listings)}
    if listed == names:
        return names

    present = [output / name for name in sorted(ownership.names_in(output))]
    md5s = {file: integrity.expected_md5(root, file) for file in present if file.is_file()}
    version = _md5_of_folder(output, md5s)
    if version in versions or cache.path(version).is_file():
        return {name for name in names if output / name in md5s}
    if any(files.items() <= md5s.items() for files in listings):
        return listed  # the recorded output is whole, so the others were added, perhaps as copies

    # The output is another version, as after a change of branch.
    cached = {file for file, md5 in md5s.items() if cache.path(md5).is_file()}
    ours = listed | {name for name in names if output / name in cached}
    is_unrecorded_report = output == root / layout.REPORT and not ownership.written(root, output)
    if is_unrecorded_report and (output / "dvc").is_dir():
        ours |= ownership.named_like(_REPORT_FILES, names)
    return ours


def _recorded_versions(root: Path, output: Path) -> set[str]:
    """The MD5s that dvc.lock has for a path, and those of runs that ended before DVC recorded them.

    The files are searched as text, because parsing dvc.lock can take seconds.
    """
    path = re.escape(output.relative_to(root).as_posix())
    pattern = rf'(?:path:\s+{path}\s+(?:hash: md5\s+)?md5: |"{path}": ")([0-9a-f]{{32}}(?:\.dir)?)'
    versions: set[str] = set()
    for file in *root.glob(lockfile.LOCK.name), *(root / lineage.WORK).glob("*/ended.json"):
        with suppress(FileNotFoundError):  # its stage was just recorded
            versions.update(re.findall(pattern, file.read_text(errors="replace")))
    return versions


def _md5_of_folder(folder: Path, md5s: dict[Path, str]) -> str:
    """DVC's hash of a folder with these files."""
    by_name = {file.relative_to(folder).as_posix(): md5 for file, md5 in md5s.items()}
    listing = [{"md5": by_name[name], "relpath": name} for name in sorted(by_name)]
    return f"{digests.md5(json.dumps(listing).encode())}.dir"
