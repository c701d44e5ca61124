"""A chunked network whose frames show which others they depend on."""

import torch

from models.backbones.chunked import ChunkedNetwork


class Summing(ChunkedNetwork):
    """A frame is the mean of its state, which forgets slowly, and of the frames that it can see."""

    name = "summing"
    options = {}
    scale = 2
    chunk = 3
    ahead = 1

    def advance(self, clip, count, state, size):
        for t in range(count):
            state = (clip[:, t] * 0.2 + state[0] * 0.8 if state else clip[:, t] * 1,)
            mean = (state[0] + clip[:, t:].mean(1)) / 2
            yield torch.nn.functional.interpolate(mean, scale_factor=2), state
