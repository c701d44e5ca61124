"""Layers of torchvision's RAFT, computed in an order that takes less time and memory."""

from __future__ import annotations

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from models.native.convolution import NativeConv2d
from models.native.routine import inferring
from models.native.windows import read_windows
from pipelines.priors.products import linear, matmul


class Correlation:
    """The pyramid of the products between all pixels of two batches of features (N, C, H, W).

    It equals torchvision's `CorrBlock`. That calls `grid_sample` with every pixel as a sample of
    the batch, of which cuDNN takes fewer than 65,536.
    """

    def __init__(self, first: Tensor, second: Tensor, levels: int, radius: int) -> None:
        self._radius = radius
        rows = first.flatten(2).mT * first.shape[1] ** -0.5
        self._volumes = []
        for level in range(levels):
            # Products are linear, so the features are pooled instead of them.
            second = F.avg_pool2d(second, 2) if level else second
            self._volumes.append(matmul(rows, second.flatten(2)).view(-1, *second.shape[2:]))

    def around(self, positions: Tensor) -> Tensor:
        """Interpolate each level in a window around every pixel's position (N, 2, H, W), x first.

        Returns (N, levels * (2 radius + 1)², H, W). A window comes row by row, and in torchvision
        column by column; see `Mixing`.
        """
        count, _, height, width = positions.shape
        x, y = positions.transpose(0, 1).flatten(1)
        if inferring(positions):
            pixels = read_windows(self._volumes, x, y, self._radius)
            return pixels.view(count, height, width, -1).permute(0, 3, 1, 2)
        windows = [
            self._window(volume, x / 2**level, y / 2**level)
            for level, volume in enumerate(self._volumes)
        ]
        return torch.cat(windows).view(-1, count, height, width).transpose(0, 1)

    def _window(self, volume: Tensor, x: Tensor, y: Tensor) -> Tensor:
        """Interpolate maps (M, H, W) around (M,) positions, to (rows, columns, M).

        All points of a window have the same fractions, so each value is read once.
        """
        maps, height, width = volume.shape
        columns, left, right = self._axis(x, width)
        rows, above, below = self._axis(y, height)
        first_rows = torch.arange(maps, device=volume.device) * height
        indices = ((rows + first_rows) * width)[:, None] + columns
        values = volume.flatten().index_select(0, indices.flatten()).view(indices.shape)
        values = (values[:-1] * above[:, None]).addcmul_(values[1:], below[:, None])
        return (values[:, :-1] * left).addcmul_(values[:, 1:], right)

    def _axis(self, positions: Tensor, size: int) -> tuple[Tensor, Tensor, Tensor]:
        """Return the 2 radius + 2 indices around (M,) positions, and the weights of the lower and
        of the upper neighbour of each of the 2 radius + 1 points. Weights outside the map are 0.
        """
        whole = positions.floor()
        steps = torch.arange(-self._radius, self._radius + 2, device=positions.device)
        wanted = whole.long() + steps[:, None]
        indices = wanted.clamp(0, size - 1)
        inside, fraction = (indices == wanted).to(positions.dtype), positions - whole
        return indices, inside[:-1] * (1 - fraction), inside[1:] * fraction


class Mixing(nn.Module):
    """torchvision's 1x1 convolution of the correlations, for the order of `Correlation.around`."""

    def __init__(self, conv: nn.Conv2d, radius: int) -> None:
        super().__init__()
        side = 2 * radius + 1
        by_columns = conv.weight.detach().view(conv.out_channels, -1, side, side)
        self.weight = nn.Parameter(by_columns.mT.flatten(1))
        self.bias = conv.bias

    def forward(self, x: Tensor) -> Tensor:
        return linear(x.movedim(1, -1), self.weight, self.bias).movedim(-1, 1)


class SplitGRU(nn.Module):
    """torchvision's `ConvGRU`, whose convolutions are divided by their inputs instead of by gates.

    The context is the same in every update, so `of_context` needs to run only once.

    Args:
        cell: has the weights. Its inputs are the hidden state, the context and the motion.
        motion: channels of the motion.
    """

    def __init__(self, cell: nn.Module, motion: int) -> None:
        super().__init__()
        gates = [conv for conv in cell.children() if isinstance(conv, nn.Conv2d)]
        self._hidden, inputs = gates[0].weight.shape[:2]
        weights = torch.cat([gate.weight for gate in gates])
        hidden, context, moving = weights.split(
            [self._hidden, inputs - self._hidden - motion, motion], dim=1
        )
        self.of_context = _convolution(context)
        self.of_context.bias = nn.Parameter(
            torch.cat([gate.get_parameter("bias") for gate in gates])
        )
        self.of_motion = _convolution(moving)
        self.of_hidden, self.of_reset = map(_convolution, hidden.split(2 * self._hidden))

    def forward(self, hidden: Tensor, context: Tensor, motion: Tensor) -> Tensor:
        """Return the next hidden state. `context` is the result of `of_context`."""
        gates, candidate = self.of_motion(motion, skip=context).split(2 * self._hidden, dim=1)
        update, reset = self.of_hidden(hidden, skip=gates).sigmoid_().chunk(2, dim=1)
        candidate = self.of_reset(reset * hidden, skip=candidate)
        if candidate.dtype != torch.float32:
            return hidden.lerp(candidate.tanh_(), update)
        # tanh, which a CPU computes five times as fast like this, but float16 too coarsely
        return hidden.lerp(candidate.mul_(2).sigmoid_().mul_(2).sub_(1), update)


class _Adding(NativeConv2d):
    """A convolution of any kernel that adds `skip`. Native code does so as it stores its results."""

    def is_native(self, x: Tensor) -> bool:
        return self.kernel_size == (3, 3) and super().is_native(x)


def _convolution(weight: Tensor) -> nn.Conv2d:
    """A convolution without a bias that keeps the size."""
    outputs, inputs, height, width = weight.shape
    padding = height // 2, width // 2
    conv = _Adding(inputs, outputs, (height, width), padding=padding, bias=False, device="meta")
    conv.weight = nn.Parameter(weight.detach().clone())
    return conv
