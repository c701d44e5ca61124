"""Reads a checkpoint file, or says what the file is instead. No code of a file is run."""

from __future__ import annotations

import pickle
import re
import warnings
import zipfile
from pathlib import Path

import safetensors
import torch

from models.common import inert, record

_SOURCE = "give the PyTorch checkpoint (.pth, .ckpt or .safetensors) that it was made from"
_UNPACK = "unpack it, and give the checkpoint in it"
_ANOTHER = "give a PyTorch checkpoint (.pth, .ckpt or .safetensors)"

_BY_CONTENT = (
    (
        rb"\s*version https://git-lfs",
        "a Git LFS pointer, not the file itself: fetch the file, e.g. with `git lfs pull`",
    ),
    (
        rb"(?i)\s*(<!doctype html|<html)",
        "a web page, not a checkpoint: download the file that the page links to",
    ),
    (rb"\x08[\x01-\x20][\x12\x1a\x3a]", f"an ONNX model, which onnxruntime runs: {_SOURCE}"),
    (rb"7767517\s", f"an ncnn model: {_SOURCE}"),
    (rb"GGUF", f"a GGUF model: {_SOURCE}"),
    (rb"....TFL3", f"a TensorFlow Lite model: {_ANOTHER}"),
    (rb"\x89HDF", f"an HDF5 file, as Keras writes: {_ANOTHER}"),
    (rb"\x93NUMPY", f"a NumPy array: {_ANOTHER}"),
    (rb"MATLAB \d", f"a MATLAB file: {_ANOTHER}"),
    (
        rb"\x1f\x8b\x08|BZh\d|\xfd7zXZ|7z\xbc\xaf|Rar!|\x28\xb5\x2f\xfd|.{257}ustar",
        f"an archive: {_UNPACK}",
    ),
    (rb"\x89PNG|\xff\xd8\xff|....ftyp|\x1a\x45\xdf\xa3", f"an image or a video: {_ANOTHER}"),
)
_BY_SUFFIX = {
    **dict.fromkeys((".engine", ".trt", ".plan"), f"a TensorRT engine: {_SOURCE}"),
    **dict.fromkeys(
        (".pb", ".index", ".meta", ".data-00000-of-00001"), f"a TensorFlow model: {_ANOTHER}"
    ),
    **dict.fromkeys(
        (".yml", ".yaml", ".json", ".py", ".toml"),
        f"a configuration or code, without weights: {_ANOTHER}",
    ),
    ".onnx": f"an ONNX model, which onnxruntime runs: {_SOURCE}",
    ".bin": f"not a file of PyTorch, perhaps one of ncnn or OpenVINO: {_SOURCE}",
    ".mlmodel": f"a Core ML model: {_SOURCE}",
    ".pdparams": f"a checkpoint of PaddlePaddle: {_ANOTHER}",
    ".t7": f"a checkpoint of Lua Torch: {_ANOTHER}",
    ".caffemodel": f"a Caffe model: {_ANOTHER}",
}
_BY_MEMBER = (
    (r"[^/]*/constants\.pkl", f"a TorchScript program, whose code is not run here: {_SOURCE}"),
    (
        r"([^/]*/)?(archive_format|serialized_exported_program\.json)",
        f"a program of torch.export: {_SOURCE}",
    ),
    (r"[^/]*/data\.pkl", None),
    (r"[^/]*\.npy", f"a set of NumPy arrays: {_ANOTHER}"),
    (r"model\.weights\.h5", f"a Keras model: {_ANOTHER}"),
    (r".*", f"a ZIP archive: {_UNPACK}"),
)
_LEGACY = b"\x8a\x0a\x6c\xfc\x9c\x46\xf9\x20\x6a\xa8\x50\x19"
"""The pickled number that files of `torch.save` began with before PyTorch 1.6."""


def read(path: Path) -> tuple[object, dict[str, str]]:
    """Return the content of a checkpoint, and its metadata if it is a safetensors file.

    Objects other than tensors and containers become `inert.Inert`.

    Raises:
        ValueError: the file is missing, damaged, or of another kind.
    """
    if not path.is_file():
        raise ValueError(
            f"{path} {'is a folder' if path.is_dir() else 'does not exist'}: give the path of a checkpoint."
        )
    with path.open("rb") as file:
        head = file.read(512)
    if not head:
        raise ValueError(f"{path} is empty: download it again.")
    record.check_weights(path)
    if head[7:9] == b"\0{":  # the header follows its 8-byte length
        return _safetensors(path)
    if unloadable := _other_kind(path, head):
        raise ValueError(f"{path} is {unloadable}.")
    if head.startswith(b"PK\3\4") or _LEGACY in head[:32]:
        return _load_pickle(path), {}
    if path.suffix.lower() == ".safetensors":
        return _safetensors(path)
    kind = (
        "a pickle that `torch.save` did not write"
        if head.startswith(b"\x80")
        else "not a PyTorch checkpoint"
    )
    raise ValueError(f"{path} is {kind}: {_ANOTHER}.")


def _other_kind(path: Path, head: bytes) -> str | None:
    """Say what a file is and what to do with it, if it is of a known kind that cannot be loaded."""
    if head.startswith(b"PK\3\4"):
        try:
            with zipfile.ZipFile(path) as archive:
                members = archive.namelist()
        except zipfile.BadZipFile, NotImplementedError, UnicodeDecodeError:
            return None  # for PyTorch to judge
        for pattern, kind in _BY_MEMBER:
            if any(re.fullmatch(pattern, name) for name in members):
                return kind
        return None
    if _LEGACY in head[:32]:
        return None
    by_content = (kind for pattern, kind in _BY_CONTENT if re.match(pattern, head, re.DOTALL))
    return next(by_content, _BY_SUFFIX.get(path.suffix.lower()))


def _safetensors(path: Path) -> tuple[object, dict[str, str]]:
    try:
        with safetensors.safe_open(path, framework="pt") as file:
            return {key: file.get_tensor(key) for key in file.keys()}, file.metadata() or {}  # noqa: SIM118 - not a mapping
    except (safetensors.SafetensorError, OSError) as error:
        raise ValueError(
            f"{path} cannot be read as safetensors ({error}): download it again."
        ) from error


def _load_pickle(path: Path) -> object:
    try:
        with path.open("rb") as file, warnings.catch_warnings():
            warnings.simplefilter("ignore")  # about protocols and the source code of classes
            try:
                return torch.load(file, map_location="cpu", weights_only=True)
            except pickle.UnpicklingError:
                # Not for TorchScript, which `torch.load` would run here: it has raised another
                # error above.
                file.seek(0)
                return torch.load(file, map_location="cpu", weights_only=False, pickle_module=inert)
    except Exception as error:  # torch raises many different errors for damaged files
        reason = str(error).strip().split("\n")[0].split(". ")[0] or type(error).__name__
        raise ValueError(
            f"{path} cannot be read as a PyTorch checkpoint ({reason}): copy or download it again."
        ) from error
