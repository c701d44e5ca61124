"""Cascade of frame interpolation and upscaling, in either order.

It is the baseline for joint space-time methods (Gupta et al., "Ada-VSR", ACM MM 2021, the two-stage
rows of Table 2).
"""

from __future__ import annotations

from collections.abc import Mapping

import torch
from torch import Tensor

from models.bicubic import Bicubic
from models.common.frozen import Frozen
from models.common.interpolation import interpolate_along_flow, interpolate_frames
from models.common.padded_priors import window_of
from models.common.priors import FLOW_CHANNELS, check_prior
from models.common.registry import Network, Options, create, exists, register, unknown_name
from models.common.resampled_priors import at_double_rate, upscaled

INTERPOLATIONS = {"linear": 1, "cubic": 2, "flow": 1}
"""Number of future frames that an interpolated frame depends on, by method."""

ORDERS = ("interpolate_first", "upscale_first")


@register("cascade")
class Cascade(Network):
    """Doubles the frame rate and restores every frame, in two separate steps.

    It takes the priors of both steps. They describe the given LR frames, so those of the second
    step are derived from them, see `models.common.resampled_priors`.

    Args:
        interpolate: temporal interpolation: "linear", "cubic", "flow" for motion compensation with
            the prior `flow`, or the name of a network with `time_scale` 2 and `scale` 1.
        network: the network that restores the frames. The default is bicubic upsampling.
        options: options of that network; None for its defaults.
        order: "interpolate_first", or "upscale_first" to interpolate between the restored frames,
            which are clamped to [0, 1] for that.
        interpolator_options: options of the network `interpolate`; None for its defaults.

    Raises:
        ValueError: an option has an invalid value.
    """

    time_scale = 2
    min_frames = 2
    added_options = {"order": "interpolate_first", "interpolator_options": None}

    def __init__(
        self,
        interpolate: str = "linear",
        network: str = "bicubic",
        options: Options | None = None,
        order: str = "interpolate_first",
        interpolator_options: Options | None = None,
    ) -> None:
        super().__init__()
        if order not in ORDERS:
            raise ValueError(unknown_name("value of order of cascade", str(order), ORDERS))
        self.interpolate = interpolate
        self.order = order
        self.restorer = _create_restorer(network, options)
        self.interpolator = _create_interpolator(interpolate, interpolator_options)
        steps = self.interpolator, self.restorer
        self.priors = tuple(dict.fromkeys(name for step in steps for name in step.priors))
        self.prior_shapes = {**self.interpolator.prior_shapes, **self.restorer.prior_shapes}
        self.frozen = dict(self.restorer.frozen)
        self.scale = self.restorer.scale
        for_restorer = self.restorer.window or self.restorer.min_frames
        if order == "interpolate_first":
            for_restorer = for_restorer // 2 + 1  # T frames become 2T - 1
        self.min_frames = max(2, self.interpolator.min_frames, for_restorer)
        if self.restorer.lookahead == 0 and self.interpolator.lookahead is not None:
            self.lookahead = max(1, self.interpolator.lookahead)

    def attach(self, parts: Mapping[str, Frozen]) -> None:
        """See `Network`. The frozen parts are those of the network that restores."""
        self.restorer.attach(parts)

    def forward(self, clip: Tensor, *, flow: Tensor | None = None, **priors: Tensor) -> Tensor:
        """Restore a clip of at least `min_frames` frames, at twice its frame rate.

        Takes (N, T, 3, h, w) RGB in [0, 1], and returns (N, 2T - 1, 3, sh, sw), not clamped. `flow`
        and the other priors are those of the given frames, see `models.common.priors`.

        Raises:
            ValueError: the clip is too short, or a prior is missing or does not match it.
            TypeError: a keyword is not one of `priors`.
        """
        if unknown := sorted(priors.keys() - set(self.priors)):
            raise TypeError(f"cascade takes no keyword {unknown[0]!r}.")
        self.check_length(clip)
        if "flow" in self.priors and "flow" not in self.prior_shapes:
            flow = check_prior("cascade", "flow", clip, flow, FLOW_CHANNELS)
        if flow is not None:
            priors["flow"] = flow
        for name in self.priors:
            if name not in priors:
                raise ValueError(f"cascade needs the prior {name!r}: pass it by keyword.")
        of_interpolator = {name: priors[name] for name in self.interpolator.priors}
        of_restorer = {name: priors[name] for name in self.restorer.priors}
        if self.order == "interpolate_first":
            doubled = self.interpolator(clip, **of_interpolator)
            of_doubled = {name: at_double_rate(name, prior) for name, prior in of_restorer.items()}
            return self._restore_every_frame(doubled, of_doubled)
        restored = self._restore_every_frame(clip, of_restorer).clamp(0, 1)
        of_restored = {}
        for name, prior in of_interpolator.items():
            stride = self.interpolator.prior_stride(name)
            height, width = (-(-side // stride) for side in restored.shape[-2:])
            of_restored[name] = upscaled(name, prior, (height, width))
        interpolated: Tensor = self.interpolator(restored, **of_restored)
        return interpolated

    def _restore_every_frame(self, clip: Tensor, priors: Mapping[str, Tensor]) -> Tensor:
        """Restore (N, T, 3, h, w) to (N, T, 3, sh, sw) with the inner network.

        A network that restores the centre of a window runs once for each frame, on the same windows
        as outside a cascade.
        """
        if self.restorer.window is None:
            restored: Tensor = self.restorer(clip, **priors)
            return restored
        frames = []
        for centre in range(clip.shape[1]):
            window, of_window = window_of(clip, priors, centre, self.restorer.window)
            frames.append(self.restorer(window, **of_window))
        return torch.stack(frames, dim=1)


class FixedInterpolation(Network):
    """Doubles the frame rate by one of `INTERPOLATIONS`, which have no parameters."""

    time_scale = 2
    min_frames = 2

    def __init__(self, kind: str) -> None:
        super().__init__()
        self.kind = kind
        self.priors = ("flow",) if kind == "flow" else ()
        self.lookahead = INTERPOLATIONS[kind]

    def forward(self, clip: Tensor, *, flow: Tensor | None = None) -> Tensor:
        """(N, T, 3, H, W) to (N, 2T - 1, 3, H, W)."""
        if self.kind != "flow":
            return interpolate_frames(clip, self.kind)
        return interpolate_along_flow(
            clip, check_prior("cascade", "flow", clip, flow, FLOW_CHANNELS)
        )


def _create_restorer(name: str, options: Options | None) -> Network:
    restorer = Bicubic() if name == "bicubic" and not options else create(name, **(options or {}))
    if restorer.time_scale > 1 or not restorer.restores:
        raise ValueError(
            f"option 'network' of cascade is {name!r}: give one that restores frames and keeps the frame rate."
        )
    return restorer


def _create_interpolator(name: str, options: Options | None) -> Network:
    if name in INTERPOLATIONS:
        if options:
            raise ValueError(
                f"the interpolation {name!r} of cascade has no options: remove 'interpolator_options'."
            )
        return FixedInterpolation(name)
    if not exists(name):
        raise ValueError(
            unknown_name("value of interpolate of cascade", str(name), [*INTERPOLATIONS, "ada_tsr"])
        )
    interpolator = create(name, **(options or {}))
    if interpolator.time_scale != 2 or interpolator.scale != 1 or interpolator.window:
        raise ValueError(
            f"option 'interpolate' of cascade is {name!r}: give a network that doubles the frame "
            "rate of a clip and keeps its size, with `time_scale = 2` and `scale = 1`."
        )
    return interpolator
