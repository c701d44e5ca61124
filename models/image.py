"""Pretrained single-image networks, loaded by spandrel (the optional extra `image`).

spandrel (MIT) recognises some forty architectures by the names and shapes of their parameters. The
checkpoint alone defines the network, so it has no options.
"""

from __future__ import annotations

import inspect
from collections.abc import Mapping
from typing import Any

import torch
from torch import Tensor

from models.backbones.adapter import PREFIX, ImageAdapter
from models.common.registry import Options, pad_frames, register

INSTALL = "networks of single images need spandrel, which is not installed: `pip install spandrel`."

PARAMETER_PREFIX = PREFIX
"""Prefix of the parameter names in files saved by this project."""

PURPOSES = ("SR", "Restoration")

CONVOLUTIONAL = ("Compact", "ESRGAN", "RCAN", "RealCUGAN", "SPAN", "SwiftSRGAN")
"""The architectures that are tested with channels-last tensors and native kernels."""


@register("image")
class Image(ImageAdapter):
    """Any architecture known to spandrel that restores RGB images: Real-ESRGAN, SwinIR, HAT, DAT,
    SPAN and others. Frames are restored independently. A network for grey images restores red,
    green and blue one by one.

    `build` creates the layers and sets the scale. Frames are padded by reflection to sizes that the
    architecture accepts, and cropped afterwards. The output is clamped to [0, 1], except in
    training.
    """

    needs_weights = True

    def __init__(self) -> None:
        super().__init__()
        self.descriptor: Any = None

    def build(self, state: Mapping[str, Tensor]) -> Mapping[str, Tensor]:
        try:
            import spandrel
        except ImportError as error:
            raise ValueError(INSTALL) from error
        try:
            model = spandrel.MAIN_REGISTRY.load(
                {key.removeprefix(PARAMETER_PREFIX): value for key, value in state.items()}
            )
        except spandrel.UnsupportedModelError as error:
            raise ValueError(
                "spandrel does not recognise these parameters: give a checkpoint of an architecture it supports."
            ) from error
        except Exception as error:  # each architecture fails in its own way on parameters that only resemble its own
            reason = str(error).strip().split("\n")[-1].strip() or type(error).__name__
            raise ValueError(
                f"spandrel cannot build a network from these parameters ({reason}): they may be of a variant that it does not know."
            ) from error
        if model.purpose not in PURPOSES or (model.input_channels, model.output_channels) not in (
            (3, 3),
            (1, 1),
        ):
            raise ValueError(
                f"{model.architecture.name} maps {model.input_channels} channels to {model.output_channels} for {model.purpose}: "
                "give a network that restores RGB or grey images."
            )
        self.descriptor, self.network, self.scale = model, model.model, model.scale
        self.allows_shortcuts = model.architecture.id in CONVOLUTIONAL
        return self.state_dict()

    def restore(self, frames: Tensor) -> Tensor:
        if self.descriptor is None:
            raise ValueError(
                "the network 'image' is defined by its checkpoint: give one as its weights."
            )
        images = frames.unflatten(1, (-1, self.descriptor.input_channels)).flatten(0, 1)
        images = images.contiguous().clone()  # some normalise their input in place
        if self.network.training:
            height, width = images.shape[-2:]
            right, below = self.descriptor.size_requirements.get_padding(width, height)
            # spandrel's public call clamps, and sets evaluation mode.
            restored = self.descriptor._call_fn(self.network, pad_frames(images, below, right))
            restored = restored[..., : self.scale * height, : self.scale * width]
        else:
            # Unwrapped from spandrel's inference mode, under which the operations of some
            # architectures cannot be counted.
            call = inspect.unwrap(type(self.descriptor).__call__)
            restored = torch.cat([call(self.descriptor, image[None]) for image in images])
        return restored.reshape(len(frames), 3, *restored.shape[-2:])

    @staticmethod
    def options_of(state: Mapping[str, Tensor]) -> Options | None:
        try:
            from spandrel import MAIN_REGISTRY, canonicalize_state_dict
        except ImportError:
            return None
        canonical = canonicalize_state_dict(dict(state))
        return {} if any(known.detect(canonical) for known in MAIN_REGISTRY) else None
