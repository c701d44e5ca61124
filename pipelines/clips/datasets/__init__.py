"""Published data sets: their sources (`registry.py`), download, and links into a workspace."""
