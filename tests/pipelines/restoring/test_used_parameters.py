"""The size of a user's network counts what restoring uses."""

import logging

import pytest
import torch
from torch import nn

from models import Network
from models.common import registry
from pipelines import networks
from pipelines.restoring.cost import cost
from pipelines.support.errors import VSRError

LAYER = 3 * 3 + 3
"""The parameters of each layer below."""


def layer():
    return nn.Conv2d(3, 3, 1)


class Distilled(Network):
    """Its teacher shares the student's layer, and its auxiliary head is trained."""

    def __init__(self):
        super().__init__()
        self.student = layer()
        self.teacher = nn.Sequential(layer().requires_grad_(False), self.student)
        self.auxiliary = layer()

    def restore(self, frames):
        return self.auxiliary(self.teacher(frames)) if self.training else self.student(frames)

    def forward(self, clip):
        return self.restore(clip[0])[None]


class Functional(Distilled):
    """It never calls the module whose parameters it uses."""

    def restore(self, frames):
        weights = torch.cat([self.student.weight.data])
        return nn.functional.conv2d(frames, weights, bias=self.student.bias)


class Fused(Distilled):
    """For restoring, it adds two branches up once."""

    def train(self, mode=True):
        self.kernel = (self.student.weight + self.auxiliary.weight).detach()
        self.offset = (self.student.bias + self.auxiliary.bias).detach()
        return super().train(mode)

    def restore(self, frames):
        return nn.functional.conv2d(frames, self.kernel, self.offset)


class Rewritten(Distilled):
    """Like SPAN, it writes a fused kernel into the layer that restores."""

    def restore(self, frames):
        self.student.weight.data = 2 * self.auxiliary.weight + self.auxiliary.bias.mean()
        return self.student(frames)


class Routed(Distilled):
    """Random frames never reach its second expert."""

    def restore(self, frames):
        return self.student(frames) if frames.mean() > 0.1 else self.auxiliary(frames)


class Recurrent(Distilled):
    """A single frame never reaches its second layer."""

    def restore(self, frames):
        later = [self.auxiliary(frame) for frame in frames[1:]]
        return torch.stack([self.student(frames[0]), *later])


class Paired(Routed):
    """It restores two frames at a time."""

    period = 2

    def restore(self, frames):
        assert len(frames) == 1 or len(frames) % 2 == 0, "an odd clip"
        return super().restore(frames)


@pytest.mark.parametrize(
    ("network_class", "layers", "left_out"),
    [
        (Distilled, 1, "auxiliary, teacher.0"),
        (Functional, 1, "auxiliary, teacher.0"),
        (Fused, 2, "teacher.0"),
        (Rewritten, 2, "teacher.0"),
        (Routed, 2, "teacher.0"),
        (Recurrent, 2, "teacher.0"),
        (Paired, 2, "teacher.0"),
    ],
)
def test_parameters(network_class, layers, left_out, monkeypatch, caplog):
    monkeypatch.setitem(registry._IMPORTED, "mine", network_class)
    with caplog.at_level(logging.INFO):
        assert cost(networks.create("mine"), 8, 8, frames=1)["parameters"] == layers * LAYER
    assert caplog.messages[-1].endswith(f"restoring does not use: {left_out}")


def test_a_network_that_fails_gets_no_size(monkeypatch):
    monkeypatch.setitem(registry._IMPORTED, "mine", Paired)
    monkeypatch.setattr(Paired, "period", 1)
    with pytest.raises(VSRError, match="fails on a clip of 5 frames.*an odd clip"):
        cost(networks.create("mine"), 8, 8, frames=1)
