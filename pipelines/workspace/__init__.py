"""Workspaces, the folders that `dvc repro` runs in, and the studies that fill their params.yaml."""
