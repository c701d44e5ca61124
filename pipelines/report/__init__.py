"""Turns the files in `results/` into the report: an HTML page, Markdown, CSV, LaTeX and charts.

Read `render/page.py` first: its `write` makes every file of the report. The folders are:

- `analysis/` computes what is shown: tables, rankings, intervals and verdicts on claims.
- `papers/` holds published figures, and decides whether a result may be compared with them.
- `viewers/` writes the page of a viewer study, and sums up its votes.
- `render/` puts all that into each format.

Nothing here runs a network or asks DVC. Callers pass the results in, marked if they are outdated.
"""
