"""The evaluation report, as an HTML page, Markdown, CSV and terminal tables."""
