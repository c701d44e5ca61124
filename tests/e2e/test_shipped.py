"""The command that `vsr weights` prints trains weights that are as good as the shipped ones."""

import os
import subprocess

import numpy as np
import pytest

from pipelines import api, params
from pipelines.clips.synthetic import collage
from pipelines.support.psnr import psnr
from pipelines.weights.catalogue import SHIPPED
from tests.support.front_door import VSR

UNSEEN = params.Collage(
    kind="collage",
    source="data/code/parallax.json",
    seed=99,
    height=192,
    width=192,
    frames=4,
    clips={"test": 8},
)
TOLERANCE = 0.1
"""In dB. Processors round differently, so two trainings need not end with the same weights."""


def mean_psnr(model):
    """The mean PSNR of a model on the `UNSEEN` clips, under the degradation of lite_fast."""
    scores = []
    for name, split in collage.clips(UNSEEN):
        truth = np.stack([frame["rgb"] for frame in collage.render(UNSEEN, name, split)])
        restored = api.restore(model, api.degrade(truth, "video_x2"), options=api.Options(scale=2))
        scores.append(psnr(restored.astype(np.float64), truth.astype(np.float64)))
    return np.mean(scores)


@pytest.mark.long
@pytest.mark.timeout(3600)
def test_dvc_repro_trains_lite_fast_again_to_the_shipped_quality(tmp_path):
    expected = mean_psnr(api.load("lite_fast"))
    untrained = mean_psnr(api.load(method="bicubic"))
    assert expected > untrained + 3 * TOLERANCE  # or a failed training could pass

    shipped = SHIPPED["lite_fast"]
    environment = os.environ | {"PATH": f"{VSR.parent}{os.pathsep}{os.environ['PATH']}"}
    one_core = ["taskset", "-c", str(min(os.sched_getaffinity(0)))]
    subprocess.run(
        [*one_core, "bash", "-c", shipped.command], cwd=tmp_path, env=environment, check=True
    )
    trained = tmp_path / shipped.study / "data/trained" / shipped.experiment / "model.safetensors"
    assert mean_psnr(api.load(trained)) == pytest.approx(expected, abs=TOLERANCE)
