"""Scores restored frames against their ground truth. The metrics themselves are in `metrics/`,
and the formats of the results in `results.py`.

Read `protocols.py` first: a protocol says which channel, pixels and frames count. Then read
`score.py`, whose `Scorer` applies metrics to one clip under one protocol. The other files are:

- For the stage `score`: `scoring_plan.py` chooses the clips and metrics, and builds the result.
  `pair_scores.py` scores the clips of a store, and `incomplete.py` those with no or partial ground truth.
  `collected_scores.py` merges new scores with those of earlier results, and `versions.py` notices
  if they come from different versions of a package, which `packages.py` names.
- For `vsr score`: `pairing.py` matches any two folders or videos, and `file_scores.py` scores them.
- For the report's images: `pictures.py`, `profiles.py` and `redegrade.py`.
- Against misleading scores: `shifts.py` finds frames that are not aligned, `misalignment.py`
  reports them, and `given_pairs.py` checks supplied pairs. `leaks.py` marks networks that may
  have been trained on their test clips. `flat_frames.py` reports frames without detail.
  `same_frames.py` withholds the means that would compare unlike frames.
"""
