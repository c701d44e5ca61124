"""Finds and verifies weights on this machine."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

from pipelines import params
from pipelines.params.base import is_path
from pipelines.support import checkout, digests, downloads, files, settings
from pipelines.support.errors import VSRError
from pipelines.weights.download import Unreachable, WrongChecksum, download
from pipelines.weights.registry import COPIES, REGISTRY, Weights, find, recognise

VARIABLE = settings.WEIGHTS.name

_PICKLED = (".bin", ".pt", ".pth", ".ckpt", ".pkl", ".pickle")

_SEARCHED = range(2**10, 2**30)
"""Sizes in bytes of the files that are hashed to find weights under another name."""


class Missing(VSRError):
    """Published weights are not on this machine and cannot be downloaded. `brief` says so in few words."""

    def __init__(self, message: str, brief: str = "") -> None:
        super().__init__(message)
        self.brief = brief


def resolve(name: str) -> Path:
    """The verified file of published weights, or the folder of a transformers model. Downloads published weights if necessary.

    Args:
        name: name of published weights, or the path (see `is_path`) of a folder with `config.json` and `model.safetensors`.

    Raises:
        VSRError: the name is unknown, a file is not the published one, or it is missing and cannot be downloaded; or the folder
            lacks a file or has pickled weights.
    """
    if is_path(name):
        return _model_folder(name)
    found = local(name)
    if found is not None:
        return found
    weights, cache = find(name), downloads.cache()
    target = cache / name if weights.folder else cache
    for file, sha256 in weights.files.items():
        if not (target / file).exists():
            try:
                download(name, weights.address(file), target / file, sha256)
            except Unreachable as error:
                raise _not_found(name, file, error) from error
            except WrongChecksum as error:
                raise Missing(
                    str(error),
                    f"needs {weights.address(file)}, whose download has a wrong checksum",
                ) from error
    found = _find(cache, name, weights)
    assert found is not None
    return found


def checkpoint(name: str, sha256: str | None = None) -> Path:
    """The file with the weights of a network.

    Args:
        name: name of published weights, or the path of your own file, see `is_path`.
        sha256: the expected first digits of the sha256 of your own file, or None for no check.

    Raises:
        VSRError: as `resolve`; or your own file is missing or has another sha256.
    """
    if not is_path(name):
        if find(name).folder:
            raise VSRError(
                f"the weights {name!r} belong to a prior: choose those of a network, whose names start with the name of the network."
            )
        return resolve(name)
    path = files.local(params.ROOT / Path(name).expanduser())
    if not path.is_file():
        raise VSRError(
            f"weights {name!r}: the file {path} does not exist: use the path of a checkpoint, or the name of published weights."
        )
    if sha256 is not None and not (actual := digests.sha256(path)).startswith(sha256):
        raise VSRError(
            f"weights {name!r}: the sha256 of {path} is {actual}, but params.yaml has {sha256}: update params.yaml to use this file, or "
            "restore the old file."
        )
    return path


def local(name: str) -> Path | None:
    """The verified file or folder of published weights on this machine, or None if they are missing.

    A file is also recognised by its sha256, under any name and at any depth in the folders of `VSR_WEIGHTS`.

    Raises:
        VSRError: the name is unknown, or a file is not the published one.
    """
    weights = find(name)
    if weights.shipped:
        return _shipped(name, weights)
    found = (_find(folder, name, weights) for folder in folders())
    return next((path for path in found if path is not None), None) or _renamed(weights)


def _shipped(name: str, weights: Weights) -> Path:
    ((file, sha256),) = weights.files.items()
    path = checkout.CODE / weights.url / file
    if not path.is_file() or digests.sha256(path) != sha256:
        raise VSRError(
            f"the weights {name!r} come with the package, but {path} is missing or damaged: install the package again."
        )
    return path


def _renamed(weights: Weights) -> Path | None:
    """The file of weights under another name; a node cannot search the folders of the driver."""
    if weights.folder or files.is_remote():
        return None
    wanted = (*weights.files.values(), *weights.ports.values())
    with digests.remembered(downloads.cache() / "digests.json") as sha256:
        return next(
            (
                path
                for folder in folders()[:-1]
                for path in _candidates(folder)
                if sha256(path).startswith(wanted)
            ),
            None,
        )


def _candidates(folder: Path) -> Iterator[Path]:
    for path in digests.files_below(folder):
        if path.stat().st_size in _SEARCHED and os.access(path, os.R_OK):
            yield path


def identify(name: str, path: Path) -> str:
    """The name of published weights if the file at `path` is theirs, else `name`, the value of `weights` in params.yaml."""
    return (recognise(digest(path)) if is_path(name) else None) or name


def how_to_get(name: str) -> str:
    """How to get missing published weights, as a phrase "needs …" that is the same on every machine."""
    weights = find(name)
    files = " and ".join(f"{name}/{file}" if weights.folder else file for file in weights.files)
    return f"needs the weights {name!r}: put {files} from {weights.url} into the folder that VSR_WEIGHTS names"


def describe(name: str, path: Path | None = None) -> str:
    """Weights as text, without the folder of a file. `path` is the file that `checkpoint` returned, if it is known."""
    if path is not None:
        name = identify(name, path)
        if digest(path) == COPIES.get(name):
            return f"{name} from a repacked copy, which has not been compared with the publisher's file"
    return (
        f"parameters of the file {Path(name).name}"
        if is_path(name)
        else f"pretrained weights {name}"
    )


def record(name: str, path: Path) -> dict[str, str]:
    """The entries for weights in the record of a network: their name, or that of their file, and their sha256.

    Args:
        name: the value of `weights` in params.yaml.
        path: the file that `checkpoint` returned.
    """
    name = identify(name, path)
    return {"weights": f"./{path.name}" if is_path(name) else name, "weights_sha256": digest(path)}


def digest(path: Path) -> str:
    """The sha256 of a weights file, or of the weights in the folder of a transformers model."""
    return digests.sha256(path / "model.safetensors" if path.is_dir() else path)


def _model_folder(name: str) -> Path:
    """The folder at a path, if it holds a transformers model in the safetensors format."""
    folder = files.local(params.ROOT / Path(name).expanduser())
    if not folder.is_dir():
        fault = "is a file, not a folder" if folder.exists() else "does not exist"
        raise VSRError(
            f"weights {name!r}: {folder} {fault}: use a folder with config.json and model.safetensors, "
            f"or the name of published weights such as {next(key for key, known in REGISTRY.items() if known.folder)!r}."
        )
    absent = [
        file for file in ("config.json", "model.safetensors") if not (folder / file).is_file()
    ]
    if not absent:
        return folder
    if pickled := sorted(path.name for path in folder.iterdir() if path.suffix in _PICKLED):
        raise VSRError(
            f"weights {name!r}: {folder} has {pickled[0]} but no {' and no '.join(absent)}: pickled files are not loaded, because they "
            "can run code; save the model again with transformers' `save_pretrained`."
        )
    raise VSRError(
        f"weights {name!r}: {folder} has no {' and no '.join(absent)}: use a folder written by transformers' `save_pretrained`, "
        "with the weights in one file."
    )


def folders() -> list[Path]:
    """The folders to search for published weights, the cache last.

    Raises:
        VSRError: an entry of `VSR_WEIGHTS` is not a folder.
    """
    named = settings.WEIGHTS.get()
    for folder in named:
        if not files.is_remote() and not folder.is_dir():
            raise VSRError(
                f"{VARIABLE}={folder} is not a folder: set it to a folder of weights, or unset it."
            )
    return [*named, downloads.cache()]


def _find(folder: Path, name: str, weights: Weights) -> Path | None:
    """The verified weights in a folder, or None if any file is missing."""
    if weights.folder:
        whole = files.local(folder / name)
        parts = {whole / file: sha256 for file, sha256 in weights.files.items()}
        if not all(path.is_file() for path in parts):
            return None
        for path, sha256 in parts.items():
            _verify(name, path, sha256)
        return whole
    for file, sha256 in (*weights.files.items(), *weights.ports.items()):
        path = files.local(folder / file)
        if path.is_file():
            if digests.sha256(path) != weights.ports.get(file):
                _verify(name, path, sha256)
            return path
    return None


def _not_found(name: str, file: str, reason: Unreachable) -> Missing:
    """The error for weights that are neither on this machine nor downloadable."""
    weights = find(name)
    searched = ", ".join(map(str, folders()))
    url, relative = weights.address(file), f"{name}/{file}" if weights.folder else file
    return Missing(
        f"the weights {name!r} are not in {searched}, and {url} cannot be downloaded ({reason}): download it on a machine with internet "
        f"access (`curl -L -o {file} '{url}'`), put it into a folder as {relative} and set VSR_WEIGHTS to that folder.",
        f"needs {url}, which cannot be downloaded ({reason})",
    )


def _verify(name: str, path: Path, sha256: str) -> None:
    if not (actual := digests.sha256(path)).startswith(sha256):
        raise VSRError(
            f"{path} is not the published {name}, its sha256 starts with {actual[:12]}, not {sha256[:12]}: "
            "move it away, and it is downloaded again."
        )
