"""Wraps any `nn.Module` that restores images, windows of frames or clips as a `Network`."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from itertools import product
from typing import Any

import torch
from torch import Tensor, nn

from models.backbones.framewise import FramewiseNetwork
from models.backbones.online import State
from models.common.registry import Network, Options, construct, pad_frames

PREFIX = "network."
"""What an adapter puts before the names of its module's parameters."""


class Adapter(Network):
    """Runs the module `network`, unchanged, on clips or windows (N, T, 3, h, w) in [0, 1].

    Attributes:
        output: the index or key of the restored frames, if the module returns several values. By
            default it is the only value of their shape.
    """

    wraps_foreign = True
    allows_shortcuts = False
    network: nn.Module
    output: int | str | None = None

    @property
    def last_layer(self) -> nn.Module | None:
        """The module's attribute `last`; see `Network`."""
        return getattr(getattr(self, "network", None), "last", None)

    def build(self, state: Mapping[str, Tensor]) -> Mapping[str, Tensor]:
        if state.keys() & self.state_dict().keys():
            return state
        return {PREFIX + key: value for key, value in state.items()}

    def forward(self, clip: Tensor, **priors: Tensor) -> Tensor:
        """Restore a clip to (N, T, 3, sh, sw), or a window to its middle frame (N, 3, sh, sw)."""
        return self.run(clip, **priors)

    def run(self, frames: Tensor, **priors: Tensor) -> Tensor:
        """Call the module with its priors, and return the restored frames among its results.

        Raises:
            ValueError: no result has the expected shape, or several have.
        """
        leading = frames.shape[:1] if self.window else frames.shape[:-3]
        shape = (*leading, 3, *(round(self.scale * side) for side in frames.shape[-2:]))
        # Some modules normalise their input in place.
        copies = {name: prior.contiguous().clone() for name, prior in priors.items()}
        results = self.network(frames.contiguous().clone(), **copies)
        if not isinstance(results, Mapping):
            results = dict(enumerate(results if isinstance(results, list | tuple) else [results]))
        tensors = {
            key: value.squeeze(1) if self.window and value.ndim == 5 else value
            for key, value in results.items()
            if isinstance(value, Tensor)
        }
        fitting = [
            value
            for key, value in tensors.items()
            if value.shape == shape and (len(results) == 1 or self.output in (None, key))
        ]
        if len(fitting) != 1:
            found = ", ".join(
                f"{key!r}: " * (len(results) > 1) + str(tuple(value.shape))
                for key, value in tensors.items()
            )
            raise ValueError(
                f"{type(self.network).__name__} turns {tuple(frames.shape)} into "
                f"{found or 'no tensor'}, but `scale`, `takes` and `output` in its profile call "
                f"for one tensor {shape}."
            )
        return fitting[0]


class ImageAdapter(Adapter, FramewiseNetwork):
    """Runs the module `network` on single frames (N, 3, h, w)."""

    def forward(self, clip: Tensor, **priors: Tensor) -> Tensor:
        """Restore every frame independently; see `FramewiseNetwork`.

        In evaluation mode the module gets one frame at a time, because some modules accept no batch
        there.
        """
        frames = clip.flatten(0, -4)
        count = len(frames) if self.training else 1
        restored = []
        for first in range(0, len(frames), count):
            batch = slice(first, first + count)
            of_batch = {name: prior.flatten(0, -4)[batch] for name, prior in priors.items()}
            restored.append(self.restore(frames[batch], **of_batch))
        return torch.cat(restored).unflatten(0, clip.shape[:-3])

    def restore(self, frames: Tensor, **priors: Tensor) -> Tensor:
        return self.run(frames, **priors)

    def step(self, frame: Tensor, state: State | None, **priors: Tensor) -> tuple[Tensor, State]:
        """See `OnlineNetwork`."""
        return self.restore(frame, **priors), ()


class TiledAdapter(Adapter):
    """Runs the module `network` on overlapping tiles of a clip; see `Tiles` of params.yaml."""

    def forward(self, clip: Tensor) -> Tensor:  # type: ignore[override]  # it takes no priors
        (length, side), (frames, pixels) = (
            self.options["tiles"][key] for key in ("size", "overlap")
        )
        scale, multiple = int(self.scale), self.options["pad_to"] or 1
        samples, count, _, height, width = clip.shape

        def spans(whole: int, size: int, overlap: int) -> list[slice]:
            starts = [*range(0, whole - size, size - overlap), max(0, whole - size)]
            return [slice(start, min(whole, start + size)) for start in starts]

        def kept(span: slice, whole: int) -> tuple[slice, slice]:
            """Return the pixels of a restored tile to keep, as slices of the tile and the frame."""
            # The authors cut these pixels from the output, although the overlap is in LR pixels.
            first = scale * span.start + (pixels // 2 if span.start else 0)
            last = scale * span.stop - (pixels - pixels // 2 if span.stop < whole else 0)
            return slice(first - scale * span.start, last - scale * span.start), slice(first, last)

        total = clip.new_zeros(samples, count, 3, scale * height, scale * width)
        weight = torch.zeros_like(total[:1, :, :1])
        for time, rows, columns in product(
            spans(count, length, frames), spans(height, side, pixels), spans(width, side, pixels)
        ):
            tile = clip[:, time, :, rows, columns]
            restored = self.run(
                pad_frames(tile, -tile.shape[-2] % multiple, -tile.shape[-1] % multiple)
            )
            (tile_y, y), (tile_x, x) = kept(rows, height), kept(columns, width)
            total[:, time, :, y, x] += restored[..., tile_y, tile_x]
            weight[:, time, :, y, x] += 1
        return total / weight


class _Namespace(dict[str, Any]):
    """An option that is a mapping. Its keys are attributes too, for classes that take `args`."""

    def __getattr__(self, key: str) -> Any:
        if key not in self:
            raise AttributeError(f"the options have no key {key!r}")
        return self[key]


def adapt(name: str, constructor: Callable[..., Any], settings: Options) -> Adapter:
    """Create a module, and the adapter that makes it the network `name`.

    Args:
        constructor: the module's class, or a function that returns the module.
        settings: its `options`, and `scale`, `takes`, `frames`, `pad_to`, `output` and `priors` as in
            a profile's `network`. They become the options of the adapter, and name no code.

    Raises:
        ValueError: the module cannot be created.
    """
    options = {
        key: _Namespace(value) if isinstance(value, dict) else value
        for key, value in settings["options"].items()
    }
    module, _ = construct(name, constructor, options)
    if not isinstance(module, nn.Module):
        raise ValueError(
            f"the `class` of {name} gives a {type(module).__name__}: name an nn.Module."
        )
    tiled = "tiles" in settings
    adapter_class = TiledAdapter if tiled else Adapter
    adapter = ImageAdapter() if settings["takes"] == "image" else adapter_class()
    adapter.name = name
    adapter.options = settings
    adapter.network = module
    adapter.scale = settings["scale"]
    adapter.pad_to = 1 if tiled else settings["pad_to"] or 1
    adapter.output = settings["output"]
    adapter.min_frames = settings["frames"] or 1
    priors = settings.get("priors", {})
    adapter.priors = tuple(priors)
    adapter.prior_shapes = {keyword: shape for keyword, shape in priors.items() if shape}
    if settings["takes"] == "window":
        adapter.window = adapter.min_frames
        adapter.lookahead = adapter.window // 2
    return adapter
