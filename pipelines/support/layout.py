"""The folders of a workspace that stages write, relative to its root.

The declarations in `pipelines/graph/kinds/` say what lies where below them.
"""

DATA = "data"
CODE = "data/code"
"""The fingerprints, through which DVC sees code."""
SOURCES = "data/sources"
"""A checksum of each corpus's footage."""
TOOLS = "data/tools"
"""The checksums of each other tool's program or results."""
HR = "data/hr"
TRUTH = "data/truth"
"""The exact flow, G-buffers and side information of the HR clips."""
LR = "data/lr"
PRIORS = "data/priors"
TRAINED = "data/trained"
"""All networks, whichever stage makes them, so that an experiment can start from any."""
RESTORED = "data/restored"
MANIFEST = "manifest.parquet"
"""The file that lists the clips of a store."""

SPLITS = "splits"
RESULTS = "results"
REPORT = "report"
