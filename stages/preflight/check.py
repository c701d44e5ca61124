"""Stage `check`: reports every problem that would stop a later stage, before any training.

An example is weights that cannot be downloaded.
"""

from __future__ import annotations

from argparse import Namespace

from pipelines import params
from pipelines.datasets import locations
from pipelines.runtime.dvc import readiness
from stages.common import ROOT, main


def run(arguments: Namespace) -> None:
    """Check params.yaml, link the data sets that it names and download the weights it needs.

    The stage has no output.
    """
    loaded = params.load()
    locations.link_all(ROOT, loaded)
    readiness.check(loaded, readiness.all_stages(loaded))


if __name__ == "__main__":
    main(run, about="Check the networks and weights of all stages.")
