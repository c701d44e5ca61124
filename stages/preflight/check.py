"""Check: names all that would stop a later stage, such as weights that cannot be had, before any training starts."""

from __future__ import annotations

from argparse import Namespace

from pipelines import params
from pipelines.datasets import locations
from pipelines.runtime.dvc import readiness
from stages.common import ROOT, main


def run(arguments: Namespace) -> None:
    """Check all of params.yaml, link the data sets that it names and download the weights that it needs. It has no output."""
    loaded = params.load()
    locations.link_all(ROOT, loaded)
    readiness.check(loaded, readiness.all_stages(loaded))


if __name__ == "__main__":
    main(run, about="Check the networks and weights of all stages.")
