"""The training loop, on synthetic motion."""

from __future__ import annotations

import copy
import math
import shutil
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import torch
import torch.distributed
from torch import Tensor, nn
from torch._inductor.exc import InductorError, InvalidCxxCompiler

import models
from models.common.blocks import residual_blocks
from pipelines import params
from pipelines.clips.store import Store
from pipelines.params import Training
from pipelines.support.errors import VSRError
from pipelines.training import loop, validation
from pipelines.training.batches.batch import Batch
from pipelines.training.batches.samplers import Stored
from pipelines.training.learners import Learner
from pipelines.training.monitoring import Images, Metrics
from pipelines.training.monitoring.reporter import TrainingLog
from pipelines.training.objectives.losses import charbonnier
from pipelines.training.optimisation.schedules import cosine
from pipelines.training.restoration import Restoration
from pipelines.training.starts.flow import FlowTask
from pipelines.training.state import State, final_weights, load, save
from tests.support.moving import MOTION, SPLITS, flow, losses, picture, schedule, store, training
from tests.support.processes import run_ranks
from tests.support.states import equal as same_state

pytestmark = pytest.mark.usefixtures("one_thread")


class Small(models.Network):
    """Bicubic plus a residual of two convolutions. The first stands in for a flow network."""

    scale = 4

    def __init__(self) -> None:
        super().__init__()
        self.spynet = nn.Conv2d(3, 8, 3, padding=1)
        self.blocks = residual_blocks(8, 1)
        self.head = nn.Conv2d(8, 48, 3, padding=1)
        self.base = models.create("bicubic", scale=4)

    def forward(self, clip: Tensor) -> Tensor:
        residual = nn.functional.pixel_shuffle(
            self.head(self.blocks(torch.tanh(self.spynet(clip.flatten(0, 1))))), 4
        )
        return self.base(clip) + residual.unflatten(0, clip.shape[:2])


def small_task(hr: Store, lr: Store, recipe: Training) -> Restoration:
    torch.manual_seed(0)
    return Restoration(Small(), recipe, Stored(recipe, hr, lr))


def plain(state: State) -> dict[str, Tensor]:
    """The weights of the restorer without averaging."""
    return state["learners"]["restorer"]["network"]


def validated(task: loop.Task, network: nn.Module, step: int) -> tuple[Metrics, Images]:
    """Validate on all views as the loop does."""
    return task.summary(
        [task.validate(network, view, torch.device("cpu")) for view in task.views], step
    )


def equal(a: dict[str, Tensor], b: dict[str, Tensor]) -> bool:
    return a.keys() == b.keys() and all(torch.equal(a[key], b[key]) for key in a)


def test_a_resumed_run_ends_with_the_same_bits(hr: Store, lr: Store, tmp_path: Path) -> None:
    """Interrupted before, at and after the step that unfreezes the flow network."""
    recipe = training(iterations=8, groups=flow(4, 0.5), clip_gradients=0.1)

    def keep(step: int, state: State) -> None:
        save(state, tmp_path / f"{step}.pt")

    whole = loop.fit(small_task(hr, lr, recipe), recipe, on_checkpoint=keep)
    for step in (2, 4, 6, 8):
        saved = load(tmp_path / f"{step}.pt")
        assert saved["step"] == step
        resumed = loop.fit(small_task(hr, lr, recipe), recipe, resume=saved)
        assert equal(plain(resumed), plain(whole)) and equal(
            final_weights(resumed), final_weights(whole)
        )
    assert not list(tmp_path.glob("*.partial"))
    average = whole["learners"]["restorer"]["average"]
    assert equal(final_weights(whole), average) and not equal(average, plain(whole))


def test_the_flow_network_is_frozen_then_has_a_lower_rate(hr: Store, lr: Store) -> None:
    recipe = training(iterations=6, groups=flow(3, 0.125), ema=None)
    task = small_task(hr, lr, recipe)
    first = copy.deepcopy(task.network.state_dict())
    seen: dict[int, dict[str, Tensor]] = {0: first}
    loop.fit(
        task,
        recipe,
        on_log=lambda step, _: seen.update({step: copy.deepcopy(task.network.state_dict())}),
    )
    for step in range(1, 7):
        before, after = seen[step - 1], seen[step]
        assert torch.equal(before["spynet.weight"], after["spynet.weight"]) == (step <= 3)
        assert not torch.equal(before["head.weight"], after["head.weight"])
    # Adam's first step moves every weight by the rate, whatever the gradient.
    slow = cosine(3, 6, recipe.rate * 0.125, recipe.final_rate)
    moved = (seen[4]["spynet.weight"] - seen[3]["spynet.weight"]).abs().max().item()
    assert moved == pytest.approx(slow, rel=1e-2)


@pytest.mark.parametrize(
    ("ema", "as_published", "decays"),
    [
        (0.4, False, [0.4] * 5),
        (0.5, False, [1 / 10, 2 / 11, 3 / 12, 4 / 13, 5 / 14]),
        (0.999, True, [0.999] * 5),  # as BasicSR's `model_ema`
    ],
)
def test_the_average_is_its_recurrence(
    hr: Store, lr: Store, ema: float, as_published: bool, decays: list[float]
) -> None:
    """After five steps, 1 % of a plain average is initial weights at 0.4, and 3 % at 0.5."""
    recipe = training(iterations=5, groups=flow(0, 0.5), ema=ema)
    params.Profile(training=recipe, as_published=as_published)  # it marks its recipe
    task = small_task(hr, lr, recipe)
    expected = copy.deepcopy(task.network.state_dict())

    def follow(step: int, metrics: Metrics) -> None:
        for key, value in task.network.state_dict().items():
            expected[key] = decays[step - 1] * expected[key] + (1 - decays[step - 1]) * value

    state = loop.fit(task, recipe, on_log=follow)
    for key, value in final_weights(state).items():
        torch.testing.assert_close(value, expected[key])


def test_validation_uses_the_averaged_weights_on_schedule(hr: Store, lr: Store) -> None:
    recipe = training(iterations=5, validate_every=2)
    validated: dict[int, tuple[Metrics, Images]] = {}
    saved: list[int] = []
    task = small_task(hr, lr, recipe)
    loop.fit(
        task,
        recipe,
        on_validate=lambda step, metrics, images: validated.update({step: (metrics, images)}),
        on_checkpoint=lambda step, _: saved.append(step),
    )
    assert list(validated) == [0, 2, 4, 5] and saved == [2, 4, 5]
    assert set(validated[0][1]) == {"v/lr", "v/bicubic", "v/restored", "v/truth"}
    assert set(validated[5][1]) == {"v/restored"}
    shown = validated[0][1]
    assert np.array_equal(shown["v/truth"], hr.frame("v", 3))  # of the frames 2, 3, 4
    assert np.array_equal(shown["v/lr"], lr.frame("v", 3))

    def luma_psnr(name: str) -> float:
        weights = np.array([65.481, 128.553, 24.966]) / 255
        error = (shown[f"v/{name}"].astype(float) - shown["v/truth"]) @ weights
        return -10 * math.log10((error**2).mean() / 255**2)

    # The metrics are means over three frames, which look alike.
    metrics = validated[0][0]
    assert metrics["psnr"] == pytest.approx(luma_psnr("restored"), abs=0.5)
    assert metrics["psnr"] - metrics["gain"] == pytest.approx(luma_psnr("bicubic"), abs=0.5)


class Enlarged(models.Network):
    """Bicubic times a learnt gain. Counts the restored clips."""

    scale = 4

    def __init__(self) -> None:
        super().__init__()
        self.gain = nn.Parameter(torch.ones(1))
        self.base = models.create("bicubic", scale=4)
        self.restored = 0

    def forward(self, clip: Tensor) -> Tensor:
        self.restored += 1
        return self.gain * self.base(clip)


def in_splits(folder: Path, splits: dict[str, str]) -> tuple[Store, Store]:
    """Stores of different HR clips by name and split, and of the same clips reduced by four."""
    frames = {
        name: [picture(t, seed, 32, 48) for t in range(3)] for seed, name in enumerate(splits)
    }
    hr = {
        name: (split, [{"rgb": frame} for frame in frames[name]]) for name, split in splits.items()
    }
    lr = {
        name: (split, [{"rgb": frame[::4, ::4].copy()} for frame in frames[name]])
        for name, split in splits.items()
    }
    return store(folder / "hr", hr), store(folder / "lr", lr)


def bicubic_psnr(hr: Store, lr: Store, clip: str) -> float:
    """The mean PSNR on Y over the frames of a clip."""
    found = []
    for t in range(hr.clips[clip].frames):
        small = torch.tensor(lr.frame(clip, t)).permute(2, 0, 1)[None] / 255
        enlarged = (
            (models.create("bicubic", scale=4)(small).clamp(0, 1) * 255)
            .round()[0]
            .permute(1, 2, 0)
            .numpy()
        )
        error = (enlarged.astype(float) - hr.frame(clip, t)) @ (
            np.array([65.481, 128.553, 24.966]) / 255
        )
        found.append(-10 * math.log10((error**2).mean() / 255**2))
    return float(np.mean(found))


def test_training_clips_stand_in_if_there_is_no_other_split(tmp_path: Path) -> None:
    _, lr = in_splits(tmp_path, dict.fromkeys("abc", "train"))
    assert [clip.name for clip in validation.clips(lr)] == ["a", "b"]
    assert validation.split_of(validation.clips(lr), schedule=None) == "train"


@pytest.mark.parametrize(("split", "seen"), [("test", 8), ("validation", 11)])
def test_without_a_validation_split_the_first_test_clips_are_used(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, split: str, seen: int
) -> None:
    """All clips of a validation split are used, or the first eight of the test split. Frames of two
    are logged.
    """
    names = [
        f"z{9 - index % 10}_{index}" for index in range(11)
    ]  # in the store's order, not that of their names
    hr, lr = in_splits(
        tmp_path,
        {"a": "train", **dict.fromkeys(names, split), **({"t": "test"} if split != "test" else {})},
    )
    assert [clip.name for clip in validation.clips(lr)] == names[:seen]
    assert validation.split_of(validation.clips(lr), schedule=None) == split
    kept: list[validation.Compared] = []
    images = validation.images

    def look(found: list[validation.Compared], step: int) -> Images:
        kept.extend(found)
        return images(found, step)

    monkeypatch.setattr(validation, "images", look)
    network = Enlarged()
    with torch.no_grad():
        recipe = training(groups=[])
        task = Restoration(network, recipe, Stored(recipe, hr, lr))
        metrics, shown = validated(task, network, 0)
    assert network.restored == seen and metrics["gain"] == 0
    assert metrics["psnr"] == pytest.approx(
        np.mean([bicubic_psnr(hr, lr, name) for name in names[:seen]]), abs=1e-4
    )
    assert [bool(one.frames) for one in kept] == [True] * 2 + [False] * (seen - 2)
    assert set(shown) == {
        f"{name}/{part}" for name in names[:2] for part in ("lr", "bicubic", "restored", "truth")
    }
    assert all(np.array_equal(shown[f"{name}/truth"], hr.frame(name, 1)) for name in names[:2])


class Broken:
    """A task whose loss is NaN."""

    frozen: dict[str, str] = {}
    views: tuple[()] = ()

    def __init__(self) -> None:
        self.network = nn.Linear(1, 1)
        self.learners = [Learner("line", self.network, schedule())]

    def batch(self, step: int, indices: Iterable[int], device: torch.device) -> Batch:
        return {"x": torch.full((len(list(indices)), 1), math.nan if step == 2 else 1.0)}

    def loss(self, learner: str, batch: Batch) -> dict[str, Tensor]:
        return {"square": self.network(batch["x"]).square().mean()}

    def validate(self, network: nn.Module, view: object, device: torch.device) -> None:
        """There is nothing to validate."""

    def summary(self, found: list[None], step: int) -> tuple[Metrics, Images]:
        return {}, {}


def test_a_nan_loss_ends_the_training() -> None:
    with pytest.raises(VSRError, match=r"the loss is nan .* at step 2 with the rate 0\.0005"):
        loop.fit(Broken(), schedule())


class Overflowing(Broken):
    """A task whose loss overflows and therefore has no gradient."""

    def loss(self, learner: str, batch: Batch) -> dict[str, Tensor]:
        return {"distance": charbonnier(self.network(batch["x"] * 1e30), torch.zeros(1))}


def test_an_infinite_loss_ends_the_training() -> None:
    with pytest.raises(
        VSRError, match=r"the loss is inf and its gradient 0 at step 0 with the rate"
    ):
        loop.fit(Overflowing(), schedule())


def test_a_batch_that_cannot_be_shared() -> None:
    with pytest.raises(
        VSRError, match="5 workers cannot share a batch of 4: lower VSR_TRAIN_WORKERS to 4"
    ):
        loop.fit(Broken(), schedule(), world=5)


def test_states_of_another_run(hr: Store, lr: Store, tmp_path: Path) -> None:
    state = loop.fit(small_task(hr, lr, training(iterations=1)), training(iterations=1))
    with pytest.raises(VSRError, match="disagree on `ema`"):
        loop.fit(small_task(hr, lr, training(ema=None)), training(ema=None), resume=state)
    with pytest.raises(VSRError, match="belongs to another network"):
        loop.fit(Broken(), schedule(), resume=state)
    (tmp_path / "torn.pt").write_bytes(b"PK torn")
    with pytest.raises(VSRError, match="cannot be read"):
        load(tmp_path / "torn.pt")


def _rank(rank: int, folder: Path, recipe: Training) -> None:
    torch.set_num_threads(1)
    torch.distributed.init_process_group(
        "gloo", init_method=f"file://{folder}/meet", rank=rank, world_size=2
    )
    task = small_task(Store(folder / "hr"), Store(folder / "lr"), recipe)
    state = loop.fit(task, recipe, rank=rank, world=2)
    save(state, folder / f"rank{rank}.pt")
    torch.distributed.destroy_process_group()


def test_two_ranks_learn_what_one_does(hr: Store, lr: Store, tmp_path: Path) -> None:
    recipe = training(
        iterations=5, groups=flow(2, 0.5), ema=None, recompute=True, losses=losses("sum")
    )
    (tmp_path / "hr").symlink_to(hr.path)
    (tmp_path / "lr").symlink_to(lr.path)
    run_ranks(_rank, tmp_path, recipe)
    alone = loop.fit(small_task(hr, lr, recipe), recipe)
    first, second = (plain(load(tmp_path / f"rank{rank}.pt")) for rank in range(2))
    assert equal(first, second)
    for key, value in plain(alone).items():
        torch.testing.assert_close(first[key], value, rtol=1e-4, atol=1e-6)


def _sharded_rank(rank: int, folder: Path, recipe: Training) -> None:
    torch.set_num_threads(1)
    torch.distributed.init_process_group(
        "gloo", init_method=f"file://{folder}/meet", rank=rank, world_size=2
    )
    found: dict[str, Any] = {}
    for name, sharded, resume in (
        ("whole", False, None),
        ("sharded", True, None),
        ("resumed", True, folder / "4.pt"),
    ):
        task = small_task(Store(folder / "hr"), Store(folder / "lr"), recipe)
        keep = (
            (lambda step, state: save(state, folder / f"{step}.pt"))
            if name == "sharded" and rank == 0
            else None
        )
        state = load(resume) if resume else None
        found[name] = loop.fit(
            task, recipe, rank=rank, world=2, sharded=sharded, resume=state, on_checkpoint=keep
        )
        optimiser = task.learners[0]._optimiser
        states = (optimiser.optim if sharded else optimiser).state.values()
        found[f"{name} size"] = sum(moments["exp_avg"].numel() for moments in states if moments)
        torch.distributed.barrier()
    save(found, folder / f"rank{rank}.pt")
    torch.distributed.destroy_process_group()


@pytest.mark.slow
def test_ranks_that_share_the_state_of_the_optimiser(hr: Store, lr: Store, tmp_path: Path) -> None:
    """They learn the same bits, also from a checkpoint, which is that of a training without
    sharing.
    """
    recipe = training(iterations=8, groups=flow(2, 0.5), validate_every=4)
    (tmp_path / "hr").symlink_to(hr.path)
    (tmp_path / "lr").symlink_to(lr.path)
    run_ranks(_sharded_rank, tmp_path, recipe)
    first, second = (load(tmp_path / f"rank{rank}.pt") for rank in range(2))
    assert same_state(first["sharded"], first["whole"]) and same_state(
        first["resumed"], first["whole"]
    )
    assert equal(plain(second["sharded"]), plain(first["whole"]))
    sizes = [found["sharded size"] for found in (first, second)]
    assert min(sizes) > 0 and sum(sizes) == first["whole size"]


def test_the_share_of_a_step_that_waits_for_data(hr: Store, lr: Store) -> None:
    recipe = training(iterations=2)

    def first_share(pause: float) -> float:
        task, shares = small_task(hr, lr, recipe), []
        read = task.batch

        def batch(step: int, indices: Iterable[int], device: torch.device) -> Batch:
            time.sleep(pause)
            return read(step, indices, device)

        task.batch = batch  # type: ignore[method-assign]
        loop.fit(task, recipe, on_log=lambda step, metrics: shares.append(metrics["waiting"]))
        return shares[0]

    assert 0 <= first_share(0) < first_share(0.5) < 1


@pytest.mark.long
@pytest.mark.skipif(shutil.which("g++") is None, reason="needs a C++ compiler")
def test_a_compiled_training(hr: Store, lr: Store, tmp_path: Path) -> None:
    """It learns the same up to rounding, and continues without compiling."""
    plain, compiled = training(), training(compile=True)
    task = small_task(hr, lr, compiled)
    found = loop.fit(
        task, compiled, on_checkpoint=lambda step, state: save(state, tmp_path / f"{step}.pt")
    )
    assert task.network.blocks._compiled_call_impl is not None
    resumed = loop.fit(small_task(hr, lr, plain), plain, resume=load(tmp_path / "2.pt"))
    expected = final_weights(loop.fit(small_task(hr, lr, plain), plain))
    for state in (found, resumed):
        torch.testing.assert_close(dict(final_weights(state)), dict(expected), rtol=1e-3, atol=1e-5)


def test_a_training_without_a_compiler(
    hr: Store, lr: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object) -> None:
        raise InductorError(InvalidCxxCompiler(), None)

    monkeypatch.setattr(
        nn.Module, "compile", lambda module, **how: module.register_forward_pre_hook(fail)
    )
    recipe = training(compile=True)
    with pytest.raises(
        VSRError, match=r"^this machine cannot compile the network .*: install a C\+\+ compiler"
    ):
        loop.fit(small_task(hr, lr, recipe), recipe)


@pytest.mark.slow
def test_a_small_network_overfits_one_crop(hr: Store, lr: Store) -> None:
    recipe = training(
        iterations=600, rate=5e-3, batch=1, groups=flow(0, 1.0), ema=None, validate_every=600
    )
    task = small_task(hr, lr, recipe)
    crop = task.batch(0, [0])
    task.batch = lambda step, indices, device: dict(crop)  # type: ignore[method-assign]
    losses: list[float] = []
    loop.fit(task, recipe, on_log=lambda step, metrics: losses.append(metrics["loss"]))
    assert losses[-1] < 0.25 * losses[0]


# ---------------------------------------------------------------- tasks of params.yaml


def test_a_pair_of_another_scale(hr: Store, tmp_path: Path) -> None:
    clips = {
        name: (SPLITS[name], [{"rgb": frame[::2, ::2].copy()} for frame in hr.frames(name)])
        for name in SPLITS
    }
    half = store(tmp_path / "half", clips)
    with pytest.raises(VSRError, match="has the scale 4 and the LR clips have the scale 2"):
        Restoration(Small(), training(), Stored(training(), hr, half))


class Constant(nn.Module):
    """A learnt flow, the same everywhere."""

    def __init__(self) -> None:
        super().__init__()
        self.flow = nn.Parameter(torch.zeros(1, 2, 1, 1))

    def forward(self, ref: Tensor, supp: Tensor) -> Tensor:
        return self.flow.expand(ref.shape[0], 2, *ref.shape[-2:])


def test_flow_is_validated_in_pixels_of_reduced_frames(hr: Store, truth: Store) -> None:
    task = FlowTask(Constant(), schedule(crop=16, clip_length=2), hr, truth)
    metrics, _ = validated(task, task.network, 0)
    assert metrics["epe"] == pytest.approx(np.linalg.norm(MOTION) / 4, rel=1e-3)
    assert metrics["epe_zero"] == metrics["epe"]
    with pytest.raises(VSRError, match="flow is between 2 frames"):
        FlowTask(Constant(), schedule(clip_length=3), hr, truth)


def test_spynet_learns(hr: Store, truth: Store) -> None:
    torch.manual_seed(0)
    recipe = schedule(iterations=3, crop=16, clip_length=2, batch=2)
    losses: list[float] = []
    validated: list[float] = []
    loop.fit(
        FlowTask(models.create("spynet"), recipe, hr, truth),
        recipe,
        on_log=lambda step, metrics: losses.append(metrics["loss"]),
        on_validate=lambda step, metrics, images: validated.append(metrics["epe"]),
    )
    assert (
        len(losses) == 3
        and all(math.isfinite(loss) for loss in losses)
        and validated[0] != validated[-1]
    )


def test_progress_is_printed_and_tracked() -> None:
    lines: list[str] = []
    sent: list[dict[int, dict[str, float]]] = []

    class Kept:
        def curves(self, points: dict[int, dict[str, float]]) -> None:
            sent.append(points)

        def images(self, step: int, images: dict[str, np.ndarray]) -> None:
            assert step == 2 and set(images) == {"x"}

    progress = TrainingLog(400, lines.append, Kept())
    progress.log(1, {"loss": 3.0, "discriminator/loss/real": 5.0, "rate": 2.0, "waiting": 0.5})
    progress.log(2, {"loss": 1.0, "discriminator/loss/real": 7.0, "rate": 1.0, "waiting": 0.5})
    progress.validated(2, {"psnr": 30.0}, {"x": np.zeros((1, 1, 3), np.uint8)})
    assert lines.pop().startswith("step 2/400  loss 1.00000  psnr 30.000")  # it may be the last
    for step in 398, 399, 400:
        progress.log(step, {"loss": 0.5, "waiting": 0.0})
    assert [[*points] for points in sent] == [[2], [398, 400]]
    expected = {
        "loss": 2.0,
        "discriminator/loss/real": 6.0,
        "rate": 1.0,
        "waiting": pytest.approx(0.5),
        "validation/psnr": 30.0,
    }
    assert {name: sent[0][2][name] for name in expected} == expected
    assert lines == [lines[-1]] and lines[-1].startswith("step 400/400  loss 0.50000  psnr 30.000")
