"""The commands that show results: `vsr report` and `vsr ui`."""

from __future__ import annotations

import logging
import os
import webbrowser
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from pipelines.cli.paper import write_figure
from pipelines.support import layout
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from pipelines.evaluation.results import Cell
    from pipelines.params import Params

log = logging.getLogger(__name__)


def report(
    latex: Annotated[
        str | None,
        typer.Option(
            metavar="SUITE", help="Only print the table of this suite, or of `claims`, as LaTeX."
        ),
    ] = None,
    tables: Annotated[
        bool, typer.Option("--tables", help="Only print the tables, and write nothing.")
    ] = False,
    figure: Annotated[
        str | None,
        typer.Option(
            metavar="SUITE",
            help="Only write this suite's figures to figures/: a strip of crops, and its curves "
            "against steps, time, CRF or blur.",
        ),
    ] = None,
    pair: Annotated[
        str | None,
        typer.Option(
            metavar="CORPUS/DEGRADATION", help="The strip's test pair; by default the first."
        ),
    ] = None,
    clip: Annotated[str | None, typer.Option(help="Its clip; by default the first.")] = None,
    frame: Annotated[
        int | None, typer.Option(min=0, help="Its frame, from 0; by default the middle one.")
    ] = None,
    box: Annotated[
        str | None,
        typer.Option(
            metavar="LEFT,TOP,WIDTH,HEIGHT",
            help="Its crop in pixels; by default where the methods differ most.",
        ),
    ] = None,
) -> None:
    """Write the report from the existing results, and print its tables and the best methods."""
    from rich.console import Console

    from pipelines import params
    from pipelines.report.render import formats, page
    from pipelines.runtime.dvc import workspace_lock
    from pipelines.runtime.reuse import freshness
    from pipelines.runtime.storage import user_files

    root = params.workspace()
    loaded = params.load()
    if figure is not None:
        return write_figure(figure, pair, clip, frame, box)
    if {pair, clip, frame, box} != {None}:
        raise VSRError("--pair, --clip, --frame and --box belong to a figure: add --figure SUITE.")
    if latex is not None:
        return _print_latex(loaded, root, latex)
    if tables:
        return formats.show_tables(loaded, freshness.current_results(root, loaded), Console())
    with workspace_lock.hold(root, "vsr report", workspace_lock.REPORT):
        user_files.check(root, [root / layout.REPORT])
        marked = page.publish(loaded, root, freshness.load_results(root))
    cells = freshness.without_outdated(marked, loaded)
    formats.show_tables(loaded, cells, Console())
    formats.show_rankings(loaded, cells, Console())
    show_answers(loaded, cells, root)


def _print_latex(loaded: Params, root: Path, suite: str) -> None:
    from pipelines import params
    from pipelines.report.analysis import claims, tables
    from pipelines.report.render import latex
    from pipelines.report.render.claims import as_latex
    from pipelines.runtime.reuse import freshness

    if suite == "claims" and loaded.claims and suite not in loaded.suites:
        return print(
            as_latex(claims.findings(loaded, freshness.current_results(root, loaded))), end=""
        )
    params.entry("suite", loaded.suites, suite)
    table = tables.suite(loaded, suite, freshness.current_results(root, loaded))
    if not table.shown:
        raise VSRError(f"the suite {suite} has no results: run `vsr repro --suite {suite}`.")
    print(latex.latex(table), end="")


def show_answers(loaded: Params, cells: list[Cell], root: Path) -> None:
    """Print the verdicts on published figures and claims, the best methods and the report's path."""
    from rich.console import Console

    from pipelines.report.analysis import progress
    from pipelines.report.analysis.claims import findings
    from pipelines.report.render import claims, formats

    cells = progress.marked(cells, loaded)  # after a whole run, they come straight from results/
    formats.show_verdicts(loaded, cells, Console())
    formats.show_answers(loaded, cells, Console())
    if loaded.claims:
        Console().print(claims.terminal(findings(loaded, cells)))
    print(f"\nReport:  {os.path.relpath(root / 'report' / 'index.html')} (open it in a browser)")


def ui(
    port: Annotated[int, typer.Option(min=1, max=65535, help="Port on this machine.")] = 5000,
    no_browser: Annotated[
        bool, typer.Option("--no-browser", help="Only print the addresses.")
    ] = False,
) -> None:
    """Start MLflow on this machine, and open the comparison of the methods in a browser.

    It also prints the addresses of the other views: each suite, each sweep and the trainings.
    If MLFLOW_TRACKING_URI names a server, the addresses are that server's and nothing is started.
    """
    from pipelines.runtime import tracking
    from pipelines.runtime.tracking import web

    tracking.preflight()
    opens_browser = not no_browser and web.has_desktop()
    if remote := web.remote_server():
        _show_views(remote, opens_browser)
        return
    log.info("MLflow is starting.")
    with suppress(KeyboardInterrupt), web.serving(port) as (server, process):
        _show_views(server, opens_browser)
        log.info("Ctrl-C stops MLflow.")
        if process.wait() != 0:
            raise VSRError("MLflow's server has stopped: see its messages above.")


def _show_views(server: str, opens_browser: bool) -> None:
    """Print the addresses of MLflow's views, the most important first, and open that one."""
    from pipelines.runtime.tracking import web

    addresses = web.addresses(server)
    if addresses:
        first = addresses.pop(next(iter(addresses)))
    else:
        first = web.list_of_experiments(server)
        log.warning("MLflow has nothing to compare yet: run `dvc repro`.")
    lines = ["", f"Open {first}", ""]
    if addresses:
        lines += ["Other views:", *(f"{name}: {url}" for name, url in addresses.items()), ""]
    print("\n".join(lines), flush=True)
    if opens_browser:
        webbrowser.open(first)
