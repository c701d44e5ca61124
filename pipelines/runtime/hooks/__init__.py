"""Brings a workspace's generated files up to date, before DVC reads them.

DVC collects all stages before it runs the first one, so no stage could do this work. Read `hook.py`
first: `vsr/_startup.py` calls it for every `dvc` command that reads a workspace's stages.

- `cells_file.py` writes cells.json, the list of stages that dvc.yaml iterates over. `merging.py`
  resolves git's conflicts in that file and in dvc.lock.
- `sources.py` keeps a small file with the checksum of each folder of footage, on which the stages
  depend instead of the folder. `folder_hash.py` computes that checksum.
- `report_state.py` makes DVC rerun the report when results become outdated or current, when
  votes change, or when MLflow lags behind.
- `experiments.py` prepares the temporary copy in which `dvc exp run` runs an experiment.
"""
