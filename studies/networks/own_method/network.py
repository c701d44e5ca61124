"""The network: a recurrent cell whose activations are scaled and shifted by the prior."""

import torch
from torch import nn
from torch.nn import functional as F


class Recurrent(nn.Module):
    """Restores a clip (N, T, 3, h, w) to (N, T, 3, 4h, 4w), given its features (N, T, 384, ...)."""

    def __init__(self, width):
        super().__init__()
        self.width = width
        self.guide = nn.Conv2d(384, 2 * width, 1)
        self.read = nn.Conv2d(3 + width, width, 3, padding=1)
        self.update = nn.Conv2d(width, width, 3, padding=1)
        self.write = nn.Conv2d(width, 3 * 4**2, 3, padding=1)
        nn.init.zeros_(self.write.weight)  # so that it begins as bicubic interpolation
        nn.init.zeros_(self.write.bias)

    def forward(self, clip, features):
        samples, _, _, height, width = clip.shape
        state = clip.new_zeros(samples, self.width, height, width)
        restored = []
        for frame, described in zip(clip.unbind(1), features.unbind(1), strict=True):
            guidance = F.interpolate(self.guide(described), (height, width), mode="bilinear")
            gain, shift = guidance.chunk(2, dim=1)
            hidden = F.leaky_relu(self.read(torch.cat([frame - 0.5, state], dim=1)), 0.1)
            state = torch.tanh(self.update(hidden * (1 + gain) + shift))
            detail = F.pixel_shuffle(self.write(state), 4)
            restored.append(F.interpolate(frame, scale_factor=4, mode="bicubic") + detail)
        return torch.stack(restored, dim=1)
