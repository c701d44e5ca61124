"""Rewrites the imports of `models.parts` in a user's networks. Release 0.3 split that package."""

from __future__ import annotations

import re

from pipelines.support import checkout

_PACKAGES = ("common", "backbones", "heads", "diffusion", "diffusion.sdatc", "diffusion.star")
"""The packages of `models` to which its modules have moved."""

_FROM_PARTS = re.compile(
    r"^( *)from models\.parts import (?:\(([^)#]*)\)|([\w ,]+\w))", re.MULTILINE
)


def rewritten(source: str) -> str:
    """The source with each module of `models.parts` imported from where it is today."""
    source = _FROM_PARTS.sub(_one_import_per_module, source)
    return re.sub(r"\bmodels\.parts\.(\w+)", lambda found: f"{_home(found[1])}.{found[1]}", source)


def _one_import_per_module(statement: re.Match[str]) -> str:
    indent, in_brackets, in_line = statement.groups()
    lines = []
    for listed in (in_brackets or in_line).split(","):
        if words := listed.split():  # `warp`, or `warp as w`
            lines.append(f"{indent}from {_home(words[0])} import {' '.join(words)}")
    return "\n".join(lines)


def _home(module: str) -> str:
    """The package that has a module today. An unknown module stays, and Python reports it."""
    for package in _PACKAGES:
        if checkout.CODE.joinpath("models", *package.split("."), f"{module}.py").is_file():
            return f"models.{package}"
    return "models.parts"
