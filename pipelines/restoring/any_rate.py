"""Says how a network is tested on LR clips whose frame rate does not fit it.

That happens only in a suite with `any_rate: true`. `interpolation.py` makes the missing frames.
"""

from __future__ import annotations

import math
from dataclasses import dataclass

INTERPOLATED = "follows the shared interpolator"
"""The beginning of the note on a result whose LR frames were interpolated first."""


@dataclass(frozen=True)
class RateChange:
    """What happens before and after a network, so that it restores every HR frame once.

    Attributes:
        raised: the factor by which interpolation raises the LR clip's frame rate first.
        kept: one in this many restored frames is kept, beginning with the first.
    """

    raised: int = 1
    kept: int = 1

    @staticmethod
    def between(time_factor: int, time_scale: int) -> RateChange:
        """Fit a network with this `time_scale` to LR clips with one of `time_factor` HR frames."""
        common = math.lcm(time_factor, time_scale)
        return RateChange(raised=common // time_scale, kept=common // time_factor)

    @property
    def notes(self) -> list[str]:
        """The notes for a result; none if the frame rate fits."""
        notes = []
        if self.raised > 1:
            notes.append(
                f"{INTERPOLATED}, which first raises the frame rate of the LR "
                f"clips {self.raised} times along DIS's flow"
            )
        if self.kept > 1:
            notes.append(
                f"raises the frame rate above that of HR, so only one of {self.kept} restored "
                "frames is scored, beginning with the first given frame"
            )
        return notes
