"""Decides what a network takes: an image, a window of frames or a clip, and anything besides."""

from __future__ import annotations

import ast

from pipelines.tools.basicsr import custom_code
from pipelines.tools.basicsr.account import Section
from pipelines.tools.basicsr.definitions import Definition
from pipelines.tools.basicsr.fork import Fork
from pipelines.tools.basicsr.known_classes import DATASETS, MANUAL, ModelClass, Takes


def takes_of(options: Section, model: ModelClass, fork: Fork) -> Takes:
    """Return the network's kind of input, according to the file's model or data set class.

    If both are custom, it is inferred from their names and keys, and a difference says so.
    """
    if model.takes:
        return model.takes
    datasets = options.section("datasets")
    sections = [datasets.section(key) for key in datasets if datasets.peek(key, dict, None)]
    for section in sections:
        if known := DATASETS.get(section.peek("type", str)):
            return known.takes
    takes, reason = _inferred(options, sections, model, fork)
    options.section("network_g").differs(
        "type",
        f"Only the fork's own classes say what the network gets. It is imported with `takes: "
        f"{takes}`, since {reason}. `vsr repro --trial` tries that.",
    )
    return takes


def _inferred(
    options: Section, sections: list[Section], model: ModelClass, fork: Fork
) -> tuple[Takes, str]:
    """Return the likely input under custom data set classes, and the reason for it."""
    names = [options.peek("model_type", str)]
    for section in sections:
        if section.peek("num_frame", int, 0) < 0:
            return "clip", f"`{section.name('num_frame')}` is negative"
        names.append(section.peek("type", str))
    for name in names:
        if "recurrent" in name.lower():
            return "clip", f"{name} is called recurrent"
    for key in "flip_seq", "center_frame_only":
        if readers := custom_code.readers(model.custom, key):
            return "clip", f"{readers[0]} reads `{key}`, as BasicSR's recurrent model class does"
    for name in names[1:]:
        definition = fork.registered("DATASET", name)
        for member in fork.ancestry(definition) if definition else []:
            if bases := [base for base in member.bases if base in DATASETS]:
                return DATASETS[bases[0]].takes, f"{name} extends {bases[0]}"
    lengths = [each.peek("num_frame", int) for each in sections if each.peek("num_frame", int, 0)]
    if lengths and model.is_video and all(length % 2 for length in lengths):
        return "window", "`num_frame` is odd, and nothing is called recurrent"
    if lengths or model.is_video:
        return "clip", "the file is for videos, and nothing in it describes a window"
    return "image", "no data set has `num_frame`"


def check_forward(section: Section, network: Definition, fork: Fork) -> None:
    """Tell the user if the network's `forward` needs more than frames, such as motion vectors."""
    forwards = [
        each.methods["forward"] for each in fork.ancestry(network) if "forward" in each.methods
    ]
    need = _further_inputs(forwards[0]) if forwards else None
    if need is None:
        return
    section.differs("type", f"{network.name}.forward {need}, but it gets only the LR frames.")
    section.account.to_do.append(
        f"Put {network.name} into a class that supplies its further inputs, and name that under "
        f"`network.class`: {MANUAL} has an example."
    )


def _further_inputs(forward: ast.FunctionDef) -> str | None:
    """Describe what a `forward` needs besides frames, to follow a subject; None if nothing."""
    signature = forward.args
    positional = [each.arg for each in (*signature.posonlyargs, *signature.args)][1:]
    required = positional[1 : len(positional) - len(signature.defaults)]
    for argument, default in zip(signature.kwonlyargs, signature.kw_defaults, strict=True):
        if default is None:
            required.append(argument.arg)
    if required:
        return f"also needs {', '.join(required)}"
    keys = []
    for node in ast.walk(forward):
        match node:
            case ast.Subscript(ast.Name(name), ast.Constant(str(key))) if name in positional[:1]:
                keys.append(key)
    return f"takes a dictionary of {', '.join(dict.fromkeys(keys))}" if keys else None
