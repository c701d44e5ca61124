"""An entry of `comparisons`: several methods that are trained alike, and tested in one table.

`load` expands it into ordinary entries of params.yaml, so that no stage has a case for it.

- `schema.py` is the entry as a user writes it.
- `methods.yaml` says what each paper's method needs at each size, and `table.py` reads that file.
- `expansion.py` makes the tests, the references and the suite.
- `trainings.py` makes the experiments of one method, and `pairs.py` decides what they train on.
- `generated.py` collects the new entries, and `expanded.py` merges them into the parsed params.
"""
