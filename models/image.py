"""Pretrained single-image networks, loaded by spandrel (the optional extra `image`).

spandrel (MIT) recognises some forty architectures by the names and shapes of their parameters. The
checkpoint alone defines the network, so it has no options.
"""

from __future__ import annotations

import inspect
import warnings
from collections.abc import Mapping
from typing import Any

import torch
from torch import Tensor

from models.backbones.adapter import PREFIX, ImageAdapter
from models.common.registry import Options, pad_frames, register

INSTALL = "networks of single images need spandrel, which is not installed: `pip install spandrel`."


KNOWN_SPANDREL = "0.4."
"""The releases whose private `_call_fn` may be used."""

PURPOSES = ("SR", "Restoration")

CONVOLUTIONAL = ("Compact", "ESRGAN", "RCAN", "RealCUGAN", "SPAN", "SwiftSRGAN")
"""The architectures that are tested with channels-last tensors and native kernels."""


@register("image")
class Image(ImageAdapter):
    """Any architecture known to spandrel that restores RGB images.

    Among them are Real-ESRGAN, SwinIR, HAT, DAT and SPAN. Frames are restored independently. A
    network for grey images restores red, green and blue one by one.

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
                {key.removeprefix(PREFIX): value for key, value in state.items()}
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

    def restore(self, frames: Tensor, **priors: Tensor) -> Tensor:
        if self.descriptor is None:
            raise ValueError(
                "the network 'image' is defined by its checkpoint: give one as its weights."
            )
        images = frames.unflatten(1, (-1, self.descriptor.input_channels)).flatten(0, 1)
        images = images.contiguous().clone()  # some normalise their input in place
        if self.network.training:
            height, width = images.shape[-2:]
            right, below = self.descriptor.size_requirements.get_padding(width, height)
            restored = self._training_call(pad_frames(images, below, right))
            restored = restored[..., : self.scale * height, : self.scale * width]
        else:
            restored = torch.cat([self._public_call(image[None]) for image in images])
        return restored.reshape(len(frames), 3, *restored.shape[-2:])

    def _public_call(self, images: Tensor) -> Tensor:
        """spandrel's call, which sets evaluation mode and clamps.

        It is unwrapped from inference mode, under which the operations of some architectures cannot
        be counted.
        """
        return inspect.unwrap(type(self.descriptor).__call__)(self.descriptor, images)

    def _training_call(self, images: Tensor) -> Tensor:
        """Restore (N, C, h, w) in training mode; without clamping if spandrel's version is known."""
        import spandrel

        if spandrel.__version__.startswith(KNOWN_SPANDREL):
            return self.descriptor._call_fn(self.network, images)
        warnings.warn(
            f"under spandrel {spandrel.__version__}, training clamps its frames to [0, 1], so "
            f"pixels beyond that get no gradient: install spandrel {KNOWN_SPANDREL}x to avoid it.",
            stacklevel=1,
        )

        def keep_training(*_: object) -> None:
            self.network.train()

        with self.network.register_forward_pre_hook(keep_training):
            return self._public_call(images)

    @staticmethod
    def options_of(state: Mapping[str, Tensor]) -> Options | None:
        try:
            from spandrel import MAIN_REGISTRY, canonicalize_state_dict
        except ImportError:
            return None
        canonical = canonicalize_state_dict(dict(state))
        is_known = any(known.detect(canonical) for known in MAIN_REGISTRY)
        return {} if is_known else None
