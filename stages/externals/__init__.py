"""The stages of external methods: other tools, given as a command or as a folder of results.

Read `restore.py` first. It stores a tool's frames in the same format as a network's, so the stage
`score` treats both alike.

- `tool.py` runs before it. It records checksums of the tool's program or results, so that DVC
  notices when they change.
- `measure.py` times the tool's command.
- `shared.py` is not a stage. It has the helpers that the stages share.

The code that runs a command or reads a folder of results is in `pipelines/restoring/external/`.
"""
