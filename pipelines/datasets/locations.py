"""Finds data sets on this machine, and links them into a workspace.

params.yaml names a data set as `datasets/<folder>`, which is the same on every machine. The link there says where it lies on this one.
"""

from __future__ import annotations

import os
from pathlib import Path

from pipelines.datasets.registry import DATASETS, LINKS, Dataset
from pipelines.params import Params
from pipelines.support import downloads, settings
from pipelines.support.errors import VSRError

VARIABLE = settings.DATA.name


def cache() -> Path:
    """The folder that data sets are downloaded to by default."""
    return downloads.cache() / "datasets"


def folders() -> list[Path]:
    """The folders to search, the cache last.

    Raises:
        VSRError: an entry of `VSR_DATA` is not a folder.
    """
    named = [folder.expanduser().absolute() for folder in settings.DATA.get()]
    for folder in named:
        if not folder.is_dir():
            raise VSRError(
                f"{VARIABLE}={folder} is not a folder: set it to the folder that holds your data sets, or unset it."
            )
    return [*named, cache()]


def find(dataset: Dataset) -> Path | None:
    """The folder of a data set, in any case of its letters; None if there is none. Raises as `folders`."""
    there = (
        path
        for folder in folders()
        if folder.is_dir()
        for path in [folder / dataset.folder, *sorted(folder.iterdir())]
    )
    return next(
        (
            path
            for path in there
            if path.name.casefold() == dataset.folder.casefold() and path.is_dir()
        ),
        None,
    )


def link(root: Path, dataset: Dataset, folder: Path) -> None:
    """Link a data set into the workspace `root`, unless a folder of the user's is in that place."""
    path = root / dataset.source
    if path.exists() and (not path.is_symlink() or path.samefile(folder)):
        return
    path.parent.mkdir(exist_ok=True)
    (path.parent / ".gitignore").write_text("*\n")
    path.unlink(missing_ok=True)
    path.symlink_to(folder.absolute(), target_is_directory=True)


def named_by(source: str) -> str | None:
    """The name of the data set that a `source` of params.yaml stands for, if any."""
    return next(
        (name for name, dataset in DATASETS.items() if Path(source) == Path(LINKS, dataset.folder)),
        None,
    )


def link_all(root: Path, params: Params) -> None:
    """Link the data sets that params.yaml names and the workspace lacks, as far as this machine has them. Raises as `folders`."""
    for corpus in params.corpora.values():
        name = named_by(corpus.source)
        if name and not (root / corpus.source).exists() and (folder := find(DATASETS[name])):
            link(root, DATASETS[name], folder)


def how_to_get(source: str) -> str:
    """What to do about a `source` that does not exist, as the end of a sentence."""
    name = named_by(source)
    if source.startswith(("~", "$")):
        return f"DVC does not expand {source[0]}, so write the full path, {os.path.expandvars(os.path.expanduser(source))}"
    if name is None:
        return "create it, or correct its path in params.yaml"
    return f"run `vsr fetch {name}`, or set {VARIABLE} to the folder that holds {DATASETS[name].folder}"
