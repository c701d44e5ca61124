"""Writes the text of dvc.yaml, and the `graph` of cells.json that it iterates over."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import TypeVar

from pipelines.graph.kind import Input, Output, Param, StageKind
from pipelines.graph.kinds import preflight, report
from pipelines.graph.registry import all_kinds
from pipelines.graph.study import Study
from pipelines.support import checkout

Declared = TypeVar("Declared", Input, Param)

_HEADING = """\
# The stage graph, generated from the declarations in pipelines/graph/kinds.
# It iterates over cells.json, which is generated from params.yaml, so new entries need no change here.
# DVC has no optional dependencies. A stage that lacks one which is marked "if any" repeats another.
"""


def graph(study: Study | None) -> dict[str, dict[str, Mapping[str, object]]]:
    """The values of each stage of a study, by kind and key. Without a study, no kind has a stage."""
    maps: dict[str, dict[str, Mapping[str, object]]] = {}
    for kind in all_kinds().values():
        if kind.entries:
            entries = kind.entries(study) if study else ()
            maps[kind.name] = {entry.key: kind.item(entry) for entry in entries}
    return maps


def text(python: str = checkout.PLAIN) -> str:
    """The text of dvc.yaml.

    Args:
        python: the beginning of each command; see `checkout.python`. With any other than the
            default, the project's code is taken to lie outside the workspace.
    """
    kinds = dict(all_kinds())
    if python != checkout.PLAIN:
        kinds[preflight.CODE.name] = replace(preflight.CODE, **preflight.CODE_IF_INSTALLED)
    lines = [_HEADING, "vars:", f"  - {checkout.CELLS}:graph", "", report.METRICS_AND_PLOTS]
    lines.append("stages:")
    for kind in kinds.values():
        lines += [textwrap.indent("\n".join(_group(kind, python)), "  "), ""]
    return "\n".join(lines)


def _group(kind: StageKind, python: str) -> Iterator[str]:
    if kind.comment:
        yield f"# {kind.comment}"
    yield f"{kind.name}:"
    if kind.entries:
        yield f"  foreach: ${{graph.{kind.name}}}"
        yield "  do:"
    yield textwrap.indent("\n".join(_body(kind, python)), "    " if kind.entries else "  ")


def _body(kind: StageKind, python: str) -> Iterator[str]:
    yield f"desc: {kind.description}"
    module = "${item.module}" if kind.tool_module else kind.module
    options = "${item.options}" if kind.options or kind.selectors else ""
    yield f"cmd: {python} stages.{module} {kind.arguments}{options}".rstrip()
    if kind.always_changed:
        yield _commented("always_changed: true", kind.always_changed)
    if kind.params:
        yield "params:"
    for param in _one_per_slot(kind.params):
        if param.slot:
            yield _commented(f"  - ${{item.{param.slot}}}", param.comment)
        elif param.file == "params.yaml" and param.key:
            yield _commented(f"  - {param.key}", param.comment)
        else:
            yield _commented(f"  - {param.file}:", param.comment)
            if param.key:
                yield f"      - {param.key}"
    inputs = [*kind.inputs, kind.own_code] if kind.own_code else kind.inputs
    if inputs:
        yield "deps:"
    for each in _one_per_slot(inputs):
        yield from _input(each)
    if kind.outputs:
        yield "outs:"
    for output in kind.outputs:
        yield from _output(output)


def _one_per_slot(declared: Iterable[Declared]) -> Iterator[Declared]:
    taken = set()
    for each in declared:
        if each.slot is None or each.slot not in taken:
            taken.add(each.slot)
            yield each


def _input(each: Input) -> Iterator[str]:
    if each.slot is None:
        paths = [each.path]
    elif each.most == 1:
        paths = [f"${{item.{each.slot}}}"]
    else:
        paths = [f"${{item.{each.slot}[{place}]}}" for place in range(each.most)]
    yield _commented(f"  - {paths[0]}", each.comment)
    yield from (f"  - {path}" for path in paths[1:])


def _output(output: Output) -> Iterator[str]:
    has_options = output.persists or not output.is_cached
    yield _commented(f"  - {output.path}{':' if has_options else ''}", output.comment)
    if not output.is_cached:
        yield "      cache: false"
    if output.persists:
        yield "      persist: true"


def _commented(line: str, comment: str | None) -> str:
    return f"{line} # {comment}" if comment else line
