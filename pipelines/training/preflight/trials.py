"""Tries a user's optimiser, schedule, losses and augmentations, before any long work.

The stage `check` calls `try_optimiser` and `try_schedule` through the `trial` of their schemas. The
other kinds need the shapes of the network's samples, so `preflight.check` calls `try_on_samples`.
"""

from __future__ import annotations

import math

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models import Network
from pipelines.own_code import OwnCodeError
from pipelines.params import BaseTraining, Learning, Profile, Start, Training
from pipelines.params.optimisation import OwnDiscriminator, OwnLoss, OwnOptimiser, OwnSchedule
from pipelines.params.own_code import OwnCode
from pipelines.restoring.devices import gpu_allowed
from pipelines.support.console.notes import Note, show
from pipelines.training.batches import warping
from pipelines.training.batches.augmentation import OwnAugmentation
from pipelines.training.batches.batch import Batch
from pipelines.training.costs.memory import META, Shapes
from pipelines.training.objectives.adversarial import OwnDiscriminatorNetwork
from pipelines.training.objectives.own_loss import OwnLossFunction
from pipelines.training.optimisation.optimisers import Group, Optimisation
from pipelines.training.optimisation.own_optimiser import OwnOptimisation
from pipelines.training.preflight import alignment

_AUGMENTED_SAMPLES = 8
"""The number of trials, enough to see the effect of an augmentation that acts half of the time."""
_SAME, _DIFFERENT = 0.02, 0.05
"""Limits on the mean absolute difference of two images in [0, 1].

Below the first, the images count as the same. Above the second, they count as different.
"""


def try_optimiser(entry: OwnOptimiser, owner: Profile | Start) -> None:
    """Try a user's optimiser on a few small parameters, including saving and resuming it.

    It warns if a resumed training would differ from an uninterrupted one. `owner` is the profile or
    start whose recipe contains `entry`.

    Raises:
        OwnCodeError: it fails, needs a closure, or has a state that a checkpoint cannot hold.
    """
    learning, groups = _settings_around(entry, owner)
    optimisation = OwnOptimisation(learning, groups)
    if not optimisation.capabilities.resumes_exactly():
        warning = (
            f"{optimisation.piece} keeps a state outside its `state_dict`, so a resumed training "
            "will differ from an uninterrupted one"
        )
        show([Note(warning, "warning")])


def try_schedule(entry: OwnSchedule, owner: Profile | Start) -> None:
    """Take a user's scheduler through all steps of its training, without training anything.

    Many schedulers fail only when they are stepped beyond the length that their options state.
    `owner` is the profile or start whose recipe contains `entry`.

    Raises:
        OwnCodeError: it fails, or needs a metric.
    """
    assert owner.training is not None
    learning, groups = _settings_around(entry, owner)
    is_own = isinstance(learning.optimiser, OwnOptimiser)
    optimisation = (OwnOptimisation if is_own else Optimisation)(learning, groups)
    optimisation.begin(owner.training, sharded=False)
    optimisation.set_rates(0)
    optimisation.set_rates(owner.training.iterations - 1)


def try_on_samples(network: Network, training: Training, device: str = "cpu") -> None:
    """Run a recipe's own augmentations, losses and discriminator on a sample of the right shape.

    Args:
        network: only its attributes are read, so it may be on the meta device.
        device: where the losses run.

    Raises:
        OwnCodeError: a piece of code fails, or returns something wrong.
    """
    losses = [loss for loss in training.losses if isinstance(loss, OwnLoss)]
    discriminator = training.adversarial.discriminator if training.adversarial else None
    if not (training.augment or losses or isinstance(discriminator, OwnDiscriminator)):
        return
    sample = _sample(network, training)
    for entry in training.augment or ():
        _try_augmentation(OwnAugmentation(entry), sample, network.priors)
    hr = sample["hr"].to(device)
    if training.mirror:
        hr = torch.cat([hr, hr.flip(0)])
    lr = F.interpolate(hr[:: network.time_scale], sample["lr"].shape[-2:], mode="area")
    for loss in losses:
        _try_loss(loss, hr, lr, training.iterations)
    if isinstance(discriminator, OwnDiscriminator):
        _try_discriminator(discriminator, hr)


def _settings_around(entry: OwnCode, owner: Profile | Start) -> tuple[Learning, list[Group]]:
    """Return the learning settings that contain `entry`, and dummy groups of parameters for them.

    `entry` is an optimiser or a schedule. The settings are those of the recipe's network or of its
    discriminator, whichever uses it. The parameters are on the device that the training will have.
    """
    recipe: BaseTraining | None = owner.training
    assert recipe is not None
    learning: Learning = recipe
    factors = recipe.group_factors if isinstance(recipe, Training) else [1.0]
    if entry is not recipe.optimiser and entry is not recipe.schedule:
        assert isinstance(recipe, Training) and recipe.adversarial
        learning = recipe.adversarial.discriminator
        factors = [1.0]
    kernel = torch.ones(8, 8, 3, 3, device="cuda" if gpu_allowed() else "cpu")
    return learning, [Group([nn.Parameter(kernel.clone())], factor) for factor in factors]


def _sample(network: Network, training: Training) -> Batch:
    """Return smooth random frames and priors (T, C, H, W), in the shapes of a training sample."""
    shapes = Shapes(network, training.model_copy(update={"meta": None, "mirror": False}))
    generator = torch.Generator().manual_seed(0)
    sample = {}
    for name, empty in shapes.batch(0, [0], META).items():
        _, frames, channels, height, width = empty.shape
        coarse = torch.rand(frames, channels, 6, 6, generator=generator)
        sample[name] = F.interpolate(coarse, (height, width), mode="bilinear")
    return sample


def _try_augmentation(
    augmentation: OwnAugmentation, sample: Batch, priors: tuple[str, ...]
) -> None:
    """Augment a sample several times, and check that `changes` keeps its parts aligned."""
    entry = augmentation.entry
    if entry.when == "before":
        augmentation.transform(sample["hr"], [0])
    else:
        augmentation.apply(sample, [0])
    if priors:
        alignment.check(augmentation, sample, priors)
    frames = sample["hr"][:1]
    unchanged = {"lr", "hr", *(["priors"] if priors else [])} - entry.parts
    for seed in range(1, _AUGMENTED_SAMPLES):
        if entry.takes_pair:
            augmentation.apply(sample, [seed])
            continue
        if entry.takes == "clip":
            frames = sample["hr"]
        result = augmentation.transform(frames, [seed])
        moved = augmentation.transform(warping.coordinates(len(frames), *frames.shape[-2:]), [seed])
        covered = moved[:, 2:] > 0.999
        only_moves = _distance(warping.move(frames, moved), result, covered) < _SAME
        if priors and "priors" in entry.parts and not only_moves:
            raise OwnCodeError(
                f"{augmentation.piece} does more than move pixels, which priors cannot follow: "
                "remove `priors` from `changes` if it moves none, or else divide it in two."
            )
        if unchanged and only_moves and _distance(frames, result, covered) > _DIFFERENT:
            raise OwnCodeError(
                f"{augmentation.piece} moves pixels, so the sample would be misaligned: add "
                f"{' and '.join(f'`{part}`' for part in sorted(unchanged))} to `changes`."
            )


def _distance(one: Tensor, other: Tensor, where: Tensor) -> float:
    """The mean absolute difference of images within a mask, or everywhere if that is empty."""
    difference = (one - other).abs().mean(1, keepdim=True)
    return (difference[where] if where.any() else difference).mean().item()


def _try_discriminator(entry: OwnDiscriminator, hr: Tensor) -> None:
    """Run a discriminator on two frames of the clip `hr` (T, 3, H, W), or on two clips."""
    discriminator = OwnDiscriminatorNetwork(entry, 0).to(hr.device)
    clips = torch.stack([hr, hr.flip(0)])
    if entry.takes == "clip":
        discriminator(clips)
        return
    try:
        discriminator(hr[[0, -1]])
    except OwnCodeError as on_frames:
        try:
            discriminator(clips)
        except OwnCodeError:
            raise on_frames from on_frames.__cause__
        raise OwnCodeError(
            f"the discriminator {entry.code} fails on frames (N, 3, H, W), but runs on clips "
            "(N, T, 3, H, W): set `takes: clip` beside its `code`."
        ) from on_frames


def _try_loss(entry: OwnLoss, hr: Tensor, lr: Tensor, iterations: int) -> None:
    """Compute a loss and its gradient for a noisy copy of the clip `hr` (T, 3, H, W).

    `lr` is its LR clip. A loss that asks for the step is tried at the first, the middle and the last
    of the `iterations`.
    """
    loss = OwnLossFunction(entry)
    loss.piece.to(hr.device).reset()
    if entry.of is not None:
        return  # only the network knows the shape of that output
    if entry.takes != "clip" and len(lr) == len(hr):
        hr, lr = hr[:2], lr[:2]
    steps = [0, iterations // 2, iterations - 1] if loss.takes_step else [0]
    has_gradient = [_try_loss_at(loss, hr[None], lr[None], step) for step in steps]
    if not any(has_gradient):
        warning = f"{loss.piece} has no gradient in the first, the middle or the last step"
        show([Note(warning, "warning")])


def _try_loss_at(loss: OwnLossFunction, truth: Tensor, lr: Tensor, step: int) -> bool:
    """Try a loss in one step on clips (1, T, 3, H, W). Return whether it has a gradient."""
    noise = torch.rand(truth.shape, generator=torch.Generator().manual_seed(1)).to(truth)
    restored = truth.lerp(noise, 0.3).requires_grad_()
    loss.piece.reset()
    value = loss(restored, truth, lr, step)
    if value.requires_grad:
        with loss.piece.running():
            value.backward()
    if not math.isfinite(value.item()):
        when = f" in step {step}" if loss.takes_step else ""
        raise loss.piece.wrong_result(
            f"{value.item()} for frames of shape {tuple(truth.shape)}{when}"
        )
    if loss.entry.takes_truth and loss.entry.better is None:
        loss.piece.reset()  # a ramp must not count the first call
        closer = loss(truth.lerp(noise, 0.01).requires_grad_(), truth, lr, step)
        if closer > value:
            raise OwnCodeError(
                f"{loss.piece} rises as the frames get better, so it seems to be a similarity: set "
                "`better: higher`, or `better: lower` if it should be minimised."
            )
    return value.requires_grad
