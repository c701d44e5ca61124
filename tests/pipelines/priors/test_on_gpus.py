"""What SAM and RAFT do on a GPU: float16, larger batches, and smaller ones if memory runs out.

A CPU stands in for the GPU, except in the tests marked `gpu`.
"""

from __future__ import annotations

from pathlib import Path

import numpy as np
import pytest
import torch

from pipelines import params
from pipelines.clips.store import ClipAttributes
from pipelines.priors import flows, precision, raft, sam
from tests.pipelines.priors import test_flows
from tests.pipelines.priors.test_flows import moving
from tests.support.networks.tiny_sam import NETWORKS, THRESHOLDS

trained = test_flows.raft

NEEDS_GPU = pytest.mark.skipif(not torch.cuda.is_available(), reason="needs a CUDA device")
DEVICES = ["cpu", pytest.param("cuda", marks=[pytest.mark.gpu, NEEDS_GPU])]


@pytest.fixture
def half(monkeypatch: pytest.MonkeyPatch) -> None:
    """Every device computes in float16."""
    monkeypatch.setattr(precision, "has_fast_half", lambda device: True)


def forward_flows(worker: flows.Flows, frames: list[np.ndarray]) -> np.ndarray:
    return np.stack([each["flow_forward"] for each in worker.stream(frames, frames[0].shape[:2])])


def tiny_sam(backend: str, folder: Path) -> params.Sam:
    torch.manual_seed(0)
    NETWORKS[backend]().save_pretrained(folder)
    likely, stable = THRESHOLDS[backend]
    return params.Sam.model_validate(
        {"backend": backend, "weights": str(folder), "points_per_side": 4, "masks_per_point": 3}
        | {"pred_iou_threshold": likely, "stability_threshold": stable, "nms_threshold": 0.7}
        | {"max_masks": 8, "batch": 2}
    )


@pytest.mark.slow
@pytest.mark.parametrize("device", DEVICES)
@pytest.mark.usefixtures("half")
def test_flow_in_float16_is_close_and_recorded(
    trained: params.Raft, device: str, tmp_path: Path
) -> None:
    frames = moving(3, -2, 2, 64, 96)
    exact, fast = flows.Flows(trained, "cpu", exact=True), flows.Flows(trained, device)
    gap = np.linalg.norm(forward_flows(fast, frames) - forward_flows(exact, frames), axis=-1)
    assert 0 < gap[0].mean() < 0.05
    store = test_flows.write(tmp_path, [{"rgb": frames[0]}])
    for worker, recorded in (fast, "float16"), (exact, None):
        *_, attributes = worker((store.path, "a"))
        assert isinstance(attributes, ClipAttributes)
        assert attributes.parameters.get("precision") == recorded


@pytest.mark.usefixtures("half")
def test_flow_that_overflows_is_computed_again_in_float32(
    trained: params.Raft, monkeypatch: pytest.MonkeyPatch
) -> None:
    def large(frames: torch.Tensor) -> tuple[torch.Tensor, torch.Tensor]:
        flow = (frames[1:, :2] @ (1e5 * torch.eye(frames.shape[-1]))).float() / 1e5
        return flow, -flow

    monkeypatch.setattr(raft, "estimator", lambda model, device: large)
    worker, frames = flows.Flows(trained, "cpu"), moving(1, 0, 2, 8, 8)
    np.testing.assert_allclose(forward_flows(worker, frames)[0], frames[1][..., :2], rtol=1e-5)
    assert worker.precision.name == "float16+float32"


def test_raft_takes_as_many_pairs_as_fit(
    trained: params.Raft, monkeypatch: pytest.MonkeyPatch
) -> None:
    model, frames = trained.model_copy(update={"batch": 1, "updates": 1}), moving(2, 1, 6, 32, 32)
    expected = forward_flows(flows.Flows(model, "cpu"), frames)
    tried, both_ways = [], raft._both_ways

    def of_few_pairs(network: torch.nn.Module, x: torch.Tensor, updates: int) -> torch.Tensor:
        tried.append(len(x) - 1)
        if len(x) > 3:
            raise torch.OutOfMemoryError("CUDA out of memory")
        return both_ways(network, x, updates)

    monkeypatch.setattr(raft, "_both_ways", of_few_pairs)
    monkeypatch.setattr(flows, "gpu_module", lambda device: torch.cuda)
    found = forward_flows(flows.Flows(model, "cpu"), frames)
    np.testing.assert_allclose(found, expected, atol=1e-4)
    assert tried == [5, 2, 2, 1]


def test_large_frames_get_no_more_pairs_than_the_prior_asks_for() -> None:
    assert raft.pairs_on_gpu(test_flows.RAFT, (180, 320)) == raft.MAX_PAIRS
    assert raft.pairs_on_gpu(test_flows.RAFT, (1080, 1920)) == test_flows.RAFT.batch


@pytest.mark.parametrize("device", DEVICES)
@pytest.mark.parametrize("backend", ["sam", "sam2"])
def test_sam_gives_the_same_masks_after_an_overflow_and_with_little_memory(
    backend: str, device: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    model, frames = tiny_sam(backend, tmp_path), moving(5, 3, 3, 24, 40)
    expected = list(sam.Segmenter(model, "cpu").stream(frames))
    monkeypatch.setattr(precision, "has_fast_half", lambda device: True)
    monkeypatch.setattr(sam, "gpu_module", lambda device: torch.cuda)
    segmenter = sam.Segmenter(model, device)
    encode, candidates = segmenter._encoder, segmenter._candidates

    def of_one_frame(pixels: torch.Tensor) -> list[torch.Tensor]:
        if len(pixels) > 1:
            raise torch.OutOfMemoryError("CUDA out of memory")
        return [
            level / 0 if torch.is_autocast_enabled(device) else level for level in encode(pixels)
        ]

    def of_few_points(decoder: sam.Decoder, points: torch.Tensor, sizes: dict) -> object:
        if len(points) > 8:
            raise torch.OutOfMemoryError("CUDA out of memory")
        return candidates(decoder, points, sizes)

    monkeypatch.setattr(segmenter, "_encoder", of_one_frame)
    monkeypatch.setattr(segmenter, "_candidates", of_few_points)
    for (masks, scores), (wanted, wanted_scores) in zip(
        segmenter.stream(frames), expected, strict=True
    ):
        assert len(wanted) and (masks != wanted).mean() < 1e-3
        np.testing.assert_allclose(scores, wanted_scores, atol=1e-3)
    assert segmenter.precision.name == "float16+float32"
