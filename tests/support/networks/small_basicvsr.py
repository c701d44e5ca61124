"""A small BasicVSR with random weights."""

from __future__ import annotations

import torch

import models
from models import Network


def small(seed: int = 0, **options: object) -> Network:
    torch.manual_seed(seed)
    network = models.create(
        "basicvsr", **{"channels": 4, "blocks": 2, "upsample_channels": 3, **options}
    )
    for parameter in (
        network.parameters()
    ):  # livelier than a fresh network: its flows and residuals are not near zero
        parameter.data.add_(torch.randn_like(parameter) * 0.03)
    return network.eval()
