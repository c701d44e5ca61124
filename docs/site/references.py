"""Writes the pages of docs/reference from the code: `python -m docs.site.references`."""

from __future__ import annotations

import ast
import inspect
import json
import re
import textwrap
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Any

import typer
from pydantic import BaseModel

import models
import vsr
from pipelines import cli, params
from pipelines.evaluation.protocols import PROTOCOLS
from pipelines.params.base import Strict
from pipelines.support import settings
from pipelines.weights import catalogue, registry

FOLDER = Path(__file__).resolve().parent.parent / "reference"
NOTICE = "<!-- Written from the code by `make docs`. -->"

Schema = dict[str, Any]


def table(heads: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """A Markdown table, without the columns that are empty."""
    cells = [[" ".join(cell.split()).replace("|", "\\|") for cell in row] for row in rows]
    used = [index for index in range(len(heads)) if any(row[index] for row in cells)]
    lines = [heads, ["---"] * len(heads), *cells] if cells else []
    return "\n".join(f"| {' | '.join(line[index] for index in used)} |" for line in lines)


def plain(text: str) -> str:
    """Text of a terminal as Markdown, in which options and stars stay as they are."""
    code = r"`([^`]*)`|(?<![\w-])(--[a-z][\w-]*)"
    return re.sub(code, r"`\1\2`", text).replace("*", "\\*")


def commands() -> Iterator[str]:
    """The paragraphs of the page on the commands, from Typer."""
    yield "# Commands"
    yield "`vsr --install-completion` adds tab completion to bash, zsh, fish and PowerShell."
    group: Any = typer.main.get_command(cli.application())
    heading = None
    for name, command in group.commands.items():
        if heading != (heading := command.rich_help_panel):
            yield f"## {heading}"
        shown = [each for each in command.params if not getattr(each, "hidden", False)]
        arguments = [_flag(each) for each in shown if each.param_type_name == "argument"]
        yield f"### vsr {name}"
        yield f"```text\n{' '.join(['vsr', name, '[OPTIONS]', *arguments])}\n```"
        yield plain(command.help)
        rows = ((f"`{_flag(each)}`", plain(each.help or ""), _default(each)) for each in shown)
        yield table(("argument or option", "meaning", "default"), rows)


def _flag(parameter: Any) -> str:
    """An argument's placeholder, or an option's spellings with the placeholder of its value."""
    if parameter.param_type_name == "argument":
        return str(parameter.metavar or parameter.name.upper())
    value = "" if parameter.is_flag else parameter.metavar or "VALUE"
    return f"{', '.join([*parameter.opts, *parameter.secondary_opts])} {value}".strip()


def _default(parameter: Any) -> str:
    value = parameter.default
    return "" if value is None or value is False or parameter.required else f"`{value}`"


class Schemas:
    """The sections of the pages on params.yaml and the recipes, from the pydantic schemas."""

    def __init__(self) -> None:
        root = params.Params.model_json_schema()
        self._schemas: dict[str, Schema] = {"Params": root, **root["$defs"]}
        self._classes = {each.__name__: each for each in _subclasses(Strict)}
        self._page_of: dict[str, str] = {}
        for page, first in ("recipes.md", ("Profile", "Step")), ("params.md", ("Params",)):
            for name in first:
                self._reach(name, page)

    def _reach(self, name: str, page: str) -> None:
        """Put a schema and those that it uses on a page, unless they have one."""
        if name not in self._page_of:
            self._page_of[name] = page
            for used in re.findall(r'"#/\$defs/(\w+)"', json.dumps(self._own(name))):
                self._reach(used, page)

    def _own(self, name: str) -> Schema:
        return {key: value for key, value in self._schemas[name].items() if key != "$defs"}

    def sections(self, page: str) -> Iterator[str]:
        """The paragraphs of all schemas on a page."""
        for name in (name for name, its in self._page_of.items() if its == page):
            schema = self._own(name)
            yield f"## {name}"
            if "properties" not in schema:
                yield f"One of: {self._type(schema, page)}."
                continue
            own = self._classes[name]
            if own.__doc__:
                yield inspect.cleandoc(own.__doc__)
            bases = (each for each in own.__mro__[::-1] if issubclass(each, Strict))
            meanings = {key: text for each in bases for key, text in _attributes(each).items()}
            yield table(
                ("key", "value", "default", "meaning"),
                (
                    (
                        f"`{key}`",
                        self._type(field, page),
                        "required" if key in schema.get("required", ()) else _value(field),
                        meanings.get(key, ""),
                    )
                    for key, field in schema["properties"].items()
                ),
            )

    def _type(self, schema: Schema, page: str) -> str:
        """The values that a schema allows, in words."""
        if "$ref" in schema:
            name = schema["$ref"].rpartition("/")[2]
            other = self._page_of[name]
            return f"[{name}]({'' if other == page else other}#{name.lower()})"
        if options := schema.get("anyOf") or schema.get("oneOf"):
            return " or ".join(self._type(option, page) for option in options)
        if values := schema.get("enum") or ("const" in schema and [schema["const"]]):
            return " or ".join(f"`{value}`" for value in values)
        match schema.get("type"):
            case "array":
                parts = schema.get("prefixItems") or [schema["items"]]
                return f"{'pair' if len(parts) == 2 else 'list'} of ({self._type(parts[0], page)})"
            case "object" if isinstance(values := schema.get("additionalProperties"), dict):
                return f"map to ({self._type(values, page)})"
        signs = {"minimum": "≥", "exclusiveMinimum": ">", "maximum": "≤", "exclusiveMaximum": "<"}
        bounds = [
            f"{sign} {schema[key]:g}" for key, sign in signs.items() if schema.get(key, 1e9) < 1e9
        ]
        words = {"string": "text", "object": "map", "null": "`null`", None: "any value"}
        kind = schema.get("type")
        return f"{words.get(kind, kind)} {', '.join(bounds)}".strip()


def _value(field: Schema) -> str:
    return f"`{json.dumps(field.get('default'))}`"


def _subclasses(base: type[BaseModel]) -> Iterator[type[BaseModel]]:
    for each in base.__subclasses__():
        yield each
        yield from _subclasses(each)


def _attributes(owner: type) -> dict[str, str]:
    """The docstring of each attribute of a class that has one."""
    (node,) = ast.parse(textwrap.dedent(inspect.getsource(owner))).body
    assert isinstance(node, ast.ClassDef)
    return {
        ast.unparse(first.target): ast.literal_eval(second.value)
        for first, second in pairwise(node.body)
        if isinstance(first, ast.AnnAssign) and isinstance(second, ast.Expr)
    }


def of_params() -> Iterator[str]:
    """The paragraphs of the page on params.yaml."""
    yield "# params.yaml"
    yield (
        f"The file also has the key `version`, which is {params.VERSION}. "
        "[The ideas](../concepts.md) explains its words."
    )
    yield from Schemas().sections("params.md")


def of_recipes() -> Iterator[str]:
    """The paragraphs of the page on the two files of recipes."""
    yield "# Recipes"
    yield (
        "`recipes/methods.yaml` maps each network to its [profiles](#profile). "
        "`recipes/degradations.yaml` maps each name to a list of [steps](#step)."
    )
    yield from Schemas().sections("recipes.md")


def python() -> Iterator[str]:
    """The paragraphs of the page on `vsr.*`, from its docstrings."""
    yield "# Python API"
    yield "[Python](../python.md) has examples, and says what is public."
    for prefix, module in ("vsr", vsr), ("vsr.models", models):
        yield f"## {prefix}"
        for name in module.__all__:
            value = getattr(module, name)
            yield f"### {prefix}.{name}"
            if not (inspect.isclass(value) and issubclass(value, Exception | models.Network)):
                yield f"```python\n{_signature(name, value)}\n```"
            yield from _docstring(inspect.getdoc(value) or "")


def _signature(name: str, value: Callable[..., object]) -> str:
    """The call of a function or class, with its defaults and without annotations."""
    signature = inspect.signature(value)
    bare = [each.replace(annotation=each.empty) for each in signature.parameters.values()]
    text = f"{name}{signature.replace(parameters=bare, return_annotation=signature.empty)}"
    # Such a default would print all its fields.
    text = re.sub(r"=(\w*Options)\([^()]*\)", r"=\1()", text)
    return "\n".join(textwrap.wrap(text, 96, subsequent_indent="    "))


def _docstring(text: str) -> Iterator[str]:
    """The paragraphs of a docstring, with its sections such as `Args:` as lists."""
    for paragraph in text.split("\n\n"):
        title, _, body = paragraph.partition("\n")
        if not re.fullmatch(r"[A-Z]\w+:", title):
            yield plain(" ".join(paragraph.split()))
            continue
        yield f"**{title}**"
        body = textwrap.dedent(body)
        items = re.split(r"\n(?=\S)", body) if re.match(r"[\w, ]+: ", body) else [body]
        yield "\n".join(f"- {plain(' '.join(item.split()))}" for item in items)


def weights() -> Iterator[str]:
    """The paragraphs of the page on pretrained weights, from the registry."""
    yield "# Weights"
    yield "`vsr weights NAME` says whether they are on this machine, and has published figures."
    yield "## In the package"
    yield (
        "They are under Apache-2.0. `vsr weights NAME` prints the command that trains them. "
        "Where the last column says yes, that command has given the same bytes."
    )
    yield table(
        ("name", "for", "trained on", "study", "experiment", "reproduced"),
        (
            (f"`{name}`", ours.purpose, registry.find(name).trained_on or "")
            + (f"`{ours.study}`" + (f" of {ours.release}" if ours.release else ""),)
            + (f"`{ours.experiment}`", "yes" if ours.exact else "no")
            for name, ours in catalogue.SHIPPED.items()
        ),
    )
    yield "## Published networks"
    theirs = {name: registry.find(name) for name in registry.network_weights()}
    yield table(
        ("name", "for", "trained on", "licence", "differs from the paper"),
        (
            (f"`{name}`", catalogue.PURPOSES[entry.network or ""], entry.trained_on or "")
            + (entry.licence, entry.differs or "")
            for name, entry in theirs.items()
            if not entry.shipped
        ),
    )
    yield "## Priors and metrics"
    yield table(
        ("name", "licence", "files"),
        (
            (f"`{name}`", entry.licence, ", ".join(f"`{file}`" for file in entry.files))
            for name, entry in registry.REGISTRY.items()
        ),
    )


def environment() -> Iterator[str]:
    """The paragraphs of the page on the `VSR_` variables, from the comments that declare them."""
    yield "# Environment variables"
    yield (
        "They say where work runs and which inputs are accepted. Those of "
        "[Ray, MLflow and Hugging Face](../architecture.md#environment) apply too."
    )
    rows = []
    for comment, key in re.findall(r"((?:^# .*\n)+)(\w+) = ", inspect.getsource(settings), re.M):
        setting = getattr(settings, key)
        name = setting.variable if isinstance(setting, settings.Limit) else setting.name
        default = f"{setting.default:,.0f}" if isinstance(setting.default, int | float) else None
        if not comment.startswith("# Internal"):
            rows.append((f"`{name}`", comment.replace("# ", ""), default or setting.default or ""))
    yield table(("variable", "meaning", "default"), rows)


def protocols() -> Iterator[str]:
    """The paragraphs of the page on the protocols, from their registry."""
    yield "# Protocols"
    yield "A [protocol](../metrics.md#protocols) says what a paper scores. Y is BT.601 luma."
    yield table(
        ("name", "channel", "border, pixels", "frames left out at each end", "scores"),
        (
            (f"`{name}`", each.channel.upper(), str(each.border), str(each.skip), each.source)
            for name, each in PROTOCOLS.items()
        ),
    )


PAGES = {
    "commands.md": commands,
    "params.md": of_params,
    "recipes.md": of_recipes,
    "python.md": python,
    "weights.md": weights,
    "protocols.md": protocols,
    "environment.md": environment,
}


def page(name: str) -> str:
    """The text of one of `PAGES`."""
    return "\n\n".join(filter(None, [NOTICE, *PAGES[name]()])) + "\n"


if __name__ == "__main__":
    for name in PAGES:
        (FOLDER / name).write_text(page(name), encoding="utf-8")
