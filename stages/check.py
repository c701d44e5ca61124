"""Check: names all that would stop a later stage, such as weights that cannot be had, before any training starts."""

from __future__ import annotations

from argparse import Namespace

from pipelines import params
from pipelines.runtime import readiness
from stages.common import main


def run(arguments: Namespace) -> None:
    """Check all of params.yaml, and download the weights that it needs. It has no output."""
    loaded = params.load()
    readiness.check(loaded, readiness.all_stages(loaded))


if __name__ == "__main__":
    main(run, about="Check the networks and weights of all stages.")
