"""Finds and verifies weights on this machine."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

from pipelines import params
from pipelines.params.base import is_path
from pipelines.support import checkout, settings
from pipelines.support.disk import digests, downloads, files
from pipelines.support.disk.downloads import Unreachable
from pipelines.support.errors import VSRError
from pipelines.weights.download import WrongChecksum, download
from pipelines.weights.registry import COPIES, REGISTRY, Weights, find, recognise

VARIABLE = settings.WEIGHTS.name

_PICKLED = (".bin", ".pt", ".pth", ".ckpt", ".pkl", ".pickle")

_SEARCHED = range(2**10, 2**30)
"""Sizes in bytes of the files that are hashed to find weights under another name."""


class Missing(VSRError):
    """Published weights are neither on this machine nor downloadable. `brief` is a short reason."""

    def __init__(self, message: str, brief: str = "") -> None:
        super().__init__(message)
        self.brief = brief


def resolve(name: str) -> Path:
    """Return the verified path of published weights, or of a transformers model's folder.

    Downloads published weights if necessary.

    Args:
        name: name of published weights, or the path (see `is_path`) of a folder with `config.json`
            and `model.safetensors`.

    Raises:
        VSRError: the name is unknown, a file is not the published one, or it is missing and cannot
            be downloaded; or the folder lacks a file or has pickled weights.
    """
    if is_path(name):
        return _model_folder(name)
    path = local(name)
    if path is not None:
        return path
    weights = find(name)
    cache = downloads.cache()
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
    path = _find(cache, name, weights)
    assert path is not None
    return path


def checkpoint(name: str, sha256: str | None = None) -> Path:
    """Return the checkpoint file of a network, downloading published weights if necessary.

    Args:
        name: name of published weights, or the path of your own file, see `is_path`.
        sha256: the expected first digits of the sha256 of your own file, or None for no check.

    Raises:
        VSRError: see `resolve`; or your own file is missing or has a different sha256.
    """
    if not is_path(name):
        if find(name).folder:
            raise VSRError(
                f"the weights {name!r} belong to a prior: choose those of a network, whose names "
                "start with the name of the network."
            )
        return resolve(name)
    path = files.local(params.ROOT / Path(name).expanduser())
    if not path.is_file():
        raise VSRError(
            f"weights {name!r}: the file {path} does not exist: use the path of a checkpoint, or "
            "the name of published weights."
        )
    if sha256 is not None and not (actual := digests.sha256(path)).startswith(sha256):
        raise VSRError(
            f"weights {name!r}: the sha256 of {path} is {actual}, but params.yaml has {sha256}: "
            "update params.yaml to use this file, or restore the old file."
        )
    return path


def local(name: str) -> Path | None:
    """Find and verify published weights on this machine without downloading; None if missing.

    A file is also recognised by its sha256, under any name and at any depth in the folders of
    `VSR_WEIGHTS`.

    Raises:
        VSRError: the name is unknown, or a file is not the published one.
    """
    weights = find(name)
    if weights.shipped:
        return _shipped_file(name, weights)
    candidates = (_find(folder, name, weights) for folder in folders())
    return next((path for path in candidates if path is not None), None) or _find_by_digest(weights)


def _shipped_file(name: str, weights: Weights) -> Path:
    ((file, sha256),) = weights.files.items()
    path = checkout.CODE / weights.url / file
    if not path.is_file() or digests.sha256(path) != sha256:
        raise VSRError(
            f"the weights {name!r} come with the package, but {path} is missing or damaged: "
            "install the package again."
        )
    return path


def _find_by_digest(weights: Weights) -> Path | None:
    """Find weights by their sha256 under any file name in the folders of `VSR_WEIGHTS`.

    Returns None on other nodes than the driver's, which cannot search those folders.
    """
    if weights.folder or files.is_remote():
        return None
    wanted = (*weights.files.values(), *weights.ports.values())
    with digests.remembered(downloads.cache() / "digests.json") as sha256:
        for folder in folders()[:-1]:
            for path in _candidates(folder):
                if sha256(path).startswith(wanted):
                    return path
        return None


def _candidates(folder: Path) -> Iterator[Path]:
    for path in digests.files_below(folder):
        if path.stat().st_size in _SEARCHED and os.access(path, os.R_OK):
            yield path


def identify(name: str, path: Path) -> str:
    """Return the published name of the checkpoint at `path` if its sha256 is known, else `name`.

    `name` is the value of `weights` in params.yaml.
    """
    return (recognise(digest(path)) if is_path(name) else None) or name


def how_to_get(name: str) -> str:
    """Say how to get missing published weights, as a machine-independent phrase "needs …"."""
    weights = find(name)
    files = " and ".join(f"{name}/{file}" if weights.folder else file for file in weights.files)
    return (
        f"needs the weights {name!r}: put {files} from {weights.url} into the folder that "
        f"VSR_WEIGHTS names, or run `vsr weights --download {name}`"
    )


def describe(name: str, path: Path | None = None) -> str:
    """Describe weights for the user, by their published name or by the bare name of their file.

    `path` is the file that `checkpoint` returned, if known.
    """
    if path is not None:
        name = identify(name, path)
        if digest(path) == COPIES.get(name):
            return (
                f"{name} from a repacked copy, which has not been compared with the publisher's "
                "file"
            )
    if is_path(name):
        return f"parameters of the file {Path(name).name}"
    return f"pretrained weights {name}"


def record(name: str, path: Path) -> dict[str, str]:
    """Return the fields `weights` and `weights_sha256` for a network's record.

    `weights` is the published name, or else `./` and the name of the file.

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
    """Return the folder at the path `name`, checking that it has a transformers model to load.

    Only the safetensors format is accepted.
    """
    folder = files.local(params.ROOT / Path(name).expanduser())
    if not folder.is_dir():
        fault = "is a file, not a folder" if folder.exists() else "does not exist"
        raise VSRError(
            f"weights {name!r}: {folder} {fault}: use a folder with config.json and "
            "model.safetensors, or the name of published weights such as "
            f"{next(key for key, known in REGISTRY.items() if known.folder)!r}."
        )
    absent = [
        file for file in ("config.json", "model.safetensors") if not (folder / file).is_file()
    ]
    if not absent:
        return folder
    if pickled := sorted(path.name for path in folder.iterdir() if path.suffix in _PICKLED):
        raise VSRError(
            f"weights {name!r}: {folder} has {pickled[0]} but no {' and no '.join(absent)}: "
            "pickled files are not loaded, because they can run code; save the model again with "
            "transformers' `save_pretrained`."
        )
    raise VSRError(
        f"weights {name!r}: {folder} has no {' and no '.join(absent)}: use a folder written by "
        "transformers' `save_pretrained`, with the weights in one file."
    )


def folders() -> list[Path]:
    """The folders to search for published weights: those in `VSR_WEIGHTS`, then the cache.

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
        model_folder = files.local(folder / name)
        parts = {model_folder / file: sha256 for file, sha256 in weights.files.items()}
        if not all(path.is_file() for path in parts):
            return None
        for path, sha256 in parts.items():
            _verify(name, path, sha256)
        return model_folder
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
    url = weights.address(file)
    relative = f"{name}/{file}" if weights.folder else file
    return Missing(
        f"the weights {name!r} are not in {searched}, and {url} cannot be downloaded ({reason}): "
        f"download it on a machine with internet access (`curl -L -o {file} '{url}'`), put it into "
        f"a folder as {relative} and set VSR_WEIGHTS to that folder.",
        f"needs {url}, which cannot be downloaded ({reason})",
    )


def _verify(name: str, path: Path, sha256: str) -> None:
    if not (actual := digests.sha256(path)).startswith(sha256):
        raise VSRError(
            f"{path} is not the published {name}, its sha256 starts with {actual[:12]}, not "
            f"{sha256[:12]}: move it away, and it is downloaded again."
        )
