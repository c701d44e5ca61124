"""The price of a study for GPUs: its GPU hours, GPU memory, and the bytes of its networks.

It needs no GPU, no data set and no download. Read `stages.py` first, which prices each stage. It
uses the other files in this order:

- `tasks.py` lists what each stage computes.
- `questions.py` has the networks counted in other processes, and caches the counts.
- `answering.py` is such a process. `training/costs/` does the counting, and turns counts into time.
- `trials.py` keeps the times of `vsr repro --trial`, which replace the counted ones.
- `text.py` words the price for the plan.
"""
