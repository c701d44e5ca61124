"""Finds data sets on this machine, and links them into a workspace.

params.yaml names a data set as `datasets/<folder>` on every machine. That path is a symbolic link
to the data set's location on this machine.
"""

from __future__ import annotations

import os
from pathlib import Path

from pipelines.clips.datasets.registry import DATASETS, LINKS, Dataset
from pipelines.params import Params
from pipelines.support import settings
from pipelines.support.disk import downloads
from pipelines.support.errors import VSRError

VARIABLE = settings.DATA.name


def cache() -> Path:
    """The folder that data sets are downloaded to by default."""
    return downloads.cache() / "datasets"


def folders() -> list[Path]:
    """The folders to search for data sets: those in `VSR_DATA`, then the cache.

    Raises:
        VSRError: an entry of `VSR_DATA` is not a folder.
    """
    named = [folder.expanduser().absolute() for folder in settings.DATA.get()]
    for folder in named:
        if not folder.is_dir():
            raise VSRError(
                f"{VARIABLE}={folder} is not a folder: set it to the folder that holds your data "
                "sets, or unset it."
            )
    return [*named, cache()]


def find(dataset: Dataset) -> Path | None:
    """Find a data set's folder, ignoring case, or return None. Raises like `folders`."""
    candidates = (
        path
        for folder in folders()
        if folder.is_dir()
        for path in [folder / dataset.folder, *sorted(folder.iterdir())]
    )
    return next(
        (
            path
            for path in candidates
            if path.name.casefold() == dataset.folder.casefold() and path.is_dir()
        ),
        None,
    )


def link(root: Path, dataset: Dataset, folder: Path) -> None:
    """Link a data set's `folder` into the workspace `root`, unless a real folder is in the way."""
    path = root / dataset.source
    if path.exists() and (not path.is_symlink() or path.samefile(folder)):
        return
    path.parent.mkdir(exist_ok=True)
    if not (path.parent / ".gitignore").exists():
        (path.parent / ".gitignore").write_text("*\n")
    path.unlink(missing_ok=True)
    path.symlink_to(folder.absolute(), target_is_directory=True)


def named_by(source: str) -> str | None:
    """The name of the published data set that a `source` in params.yaml is or lies in, or None."""
    for name, dataset in DATASETS.items():
        if Path(source).is_relative_to(Path(LINKS, dataset.folder)):
            return name
    return None


def link_all(root: Path, params: Params) -> None:
    """Link every data set that params.yaml names, the workspace lacks and this machine has.

    Raises like `folders`.
    """
    for corpus in params.corpora.values():
        name = named_by(corpus.source)
        if name and not (root / corpus.source).exists() and (folder := find(DATASETS[name])):
            link(root, DATASETS[name], folder)


def how_to_get(source: str) -> str:
    """Advice on a corpus `source` that does not exist, worded as the end of an error message."""
    name = named_by(source)
    if source.startswith(("~", "$")):
        return (
            f"DVC does not expand {source[0]}, so write the full path, "
            f"{os.path.expandvars(os.path.expanduser(source))}"
        )
    if name is None:
        return "create it, or correct its path in params.yaml"
    return (
        f"run `vsr fetch {name}`, or set {VARIABLE} to the folder that holds "
        f"{DATASETS[name].folder}"
    )
