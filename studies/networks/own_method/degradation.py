"""The degradation: a camera whose sharp low-pass filter leaves ripples beside edges."""

import torch


def ring(frames, cutoff):
    """Remove all detail above `cutoff` cycles per pixel from frames (N, 3, H, W)."""
    height, width = frames.shape[-2:]
    vertical = torch.fft.fftfreq(height)[:, None]
    horizontal = torch.fft.rfftfreq(width)
    kept = torch.hypot(vertical, horizontal) <= cutoff
    return torch.fft.irfft2(torch.fft.rfft2(frames) * kept, s=(height, width))
