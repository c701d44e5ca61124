"""The backbone of Lite, this project's own small video network.

It carries an estimate of the luma at four times the resolution through the clip, backwards and then
forwards. In each frame the estimate is warped at that resolution, which keeps the sub-pixel detail
that warping LR features would blur. A small trunk compares it with the LR frame, and decides for
every pixel how much of it to keep and what to add.

Sources: Sajjadi et al., "Frame-Recurrent Video Super-Resolution", CVPR 2018, for warping the HR
estimate; Irani and Peleg, "Improving Resolution by Image Registration", CVGIP 1991, for the
back-projection error; Chan et al., "BasicVSR", CVPR 2021, Sec. 4, for coupled propagation.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import starmap
from typing import NamedTuple

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models.backbones.recurrent import RecurrentFeatures
from models.common.blocks import (
    BATCH_PIXELS,
    LEAK,
    LeakyConv2d,
    check_scale,
    concatenate,
    residual_blocks,
    to_luma,
)
from models.common.box import box_filter
from models.common.registry import Network, check_positive
from models.common.resize import imresize, weight_matrix
from models.common.warp import flow_warp, invert
from models.native import phases
from models.native.recycling import recycling

FINE = 4
"""The ratio of the HR estimate's resolution to the LR resolution, at every output scale."""
PHASES = FINE**2
"""Channels of the estimate on the LR grid: the pixels of each square of `FINE`, row by row."""
MEMORY = 16
"""Channels of the features that are propagated beside the estimate."""
GAIN = 8.0
"""Factor on luma inside the network, which brings its fine detail to the magnitude of the features.
"""
TRAINED_FRAMES = 8
"""Length of the clips that the shipped weights were trained on."""
AT_REST, LEAK_AT_REST = 0.1, 0.25
"""A pixel whose flow is below `AT_REST` LR pixels loses `LEAK_AT_REST` of its state per frame.

This begins after `TRAINED_FRAMES`. Otherwise small errors would add up over a long static shot.
Moving pixels need no leak, because warping smooths their state.
"""

WINDOW = 7
"""Side in LR pixels of the window in which `SteadyPropagation` compares frames."""
REHEARSED, REHEARSAL = 0.3, 56
"""Share of the training steps that have a `rehearsal`, and its greatest length in frames."""

Carried = tuple[Tensor, Tensor]
"""The recurrent state: the estimate (N, `PHASES`, h, w) and the memory (N, `MEMORY`, h, w)."""
Refine = Callable[[nn.Module, int, Tensor], Tensor]
"""A function that runs a trunk's residual blocks on frame t, and may add layers around them."""


class Frame(NamedTuple):
    """The inputs that both directions take from one LR frame, (N, C, h, w) each."""

    centred: Tensor
    """The frame as RGB in [-1, 1]."""
    luma: Tensor
    """The frame's luma, times `GAIN`."""
    base: Tensor
    """The bicubic upscaling of `luma`, packed into `PHASES` channels."""

    @staticmethod
    def of(rgb: Tensor) -> Frame:
        """Prepare frames (N, 3, h, w) in [0, 1]."""
        luma = to_luma(rgb, GAIN)
        return Frame(2 * rgb - 1, luma, pack(imresize(luma.float(), FINE)))


class Inputs(NamedTuple):
    """The inputs of one propagation step in one direction."""

    frame: Frame
    flow: Tensor | None
    """(N, 2, h, w), which aligns the state of the previous step; None without such a step."""
    context: tuple[Tensor, ...] = ()
    """The results of the other direction, (N, C, h, w) each."""
    body: Callable[[Tensor], Tensor] | None = None
    """A function to run instead of the residual blocks."""


class Step(NamedTuple):
    """The results of one propagation step in one direction."""

    frame: Frame
    features: Tensor
    """(N, channels, h, w)."""
    detail: Tensor
    """The HR estimate minus the bicubic upscaling, times `GAIN`: (N, `PHASES`, h, w)."""
    state: Carried


class Propagation(nn.Module):
    """Propagates an HR estimate and a memory through a clip, in one direction of `Lite`.

    Args:
        context: channels that each frame receives from the other direction.
        channels, blocks: width and number of the residual blocks.
    """

    def __init__(self, context: int, channels: int, blocks: int) -> None:
        super().__init__()
        self.first = LeakyConv2d(3 + 1 + PHASES + MEMORY + context, channels)
        self.body = residual_blocks(channels, blocks)
        self.update = nn.Conv2d(channels, 2 * PHASES + MEMORY, 3, padding=1)
        self.downscale = nn.Conv2d(PHASES, 1, 3, padding=1, bias=False).requires_grad_(False)
        with torch.no_grad():
            nn.init.kaiming_normal_(self.first.weight, a=LEAK)
            self.update.weight.mul_(0.3)
            taps = torch.from_numpy(weight_matrix(5 * FINE, 1 / FINE)[2, FINE:-FINE]).view(3, FINE)
            self.downscale.weight.copy_(
                torch.einsum("ya,xb->abyx", taps, taps).reshape(1, PHASES, 3, 3) / taps.sum() ** 2
            )

    def run(self, inputs: Iterable[Inputs], state: Carried | None = None) -> Iterator[Step]:
        """Propagate a state through frames, which come in the order of this direction."""
        for age, each in enumerate(inputs):
            step = self.step(each, state, age)
            yield step
            state = step.state

    def step(self, inputs: Inputs, state: Carried | None, age: int = 0) -> Step:
        """Align the state with a frame and correct it; `age` is the number of earlier steps."""
        frame, flow, context, body = inputs
        if state is None or flow is None:
            return Step(frame, *self.correct(frame, None, context, body))
        estimate, memory = align(state, flow)
        carried, error = self.compare(frame, estimate, self.coverage(frame.luma))
        carried, memory = self.damp((carried, memory), flow, age)
        return Step(frame, *self.correct(frame, (error, carried, memory), context, body))

    def rehearsed(self, inputs: Iterable[Inputs]) -> tuple[Iterable[Inputs], Carried | None]:
        """Return the inputs and the initial state with which `run` processes a clip.

        The state is None here. In training, a subclass may build one by a `rehearsal`.
        """
        return inputs, None

    def coverage(self, like: Tensor) -> Tensor:
        """Return the share (1, 1, h, w) of the downscaling kernel that lies inside the frame.

        `like` is (..., h, w). The share keeps taps beyond the border from adding to the
        back-projection error.
        """
        return self.downscale(like.new_ones(1, PHASES, *like.shape[-2:]))

    def compare(self, frame: Frame, warped: Tensor, coverage: Tensor) -> tuple[Tensor, Tensor]:
        """Compare an aligned HR estimate with the LR frame.

        Returns the estimate minus the frame's bicubic upscaling, (N, `PHASES`, h, w), and the
        back-projection error, (N, 1, h, w).
        """
        return warped - frame.base, 2 * (frame.luma * coverage - self.downscale(warped))

    def damp(self, state: Carried, flow: Tensor, age: int) -> Carried:
        """Reduce the state of resting pixels by `LEAK_AT_REST`, once `age` is `TRAINED_FRAMES`."""
        if age < TRAINED_FRAMES:
            return state
        at_rest = flow.abs().amax(dim=1, keepdim=True) < AT_REST
        damping = 1 - LEAK_AT_REST * at_rest.to(state[0].dtype)
        return state[0] * damping, state[1] * damping

    def correct(
        self,
        frame: Frame,
        compared: tuple[Tensor, Tensor, Tensor] | None,
        context: tuple[Tensor, ...] = (),
        body: Callable[[Tensor], Tensor] | None = None,
    ) -> tuple[Tensor, Tensor, Carried]:
        """One step of the recurrence: the frame's features and detail, and the new state.

        Args:
            compared: the error and the detail from `compare`, and the aligned memory; None for the
                first frame.
            context: further inputs, (N, C, h, w) each.
            body: replaces the residual blocks.
        """
        centred, luma, base = frame
        error, carried, memory = compared or (
            torch.zeros_like(luma),
            torch.zeros_like(base),
            centred.new_zeros(len(base), MEMORY, *base.shape[-2:]),
        )
        features = (body or self.body)(
            self.first(concatenate(centred, error, carried, memory, *context))
        )
        added, gate, memory = self.update(features).split([PHASES, PHASES, MEMORY], dim=1)
        # The sigmoid of a slice of so few channels would not be vectorised.
        detail = torch.addcmul(added, gate.clone().sigmoid_(), carried)
        return features, detail, (base + detail, memory)


class SteadyPropagation(Propagation):
    """A `Propagation` for edited video of any length, with the same parameters.

    The estimate takes its local brightness from every new frame, so it follows fades and cannot
    drift. A `rehearsal` in training replaces the damping of pixels at rest. In inference,
    a region that repeats the frame before keeps its result, since it adds no information.
    """

    def compare(self, frame: Frame, warped: Tensor, coverage: Tensor) -> tuple[Tensor, Tensor]:
        carried, error = super().compare(frame, warped, coverage)
        exposure = box_filter(error, WINDOW)
        return torch.add(carried, exposure, alpha=0.5), error - exposure

    def damp(self, state: Carried, flow: Tensor, age: int) -> Carried:
        return state

    def run(self, inputs: Iterable[Inputs], state: Carried | None = None) -> Iterator[Step]:
        return super().run(inputs, state) if self.training else self._run_holding(inputs, state)

    def _run_holding(self, inputs: Iterable[Inputs], state: Carried | None) -> Iterator[Step]:
        previous = None
        for each in inputs:
            step = self.step(each, state)
            previous = step if previous is None else _held(step, previous)
            yield previous
            state = previous.state

    def rehearsed(self, inputs: Iterable[Inputs]) -> tuple[Iterable[Inputs], Carried | None]:
        if not self.training or not self.first.weight.requires_grad:
            return inputs, None
        clip = list(inputs)

        def coming(before: int, t: int) -> Inputs:
            """Return the inputs of frame t, with the flow from the adjacent frame `before`."""
            flow = clip[max(t, before)].flow
            return clip[t]._replace(flow=invert(flow) if t < before and flow is not None else flow)

        state = rehearse(
            len(clip), lambda state, before, t: self.step(coming(before, t), state).state
        )
        return (clip, None) if state is None else ([coming(1, 0), *clip[1:]], state)

    def follow(self, frame: Frame, aligned: Carried | None) -> tuple[Tensor, Tensor, Carried]:
        """Run one step like `correct`, on a state that an online network has aligned itself."""
        if aligned is None:
            return self.correct(frame, None)
        carried, error = self.compare(frame, aligned[0], self.coverage(frame.luma))
        return self.correct(frame, (error, carried, aligned[1]))


def _held(step: Step, previous: Step) -> Step:
    """Return `step` with the results of `previous` in all regions where the frame repeats."""
    frame = step.frame
    repeats = box_filter((frame.luma - previous.frame.luma).abs(), WINDOW) == 0

    def choose(new: Tensor, old: Tensor) -> Tensor:
        return torch.lerp(new, old.to(new.dtype), repeats.to(new.dtype))

    detail = choose(step.detail, previous.detail)
    state = frame.base + detail, choose(step.state[1], previous.state[1])
    return Step(frame, choose(step.features, previous.features), detail, state)


@torch.no_grad()
def rehearse[State](
    frames: int, advance: Callable[[State | None, int, int], State]
) -> State | None:
    """Run a recurrence over a `rehearsal`; return its state at frame 1, or None without one.

    `advance(state, before, t)` takes the state from the frame `before` to its neighbour t. The
    first call has no state.
    """
    state = None
    before = 0
    for t in rehearsal(frames):
        state = advance(state, before, t)
        before = t
    return state


def rehearsal(frames: int) -> list[int]:
    """Draw the frames that a recurrence runs over before a training clip, without gradients.

    They go back and forth through the clip and end at its frame 1, so the step begins with the
    state of a long shot and learns to remove the errors that build up in it. Most steps have none.
    """
    if frames < 2 or torch.rand((), device="cpu") >= REHEARSED:
        return []
    cycle = [*range(frames - 1), *range(frames - 1, 0, -1)]
    length = int(torch.randint(REHEARSAL // 4, REHEARSAL, (), device="cpu"))
    return [cycle[index % len(cycle)] for index in range(-length, 0)]


class LiteNetwork(RecurrentFeatures, Network):
    """Super-resolution of whole clips, of any length and frame size.

    Args:
        channels: width of the trunks.
        blocks: residual blocks per direction.
        flow: see `RecurrentFeatures.add_flow`.
        scale: 4, 2, or 1 to restore without upscaling. Only the last layer depends on it.

    Raises:
        ValueError: an option has an invalid value.
    """

    skips = True
    propagation = Propagation

    def __init__(
        self, channels: int = 48, blocks: int = 2, flow: str = "dis", scale: int = 4
    ) -> None:
        super().__init__()
        check_positive(self.name, channels=channels, blocks=blocks)
        check_scale(self.name, scale)
        self.channels, self.scale = channels, scale
        self.add_flow(flow)
        self.backward_trunk = self.propagation(0, channels, blocks)
        self.forward_trunk = self.propagation(channels + PHASES, channels, blocks)
        self.last = nn.Conv2d(channels, 3 * scale**2, 3, padding=1)
        self.shuffle = nn.PixelShuffle(scale)
        for parameter in self.last.parameters():
            nn.init.zeros_(parameter)

    def forward(
        self, clip: Tensor, *, flow: Tensor | None = None, kept: range | None = None
    ) -> Tensor:
        """Restore a clip (N, T, 3, h, w) to (N, T, 3, sh, sw); see `RecurrentNetwork.forward`."""
        inputs = self.propagate(clip, *self.flows(clip, flow), kept or range(clip.shape[1]))
        return self.upsample_frames(self.upsample, inputs, batched=True)

    def stream(
        self, clip: Tensor, *, flow: Tensor | None = None, kept: range | None = None
    ) -> Iterator[Tensor]:
        """See `RecurrentNetwork.stream`."""
        inputs = self.propagate(clip, *self.flows(clip, flow), kept or range(clip.shape[1]))
        return starmap(self.upsample, inputs)

    def propagate(
        self,
        clip: Tensor,
        to_next: Tensor,
        to_previous: Tensor,
        kept: range,
        refine: Refine | None = None,
        refine_forward: Refine | None = None,
    ) -> Iterator[tuple[Tensor, ...]]:
        """Run both directions over a clip; yield the arguments of `upsample` for the frames `kept`.

        `refine` replaces the residual blocks, unless `refine_forward` does in that direction.
        """
        frames, order = prepare(clip), range(clip.shape[1])
        trunk = self.backward_trunk
        inputs = _inputs(trunk, frames, to_next, order[::-1], refine)
        with recycling():
            backward = [
                (step.features, step.detail) for step in trunk.run(*trunk.rehearsed(inputs))
            ]
        trunk = self.forward_trunk
        inputs = _inputs(trunk, frames, to_previous, order[: kept.stop], refine_forward or refine)
        # Popping the backward features frees their memory in inference.
        inputs = (each._replace(context=backward.pop()) for each in inputs)
        steps = enumerate(trunk.run(*trunk.rehearsed(inputs)))
        return ((clip[:, t], step.features, step.detail) for t, step in steps if t in kept)

    def upsample(self, frame: Tensor, features: Tensor, detail: Tensor) -> Tensor:
        """Return the restored frame (N, 3, sh, sw) from the forward `Propagation`'s results."""
        residual = self.shuffle(self.last(features).contiguous())
        return compose(frame, residual, detail, int(self.scale))


def _inputs(
    trunk: Propagation, frames: Sequence[Frame], flows: Tensor, order: range, refine: Refine | None
) -> Iterator[Inputs]:
    """The inputs of the frames `order`. Entry t of `flows` aligns the frames t and t+1."""
    for t in order:
        flow = None if t == order.start else flows[:, min(t, t - order.step)]
        yield Inputs(frames[t], flow, body=refine and partial(refine, trunk.body, t))


def compose(frame: Tensor, residual: Tensor, detail: Tensor, scale: int = FINE) -> Tensor:
    """Add a residual and the luma detail to the bicubic upscaling of frames (N, 3, h, w).

    The residual is (N, 3, sh, sw) and the detail (N, `PHASES`, h, w), both times `GAIN`.
    """
    luma = unpack(detail)
    if scale != FINE:
        luma = F.avg_pool2d(luma, FINE // scale)
    return torch.add(imresize(frame.float(), scale), residual + luma, alpha=1 / GAIN)


def prepare(clip: Tensor) -> list[Frame]:
    """Prepare the frames of a clip (N, T, 3, h, w), several at a time if they are small."""
    together = max(1, BATCH_PIXELS // (clip[:, 0, 0].numel() * PHASES))
    frames: list[Frame] = []
    for part in clip.transpose(0, 1).split(together):
        batches = Frame.of(part.flatten(0, 1))
        frames += map(
            Frame, *(batch.unflatten(0, part.shape[:2]).unbind() for batch in batches), strict=False
        )
    return frames


def align(state: Carried, flow: Tensor) -> Carried:
    """Warp the estimate and the memory along flow (N, 2, h, w)."""
    return warp_estimate(state[0], flow), flow_warp(state[1], flow)


def warp_estimate(estimate: Tensor, flow: Tensor) -> Tensor:
    """Warp an estimate (N, 16, h, w) at its full resolution, along LR flow (N, 2, h, w)."""
    if phases.fits(estimate, flow):
        return phases.warp(estimate, flow)
    fine_flow = F.interpolate(flow.contiguous() * FINE, scale_factor=FINE, mode="bilinear")
    return pack(flow_warp(unpack(estimate), fine_flow, "border"))


def pack(plane: Tensor) -> Tensor:
    """Rearrange (N, 1, 4h, 4w) to (N, 16, h, w) like `pixel_unshuffle`, but channels-last."""
    count, _, height, width = plane.shape
    squares = plane.reshape(count, height // FINE, FINE, width // FINE, FINE).transpose(2, 3)
    return squares.flatten(3).permute(0, 3, 1, 2)


def unpack(packed: Tensor) -> Tensor:
    """The inverse of `pack`."""
    count, _, height, width = packed.shape
    squares = packed.permute(0, 2, 3, 1).unflatten(3, (FINE, FINE))
    return squares.transpose(2, 3).reshape(count, 1, height * FINE, width * FINE)
