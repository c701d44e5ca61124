"""Loads a logged network for `mlflow.pyfunc`. Stored models name this module: do not move it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

import numpy as np

import vsr


@dataclass(frozen=True)
class Predictor:
    """A network with the interface of an MLflow `python_function` model."""

    model: vsr.Model

    def predict(self, frames: np.ndarray, params: Mapping[str, object] | None = None) -> np.ndarray:
        """Restore a clip (T, h, w, 3) to (T, H, W, 3), both uint8 RGB. It takes no `params`.

        Raises:
            VSRError: the frames do not fit the network.
        """
        return vsr.restore(self.model, frames)

    def get_raw_model(self) -> vsr.Model:
        """Return the model, for `vsr.restore` with options."""
        return self.model


def _load_pyfunc(weights: str) -> Predictor:
    """Load the artifact's safetensors file. MLflow calls this function by its name."""
    return Predictor(vsr.load(Path(weights)))
