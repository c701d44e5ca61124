"""The layout of `--help`, where it differs from Typer's."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from typer.core import TyperCommand, TyperGroup, TyperOption


def description(function: Callable[..., None]) -> str:
    """Return a command's docstring with each paragraph on one line, for the terminal to wrap."""
    paragraphs = (inspect.getdoc(function) or "").split("\n\n")
    return "\n\n".join(" ".join(paragraph.split()) for paragraph in paragraphs)


def _without_types_of_flags(parameters: list[Any]) -> list[Any]:
    for parameter in parameters:
        if isinstance(parameter, TyperOption) and parameter.is_flag:
            parameter.metavar = ""  # Typer would show <bool>, as if the flag took a value
    return parameters


class Group(TyperGroup):
    """The top-level command `vsr`, whose help shows flags without a type."""

    def get_params(self, ctx: Any) -> list[Any]:
        return _without_types_of_flags(super().get_params(ctx))


def command_class(panels: Mapping[str, Sequence[str]]) -> type[TyperCommand]:
    """Return a subcommand class whose help groups the options under headings.

    `panels` maps each heading to its options, such as `--tile`.
    """
    headings = {option: heading for heading, options in panels.items() for option in options}

    class Command(TyperCommand):
        def get_params(self, ctx: Any) -> list[Any]:
            for parameter in self.params:
                if isinstance(parameter, TyperOption):
                    parameter.rich_help_panel = headings.get(parameter.opts[0])
            return _without_types_of_flags(super().get_params(ctx))

    return Command
