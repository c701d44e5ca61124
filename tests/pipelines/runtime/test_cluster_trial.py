"""`vsr doctor --cluster`."""

from __future__ import annotations

import re
from typing import Any

import numpy as np
import pytest
import ray
from ray.exceptions import GetTimeoutError

from pipelines.runtime import cluster_trial, doctor
from tests.support.front_door import Vsr

pytestmark = pytest.mark.slow


def test_a_local_cluster_passes(vsr: Vsr, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(doctor, "examine", lambda: iter([]))
    monkeypatch.setenv("VSR_WORKERS", "2")
    monkeypatch.setenv("VSR_GPUS", "0")
    node, training, *_ = vsr("doctor", "--cluster").out.splitlines()
    assert re.fullmatch(
        r"ok  node \S+: 2 cores, \d+ GPUs, the same versions; frames of its CPU differ by at most [01] of 255 levels",
        node,
    )
    assert (
        training
        == "ok  training: 2 workers on CPUs exchanged a sum, trained, and resumed after a kill"
    )


def test_no_cluster_answers(vsr: Vsr, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(doctor, "examine", lambda: iter([]))
    monkeypatch.setenv("RAY_ADDRESS", "127.0.0.1:1")
    done = vsr("doctor", "--cluster")
    assert (
        done.out.startswith("NO  cluster: no Ray cluster answers")
        and "cannot run on this cluster yet" in done.err
    )


def test_faults_of_a_node_are_named(monkeypatch: pytest.MonkeyPatch) -> None:
    def answer(call: Any, timeout: float) -> Any:
        if call is None:
            raise GetTimeoutError
        return call

    monkeypatch.setattr(ray, "get", answer)
    node, frames, versions = (
        {"NodeManagerHostname": "b", "Resources": {"CPU": 8}},
        np.zeros(3),
        cluster_trial._versions(),
    )
    for call, says in (
        (
            ("T4", versions | {"numpy": "1.0"}, frames),
            f"numpy is 1.0 instead of {np.__version__}: install the same",
        ),
        (("T4", versions, frames + 2), "frames of its T4 differ by at most 2 of 255 levels"),
        (None, "no answer within 180 s"),
    ):
        check = cluster_trial._node_check(node, call, frames)
        assert (check.name, check.ok) == ("node b", False) and says in check.found
