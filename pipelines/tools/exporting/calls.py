"""The interface of an exported network: a call takes a frame and a state, or a whole clip."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

import numpy as np
import torch
from torch import Tensor, nn

from models import Network
from models.backbones.chunked import ChunkedNetwork
from models.backbones.online import OnlineNetwork
from pipelines.priors import kinds

Size = tuple[int, int]


@dataclass(frozen=True)
class Call:
    """A module to export, with the names of its positional `inputs` and of its `outputs`.

    `frames` is the number of frames per call, or None if a call takes a single frame (1, 3, h, w).
    For networks with a `state`, the last inputs are the state and the last outputs the next state.
    `first` is then the call for the first frame of a clip, without a state. Each call advances by
    `stride` frames.
    """

    module: nn.Module
    inputs: tuple[str, ...]
    outputs: tuple[str, ...]
    frames: int | None
    state: tuple[Tensor, ...] = ()
    first: Call | None = None
    stride: int = 1

    def arguments(
        self, clip: Tensor, priors: Sequence[Tensor], t: int, state: Sequence[Tensor]
    ) -> tuple[Tensor, ...]:
        """Return this call's inputs for frame `t` of a clip (1, T, 3, h, w).

        They include the priors (1, T, C, h, w) and the state. A call that takes clips gets its
        frames from `t` on.
        """
        if self.frames is not None:
            return *(each[:, t : t + self.frames] for each in (clip, *priors)), *state
        return clip[:, t], *(prior[:, t] for prior in priors), *state


class Clip(nn.Module):
    """Wraps a network that takes a clip or a window, with its priors as positional inputs."""

    def __init__(self, network: Network, size: Size | None) -> None:
        super().__init__()
        self.network = network
        self.keywords: dict[str, object] = {} if size is None else {"size": size}

    def forward(self, clip: Tensor, *priors: Tensor) -> Tensor:
        restored: Tensor = self.network(
            clip, **dict(zip(self.network.priors, priors, strict=True)), **self.keywords
        )
        return restored


class Step(nn.Module):
    """Wraps one step of an online network, with its priors and state as positional inputs.

    The first frame of a clip has no state.
    """

    def __init__(self, network: OnlineNetwork) -> None:
        super().__init__()
        self.network = network

    def forward(self, frame: Tensor, *rest: Tensor) -> tuple[Tensor, ...]:
        count = len(self.network.priors)
        priors = dict(zip(self.network.priors, rest[:count], strict=True))
        restored, state = self.network.step(frame, rest[count:] or None, **priors)
        return restored, *state


class Chunk(nn.Module):
    """Wraps one chunk of a chunked network, with its state as positional inputs."""

    def __init__(self, network: ChunkedNetwork, size: Size | None) -> None:
        super().__init__()
        self.network = network
        self.size = size

    def forward(self, clip: Tensor, *state: Tensor) -> tuple[Tensor, ...]:
        results = list(self.network.advance(clip, self.network.chunk, state or None, self.size))
        return torch.stack([frame for frame, _ in results], dim=1), *results[-1][1]


@torch.no_grad()
def call(network: Network, frames: int, lr: Size, size: Size | None) -> Call:
    """Wrap a network as the `Call` to export: one step or chunk if it has a state, else a whole clip.

    Args:
        network: in evaluation mode.
        frames: length of the clip, for networks that take whole clips.
        lr: (h, w) of the LR frames.
        size: (H, W) of the restored frames, for networks that restore at any scale.
    """
    if isinstance(network, ChunkedNetwork):
        length = network.chunk + network.ahead
        first = Call(Chunk(network, size), ("clip",), (), length, stride=network.chunk)
    elif isinstance(network, OnlineNetwork):
        first = Call(Step(network), ("frame", *network.priors), (), None)
    else:
        length = network.window or (1 if network.causal else frames)
        return Call(Clip(network, size), ("clip", *network.priors), ("restored",), length)
    _, *state = first.module(*first.arguments(*random_clip(network, first.frames or 1, lr), 0, ()))
    names = [f"state_{index}" for index in range(len(state))]
    first = replace(first, outputs=("restored", *(f"next_{name}" for name in names)))
    if not state:
        return first
    return replace(first, inputs=(*first.inputs, *names), state=tuple(state), first=first)


def random_clip(
    network: Network, frames: int, lr: Size, seed: int = 0
) -> tuple[Tensor, list[Tensor]]:
    """Return random inputs for a network: a clip (1, T, 3, h, w) in [0, 1], and its priors.

    The priors are (1, T, C, h, w), one for each kind that the network takes. A chunked network gets
    a pan over one random frame: between unrelated ones, its search for flow amplifies any rounding.
    """
    generator = torch.Generator().manual_seed(seed)
    clip = torch.rand(1, frames, 3, *lr, generator=generator)
    if isinstance(network, ChunkedNetwork):
        clip = torch.stack([clip[:, 0].roll(t, -1) for t in range(frames)], dim=1)
    priors = [
        torch.rand(1, frames, *kind.shape(*lr), generator=generator)
        for kind in kinds.of_network(network).values()
    ]
    return clip, [
        prior.round() if name == "masks" else prior
        for name, prior in zip(network.priors, priors, strict=True)
    ]


def rendered_clip(network: Network, frames: int, lr: Size) -> tuple[Tensor, list[Tensor]]:
    """Render a clip of the built-in corpus `parallax` at the size `lr`, with its exact priors.

    The result has the form of `random_clip`. Each mask covers one object. A user's own prior is
    random, since the renderer does not make it.
    """
    from itertools import islice

    import numpy as np

    from pipelines import params
    from pipelines.clips import synthetic
    from pipelines.clips.levels import to_tensor

    height, width = lr
    spec = params.Parallax.model_construct(
        kind="parallax",
        source="",
        seed=0,
        height=height,
        width=width,
        frames=frames + 1,
        clips={"test": 1},
        rendered=None,
    )
    (name, _), *_ = synthetic.clips(spec)
    rendered = []
    for frame in islice(synthetic.render(spec, name), 1, None):  # the first frame has no motion
        objects = [frame["ids"] == index for index in np.unique(frame["ids"])]
        rendered.append({**frame, "masks": np.stack(objects[: kinds.get("masks").channels])})
    clip = to_tensor([frame["rgb"] for frame in rendered])[None]
    _, priors = random_clip(network, frames, lr, seed=0)
    for index, name in enumerate(network.priors):
        if name not in network.prior_shapes:
            priors[index] = torch.from_numpy(np.stack(list(_planes(name, rendered))))[None].float()
    return clip, priors


def _planes(name: str, frames: Sequence[dict[str, np.ndarray]]) -> Iterator[np.ndarray]:
    return (kinds.planes(kinds.get(name), frame) for frame in frames)
