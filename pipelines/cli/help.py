"""The options of `vsr` itself, and the layout of `--help` where it differs from Typer's."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping, Sequence
from typing import Annotated, Any

import typer
from typer.core import TyperCommand, TyperGroup, TyperOption


def _print_version(wanted: bool) -> None:
    if wanted:
        from importlib import metadata

        print(f"vsr {metadata.version('vsr')}")
        raise typer.Exit


def options(
    version: Annotated[
        bool,
        typer.Option(
            "--version", callback=_print_version, is_eager=True, help="Print the version."
        ),
    ] = False,
    debug: Annotated[
        bool,
        typer.Option("--debug", help="Show the traceback of an error; works with every command."),
    ] = False,
) -> None:
    """The options of `vsr` itself."""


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
