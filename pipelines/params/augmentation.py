"""The schemas of the augmentations of a training."""

from __future__ import annotations

from typing import Annotated, Literal, Self

from pydantic import BeforeValidator, Field, model_validator

from pipelines.params.base import optional
from pipelines.params.own_code import OwnCode

Flip = Literal["horizontal", "vertical", "transpose"]
ALL_FLIPS: tuple[Flip, ...] = ("horizontal", "vertical", "transpose")


def _as_list(value: object) -> object:
    return [value] if isinstance(value, str) else value


Flips = Annotated[list[Flip], BeforeValidator(_as_list)]
Parts = Annotated[
    list[Literal["lr", "hr", "priors"]], Field(min_length=1), BeforeValidator(_as_list)
]


class Augmentation(OwnCode):
    """A function or class of your own that changes each training sample.

    It gets RGB tensors in [0, 1] on the CPU, and returns tensors of the same shapes. Frames are
    then clamped to [0, 1] and rounded to 8 bits.

    Draw from `random`, `numpy.random` or `torch`, which are seeded for each sample. The code runs
    in separate processes, so slow Python does not hold up a GPU. Validation and test clips are
    never augmented.

    A `frame` or `clip` transform gets LR and HR at the same size, so a shift or a rotation moves
    both by the same distance. It also interpolates both, which blurs them slightly. With
    `when: before`, LR stays an exact degradation of HR.
    """

    takes: Literal["pair", "frame", "clip"] | None = optional()
    """How your code is called. With `pair`, the default, it is called as `code(lr, hr)` with two
    clips (T, 3, H, W), and returns both. With `frame` or `clip`, it gets a single tensor,
    (1, 3, H, W) or (1, T, 3, H, W), like the transforms of kornia and torchvision. It is then
    called for LR and HR separately, with the same random draws."""
    when: Literal["before", "after"] | None = optional()
    """`before` changes the HR frames before the recipe's `degradation` makes LR frames of them. The
    default is `after`."""
    changes: Parts | None = optional()
    """The parts of a sample that it changes; by default `lr` and `hr`. It is required if the
    network has priors. List `priors` if it moves pixels: a `pair` then also gets the priors as
    keywords, and returns them after the two clips."""
    per_frame: bool = False
    """Give each `frame` its own random draws, as noise needs. By default all frames share them."""

    @model_validator(mode="after")
    def _check_combination(self) -> Self:
        if self.per_frame and self.takes != "frame":
            raise ValueError("`per_frame` needs `takes: frame`")
        if self.when == "before" and (self.takes_pair or self.changes):
            raise ValueError(
                "before the degradation there are only HR frames: set `takes` to frame or clip, "
                "and leave `changes` out"
            )
        if not {"lr", "hr"} <= self.parts and (self.takes_pair or "priors" in self.parts):
            raise ValueError("add `lr` and `hr` to `changes`")
        return self

    @property
    def takes_pair(self) -> bool:
        """Whether it gets the LR and the HR clip in one call."""
        return self.takes in (None, "pair")

    @property
    def parts(self) -> set[str]:
        """The parts of a sample that it changes."""
        return set(self.changes or ("lr", "hr"))
