"""Networks for video super-resolution, in PyTorch.

To add a network, add one file to this package that registers it under the file's name. The file is imported when the network is
requested.
"""

from __future__ import annotations

import torch

from models.checkpoints import load, save
from models.common.registry import Network, create, names

# By default, cuDNN convolutions round float32 inputs to TF32, which has a 10-bit mantissa.
torch.backends.cudnn.allow_tf32 = False

__all__ = ["Network", "create", "load", "names", "save"]
