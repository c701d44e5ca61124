"""DISTS and LPIPS with the real VGG-16, against their authors' packages."""

import numpy as np
import pytest

from pipelines import weights
from pipelines.clips.video.images import read_picture
from pipelines.evaluation import metrics

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(("name", "theirs"), [("dists", 0.3347), ("lpips_vgg", 0.54346)])
def test_the_example_pair_of_dists(shared_data, name, theirs):
    if not weights.local("vgg16"):
        pytest.skip("needs VGG-16: run `vsr weights --download vgg16`")
    pair = (
        read_picture(shared_data / f"dists/r{index}.png").astype(np.float64) for index in (1, 0)
    )
    assert metrics.get(name).build("cpu").add(*pair) == pytest.approx(theirs, abs=5e-5)
