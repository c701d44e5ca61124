"""The schemas of `tests`, and of the `suites` that show their results as tables."""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import (
    Field,
    PositiveFloat,
    PositiveInt,
    model_validator,
)

from pipelines.params.base import (
    Choices,
    Name,
    Names,
    Split,
    Strict,
    Term,
    optional,
)
from pipelines.params.protocols import Protocols

Sparsity = PositiveInt | Literal["middle"]
"""The frames that a slow metric scores: every n-th, or only the middle one of each clip."""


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
