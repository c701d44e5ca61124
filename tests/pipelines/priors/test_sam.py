"""SAM with its published weights, which are downloaded, and on frames of another side."""

import numpy as np
import pytest

from pipelines import weights
from pipelines.priors import masks
from pipelines.support.errors import VSRError
from tests.support import choices

Y, X = np.mgrid[:54, :96]
SHAPES = {
    (220, 40, 40): (X - 26) ** 2 + (Y - 27) ** 2 < 17**2,
    (40, 60, 220): (abs(X - 70) < 15) & (abs(Y - 27) < 16),
}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("backend", "name", "side"),
    [
        ("sam2", "sam2.1_hiera_tiny", 512),
        pytest.param("sam2", "sam2.1_hiera_tiny", None, marks=pytest.mark.long),
        pytest.param("sam", "sam_vit_b", 512, marks=pytest.mark.long),
    ],
)
def test_real_weights_find_known_shapes(backend, name, side, monkeypatch):
    monkeypatch.delenv("VSR_OFFLINE")
    try:
        weights.resolve(name)
    except VSRError as error:
        if "cannot be downloaded" not in str(error):
            raise
        pytest.skip(f"needs {name} from huggingface.co")
    frame = np.full((54, 96, 3), 200, np.uint8)
    for colour, shape in SHAPES.items():
        frame[shape] = colour
    changes = {"backend": backend, "weights": name, "side": side, "points_per_side": 3}
    model = choices.systems().priors["sam_tiny"].model_copy(update=changes)
    found = masks.Masks(model, "cpu").frame(frame)["masks"]
    for shape in SHAPES.values():
        assert max((mask & shape).sum() / (mask | shape).sum() for mask in found) > 0.9
    assert weights.provenance(model).get("side", "absent") == (side or "absent")
