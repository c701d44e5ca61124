"""Commands for published data sets and weights: fetch, weights."""

from __future__ import annotations

import json
import logging
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import Annotated, TypedDict

import typer

from pipelines.support.errors import VSRError

log = logging.getLogger(__name__)


def fetch(
    names: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[NAME]...", help="Data sets, e.g. vid4. Without one, all are listed."
        ),
    ] = None,
    to: Annotated[
        Path | None,
        typer.Option(metavar="DIR", help="Download to this folder, not to ~/.cache/vsr/datasets."),
    ] = None,
) -> None:
    """Download published data sets, and link them into the workspace.

    They are unpacked and checked. Those that VSR_DATA has are not downloaded.
    """
    from pipelines import params
    from pipelines.clips.datasets import dataset_download, locations, motion
    from pipelines.clips.datasets.registry import DATASETS
    from pipelines.support import checkout
    from pipelines.workspace import yaml_editor

    datasets = {
        name.lower(): params.entry("data set", DATASETS, name.lower()) for name in names or DATASETS
    }
    root = checkout.workspace_here()
    for name, dataset in datasets.items():
        home = to.expanduser().absolute() if to else locations.cache()
        places = [
            home / dataset.folder if to else None,
            root / dataset.source if root and not to else None,
            locations.find(dataset),
        ]
        existing = next((place for place in places if place and place.is_dir()), None)
        print(f"{name}: {dataset.size}; licence: {dataset.licence}; {dataset.page}", flush=True)
        if not names:
            print(f"  {f'in {existing}' if existing else 'not on this machine'}")
            continue
        if existing:
            dataset_download.check(dataset, existing)
        folder = (existing or dataset_download.fetch(dataset, home)).resolve()
        print(f"{dataset.folder} is in {folder}, with all {dataset.clips:,} clips.")
        if root:
            locations.link(root, dataset, folder)
        entry = {"kind": None, "source": dataset.source if root else str(folder), **dataset.entry}
        print(f"As a corpus of params.yaml:  {name}: {yaml_editor.flow(entry)}", flush=True)
        if entry["kind"] == "vimeo90k":
            try:
                motion.published()
            except VSRError as error:  # `check` refuses a study that needs them
                log.warning(f"warning: {error}")


def weights(
    names: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[NAME]...", help="Weights to describe, or networks for all their weights."
        ),
    ] = None,
    download: Annotated[
        bool, typer.Option("--download", help="Download the named ones if they are missing.")
    ] = False,
    as_json: Annotated[bool, typer.Option("--json", help="Print JSON.")] = False,
    every: Annotated[
        bool, typer.Option("--all", help="Describe all, also those of priors and metrics.")
    ] = False,
) -> None:
    """List the pretrained weights, and what each is for.

    Named ones are shown with their licence, size, options and published figures, whether they are
    on this machine, and for our own the command that trains them.
    """
    from pipelines import weights as registered
    from pipelines.weights.registry import network_weights

    if download and not names:
        raise VSRError("--download needs the names of weights: run `vsr weights` to see them.")
    if not (names or as_json or every):
        return print(*_overview(), sep="\n")
    names = [each for name in names or () for each in _of_network(name, download)]
    for name in names:
        (registered.resolve if download else registered.find)(name)
    rows = {name: _facts(name) for name in names or (*network_weights(), *registered.REGISTRY)}
    if as_json:
        return print(json.dumps(rows, ensure_ascii=False))
    for name, facts in rows.items():
        print(name, *_lines(facts), sep="\n")
    print(
        f"\n{sum(facts['path'] is not None for facts in rows.values())} of {len(rows)} are on this "
        "machine."
    )


def _of_network(name: str, download: bool) -> list[str]:
    """Return the names of a network's weights; for the name of weights, only that name."""
    import models
    from models.common import registry
    from pipelines import weights as registered

    if download or registered.published(name) or name not in models.names():
        return [name]
    return list(registry.weights(name)) or [name]


def _overview() -> Iterator[str]:
    """The lines of a table with our own weights, and one row for each network of others."""
    from models.common import registry
    from pipelines.weights import catalogue, default

    shipped_rows = {
        name: catalogue.SHIPPED[name].purpose + " (the default)" * (name == default.DEFAULT)
        for name in catalogue.newest(catalogue.SHIPPED)
    }
    compared = [name for name, use in shipped_rows.items() if use == catalogue.FOR_COMPARISONS]
    for name in compared:
        del shipped_rows[name]
    shipped_rows[f"…_compared_v2 ({len(compared)})"] = catalogue.FOR_COMPARISONS
    by_purpose: dict[str, list[str]] = {}
    for network, purpose in catalogue.PURPOSES.items():
        first, *others = (
            name for name in registry.weights(network) if name not in catalogue.SHIPPED
        )
        label = f"{network}_… ({len(others) + 1})" if others else first
        by_purpose.setdefault(purpose, []).append(label)
    published_rows = {", ".join(labels): purpose for purpose, labels in by_purpose.items()}
    width = max(map(len, shipped_rows | published_rows))
    for heading, rows in (
        ("In the package", shipped_rows),
        ("Downloaded on first use", published_rows),
    ):
        yield f"{heading:{width + 4}}for"
        yield from (f"  {name:{width}}  {purpose}" for name, purpose in rows.items())
    yield "\n`vsr weights NAME` has the details of weights or of a network, and --all those of all."


class _Facts(TypedDict):
    """The description of one set of pretrained weights that `vsr weights` prints.

    `published` has the paper's figures by test pair and metric, and `fault` says what is wrong with
    the local file, if anything. `trained_by` is the command that trains our own weights.
    """

    network: str | None
    licence: str
    url: str | None
    parameters: int | None
    bytes: int | None
    options: dict[str, object]
    trained_on: str | None
    published: dict[str, dict[str, str]]
    path: str | None
    fault: str | None
    purpose: str | None
    trained_by: str | None


def _facts(name: str) -> _Facts:
    import torch

    from pipelines import networks
    from pipelines import weights as registered
    from pipelines.report.papers.figures import of_weights
    from pipelines.support.disk.digests import files_below
    from pipelines.weights import catalogue

    entry, shipped = registered.find(name), catalogue.SHIPPED.get(name)
    parameters = None
    try:
        path, fault = registered.local(name), None
    except VSRError as error:
        path, fault = None, str(error)
    if entry.network:
        with torch.device("meta"):
            parameters = sum(
                parameter.numel()
                for parameter in networks.create(entry.network, **entry.options).parameters()
            )
    size = None
    if path:
        local_files = files_below(path) if path.is_dir() else [path]
        size = sum(file.stat().st_size for file in local_files)
    return {
        "network": entry.network,
        "licence": entry.licence,
        "url": entry.address(next(iter(entry.files))),
        "parameters": parameters,
        "bytes": size,
        "options": dict(entry.options),
        "trained_on": entry.trained_on,
        "published": of_weights(name),
        "path": str(path) if path else None,
        "fault": fault,
        "purpose": shipped.purpose if shipped else catalogue.PURPOSES.get(entry.network or ""),
        "trained_by": shipped.command if shipped else None,
    }


def _lines(facts: _Facts) -> list[str]:
    from humanize import naturalsize

    count, stored = facts["parameters"], facts["bytes"]
    estimate = f"about {naturalsize(4 * count)}" if count else None
    size = naturalsize(stored) if stored else estimate
    about = [
        facts["licence"],
        size,
        f"{count:,} parameters" if count else None,
        facts["trained_on"] and f"trained on {facts['trained_on']}",
    ]
    figures = [
        f"{pair} {' / '.join(values.values())}".replace(" ", "\xa0")
        for pair, values in facts["published"].items()
    ]
    lines = [f"for {facts['purpose']}"] if facts["purpose"] else []
    lines.append(", ".join(filter(None, about)))
    if figures:
        lines += textwrap.wrap(f"published: {', '.join(figures)}", 98)
    lines += [f"options: {json.dumps(facts['options'])}"] if facts["options"] else []
    lines += [f"to train them: {facts['trained_by']}"] if facts["trained_by"] else []
    lines.append(
        facts["fault"] or (f"in {facts['path']}" if facts["path"] else "not on this machine")
    )
    return ["  " + line.replace("\xa0", " ") for line in lines]
