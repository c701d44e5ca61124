"""The steps of recipes. Pixel values are in 8-bit levels, 0 to 255; sizes and sigmas are in pixels.

What a step does is in its module of `pipelines.degradations.steps`.
"""

from __future__ import annotations

from typing import Annotated, Literal, TypeVar

from pydantic import AfterValidator, Field, PositiveFloat, PositiveInt, model_validator

from pipelines.params.base import Strict


class Range(Strict):
    """A number drawn uniformly between `low` and `high` for every clip.

    If `walk` is above 0, the number also changes from frame to frame: by a step drawn uniformly within ±walk, clipped to the range.
    """

    low: float
    high: float
    walk: Annotated[float, Field(ge=0)] = 0.0

    @model_validator(mode="after")
    def _check(self) -> Range:
        if self.low > self.high:
            raise ValueError(f"low is {self.low:g}, which is above high, {self.high:g}")
        return self


Drawn = float | Range
"""A fixed number, or a range from which it is drawn."""


def low(value: Drawn) -> float:
    """The smallest possible value."""
    return value.low if isinstance(value, Range) else value


def high(value: Drawn) -> float:
    """The largest possible value."""
    return value.high if isinstance(value, Range) else value


def _positive(value: Drawn) -> Drawn:
    if low(value) <= 0:
        raise ValueError("it must be above 0")
    return value


def _not_negative(value: Drawn) -> Drawn:
    if low(value) < 0:
        raise ValueError("it must be 0 or above")
    return value


Positive = Annotated[Drawn, AfterValidator(_positive)]
NotNegative = Annotated[Drawn, AfterValidator(_not_negative)]


def _odd(size: int) -> int:
    if size % 2 == 0:
        raise ValueError("it must be odd")
    return size


Odd = Annotated[PositiveInt, AfterValidator(_odd)]
Scale = Annotated[float, Field(ge=1)]
Share = Annotated[float, Field(ge=0, le=1)]
K = TypeVar("K")


def _shares(shares: dict[K, float]) -> dict[K, float]:
    if abs(sum(shares.values()) - 1) > 1e-6:
        raise ValueError(f"the shares must add up to 1, not {sum(shares.values()):g}")
    return shares


# ---------------------------------------------------------------- benchmark degradations


class Bicubic(Strict):
    """Bicubic downsampling with antialiasing, MATLAB's `imresize(…, 1/scale, 'bicubic')`.

    `scale` is one number, or one each for height and width. Only a training that degrades in every step can have a range; it draws
    one scale per step for all clips.
    """

    op: Literal["bicubic"]
    scale: Scale | tuple[Scale, Scale] | Range

    @model_validator(mode="after")
    def _check(self) -> Bicubic:
        if isinstance(self.scale, Range) and (self.scale.low < 1 or self.scale.walk):
            raise ValueError("a range of scales must start at 1 or above and have no walk")
        return self


class Gaussian(Strict):
    """Isotropic Gaussian blur, then decimation: the BD degradation of papers.

    With the `convention` `basicvsr`, an LR pixel is sampled at the centre of its block of HR pixels, with `duf` at the first pixel.
    """

    op: Literal["gaussian"]
    sigma: PositiveFloat
    scale: PositiveInt
    convention: Literal["basicvsr", "duf"]


class Anisotropic(Strict):
    """Anisotropic Gaussian blur, drawn for every clip, then decimation at the centre of each block of HR pixels.

    `sigma_x` and `sigma_y` are the standard deviations along the kernel's axes, which are rotated by `theta` radians. `size` is the side
    length of the kernel.
    """

    op: Literal["anisotropic"]
    sigma_x: Positive
    sigma_y: Positive
    theta: Drawn
    size: PositiveInt
    scale: PositiveInt


class Temporal(Strict):
    """Keep every `factor`-th frame, averaged over a `window` of frames around it; 1 keeps the frame as it is."""

    op: Literal["temporal"]
    factor: PositiveInt
    window: Odd


class X264(Strict):
    """H.264 compression by x264, with either a constant rate factor (`crf`) or a `bit_rate`.

    `bit_rate` is in bits per second. It applies to `fps` frames per second, by default the clip's own frame rate. `gop` is the maximum
    distance between key frames, by default that of x264. `pixel_format` is yuv420p by default.
    """

    op: Literal["x264"]
    crf: Annotated[int, Field(ge=0, le=51)] | None = None
    bit_rate: Positive | None = None
    preset: Literal["ultrafast", "superfast", "veryfast", "faster", "fast", "medium", "slow", "slower", "veryslow"]
    fps: PositiveFloat | None = None
    gop: PositiveInt | None = None
    pixel_format: Literal["yuv420p", "yuv422p", "yuv444p"] | None = None

    @model_validator(mode="after")
    def _check(self) -> X264:
        if (self.crf is None) == (self.bit_rate is None):
            raise ValueError("set either crf or bit_rate")
        return self


class Mpeg4(Strict):
    """MPEG-4 part 2 compression. `bit_rate` and `fps` are those of the step x264."""

    op: Literal["mpeg4"]
    bit_rate: Positive
    fps: PositiveFloat | None = None


# ---------------------------------------------------------------- real-world degradations

Kernel = Literal["iso", "aniso", "generalized_iso", "generalized_aniso", "plateau_iso", "plateau_aniso", "sinc"]
Mode = Literal["area", "bilinear", "bicubic"]


class Sharpen(Strict):
    """Unsharp masking of HR: adds `weight` times the difference from the blurred frame where it exceeds `threshold` levels.

    `radius` is the side length of the blur kernel.
    """

    op: Literal["sharpen"]
    weight: PositiveFloat
    radius: Odd
    threshold: Annotated[float, Field(ge=0)]


class Blur(Strict):
    """Blur by a kernel whose kind is drawn with the probabilities `shares`. Its side length is odd, from `smallest` to `largest`.

    All kinds but `sinc` need `sigma`, for both axes, and `theta`, the rotation in radians. `beta_generalized` and `beta_plateau`
    are the shape parameters of the kinds with these names. `cutoff` is the cutoff frequency of `sinc` in radians per pixel. By default it
    is drawn from pi/3 to pi for side lengths below 13, and from pi/5 to pi for others, and changes by up to `cutoff_walk` per frame.
    """

    op: Literal["blur"]
    shares: Annotated[dict[Kernel, Share], AfterValidator(_shares)]
    smallest: Odd
    largest: Odd
    sigma: Positive | None = None
    theta: Drawn | None = None
    beta_generalized: Positive | None = None
    beta_plateau: Positive | None = None
    cutoff: Positive | None = None
    cutoff_walk: Annotated[float, Field(ge=0)] = 0.0

    @model_validator(mode="after")
    def _check(self) -> Blur:
        if self.smallest > self.largest:
            raise ValueError("smallest must not be above largest")
        if self.cutoff is not None and self.cutoff_walk:
            raise ValueError("cutoff_walk is for the default cutoff: set the walk of cutoff instead")
        for kind, share in self.shares.items():
            needed = [] if kind == "sinc" or not share else ["sigma", "theta"]
            needed += [f"beta_{word}" for word in ("generalized", "plateau") if kind.startswith(word) and share]
            for name in needed:
                if getattr(self, name) is None:
                    raise ValueError(f"kernels of kind {kind} need {name}")
        return self


class Resize(Strict):
    """Resize by a random factor, with an interpolation mode drawn from `modes`.

    `shares` are the probabilities of drawing the factor from 1 to `factor.high` (`up`), from `factor.low` to 1 (`down`), or as 1
    (`keep`). The factor applies to the current size, or with `of` to the HR size divided by that number. `even` rounds the new size up
    to even numbers.
    """

    op: Literal["resize"]
    shares: Annotated[dict[Literal["up", "down", "keep"], Share], AfterValidator(_shares)]
    factor: Range
    modes: Annotated[list[Mode], Field(min_length=1)]
    of: PositiveFloat | None = None
    even: bool = False

    @model_validator(mode="after")
    def _check(self) -> Resize:
        if not 0 < self.factor.low <= 1 <= self.factor.high:
            raise ValueError("factor must have a low above 0 and up to 1, and a high of 1 or above")
        return self


class Fit(Strict):
    """Resize to the size of LR, HR / `scale`, with an interpolation mode drawn from `modes`."""

    op: Literal["fit"]
    scale: Scale
    modes: Annotated[list[Mode], Field(min_length=1)]


class GaussianNoise(Strict):
    """Gaussian noise with a standard deviation of `sigma` levels. `grey` is the probability of equal noise in all channels."""

    op: Literal["gaussian_noise"]
    sigma: NotNegative
    grey: Share


class PoissonNoise(Strict):
    """Poisson (shot) noise, multiplied by `scale`. `grey` is the probability of equal noise in all channels."""

    op: Literal["poisson_noise"]
    scale: NotNegative
    grey: Share


class Jpeg(Strict):
    """JPEG compression with 4:2:0 chroma, at a libjpeg `quality` from 1 to 100."""

    op: Literal["jpeg"]
    quality: Drawn

    @model_validator(mode="after")
    def _check(self) -> Jpeg:
        if low(self.quality) < 1 or high(self.quality) > 100:
            raise ValueError("it must be from 1 to 100")
        return self


class Option(Strict):
    """One option of a choice: steps, and the probability `share` of taking them."""

    share: Share
    steps: list[Step]


class Choice(Strict):
    """One of several lists of steps, drawn for every clip: e.g. a step that is sometimes skipped, one of several codecs, or two
    steps in random order."""

    op: Literal["choice"]
    of: Annotated[list[Option], Field(min_length=1)]

    @model_validator(mode="after")
    def _check(self) -> Choice:
        _shares(dict(enumerate(option.share for option in self.of)))
        return self


Step = Annotated[
    Bicubic
    | Gaussian
    | Anisotropic
    | Temporal
    | X264
    | Mpeg4
    | Sharpen
    | Blur
    | Resize
    | Fit
    | GaussianNoise
    | PoissonNoise
    | Jpeg
    | Choice,
    Field(discriminator="op"),
]
Recipe = Annotated[list[Step], Field(min_length=1)]
Option.model_rebuild()
Choice.model_rebuild()
