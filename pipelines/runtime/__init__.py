"""Decides where and when work runs, and records it.

Only this package imports Ray, DVC and MLflow, apart from the migrations in `pipelines/compat/`.
Nothing here computes a result, so an edit of this package outdates none. Read `scheduler/repro.py`
first: it is `vsr repro`, and leads to most other parts.

- Before the stages: `hooks/` brings a workspace's generated files up to date, `dependencies/`
  writes the fingerprints of the code, and `dvc/` finds the stale stages. `scheduler/` runs those.
- Inside a stage: `reuse/` looks for finished work. `placement.py` and `resources.py` choose where
  the rest runs, either in the stage's own process (`workers.py`) or on a cluster (`ray/`).
- After a stage: `storage/` keeps, checks and uploads its outputs, and `tracking/` logs it to
  MLflow. `branches.py` finds the git branch that a run belongs to, with the help of `git.py`.
- Other ways to run: `submit.py` sends the files that `submission.py` collects to a remote cluster,
  where `job.py` runs them. `sweeps/` serves DVC's queue, and `trial/` is `vsr repro --trial`.
- `doctor.py` checks a machine, and `cluster_trial.py` a cluster.
- `shortcuts/` has all patches of DVC and Ray. `processes.py` finds and signals child processes.
"""
