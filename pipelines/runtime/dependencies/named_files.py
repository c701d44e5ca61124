"""Finds the workspace's files that a user's networks and metrics may open by relative paths."""

from __future__ import annotations

import ast
import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from pipelines import params
from pipelines.support import checkout, user_code
from pipelines.support.errors import VSRError

_OF_THE_PIPELINE = {"data", "datasets", "mlruns", "report", "results", checkout.NETWORKS.name}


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


def _strings(source: str | bytes) -> Iterator[str]:
    with suppress(SyntaxError, ValueError):  # importing the file reports it
        for node in ast.walk(ast.parse(source)):
            if isinstance(node, ast.Constant) and isinstance(node.value, str):
                yield node.value
