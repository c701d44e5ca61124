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
    """Accept clips with another number of frames than the ground truth. With `first`, both begin
    with the same frame. With `middle`, the shorter one lies in the middle of the longer."""
    size: Literal["centre", "top_left", "resized"] | None = optional()
    """Accept frames of another size than expected. With `centre` or `top_left`, they are aligned
    with the ground truth at that point. With `resized`, another tool's frames are resized to it."""
    offset: Offset | None = optional()
    """A shift of all clips in time or space. It is added to the alignment that `frames` and `size`
    give."""
    offsets: dict[str, Offset] | None = optional()
    """Shifts of single clips, by the clip's name. Each replaces `offset` for its clip."""
    matrix: Literal["bt601", "bt709", "bt2020"] | None = optional()
    """The colour matrix of videos whose files do not state one."""
    range: Literal["limited", "full"] | None = optional()
    """The range of pixel values of videos whose files do not state one."""

    def offset_of(self, clip: str) -> tuple[int, int, int]:
        """Return the configured offset of a clip as (frames, pixels down, pixels right)."""
        offset = (self.offsets or {}).get(clip) or self.offset or Offset()
        return offset.frames or 0, offset.down or 0, offset.right or 0
