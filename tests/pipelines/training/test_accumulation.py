"""Gradient accumulation: however a batch is divided among workers and micro-batches, the networks
learn the same.
"""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import torch
from torch import Tensor, nn

import models
from models.common.threads import limit_threads
from pipelines.clips.store import Store
from pipelines.params import BaseTraining
from pipelines.runtime.ray import trainer
from pipelines.support.errors import VSRError
from pipelines.training import loop
from pipelines.training.batches.batch import Batch
from pipelines.training.batches.microbatches import Feeder, divide
from pipelines.training.batches.samplers import Stored
from pipelines.training.restoration import Restoration
from pipelines.training.starts.flow import FlowTask
from pipelines.training.state import State, load, save
from pipelines.training.task_protocol import Task
from pipelines.training.tasks import restoration_task
from tests.support.moving import HEIGHT, SPLITS, WIDTH, flow, losses, schedule, store, training
from tests.support.networks.space_time import BLUR, TINY, degraded, hr_clips, meta
from tests.support.networks.toys import Gan, recipe
from tests.support.processes import run_ranks

pytestmark = pytest.mark.usefixtures("one_thread")

KINDS = ("summed", "gan", "meta", "relativistic", "flow", "unused")
DIVISIONS = [(1, 1), (1, 2), (1, 3), (2, 1), (2, 2), (2, None), (3, 2), (3, None)]
"""Workers and micro-batches for a batch of 8."""


class Restorer(models.Network):
    """Two convolutions; the first is frozen for a step, as flow networks are."""

    scale = 4

    def __init__(self) -> None:
        super().__init__()
        self.spynet, self.head = nn.Conv2d(3, 4, 3, padding=1), nn.Conv2d(4, 48, 3, padding=1)

    def forward(self, clip: Tensor) -> Tensor:
        return nn.functional.pixel_shuffle(
            self.head(self.spynet(clip.flatten(0, 1)).tanh()), 4
        ).unflatten(0, clip.shape[:2])


class Flow(nn.Conv2d):
    def forward(self, ref: Tensor, supp: Tensor) -> Tensor:  # type: ignore[override]
        return super().forward(ref - supp)


def build(kind: str, folder: Path) -> tuple[Task, BaseTraining]:
    torch.manual_seed(0)
    hr, common = Store(folder / "hr"), {"iterations": 3, "batch": 8}
    if kind == "meta":
        chosen = meta(1, 2, iterations=2, batch=8)
        return restoration_task("ada_vsr", TINY["ada_vsr"], chosen, hr.path), chosen
    if kind == "flow":
        short = schedule(clip_length=2, **common)
        return FlowTask(Flow(3, 2, 1), short, hr, Store(folder / "truth")), short
    terms: list[Any] = losses("sum")
    if kind in ("gan", "relativistic"):
        learning = schedule().model_dump(
            include={"optimiser", "rate", "final_rate", "clip_gradients", "ema"}
        )
        judge = {"network": "unet_discriminator", "options": {"channels": 2}, **learning}
        terms = [
            {"kind": "mse", "weight": 1},
            {"kind": "adversarial", "weight": 1, "form": "vanilla", "discriminator": judge},
        ]
        if kind == "relativistic":
            terms[1]["relativistic"] = True
            # The last bias has almost no gradient, whose rounding Adam would otherwise amplify.
            judge["optimiser"]["eps"] = 1e-3
    network = Restorer()
    if kind == "unused":  # as the flow network of BasicVSR is in a clip of one frame
        network.idle = nn.Conv2d(1, 1, 1)
    chosen = training(groups=flow(1, 0.5), losses=terms, clip_length=1, **common)
    return Restoration(network, chosen, Stored(chosen, hr, Store(folder / "all"))), chosen


def fit(kind: str, folder: Path, **division: Any) -> State:
    """The final state, with all logged losses as `curve`."""
    curve: list[float] = []

    def log(step: int, metrics: dict[str, float]) -> None:
        curve.extend(value for name, value in metrics.items() if "loss" in name)

    return loop.fit(*build(kind, folder), on_log=log, **division) | {"curve": curve}


def _rank(rank: int, folder: Path, world: int) -> None:
    torch.set_num_threads(1)
    torch.distributed.init_process_group(
        "gloo", init_method=f"file://{folder}/meet{world}", rank=rank, world_size=world
    )
    for kind in KINDS:
        for microbatch in (size for count, size in DIVISIONS if count == world):
            state = fit(kind, folder, rank=rank, world=world, microbatch=microbatch)
            if rank == world - 1:
                save(state, folder / f"{kind}-{world}-{microbatch}.pt")
    torch.distributed.destroy_process_group()


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The clips, and the states that several workers end with. Frames differ in how much of them is
    occluded.
    """
    folder = tmp_path_factory.mktemp("accumulation")
    hr = hr_clips(folder)
    degraded(hr, folder, "all", [BLUR])

    def truth(t: int) -> dict[str, np.ndarray]:
        motion, hidden = (
            np.full((HEIGHT, WIDTH, 2), t - 4, np.float32),
            np.full((HEIGHT, WIDTH), t % 2 == 0),
        )
        return {
            "flow_forward": motion,
            "flow_backward": -motion,
            "occlusion_forward": hidden,
            "occlusion_backward": hidden,
        }

    store(
        folder / "truth",
        {
            name: (split, [truth(t) for t in range(hr.clips[name].frames)])
            for name, split in SPLITS.items()
        },
    )
    for world in (2, 3):
        run_ranks(_rank, folder, world, world=world)
    return folder


def assert_same(state: State, whole: State) -> None:
    """Adam's steps hardly depend on the scale of gradients, so its moments are compared as well as
    the weights.
    """
    for name, expected in whole["learners"].items():
        found = state["learners"][name]
        torch.testing.assert_close(found["network"], expected["network"], rtol=1e-4, atol=1e-5)
        moments, wanted = (
            torch.cat(
                [own["exp_avg"].flatten() for _, own in sorted(each["optimiser"]["state"].items())]
            )
            for each in (found, expected)
        )
        assert (moments - wanted).norm() < 1e-4 * wanted.norm()


@pytest.mark.slow
@pytest.mark.sampled(3)
@pytest.mark.parametrize("kind", KINDS)
def test_every_division_of_a_batch_learns_the_same(folder: Path, kind: str) -> None:
    whole = fit(kind, folder)
    for world, microbatch in DIVISIONS:
        if world == 1:
            state = fit(kind, folder, microbatch=microbatch)
        else:
            state = load(folder / f"{kind}-{world}-{microbatch}.pt")
        assert state["curve"] == pytest.approx(whole["curve"], rel=1e-4)
        assert_same(state, whole)


def test_every_sample_is_in_one_micro_batch() -> None:
    assert [[list(part) for part in divide(8, rank, 3, 2)] for rank in range(3)] == [
        [[0, 1]],
        [[2, 3], [4]],
        [[5, 6], [7]],
    ]
    for batch in range(1, 13):
        for world in range(1, batch + 1):
            assert [
                index
                for rank in range(world)
                for part in divide(batch, rank, world, 3)
                for index in part
            ] == [*range(batch)]


class Greedy(Gan):
    """Its discriminator runs out of memory with more than `room` samples, after the generator has
    taken its step.
    """

    room = 0

    def loss(self, learner: str, batch: Batch) -> dict[str, Tensor]:
        if learner == "discriminator" and len(batch["x"]) > self.room:
            raise torch.OutOfMemoryError("CUDA out of memory.")
        return super().loss(learner, batch)


def greedy(room: int) -> Greedy:
    task = Greedy(Path())
    task.room = room
    return task


@pytest.mark.slow
def test_out_of_memory_halves_the_micro_batch(
    cluster: None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    said: list[str] = []
    run = partial(
        trainer.run,
        schedule=recipe(),
        storage=tmp_path,
        workers=trainer.Workers(1, 1, False),
        say=said.append,
    )
    assert_same(load(run(partial(greedy, 3), name="halved")), loop.fit(greedy(4), recipe()))
    assert (
        said[0]
        == "the GPU ran out of memory with 4 samples at a time: resuming with 2; the batch stays the same"
    )
    said.clear()
    monkeypatch.setenv("VSR_TRAIN_MICROBATCH", "1")
    with pytest.raises(
        VSRError, match="^the GPU ran out of memory with a single sample: use a larger GPU"
    ):
        run(partial(greedy, 0), name="hopeless")
    assert not said


@pytest.mark.parametrize("samples", [1, 2])
def test_twelve_cores_prepare_twelve_samples_at_a_time(samples):
    together = threading.Barrier(12 // samples)

    def make(step, part):
        together.wait(timeout=60)
        return {"step": torch.tensor(step)}

    with limit_threads(12), Feeder(make, range(24), [range(samples)]) as feeder:
        steps = [int(batch["step"]) for _ in range(24) for batch in feeder.next_step()]
    assert steps == list(range(24))


def test_batches_are_made_on_one_core_each_and_later_threads_keep_theirs():
    def make(step, part):
        torch.ones(2**17).sum()  # the first parallel operator of a thread sets its default
        return {"threads": torch.tensor(torch.get_num_threads())}

    with limit_threads(2):
        with Feeder(make, range(6), [range(1)]) as feeder:
            assert [int(b["threads"]) for _ in range(6) for b in feeder.next_step()] == [1] * 6
            assert torch.get_num_threads() == 2
        with ThreadPoolExecutor(1) as later:
            assert later.submit(torch.get_num_threads).result() == 2
