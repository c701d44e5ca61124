"""LDL's artefact loss against its definition, pixel by pixel."""

import numpy as np
import pytest

from pipelines.evaluation import metrics


def measured(restored, truth):
    return metrics.get("ldl").build("cpu").add(restored, truth)


def test_by_the_definition():
    restored, truth = np.random.default_rng(0).integers(0, 256, (2, 9, 11, 3)).astype(float)
    error = np.abs(restored - truth) / 255
    residual = error.sum(axis=2)
    padded = np.pad(residual, 3, mode="reflect")
    total = 0.0
    for row, column in np.ndindex(9, 11):
        local = padded[row : row + 7, column : column + 7].var(ddof=1)
        total += residual.var(ddof=1) ** 0.2 * local * error[row, column].mean()
    assert measured(restored, truth) == pytest.approx(1000 * total / 99, rel=1e-9)


def test_an_even_error_is_no_artefact():
    truth = np.random.default_rng(0).integers(0, 200, (8, 8, 3)).astype(float)
    assert measured(truth, truth) == 0
    assert measured(truth + 20, truth) == pytest.approx(0, abs=1e-12)
