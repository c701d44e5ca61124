"""Keeps a small file with the checksum of each local folder of footage.

Stages depend on that file instead of the folder, which DVC would walk several times for each stage
that names it. The file also stands for the footage on machines that lack it, such as a cluster's
head.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterable, Iterator
from pathlib import Path

import yaml

from pipelines.clips.datasets import locations
from pipelines.graph.registry import kind_writing
from pipelines.graph.study import checksum_file, local_footage
from pipelines.params import Params
from pipelines.runtime import experiments
from pipelines.runtime.dvc.folder_hash import file_hashes, folder_hash
from pipelines.support import layout
from pipelines.support.disk import atomic, digests
from pipelines.support.errors import VSRError

_STAGE = kind_writing(layout.SOURCES).name


def content(checksum: str) -> bytes:
    """The bytes of a `checksum_file`."""
    return f"{json.dumps({'md5': checksum})}\n".encode()


def local(root: Path, loaded: Params) -> dict[str, str]:
    """Map the name of each corpus that gets a checksum file to its `source`.

    The other corpora stay direct dependencies in DVC: embedded corpora, buckets, and folders that
    DVC provides.
    """
    return {
        name: source
        for name, source in local_footage(loaded).items()
        if not _comes_from_dvc(root, Path(os.path.normpath(root / source)))
    }


def record(root: Path, loaded: Params, corpora: Iterable[str]) -> None:
    """Update the checksum files of those of the `corpora` whose footage is on this machine.

    Raises:
        VSRError: a file cannot be read.
    """
    locations.link_all(root, loaded)
    for name, checksum in checksums(root, loaded, corpora).items():
        write(root, name, content(checksum))


def checksums(root: Path, loaded: Params, corpora: Iterable[str]) -> dict[str, str]:
    """The checksum of each of the `corpora` whose footage is on this machine. Raises like `record`."""
    folders = local(root, loaded)
    by_folder: dict[Path, str] = {}  # corpora may share a folder
    found = {}
    for name in corpora:
        if name not in folders or not (folder := (root / folders[name]).resolve()).is_dir():
            continue
        if folder not in by_folder:
            by_folder[folder] = folder_hash(
                folder, _database_path(root, folder), f"{_STAGE} {name}"
            )
        found[name] = by_folder[folder]
        if getattr(loaded.corpora[name], "listed_in", None):  # the list may lie outside the folder
            from pipelines.clips.corpora import selection  # it imports OpenCV

            listing = selection.list_file(loaded.corpora[name], experiments.original(root))
            if listing and listing.is_file():
                found[name] = digests.md5(found[name].encode() + listing.read_bytes())
        if table := getattr(loaded.corpora[name], "caption_table", None):  # and so may the table
            file = experiments.original(root) / os.path.expanduser(table)
            if file.is_file():
                found[name] = digests.md5((found[name] + digests.sha256(file)).encode())
    return found


def check_caption_table(root: Path, loaded: Params, name: str) -> None:
    """Check that an edit of the table of captions of the corpus `name` would be noticed.

    A local table is a part of the corpus's checksum. Footage in a bucket or from DVC has no such
    checksum, and DVC watches only its `source`.

    Raises:
        VSRError: the table is neither in the checksum nor inside the `source`.
    """
    source = loaded.corpora[name].source
    table = getattr(loaded.corpora[name], "caption_table", None)
    if table is None or (name in local(root, loaded) and "://" not in table):
        return
    if not Path(os.path.normpath(root / table)).is_relative_to(os.path.normpath(root / source)):
        raise VSRError(
            f"params.yaml: an edit of {table}, the captions of {name}, would go unnoticed, because "
            f"it or the footage is in a bucket or comes from DVC: put the table into {source}."
        )


def check_watched(root: Path, loaded: Params, name: str) -> None:
    """Refuse footage that DVC provides if DVC would miss an edit of its list or its clips.

    Raises:
        VSRError: `listed_in` lies outside the `source`, or a stage's output has a linked folder.
    """
    corpus = loaded.corpora[name]
    if name not in local_footage(loaded) or name in local(root, loaded):
        return
    folder = Path(os.path.normpath(root / corpus.source))
    listing = getattr(corpus, "listed_in", None)
    if listing and not Path(os.path.normpath(root / listing)).is_relative_to(folder):
        raise VSRError(
            f"params.yaml: an edit of {listing}, the list of {name}, would go unnoticed, because "
            f"the footage comes from DVC: put the list into {corpus.source}."
        )
    if link := _linked_folder_in(folder):
        raise VSRError(
            f"{link} is a link to a folder, whose changes DVC does not see: have the stage that "
            f"makes {corpus.source} link or copy the files themselves."
        )


def file_checksums(root: Path, folder: Path) -> dict[str, str]:
    """The MD5 of each file of a folder of footage, by its relative path. Raises like `record`."""
    folder = folder.resolve()
    return file_hashes(folder, _database_path(root, folder), f"{_STAGE} {folder.name}")


def _database_path(root: Path, folder: Path) -> Path:
    """The file that remembers the checksums of a folder's files."""
    return experiments.original(root) / ".vsr" / "sources" / digests.of_text(ascii(folder))


def write(root: Path, corpus: str, data: bytes) -> None:
    """Write a corpus's checksum file, unless it has these bytes already."""
    path = root / checksum_file(corpus)
    if not path.is_file() or path.read_bytes() != data:
        path.parent.mkdir(parents=True, exist_ok=True)
        atomic.write(path, data)


def _comes_from_dvc(root: Path, folder: Path) -> bool:
    """Whether a folder is inside, or contains, an output of `dvc add` or of a stage.

    Such a folder stays a direct dependency, so that DVC makes it before any stage reads it. But DVC
    does not look into linked folders, so an added folder with such a link gets a checksum too.
    """
    if not folder.is_relative_to(root):
        return False
    places = [path for path in (folder, *folder.parents) if path.is_relative_to(root)]
    # `dvc add` leaves a `.dvc` file beside what it adds.
    if any(os.path.isfile(f"{path}.dvc") for path in places) or any(folder.glob("?*.dvc")):
        return _linked_folder_in(folder) is None
    for place in places:
        for out in _outputs(place):
            if f"{folder}/".startswith(out) or out.startswith(f"{folder}/"):
                return True
    return False


def _linked_folder_in(folder: Path) -> Path | None:
    """The first link to a folder below `folder`; None if there is none."""
    for parent, names, _ in os.walk(folder):
        for name in sorted(names):
            if Path(parent, name).is_symlink():
                return Path(parent, name)
    return None


def _outputs(folder: Path) -> Iterator[str]:
    """Yield the outputs of a folder's dvc.yaml, each ending in `/` or before its first variable."""
    try:
        stages = yaml.load((folder / "dvc.yaml").read_bytes(), yaml.CSafeLoader)["stages"]
        for stage in (each.get("do", each) for each in stages.values()):
            for out in stage.get("outs", ()):
                path = out if isinstance(out, str) else next(iter(out))
                whole = os.path.normpath(folder / stage.get("wdir", "") / path)
                yield f"{whole}/".partition("${")[0]
    except OSError, yaml.YAMLError, KeyError, TypeError, AttributeError:
        return  # there is no such file, or DVC will say what is wrong with it
