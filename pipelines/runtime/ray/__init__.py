"""Everything that talks to Ray, which spreads a stage's work over cores, GPUs and machines.

Read `cluster.py` first: it starts or joins a cluster. Work on clips goes through `pool.py`, and
`store_builder.py` turns its results into clip stores. Trainings go through `trainer.py`, with the
number of workers from `sizing.py`.

The stage's own process is called the driver. Workers on other machines cannot see its disk, so they
get its files through `driver.py`, from the DVC remote if possible (`dvc_remote.py`), and keep copies
in `file_cache.py`.
"""
