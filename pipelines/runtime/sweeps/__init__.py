"""Sweeps on DVC's queue: `dvc exp run --queue -S KEY=A,B,C`. Each value is one *point*.

DVC queues the points, and runs each in a copy of the workspace. This package adds what a search for
hyperparameters needs. `dvc_experiments.py` patches DVC to call it; read that first.

- `overrides.py` lets `-S` set keys that a recipe inherits or leaves at their default.
- `points.py` says which trainings a point varies, and warns if they cannot be compared.
- `shared_cluster.py` runs the one Ray cluster that the queue's workers share.
- `scores.py` gives `dvc exp show` the validation scores.
- `tracked.py` shows the points in MLflow.

`runtime/experiments.py` brings the workspace's files into the copy.
"""
