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
| `run_stage.py`, `cleanup.py` | run a stage clip by clip; delete work that no stage can continue |
| `keyed_code.py` | lets a user edit their code while a stage runs |
| `reuse/` | finds finished work, and says which results are outdated |
| `tracking/`, `placement.py` | log to MLflow; choose between Ray and the stage's own process |
| `ray/` | spreads clips and trainings over a cluster |
| `storage/`, `workers.py` | keep, check and upload outputs; process clips without Ray |
| `dvc/` | DVC's view of a workspace, and the generated files that it reads |
| `branches.py` | finds the git branch that a run belongs to |
| `experiments.py`, `shortcuts/` | the copy in which `dvc exp run` works; patches of DVC and Ray |
| `dependencies/`, `failed_seeds.py` | the fingerprints of code; notes which trainings diverged, and marks their seeds |
| `credentials.py`, `git.py`, `ledger.py`, `periodic.py`, `processes.py`, `repository.py`, `resources.py` | small helpers |

A fault loses no finished work, and the same command then does the rest. The tests cause each of
these:

- A worker is killed: it is replaced, and its clip is tried up to three times. If memory ran out,
  the stage continues with fewer workers.
- A process or node of a training is lost: all workers resume from the last checkpoint, or from the
  one before if that is damaged. A worker that raises the same error twice ends the training.
- A training makes no step for five minutes: each worker says which line it is running.
- `vsr repro` gets SIGINT or SIGTERM: its stages clean up. Those that remain after a minute, or
  after a second signal, are killed.
- A second command starts in the workspace: it waits, and names the first.
- The disk fills up before DVC has recorded a stage: the next run records it, and computes nothing.
- A stored file is damaged: the stage that reads it takes it from the remote or from a copy in the
  cache. Otherwise it stops, and the next run makes the file again.
- An upload fails: the stages go on, and it is repeated. If it still fails at the end, that is one
  error.
- MLflow's server goes down during a training: the training continues, and its curves are sent
  later.
- The head's disk is lost: a new job downloads the stages that were uploaded, and a training resumes
  from `VSR_CHECKPOINTS`.
- The user's dvc.lock changes during a job: it is kept, and the job's is saved in `.vsr/jobs`.
"""
