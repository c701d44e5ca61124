"""`vsr repro`: runs DVC's stale stages in parallel, which `dvc repro` cannot do.

Read `repro.py` first. It uses the other files in this order:

1. `targets.py` turns the methods, stages and groups on the command line into a set of stages, and
   `selection.py` finds the stale ones.
2. `plan.py` says what will run, and estimates its time. `price/` adds the GPU hours and memory of
   a study for GPUs.
3. `data_checks.py` and `readiness.py` refuse a run that would fail later, for lack of data or
   weights. `storage/space.py` does so for lack of disk space.
4. `running.py` runs the stages, and `display.py` shows their progress.

`debugging.py` is `vsr debug`, which runs a single stage attached to the terminal.
"""
