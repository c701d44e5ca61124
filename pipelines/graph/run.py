"""One run of a stage, finished or planned, in the terms of dvc.lock."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

from pipelines.params import FILES
from pipelines.support import layout
from pipelines.support.checkout import CELLS

CODE = Path(layout.CODE)
"""The folder with the fingerprints, through which DVC sees code."""

OWN_METRIC = "metrics."
"""The prefix of a workspace's own metric among the entries of a fingerprint."""

STAGE_CODE = f"{layout.CODE}/stages/"
"""The folder with the fingerprint of each stage's code."""

FOREIGN = "foreign"
"""The kind of the stages that a user has added to dvc.yaml."""


@dataclass(frozen=True)
class Run:
    """What a stage read and wrote.

    Attributes:
        command: its command line.
        params: the values that it depends on as they are written, by file and dotted key.
        deps: the hash of each other dependency, by its path in the workspace.
        outs: the hash of each output, by its path. The hashes are empty until it has run.
    """

    command: str
    params: Mapping[str, Mapping[str, Any]]
    deps: Mapping[str, str]
    outs: Mapping[str, str]

    @classmethod
    def from_entry(cls, entry: Mapping[str, Any]) -> Run:
        """Convert an entry of dvc.lock or of DVC's run cache."""
        return cls(
            command=str(entry.get("cmd", "")),
            params=entry.get("params", {}),
            deps=hashes(entry, "deps"),
            outs=hashes(entry, "outs"),
        )

    @cached_property
    def kind(self) -> str:
        """The module below `stages` that does the work, such as `train` or `externals.restore`."""
        for path in self.deps:
            if path.startswith(STAGE_CODE):
                fingerprint = path.removeprefix(STAGE_CODE).removesuffix(".json")
                return fingerprint.partition("@")[0]  # `score@<corpus>` is a `score`
        return FOREIGN

    def values_of(self, file: str) -> dict[str, Any]:
        """The values of params.yaml or of a recipe file that it depends on, by dotted key.

        They include those that cells.json holds in place of that file, because no user wrote them.
        """
        values = dict(self.params.get(file, {}))
        for key, value in self.params.get(CELLS.name, {}).items():
            section, _, inner = key.partition(".")
            if section in FILES and FILES[section].as_posix() == file:
                values[inner] = value
            elif section not in FILES and file == "params.yaml":
                values[key] = value
        return values

    @cached_property
    def points(self) -> dict[str, Mapping[str, Any]]:
        """The keys of a recipe that each point of its search tries, by the point's folder."""
        points: dict[str, Mapping[str, Any]] = {}
        for key, value in self.values_of("params.yaml").items():
            if key.startswith("experiments.") and isinstance(value, Mapping):
                points |= value.get("search") or {}
        return {f"{layout.TRAINED}/{name}": values for name, values in points.items()}

    @property
    def inputs(self) -> list[str]:
        """The paths of the dependencies that are data, and not fingerprints of code."""
        return [path for path in self.deps if not is_fingerprint(Path(path))]

    def option(self, name: str) -> str | None:
        """The value of the option `--<name>` on the command line; None if it is not given."""
        words = self.command.split()
        if f"--{name}" not in words[:-1]:
            return None
        return words[words.index(f"--{name}") + 1]

    def listed(self, name: str) -> list[str]:
        """The values of an option that has several, as in `--priors sam,raft`."""
        option = self.option(name)
        return option.split(",") if option else []

    def output(self, folder: str | None = None) -> str:
        """The hash of the output below `folder`, such as `data/hr`; "" if there is none.

        Without `folder`, it is the hash of the run's first output.
        """
        for path, md5 in self.outs.items():
            if folder is None or path.startswith(f"{folder}/"):
                return md5
        return ""

    def has_inputs_of(self, other: Run) -> bool:
        """Whether both runs have the same command, params and dependencies, as DVC sees them."""
        return (self.command, self.params, self.deps) == (other.command, other.params, other.deps)


def hashes(entry: Mapping[str, Any], kind: str) -> dict[str, str]:
    """The MD5 of each of the `deps` or `outs` (`kind`) of a dvc.lock entry that has one, by path."""
    return {item["path"]: str(item["md5"]) for item in entry.get(kind, []) if "md5" in item}


def is_fingerprint(path: Path) -> bool:
    """Whether a path, relative to the workspace, is that of a fingerprint."""
    return path.suffix == ".json" and CODE in path.parents


def folder_of(path: str) -> str:
    """The fixed beginning of a path, without the names that a user chose.

    For example, `data/lr/holidays/bi_x4` gives `data/lr`, and `splits/reds.json` gives `splits`.
    """
    parts = path.split("/")
    return "/".join(parts[:2]) if parts[0] == layout.DATA else parts[0]
