"""Creates workspaces, the folders that `dvc repro` runs in, and adds studies to them."""
