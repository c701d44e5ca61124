"""Commands that make and extend a workspace: init, add."""

from __future__ import annotations

import os
import shlex
import shutil
import sys
import textwrap
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from pipelines.support.checkout import SHIPPED
from pipelines.support.errors import VSRError, unknown

if TYPE_CHECKING:
    from pipelines.params import Params
    from pipelines.workspace.studies import Merged


_FOR_GPUS = (
    "vsr repro --trial    # finds errors on a few clips, and forecasts the time and disk",
    "vsr repro            # docs/clusters.md says how to send it to a cluster instead",
)
_FOR_A_CPU = (
    "dvc repro    # or two stages at a time: vsr repro -j 2",
    "vsr ui       # compares the methods in MLflow",
)


def init(
    folder: Annotated[
        Path,
        typer.Argument(
            metavar="DIR", help="The folder of the new workspace; it may contain other files."
        ),
    ],
    study: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NAME",
            help="A study to begin with; can be repeated. `vsr add --list` shows all. By default "
            "`starter`, unless there is --footage.",
        ),
    ] = None,
    footage: Annotated[
        list[str] | None,
        typer.Option(
            metavar="PATH",
            help="Begin with a comparison on your own footage: a folder of videos or of frame "
            "folders, or a video; can be repeated. The study takes excerpts, degrades them in five "
            "ways, computes masks and flow, and trains the papers' methods alike.",
        ),
    ] = None,
    size: Annotated[
        Literal["small", "published"],
        typer.Option(
            help="The networks of --footage: small ones for a CPU, or the papers' own for GPUs."
        ),
    ] = "small",
) -> None:
    """Make a workspace: params.yaml, the stages and the recipes, with git and DVC set up."""
    from pipelines.runtime.dvc import cells_file
    from pipelines.workspace import creation, studies

    if size == "published" and not footage:
        raise VSRError("--size is that of the study of your footage: add --footage DIR.")
    root = folder.expanduser().resolve()
    names = study or ([] if footage else [studies.STARTER])
    contents = [_join_names(names)] if names else []
    first_text, links = None, {}
    if footage:
        from pipelines.tools import footage_study  # it imports OpenCV

        own = footage_study.make(root, footage, size)
        first_text, links = own.text, own.links
        contents.insert(0, f"a study of your footage: {own.size}")
    merged = creation.params_of(names, first_text)
    loaded = creation.load_studies(names, first_text)
    code = studies.code(names)
    creation.create(root, merged.text, studies.recipes(SHIPPED, names) | code, links)
    cells_file.refresh(root, loaded)
    creation.commit(root, code)
    print(f"Made a workspace in {root} with {'; and '.join(contents)}.")
    _say_kept(merged)
    _say_needs(loaded)
    is_for_gpus = size == "published" or studies.OF_PAPER_SIZE & {*names}
    if is_for_gpus:
        _say_price(root, loaded)
    scripts = Path(sys.executable).parent
    python = shutil.which("python")
    activate = (
        []
        if python and Path(python).parent == scripts
        else [f'export PATH={shlex.quote(str(scripts))}{os.pathsep}"$PATH"']
    )
    print(
        "\nNext:",
        f"cd {shlex.quote(str(folder))}",
        *activate,
        *(_FOR_GPUS if is_for_gpus else _FOR_A_CPU),
        sep="\n  ",
    )


def add(
    names: Annotated[
        list[str] | None,
        typer.Argument(metavar="[NAME]...", help="Studies to merge into params.yaml."),
    ] = None,
    show: Annotated[
        bool, typer.Option("--list", help="Only print all studies, with what each needs and costs.")
    ] = False,
) -> None:
    """Merge studies into params.yaml, keeping its existing entries and comments."""
    from pipelines import params
    from pipelines.workspace import creation, studies

    if show:
        selected = [studies.named(name) for name in names or studies.shipped()]
        for study in sorted(selected, key=lambda study: not study.embedded):
            print(f"{study.name}: {study.title}")
            _say_needs(creation.load_studies([study.name]))
            print()
        return
    if not names:
        raise VSRError("no study is named: run `vsr add NAME`; `vsr add --list` shows all.")
    _add(params.workspace(), names)
    _say_needs(params.load())


def with_studies(root: Path, targets: Sequence[str], suites: Sequence[str] = ()) -> Params:
    """Load params.yaml, first adding the shipped studies that define any missing targets or suites.

    `targets` are the methods and stages that a command names.

    Raises:
        VSRError: a name belongs to a study that needs footage, a suite is unknown, or as for
            `studies.add`.
    """
    from pipelines import params
    from pipelines.runtime.scheduler.plan import keys
    from pipelines.workspace import studies

    loaded = params.load()
    known = {*loaded.tested, *loaded.corpora, *loaded.degradations, *loaded.tests.degradations}
    known |= {*loaded.masks, *loaded.flows, *loaded.starts, *loaded.joins, *loaded.latents}
    known |= {*loaded.claims, *loaded.priors, *loaded.comparisons, *loaded.experiments}
    # A study cannot add a method to a comparison that the workspace has.
    generated = tuple(f"{key}_" for key in loaded.comparisons)
    names = []
    for target in targets:
        parts = keys(target) if "@" in target else [target]
        names += [name for name in parts if name not in known and not name.startswith(generated)]
    lacking = [suite for suite in suites if suite not in loaded.suites]
    if not (names or lacking):
        return loaded
    offered = {suite for study in studies.shipped().values() for suite in study.suites}
    if misspelt := [suite for suite in lacking if suite not in offered]:
        raise unknown("suite", misspelt[0], {*loaded.suites, *offered})
    needed_studies = studies.providing(names, lacking)
    for name in (*names, *lacking):
        defining_studies = [
            study.name for study in studies.shipped().values() if name in study.names
        ]
        if defining_studies and not studies.providing([name]):
            raise VSRError(
                f"{name} belongs to the study {defining_studies[0]}, which needs footage: run "
                f"`vsr add {defining_studies[0]}` first."
            )
    if needed_studies:
        _add(root, needed_studies)
    return params.load()


def _add(root: Path, names: Sequence[str]) -> None:
    from pipelines.runtime.dvc import workspace_lock
    from pipelines.workspace import studies

    with workspace_lock.hold(root, "vsr add"):  # stages that run would discard their outputs
        merged = studies.add(root, names)
    counts = Counter(entry.partition(".")[0] for entry in merged.added)
    added = ", ".join(f"{count} to {key}" for key, count in counts.items())
    print(
        f"Added {_join_names(names)} to params.yaml: {added}."
        if added
        else f"params.yaml already has {_join_names(names)}.",
        flush=True,
    )
    if merged.copied:
        print(f"Copied its code: {', '.join(merged.copied)}.")
    _say_kept(merged)


def _join_names(names: Sequence[str]) -> str:
    return f"the stud{'y' if len(names) == 1 else 'ies'} {', '.join(names)}"


def _say_kept(merged: Merged) -> None:
    if merged.kept:
        kept = ", ".join(dict.fromkeys(merged.kept))
        print(
            f"Left as it was, although a study defines it otherwise: {kept}. For the study's own "
            "values, give it a workspace of its own."
        )


def _say_price(root: Path, loaded: Params) -> None:
    """Print the GPU hours, the memory and the disk space of a new workspace for GPUs."""
    from pipelines.graph import registry
    from pipelines.runtime.dvc import cells_file
    from pipelines.runtime.scheduler.price import stages, text
    from pipelines.runtime.storage import space
    from pipelines.workspace import costs

    everything = registry.stages(cells_file.study(root, loaded))
    if not costs.are_for_gpus(loaded, everything):  # it only tests pretrained networks
        return
    sys.stdout.flush()  # counting takes a while
    price = stages.price(root, loaded, everything)
    print(*text.lines(price), sep="\n")
    space.announce(root, loaded, everything, networks=price.networks, refuses=False)
    for line in costs.absent_files(root, loaded):
        print(line)


def _say_needs(loaded: Params) -> None:
    from pipelines.workspace import costs

    trainings = costs.trainings(loaded)
    steps = sum(training.iterations for training in trainings)
    cost = (
        f"{costs.stages(loaded):,} stages; {len(trainings)} training{'s' * (len(trainings) != 1)}, "
        f"{steps:,} steps in all"
    )
    rows = {
        "costs": [cost],
        "footage": costs.footage(loaded),
        "weights": costs.weights(loaded),
        "extras": costs.extras(loaded),
    }
    for label, values in rows.items():
        if values:
            print(
                textwrap.fill(
                    ", ".join(values),
                    100,
                    initial_indent=f"  {label + ':':9}",
                    subsequent_indent=" " * 11,
                )
            )
