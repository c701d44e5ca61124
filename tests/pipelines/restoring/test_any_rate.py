"""Networks whose frame rate does not fit the LR clips, in a suite with `any_rate`."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import count, islice
from pathlib import Path

import numpy as np
import pytest
import torch

import models
from models import Network
from pipelines.clips import fit
from pipelines.clips.store import ClipAttributes, Store
from pipelines.params import Passes
from pipelines.restoring.any_rate import RateChange
from pipelines.restoring.interpolation import frames_at_rate, prior_at_rate
from pipelines.restoring.pair_worker import Restore
from pipelines.restoring.restore import restore
from tests.support.moving import masks_store, picture
from tests.support.networks.space_time import degraded, hr_clips, lively

pytestmark = pytest.mark.usefixtures("one_thread")

BICUBIC = {"op": "bicubic", "scale": 4}


@pytest.fixture(scope="module")
def hr(tmp_path_factory: pytest.TempPathFactory) -> Store:
    return hr_clips(tmp_path_factory.mktemp("hr"))


@pytest.fixture(scope="module")
def lr(hr: Store, tmp_path_factory: pytest.TempPathFactory) -> dict[int, Store]:
    """The LR clips that keep one of n frames, by n."""
    stores = {}
    for factor in 1, 2, 3:
        steps = [{"op": "temporal", "factor": factor, "window": 1}, BICUBIC]
        stores[factor] = degraded(hr, tmp_path_factory.mktemp("lr"), "fewer", steps)
    return stores


def restored(network: Network, lr: Store, folder: Path, **priors: Path) -> list[np.ndarray]:
    models.save(network, file := folder / "network.safetensors")
    work = Restore(file, lr.path, Passes(window=100, overlap=1), priors=priors, any_rate=True)
    *batches, attributes = work("z")
    assert isinstance(attributes, ClipAttributes) and attributes.fps == pytest.approx(25)
    return [frame["rgb"] for batch in batches for frame in batch]  # type: ignore[union-attr]


@pytest.mark.parametrize("factor", [2, 3])
def test_the_interpolator_finds_the_frames_of_a_moving_picture(factor: int) -> None:
    truth = np.stack([picture(t, 0) for t in range(2 * factor + 1)])
    found = np.stack(list(frames_at_rate(truth[::factor], factor)))
    assert np.array_equal(found[::factor], truth[::factor])
    errors = np.abs(found.astype(int) - truth)[:, 8:-8, 8:-8].mean((1, 2, 3))
    blended = (1 - 1 / factor) * truth[0] + truth[factor] / factor
    assert errors.max() < 0.5 < 1 < np.abs(blended - truth[1]).mean()


def test_the_interpolator_streams_even_tiny_frames() -> None:
    def endless() -> Iterator[np.ndarray]:
        return (picture(t, 0, 3, 5) for t in count())

    assert [frame.shape for frame in islice(frames_at_rate(endless(), 2), 4)] == [(3, 5, 3)] * 4
    planes = (frame.transpose(2, 0, 1) > 127 for frame in endless())
    assert [each.dtype for each in islice(prior_at_rate("masks", planes, 2), 4)] == [bool] * 4


def test_displacements_shrink_with_the_time_between_frames() -> None:
    flow = np.zeros((2, 4, 1, 1), np.float32)
    flow[0, :2, 0, 0], flow[1, 2:, 0, 0] = (6, 3), (-6, -3)
    expected = [[2, 1, 0, 0], [2, 1, -2, -1], [2, 1, -2, -1], [0, 0, -2, -1]]
    assert np.stack(list(prior_at_rate("flow", flow, 3)))[..., 0, 0].tolist() == expected
    motion = np.stack(list(prior_at_rate("motion", flow[:, 2:], 3)))
    assert motion[..., 0, 0].tolist() == [each[2:] for each in expected]


@pytest.mark.parametrize("name", ["bicubic", "edvr_m"])
def test_a_spatial_method_follows_the_interpolator(
    lr: dict[int, Store], tmp_path: Path, name: str
) -> None:
    torch.manual_seed(0)
    tiny = {"channels": 8, "groups": 1, "extraction_blocks": 1, "reconstruction_blocks": 1}
    network = models.create(name, **(tiny if name == "edvr_m" else {}))
    expected = restore(network, frames_at_rate(lr[2].frames("z"), 2), window=100, overlap=1)
    found = restored(network, lr[2], tmp_path)
    assert len(found) == len(fit.spanned(lr[2].clip("z")))
    assert np.array_equal(found, list(expected))


def test_a_network_with_masks_gets_them_for_every_frame(
    lr: dict[int, Store], tmp_path: Path
) -> None:
    masks = masks_store(lr[3], tmp_path / "masks")
    found = restored(models.create("seem_lite"), lr[3], tmp_path, masks=masks.path)
    assert len(found) == len(fit.spanned(lr[3].clip("z")))


def test_a_network_that_doubles_the_rate_keeps_the_given_frames(
    lr: dict[int, Store], tmp_path: Path
) -> None:
    network = lively("ada_vsr")
    doubled = list(restore(network, lr[1].frames("z"), window=100, overlap=1))
    assert np.array_equal(restored(network, lr[1], tmp_path), doubled[::2])


@pytest.mark.parametrize("factor", [2, 3])
def test_it_restores_every_hr_frame_once_at_other_rates(
    lr: dict[int, Store], tmp_path: Path, factor: int
) -> None:
    found = restored(lively("ada_vsr"), lr[factor], tmp_path)
    assert len(found) == len(fit.spanned(lr[factor].clip("z")))


def test_only_a_rate_that_does_not_fit_has_a_note() -> None:
    assert RateChange.between(1, 1).notes == RateChange.between(2, 2).notes == []
    (interpolated,), (dropped,) = RateChange.between(2, 1).notes, RateChange.between(1, 2).notes
    assert "shared interpolator" in interpolated and "one of 2 restored frames" in dropped
