"""`vsr import`: translates an option file of BasicSR into entries of a workspace.

Read `translation.py` first. It calls the other files in this order:

- `option_file.py` reads the YAML as data, and `account.py` records what becomes of each key.
- `fork.py` finds classes by their registered names, and `definitions.py` reads them without running
  them. `known_classes.py` says what BasicSR's own model and data set classes do.
  `known_versions.py` finds the methods that a fork has changed, and `custom_code.py` reads those.
- `network_inputs.py` decides whether the network takes images, windows or clips.
- `datasets.py` makes the corpora, `scoring.py` their tests, and `network.py` the network with its
  weights.
- `recipe.py` makes the training, with `optimisation.py`, `losses.py` and `realesrgan.py`.
- `draft.py` names the entries, and adds them to the workspace's files.

`printout.py` writes what the command prints. The manual is docs/basicsr.md.

An exact import still gives other weights than BasicSR. BasicSR visits its samples in shuffled
epochs, and vsr draws each one independently. At a frame interval of n, `REDSRecurrentDataset` never
draws a clip's last n - 1 frames, and vsr does. vsr's moving average copies the statistics of batch
normalisation, and BasicSR's does not. The option files of traiNNer-redux have another format, and
are refused.
"""
