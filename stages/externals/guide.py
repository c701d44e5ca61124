"""Stage `guide_external`: records checksums of an external method's results or program.

There is one record for every test pair.
"""

from __future__ import annotations

from argparse import Namespace

from pipelines import params
from pipelines.restoring.external import checksums
from stages.common import ROOT, begin, end, main


def run(arguments: Namespace) -> None:
    """Write the method's checksums to `data/guides/<method>`, see `checksums.record`."""
    stage, loaded = begin(f"guide_external@{arguments.method}")
    params.entry("external method", loaded.externals, arguments.method)
    checksums.record(loaded, arguments.method, ROOT)
    end(stage)


if __name__ == "__main__":
    main(run, "method", about="Record what the results of an external method depend on.")
