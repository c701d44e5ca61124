"""Runners: they run a network on one pass after the other, on its device and at a given speed."""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass, field
from functools import cached_property, partial
from itertools import batched, islice
from typing import Any, Protocol, cast

import numpy as np
import torch
from torch import Tensor

from models import Network
from models.backbones.chunked import ChunkedNetwork
from models.backbones.online import OnlineNetwork, State
from models.backbones.shared_flow import SharedFlow
from models.common import foreign
from models.common.padded_priors import window_of
from models.common.registry import can_stream, is_foreign, takes_shortcuts
from models.native.recycling import recycling
from pipelines.clips.levels import to_tensor
from pipelines.priors import kinds
from pipelines.restoring.passes import Input, can_mirror
from pipelines.restoring.replays import ReplayedParts
from pipelines.restoring.speed import Speed, accelerate, running
from pipelines.restoring.tiles import Size
from pipelines.support.errors import VSRError
from pipelines.support.machine.graphs import can_replay
from pipelines.support.machine.memory import is_out_of_memory

log = logging.getLogger(__name__)

_WINDOW_PIXELS = 2**17
"""The LR pixels that a GPU restores at once from windows, unless a single frame has more."""


class TooLarge(VSRError):
    """The frames of a pass do not fit into memory."""


class Streaming(Protocol):
    """A network that can yield its frames one by one, see `RecurrentNetwork.stream`."""

    def stream(self, clip: Tensor, **inputs: Any) -> Iterator[Tensor]: ...


@dataclass(frozen=True)
class Runner:
    """Runs a network that is in evaluation mode on its device."""

    network: Network
    device: torch.device
    speed: Speed
    mirrored: bool
    shared_flow: SharedFlow = field(default_factory=SharedFlow)

    def outputs(self, inputs: Sequence[Input], first: int, last: int) -> range:
        """Return the output indices in a pass that belong to its LR frames `first:last`.

        They include the interpolated frames that follow each of these frames.
        """
        scale = self.network.time_scale
        return range(scale * first, min(scale * last, self.network.output_frames(len(inputs))))

    def restored(
        self, inputs: Sequence[Input], first: int, last: int, size: Size | None
    ) -> Iterator[Tensor]:
        """Run one pass and yield the restored frames that `outputs` selects, each (3, H, W)."""
        clip, priors = self.tensors(inputs)
        if self.network.window is None:
            kept = self.outputs(inputs, first, last)
            sharing = partial(self.shared_flow.around, 2 * first, 2 * (len(inputs) - last))
            if self.streams:
                yield from self._stream_frames(clip, priors, size, kept, sharing)
                return
            with sharing():
                restored = self.forward(clip, priors, size, kept)
            yield from restored[0]
        else:
            for centres in batched(range(first, last), self._windows_at_once(clip), strict=False):
                windows = [window_of(clip, priors, t, self.network.window) for t in centres]
                clips = torch.cat([frames for frames, _ in windows])
                planes = {name: torch.cat([of[name] for _, of in windows]) for name in priors}
                yield from self.forward(clips, planes, size)

    def _windows_at_once(self, clip: Tensor) -> int:
        """The number of windows in one call: several on a GPU, if they are small."""
        if not clip.is_cuda or is_foreign(self.network) or self.speed.compile:
            return 1
        return max(1, _WINDOW_PIXELS // (clip.shape[-2] * clip.shape[-1]))

    def tensors(self, inputs: Sequence[Input]) -> tuple[Tensor, dict[str, Tensor]]:
        """The clip (1, T, 3, h, w) and the priors (1, T, C, h, w) of a pass, on the device."""
        frames = np.asarray([frame for frame, _ in inputs])
        if self.device.type == "cuda" and frames.dtype == np.uint8:
            levels = torch.from_numpy(frames).to(self.device).permute(0, 3, 1, 2).contiguous()
            # CUDA would multiply by the inverse of a number, which rounds unlike the CPU.
            clip = levels[None] / torch.full((), 255.0, device=self.device)
        else:
            clip = to_tensor(frames)[None].to(self.device)
        priors = {
            name: torch.from_numpy(np.stack([planes[name] for _, planes in inputs]))[None]
            for name in inputs[0][1]
        }
        return clip, {name: prior.to(self.device) for name, prior in priors.items()}

    @property
    def streams(self) -> bool:
        """Whether the frames of a pass are yielded as soon as they are restored."""
        return can_stream(self.network) and not self.mirrored

    def _stream_frames(
        self,
        clip: Tensor,
        priors: Mapping[str, Tensor],
        size: Size | None,
        kept: range,
        sharing: Callable[[], AbstractContextManager[None]],
    ) -> Iterator[Tensor]:
        inputs: dict[str, Any] = {name: prior.float() for name, prior in priors.items()}
        if size is not None:
            inputs["size"] = size
        if self.network.skips:
            inputs["kept"], kept = kept, range(len(kept))
        with self.running(clip), sharing():
            frames = cast(Streaming, self.network).stream(clip, **inputs)
        for frame in islice(self.each(frames, clip, []), kept.start, kept.stop):
            yield frame[0].float()

    def each[Item](
        self, results: Iterator[Item], clip: Tensor, blocks: list[object]
    ) -> Iterator[Item]:
        """Yield a network's restored frames, computed within `running` and `recycling(blocks)`."""
        while True:
            with self.running(clip), recycling(blocks):
                result = next(results, None)
            if result is None:
                return
            yield result

    @cached_property
    def _without_gradients(self) -> Callable[[], AbstractContextManager[None]]:
        # A tensor that a network caches in inference mode cannot be used in a later training.
        return torch.inference_mode if takes_shortcuts(self.network) else torch.no_grad

    @cached_property
    def _replaying(self) -> Callable[[], AbstractContextManager[None]]:
        # Float32 stays the plain path, on which all networks are timed alike.
        is_reduced = self.speed.precision != "float32" and not self.speed.compile
        is_safe = not (is_foreign(self.network) or self.network.frozen)
        if is_reduced and is_safe and can_replay(self.device):
            return ReplayedParts(self.network, self.device).in_use
        return nullcontext

    # It must end before a generator yields, or it would leak into the consumer's code.
    @contextmanager
    def running(self, clip: Tensor) -> Iterator[None]:
        """A context for inference on a clip at this runner's speed. Raises like `forward`."""
        try:
            with self._without_gradients(), running(self.speed, self.device), self._replaying():
                yield
        except VSRError:
            raise
        except Exception as error:
            frames = f"{clip.shape[1]} frames of {clip.shape[-1]}x{clip.shape[-2]}"
            if is_out_of_memory(error):
                raise TooLarge(
                    f"{frames} at once do not fit into memory: use a smaller window or tile."
                ) from error
            if isinstance(error, ValueError):
                raise VSRError(str(error)) from error
            if isinstance(error, torch.AcceleratorError) or not is_foreign(self.network):
                raise
            name = getattr(self.network, "name", "the network")
            raise VSRError(
                f"{name} fails on {frames}: {foreign.explain(error)}; {foreign.remedy_for(error)}."
            ) from error

    def default_size(self, inputs: Sequence[Input]) -> Size:
        """Return the (H, W) of the restored frames at the network's own scale."""
        height, width = inputs[0][0].shape[:2]
        return round(self.network.scale * height), round(self.network.scale * width)

    def call(self, clip: Tensor, **inputs: object) -> Tensor:
        """Call the network."""
        restored: Tensor = self.network(clip, **inputs)
        return restored

    @torch.no_grad()
    def forward(
        self,
        clip: Tensor,
        priors: Mapping[str, Tensor],
        size: Size | None,
        kept: range | None = None,
    ) -> Tensor:
        """Run the network on a clip and return its output in float32, see `models.Network`.

        Args:
            clip: (N, T, 3, h, w) in [0, 1], on the device.
            priors: (N, T, C, h, w) each, by their kinds.
            size: see `restore`.
            kept: indices of the restored frames to return; None for all. Only networks without a
                window take it.

        Raises:
            TooLarge: the frames do not fit into memory.
            VSRError: the frames are too few or too small for the network, or the network cannot be
                compiled.
        """
        inputs: dict[str, Any] = {name: prior.float() for name, prior in priors.items()}
        output_frames = self.network.output_frames(clip.shape[1])
        if self.mirrored:
            clip = torch.cat([clip, clip.flip(1)], dim=1)
            inputs = {name: kinds.mirror_in_time(name, prior) for name, prior in inputs.items()}
        if size is not None:
            inputs["size"] = size
        if self.network.skips and not self.mirrored:
            inputs["kept"], kept = kept, None
        with self.running(clip):
            restored = self.call(clip, **inputs).float()
        if self.mirrored:
            restored = (restored[:, :output_frames] + restored[:, -output_frames:].flip(1)) / 2
        return restored if kept is None else restored[:, kept.start : kept.stop]


@dataclass(frozen=True)
class OnlineRunner(Runner):
    """Runs an online network, carrying its state from pass to pass.

    `state` is empty before the first pass. A pass with earlier frames as context starts anew.
    """

    state: list[State] = field(default_factory=list)

    def restored(
        self, inputs: Sequence[Input], first: int, last: int, size: Size | None
    ) -> Iterator[Tensor]:
        if first:
            self.state.clear()
        for context in inputs[:first]:
            deque(super().restored([context], 0, 1, size), maxlen=0)
        yield from super().restored(inputs[first:], 0, last - first, size)

    def call(self, clip: Tensor, **inputs: object) -> Tensor:
        steps: Callable[..., tuple[Tensor, State]] = self.network.unroll  # type: ignore[assignment]
        restored, state = steps(clip, self.state[0] if self.state else None, **inputs)
        self.state[:] = [state]
        return restored


@dataclass(frozen=True)
class ChunkRunner(OnlineRunner):
    """Runs a chunked network, whose passes end with the frames that it looks ahead to.

    Passes are so short that new memory for each would slow them, so `blocks` stay.
    """

    blocks: list[object] = field(default_factory=list)

    def restored(
        self, inputs: Sequence[Input], first: int, last: int, size: Size | None
    ) -> Iterator[Tensor]:
        clip = self.tensors(inputs)[0]
        if first:
            self.state.clear()
            deque(self.unrolled(clip, first, size), maxlen=0)
        yield from self.unrolled(clip[:, first:], last - first, size)

    def unrolled(self, clip: Tensor, count: int, size: Size | None) -> Iterator[Tensor]:
        """Restore the first `count` frames of a clip (1, T, 3, h, w), and keep the state."""
        state = self.state[0] if self.state else None
        results = cast(ChunkedNetwork, self.network).unroll(clip, count, state, size)
        for frame, state in self.each(results, clip, self.blocks):
            self.state[:] = [state]
            yield frame[0].float()


def runner(network: Network) -> type[Runner]:
    """Return the runner class that suits a network on whole frames."""
    if isinstance(network, ChunkedNetwork):
        return ChunkRunner
    return OnlineRunner if isinstance(network, OnlineNetwork) else Runner


def prepared(
    network: Network, device: torch.device | str, speed: Speed, mirrored: bool, tiled: bool
) -> Runner:
    """Move a network to its device, accelerate it, and return a runner for one clip."""
    runner_type = Runner if tiled else runner(network)
    network = accelerate(network.eval().to(device), speed)
    return runner_type(network, torch.device(device), speed, mirrored and can_mirror(network))


def with_offloading(
    network: Network, device: str, frames_from: Callable[[int], Iterator[np.ndarray]]
) -> Iterator[np.ndarray]:
    """Yield a clip's restored frames; if the GPU runs out of memory, go on with offloaded features.

    Unlike shorter passes or tiles, this changes no frame, so scores do not depend on the GPU.

    Args:
        network, device: what `frames_from` runs, and where.
        frames_from: restores the clip from the frame with the given index on.

    Raises:
        TooLarge: the clip does not fit even so, or the network is not recurrent.
    """
    # Importing `RecurrentFeatures` would make every restoration depend on its code.
    parts: list[Any] = [part for part in network.modules() if hasattr(part, "offloads")]
    done = 0
    try:
        for frame in frames_from(0):
            yield frame
            done += 1
        return
    except TooLarge:
        if device == "cpu" or not parts:
            raise
    # Outside the handler, whose traceback holds the tensors of the first attempt.
    log.warning("note: a clip does not fit the GPU, so its features are held in host memory.")
    for part in parts:
        part.offloads = True
    try:
        yield from frames_from(done)
    except TooLarge as error:
        raise TooLarge(f"even with their features in host memory, {error}") from error
    finally:
        for part in parts:
            part.offloads = False
