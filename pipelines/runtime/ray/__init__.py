"""Runs a stage's work on Ray, which spreads it over cores, GPUs and machines.

Read `cluster.py` first: it starts or joins a cluster, with the token of `tokens.py`. `sizing.py`
chooses the number and size of the workers, and `gpus.py` waits for their GPUs. The stage's own
process is called the driver.

Work on clips goes through `pool.py`:

- `pool_actor.py` is one worker of the pool, and `task_errors.py` reads the errors that Ray reports.
- `store_builder.py` turns the results into clip stores, whose files `shard_assembly.py` joins.
  `saved_results.py` keeps small results, such as scores, so that an interrupted stage can resume.
- `priority.py` says when a pool on the CPU has to leave its cores to a training on GPUs.
- `ordered.py` yields the results of a long sequence of tasks in their order.

Trainings go through `trainer.py`:

- `failures.py` decides whether to try again after the workers have stopped.
- `stalls.py` says where a worker stands if it makes no step.
- `checkpoint_copies.py` copies checkpoints to object storage. `job_folder.py` keeps them when Ray
  gives a job a new folder.
- `training_log.py` carries progress and curves to the driver. `outbox.py` keeps the curves while
  MLflow does not answer.

Workers on other machines cannot see the driver's disk. They get its files through `driver.py`, from
the DVC remote if possible (`dvc_remote.py`), and keep copies in `file_cache.py`.

Two small files stand alone: `worker_calls.py` calls one function on a worker's machine, and
`devices_used.py` records the devices that a run has used.
"""
