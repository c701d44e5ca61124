"""The command `vsr`.

Each subcommand is a function in a module of this package. It imports what it needs when it is
called, so that `vsr --help` is fast.
"""

from __future__ import annotations

import io
import os
import sys
from collections.abc import Callable
from itertools import takewhile
from typing import TYPE_CHECKING

from pipelines.support import settings
from pipelines.support.console import logs
from pipelines.support.console.exits import translate_errors
from pipelines.support.machine.cpu import collect_rarely
from pipelines.support.machine.system import require_posix

if TYPE_CHECKING:
    import typer

_POSIX_ONLY = {
    "add",
    "clean",
    "debug",
    "doctor",
    "import",
    "init",
    "jobs",
    "migrate",
    "repro",
    "submit",
    "tune",
    "ui",
}
"""The commands that run stages, or prepare and lock workspaces for them."""


def main() -> None:
    """Run the command line; errors that the user can fix are printed as one sentence."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        # File names can contain bytes that are not valid text.
        sys.stdout.reconfigure(errors="backslashreplace")
    if "--debug" in takewhile("--".__ne__, sys.argv):  # before or after the subcommand
        sys.argv.remove("--debug")
        os.environ[settings.DEBUG.name] = "1"
    logs.configure()
    with translate_errors():
        _run()


def _run() -> None:
    from pipelines.support import checkout

    if _POSIX_ONLY.intersection(sys.argv[1:2]) and "--help" not in sys.argv:
        require_posix(f"`vsr {sys.argv[1]}`")
    if (_POSIX_ONLY - {"tune"}).intersection(sys.argv[1:2]):
        collect_rarely()
    # `doctor` reports this check with its others, and `migrate` fixes what it finds.
    if sys.argv[1:2] not in (["doctor"], ["migrate"]):
        checkout.check()
    if root := checkout.workspace_here():
        checkout.use_networks(root / checkout.NETWORKS)
    application()(prog_name="vsr")


def application() -> typer.Typer:
    """Build the command with all its subcommands."""
    import typer  # imported here, so that `translate_errors` handles Ctrl-C during the import

    from pipelines.cli.cluster import jobs, submit
    from pipelines.cli.debug import debug
    from pipelines.cli.degrade_and_export import degrade, export
    from pipelines.cli.diagnose import diagnose, pick
    from pipelines.cli.help import Group, command_class, description, options
    from pipelines.cli.importing import import_options
    from pipelines.cli.maintenance import clean, doctor, migrate, sources
    from pipelines.cli.networks import card, export_network
    from pipelines.cli.paper import viewers
    from pipelines.cli.published import fetch, weights
    from pipelines.cli.report import report, ui
    from pipelines.cli.repro import repro
    from pipelines.cli.restore import PANELS, restore
    from pipelines.cli.scores import compare, score
    from pipelines.cli.tune import preview, tune
    from pipelines.cli.workspace import add, init

    app = typer.Typer(
        cls=Group,
        description="Video super-resolution: degrade, restore and score footage, and reproduce the "
        "comparison defined in params.yaml.",
        no_args_is_help=True,
        pretty_exceptions_enable=False,
    )
    app.callback()(options)
    groups: dict[str, tuple[Callable[..., None], ...]] = {
        "Your footage": (restore, tune, preview, diagnose, pick, degrade, score),
        "Networks and data sets": (weights, card, export_network, fetch),
        "Comparisons in a workspace": (
            init,
            add,
            import_options,
            repro,
            report,
            compare,
            viewers,
            ui,
            export,
        ),
        "A remote cluster": (submit, jobs),
        "Maintenance": (doctor, debug, migrate, clean, sources),
    }
    for heading, commands in groups.items():
        for command in commands:
            layout = command_class(PANELS if command is restore else {})
            name = "import" if command is import_options else None  # a keyword of Python
            text = description(command)
            app.command(name, cls=layout, description=text, rich_help_panel=heading)(command)
    return app
