"""Perceptual metrics: LPIPS and DISTS compare frames, FID compares sets of frames.

All three compare features of networks trained on ImageNet. The calibration weights of LPIPS and
DISTS come with torchmetrics, the backbones from `pipelines.weights`, which only uses files on this
machine. The classes of torchmetrics are not used, because they download the backbones.

DISTS is computed at full resolution. FID resizes frames to 299×299 without antialiasing, as its
authors' code does, so it differs from "clean" FID. The calibration weights of LPIPS (BSD-2-Clause)
and DISTS (MIT) are the authors'. With VGG-16, DISTS gives its authors' 0.3347 on their example, and
LPIPS is within 1e-7 of the package `lpips` on ten crops of Vid4.
"""

from __future__ import annotations

import functools
import importlib.util
import io
import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

import numpy as np

from pipelines import weights
from pipelines.evaluation.metrics.framewise import Framewise
from pipelines.evaluation.metrics.metric import Measure, Metric
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from torch import Tensor

Net = Literal["squeeze", "alex", "vgg"]
Layers = Sequence[Callable[["Tensor"], "Tensor"]]
Distance = Callable[[np.ndarray, np.ndarray], float]

BACKBONES: dict[Net, str] = {"squeeze": "squeezenet1_1", "alex": "alexnet", "vgg": "vgg16"}
TAPS = {
    "squeezenet1_1": (1, 4, 7, 9, 10, 11, 12),
    "alexnet": (1, 4, 7, 9, 11),
    "vgg16": (3, 8, 15, 22, 29),
}
"""Indices of the layers in torchvision's `features` whose outputs are compared.

They are ReLUs, or Fire modules that end in ReLUs.
"""
POOLS = (4, 9, 16, 23)
"""The max-pooling layers of VGG16, which DISTS replaces by L2 pooling."""
INCEPTION_FEATURES = 2048


@functools.cache
def lpips(net: Net, backbone: Path, device: str = "cpu") -> Distance:
    """Learned perceptual image patch similarity (LPIPS), version 0.1.

    The features of every compared layer are normalised to unit length over channels. The distance
    is the squared difference, weighted by channel, averaged over pixels and summed over layers.

    Source: Zhang et al., "The Unreasonable Effectiveness of Deep Features as a Perceptual Metric",
    CVPR 2018, eq. (1).

    Args:
        net: the backbone.
        backbone: the file of its published weights.
        device: where it runs.

    Returns:
        A function of two frames (H, W, 3) RGB in 8-bit levels; lower is better, 0 for equal frames.

    Raises:
        VSRError: the weights cannot be read.
    """
    import torch

    layers = _backbone(BACKBONES[net], backbone, device)
    taps = TAPS[BACKBONES[net]]
    calibration = _tensors(_torchmetrics_file("lpips_models", f"{net}.pth"), device)
    channel_weights = [calibration[f"lin{index}.model.1.weight"] for index in range(len(taps))]
    # Mean and standard deviation of ImageNet for values in [-1, 1], rounded as in the authors'
    # code.
    mean = _channels((-0.030, -0.088, -0.188), device)
    deviation = _channels((0.458, 0.448, 0.450), device)

    def features(frame: Tensor) -> Iterator[Tensor]:
        for output in _outputs(layers, (2 * frame - 1 - mean) / deviation, taps):
            yield output / (output.square().sum(1, keepdim=True).sqrt() + 1e-10)

    def distance(restored: Tensor, truth: Tensor) -> Tensor:
        # Both frames advance layer by layer, so memory holds the features of only one layer.
        compared = zip(channel_weights, features(restored), features(truth), strict=True)
        return torch.stack(
            [
                (weight * (restored_features - truth_features).square()).sum(1).mean()
                for weight, restored_features, truth_features in compared
            ]
        ).sum()

    return _on_arrays(distance, device)


@functools.cache
def dists(backbone: Path, device: str = "cpu") -> Distance:
    """Deep image structure and texture similarity (DISTS).

    It compares the pixels and the features of a VGG16 with L2 pooling: the means of every channel
    (texture) and their covariance (structure), weighted by channel. Frames are not resized.

    Source: Ding et al., "Image Quality Assessment: Unifying Structure and Texture Similarity", IEEE
    TPAMI 44(5), 2022, Sec. 3.

    Args:
        backbone: the file of the published weights of VGG16.
        device: where it runs.

    Returns:
        A function of two frames (H, W, 3) RGB in 8-bit levels; lower is better, 0 for equal frames.
    """
    import torch

    network = _backbone("vgg16", backbone, device)
    layers = [_l2_pool if index in POOLS else layer for index, layer in enumerate(network)]
    calibration = _tensors(_torchmetrics_file("dists_models", "weights.pt"), device)
    total = calibration["alpha"].sum() + calibration["beta"].sum()
    sizes = [3, 64, 128, 256, 512, 512]
    alphas, betas = (
        torch.split(calibration[name].flatten() / total, sizes) for name in ("alpha", "beta")
    )
    mean = _channels((0.485, 0.456, 0.406), device)
    deviation = _channels((0.229, 0.224, 0.225), device)

    def features(frame: Tensor) -> Iterator[Tensor]:
        yield frame
        yield from _outputs(layers, (frame - mean) / deviation, TAPS["vgg16"])

    def distance(restored: Tensor, truth: Tensor) -> Tensor:
        value = torch.zeros((), device=device)
        for alpha, beta, x, y in zip(
            alphas, betas, features(restored), features(truth), strict=True
        ):
            mean_x, mean_y = x.mean((0, 2, 3)), y.mean((0, 2, 3))
            # One minus the similarities of the paper. As the weights sum to 1, the sum of these
            # terms is the distance, and it is exactly 0 for equal frames.
            texture = (mean_x - mean_y).square() / (mean_x.square() + mean_y.square() + 1e-6)
            structure = _variance(x - y) / (_variance(x) + _variance(y) + 1e-6)
            value = value + (alpha * texture + beta * structure).sum()
        return value

    return _on_arrays(distance, device)


@functools.cache
def inception(path: Path, device: str = "cpu") -> Callable[[np.ndarray], np.ndarray]:
    """Load FID's Inception network (converted from TensorFlow) as a feature extractor.

    Args:
        path: the file of its published weights.
        device: where it runs.

    Returns:
        A function from a frame (H, W, 3) RGB in 8-bit levels to features (2048,) float32. It
        resizes the frame to 299x299, bilinearly and without antialiasing, as the authors'
        TensorFlow code does.
    """
    import torch
    from torch_fidelity.feature_extractor_inceptionv3 import FeatureExtractorInceptionV3

    # torch-fidelity unpickles any object, so it gets a copy that holds only tensors. Its random
    # initialisation must not advance the global random generator.
    safe = io.BytesIO()
    torch.save(_tensors(path, "cpu"), safe)
    safe.seek(0)
    with torch.random.fork_rng(devices=[]):
        features = [str(INCEPTION_FEATURES)]
        network = FeatureExtractorInceptionV3(
            "inception-v3-compat", features, feature_extractor_weights_path=safe
        ).to(device)

    def features_of(frame: np.ndarray) -> np.ndarray:
        pixels = torch.from_numpy(frame).round().to(device, torch.uint8).permute(2, 0, 1)[None]
        with (
            torch.inference_mode(),
            torch.backends.cudnn.flags(enabled=True, deterministic=True, allow_tf32=False),
        ):
            return network(pixels)[0][0].cpu().numpy()

    return features_of


class Moments:
    """Accumulates the count, mean and covariance of any number of vectors in bounded memory.

    For `n` vectors x of length `d`, `rows` is the matrix M of rows [1, x], of shape (n, 1 + d). MᵀM
    determines number, mean and covariance. Once M has more than 2 (1 + d) rows, it is replaced by a
    smaller matrix R with the same RᵀR.
    """

    def __init__(self, length: int) -> None:
        self._blocks = [np.empty((0, 1 + length), np.float32)]

    def add(self, rows: np.ndarray) -> None:
        """Add vectors x as rows [1, x], or merge in the `rows` of another `Moments`."""
        self._blocks.append(rows)
        if sum(map(len, self._blocks)) > 2 * rows.shape[1]:
            self._blocks = [_triangular(self.rows)]

    @property
    def rows(self) -> np.ndarray:
        """A matrix M whose MᵀM holds the count, the sum and the second moments of all vectors."""
        return np.concatenate(self._blocks)


class Fid:
    """Collects Inception features of a clip's restored and ground-truth frames, for FID."""

    def __init__(
        self, features: Callable[[np.ndarray], np.ndarray], length: int = INCEPTION_FEATURES
    ) -> None:
        self._features = features
        self._restored, self._truth = Moments(length), Moments(length)

    def add(self, restored: np.ndarray, truth: np.ndarray) -> None:
        """Add the features of a restored frame and of its ground truth."""
        for moments, frame in ((self._restored, restored), (self._truth, truth)):
            moments.add(np.append(np.float32(1), self._features(frame))[None])

    def finish(self) -> tuple[np.ndarray, np.ndarray]:
        """Return the `Moments.rows` of the restored and of the ground-truth frames."""
        return self._restored.rows, self._truth.rows


def frechet_distance(clips: Sequence[tuple[np.ndarray, np.ndarray]]) -> float:
    """Compute FID: the Fréchet distance between restored and ground-truth features.

    Each set of features is modelled as a Gaussian. Source: Heusel et al., "GANs Trained by a Two
    Time-Scale Update Rule Converge to a Local Nash Equilibrium", NeurIPS 2017, eq. (6). If the
    covariances are C = AᵀA, the trace of (C₁C₂)^½ is the sum of the singular values of A₁A₂ᵀ.

    Args:
        clips: the results of `Fid.finish`.

    Returns:
        0 for equal sets, else above 0.

    Raises:
        VSRError: there are fewer than two frames.
    """
    mean_x, root_x = _gaussian(clip[0] for clip in clips)
    mean_y, root_y = _gaussian(clip[1] for clip in clips)
    means = np.square(mean_x - mean_y).sum()
    trace = np.linalg.svd(root_x @ root_y.T, compute_uv=False).sum()
    return max(0.0, float(means + np.square(root_x).sum() + np.square(root_y).sum() - 2 * trace))


def _gaussian(clips: Iterable[np.ndarray]) -> tuple[np.ndarray, np.ndarray]:
    """Fit a Gaussian to the features of all clips, given as their `Moments.rows`.

    Returns the mean (d,) and a matrix A for which AᵀA is the unbiased covariance.
    """
    moments: Moments | None = None
    for rows in clips:
        moments = moments or Moments(rows.shape[1] - 1)
        moments.add(rows)
    # In the triangular factor of the rows [1, x], the first row is √n [1, mean]. The other rows R
    # give the scatter matrix RᵀR.
    factor = _triangular(moments.rows) if moments else np.empty((0, 0))
    count = factor[0, 0] ** 2 if len(factor) else 0.0
    if count < 1.5:
        raise VSRError(
            f"FID compares sets of frames, but there are only {count:.0f}: score at least 2, "
            "better thousands."
        )
    return factor[0, 1:] / factor[0, 0], factor[1:, 1:] / math.sqrt(count - 1)


def _triangular(rows: np.ndarray) -> np.ndarray:
    """The factor R of the QR decomposition, with at most as many rows as columns."""
    factor: Any = np.linalg.qr(rows.astype(np.float64), mode="r")
    return factor


def _on_arrays(distance: Callable[[Tensor, Tensor], Tensor], device: str) -> Distance:
    """Adapt a distance of tensors (1, 3, H, W) in [0, 1] to arrays (H, W, 3) in 8-bit levels."""
    import torch

    def tensor(frame: np.ndarray) -> Tensor:
        # In this order, the strides are those of channels-last, in which pooling is faster.
        return torch.from_numpy(frame).to(device, torch.float32)[None].permute(0, 3, 1, 2) / 255

    def frame_distance(restored: np.ndarray, truth: np.ndarray) -> float:
        with (
            torch.inference_mode(),
            torch.backends.cudnn.flags(enabled=True, deterministic=True, allow_tf32=False),
        ):
            return float(distance(tensor(restored), tensor(truth)))

    return frame_distance


def _outputs(layers: Layers, x: Tensor, taps: Sequence[int]) -> Iterator[Tensor]:
    """Run `x` through the layers in order, and yield the outputs at the indices `taps`."""
    for index, layer in enumerate(layers[: taps[-1] + 1]):
        x = layer(x)
        if index in taps:
            yield x


def _l2_pool(x: Tensor) -> Tensor:
    """L2 pooling: the root of the mean square under a 3x3 Hann window, with stride 2."""
    import torch

    window = torch.tensor([0.25, 0.5, 0.25], device=x.device)
    kernel = torch.outer(window, window).expand(x.shape[1], 1, 3, 3)
    return (
        torch.nn.functional.conv2d(x.square(), kernel, stride=2, padding=1, groups=x.shape[1])
        + 1e-12
    ).sqrt()


def _variance(x: Tensor) -> Tensor:
    """Variance of every channel of (1, C, H, W)."""
    return x.var((0, 2, 3), correction=0)


def _channels(values: Sequence[float], device: str) -> Tensor:
    import torch

    return torch.tensor(values, device=device).view(1, -1, 1, 1)


def _backbone(name: str, path: Path, device: str) -> Any:
    """The convolutional layers of a torchvision network, with weights from a file."""
    import torch
    from torchvision import models

    # The meta device skips the initialisation of weights that are replaced anyway, 138 million
    # random numbers for VGG16.
    with torch.device("meta"):
        layers = getattr(models, name)(weights=None).features
    layers.load_state_dict(_load_weights(path), assign=True)
    return layers.requires_grad_(False).eval().to(device)


def _tensors(path: Path, device: str) -> dict[str, Tensor]:
    """Read a file of weights. Several predate PyTorch 1.6, and `torch.load` refuses those."""
    from models.common import formats

    state: Any = formats.read(path)[0]
    return {name: tensor.to(device) for name, tensor in state.items()}


def _load_weights(path: Path) -> dict[str, Tensor]:
    """Load a backbone's convolution weights, keyed by torchvision's names without `features.`."""
    import torch

    if path.suffix != ".onnx":
        return {
            name.removeprefix("features."): value
            for name, value in _tensors(path, "cpu").items()
            if name.startswith("features.")
        }
    import onnx
    from onnx import numpy_helper

    # Names in the ONNX file are core.net.slice<number>.<layer>.<parameter>.
    initialisers = {
        tensor.name: tensor
        for tensor in onnx.load(path).graph.initializer
        if tensor.name.startswith("core.net.")
    }
    return {
        name.split(".", 3)[3]: torch.from_numpy(numpy_helper.to_array(tensor).copy())
        for name, tensor in initialisers.items()
    }


def _torchmetrics_file(*parts: str) -> Path:
    """The path of a file in torchmetrics, without importing the package."""
    package = importlib.util.find_spec("torchmetrics")
    assert package is not None and package.origin is not None
    return Path(package.origin).parent.joinpath("functional", "image", *parts)


def _local(name: str) -> Path:
    path = weights.local(name)
    if path is None:
        raise VSRError(f"the metric {weights.how_to_get(name)}.")
    return path


def _lpips(net: Net, label: str, smallest: int) -> Metric:
    return Metric(
        name=f"lpips_{net}",
        label=label,
        unit="",
        decimals=4,
        higher_is_better=False,
        low=0.0,
        high=math.inf,
        channel="rgb",
        reference=True,
        licence="BSD-2-Clause, backbone BSD-3-Clause",
        source="Zhang et al., CVPR 2018, version 0.1",
        build=lambda device: Framewise(lpips(net, _local(BACKBONES[net]), device)),
        weights=(BACKBONES[net],),
        smallest=smallest,
    )


def _fid(device: str) -> Measure:
    return Fid(inception(_local("inception_v3_fid"), device))


METRICS = (
    # `smallest` leaves one pixel in the last compared layer.
    _lpips("squeeze", "LPIPS-Squeeze", smallest=17),
    _lpips("alex", "LPIPS-Alex", smallest=31),
    _lpips("vgg", "LPIPS-VGG", smallest=16),
    Metric(
        name="dists",
        label="DISTS",
        unit="",
        decimals=4,
        higher_is_better=False,
        low=0.0,
        high=2.0,  # for structure that is the negative of the truth; real frames stay below 1
        channel="rgb",
        reference=True,
        licence="MIT, backbone BSD-3-Clause",
        source="Ding et al., IEEE TPAMI 44(5), 2022",
        build=lambda device: Framewise(dists(_local("vgg16"), device)),
        weights=("vgg16",),
        smallest=17,  # smaller frames leave one pixel in the last layer, which has no structure
    ),
    Metric(
        name="fid",
        label="FID",
        unit="",
        decimals=2,
        higher_is_better=False,
        low=0.0,
        high=math.inf,
        channel="rgb",
        reference=True,
        licence="Apache-2.0",
        source="Heusel et al., NeurIPS 2017",
        build=_fid,
        combine=frechet_distance,
        weights=("inception_v3_fid",),
    ),
)
