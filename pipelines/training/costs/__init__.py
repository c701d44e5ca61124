"""Estimates what a training will cost, before it begins.

Without a GPU, `counts.py` counts a step or the restoring of a clip on the meta device, by the tasks
of `memory.py` and the counter of `counter.py`. `work.py` has the results, and `gpu.py` turns them
into seconds. `pace.py` is independent of these, and times a few real steps.
"""
