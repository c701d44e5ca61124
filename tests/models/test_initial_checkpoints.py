"""The weights that small comparisons start from use neighbouring frames, on clips they never saw."""

import numpy as np
import pytest

from pipelines import api, params
from pipelines.clips.synthetic import collage

UNSEEN = params.Collage(
    kind="collage",
    source="data/code/parallax.json",
    seed=99,
    height=128,
    width=128,
    frames=5,
    crisp=1,
    clips={"test": 4},
)


@pytest.fixture(scope="module")
def truths():
    return [
        np.stack([frame["rgb"] for frame in collage.render(UNSEEN, name, split)])
        for name, split in collage.clips(UNSEEN)
    ]


def psnr_of_middle(model, truths, order):
    scores = []
    for truth in truths:
        clip = api.degrade(truth, "bi_x4")[order]
        restored = api.restore(model, clip, api.Options(scale=4, cuts="off"))
        scores.append(api.score(restored[2:3], truth[2:3], ["psnr"])["psnr"])
    return np.mean(scores)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("network", "least"),
    [
        ("basicvsr", 0.4),
        ("seem_basicvsr", 0.4),
        ("basicvsr_plusplus_dcgu", 0.4),
        ("dap_64", 0.1),
        ("edvr_m", 0.1),
    ],
)
def test_real_neighbours_beat_copies_of_the_frame(network, least, truths):
    model = api.load(f"{network}_compared_v2")
    moving, still = (psnr_of_middle(model, truths, order) for order in ([*range(5)], [2] * 5))
    assert moving - still > least
