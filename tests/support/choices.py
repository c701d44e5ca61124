"""params.yaml and the files beside it as one tree, to be changed and written."""

from __future__ import annotations

import copy
import shutil
from functools import lru_cache
from pathlib import Path
from typing import Any

from yaml import CSafeDumper, CSafeLoader, dump, load

from pipelines.params import FILES, ROOT, Params
from pipelines.workspace import yaml_editor

Tree = dict[str, Any]
RELEASED = Path(__file__).parents[1] / "released" / "params_d887e7c.yaml"
SYSTEMS = ROOT / "studies" / "systems.yaml"
"""A whole params.yaml with hand-written priors, experiments, baselines, tests and suites."""


def systems() -> Params:
    """The params of the study `systems`."""
    return yaml_editor.check(ROOT, {Path("params.yaml"): SYSTEMS.read_text()})


def put_systems(folder: Path) -> Path:
    """Make a folder a workspace of the study `systems`; returns the path of its params.yaml."""
    shutil.copytree(ROOT / "recipes", folder / "recipes", dirs_exist_ok=True)
    shutil.copy(ROOT / "dvc.yaml", folder)
    return Path(shutil.copy(SYSTEMS, folder / "params.yaml"))


def shipped(root: Path | None = None, file: Path | str = "params.yaml") -> Tree:
    """What a workspace has, the maps that have files of their own among it. By default the
    params.yaml of release d887e7c, which has a small experiment for every kind of method.
    `shipped(ROOT, SYSTEMS)` is that study.
    """
    tree = _read(root / file if root else RELEASED)
    tree.pop("version", None)
    if not root:
        tree["corpora"]["parallax"]["source"] = "data/code/parallax.json"
    return tree | {name: _read((root or ROOT) / path) for name, path in FILES.items()}


def _read(file: Path) -> Tree:
    return copy.deepcopy(_parsed(file.read_text()))


@lru_cache(maxsize=8)
def _parsed(text: str) -> Tree:
    return load(text, CSafeLoader)


def put(folder: Path, tree: Tree) -> Path:
    """Write a tree; returns the path of its params.yaml."""
    for name, file in FILES.items():
        (folder / file).parent.mkdir(parents=True, exist_ok=True)
        text = (ROOT / file).read_text()
        if name != "methods" or tree[name] != _parsed(text):  # dumping them is slow
            text = dump(tree[name], Dumper=CSafeDumper, sort_keys=False)
        (folder / file).write_text(text)
    path = folder / "params.yaml"
    rest = {name: value for name, value in tree.items() if name not in FILES}
    path.write_text(dump(rest, Dumper=CSafeDumper, sort_keys=False))
    return path
