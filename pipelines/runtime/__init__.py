"""Decides where and when work runs, and records it.

Only this package imports Ray, DVC and MLflow, apart from the migrations in `pipelines/tools/migration/`.
Nothing here computes a result, so an edit of this package outdates none. What it knows about a kind
of stage comes from the declarations in `pipelines/graph/`. Read `scheduler/repro.py` first: it is
`vsr repro`, and leads to most other parts.

Each row imports only from the rows below it, which import-linter checks.

| part | what it does |
|---|---|
| `submit.py`, `cluster_trial.py`, `trial/` | run a study on a remote cluster, try a cluster, and try a study |
| `scheduler/`, `submission.py`, `doctor.py` | run the stale stages; collect a submission's files; check a machine |
| `hooks/`, `sweeps/`, `job.py` | prepare a `dvc` command; serve DVC's queue; run a submission on the cluster |
| `run_stage.py`, `cleanup.py` | reuse, place and verify a stage's clips; remove work that no run can resume |
| `keyed_code.py` | makes a stage run the code that it was keyed with |
| `reuse/` | finds finished work, and says which results are outdated |
| `tracking/`, `placement.py` | log to MLflow; choose between Ray and the stage's own process |
| `ray/` | spreads clips and trainings over a cluster |
| `storage/`, `workers.py` | keep, check and upload outputs; process clips without Ray |
| `dvc/` | DVC's view of a workspace, and the generated files that it reads |
| `branches.py` | finds the git branch that a run belongs to |
| `experiments.py`, `shortcuts/` | the copy in which `dvc exp run` works; patches of DVC and Ray |
| `dependencies/` | the fingerprints of code |
| `git.py`, `ledger.py`, `periodic.py`, `processes.py`, `repository.py`, `resources.py` | small helpers |
"""
