"""Meta-training, adaptation to a clip, and the blur kernel that is estimated for it."""

from __future__ import annotations

import copy
import itertools
import os
import signal
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import torch
from torch import Tensor

import models
from models import Network
from pipelines.clips.store import Store
from pipelines.degradations import filtering
from pipelines.params import Adaptation, Passes
from pipelines.restoring import kernel
from pipelines.restoring.adaptation import adapted
from pipelines.restoring.pair_worker import Restore
from pipelines.runtime.ray import store_builder
from pipelines.support.errors import VSRError
from pipelines.training import loop
from pipelines.training.batches.samplers import MetaTasks
from pipelines.training.meta import Learn, MetaTransfer
from pipelines.training.tasks import restoration_task
from tests.support.networks.space_time import (
    BLUR,
    CHOICE,
    TINY,
    hr_clips,
    in_step,
    lively,
    lr_clips,
    meta,
)

pytestmark = pytest.mark.usefixtures("one_thread")

LEARNS = Adaptation(steps=3, rate=1e-3, optimiser="adam", kernel="oracle")


@pytest.fixture(scope="module")
def hr(tmp_path_factory: pytest.TempPathFactory) -> Store:
    return hr_clips(tmp_path_factory.mktemp("hr"))


@pytest.fixture(scope="module")
def pairs(hr: Store, tmp_path_factory: pytest.TempPathFactory) -> dict[str, Store]:
    return lr_clips(hr, tmp_path_factory.mktemp("lr"))


def slow_gradient(
    network: Network, sample: dict[str, Tensor], steps: int, rate: float, order: int
) -> list[Tensor]:
    """The gradient of the outer loss by finite differences: of the outer loss alone (second order),
    or with the inner steps held fixed (first order).
    """
    names = [name for name, _ in network.named_parameters()]

    def l1(one: Tensor, other: Tensor) -> Tensor:
        return (one - other).abs().mean()

    def inner(weights: list[Tensor]) -> list[Tensor]:
        work = copy.deepcopy(network)
        for _ in range(steps):
            for parameter, value in zip(work.parameters(), weights, strict=True):
                parameter.data.copy_(value)
            between = work.tsr(sample["inner_lr"][None])
            first, count = int(sample["inner_first"]), between.shape[1]
            loss = l1(between[0], sample["inner"][first : first + count]) + l1(
                work.ssr(between)[0], sample["lr"][first : first + count]
            )
            found = torch.autograd.grad(loss, list(work.parameters()))
            weights = [
                value - rate * gradient for value, gradient in zip(weights, found, strict=True)
            ]
        return weights

    def outer(weights: list[Tensor]) -> Tensor:
        work = copy.deepcopy(network)
        for parameter, value in zip(work.parameters(), weights, strict=True):
            parameter.data.copy_(value)
        with torch.no_grad():
            between = work.tsr(sample["lr"][None])
            return l1(work.ssr(between)[0], sample["hr"]) + l1(between[0], sample["between"])

    start = [parameter.detach().clone() for parameter in network.parameters()]
    moved = [after - before for after, before in zip(inner(start), start, strict=True)]
    found = []
    for index in range(len(names)):
        gradient = torch.zeros_like(start[index])
        for place in itertools.islice(
            np.ndindex(*start[index].shape), 2
        ):  # differences of all would take minutes
            sides = []
            for sign in (1, -1):
                weights = [value.clone() for value in start]
                weights[index][place] += sign * 1e-6
                weights = (
                    inner(weights)
                    if order == 2
                    else [value + step for value, step in zip(weights, moved, strict=True)]
                )
                sides.append(outer(weights))
            gradient[place] = (sides[0] - sides[1]) / 2e-6
        found.append(gradient)
    return found


@pytest.mark.slow
@pytest.mark.sampled(2)
@pytest.mark.parametrize(("steps", "order"), [(2, 1), (2, 2)])
def test_the_meta_gradient_is_that_of_the_outer_loss(hr: Store, steps: int, order: int) -> None:
    """In double precision, against finite differences of the outer loss around an explicit inner
    loop.
    """
    network = lively("ada_vsr", tsr_channels=2, channels=2).double()
    sample = {
        name.partition(".")[2]: value
        for name, value in MetaTasks(meta(steps, order), hr).batch(0, [0]).items()
    }
    sample = {
        name: value if name == "inner_first" else value.double() for name, value in sample.items()
    }
    task = MetaTransfer(network, meta(steps, order), MetaTasks(meta(steps, order), hr))
    terms = task.loss("restorer", {f"0.{name}": value for name, value in sample.items()})
    exact = torch.autograd.grad(torch.stack(list(terms.values())).sum(), list(network.parameters()))
    plain = task.terms(
        Learn(network)(sample["lr"][None]),
        {name: value[None] for name, value in sample.items()},
        sample["hr"][None],
    )
    assert not torch.isclose(sum(terms.values()), sum(plain.values()), rtol=1e-3)  # type: ignore[arg-type]
    for found, wanted in zip(
        exact, slow_gradient(network, sample, steps, 0.05, order), strict=True
    ):
        where = wanted != 0
        assert torch.allclose(found[where], wanted[where], rtol=2e-3, atol=1e-6)


def test_without_inner_steps_it_is_plain_training(hr: Store) -> None:
    """Bit for bit, from the data to the weights."""
    plain = in_step(CHOICE, BLUR, batch=1)
    ends = []
    for recipe in (plain, meta(0, 1), meta(0, 2), meta(1, 1)):
        task = restoration_task("ada_vsr", TINY["ada_vsr"], recipe, hr.path)
        ends.append(loop.fit(task, recipe)["learners"]["restorer"]["network"])
    same = [all(torch.equal(end[key], ends[0][key]) for key in end) for end in ends]
    assert same == [True, True, True, False]


def test_tasks_are_shared_by_workers(hr: Store) -> None:
    """The mean gradient over workers equals the gradient of one worker with all tasks."""
    recipe = meta(2, 1, batch=2)
    task = restoration_task("ada_vsr", TINY["ada_vsr"], recipe, hr.path)
    whole = task.loss("restorer", task.batch(0, [0, 1]))
    parts = [task.loss("restorer", task.batch(0, [index])) for index in (0, 1)]
    for name, value in whole.items():
        torch.testing.assert_close(value, torch.stack([part[name] for part in parts]).mean())


def test_a_meta_training_goes_on_where_it_stopped(hr: Store) -> None:
    recipe = meta(2, 1, batch=2)
    states: dict[int, Any] = {}

    def build() -> Any:
        return restoration_task("ada_vsr", TINY["ada_vsr"], recipe, hr.path)

    whole = loop.fit(
        build(),
        recipe,
        on_checkpoint=lambda step, state: states.update({step: copy.deepcopy(state)}),
    )
    resumed = loop.fit(build(), recipe, resume=states[2])
    network, again = (state["learners"]["restorer"]["network"] for state in (whole, resumed))
    assert all(torch.equal(network[key], again[key]) for key in network)


# ---------------------------------------------------------------- internal learning


def clip_of(lr: Store, name: str = "z") -> list[np.ndarray]:
    return list(lr.read(name))


def test_a_copy_learns_and_the_network_stays(pairs: dict[str, Store]) -> None:
    network = lively("ada_vsr")
    before = copy.deepcopy(network.state_dict())
    lr = pairs["second"]
    drawn = lr.clip("z").attributes.parameters
    learnt = {}
    for kind, optimiser in itertools.product(("oracle", "estimated", "bicubic"), ("adam", "sgd")):
        how = Adaptation(steps=3, rate=1e-3, optimiser=optimiser, kernel=kind)  # type: ignore[arg-type]
        learnt[kind, optimiser] = adapted(network, clip_of(lr), how, drawn=drawn)
    assert all(torch.equal(network.state_dict()[key], value) for key, value in before.items())
    assert not any(parameter.grad is not None for parameter in network.parameters())
    firsts = [one.ssr.conv_first.weight for one in learnt.values()]
    assert not any(
        torch.equal(one, other)
        for one, other in itertools.combinations([*firsts, network.ssr.conv_first.weight], 2)
    )


def test_with_between_a_step_is_one_of_the_inner_loop(pairs: dict[str, Store]) -> None:
    network, lr = lively("ada_vsr"), pairs["mean"]
    drawn, frames = lr.clip("z").attributes.parameters, clip_of(lr)
    how = Adaptation(steps=1, rate=0.1, optimiser="sgd", kernel="oracle", between=True)
    found = adapted(network, frames, how, drawn=drawn)
    clip = torch.from_numpy(np.stack(frames)).permute(0, 3, 1, 2).double()
    shape = torch.tensor(drawn["steps"][1]["kernel"], dtype=torch.float64)
    small = filtering.anisotropic(clip, shape[None], 4).add(0.5).floor().clamp(0, 255).float() / 255
    between = network.tsr(small[None, ::2])
    count = between.shape[1]
    loss = (between - small[:count]).abs().mean()
    loss += (network.ssr(between) - clip[:count].float() / 255).abs().mean()
    loss.backward()
    for before, after in zip(network.parameters(), found.parameters(), strict=True):
        assert torch.allclose(after, before - 0.1 * before.grad, atol=1e-6)


def test_the_first_step_is_that_of_the_equation(pairs: dict[str, Store]) -> None:
    """Eq. 10 step by step: the clip degraded by its own kernel, every second frame, one gradient
    step on L1.
    """
    network, lr = lively("ada_vsr"), pairs["mean"]
    drawn, frames = lr.clip("z").attributes.parameters, clip_of(lr)
    how = Adaptation(steps=1, rate=0.1, optimiser="sgd", kernel="oracle")
    found = adapted(network, frames, how, drawn=drawn)
    clip = torch.from_numpy(np.stack(frames)).permute(0, 3, 1, 2).double()
    shape = torch.tensor(drawn["steps"][1]["kernel"], dtype=torch.float64)
    small = (
        filtering.anisotropic(clip, shape[None], 4).add(0.5).floor().clamp(0, 255)[::2].float()
        / 255
    )
    count = 2 * len(small) - 1
    loss = (network(small[None]) - clip[None, :count].float() / 255).abs().mean()
    for key, gradient in zip(
        dict(network.named_parameters()),
        torch.autograd.grad(loss, list(network.parameters())),
        strict=True,
    ):
        before, after = network.get_parameter(key), found.get_parameter(key)
        torch.testing.assert_close(after, before - 0.1 * gradient, atol=1e-6, rtol=1e-4)


def test_clips_do_not_learn_from_each_other(pairs: dict[str, Store], tmp_path: Path) -> None:
    models.save(lively("ada_vsr"), tmp_path / "net.safetensors")

    def frames(names: list[str]) -> dict[str, list[np.ndarray]]:
        work = Restore(
            tmp_path / "net.safetensors",
            pairs["second"].path,
            Passes(window=9, overlap=1),
            adaptation=LEARNS,
        )
        return {
            name: [frame["rgb"] for batch in list(work(name))[:-1] for frame in batch]
            for name in names
        }  # type: ignore[union-attr]

    one, other = frames(["a", "z"]), frames(["z", "a"])
    assert all(np.array_equal(one[name], other[name]) for name in one)
    plain = Restore(tmp_path / "net.safetensors", pairs["second"].path, Passes(window=9, overlap=1))
    unlearnt = [frame["rgb"] for batch in list(plain("a"))[:-1] for frame in batch]  # type: ignore[union-attr]
    assert not np.array_equal(one["a"], unlearnt)


class KilledOnce(Restore):
    """Kills its process in the second step of an adaptation, unless the file `killed` is there."""

    def __init__(self, killed: Path, *given: Any) -> None:
        super().__init__(*given)
        steps = itertools.count()

        def kill(*_: object) -> None:
            if next(steps) == 1 and not killed.exists():
                killed.touch()
                os.kill(os.getpid(), signal.SIGKILL)

        self._network.register_forward_hook(kill)


@pytest.mark.slow
@pytest.mark.usefixtures("cluster")
def test_a_killed_adaptation_starts_again_and_ends_with_the_same_bytes(
    pairs: dict[str, Store], tmp_path: Path
) -> None:
    models.save(lively("ada_vsr"), tmp_path / "net.safetensors")
    given = (
        tmp_path / "net.safetensors",
        pairs["second"].path,
        Passes(window=9, overlap=1),
        "cpu",
        None,
        LEARNS,
    )

    def restored(name: str, factory: Callable[[], Restore]) -> list[bytes]:
        jobs = {clip: clip for clip in ("a", "z")}
        store_builder.build(
            jobs,
            factory,
            {"restored": (tmp_path / name, None)},
            tmp_path / f"{name}-work",
            label=name,
        )
        return [path.read_bytes() for path in sorted((tmp_path / name).iterdir())]

    undisturbed = restored("undisturbed", partial(Restore, *given))
    assert restored("killed", partial(KilledOnce, tmp_path / "marker", *given)) == undisturbed
    assert (tmp_path / "marker").exists()


def test_clips_that_cannot_be_adapted_to(pairs: dict[str, Store]) -> None:
    network, frames = lively("ada_vsr"), clip_of(pairs["second"])
    for given, drawn, words in (
        (frames[:2], {}, "has 2 frames and ada_vsr needs at least 3 to adapt: give a longer clip"),
        (
            [frame[:12] for frame in frames],
            {},
            "frames are 24x12, and adaptation downscales them by 4: give frames of at least 16x16",
        ),
        (frames, None, "the kernel that downscaled the clip is not known: set the `kernel`"),
    ):
        with pytest.raises(VSRError, match=words):
            adapted(network, given, LEARNS, drawn=drawn)
    with pytest.raises(VSRError, match="bicubic cannot adapt to a clip"):
        adapted(models.create("bicubic"), frames, LEARNS)
    wild = Adaptation(steps=30, rate=1e30, optimiser="sgd", kernel="bicubic")
    with pytest.raises(VSRError, match="diverged at step .*: lower the `rate`"):
        adapted(network, frames, wild)


@pytest.mark.parametrize(
    ("sigma_x", "sigma_y", "theta"), [(1.6, 1.6, 0.0), (2.4, 2.4, 0.0), (4.0, 1.6, 0.6)]
)
def test_the_kernel_of_a_clip_is_found(sigma_x: float, sigma_y: float, theta: float) -> None:
    """On images whose spectrum falls by a power of the frequency, the variances are accurate to 1.5
    squared HR pixels.
    """
    height = width = 288
    radius = np.hypot(np.fft.fftfreq(height)[:, None], np.fft.rfftfreq(width))
    radius[0, 0] = 1
    noise = np.random.default_rng(0).normal(size=(2, 3, height, width))
    flat = np.fft.irfft2(np.fft.rfft2(noise) * radius**-1.2, s=(height, width))
    pictures = torch.from_numpy(127 + 40 * (flat - flat.mean()) / flat.std())
    shape = filtering.block_kernel(21, sigma_x, sigma_y, theta, 4)
    clip = filtering.anisotropic(pictures, shape[None], 4).round().clamp(0, 255) / 255
    entry = kernel.estimated(clip.float(), 4)["steps"][0]

    def covariance(sigma_x: float, sigma_y: float, theta: float) -> np.ndarray:
        axes = np.array([[np.cos(theta), -np.sin(theta)], [np.sin(theta), np.cos(theta)]])
        return axes @ np.diag([sigma_x**2, sigma_y**2]) @ axes.T

    found, wanted = (
        covariance(entry["sigma_x"], entry["sigma_y"], entry["theta"]),
        covariance(sigma_x, sigma_y, theta),
    )
    assert np.abs(found - wanted).max() < 1.5
    assert torch.allclose(torch.tensor(entry["kernel"]).sum(), torch.tensor(1.0)) and np.shape(
        entry["kernel"]
    ) == (21, 21)


def test_a_clip_without_detail_has_a_kernel_all_the_same() -> None:
    entry = kernel.estimated(torch.full((2, 3, 16, 16), 0.5), 4)["steps"][0]
    assert entry["sigma_x"] == entry["sigma_y"] and np.isfinite(entry["kernel"]).all()
