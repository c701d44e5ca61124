"""Finds the workspace's files that a user's networks and metrics may open by relative paths."""

from __future__ import annotations

import ast
import os
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path

from pipelines import params
from pipelines.support import checkout, digests, user_code
from pipelines.support.errors import VSRError

_OF_THE_PIPELINE = {"data", "datasets", "mlruns", "report", "results", checkout.NETWORKS.name}
_TENSORS = (".bin", ".ckpt", ".mat", ".npy", ".npz", ".onnx", ".pkl", ".pt", ".pth", ".safetensors")


def find(root: Path) -> list[Path]:
    """The topmost existing paths that a string in their code or options names, except footage."""
    if not (root / params.FILES["methods"]).is_file():
        return []
    loaded = params.load(root / "params.yaml")
    users = [(metric.code, metric.options) for metric in loaded.metrics.values()]
    entries: list[params.MethodProfile] = [*loaded.experiments.values(), *loaded.baselines.values()]
    for entry in entries:
        profile = loaded.methods[entry.method][entry.profile]
        own = f"{checkout.NETWORKS / entry.method}.py:"
        users.append((profile.network.class_ if profile.network else own, profile.options))
    texts: set[str] = set()
    for reference, options in users:
        with suppress(VSRError):  # a network of `models`, or a file that its stage will miss
            file = user_code.file_of(user_code.split(reference)[0], root)
            sources = user_code.Repository(file).files.values() if file else ()
            texts.update(
                _strings(repr(options)), *(_strings(each.read_bytes()) for each in sources)
            )
    footage = [Path(corpus.source) for corpus in loaded.corpora.values()]
    paths = {
        path
        for path in (Path(os.path.normpath(text)) for text in texts)
        if not str(path).startswith((".", "/"))
        and path.parts[0] not in _OF_THE_PIPELINE
        and os.path.exists(root / path)
        and not any(source.is_relative_to(path) for source in footage)
    }
    return sorted(path for path in paths if paths.isdisjoint(path.parents))


def of_options(options: Mapping[str, object], root: Path) -> dict[str, str]:
    """The SHA-256 of each file of the workspace that a value of these options names."""
    return _digests(_strings(repr(options)), root)


def of_code(sources: Iterable[Path], root: Path) -> dict[str, str]:
    """The SHA-256 of each file of the workspace that Python files spell out and only read.

    These are files of tensors, and the arguments of `open`. A file that the code also writes is left
    out, or every run would outdate itself.
    """
    read: set[str] = set()
    written: set[str] = set()
    for node in (node for file in sources for node in _nodes(file.read_bytes())):
        read.update(text for text in _texts([node]) if text.endswith(_TENSORS))
        if isinstance(node, ast.Call):
            name = getattr(node.func, "attr", getattr(node.func, "id", ""))
            modes = [*node.args[1:2], *(each.value for each in node.keywords if each.arg == "mode")]
            if name == "open":
                (written if {*"wax+"} & {*"".join(_texts(modes))} else read).update(
                    _texts(node.args[:1])
                )
            elif name.startswith(("save", "dump")):
                written.update(_texts(node.args))
    return _digests(read - written, root)


def _digests(texts: Iterable[str], root: Path) -> dict[str, str]:
    paths = {os.path.normpath(text) for text in texts} - {"params.yaml"}
    return {
        path: digests.sha256(root / path)
        for path in sorted(paths)
        if not os.path.isabs(path) and os.path.isfile(root / path)
    }


def _strings(source: str | bytes) -> Iterator[str]:
    return _texts(_nodes(source))


def _texts(nodes: Iterable[ast.AST]) -> Iterator[str]:
    for node in nodes:
        if isinstance(node, ast.Constant) and isinstance(node.value, str):
            yield node.value


def _nodes(source: str | bytes) -> Iterator[ast.AST]:
    with suppress(SyntaxError, ValueError):  # importing the file reports it
        yield from ast.walk(ast.parse(source))
