"""Commands for the project in the working directory: repro, report, ui, doctor, clean, sources."""

from __future__ import annotations

import logging
import os
import webbrowser
from contextlib import suppress
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from pipelines.cli.paper import write_figure
from pipelines.cli.workspace import with_studies
from pipelines.support import layout
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from pipelines.evaluation.results import Cell
    from pipelines.params import Params

log = logging.getLogger(__name__)


Jobs = Annotated[
    int | None,
    typer.Option(
        "--jobs",
        "-j",
        min=1,
        help="Number of stages to run in parallel. By default as many as the GPUs have room for, or one.",
    ),
]


Trial = Annotated[
    bool,
    typer.Option(
        "--trial",
        help="Run the same stages on a few clips and steps, keep nothing, and forecast the time and bytes of the whole run.",
    ),
]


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


def repro(
    targets: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[NAME]...",
            help="Methods to train, test and report, comparisons, claims to judge, or stages; with "
            "everything that they depend on. The whole pipeline by default. If params.yaml lacks "
            "one of them, the study that defines it is added.",
        ),
    ] = None,
    suite: Annotated[
        list[str] | None,
        typer.Option(
            help="Test only on the pairs of this suite or comparison; can be repeated. Without a "
            "NAME, all of its methods."
        ),
    ] = None,
    jobs: Jobs = None,
    dry: Annotated[
        bool,
        typer.Option(
            "--dry",
            help="Only print the experiments of each comparison, what would run, and the estimated "
            "time.",
        ),
    ] = False,
    pull: Annotated[
        bool, typer.Option("--pull", help="Download results that the DVC remote already has.")
    ] = False,
    skip_missing: Annotated[
        bool,
        typer.Option(
            "--skip-missing",
            help="Name the weights and data sets that cannot be downloaded, and run all the rest.",
        ),
    ] = False,
    push: Annotated[
        bool,
        typer.Option("--push", help="Upload each stage's results to the DVC remote when it ends."),
    ] = False,
    trial: Trial = False,
) -> None:
    """Run all stale stages, and print the best methods.

    It works like `dvc repro`, but can run stages in parallel on one Ray cluster.
    """
    from pipelines import params
    from pipelines.evaluation import leaks, protocols, results
    from pipelines.params import controls
    from pipelines.runtime import ledger
    from pipelines.runtime.dvc import releases
    from pipelines.runtime.ray import job_folder
    from pipelines.runtime.scheduler.repro import REPORT
    from pipelines.runtime.scheduler.repro import repro as reproduce
    from pipelines.workspace.creation import ensure_repository

    root = params.workspace()
    releases.check_migrated(root)
    loaded = with_studies(root, targets or (), suite or ())
    protocols.check(loaded)
    controls.check_options(loaded)
    if trial and not dry:
        from pipelines.runtime.trial import scratch

        options = [f"--suite={name}" for name in suite or ()] + ["--skip-missing"] * skip_missing
        return scratch.run(root, loaded, [*options, "--", *(targets or ())], jobs, pull)
    suites = [params.entry("suite", loaded.suites, name) for name in suite or loaded.suites]
    compared = [name for name in targets or () if name in loaded.comparisons]
    if compared and not suite and compared == targets:  # not the other suites of their references
        suites = [loaded.suites[name] for name in compared]
    targets = _with_methods_of_comparisons(loaded, targets or [])
    if suite:
        targets = _of_suites(loaded, suite, targets)
    claims = {name: loaded.suite_of(name) for name in targets or () if name in loaded.claims}
    if claims:
        suites += claims.values()
        targets = [
            method
            for name in targets or ()
            for method in (claims[name].methods if name in claims else [name])
        ]
    if dry:
        _describe_comparisons(loaded, targets)
    ensure_repository(root)
    push = push or (not dry and job_folder.must_push(root))
    if not reproduce(
        root, jobs, targets or (), suites, dry=dry, pull=pull, push=push, skip_missing=skip_missing
    ):
        raise typer.Exit(1)
    if not dry and not ledger.is_trial() and (not targets or {*targets} & {*loaded.tested, REPORT}):
        print()
        whole = not targets and not skip_missing  # then DVC has just compared every stage
        if whole:
            cells = results.current(leaks.marked(results.load(root / layout.RESULTS), loaded, root))
        else:
            cells = _current(loaded, root)
        _show_answers(loaded, cells, root)
        print("Tables:  vsr report, which also gives intervals and costs")
        print("MLflow:  vsr ui")


def _with_methods_of_comparisons(loaded: Params, targets: list[str]) -> list[str]:
    """Replace the name of each comparison among the targets by the rows of its table."""
    replaced = []
    for name in targets:
        replaced += loaded.suites[name].methods if name in loaded.comparisons else [name]
    return list(dict.fromkeys(replaced))


def _describe_comparisons(loaded: Params, targets: list[str]) -> None:
    """Print the experiments of the comparisons that the targets belong to; of all without any."""
    from pipelines.params.comparisons import description

    named = {loaded.compared[name].comparison for name in targets if name in loaded.compared}
    for key in loaded.comparisons:
        if key in named or not targets:
            print(*description.lines(loaded, key), "", sep="\n")


def _of_suites(loaded: Params, suites: list[str], targets: list[str]) -> list[str]:
    """Return the targets to run for `--suite`: those given, or else all methods of the suites.

    Raises:
        VSRError: a target is a method that is in none of the suites.
    """
    methods = dict.fromkeys(method for name in suites for method in loaded.suites[name].methods)
    for target in targets:
        if target in loaded.tested and target not in methods:
            key = f"suites.{suites[0]}.methods"
            if suites[0] in loaded.comparisons:
                key = f"comparisons.{suites[0]}.references"
            raise VSRError(
                f"{target} is not a method of the suite {' or '.join(suites)}: add it to "
                f"`{key}` in params.yaml, or choose another --suite."
            )
    return targets or list(methods)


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
            "against CRF or blur.",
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
        return formats.show_tables(loaded, _current(loaded, root), Console())
    with workspace_lock.hold(root, "vsr report", workspace_lock.REPORT):
        user_files.check(root, [root / layout.REPORT])
        marked = page.publish(loaded, root, freshness.load_results(root))
    cells = freshness.without_outdated(marked, loaded)
    formats.show_tables(loaded, cells, Console())
    formats.show_rankings(loaded, cells, Console())
    _show_answers(loaded, cells, root)


def _current(loaded: Params, root: Path) -> list[Cell]:
    from pipelines.runtime.reuse import freshness

    return freshness.current_results(root, loaded)


def _print_latex(loaded: Params, root: Path, suite: str) -> None:
    from pipelines import params
    from pipelines.report.analysis import claims, tables
    from pipelines.report.render import latex
    from pipelines.report.render.claims import as_latex

    if suite == "claims" and loaded.claims and suite not in loaded.suites:
        return print(as_latex(claims.findings(loaded, _current(loaded, root))), end="")
    params.entry("suite", loaded.suites, suite)
    table = tables.suite(loaded, suite, _current(loaded, root))
    if not table.shown:
        raise VSRError(f"the suite {suite} has no results: run `vsr repro --suite {suite}`.")
    print(latex.latex(table), end="")


def _show_answers(loaded: Params, cells: list[Cell], root: Path) -> None:
    """Print the verdicts on published figures and claims, the best methods and the report's path."""
    from rich.console import Console

    from pipelines.report.analysis.claims import findings
    from pipelines.report.render import claims, formats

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


def doctor(
    cluster: Annotated[
        bool,
        typer.Option(
            "--cluster",
            help="Also try the cluster at RAY_ADDRESS, or this machine: every node, and a training "
            "that is killed and resumed.",
        ),
    ] = False,
    verify: Annotated[
        bool,
        typer.Option(
            "--verify",
            help="Instead, compare the workspace's outputs and DVC's cache with their checksums, "
            "and repair damaged files from their other copies.",
        ),
    ] = False,
) -> None:
    """Check that this machine can run the pipeline, and say how to fix what is missing."""
    if verify:
        return _verify()
    from pipelines.runtime.doctor import examine, next_step

    checks = examine()
    if cluster:
        from pipelines.runtime.cluster_trial import try_cluster

        checks = chain(checks, try_cluster())
    healthy = True
    for check in checks:
        failure_mark = "NO" if check.needed else "--"
        mark = "ok" if check.ok else failure_mark
        print(f"{mark}  {check.name}: {check.found}", flush=True)
        healthy &= mark != "NO"
    if not healthy:
        raise VSRError(
            f"the pipeline cannot run on this {'cluster' if cluster else 'machine'} yet: fix the "
            "checks that are marked NO."
        )
    print(f"\nNext: {next_step()}")


def _verify() -> None:
    from pipelines import params
    from pipelines.runtime.dvc import workspace_lock
    from pipelines.runtime.storage import integrity

    root = params.workspace()
    with workspace_lock.hold(root, "vsr doctor --verify"):
        count, lost = integrity.verify(root)
    for file in lost:
        print(f"damaged: {file}")
    if lost:
        stages = " ".join(sorted(set(lost.values())))
        raise VSRError(f"these files have no other copy: `vsr repro {stages}` makes them again.")
    print(f"Checked {count:,} files: all are whole now.")


def clean() -> None:
    """Remove the unfinished work and the final states that no stage can go on from.

    Checkpoints are kept if a longer training, another git branch or a sweep's point could use them.
    """
    from pipelines import params
    from pipelines.runtime import cleanup
    from pipelines.runtime.dvc import cells_file, workspace_lock

    root = params.workspace()
    cells_file.refresh(root, params.load())
    with workspace_lock.hold(root, "vsr clean"):
        removed = cleanup.clean(root)
    for folder in removed:
        path = folder.parent / folder.key
        print(f"removed {path} of {folder.stage} ({folder.size / 2**20:.1f} MiB)")
    for work, point in cleanup.interrupted_points(root).items():
        print(f"kept {work.relative_to(root)}, from which the point {point} can resume")
    total = sum(folder.size for folder in removed) / 2**20
    print(f"Removed {len(removed)} folders, {total:.1f} MiB." if removed else "Nothing to remove.")


def sources() -> None:
    """Refresh the fingerprints of the code (data/code).

    `dvc repro` and `vsr repro` do this first. Run it before `dvc status` and `dvc repro -s`, which
    do not.
    """
    from pipelines import params
    from pipelines.runtime.dependencies import fingerprints
    from pipelines.runtime.hooks import hook

    hook.prepare(params.workspace(), ["status"])
    changed = [path.stem for path in fingerprints.write(params.workspace())]
    print(
        f"Updated the fingerprints of {', '.join(changed)}."
        if changed
        else "All fingerprints are up to date."
    )
