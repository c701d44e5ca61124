"""Everything that talks to DVC, which runs the stages and stores their outputs.

Read `repro.py` first. It is `vsr repro`: it finds the outdated stages (`stage_graph.py`,
`targets.py`), prints its plan (`plan.py`), and runs them in parallel (`display.py`). A plain `dvc`
command enters through `hook.py`.

Inside a stage, `lineage.py` reads the stage's inputs and names its work folder, and `unrecorded.py`
keeps its outputs until DVC has recorded them. `cache.py` reads DVC's cache, `remote.py` and
`uploads.py` move files from and to its remote, and `integrity.py` repairs damaged ones.
"""
