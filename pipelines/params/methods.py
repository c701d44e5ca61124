"""The schemas of methods, their training, experiments, baselines, tests and report tables."""

from __future__ import annotations

import re
from collections.abc import Container
from itertools import product
from typing import Annotated, Any, Literal, Self

from pydantic import (
    AfterValidator,
    ConfigDict,
    Field,
    PositiveFloat,
    PositiveInt,
    PrivateAttr,
    model_validator,
)

from pipelines.params.augmentation import ALL_FLIPS, Augmentation, Flip, Flips
from pipelines.params.base import (
    Choices,
    Name,
    Names,
    OneOrMore,
    Seed,
    Split,
    Strict,
    Term,
    as_list,
    check_sha256,
    optional,
)
from pipelines.params.degradations import Range, Recipe, scale_range
from pipelines.params.optimisation import Learning, Losses, TrainingPrecision, keeps_initial_weights
from pipelines.params.own_code import WorkspacePath, check_reference
from pipelines.params.priors import NO_PRIOR, PriorNames, TakenPriors, names_in
from pipelines.params.protocols import Protocols

PIPELINE = "pipeline"
"""The `network` of entries in `starts` that are pretrained diffusion pipelines."""

IN_STEP = "in_step"
"""The degradation of experiments that degrade HR crops in every training step."""

SCRATCH = "scratch"
"""The `start` of experiments that begin with random weights."""

LONGEST_PASS = 100
"""Maximum number of frames that a recurrent network restores at once, unless a test or `--window`
sets another."""

Sparsity = PositiveInt | Literal["middle"]
"""The frames that a slow metric scores: every n-th, or only the middle one of each clip."""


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
    initial: Literal["default", "near_base"]
    """How to initialise weights that do not come from the initial checkpoint. `default` is the
    network's own scheme. With `near_base`, which suits short runs, its layer `last` starts at zero,
    so that it first outputs the upscaled clip; a network without `last` keeps its own scheme. In
    your own networks, layers that the constructor sets or `groups` freezes keep their weights."""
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
        if self.meta and (not has_tasks or others or self.precision != "float32"):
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


class Tiles(Strict):
    """Restores a clip in overlapping tiles, as VRT's authors do.

    `size` and `overlap` are each [frames, LR pixels]. Where tiles overlap, their results are
    averaged. Each tile first drops `overlap` / 2 restored pixels at the edges that face another
    tile.
    """

    size: Annotated[list[PositiveInt], Field(min_length=2, max_length=2)]
    overlap: Annotated[list[Annotated[int, Field(ge=0)]], Field(min_length=2, max_length=2)]

    @model_validator(mode="after")
    def _check_overlap(self) -> Self:
        if any(overlap >= size for size, overlap in zip(self.size, self.overlap, strict=True)):
            raise ValueError("set `overlap` below `size`")
        return self


class ExistingNetwork(Strict):
    """An existing `nn.Module` that is used unchanged. It maps RGB in [0, 1] to the same range.

    It keeps the weights that its constructor draws, unless its recipe has `initial: near_base` and
    it has a layer `last`. All that a call changes on `self` while restoring is undone when the call
    returns, and it must not change parameters. Its state dict must hold only tensors.
    """

    model_config = ConfigDict(serialize_by_alias=True)

    class_: Annotated[str, AfterValidator(check_reference)] = Field(alias="class")
    """`package.module.Class`, or `file.py:Class` with a path from the workspace. A function that
    returns the module works too. It is called with the profile's `options`."""
    scale: PositiveInt
    """The upscaling factor: the size of the output divided by that of the input."""
    takes: Literal["image", "window", "clip"]
    """The input of the network. An `image` is (N, 3, H, W). A `clip` is (N, T, 3, H, W), and the
    network restores all its frames. A `window` has the same axes, but the network restores only its
    middle frame."""
    frames: PositiveInt | None = None
    """With `takes: window`, the number of frames in the window, which must be odd. With
    `takes: clip`, the fewest frames that the network accepts."""
    pad_to: PositiveInt | None = None
    """Pad frames by reflection until their sides are multiples of this, and crop the output."""
    output: Annotated[int, Field(ge=0)] | str | None = None
    """If the network returns several tensors with the shape of the restored frames: the index or
    key of the right one."""
    tiles: Tiles | None = optional()
    """Restore clips in these tiles, each padded by `pad_to`."""
    priors: TakenPriors | None = optional()
    """The priors that `forward` takes as keyword arguments, with the same leading axes as the
    frames. List our kinds by name, as in `[masks]`. For a prior of your own, state its shape, as in
    `{features: {channels: 384, stride: 4}}`."""

    @model_validator(mode="after")
    def _check_frames(self) -> Self:
        if self.takes == "window" and (self.frames or 0) % 2 == 0:
            raise ValueError("set `frames` to the length of the window, an odd number")
        if self.tiles and self.takes != "clip":
            raise ValueError("`tiles` are for `takes: clip`: remove them")
        if self.tiles and self.priors:
            raise ValueError("a network with `priors` cannot have `tiles`: remove one of them")
        if self.takes == "image" and self.frames not in (None, 1):
            raise ValueError("an image is one frame: remove `frames`")
        return self


class Profile(Strict):
    """One configuration of a method: the options of `models.create`, and how it is trained.

    `published` is the paper's profile; networks that no paper has, such as `star_mini`, lack it.
    `vimeo` is the paper's profile for Vimeo-90K, if it differs. Without `training`, an experiment
    uses its initial checkpoint unchanged. With `adaptation`, the network adapts to each clip before
    restoring it.
    """

    network: ExistingNetwork | None = optional()
    """An existing `nn.Module` to use as this method, if the method is not built in or registered by
    your code. A method has only one class. Profiles without this key take it from the method's
    first profile that has it."""
    options: dict[str, Any] = {}
    """The keyword arguments of the network's class."""
    files: list[WorkspacePath] | None = optional()
    """Files or folders that your network reads through a library that bypasses Python, such as
    OpenCV. Other files are noticed without this key."""
    as_published: bool | None = optional()
    """Train as the authors' code does, even where that harms the result: the moving average has its
    full decay from the first step, and `flips` may turn an anisotropic blur. The papers' profiles
    and imports from BasicSR set it. A profile that inherits their `training` does not get it."""
    training: Training | None = None
    adaptation: Adaptation | None = None

    @model_validator(mode="after")
    def _tell_the_recipe(self) -> Self:
        # The key is not one of the recipe's, so that neither `inherits` nor YAML's `<<` copies it.
        if self.training is not None and self.as_published:
            self.training._as_published = True
        return self

    @property
    def arguments(self) -> dict[str, Any]:
        """The keyword arguments that `models.create` needs to build this profile's network.

        For an existing `network`, they include its settings but not its class. Checkpoints store
        these arguments, and must not name code to import.
        """
        if self.network is None:
            return self.options
        return {"options": self.options, **self.network.model_dump(exclude={"class_"})}


def published_profile(profiles: Container[str], corpus: str | None) -> str:
    """Return the name of the profile that reproduces the paper's training on a corpus.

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
    """Optional pretrained weights."""

    weights: str | None = None
    """The name of published weights, or a path, which has a `/` or begins with `.` or `~`."""
    sha256: Annotated[str, Field(pattern="^[0-9a-f]{8,64}$")] | None = None
    """The SHA-256 checksum of the file `weights`, or at least its first 8 digits. A path requires
    it, because it ties every result to the file's content."""
    key: str | None = optional()
    """The entry of the checkpoint file to load, such as BasicSR's `params_ema`. Without `key` and
    `strict`, averaged (EMA) weights are preferred."""
    strict: bool | None = optional()
    """With `false`, tensors that the file lacks or has in another shape are skipped with a warning.
    By default they are an error."""

    @model_validator(mode="after")
    def _check_sha256(self) -> Self:
        # A pipeline is a folder, whose checksum `pipelines.weights.pretrained` checks.
        if getattr(self, "network", None) != PIPELINE:
            check_sha256(self.weights, self.sha256)
        return self


class Start(GivenWeights):
    """A network that experiments use as their initial checkpoint. It is not tested itself.

    A flow network is either given as `weights`, or trained here by `training` on a `corpus` with
    exact flow. The autoencoder of latent diffusion is trained here on the HR clips of `corpus`.

    `network: pipeline` is a pretrained diffusion pipeline. Its `weights` are `owner/name@revision`
    on huggingface.co, or a folder with its `sha256`.

    With `profile`, `network` names a whole method, which is loaded from `weights`.
    """

    network: Name
    options: dict[str, Any] = {}
    profile: Name | None = optional()
    """A profile of the method `network`, whose options apply in place of `options`."""
    corpus: Name
    training: BaseTraining | None = None


class Join(Strict):
    """Two trained networks that together form the initial checkpoint of an experiment.

    IconVSR, for example, has parts of both.
    """

    first: Name
    second: Name


class Latents(Strict):
    """The initial checkpoint for the second training stage of latent diffusion.

    It is the trained experiment `start`, with the latents that it samples for the training clips of
    `corpus` under `degradation`.
    """

    start: Name
    corpus: Name
    degradation: Name


class Experiment(MethodProfile):
    """A method trained here on a corpus.

    `degradation` names the LR clips to train on, or is `in_step` to degrade HR crops in every step
    by the `degradation` of the profile. `prior` names a prior that the network reads, or several
    as in `[sam, raft]`. `start` names the initial checkpoint (a start, join, latents, baseline or
    another experiment), or is `scratch` for random weights. `seed` replaces the seed of the
    profile. Experiments that differ only in their seed count as repetitions of one experiment.

    `corpus` and `degradation` may be lists. The network then learns every clip under every
    degradation. Each sample has one degradation, and all are equally likely.

    A corpus is drawn in proportion to its frames, and the degradations must have one scale and one
    frame rate. `training` replaces keys of the profile's recipe for this experiment alone.
    """

    model_config = ConfigDict(serialize_by_alias=True)

    corpus: OneOrMore
    degradation: OneOrMore
    prior: PriorNames = NO_PRIOR
    start: Name = SCRATCH
    seed: Seed | None = None
    strict: bool | None = optional()
    """With `false`, a module that differs from that of `start` gets the tensors that fit in name and
    shape, and the others are listed. By default such a module is an error."""
    overlaps: list[Name] | None = optional()
    """Corpora whose test and validation clips it may be trained on, if a paper's protocol needs that.
    Its scores on them get no rank and no verdict, nor do those of networks that start from it. By
    default, each training clip that repeats a test or validation clip is left out."""
    overrides: dict[str, Any] | None = Field(
        default=None, alias="training", exclude_if=lambda value: value is None
    )
    """Keys that replace those of the profile's `training`, as in `{iterations: 500}`."""
    tested_under: Names | None = optional()
    """The only degradations under which it is tested. With `[]`, it is not tested at all, which
    suits a first stage of training."""

    @property
    def corpora(self) -> list[str]:
        """The names under `corpus`."""
        return as_list(self.corpus)

    @property
    def degradations(self) -> list[str]:
        """The names under `degradation`."""
        return as_list(self.degradation)

    @property
    def pairs(self) -> list[tuple[str, str]]:
        """Each (corpus, degradation) that it is trained on."""
        return list(product(self.corpora, self.degradations))

    @property
    def trained_on(self) -> str:
        """Its pairs as text, such as `reds/bi_x4` or `reds+own/bd_x4+bi_x4`."""
        return f"{'+'.join(self.corpora)}/{'+'.join(self.degradations)}"

    def overridden(self, profile: Profile) -> Profile:
        """Return a profile with the keys of this experiment's `training`.

        It is then no longer `as_published`. Raises pydantic's `ValidationError` for an invalid key.
        """
        if not self.overrides:
            return profile
        recipe = dict(profile.training or {}) | self.overrides
        return Profile.model_validate(dict(profile) | {"training": recipe, "as_published": None})

    @property
    def prior_names(self) -> list[str]:
        """The names of its priors; empty if it has none."""
        return names_in(self.prior)

    def training(self, profile: Profile) -> Training | None:
        """Return the profile's training settings with this experiment's seed; None without any."""
        training = profile.training
        return (
            training
            if training is None or self.seed is None
            else training.model_copy(update={"seed": self.seed})
        )


class Baseline(MethodProfile, GivenWeights):
    """A method that is tested without being trained here.

    It has pretrained `weights`, or needs none, like bicubic. `prior` is as for an experiment.
    """

    prior: PriorNames = NO_PRIOR

    @property
    def prior_names(self) -> list[str]:
        """The names of its priors; empty if it has none."""
        return names_in(self.prior)


class Passes(Strict):
    """How a long clip is split into overlapping passes of `window` frames for restoration.

    Each pass drops `overlap` frames at its inner edges. `mirrored` feeds every pass forwards and
    then backwards, as the protocols of Vimeo-90K require.
    """

    window: PositiveInt
    overlap: Annotated[int, Field(ge=0)]
    mirrored: bool = False

    @model_validator(mode="after")
    def _check_overlap(self) -> Passes:
        if self.window <= 2 * self.overlap:
            raise ValueError(
                f"an overlap of {self.overlap} at both edges leaves nothing of a window of "
                f"{self.window}: set it below half the window"
            )
        return self


class Test(Strict):
    """How a corpus is tested: the split to restore, the passes, and the protocols and metrics.

    The first protocol is the lead protocol, which the report shows first. All metrics are computed
    under it. The other protocols compute only the metrics that depend on the colour channel, such
    as PSNR.
    """

    split: Split
    passes: Passes
    protocols: Protocols
    metrics: Choices
    keep_frames: bool | None = optional()
    """With `false`, a network's restored clips are not stored, which saves disk space. Only the
    scores and the report's images are kept, so adding a metric restores the clips again."""
    sparse: dict[Term, Sparsity] | None = optional()
    """Score only every n-th frame by a slow metric of single frames. `{lpips_vgg: 10}` scores the
    frames 5, 15, 25 and so on. `{lpips_vgg: middle}` scores only the middle frame of each clip.
    Where frames were dropped, this applies to the given and to the interpolated frames apart."""
    optional: Choices | None = optional()
    """The `metrics` that may be skipped. If the code or weights of such a metric are missing, its
    column stays empty."""

    @model_validator(mode="after")
    def _check_optional(self) -> Test:
        if not {*(self.sparse or ())} <= {*self.metrics}:
            raise ValueError("`sparse` must name only `metrics`")
        if not {*(self.optional or ())} < {*self.metrics}:
            raise ValueError("`optional` must list only some of the `metrics`")
        return self


class Tests(Strict):
    """The corpora and degradations that every method is tested on.

    If a method's scale does not fit a pair, or its prior cannot exist there, the report shows it as
    not applicable.
    """

    corpora: dict[Name, Test]
    degradations: Names


class Diagnosed(Strict):
    """What `vsr diagnose` estimated for one clip. Values that it cannot estimate are absent."""

    size: tuple[PositiveInt, PositiveInt]
    """The height and width of the frames."""
    blur: PositiveFloat | None = None
    """The standard deviation of the blur, in pixels."""
    noise: Annotated[float, Field(ge=0)] | None = None
    """The standard deviation of the noise, in 8-bit levels."""
    crf: Annotated[float, Field(ge=0, le=51)] | None = None
    """The strength of the compression, as x264's constant rate factor."""


class Suite(Strict):
    """One table of the report: a row per method, and a column per corpus, degradation and metric.

    Its first metric ranks the methods.
    """

    title: str
    methods: Names
    corpora: Names
    degradations: Names
    metrics: Choices
    any_rate: bool | None = optional()
    """Also test a network whose frame rate does not fit a degradation. Missing frames are first
    interpolated along DIS's flow, alike for all methods. Surplus frames are dropped."""
    footage: dict[str, Diagnosed] = {}
    """The diagnosis of each of your own clips, if the suite imitates their degradation. The report
    shows such suites first."""
