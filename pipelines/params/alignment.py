"""The keys by which an entry says how frames that were made elsewhere match the ground truth."""

from __future__ import annotations

from typing import Literal

from pipelines.params.base import Strict, optional


class Offset(Strict):
    """A clip shows everything `frames` later, `down` pixels lower and `right` pixels further right
    than its ground truth. Pixels are those of the ground truth, and amounts may be negative."""

    frames: int | None = None
    down: int | None = None
    right: int | None = None


class Aligned(Strict):
    """Clips that another tool made, or that came with a corpus (docs/external.md).

    They must have the length and shape of the ground truth, unless `frames` says that they begin
    with the `first` frame or lie in the `middle`, and `size` that they share its `centre` or its
    `top_left` corner, or are to be `resized`. `offset` is counted from there, and `offsets` replaces
    it for single clips. `matrix` and `range` apply to videos without such tags.
    """

    frames: Literal["first", "middle"] | None = optional()
    size: Literal["centre", "top_left", "resized"] | None = optional()
    offset: Offset | None = optional()
    offsets: dict[str, Offset] | None = optional()
    matrix: Literal["bt601", "bt709", "bt2020"] | None = optional()
    range: Literal["limited", "full"] | None = optional()

    def offset_of(self, clip: str) -> tuple[int, int, int]:
        """The stated offset of a clip: frames, pixels down and pixels right."""
        offset = (self.offsets or {}).get(clip) or self.offset or Offset()
        return offset.frames or 0, offset.down or 0, offset.right or 0
