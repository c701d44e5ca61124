"""Describes the running package for a cluster that lacks it: its files and its requirements.

The answers are the same whether it was installed from a wheel or is a checkout.
"""

from __future__ import annotations

import tomllib
from contextlib import suppress
from importlib import metadata
from pathlib import Path
from typing import Any

from packaging.requirements import Requirement

from pipelines.own_code.file_names import OUR_PACKAGES
from pipelines.runtime.storage import sent_files
from pipelines.support import checkout

_EXTRAS = ("image", "iqa", "lmdb")
"""The extras that a stage may need."""


def files() -> dict[str, bytes]:
    """The content of each file that a wheel installs, by its path there."""
    sources = {name: name for name in OUR_PACKAGES}
    if not checkout.INSTALLED:  # the recipes and studies then lie outside the packages
        sources |= _pyproject()["tool"]["hatch"]["build"]["targets"]["wheel"]["force-include"]
    strays = {checkout.CODE / path for path in sent_files.strays()}
    contents = {}
    for name, target in sources.items():
        source = checkout.CODE / name
        for file in source, *source.rglob("*"):
            if file.is_file() and file not in strays and "__pycache__" not in file.parts:
                contents[Path(target, file.relative_to(source)).as_posix()] = file.read_bytes()
    return dict(sorted(contents.items()))


def python_versions() -> str:
    """The versions of Python that the package supports, such as `>=3.14,<3.15`."""
    if checkout.INSTALLED:
        return metadata.metadata("vsr")["Requires-Python"]
    return str(_pyproject()["project"]["requires-python"])


def requirements(extra: str = "") -> list[Requirement]:
    """The libraries that the package always needs, or else those of one extra."""
    if not checkout.INSTALLED:  # the metadata of an editable install may be outdated
        project = _pyproject()["project"]
        texts = project["optional-dependencies"][extra] if extra else project["dependencies"]
        return [Requirement(text) for text in texts]
    declared = [Requirement(text) for text in metadata.requires("vsr") or ()]
    if extra:
        return [each for each in declared if each.marker and each.marker.evaluate({"extra": extra})]
    return [each for each in declared if not each.marker]


def pinned(ray_version: str) -> list[str]:
    """The requirements and the installed extras in this machine's versions, except for Ray."""
    wanted = requirements()
    for extra in _EXTRAS:
        wanted += requirements(extra)
    lines = []
    for each in wanted:
        with suppress(metadata.PackageNotFoundError):
            # A build such as `+cpu` suits only this machine.
            version = metadata.version(each.name).partition("+")[0]
            extras = f"[{','.join(sorted(each.extras))}]" if each.extras else ""
            lines.append(f"{each.name}{extras}=={ray_version if each.name == 'ray' else version}")
    return lines


def _pyproject() -> dict[str, Any]:
    return tomllib.loads((checkout.CODE / "pyproject.toml").read_text(encoding="utf-8"))
