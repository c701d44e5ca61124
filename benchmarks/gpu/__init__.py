"""Speed on a GPU, beside BasicSR and an earlier release. `__main__.py` prints the table."""
