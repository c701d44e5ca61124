"""Side information: arrays such as depth that come with a corpus's frames, and the prior of them."""

from __future__ import annotations

import re
from pathlib import PurePosixPath
from typing import Annotated, Literal, Self

from pydantic import AfterValidator, FiniteFloat, PositiveInt, model_validator

from pipelines.params.base import Name, Strict, optional

SUFFIXES = (".png", ".npy", ".flo")

OF_TWO_DIRECTIONS = {
    "flow": ("flow_forward", "flow_backward"),
    "occlusion": ("occlusion_forward", "occlusion_backward"),
}
"""The kinds of priors that consist of two sides, with the names of these."""

VECTORS = ("flow_forward", "flow_backward", "motion")
"""The sides whose values are displacements in pixels."""

KINDS = ("masks", "flow", "occlusion", "motion", "depth", "normals", "albedo")
"""The kinds of `priors.kinds.KINDS` that a corpus can supply. That module imports torch."""


def _check_side_name(name: str) -> str:
    if name in OF_TWO_DIRECTIONS:
        forward, backward = OF_TWO_DIRECTIONS[name]
        raise ValueError(f"{name} has two directions: name them {forward} and {backward}")
    return name


SideName = Annotated[Name, AfterValidator(_check_side_name)]


def _check_patterns(patterns: dict[str, str]) -> dict[str, str]:
    for name, pattern in patterns.items():
        _check_pattern(name, pattern)
    return patterns


def _check_pattern(name: str, pattern: str) -> None:
    path = PurePosixPath(pattern)
    if path.is_absolute() or pattern.startswith("~") or ".." in path.parts:
        raise ValueError(f"{pattern} lies outside `source`: move the files there, or link to them")
    if path.suffix.lower() not in SUFFIXES:
        raise ValueError(
            f"{pattern} does not end in {', '.join(SUFFIXES)}: convert the files, or read them "
            "with a corpus of `kind: own`"
        )
    if path.suffix.lower() == ".flo" and name not in VECTORS:
        raise ValueError(
            f"{pattern} holds vectors, which must turn with their frames: rename {name} to one of "
            f"{', '.join(VECTORS)}"
        )
    if name == "masks" and path.stem == "*" and "{frame}" in path.parent.name:
        path = path.parent  # a folder with one image per mask
    rest = f"{path.parent}/{path.name.replace('{frame}', '', 1)}".replace("{clip}", "")
    if re.search(r"[{}*]", rest):
        raise ValueError(
            f"{pattern} is not understood: write `{{clip}}` anywhere, and `{{frame}}` at most once "
            "and in the file's name, as in depth/{clip}/{frame}.png"
        )


SidePatterns = Annotated[dict[SideName, str], AfterValidator(_check_patterns)]


class GivenPrior(Strict):
    """A prior that is not computed, but comes with the corpus as its `side` information.

    Arrays of another size than the LR frames are resized to them.

    The name under `side` says how the files are read:

    - `depth` is one channel, as it is.
    - `flow` and `motion` are (dx, dy) in the file's own pixels, with y down. They are scaled when
      they are resized, and turn with each flip. They do not exist under a degradation that drops
      frames.
    - `occlusion` is true above half of a frame's highest value.
    - `masks` are up to 64 masks, or one image with a label or colour for each. 0 is the background.
    - `normals` have x right, y down and z forward, and an image's range stands for −1 to 1.
    - `albedo` has three channels, and an image's range stands for 0 to 1.
    - Any other name is read as it is, and the network states its shape, as in
      `priors: {events: {channels: 5}}`.
    """

    backend: Literal["given"]
    side: Name
    """The name of the side information in the corpus, and the keyword under which the network gets
    it. `flow` takes both `flow_forward` and `flow_backward`, and `occlusion` likewise."""
    factor: FiniteFloat | list[FiniteFloat] | None = optional()
    """Multiplies the values, such as `0.001` for depth in millimetres. A list has one factor for
    each channel, such as `[1, -1]` for vectors whose y points up."""
    invalid: FiniteFloat | None = optional()
    """A value that the files hold where nothing was measured, often 0. It is treated like NaN."""
    fill: FiniteFloat | None = optional()
    """What the network gets in place of NaN and infinity. Without this key, they are an error."""
    resize: Literal["area", "nearest"] | None = optional()
    """How arrays are resized. `area`, the default, averages the valid values within each LR pixel.
    `nearest` takes the value at its centre, which suits labels."""
    stride: PositiveInt | None = optional()
    """For arrays that are smaller than the LR frames: the side of the square of LR pixels that one
    value describes. Such arrays are never resized."""
    axes: Literal["HWC", "CHW"] | None = optional()
    """Whether the channels come last or first. It is needed only if the shape fits both ways."""

    @model_validator(mode="after")
    def _check(self) -> Self:
        for kind, sides in OF_TWO_DIRECTIONS.items():
            if self.side in sides:
                raise ValueError(f"networks take both directions together: write `side: {kind}`")
        if self.stride and self.side in KINDS:
            raise ValueError(f"networks take {self.side} at the size of LR: remove `stride`")
        if self.side in ("masks", "occlusion"):
            for key in "factor", "invalid", "fill":
                if getattr(self, key) is not None:
                    raise ValueError(f"{self.side} can only be true or false: remove `{key}`")
        return self

    @property
    def sides(self) -> tuple[str, ...]:
        """The names of the side information that a corpus must have for this prior."""
        return OF_TWO_DIRECTIONS.get(self.side, (self.side,))

    @property
    def keywords(self) -> set[str]:
        """The keywords of a network that this prior fills."""
        if self.side in ("depth", "albedo"):
            return {self.side, f"normalised_{self.side}"}
        return {self.side}

    @property
    def relates_frames(self) -> bool:
        """Whether its values refer to the next or the previous frame."""
        return self.side in ("flow", "occlusion", "motion")
