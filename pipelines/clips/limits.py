"""Limits of what is read and written. They are checked from headers, before any memory or time is spent."""

from __future__ import annotations

import os
from dataclasses import dataclass

from pipelines.support.errors import VSRError


@dataclass(frozen=True)
class Limit:
    """The most of something, in `unit`; the environment variable `variable` replaces `default`."""

    variable: str
    default: int
    unit: str

    @property
    def most(self) -> int:
        """The limit that is in force.

        Raises:
            VSRError: the variable is not a positive whole number.
        """
        text = os.environ.get(self.variable, "").strip()
        if text and not (text.isdecimal() and int(text)):
            raise VSRError(
                f"{self.variable} is {text!r}: set it to a number of {self.unit}, such as {2 * self.default}."
            )
        return int(text) if text else self.default

    def check(self, amount: int, what: str) -> None:
        """Check an amount; `what` begins the sentence of the error.

        Raises:
            VSRError: it is above the limit.
        """
        if amount > self.most:
            raise VSRError(
                f"{what}, above the limit of {self.most:,} {self.unit}: if that is intended, raise {self.variable}."
            )


PIXELS = Limit("VSR_MAX_PIXELS", 2**27, "pixels")
"""Of a frame that is read: 16384x8192."""

OUTPUT_PIXELS = Limit("VSR_MAX_OUTPUT_PIXELS", 2**29, "pixels")
"""Of a restored frame: 8K upscaled four times fits."""

DEPTH = Limit("VSR_MAX_DEPTH", 32, "levels")
"""Of folders below the one that is searched for clips."""

LIST_BYTES = Limit("VSR_MAX_LIST_BYTES", 2**25, "bytes")
"""Of a file that lists clips; the longest list of Vimeo-90K has 2 MB."""


def check_frame(size: tuple[int, int], name: object) -> None:
    """Check the (height, width) that the header of an image, video or stream states.

    Raises:
        VSRError: it is above `PIXELS`.
    """
    PIXELS.check(size[0] * size[1], f"{name} is {size[1]}x{size[0]}")
