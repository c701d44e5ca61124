"""Reads single stages of dvc.yaml with today's params, without building DVC's whole graph."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import cache
from pathlib import Path
from typing import Any

from pipelines.graph.run import hashes
from pipelines.runtime.dvc import lockfile
from pipelines.runtime.dvc.lockfile import Entry
from pipelines.runtime.repository import repository
from pipelines.support.checkout import CELLS
from pipelines.support.errors import VSRError


class Definitions:
    """The stages that a workspace's dvc.yaml defines.

    Args:
        cells: stands for the content of cells.json, which may be older than params.yaml.

    Raises:
        VSRError: DVC cannot read dvc.yaml.
    """

    def __init__(self, root: Path, cells: Mapping[str, Any]) -> None:
        from dvc.exceptions import DvcException
        from dvc.parsing import DataResolver

        self._root = root
        self._cells = cells
        self._repo = repository(root)
        self._read_yaml = cache(self._parse_yaml)
        self.entry = cache(self._resolve)
        self._outputs_of_group = cache(self._list_outputs)
        try:
            pipeline = self._read_yaml(str(lockfile.GRAPH))
            # DVC gets the given `graph` instead of the one that the file on disk has.
            variables = [
                {"graph": cells["graph"]} if each == f"{CELLS}:graph" else each
                for each in pipeline.get("vars", [])
            ]
            self._resolver = DataResolver(self._repo, str(root), pipeline | {"vars": variables})
        except DvcException as error:
            raise VSRError(
                f"DVC cannot read the stages of {root}: {' '.join(str(error).split())}."
            ) from error
        self._groups: dict[str, Any] = pipeline.get("stages", {})

    def _resolve(self, stage: str) -> Entry | None:
        """A stage as dvc.lock would record it now, with empty hashes.

        Returns None if dvc.yaml has no such stage, or one of its params is missing.
        """
        from dvc.exceptions import DvcException

        try:
            definition = self._resolver.resolve_one(stage)[stage]
            values = self._read_params(definition.get("params", []))
        except DvcException, KeyError, TypeError, FileNotFoundError:
            return None
        deps = [lockfile.item(path, "") for path in definition.get("deps", [])]
        outs = [lockfile.item(path, "") for path in _output_paths(definition)]
        return {"cmd": definition["cmd"], "params": values, "deps": deps, "outs": outs}

    def maker(self, path: str) -> str | None:
        """Return the name of the stage that writes the output `path`, or None if there is none."""
        for group, definition in self._groups.items():
            templates = _output_paths(definition.get("do", definition))
            may_match = any(path.startswith(each.partition("${")[0]) for each in templates)
            if may_match and (stage := self._outputs_of_group(group).get(path)):
                return stage
        return None

    def _list_outputs(self, group: str) -> dict[str, str]:
        """Map each output path of a group of stages, such as `train`, to the stage that writes it."""
        definition = self._resolver.definitions[group]
        is_loop = hasattr(definition, "get_generated_names")
        makers = {}
        for stage in definition.get_generated_names() if is_loop else [group]:
            for path in hashes(self.entry(stage) or {}, "outs"):
                makers[path] = stage
        return makers

    def _read_params(self, listed: list[str | dict[str, list[str] | None]]) -> dict[str, Any]:
        """The values of a stage's `params` in dvc.yaml, by file and dotted key."""
        values: dict[str, dict[str, Any]] = {}
        for item in listed:
            files = {"params.yaml": [item]} if isinstance(item, str) else item
            for file, keys in files.items():
                tree = self._read_yaml(file)
                if file == CELLS.name:
                    tree = {**tree, **self._cells}
                for key in keys or tree:
                    value = tree
                    for part in key.split("."):
                        value = value[part]
                    values.setdefault(file, {})[key] = value
        return values

    def _parse_yaml(self, file: str) -> Any:
        from dvc.utils.serialize import load_path

        return load_path(str(self._root / file), self._repo.fs)


def _output_paths(definition: Mapping[str, Any]) -> Iterator[str]:
    """Yield the paths of a stage's outputs, which dvc.yaml lists alone or with their options."""
    for section in ("outs", "metrics"):
        for output in definition.get(section, ()):
            yield output if isinstance(output, str) else next(iter(output))
