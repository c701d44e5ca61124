"""Cascade of frame interpolation without learning and any network that restores all frames: the
baseline for joint space-time methods.
"""

from __future__ import annotations

from torch import Tensor

from models.bicubic import Bicubic
from models.common.interpolation import interpolate_along_flow, interpolate_frames
from models.common.priors import FLOW_CHANNELS, check_prior
from models.common.registry import Network, Options, create, register, unknown_name

INTERPOLATIONS = {"linear": 1, "cubic": 2, "flow": 1}
"""Number of future frames that an interpolated frame depends on, by method."""


@register("cascade")
class Cascade(Network):
    """Doubles the frame rate, then restores every frame with another network.

    Args:
        interpolate: temporal interpolation: "linear", "cubic", or "flow" for motion compensation
            with the prior `flow`.
        network: the network that restores the frames; it must not need priors. The default is
            bicubic upsampling.
        options: options of that network; None for its defaults.

    Raises:
        ValueError: an option has an invalid value.
    """

    time_scale = 2
    min_frames = 2

    def __init__(
        self, interpolate: str = "linear", network: str = "bicubic", options: Options | None = None
    ) -> None:
        super().__init__()
        if interpolate not in INTERPOLATIONS:
            raise ValueError(
                unknown_name("value of interpolate of cascade", str(interpolate), INTERPOLATIONS)
            )
        self.restorer = (
            Bicubic()
            if network == "bicubic" and not options
            else create(network, **(options or {}))
        )
        if (
            self.restorer.priors
            or self.restorer.window
            or self.restorer.time_scale > 1
            or not self.restorer.restores
        ):
            raise ValueError(
                f"option 'network' of cascade is {network!r}: give one that restores every frame of a clip without priors."
            )
        self.interpolate = interpolate
        self.priors = ("flow",) if interpolate == "flow" else ()
        self.scale = self.restorer.scale
        self.lookahead = INTERPOLATIONS[interpolate] if self.restorer.lookahead == 0 else None

    def forward(self, clip: Tensor, *, flow: Tensor | None = None) -> Tensor:
        """Restore a clip: (N, T, 3, h, w) RGB in [0, 1], with T at least 2, to (N, 2T - 1, 3, sh,
        sw), not clamped. `flow` is the prior, see `models.common.priors`.

        Raises:
            ValueError: the clip has a single frame, or the flow is missing or does not match it.
        """
        self.check_length(clip)
        if self.interpolate == "flow":
            doubled = interpolate_along_flow(
                clip, check_prior("cascade", "flow", clip, flow, FLOW_CHANNELS)
            )
        else:
            doubled = interpolate_frames(clip, self.interpolate)
        restored: Tensor = self.restorer(doubled)
        return restored
