"""The points of DVC's queue share one local Ray cluster."""

import os
import subprocess
import sys

import filelock
import pytest

POINT = """
import os, pathlib
from pipelines.runtime.sweeps import shared_cluster
shared_cluster.join(pathlib.Path.cwd())
print(os.environ["RAY_ADDRESS"])
"""


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_a_second_point_joins_the_cluster_of_the_first_which_then_ends(tmp_path):
    unset = ("RAY_ADDRESS", "VSR_IN_PROCESS")
    environment = {name: value for name, value in os.environ.items() if name not in unset}
    command = [sys.executable, "-c", POINT]
    first, second = (
        subprocess.check_output(command, cwd=tmp_path, env=environment, text=True) for _ in range(2)
    )
    assert first == second and ":" in first
    with filelock.FileLock(tmp_path / ".vsr/queue/running.lock", timeout=120):
        pass  # the cluster has released it
