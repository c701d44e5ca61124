"""Restores, degrades and scores footage on disk, outside any workspace. `pipelines.api` and the commands call this."""
