"""Size limits for inputs and outputs, checked from headers before memory or time is spent."""

from __future__ import annotations

from pipelines.support import settings


def check_frame(size: tuple[int, int], name: object) -> None:
    """Check the (height, width) that the header of the image, video or stream `name` states.

    Raises:
        VSRError: a frame would have more pixels than `settings.MAX_PIXELS` allows.
    """
    settings.MAX_PIXELS.check(size[0] * size[1], f"{name} is {size[1]}x{size[0]}")
