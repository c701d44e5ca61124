"""Loss functions. Frames are RGB in [0, 1]; every loss is a float32 scalar."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any, Literal

import torch
from torch import Tensor
from torch.nn import functional as F

from models.common import formats
from models.common.blocks import LUMA, to_luma
from pipelines.support.errors import VSRError, unknown

Form = Literal["vanilla", "lsgan", "hinge"]


def charbonnier(
    restored: Tensor, truth: Tensor, reduction: Literal["mean", "sum"] = "mean", eps: float = 1e-12
) -> Tensor:
    """Return the Charbonnier loss, the mean or sum of sqrt(difference² + eps).

    It is a smooth absolute difference between two tensors of the same shape.

    Lai et al., "Deep Laplacian Pyramid Networks", CVPR 2017, with BasicVSR's eps
    (CVPR 2021, Sec. 4). EDVR uses the sum.
    """
    distance = torch.sqrt((restored - truth).square() + eps)
    return distance.sum() if reduction == "sum" else distance.mean()


def psnr(restored: Tensor, truth: Tensor, floor: float = 1.5 / 255) -> Tensor:
    """Return minus the mean PSNR in dB of clips (N, T, 3, H, W) or frames (N, 3, H, W).

    Y, Cb and Cr have the weights 6, 1 and 1 (Ohm et al., "Comparison of the Coding Efficiency of
    Video Coding Standards", TCSVT 2012). `floor` is a root mean squared error that is added to that
    of every sample, so that flat crops do not dominate the gradient.
    """
    red, green, blue = (restored - truth).unbind(-3)
    luma = LUMA[0] * red + LUMA[1] * green + LUMA[2] * blue
    planes = (luma, (blue - luma) / 1.772, (red - luma) / 1.402)
    y, cb, cr = (10 * torch.log10(plane.square().flatten(1).mean(1) + floor**2) for plane in planes)
    return ((6 * y + cb + cr) / 8).mean()


def texture(restored: Tensor, truth: Tensor) -> Tensor:
    """Return the mean difference in local contrast between frames (..., 3, H, W) of at least 12x12.

    Contrast is the root mean square of the luma's first and second differences in several
    directions, over squares of 4x4 pixels, at two resolutions. It ignores where exactly an edge
    lies, so unlike a pixel loss it does not reward blur, and it needs no pretrained network. After
    the subband statistics of Portilla and Simoncelli, "A Parametric Texture Model", IJCV 2000.
    """

    def contrast(luma: Tensor) -> Tensor:
        centre, right, below = luma[:, 1:-1, 1:-1], luma[:, 1:-1, 2:], luma[:, 2:, 1:-1]
        across, down = right - centre, below - centre
        second = across + luma[:, 1:-1, :-2] - centre, down + luma[:, :-2, 1:-1] - centre
        bands = torch.stack([across, down, luma[:, 2:, 2:] - centre, right - below, *second], 1)
        return (F.avg_pool2d(bands.square(), 4) + 255**-2).sqrt()

    lumas = [to_luma(frames).flatten(0, -3) for frames in (restored, truth)]
    halves = [F.avg_pool2d(luma, 2) for luma in lumas]
    fine, coarse = (F.l1_loss(contrast(ours), contrast(theirs)) for ours, theirs in (lumas, halves))
    return (fine + coarse) / 2


def fft(restored: Tensor, truth: Tensor) -> Tensor:
    """Return the mean absolute difference between the Fourier coefficients of frames (..., H, W).

    The mean is over the real and imaginary parts.

    Cho et al., "Rethinking Coarse-to-Fine Approach in Single Image Deblurring", ICCV 2021, Eq. 9.
    """
    difference = torch.view_as_real(
        torch.fft.rfft2(restored.float()) - torch.fft.rfft2(truth.float())
    )
    return difference.abs().mean()


def frame_difference(restored: Tensor, truth: Tensor, squared: bool = False) -> Tensor:
    """Return the L1 or, if `squared`, the MSE loss between two clips' frame-to-frame differences.

    The clips are (N, T, C, H, W), with T at least 2.

    Yang et al., "Motion-Guided Latent Diffusion for Temporally Consistent Real-world Video
    Super-resolution", ECCV 2024, Sec. 3.4. RDG (CVPR 2025) uses the squared form.
    """
    return (F.mse_loss if squared else F.l1_loss)(restored.diff(dim=1), truth.diff(dim=1))


def endpoint_error(
    flow: Tensor, truth: Tensor, weight: Tensor | None = None, eps: float = 1e-6
) -> Tensor:
    """Endpoint error: the mean Euclidean distance between two flows, in pixels.

    Args:
        flow, truth: (N, 2, H, W) in pixels.
        weight: (N, 1, H, W), the weight of each pixel; if all are 0, the error is 0.
        eps: added under the root, which has no gradient at 0.

    Returns:
        A scalar: the weighted mean of sqrt(dx² + dy² + eps).
    """
    length = torch.sqrt((flow - truth).square().sum(1, keepdim=True) + eps)
    if weight is None:
        return length.mean()
    return (length * weight).sum() / weight.sum().clamp_min(1e-6)


class Perceptual:
    """Perceptual loss: the L1 distance between VGG features, as a weighted sum over layers.

    It takes frames (..., 3, H, W), and compares the features before activation.

    Johnson et al., "Perceptual Losses for Real-Time Style Transfer and Super-Resolution", ECCV
    2016, Eq. 2, with the absolute difference and the features before activation of Wang et al.,
    "ESRGAN", ECCVW 2018, Sec. 3.3.

    Args:
        network: torchvision's `vgg16` or `vgg19`.
        file: its pretrained weights; None for a loss of tensors on the meta device.
        layers: loss weights by layer name; `conv3_4` is the fourth convolution after the second
            pooling.

    Raises:
        VSRError: there is no such layer, or the file belongs to another network.
    """

    def __init__(
        self, network: Literal["vgg16", "vgg19"], file: Path | None, layers: Mapping[str, float]
    ) -> None:
        from torchvision import models  # takes seconds, and no other loss needs it

        with torch.device("meta"):  # the parameters are replaced below: allocate none and draw none
            features = models.get_model(network).features
        indices = convolutions(features)
        for layer in layers:
            if layer not in indices:
                raise unknown(f"layer of {network}", layer, indices)
        self._weights = {indices[layer]: weight for layer, weight in layers.items()}
        if file is not None:
            _load(features, network, file)
        self._layers = features[: max(self._weights) + 1].requires_grad_(False).eval()
        self._statistics = torch.tensor([[0.485, 0.456, 0.406], [0.229, 0.224, 0.225]])

    def __call__(self, restored: Tensor, truth: Tensor) -> Tensor:
        with torch.no_grad():
            target = self._features(truth)
        layers = zip(self._weights.values(), self._features(restored), target, strict=True)
        return torch.stack(
            [weight * F.l1_loss(ours.float(), theirs.float()) for weight, ours, theirs in layers]
        ).sum()

    def _features(self, frames: Tensor) -> list[Tensor]:
        """Return the VGG features (N, C, h, w) of the frames at each layer that the loss uses."""
        self._statistics = self._statistics.to(frames.device)
        mean, deviation = self._statistics.view(2, 3, 1, 1)
        x = ((frames - mean) / deviation).flatten(0, -4)
        features = {}
        for index, layer in enumerate(self._layers.to(frames.device)):
            # VGG's own ReLU layers work in place and would overwrite the collected features.
            x = F.relu(x) if isinstance(layer, torch.nn.ReLU) else layer(x)
            if index in self._weights:
                features[index] = x
        return [features[index] for index in self._weights]


def _load(features: torch.nn.Sequential, network: str, file: Path) -> None:
    """Load the weights of a VGG's `features` from a checkpoint of the whole network."""
    try:
        state: Any = formats.read(file)[0]
        features.load_state_dict(
            {
                key.removeprefix("features."): value
                for key, value in state.items()
                if key.startswith("features.")
            },
            assign=True,
        )
    except Exception as error:  # each kind of damage raises a different exception in torch
        raise VSRError(
            f"{file} does not hold the parameters of {network}: remove it to download it again."
        ) from error


def convolutions(features: torch.nn.Sequential) -> dict[str, int]:
    """Map the name of each VGG convolution in the paper, `conv<block>_<number>`, to its index."""
    indices, block, number = {}, 1, 0
    for index, layer in enumerate(features):
        if isinstance(layer, torch.nn.MaxPool2d):
            block, number = block + 1, 0
        elif isinstance(layer, torch.nn.Conv2d):
            number += 1
            indices[f"conv{block}_{number}"] = index
    return indices


def deceive(form: Form, restored: Tensor) -> Tensor:
    """Return the generator's adversarial loss; see `discriminate` for the forms.

    It is low if the discriminator takes restored frames for real ones.

    Args:
        form: `vanilla` is the non-saturating form of Goodfellow et al.
        restored: the discriminator's logits of restored frames, of any shape.
    """
    if form == "hinge":
        return -restored.mean()
    return _against_label(form, restored, 1.0)


def discriminate(form: Form, restored: Tensor, truth: Tensor) -> dict[str, Tensor]:
    """Return the discriminator's losses on real frames (`real`) and restored ones (`restored`).

    Goodfellow et al., "Generative Adversarial Nets", NeurIPS 2014, Eq. 1 (`vanilla`); Mao et al.,
    "Least Squares Generative Adversarial Networks", ICCV 2017, Eq. 9 with labels 0 and 1 (`lsgan`);
    Lim and Ye, "Geometric GAN", 2017 (`hinge`).

    Args:
        restored, truth: logits, of any shapes.
    """
    if form == "hinge":
        return {"real": F.relu(1 - truth).mean(), "restored": F.relu(1 + restored).mean()}
    return {
        "real": _against_label(form, truth, 1.0),
        "restored": _against_label(form, restored, 0.0),
    }


def _against_label(form: Form, logits: Tensor, label: float) -> Tensor:
    labels = torch.full_like(logits, label)
    return (
        F.mse_loss(logits, labels)
        if form == "lsgan"
        else F.binary_cross_entropy_with_logits(logits, labels)
    )
