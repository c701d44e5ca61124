"""Shipped weights are the unchanged outputs of the commands that `vsr weights` prints."""

import os
import subprocess

import pytest

from pipelines import weights
from pipelines.restoring.measure import hardware
from pipelines.support.disk.digests import sha256
from pipelines.weights.catalogue import SHIPPED
from tests.support.front_door import VSR


@pytest.mark.long
def test_dvc_repro_trains_lite_fast_again_byte_for_byte(tmp_path):
    if "EPYC" not in hardware("cpu"):
        pytest.skip("the weights were trained on an EPYC, and other processors round differently")
    shipped = SHIPPED["lite_fast"]
    environment = os.environ | {"PATH": f"{VSR.parent}{os.pathsep}{os.environ['PATH']}"}
    one_core = ["taskset", "-c", str(min(os.sched_getaffinity(0)))]
    subprocess.run(
        [*one_core, "bash", "-c", shipped.command], cwd=tmp_path, env=environment, check=True
    )
    trained = tmp_path / shipped.study / "data/trained" / shipped.experiment / "model.safetensors"
    assert sha256(trained) == weights.find("lite_fast").files["lite_fast.safetensors"]
