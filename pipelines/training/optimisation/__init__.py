"""Turns gradients into new weights, and chooses the weights that a training keeps.

Read `optimisers.py` first: it runs the built-in optimisers for a `Learner`.

- `groups.py` sorts the parameters into groups with their own learning rates, and `schedules.py`
  changes those rates from step to step.
- `own_optimiser.py` and `own_schedule.py` run a user's optimiser and scheduler. `own_state.py`
  saves their state.
- `capabilities.py` finds out what a user's optimiser can do, by trying it on a few numbers.
- `muon.py` is the optimiser Muon, also for convolutions. PyTorch's takes only 2-D parameters.
- `sharding.py` saves and loads the state of an optimiser that several workers share.
- `selection.py` keeps the best weights by validation, and stops a training early.

An update leaves its metrics on the device (`readings.py`). Until the host reads them, `guard.py`
keeps a loss that is not finite from changing the weights.
"""
