"""The start and end of every stage: command line, errors, run key and outputs."""

from __future__ import annotations

import argparse
import gc
import shutil
from collections.abc import Callable
from pathlib import Path

from pipelines import params
from pipelines.runtime.dvc import lineage
from pipelines.support import checkout
from pipelines.support.errors import VSRError
from pipelines.support.exits import translate_errors
from stages import STARTED

ROOT = params.ROOT


def main(work: Callable[[argparse.Namespace], None], *arguments: str, about: str) -> None:
    """Run a stage from the command line: `python -m stages.<stage> --<argument> NAME …`.

    If the user can fix an error, prints one sentence and exits with status 1, see `translate_errors`.
    """
    gc.freeze()  # what is imported stays, so collections need not look at it
    gc.enable()
    parser = argparse.ArgumentParser(description=about)
    for argument in arguments:
        parser.add_argument(f"--{argument}", required=True, metavar="NAME")
    with translate_errors():
        given = parser.parse_args()
        checkout.use_networks(params.workspace() / checkout.NETWORKS)
        work(given)
    gc.freeze()  # nor need the last one, which takes up to a second with torch


def begin(name: str) -> tuple[lineage.Stage, params.Params]:
    """Start a stage: compute its run key, load params.yaml and create its work folder.

    Raises:
        VSRError: params.yaml is invalid, DVC does not know the stage, or its code was edited during the import.
    """
    params.load()  # explains errors in it better than DVC
    stage = lineage.stage(name, ROOT)
    loaded = params.load()  # again after the key, so that `end` notices an edit in between
    edited = lineage.edited_since(stage, STARTED)
    if edited:
        raise VSRError(
            f"{name}: {' and '.join(edited)} changed while the stage was starting: run it again."
        )
    lineage.start_work(stage)
    return stage, loaded


def end(stage: lineage.Stage) -> None:
    """End a stage whose outputs are in place: check that its inputs did not change, and delete its work folder.

    Raises:
        VSRError: an input changed; the outputs are removed.
    """
    lineage.verify_outputs(stage)
    shutil.rmtree(stage.work, ignore_errors=True)


def data(*parts: str) -> Path:
    """A path in the data folder."""
    return ROOT.joinpath("data", *parts)


def prior_store(prior: str, frames: str) -> Path:
    """The store of a prior of `frames`, which are `lr/<corpus>/<degradation>` or `hr/<corpus>`."""
    return data("priors", prior, frames)
