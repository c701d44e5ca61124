"""Scores restored frames against their ground truth. The metrics themselves are in `metrics/`.

Read `protocols.py` first: a protocol says which channel, pixels and frames count. Then read
`score.py`, whose `Scorer` applies metrics to one clip under one protocol. The others build on them:

- For the stage `score`: `clips.py` scores the clips of a store and combines them into a result,
  `incomplete.py` those with no or partial ground truth, and `known.py` adds earlier scores.
- For `vsr score`: `pairing.py` matches any two folders or videos, and `footage.py` scores them.
- For the report's images: `pictures.py`, `profiles.py` and `redegrade.py`.
- Against misleading scores: `shifts.py` finds frames that are not aligned, `misalignment.py`
  reports them, and `given.py` checks supplied pairs. `repeats.py` finds test clips that repeat
  training clips, and `leaks.py` reports them.
"""
