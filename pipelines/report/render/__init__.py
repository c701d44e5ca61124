"""Writes what `analysis/` computed in each format. The same results give the same bytes.

Read `page.py` first. It collects the report's content and writes all of its files.

- HTML: `templates.py` fills the `.j2` files, beginning with `page.html.j2`. `charts.py`,
  `learning_curves.py`, `robustness.py` and `forest.py` draw its SVG, `pictures.py` embeds its
  images, and `player.py` adds a user's preview.
  `gallery.py` pictures the degraded frames, masks and flow, and `contact_sheet.py` the excerpts
  of videos. `missing_metrics.py` says why the table of gains lacks a metric.
- Markdown and terminal: `markdown.py` writes report.md, `formats.py` a suite's table,
  `summary.py` the table of gains, `trainings.py` the tables of trainings, and `rankings.py` the
  best methods with their intervals.
- For a paper: `latex.py`, `latex_layout.py` and `latex_text.py` write tables; `strip.py`,
  `robustness.py` and `fonts.py` the figures.
- `claims.py` writes the verdicts in all formats, and `dvc_metrics.py` the files for `dvc metrics`.
- `versions.py` lists the software.
"""
