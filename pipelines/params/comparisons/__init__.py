"""An entry of `comparisons`: several methods that are trained alike, and tested in one table.

`load` expands it into ordinary entries of params.yaml, so that no stage has a case for it.

- `schema.py` is the entry as a user writes it.
- `methods.yaml` says what each paper's method needs at each size, and `table.py` reads that file.
- `expansion.py` makes the rows, the tests and the suite, and `published.py` the references.
- `rows.py` finds the networks and priors of one row, and `starts.py` its initial checkpoints.
  `networks.py` has the rules for a network that is none of the papers' nine.
- `data_sets.py` finds the protocol and the samples of a published data set.
- `trainings.py` makes the experiments of one network, and `pairs.py` decides what they train on.
  `adjustments.py` fits a published recipe to another batch and length.
- `tuning.py` makes the short trainings of a row's search, and `pretraining.py` those of
  `start: pretrained`.
- `claimed_rows.py` replaces the rows that a claim names by their experiments.
- `generated.py` collects the new entries, and `expanded.py` merges them into the parsed params.
"""
