"""Optimisers, learning rates and losses."""

from __future__ import annotations

from typing import Annotated, Any, Literal

from pydantic import Field, PositiveFloat, PositiveInt, model_validator

from pipelines.params.base import Name, Strict, optional

Precision = Literal["float32", "torch_default", "tf32", "bfloat16", "float16"]


class Optimiser(Strict):
    """The optimiser: Adam, AdamW (with decoupled weight decay) or Muon.

    `decay` is the weight decay. For Muon, see `pipelines/training/optimisation/muon.py`.
    """

    kind: Literal["adam", "adamw", "muon"]
    betas: tuple[Annotated[float, Field(ge=0, lt=1)], Annotated[float, Field(ge=0, lt=1)]]
    decay: Annotated[float, Field(ge=0)]


class Period(Strict):
    """One segment of a cosine learning-rate schedule with restarts.

    It lasts `iterations` and starts at `weight` times the learning rate.
    """

    iterations: Annotated[int, Field(gt=0)]
    weight: Annotated[float, Field(gt=0, le=1)]


class Learning(Strict):
    """The optimiser and learning-rate schedule of one network."""

    optimiser: Optimiser
    rate: PositiveFloat
    """The learning rate, which falls to `final_rate` along a cosine."""
    final_rate: Annotated[float, Field(ge=0)]
    periods: Annotated[list[Period], Field(min_length=1)] | None = None
    """The cosine restarts at each. Their iterations must sum to those of the training."""
    warmup: PositiveInt | None = optional()
    """The first iterations, in which a factor on the learning rate rises linearly to 1."""
    clip_gradients: PositiveFloat | None
    """The maximum norm of the gradient; null for no clipping."""
    ema: Annotated[float, Field(gt=0, lt=1)] | None
    """The decay of a moving average of the weights, which is validated and saved; null for none."""

    def check_periods(self, iterations: int) -> None:
        """Check that the periods of the schedule, if any, add up to `iterations`.

        Raises:
            ValueError: they add up to more or fewer iterations.
        """
        if self.periods and sum(period.iterations for period in self.periods) != iterations:
            raise ValueError(
                f"the periods sum to {sum(period.iterations for period in self.periods)} "
                f"iterations, but the training has {iterations}"
            )


class Discriminator(Learning):
    """The discriminator of adversarial training.

    Its `network` takes frames (N, 3, H, W) in [0, 1] and returns one logit per frame, patch or
    pixel.
    """

    network: Name
    options: dict[str, Any]


class Weighted(Strict):
    """A term of the loss, multiplied by `weight`."""

    weight: PositiveFloat


class OutputLoss(Weighted):
    """A loss between the ground truth and the restored frames."""

    of: str | None = None
    """Another output of the network, in place of the restored frames. For a smaller one, the ground
    truth is downscaled by area averaging."""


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
    discriminator: Discriminator


class NetworkLoss(Weighted):
    """A loss that the network computes itself; `of` is its name."""

    kind: Literal["own"]
    of: str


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
    | NetworkLoss,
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

    @property
    def adversarial(self) -> Adversarial | None:
        """The adversarial loss, or None."""
        return next((loss for loss in self.losses if isinstance(loss, Adversarial)), None)
