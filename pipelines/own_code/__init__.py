"""Runs a user's code, of every kind, by the same rules (docs/own-code.md).

Read `piece.py` first: a `Piece` is one function or class that the params name. It uses

- `loading.py` to import the code and to fit the options to its signature,
- `generators.py` to give it its own state of the global random generators,
- `returned.py` to check what it returns, and
- `models.common.foreign.state` to undo what a clip leaves behind in it.

A new kind of code needs a schema that is based on `params.own_code.OwnCode`. Fingerprints and the
stage `check` then find its entries by themselves (`trials.py`).

Importing this package does not import torch.
"""

from __future__ import annotations

from pipelines.own_code.loading import OwnCodeError
from pipelines.own_code.piece import Piece

__all__ = ["OwnCodeError", "Piece"]
