"""Training, resuming, restoring, priors and metrics on a device that has the rules of a GPU, see
`pretend_device.py`.
"""

from __future__ import annotations

import importlib
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from functools import cache
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import torch

import models
from models.common.registry import network_class
from pipelines import params
from pipelines.support.errors import VSRError
from tests.support.devices.sync_budgets import FRAME_SYNCS, STEP_SYNCS
from tests.support.networks.tiny_networks import TINY, case, each
from tests.support.processes import context

pytestmark = pytest.mark.slow

Call = Callable[..., Any]


def _call(name: str, *arguments: Any) -> Any:
    return getattr(importlib.import_module("tests.support.devices.on_pretend_device"), name)(
        *arguments
    )


@pytest.fixture(scope="module")
def call() -> Iterator[Call]:
    """Calls a function of `on_pretend_device.py` by its name, in the process that has the device."""
    with ProcessPoolExecutor(1, mp_context=context) as process:
        yield lambda *arguments: process.submit(_call, *arguments).result()


@cache
def recipes() -> dict[tuple[str, str], params.Training]:
    """For every network, the first profile with each set of losses."""
    found: dict[tuple[str, ...], tuple[tuple[str, str], params.Training]] = {}
    for name, profiles in params.load().methods.items():
        small = {
            key: profile
            for key, profile in profiles.items()
            if key.startswith("small") and profile.training
        }
        for key, profile in (small or profiles).items():
            if name in TINY and profile.training:
                terms = [
                    f"{loss.kind} {getattr(loss, 'of', None)}" for loss in profile.training.losses
                ]
                found.setdefault((name, *terms), ((name, key), profile.training))
    return dict(found.values())


def test_no_network_is_left_out() -> None:
    restoring = {
        name
        for name in models.names()
        if network_class(name).restores and (params.ROOT / f"models/{name}.py").exists()
    }
    assert restoring == {*TINY, "image", "star"}
    assert TINY.keys() - {name for name, _ in recipes()} == {
        "bicubic",
        "cascade",
        "resized",
    }  # which have no training


@pytest.mark.sampled(3)
@pytest.mark.parametrize(("name", "profile"), [case(*pair) for pair in recipes()])
def test_a_network_trains_and_resumes(call: Call, name: str, profile: str) -> None:
    syncs, difference = call("train", name, profile)
    assert difference == 0 and syncs <= STEP_SYNCS


@pytest.mark.parametrize("name", ["image", "star"])
def test_a_pretrained_network_trains_and_resumes(call: Call, name: str, tmp_path: Path) -> None:
    syncs, difference = call("train_pretrained", name, tmp_path)
    assert difference == 0 and syncs <= STEP_SYNCS


@each([*TINY, "image"])
def test_a_network_restores_what_it_does_on_the_cpu(call: Call, name: str) -> None:
    syncs, levels = call("restore_clip", name)
    assert levels <= 1 and syncs <= FRAME_SYNCS + (
        name == "realbasicvsr"
    )  # it decides on the host whether to clean again


@each([*TINY, "image"])
def test_a_network_restores_on_apples_gpu(call: Call, name: str) -> None:
    assert call("on_apple", "restore_clip", name)[1] <= 1


@pytest.mark.sampled(3)
@pytest.mark.parametrize("apple", [False, True])
@pytest.mark.parametrize("name", ["sdatc", "star"])
def test_frozen_parts_follow_the_frames_to_the_device(
    call: Call, name: str, apple: bool, tmp_path: Path
) -> None:
    syncs, levels = call(*["on_apple"] * apple, "restore_pretrained", name, tmp_path)
    assert levels <= 1 and syncs <= FRAME_SYNCS + 1  # STAR embeds its prompts once


@pytest.mark.parametrize("name", ["safmn", "smfanet"])
def test_pooling_to_any_size_and_16_bits_on_apples_gpu(call: Call, name: str) -> None:
    assert call("on_apple", "restore_clip", name, (19, 29), True)[1] <= 1


def test_priors_on_apples_gpu(call: Call, tmp_path: Path) -> None:
    for backend in ("sam", "sam2"):
        expected, found, _ = call("on_apple", "segment", backend, tmp_path / backend)
        assert expected.any() and (found != expected).mean() < 1e-3
    expected, found, _ = call("on_apple", "estimate_flow", tmp_path)
    np.testing.assert_allclose(found, expected, atol=1e-3)


@pytest.mark.parametrize(
    ("mistake", "message"),
    [("double", "float64"), ("border", "Border"), ("pooling", "divisible"), ("operator", "ndtr")],
)
def test_apples_gpu_refuses_what_others_take(call: Call, mistake: str, message: str) -> None:
    assert call("plant", mistake) == call("plant", "none")
    with pytest.raises((RuntimeError, TypeError), match=message):
        call("on_apple", "plant", mistake)


@pytest.mark.parametrize(
    ("kind", "types"),
    [
        ("stored", ["uint8"]),
        ("masks", ["uint8", "bool"]),
        ("degraded", ["uint8"]),
        ("sharpened", ["uint8", "float32"]),
        ("meta", ["uint8"]),
        ("autoencoder", ["uint8"]),
    ],
)
def test_a_batch_travels_in_8_bits_and_nothing_waits_for_it(
    call: Call, kind: str, types: list[str], tmp_path: Path
) -> None:
    syncs, uploads, same = call("feed", kind, tmp_path)
    assert syncs == 0 and same and uploads == {(name, True) for name in types}


@pytest.mark.parametrize(
    ("safeguard", "message"),
    [("wait_event", "without waiting"), ("record_stream", "record_stream")],
)
def test_a_batch_from_another_stream_needs_both_safeguards(
    call: Call, safeguard: str, message: str
) -> None:
    with pytest.raises(RuntimeError, match=message):
        call("train_without", safeguard)


def test_a_training_logs_the_peak_of_its_memory(call: Call) -> None:
    logged, peak = call("logged_memory")
    assert logged == peak / 1e9


@pytest.mark.parametrize("kind", ["stored", "meta", "flow"])
def test_clips_from_stores_reach_the_device(call: Call, kind: str, tmp_path: Path) -> None:
    assert call("train_on_clips", kind, tmp_path) == 0


def test_a_users_optimiser_is_tried_and_resumed_on_the_device(call: Call) -> None:
    assert call("train_with_own_optimiser") == 0


def test_a_sharded_training_resumes(call: Call) -> None:
    assert call("resume_sharded", True) < 1e-5
    with pytest.raises(
        RuntimeError, match="_fused_adam_.* got tensors of both the device and the CPU"
    ):
        call("resume_sharded", False)


@pytest.mark.parametrize("backend", ["sam", "sam2"])
def test_masks(call: Call, backend: str, tmp_path: Path) -> None:
    expected, found, syncs = call("segment", backend, tmp_path)
    assert expected.any() and (found != expected).mean() < 1e-3 and syncs <= 7


def test_flow(call: Call, tmp_path: Path) -> None:
    expected, found, syncs = call("estimate_flow", tmp_path)
    np.testing.assert_allclose(found, expected, atol=1e-3)
    assert expected.any() and syncs <= 4  # flow and occlusion of both directions


@pytest.mark.parametrize(
    ("backend", "order"), [("raft", "rrrrr5w"), ("sam2", "rr2rrw2rw1w")], ids=["raft", "sam2"]
)
def test_a_prior_gets_batches_that_are_read_while_it_computes(
    call: Call, backend: str, order: str, tmp_path: Path
) -> None:
    """After starting a batch, the host reads the next before it waits for anything."""
    events, hidden, difference = call("feed_prior", backend, tmp_path)
    assert "".join(events) == order and hidden and difference < 1e-3


def test_raft_takes_more_pixels_than_cudnn_samples(call: Call) -> None:
    assert call("correlate_many_pixels", True) == (256, 9, 16, 16)
    with pytest.raises(RuntimeError, match="CUDNN_STATUS_NOT_SUPPORTED"):
        call("correlate_many_pixels", False)


def test_perceptual_losses_and_metrics(call: Call, tmp_path: Path) -> None:
    for kind in ("loss", "lpips", "dists"):
        expected, found, syncs = call("compare_features", kind, tmp_path)
        assert expected != 0 and found == pytest.approx(expected, rel=1e-2) and syncs == 1, kind


@pytest.mark.parametrize(
    ("mistake", "message"),
    [
        ("tensor", "both the device and the CPU"),
        ("module", "both the device and the CPU"),
        ("numpy", "numpy"),
        ("generator", "generator"),
    ],
)
def test_a_planted_mistake_is_refused(call: Call, mistake: str, message: str) -> None:
    with pytest.raises(RuntimeError, match=message):
        call("plant", mistake)


def test_a_planted_sync_is_counted(call: Call) -> None:
    assert call("plant", "item") == call("plant", "mask") == call("plant", "none") + 2


@pytest.mark.parametrize("name", ["basicvsr", "iconvsr", "basicvsr_plusplus_dcgu"])
def test_features_that_do_not_fit_the_device_are_held_by_the_host(call: Call, name: str) -> None:
    same, said = call("restore_in_little_memory", name, 6)
    assert same and "held in host memory" in said


def test_a_clip_that_does_not_fit_even_so_is_refused(call: Call) -> None:
    with pytest.raises(VSRError, match="even with their features in host memory, 14 frames"):
        call("restore_in_little_memory", "basicvsr", 0)


LACKS_OF_MEMORY = [
    torch.OutOfMemoryError("CUDA out of memory. Tried to allocate 20.00 GiB"),
    torch.AcceleratorError("CUDA error: out of memory"),
    RuntimeError("CUDA driver error: out of memory"),
    RuntimeError("CUDA error: CUBLAS_STATUS_ALLOC_FAILED when calling `cublasCreate(handle)`"),
    RuntimeError("CUDA error: CUBLAS_STATUS_NOT_INITIALIZED when calling `cublasCreate(handle)`"),
    RuntimeError("cuDNN error: CUDNN_STATUS_ALLOC_FAILED"),
    RuntimeError("cuDNN error: CUDNN_STATUS_INTERNAL_ERROR_DEVICE_ALLOCATION_FAILED"),
    RuntimeError("GET was unable to find an engine to execute this computation"),
    RuntimeError("Unable to find a valid cuDNN algorithm to run convolution"),
]


@pytest.mark.parametrize(
    ("work", "advice"),
    [
        ("training", "choose a smaller micro-batch"),
        ("restoring", "use a smaller window or tile"),
        ("masks", "lower `batch` of this prior"),
        ("flow", "lower `batch` or `enlarge`"),
    ],
)
def test_every_lack_of_memory_is_explained(call: Call, work: str, advice: str, tmp_path) -> None:
    for error in LACKS_OF_MEMORY:
        with pytest.raises(VSRError, match=advice):
            call("run_without_memory", work, error, tmp_path)
    with pytest.raises(RuntimeError, match="misaligned"):
        call("run_without_memory", work, RuntimeError("CUDA error: misaligned address"), tmp_path)
