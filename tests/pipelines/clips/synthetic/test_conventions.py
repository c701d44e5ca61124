"""The varied G-buffers of `parallax`."""

from dataclasses import replace

import numpy as np
import pytest

from pipelines import params
from pipelines.clips import readers, synthetic
from pipelines.clips.synthetic import conventions, images

pytestmark = pytest.mark.slow
CLIP = "train_000_dolly"


def corpus(**rendered):
    size = {"height": 64, "width": 64, "frames": 2, "clips": {"train": 1}}
    return params.Parallax(
        kind="parallax", source="", seed=0, rendered={"scale": 2, **rendered}, **size
    )


def test_only_the_three_buffers_vary(tmp_path):
    plain, varied, again = (
        list(synthetic.rendered(corpus(noise=0.1, varied=share), CLIP))[1] for share in (None, 1, 1)
    )
    changed = {name for name in plain if not np.array_equal(plain[name], varied[name])}
    assert {"normals", "albedo"} <= changed <= {"normals", "albedo", "depth"}
    assert all(np.array_equal(varied[name], again[name]) for name in plain)
    assert readers.list_rendered(corpus(varied=1), tmp_path)[0].parameters["normals"] == "world"


def test_the_buffers_follow_from_the_exact_ones():
    exact = next(synthetic.rendered(corpus(), CLIP))
    scene = synthetic.scene(corpus(), CLIP).reduced(2)
    drawn = conventions.draw(scene, np.random.default_rng(0))
    drawn = replace(drawn, blank=(), sky=np.zeros_like(drawn.sky), inverse_depth=True, world=False)

    def written(**changes):
        return conventions.buffers(scene, 0, images.atlas(scene, 0), replace(drawn, **changes))

    linear = written(sampling=images.LENS, gamma=2, gain=drawn.gain**0, offset=drawn.offset * 0)
    assert np.allclose(linear["albedo"], exact["albedo"] ** 2.0 / 255, atol=0.51)
    assert np.allclose(linear["depth"] * exact["depth"], 1)
    sky = exact["ids"] == 0
    raster = written(sampling=conventions.CENTRE, sky=np.array([s.id == 0 for s in scene.surfaces]))
    assert np.allclose(raster["normals"][~sky] @ drawn.axes, exact["normals"][~sky], atol=1e-6)
    assert sky.any() and not raster["normals"][sky].any() and not raster["albedo"][sky].any()
