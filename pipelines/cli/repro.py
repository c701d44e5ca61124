"""The command `vsr repro`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated

import typer

from pipelines.cli.report import show_answers
from pipelines.cli.workspace import with_studies
from pipelines.support import layout
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from pipelines.params import Params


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
        help="Run the same stages on a few clips and steps, keep no results, and forecast the time and bytes of the whole run.",
    ),
]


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
            "time. For a study for GPUs, also each training's GPU hours and memory.",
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
    from pipelines.evaluation import leaks, protocols, results, same_frames
    from pipelines.params import controls
    from pipelines.runtime import ledger
    from pipelines.runtime.dvc import releases
    from pipelines.runtime.ray import job_folder
    from pipelines.runtime.reuse import freshness
    from pipelines.runtime.scheduler.repro import repro as reproduce
    from pipelines.runtime.scheduler.selection import REPORT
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
            cells = same_frames.current(
                leaks.marked(results.load(root / layout.RESULTS), loaded, root)
            )
        else:
            cells = freshness.current_results(root, loaded)
        show_answers(loaded, cells, root)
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
