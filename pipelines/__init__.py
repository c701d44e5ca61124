"""Everything between footage and results. Programs and notebooks use it through `import vsr`.

The way from footage to the report is `params/`, `clips/`, `degradations/`, `priors/`, `training/`,
`restoring/`, `evaluation/` and `report/`. docs/architecture.md describes the other packages.
"""
