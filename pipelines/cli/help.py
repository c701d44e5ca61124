"""The layout of `--help`, where it differs from Typer's."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from typer.core import TyperCommand, TyperGroup, TyperOption


def description(function: Callable[..., None]) -> str:
    """A command's docstring with each paragraph in one line, so that only the terminal wraps it."""
    paragraphs = (inspect.getdoc(function) or "").split("\n\n")
    return "\n\n".join(" ".join(paragraph.split()) for paragraph in paragraphs)


def _without_types_of_flags(parameters: list[Any]) -> list[Any]:
    for parameter in parameters:
        if isinstance(parameter, TyperOption) and parameter.is_flag:
            parameter.metavar = ""  # Typer would show <bool>, as if the flag took a value
    return parameters


class Group(TyperGroup):
    """`vsr` itself."""

    def get_params(self, ctx: Any) -> list[Any]:
        return _without_types_of_flags(super().get_params(ctx))


def command_class(panels: Mapping[str, Sequence[str]]) -> type[TyperCommand]:
    """The class of a subcommand. `panels` has its options, such as `--tile`, by heading."""
    headings = {option: heading for heading, options in panels.items() for option in options}

    class Command(TyperCommand):
        def get_params(self, ctx: Any) -> list[Any]:
            for parameter in self.params:
                if isinstance(parameter, TyperOption):
                    parameter.rich_help_panel = headings.get(parameter.opts[0])
            return _without_types_of_flags(super().get_params(ctx))

    return Command
