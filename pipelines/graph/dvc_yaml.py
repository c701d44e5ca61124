"""Writes the text of dvc.yaml, and the `graph` of cells.json that it iterates over."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from pipelines.graph import generated_params
from pipelines.graph.kind import Input, Output, Param, StageKind
from pipelines.graph.kinds import preflight, report
from pipelines.graph.registry import all_kinds
from pipelines.graph.study import Study
from pipelines.support import checkout

_HEADING = """\
# The stage graph, generated from the declarations in pipelines/graph/kinds.
# It iterates over cells.json, which is generated from params.yaml, so new entries need no change here.
# DVC has no optional dependencies. A stage that lacks one which is marked "if any" repeats another.
# A stage's params are those of params.yaml and the recipes. cells.json has a copy of those that a comparison generates.
"""


def cells(study: Study | None) -> dict[str, Any]:
    """What dvc.yaml reads of cells.json. Without a study, no kind has a stage.

    `graph` has the values of each stage, by kind and key. The other keys are `generated_params`.
    """
    graph: dict[str, dict[str, Mapping[str, object]]] = {}
    generated: dict[str, Any] = {}
    for kind in all_kinds().values():
        if not kind.entries:
            continue
        graph[kind.name] = {}
        for entry in kind.entries(study) if study else ():
            item = kind.item(entry)
            if study and kind.may_be_generated:
                places, copied = generated_params.locate(kind, entry, study.loaded)
                item |= places
                generated |= copied
            graph[kind.name][entry.key] = item
    return {"graph": graph, **generated_params.nested(generated)}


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
    yield from _located_params(kind) if kind.may_be_generated else _written_params(kind)
    inputs = [*kind.inputs, kind.own_code] if kind.own_code else kind.inputs
    if inputs:
        yield "deps:"
    for each in _one_per_slot(inputs):
        yield from _input(each)
    if kind.outputs:
        yield "outs:"
    for output in kind.outputs:
        yield from _output(output)


def _written_params(kind: StageKind) -> Iterator[str]:
    for param in _one_per_slot(kind.params):
        if param.file == "params.yaml" and param.key:
            yield _commented(f"  - {_key(param)}", param.comment)
        else:
            yield _commented(f"  - {param.file}:", param.comment)
            if param.key:
                yield f"      - {param.key}"


def _located_params(kind: StageKind) -> Iterator[str]:
    """The params of a kind whose entries name their files; see `generated_params.py`."""
    plain = [param for param in _one_per_slot(kind.params) if param.file == "params.yaml"]
    if plain:
        yield "  - ${item.params}:"
    for param in plain:
        yield _commented(f"      - {_key(param)}", param.comment)
    if any(param.file != "params.yaml" for param in kind.params):
        yield from ("  - ${item.recipes}:", "      - ${item.recipe}")


def _key(param: Param) -> str:
    return f"${{item.{param.slot}}}" if param.slot else str(param.key)


def _one_per_slot[Declared: (Input, Param)](declared: Iterable[Declared]) -> Iterator[Declared]:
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
