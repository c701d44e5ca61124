"""Arranges results as tables with ranked values and footnotes, which `render/` then writes.

Read `parts.py` first: it defines a table and what it consists of. Two files build tables:

- `per_suite.py`: a suite of params.yaml, with one row per method.
- `per_clip.py`: a test pair, with one row per clip.

Both use `lookup.py` to find the results of a test pair, `ranking.py` to mark the best values, and
`remarks.py` for footnotes. Other modules take all names from this package, as in `tables.suite`.
"""

from pipelines.report.analysis.tables.lookup import (
    find,
    metrics_in,
    on_pair,
    scored,
    shown_metrics,
    suites_with,
    tested_pairs,
)
from pipelines.report.analysis.tables.parts import (
    REFERENCES,
    ClipTable,
    Entry,
    Group,
    Heading,
    Pair,
    Place,
    Row,
    Table,
    heading,
    headings,
    named,
)
from pipelines.report.analysis.tables.per_clip import clip_tables
from pipelines.report.analysis.tables.per_suite import suite
from pipelines.report.analysis.tables.ranking import rank, rank_scores, unranked_among
from pipelines.report.analysis.tables.remarks import (
    PARTIAL,
    beside,
    caveats_of,
    deviations,
    explained,
    footnotes,
    missing,
    why_missing,
)
