"""Stage `tool`: records checksums of an external method's results or program.

There is one record for every test pair.
"""

from __future__ import annotations

from pipelines.graph.kinds.tool import TOOL
from pipelines.restoring.external import checksums
from stages.common import Job, begin, end, main


def run(job: Job) -> None:
    """Write the method's checksums to `data/tools/<method>`, see `checksums.record`."""
    stage, loaded = begin(job), job.loaded
    (name,) = job.keys
    checksums.record(loaded, name, job.root)
    end(stage)


if __name__ == "__main__":
    main(TOOL, run)
