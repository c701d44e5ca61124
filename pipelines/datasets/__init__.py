"""Published data sets: where they come from (`registry.py`), and how they get onto this machine and into a workspace."""
