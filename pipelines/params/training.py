"""The schema of a training recipe, which a profile has under `training`."""

from __future__ import annotations

import re
from typing import Annotated, Literal

from pydantic import (
    Field,
    PositiveFloat,
    PositiveInt,
    PrivateAttr,
    model_validator,
)

from pipelines.params.augmentation import ALL_FLIPS, Augmentation, Flip, Flips
from pipelines.params.base import (
    Seed,
    Strict,
    Term,
    optional,
)
from pipelines.params.degradations import Range, Recipe, scale_range
from pipelines.params.optimisation import Learning, Losses, TrainingPrecision, keeps_initial_weights

LONGEST_PASS = 100
"""Maximum number of frames that a recurrent network restores at once, unless a test or `--window`
sets another."""


class BaseTraining(Learning):
    """The length, batches, precision and seed of a training run, with its optimiser settings."""

    iterations: PositiveInt
    """The number of training steps."""
    batch: PositiveInt
    """The number of patches per step, over all workers."""
    crop: PositiveInt
    """The side of an LR patch in pixels."""
    clip_length: PositiveInt
    """The number of frames in a patch."""
    precision: TrainingPrecision
    """The number format of the training. `torch_default` is what BasicSR and mmagic use: float32,
    except that convolutions round their inputs to TF32 on a GPU that supports it. `tf32` needs such
    a GPU, and also rounds the inputs of matrix products. `bfloat16` and `float16` use autocast in
    the forward pass, and `float16` adds loss scaling."""
    validate_every: PositiveInt
    """The steps between validations. Each writes a checkpoint that `--weights` can load."""
    seed: Seed
    """The seed of the initial weights, the crops and their degradations."""
    _as_published: bool = PrivateAttr(default=False)

    @property
    def as_published(self) -> bool:
        """Whether the profile of this recipe has `as_published: true`."""
        return self._as_published

    @property
    def warms_up_average(self) -> bool:
        """Whether the decay of the moving average starts low, because the training is short."""
        return not self.as_published and keeps_initial_weights(self.ema, self.iterations)

    @model_validator(mode="after")
    def _check_own_periods(self) -> BaseTraining:
        self.check_periods(self.iterations)
        return self


class ParameterGroup(Strict):
    """A group of network parameters with its own learning rate: those named `prefix…`.

    They are frozen for the first `frozen` iterations, then train at `rate` times the learning rate.
    With a `rate` of 0 they stay frozen.
    """

    prefix: str
    """The start of the parameters' names. A `*` stands for any text: `"*dcn"` matches all names
    that contain `dcn`."""
    rate: Annotated[float, Field(ge=0)]
    frozen: Annotated[int, Field(ge=0)]

    def matches(self, name: str) -> bool:
        """Whether the name of a parameter fits the prefix."""
        pattern = ".*".join(re.escape(part) for part in self.prefix.split("*"))
        return re.match(pattern, name) is not None


class Meta(Strict):
    """Settings of meta-learning (Ada-VSR, ACM MM 2021, Eqs. 3 to 9).

    Every sample is a task: the weights are first adapted to its LR clip by `steps` of gradient
    descent at learning rate `rate`, and the losses are computed with the adapted weights. `order` 2
    backpropagates through the adaptation; 1 uses the gradient at the adapted weights.

    The training needs a `crop` that is a multiple of the scale, and a `degradation` of temporal,
    bicubic, Gaussian and anisotropic steps, which can be applied again to their own output.
    """

    steps: Annotated[int, Field(ge=0)]
    rate: PositiveFloat
    order: Literal[1, 2]


class Adaptation(Strict):
    """Test-time adaptation of a copy of the network to each clip (Ada-VSR, Eq. 10).

    The LR clip is downsampled once more, and the network learns to restore the LR clip from the
    result. It takes `steps` steps of `optimiser` at the learning rate `rate`.
    """

    steps: PositiveInt
    rate: PositiveFloat
    optimiser: Literal["adam", "sgd"]
    kernel: Literal["oracle", "diagnosed", "estimated", "bicubic"]
    """The blur of that downsampling. `oracle` is the clip's true blur. `diagnosed` is the one that
    `vsr diagnose` finds; if it finds none, the network is not adapted to the clip. `estimated` is
    fitted to the clip's spectrum. `bicubic` is the kernel of bicubic downscaling."""
    between: bool | None = optional()
    """For a network that interpolates frames: also learn to restore the frames that the downsampled
    clip drops, as in the inner loop of `meta` (Eq. 3)."""


class ValidationCrop(Strict):
    """The central part of each clip that validation restores.

    It has at most `frames` frames, with sides of at most `crop` LR pixels.
    """

    frames: PositiveInt
    crop: PositiveInt


class Training(BaseTraining, Losses):
    """The training settings of a restoration network: schedule, losses and further options."""

    inherits: str | None = Field(default=None, exclude=True)
    """Another recipe, as `METHOD.PROFILE`, whose keys apply unless this one sets them."""
    initial: Literal["default", "near_base", "primed"]
    """How to initialise weights that do not come from the initial checkpoint. `default` is the
    network's own scheme. With `near_base`, which suits short runs, its layer `last` starts at zero,
    so that it first outputs the upscaled clip; a network without `last` keeps its own scheme. In
    your own networks, layers that the constructor sets or `groups` freezes keep their weights.
    `primed` is `near_base`, but Ada-VSR, BasicVSR, DAP, EDVR, RDG and networks that build on them
    also begin with edge filters, from which they learn sooner."""
    groups: list[ParameterGroup] = []
    """Parts of the network that have their own learning rate, or are frozen at first. If several
    prefixes match a parameter, the longest wins. Parameters in no group train from the first step
    at the full learning rate."""
    mirror: bool
    """Feed every clip forwards and then backwards, as one of twice the length (BasicVSR, CVPR 2021,
    on Vimeo-90K)."""
    recompute: bool
    """Save memory by gradient checkpointing: activations are computed again for the backward
    pass."""
    compile: bool = False
    """Compile the larger parts of the network, which takes minutes and needs a C++ compiler."""
    upright: bool = False
    """Neither flip nor transpose crops."""
    flips: Flips | None = optional()
    """The flips that a crop gets, each with probability 1/2; by default all three. Those that
    would turn an anisotropic blur of stored LR clips are left out."""
    keep_misregistration: bool | None = optional()
    """Flip stored LR and HR crops in place, as BasicSR does. That moves LR against HR if its pixels
    are not centred on their HR blocks: by 3 pixels under `bd_duf_x4`. By default the HR crop is
    moved to make up for it. The flips may then also turn an anisotropic blur."""
    reverse: bool | None = optional()
    """Play a sample backwards with probability 1/2."""
    intervals: Annotated[list[PositiveInt], Field(min_length=1)] | None = optional()
    """Take every n-th frame, with n drawn from this list for each sample. Motion then looks
    faster."""
    augment: list[Augmentation] | None = optional()
    """Augmentations of your own, which are applied to each sample in this order."""
    within_shots: bool | None = optional()
    """With `false`, samples may span the scene cuts of your own footage, as in BasicSR. By default
    none does."""
    degradation: Recipe | None = None
    """Degrade HR crops by these steps in every training step, instead of reading LR clips. If the
    bicubic step has a range of scales, one scale is drawn per training step."""
    samples_after: PositiveInt | None = optional()
    """Begin with the samples that follow those of so many steps. A second stage of training then
    continues the samples of the first, and does not repeat them."""
    drop_frames: bool | None = optional()
    """Train a network that multiplies the frame rate on stored LR clips that have all frames. It
    is fed every n-th frame of each sample, where n is its factor."""
    sharpened: bool = False
    """Compute losses against HR after `sharpen`, the first step of the degradation. The
    discriminator still gets the original HR frames."""
    meta: Meta | None = None
    """Use meta-learning, which trains the network to adapt to a new clip in a few steps."""
    keep: Literal["best", "last"] | None = optional()
    """The weights to keep at the end. The default is the `last` ones. `best` keeps those with the
    best validation on held-out clips. The candidates are the initial weights, those of every
    validation, and blends of initial and trained weights."""
    patience: PositiveInt | None = optional()
    """Stop early after this many validations in a row without a new best."""
    validate_by: Term | None = optional()
    """The metric by which `keep: best` and `patience` judge a validation, such as `lpips_alex` or
    one of your own. It is logged beside PSNR, which is the default."""
    validate_on: ValidationCrop | None = optional()
    """The part of each clip to validate on. By default, its sides have at most 256 LR pixels, or
    256 HR pixels if the recipe has a `degradation`. It has `clip_length` frames. With `keep: best`
    or `patience`, it has up to 100 frames instead."""

    @property
    def selects(self) -> bool:
        """Whether validation selects the final weights, and so must not use test clips."""
        return self.keep == "best" or self.patience is not None

    @property
    def validated_metric(self) -> str | None:
        """The metric that a validation computes beside PSNR; None if there is none."""
        return None if self.validate_by == "psnr" else self.validate_by

    @property
    def validated_frames(self) -> int:
        """The maximum number of LR frames per validation clip.

        Unless `validate_on` sets it, it is the training clip length. If validation selects the
        weights, it is the longest pass of `vsr restore` instead, because a recurrent network can
        improve on short clips and get worse on long ones.
        """
        if self.validate_on:
            return self.validate_on.frames
        return LONGEST_PASS if self.selects else self.clip_length

    @model_validator(mode="after")
    def _check_sharpened(self) -> Training:
        if self.sharpened and not (self.degradation and self.degradation[0].op == "sharpen"):
            raise ValueError(
                "`sharpened` needs a `degradation` that starts with `sharpen`: add that step, or "
                "set `sharpened` to false"
            )
        return self

    @property
    def allowed_flips(self) -> tuple[Flip, ...]:
        """The flips that a crop may get, according to `upright` and `flips`."""
        if self.upright:
            return ()
        return ALL_FLIPS if self.flips is None else tuple(self.flips)

    @model_validator(mode="after")
    def _check_augmentations(self) -> Training:
        if self.upright and self.flips:
            raise ValueError("`upright` forbids all `flips`: set it to false, or remove them")
        if self.degradation is None and any(each.when == "before" for each in self.augment or ()):
            raise ValueError(
                "an augmentation with `when: before` needs a `degradation` in the recipe, because "
                "stored LR clips are already degraded: add one, or set `when: after`"
            )
        return self

    @model_validator(mode="after")
    def _check_meta(self) -> Training:
        others = self.mirror or self.compile or self.adversarial
        has_tasks = self.degradation is not None or self.drop_frames
        is_single = self.precision in ("float32", "torch_default")
        if self.meta and (not has_tasks or others or not is_single):
            raise ValueError(
                "`meta` needs float32 and a `degradation` or `drop_frames`, and does not work with "
                "`mirror`, `compile` or an adversarial loss"
            )
        return self

    @model_validator(mode="after")
    def _check_discriminator_periods(self) -> Training:
        if self.adversarial:
            self.adversarial.discriminator.check_periods(self.iterations)
        return self

    @property
    def group_factors(self) -> list[float]:
        """The factor on the learning rate of each group, starting with the default group's 1.

        A group with an empty prefix leaves no parameter to the default group.
        """
        factors = [group.rate for group in self.groups]
        covers_all = any(group.matches("") for group in self.groups)
        return factors if covers_all else [1.0, *factors]

    @property
    def scales(self) -> Range | None:
        """The range from which each training step samples its scale; None for a fixed scale."""
        return scale_range(self.degradation or [])
