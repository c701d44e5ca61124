"""Published figures, and whether measured values reproduce them.

Read `verdicts.py` first. For each value, it takes the published figures from `figures.py`, and asks
`comparable.py` whether both were measured in the same setting.

- `published.py` reads `published.csv`, which has the papers' figures as printed.
- `citations.py` describes the papers, their test sets and their degradations.
- `rivals.py` has the test settings of the networks in the study `rivals`.
"""
