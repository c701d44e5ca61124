"""The record types of a diagnosis. Their keys are those of its JSON."""

from __future__ import annotations

from typing import NotRequired, TypedDict

from pipelines.degradations.estimation.estimate import Estimate, Unknown


class Facts(TypedDict):
    """The metadata of a clip.

    A folder of frames has no codec and none of the optional keys. `size` is [height, width], and
    `bit_rate` is in bits per second.
    """

    container: NotRequired[str]
    codec: str | None
    bit_rate: NotRequired[float]
    fps: float | None
    variable_rate: bool
    frames: int
    size: list[int]
    pixel_aspect: NotRequired[str]
    pixels: NotRequired[str]
    bits: NotRequired[int]
    colour: NotRequired[dict[str, str | None]]
    encoder: NotRequired[str | None]
    gop: NotRequired[object]


class Noise(TypedDict):
    """The estimated noise of a clip.

    `sigma` is its standard deviation in 8-bit levels, `kind` is "gaussian" or "shot", and `grey`
    says whether all channels have the same noise.
    """

    sigma: Estimate
    kind: str | Unknown
    grey: bool


class Interlacing(TypedDict):
    """The result of the test for interlacing.

    `kind` is "progressive", "interlaced" or "telecine"; `share` is the fraction of combed frames.
    """

    kind: str
    share: float


class Degraded(TypedDict):
    """The blur, noise and upscaling factor that `estimator` derives from a clip's spectra."""

    blur: dict[str, Estimate | Unknown] | Unknown
    noise: Noise | Unknown
    upscaled: Estimate | Unknown


class Findings(Degraded):
    """All estimates for a clip: `Degraded` plus those of `codec_estimate`, `halos` and `frames`."""

    crf: Estimate | Unknown
    quantiser: Estimate | Unknown
    halos: float | Unknown
    jpeg: Estimate | Unknown
    interlaced: Interlacing | Unknown
    doubled: list[int] | Unknown
    cuts: list[int]
    letterbox: dict[str, int]
    levels: dict[str, float]
