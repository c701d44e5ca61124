"""Utilities for all other packages. They import no other package of `pipelines`.

Read `errors.py` first: it has the exception for every error that a user can fix. `settings.py` has
the `VSR_*` environment variables.

- `console/` has all that a user reads in the terminal: messages, progress and exits.
- `disk/` writes, checks and downloads files.
- `machine/` sets up the processor and looks at the GPU.
- `importing/` loads a user's classes, and `checkout.py` locates our own code and the workspace.

The other files are small and stand alone: `arguments.py`, `colour.py`, `limits.py`, `patching.py`,
`psnr.py`, `spreadsheets.py` and `text.py`.
"""
