"""The options of `vsr restore` as dataclasses. This module has no slow imports."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from pipelines.support.arguments import convert_fields
from pipelines.support.errors import VSRError, unknown


@dataclass(frozen=True, kw_only=True)
class Options:
    """How to restore a clip. Each field is the option of `vsr restore` with that name.

    Raises:
        VSRError: the options contradict each other, or `strength` or `cuts` is invalid.
    """

    scale: float | None = None
    size: str | None = None
    height: int | None = None
    width: int | None = None
    prior: str | None = None
    adapt: int | None = None
    protocol: str | None = None
    window: int | None = None
    overlap: int | None = None
    tile: int | None = None
    tile_overlap: int = 16
    cuts: str = "auto"
    strength: float | None = None

    def __post_init__(self) -> None:
        if isinstance(self.scale, float) and not math.isfinite(self.scale):
            raise VSRError(f"--scale is {self.scale}: choose a finite number above 0.")
        convert_fields(self)
        splitting = (self.window, self.overlap, self.tile)
        if self.protocol is not None and splitting != (None, None, None):
            raise VSRError(
                "--protocol restores whole clips and frames: leave --window, --overlap and --tile "
                "out."
            )
        if self.strength is not None and not 0 <= self.strength <= 1:
            raise VSRError(
                f"--strength is {self.strength:g}: give a number from 0, a plain resize, to 1."
            )
        if self.cuts not in ("auto", "off"):
            raise unknown("--cuts", self.cuts, ("auto", "off"))


@dataclass(frozen=True, kw_only=True)
class FileOptions(Options):
    """`Options` plus the options of `vsr restore` for reading and writing files.

    `start` is --from, `end` is --to, and `levels` is --range.
    """

    raw: str | None = None
    matrix: str | None = None
    levels: str | None = None
    alpha: bool | None = None
    exclude: Sequence[str] | None = None
    start: str | None = None
    end: str | None = None
    deinterlace: bool | None = None
    fields: str | None = None
    trust_motion: bool = False
    codec: str | None = None
    crf: int | None = None
    fps: str | None = None
    no_sound: bool = False
    report: Path | None = None

    @property
    def field_order(self) -> str | None:
        """How to deinterlace, as one of `edits.FIELDS`; None to leave the frames as they are.

        A paper's protocol restores exactly the frames that it is given.
        """
        detects = self.protocol is None if self.deinterlace is None else self.deinterlace
        return self.fields or ("auto" if detects else None)
