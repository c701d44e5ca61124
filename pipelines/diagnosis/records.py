"""What a diagnosis holds. The keys are those of its JSON."""

from __future__ import annotations

from typing import NotRequired, TypedDict

from pipelines.diagnosis.estimate import Estimate, Unknown


class Facts(TypedDict):
    """What a file says about itself. A folder of frames has no codec, and none of the optional keys. `size` is [height, width], and
    `bit_rate` in bits per second."""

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
    """`sigma` is in 8-bit levels, and `grey` says whether all channels have the same noise."""

    sigma: Estimate
    kind: str | Unknown
    grey: bool


class Interlacing(TypedDict):
    """`kind` is "progressive", "interlaced" or "telecine", and `share` that of the combed frames."""

    kind: str
    share: float


class Degraded(TypedDict):
    """The estimates from spectra, see `estimator`."""

    blur: dict[str, Estimate | Unknown] | Unknown
    noise: Noise | Unknown
    upscaled: Estimate | Unknown


class Findings(Degraded):
    """All estimates, see `coding`, `halos` and `frames`."""

    crf: Estimate | Unknown
    quantiser: Estimate | Unknown
    halos: float | Unknown
    jpeg: Estimate | Unknown
    interlaced: Interlacing | Unknown
    doubled: list[int] | Unknown
    cuts: list[int]
    letterbox: dict[str, int]
    levels: dict[str, float]
