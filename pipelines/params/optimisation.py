"""Optimisers, learning rates and losses."""

from __future__ import annotations

from typing import Annotated, Any, Literal, Self

from pydantic import (
    BeforeValidator,
    Field,
    NonNegativeFloat,
    NonNegativeInt,
    PositiveFloat,
    PositiveInt,
    Tag,
    ValidationInfo,
    field_validator,
    model_validator,
)
from pydantic import Discriminator as ChosenBy
from pydantic_core import PydanticKnownError

from pipelines.params.base import Name, Strict, optional
from pipelines.params.own_code import OwnCode

TrainingPrecision = Literal["float32", "torch_default", "tf32", "bfloat16", "float16"]


def _by_code(built_in: str, own: str) -> ChosenBy:
    """Return a pydantic discriminator for a union of a built-in schema and one for a user's code.

    The arguments are the tags of the two schemas. An entry with the key `code` gets `own`.
    """

    def choose(entry: object) -> str:
        has_code = isinstance(entry, OwnCode) or isinstance(entry, dict) and "code" in entry
        return own if has_code else built_in

    return ChosenBy(choose)


class Optimiser(Strict):
    """A built-in optimiser: Adam, AdamW (with decoupled weight decay) or Muon.

    `decay` is the weight decay. For Muon, see `pipelines/training/optimisation/muon.py`.
    """

    kind: Literal["adam", "adamw", "muon"]
    betas: tuple[Annotated[float, Field(ge=0, lt=1)], Annotated[float, Field(ge=0, lt=1)]]
    decay: Annotated[float, Field(ge=0)]
    eps: PositiveFloat | None = optional()
    """Added to the denominator of Adam's update; by default 1e-8."""

    @model_validator(mode="before")
    @classmethod
    def _point_to_code(cls, entry: Any) -> Any:
        """Reject an unknown `kind` with a message that shows how to name any other optimiser."""
        kind = entry.get("kind", "adam") if isinstance(entry, dict) else entry
        if isinstance(kind, str) and kind not in ("adam", "adamw", "muon"):
            raise ValueError(
                "set `kind` to adam, adamw or muon, or name a class as in {code: torch.optim.SGD, "
                "options: {momentum: 0.9}}"
            )
        return entry


class OwnOptimiser(OwnCode):
    """Any optimiser with PyTorch's interface, such as `torch.optim.SGD`.

    It is created as `code(parameter_groups, lr=rate, **options)`.

    One with `train()` and `eval()`, like the schedule-free ones, has its evaluation weights
    validated and saved, and needs `schedule: constant`. One that uses statistics of all parameters
    together, like Prodigy, cannot be sharded. One that needs a closure or second derivatives, like
    L-BFGS, is refused, because a step computes the gradient once. So is one that keeps objects of
    its own classes in its state, because checkpoints hold only tensors and plain values.
    """

    trial = "pipelines.training.preflight.trials:try_optimiser"

    @model_validator(mode="after")
    def _check_no_rate(self) -> Self:
        if "lr" in self.options:
            raise ValueError("remove `lr` from the `options`, and set the recipe's `rate` instead")
        return self


class OwnSchedule(OwnCode):
    """Any learning-rate scheduler with PyTorch's interface, such as `MultiStepLR`.

    It is created as `code(optimiser, **options)`, and is stepped once per training step. Unless the
    options set them, `total_steps` is the recipe's `iterations` and `max_lr` is its `rate`.

    `warmup` and the `rate` of each group still multiply the result. A schedule can depend only on
    the step's number, so `ReduceLROnPlateau` is refused: to stop when the validation stalls, set
    `patience`. timm's other schedulers count training steps, with either value of `t_in_epochs`.
    """

    trial = "pipelines.training.preflight.trials:try_schedule"

    schedulers: Annotated[list[OwnCode], Field(min_length=1)] | None = optional()
    """The schedulers that `SequentialLR` or `ChainedScheduler` combines, each with its `code` and
    `options`."""
    warmup_iter: PositiveInt | None = optional()
    """BasicSR's warm-up, for training exactly as it does. Before step `warmup_iter`, it overwrites
    the learning rate, so a scheduler such as `MultiStepLR` never reaches the full rate."""

    @model_validator(mode="after")
    def _check_schedulers(self) -> Self:
        if "schedulers" in self.options:
            raise ValueError("move `schedulers` out of the `options`, and put it beside `code`")
        return self


def _cosine_as_default(schedule: object) -> object:
    """Read `schedule: cosine` as an unset key, so that both spellings give the same recipe."""
    if isinstance(schedule, str) and schedule not in ("cosine", "constant"):
        raise ValueError(
            "write cosine, constant, or a class as in {code: torch.optim.lr_scheduler.StepLR, "
            "options: {step_size: 1000}}"
        )
    return None if schedule == "cosine" else schedule


def _name_or_code(schedule: object) -> str:
    return "name" if isinstance(schedule, str) else "OwnSchedule"


AnyOptimiser = Annotated[
    Annotated[Optimiser, Tag("Optimiser")] | Annotated[OwnOptimiser, Tag("OwnOptimiser")],
    _by_code("Optimiser", "OwnOptimiser"),
]
AnySchedule = Annotated[
    Annotated[Literal["cosine", "constant"], Tag("name")]
    | Annotated[OwnSchedule, Tag("OwnSchedule")],
    ChosenBy(_name_or_code),
]


class Period(Strict):
    """One segment of a cosine learning-rate schedule with restarts.

    It lasts `iterations` and starts at `weight` times the learning rate.
    """

    iterations: Annotated[int, Field(gt=0)]
    weight: Annotated[float, Field(gt=0, le=1)]


def keeps_initial_weights(ema: float | None, steps: int) -> bool:
    """Whether over 2 % of a plain moving average is the initial weights after `steps`.

    With a smaller share, the average scores within a few hundredths of a dB of the last weights.
    """
    return ema is not None and ema**steps > 0.02


class Learning(Strict):
    """The optimiser and learning-rate schedule of one network."""

    optimiser: AnyOptimiser
    rate: PositiveFloat
    """The learning rate at the start of the `schedule`."""
    schedule: Annotated[AnySchedule | None, BeforeValidator(_cosine_as_default)] = optional()
    """How the learning rate changes. By default it falls to `final_rate` along a cosine. With
    another schedule, `final_rate` and `periods` have no effect."""
    final_rate: NonNegativeFloat | None = Field(
        default=None, validate_default=True, exclude_if=lambda value: value is None
    )
    """The learning rate at the end of the cosine schedule. It is required unless you choose another
    `schedule`. It is the same for all groups of parameters, except that a group which starts below
    it keeps its learning rate."""
    periods: Annotated[list[Period], Field(min_length=1)] | None = None
    """Splits the cosine schedule into periods, each of which restarts it. Their iterations must add
    up to those of the training."""
    warmup: PositiveInt | None = optional()
    """The number of steps at the start in which the learning rate rises linearly to its scheduled
    value."""
    clip_gradients: PositiveFloat | None
    """The maximum norm of the gradient; null for no clipping."""
    ema: Annotated[float, Field(gt=0, lt=1)] | None
    """The decay of an exponential moving average of the weights; null for none. The averaged
    weights are the ones that are validated and saved. If the training is so short that more than
    2 % of the average would be initial weights, the decay starts at 0.1 and rises towards `ema`,
    so that the average spans about the last tenth of the steps."""

    @field_validator("final_rate")
    @classmethod
    def _required_by_the_cosine(cls, value: float | None, info: ValidationInfo) -> float | None:
        is_cosine = "schedule" in info.data and info.data["schedule"] is None
        if value is None and is_cosine:
            raise PydanticKnownError("missing")  # so it is named together with other missing keys
        return value

    def check_periods(self, iterations: int) -> None:
        """Check that the periods of the schedule, if any, add up to `iterations`.

        Raises:
            ValueError: they add up to more or fewer iterations.
        """
        if self.schedule is not None or not self.periods:
            return
        total = sum(period.iterations for period in self.periods)
        if total != iterations:
            raise ValueError(
                f"the periods sum to {total} iterations, but the training has {iterations}"
            )


class Discriminator(Learning):
    """The discriminator of adversarial training.

    Its `network` takes frames (N, 3, H, W) in [0, 1] and returns one logit per frame, patch or
    pixel.
    """

    network: Name
    options: dict[str, Any]


class OwnDiscriminator(Learning, OwnCode):
    """A discriminator of your own: an `nn.Module` that is created as `code(**options)`.

    It takes frames or clips in [0, 1] and returns one logit per clip, frame, patch or pixel.
    """

    takes: Literal["frame", "clip"] | None = optional()
    """`frame`, the default, passes all frames as one batch (N·T, 3, H, W). `clip` passes
    (N, T, 3, H, W), for a discriminator that judges motion."""


class Weighted(Strict):
    """A term of the loss, multiplied by `weight`. With a weight of 0 it has no effect."""

    weight: NonNegativeFloat


class OutputLoss(Weighted):
    """A loss between the ground truth and the restored frames."""

    of: str | None = None
    """The name of another output of the network, to compare in place of the restored frames. If
    that output is smaller, the ground truth is downscaled to it by area averaging."""


class Charbonnier(OutputLoss):
    """Charbonnier loss, a smooth absolute difference, as the mean or the sum over a batch."""

    kind: Literal["charbonnier"]
    reduction: Literal["mean", "sum"]


class L1(OutputLoss):
    """Mean absolute difference."""

    kind: Literal["l1"]


class Mse(OutputLoss):
    """Mean squared difference."""

    kind: Literal["mse"]


class Psnr(OutputLoss):
    """The negative PSNR of each clip in dB.

    Easy and hard clips then count equally, as they do in a table of results.
    """

    kind: Literal["psnr"]


class Huber(OutputLoss):
    """Mean Huber loss: half the squared difference up to `delta`, linear beyond."""

    kind: Literal["huber"]
    delta: PositiveFloat


class Texture(OutputLoss):
    """Mean absolute difference in local contrast: a perceptual loss without pretrained weights."""

    kind: Literal["texture"]


class Fft(OutputLoss):
    """Mean absolute difference of the Fourier coefficients of frames."""

    kind: Literal["fft"]


class FrameDifference(OutputLoss):
    """Mean absolute error of the differences between neighbouring frames.

    With `squared`, it is the mean squared error.
    """

    kind: Literal["frame_difference"]
    squared: bool = False


class Perceptual(OutputLoss):
    """Mean absolute difference of VGG features before their ReLU.

    `layers` maps layers such as `conv3_4` to their weights in the loss.
    """

    kind: Literal["perceptual"]
    weights: Literal["vgg16", "vgg19"]
    layers: Annotated[dict[str, PositiveFloat], Field(min_length=1)]


class Adversarial(Weighted):
    """Adversarial loss: how well the discriminator recognises restored frames."""

    kind: Literal["adversarial"]
    form: Literal["vanilla", "lsgan", "hinge"]
    discriminator: Annotated[
        Annotated[Discriminator, Tag("Discriminator")]
        | Annotated[OwnDiscriminator, Tag("OwnDiscriminator")],
        _by_code("Discriminator", "OwnDiscriminator"),
    ]
    real_first: bool | None = optional()
    """The discriminator sees the real frames before the restored ones, as in BasicSR. The order
    matters if it has spectral or batch normalisation, whose state changes in every pass."""
    relativistic: bool | None = optional()
    """Judge each logit relative to the mean logit of the other side (ESRGAN, ECCVW 2018, Eqs. 1
    and 2). The mean is that of the whole batch, which takes one more forward pass if the batch is
    divided among workers or into micro-batches."""

    @property
    def judges_clips(self) -> bool:
        """Whether the discriminator gets whole clips, instead of single frames."""
        settings = self.discriminator
        return isinstance(settings, OwnDiscriminator) and settings.takes == "clip"


class NetworkLoss(Weighted):
    """A loss that the network computes itself; `of` is its name."""

    kind: Literal["own"]
    of: str


class OwnLoss(OutputLoss, OwnCode):
    """A loss that your own function or class computes, as `code(restored, truth)`.

    It returns a tensor with one number, or with one number per frame or clip. A parameter named `lr`
    gets the LR frames, and one named `step` the number of finished training steps.
    """

    kind: Literal["own"]
    takes: Literal["frame", "clip"] | None = optional()
    """`frame`, the default, passes all frames as one batch (N·T, 3, H, W). `clip` passes
    (N, T, 3, H, W)."""
    reference: bool | None = optional()
    """With `false`, it gets only the restored frames, and no ground truth."""
    better: Literal["higher", "lower"] | None = optional()
    """Set it to `higher` if your code returns a similarity, such as SSIM. The loss is then 1 minus
    that value."""
    output: NonNegativeInt | str | None = optional()
    """If it returns several values: the index or key of the loss, or `sum` to add them up."""
    reduction: Literal["mean", "sum"] | None = optional()
    """Whether it returns the mean or the sum over its batch. This keeps the loss the same on any
    number of workers. By default it is `mean`, unless the `options` have `reduction: sum`."""

    @property
    def takes_truth(self) -> bool:
        """Whether it gets the ground truth, as its second argument."""
        return self.reference is not False

    @property
    def is_summed(self) -> bool:
        """Whether the loss is a sum over the batch."""
        return (self.reduction or self.options.get("reduction")) == "sum"


Loss = Annotated[
    Charbonnier
    | L1
    | Mse
    | Psnr
    | Huber
    | Texture
    | Fft
    | FrameDifference
    | Perceptual
    | Adversarial
    | Annotated[
        Annotated[NetworkLoss, Tag("NetworkLoss")] | Annotated[OwnLoss, Tag("OwnLoss")],
        _by_code("NetworkLoss", "OwnLoss"),
    ],
    Field(discriminator="kind"),
]


class Losses(Strict):
    """The loss of a training: the sum of these terms."""

    losses: Annotated[list[Loss], Field(min_length=1)]
    """The terms of the loss, which are multiplied by their `weight` and summed."""

    @model_validator(mode="after")
    def _one_discriminator(self) -> Losses:
        if sum(isinstance(loss, Adversarial) for loss in self.losses) > 1:
            raise ValueError("there is more than one adversarial loss: keep only one")
        return self

    @model_validator(mode="after")
    def _check_weights(self) -> Losses:
        if not any(loss.weight for loss in self.losses):
            raise ValueError("all `losses` have the weight 0: give one a positive weight")
        return self

    @property
    def adversarial(self) -> Adversarial | None:
        """The adversarial loss, or None."""
        return next((loss for loss in self.losses if isinstance(loss, Adversarial)), None)
