"""The augmentation: another exposure for every training sample."""

import torch


def expose(lr, hr, darkest):
    """Darken LR and HR, each (T, 3, H, W), by one random factor between `darkest` and 1."""
    factor = darkest + (1 - darkest) * torch.rand(())
    return lr * factor, hr * factor
