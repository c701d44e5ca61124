"""Guide of an external method: records the checksums of its results, or of its program, for every test pair."""

from __future__ import annotations

from argparse import Namespace

from pipelines import params
from pipelines.external import inputs
from stages.common import ROOT, begin, end, main


def run(arguments: Namespace) -> None:
    """Make `data/guides/<method>`, see `inputs.record`."""
    stage, loaded = begin(f"guide_external@{arguments.method}")
    params.entry("external method", loaded.externals, arguments.method)
    inputs.record(loaded, arguments.method, ROOT)
    end(stage)


if __name__ == "__main__":
    main(run, "method", about="Record what the results of an external method depend on.")
