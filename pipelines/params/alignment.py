"""The params.yaml keys that align externally produced frames with the ground truth."""

from __future__ import annotations

from typing import Literal

from pipelines.params.base import Strict, optional


class Offset(Strict):
    """The shift of a clip in time and space, relative to its ground truth.

    The content appears `frames` later, `down` pixels lower and `right` pixels further right. Pixels
    are those of the ground truth, and amounts may be negative.
    """

    frames: int | None = None
    down: int | None = None
    right: int | None = None


class Aligned(Strict):
    """How clips from another tool, or supplied with a corpus, align with the ground truth."""

    frames: Literal["first", "middle"] | None = optional()
    """Allows another length: the clips begin with the ground truth, or lie in its middle."""
    size: Literal["centre", "top_left", "resized"] | None = optional()
    """Allows another size: the clips share this point with the ground truth, or are resized."""
    offset: Offset | None = optional()
    """Counted from where `frames` and `size` put the clips."""
    offsets: dict[str, Offset] | None = optional()
    """Overrides `offset` for single clips."""
    matrix: Literal["bt601", "bt709", "bt2020"] | None = optional()
    """For videos without such a tag, as is `range`."""
    range: Literal["limited", "full"] | None = optional()

    def offset_of(self, clip: str) -> tuple[int, int, int]:
        """Return the configured offset of a clip as (frames, pixels down, pixels right)."""
        offset = (self.offsets or {}).get(clip) or self.offset or Offset()
        return offset.frames or 0, offset.down or 0, offset.right or 0
