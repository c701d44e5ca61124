"""The prior: what DINOv2 (Oquab et al., TMLR 2024) sees in each square of 4×4 LR pixels."""

import torch
from torch import nn
from torch.nn import functional as F

CHANNELS = 384
STRIDE = 4
PATCH = 14  # DINOv2 describes squares of this side, so the frames are upscaled by 14 / 4


class Dino(nn.Module):
    """Maps frames (N, 3, h, w) to features of unit length, (N, 384, h / 4, w / 4)."""

    def __init__(self, model):
        from transformers import AutoModel

        super().__init__()
        self.model = AutoModel.from_pretrained(model)
        self.register_buffer("mean", torch.tensor([0.485, 0.456, 0.406]).view(3, 1, 1))
        self.register_buffer("std", torch.tensor([0.229, 0.224, 0.225]).view(3, 1, 1))

    def forward(self, frames):
        rows, columns = frames.shape[-2] // STRIDE, frames.shape[-1] // STRIDE
        large = F.interpolate(frames, (rows * PATCH, columns * PATCH), mode="bicubic")
        tokens = self.model((large - self.mean) / self.std).last_hidden_state
        patches = tokens[:, 1:]  # the first token describes the whole frame
        features = patches.transpose(1, 2).unflatten(2, (rows, columns))
        return F.normalize(features, dim=1).half()  # float16 halves the store


def blank(frames):
    """The control: zeros in the shape of the features."""
    count, _, height, width = frames.shape
    return frames.new_zeros(count, CHANNELS, height // STRIDE, width // STRIDE).half()
