"""Methods and their training, experiments, baselines, tests, and the tables of the report."""

from __future__ import annotations

from collections.abc import Container
from typing import Annotated, Any, Literal, Self

from pydantic import Field, PositiveFloat, PositiveInt, model_validator

from pipelines.params.base import Choices, Name, Names, Seed, Split, Strict, is_path, optional
from pipelines.params.degradations import Range, Recipe, scale_range
from pipelines.params.optimisation import Learning, Losses, Precision

PIPELINE = "pipeline"
"""The network of starts that are pretrained diffusion pipelines."""

LONGEST_PASS = 100
"""Frames that a recurrent network restores at a time, at most, unless a test or `--window` says otherwise."""


class Schedule(Learning):
    """The schedule of a training.

    `crop` is the side length of an LR patch in pixels, `clip_length` its number of frames, and `batch` the number of patches per step over
    all workers. The papers use the `precision` `float32`. `tf32` rounds the inputs of convolutions and matrix products on a GPU that has it;
    the others use autocast in the forward pass, `float16` with loss scaling.
    """

    iterations: PositiveInt
    batch: PositiveInt
    crop: PositiveInt
    clip_length: PositiveInt
    precision: Precision
    validate_every: PositiveInt
    seed: Seed

    @model_validator(mode="after")
    def _check_own_periods(self) -> Schedule:
        self.check_periods(self.iterations)
        return self


class ParameterGroup(Strict):
    """Parameters whose names start with `prefix`. They are frozen for the first `frozen` iterations, then learn at `rate` times the
    learning rate. With a rate of 0 they stay frozen."""

    prefix: str
    rate: Annotated[float, Field(ge=0, le=1)]
    frozen: Annotated[int, Field(ge=0)]


class Meta(Strict):
    """Meta-learning (Ada-VSR, ACM MM 2021, Eqs. 3 to 9). Every sample is a task: the weights are first adapted to its LR clip by `steps` of
    gradient descent at learning rate `rate`, and the losses are computed with the adapted weights. `order` 2 backpropagates through the
    adaptation; 1 uses the gradient at the adapted weights."""

    steps: Annotated[int, Field(ge=0)]
    rate: PositiveFloat
    order: Literal[1, 2]


class Adaptation(Strict):
    """Adaptation of a copy of the network to every clip before it is restored (Ada-VSR, Eq. 10).

    The LR clip is downsampled once more, and the network learns to restore the LR clip from the result, for `steps` of `optimiser` at
    learning rate `rate`. `kernel` is the blur of the downsampling: the true one of the clip (`oracle`), one `estimated` from it, or `bicubic`.
    """

    steps: PositiveInt
    rate: PositiveFloat
    optimiser: Literal["adam", "sgd"]
    kernel: Literal["oracle", "estimated", "bicubic"]


class ValidationCrop(Strict):
    """The centre of each validation clip that is restored: at most `frames` frames with sides of `crop` LR pixels."""

    frames: PositiveInt
    crop: PositiveInt


class Training(Schedule, Losses):
    """The training of a restoration network."""

    initial: Literal["default", "near_base"]
    """The initialisation of weights that do not come from the experiment's start: `default` is the network's own, `near_base` suits
    short trainings, see `pipelines/training/initial.py`."""
    groups: list[ParameterGroup] = []
    """If several prefixes fit a parameter, the longest counts. Parameters in no group learn from the first step at the full rate."""
    mirror: bool
    """Feed every clip forwards and then backwards, as one of twice the length (BasicVSR, CVPR 2021, on Vimeo-90K)."""
    recompute: bool
    """Save memory by gradient checkpointing: activations are computed again for the backward pass."""
    compile: bool = False
    """Compile the larger parts of the network, which takes minutes and needs a C++ compiler."""
    upright: bool = False
    """Neither flip nor transpose crops."""
    degradation: Recipe | None = None
    """Degrade HR crops by these steps in every training step, instead of reading LR clips. If the bicubic step has a range of scales, one
    scale is drawn per training step."""
    sharpened: bool = False
    """Compute losses against HR after `sharpen`, the first step of the degradation. The discriminator still gets the original HR frames."""
    meta: Meta | None = None
    keep: Literal["best", "last"] | None = optional()
    """The weights that the training ends with: the `last`, by default, or the `best` by PSNR on held-out clips among the initial weights,
    those of every validation, and blends of the two."""
    patience: PositiveInt | None = optional()
    """Stop after so many validations in a row without a new best."""
    validate_on: ValidationCrop | None = optional()
    """By default, see `validated_frames` and `pipelines.monitoring.validation.SIDE`."""

    @property
    def selects(self) -> bool:
        """Whether the validation decides on the weights, and so must not see test clips."""
        return self.keep == "best" or self.patience is not None

    @property
    def validated_frames(self) -> int:
        """The most LR frames of a clip that are validated. A validation that decides takes as many as a pass of `vsr restore`, because a
        recurrent network can gain on short clips and lose on long ones."""
        if self.validate_on:
            return self.validate_on.frames
        return LONGEST_PASS if self.selects else self.clip_length

    @model_validator(mode="after")
    def _check_sharpened(self) -> Training:
        if self.sharpened and not (self.degradation and self.degradation[0].op == "sharpen"):
            raise ValueError(
                "`sharpened` needs a `degradation` that starts with `sharpen`: add that step, or set `sharpened` to false"
            )
        return self

    @model_validator(mode="after")
    def _check_meta(self) -> Training:
        others = self.mirror or self.compile or self.adversarial
        if self.meta and (self.degradation is None or others or self.precision != "float32"):
            raise ValueError(
                "`meta` needs a `degradation` and float32, and does not work with `mirror`, `compile` or an adversarial loss"
            )
        return self

    @model_validator(mode="after")
    def _check_discriminator_periods(self) -> Training:
        if self.adversarial:
            self.adversarial.discriminator.check_periods(self.iterations)
        return self

    @property
    def scales(self) -> Range | None:
        """The range from which the scale of every training step is drawn, or None if the scale is fixed."""
        return scale_range(self.degradation or [])


class Profile(Strict):
    """One way to build and train a method: the options of `models.create(method, **options)`, and the training.

    `published` is the paper's profile; networks that no paper has, such as `star_mini`, lack it. `vimeo` is the paper's profile for
    Vimeo-90K, if it differs. Without `training`, an experiment uses the network of its start unchanged. With `adaptation`, the network adapts
    to every clip before it restores it.
    """

    options: dict[str, Any] = {}
    training: Training | None = None
    adaptation: Adaptation | None = None


def published_profile(profiles: Container[str], corpus: str | None) -> str:
    """The name of the profile with the published network and training for a corpus.

    Args:
        profiles: the profiles of the method.
        corpus: the training corpus; None for a method without training.
    """
    return "vimeo" if corpus == "vimeo90k" and "vimeo" in profiles else "published"


class MethodProfile(Strict):
    """A method and one of its profiles."""

    method: Name
    profile: Name


class GivenWeights(Strict):
    """Optional `weights` that were not trained here: the name of published ones, or the path of a file, see `is_path`.

    A file needs its `sha256`, at least the first 8 digits, so that a result always belongs to one content of the file.
    """

    weights: str | None = None
    sha256: Annotated[str, Field(pattern="^[0-9a-f]{8,64}$")] | None = None

    @model_validator(mode="after")
    def _check_sha256(self) -> Self:
        is_file = self.weights is not None and is_path(self.weights)
        if (
            getattr(self, "network", None) == PIPELINE
        ):  # `pipelines.weights.pretrained` says what a folder's checksum is
            return self
        if is_file and self.sha256 is None:
            raise ValueError(
                f"weights {self.weights!r} are a file: add its `sha256`, which `sha256sum {self.weights}` prints"
            )
        if not is_file and self.sha256 is not None:
            raise ValueError("`sha256` is only for weights from a file: remove it")
        return self


class Start(GivenWeights):
    """A network that is part of methods: a flow network, either trained here (`training`) on a `corpus` with exact flow or given as
    `weights`; the autoencoder of latent diffusion, trained here on the HR clips of a corpus; or a pretrained `pipeline`, whose `weights`
    are `owner/name@revision` on huggingface.co, or a folder with its `sha256`."""

    network: Name
    options: dict[str, Any] = {}
    corpus: Name
    training: Schedule | None = None


class Join(Strict):
    """Two trained networks that together are the start of an experiment, e.g. of IconVSR, which has parts of both."""

    first: Name
    second: Name


class Latents(Strict):
    """A start for the second stage of latent diffusion: the experiment `start`, with the latents that it samples for the training clips of a
    pair."""

    start: Name
    corpus: Name
    degradation: Name


class Experiment(MethodProfile):
    """A method trained here on a corpus.

    `degradation` is that of the LR clips to train on, or `in_step` to degrade HR crops in every step by the `degradation` of the profile.
    `prior` is a prior, or `none`. `start` is the trained network to begin with (a start, join, latents, baseline or another experiment), or
    `scratch` for random weights. `seed` replaces the seed of the profile. Experiments that differ only in their seed count as
    repetitions of one experiment.
    """

    corpus: Name
    degradation: Name
    prior: Name
    start: Name
    seed: Seed | None = None

    def training(self, profile: Profile) -> Training | None:
        """The training of the profile with the seed of this experiment, or None if the profile has no training."""
        training = profile.training
        return (
            training
            if training is None or self.seed is None
            else training.model_copy(update={"seed": self.seed})
        )


class Baseline(MethodProfile, GivenWeights):
    """A method that is not trained here: one without weights, such as bicubic, or with given `weights`. `prior` is a prior, or `none`."""

    prior: Name


class Passes(Strict):
    """Clips longer than `window` frames are restored in passes of that many frames. Passes overlap, and each drops `overlap` frames at its
    inner edges. `mirrored` feeds every pass forwards and then backwards, as the protocols of Vimeo-90K require."""

    window: PositiveInt
    overlap: Annotated[int, Field(ge=0)]
    mirrored: bool = False

    @model_validator(mode="after")
    def _check_overlap(self) -> Passes:
        if self.window <= 2 * self.overlap:
            raise ValueError(
                f"an overlap of {self.overlap} at both edges leaves nothing of a window of {self.window}: set it below half the window"
            )
        return self


class Test(Strict):
    """The test of a corpus: the split to restore, the passes, and the protocols and metrics to score by.

    The first protocol is the lead protocol, which the report shows first. It measures all metrics, the others only those that depend on the
    protocol's channel.
    """

    split: Split
    passes: Passes
    protocols: Choices
    metrics: Choices


class Tests(Strict):
    """The corpora and degradations that every method is tested on. If the scale of a method does not fit, or its prior is missing, the
    report shows it as not applicable."""

    corpora: dict[Name, Test]
    degradations: Names


class Diagnosed(Strict):
    """The diagnosis of a clip by `vsr diagnose`: its (height, width), the standard deviation of its blur in pixels and of its noise in
    levels, and x264's constant rate factor. Values that cannot be estimated are absent."""

    size: tuple[PositiveInt, PositiveInt]
    blur: PositiveFloat | None = None
    noise: Annotated[float, Field(ge=0)] | None = None
    crf: Annotated[float, Field(ge=0, le=51)] | None = None


class Suite(Strict):
    """One table of the report: a row per method, and for every pair of corpus and degradation a column per metric.

    `footage` maps clips to their diagnosis, if the suite reproduces the degradation of the user's own footage. The report shows such
    suites first.
    """

    title: str
    methods: Names
    corpora: Names
    degradations: Names
    metrics: Choices
    footage: dict[str, Diagnosed] = {}
