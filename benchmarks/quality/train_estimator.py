"""Trains the blur and noise estimator: python -m benchmarks.quality.train_estimator

The training data has no real footage. Images that come with scikit-image, scikit-learn and
matplotlib, and frames of the training clips of `parallax`, are panned, blurred, downscaled, made
noisy and compressed by the steps of this project's recipes. The small network of `estimator.py`
learns to predict the degradation from their spectra. All randomness comes from one seed.
"""

from __future__ import annotations

import argparse
import math
import multiprocessing
import sys
from pathlib import Path

import numpy as np
import torch
from safetensors.numpy import save_file
from torch import Tensor, nn

from pipelines.clips import synthetic, video
from pipelines.clips.levels import quantise
from pipelines.degradations import filtering, noise
from pipelines.degradations.estimation import estimator, spectra
from pipelines.degradations.estimation.estimator import FILE, QUIET
from pipelines.params import Parallax
from pipelines.support.colour import LUMA

SEED = 16
SAMPLES = 7000
FRAMES = 3
LARGEST = (128, 176)
"""Maximum (height, width) of a sample, in pixels of the degraded clip."""

_pictures: list[tuple[str, np.ndarray]] = []


def pictures() -> list[tuple[str, np.ndarray]]:
    """Load the source images of the training data, as (name, (H, W, 3) uint8) pairs."""
    import skimage.data
    from matplotlib import cbook
    from PIL import Image
    from sklearn.datasets import load_sample_image

    names = (
        "astronaut",
        "brick",
        "camera",
        "cat",
        "coffee",
        "coins",
        "grass",
        "gravel",
        "hubble_deep_field",
        "moon",
        "page",
        "rocket",
        "text",
    )
    images = [(name, getattr(skimage.data, name)()) for name in names]
    images = [
        (name, np.repeat(image[..., None], 3, -1) if image.ndim == 2 else image)
        for name, image in images
    ]
    images += [("motorcycle", skimage.data.stereo_motorcycle()[0])]
    images += [(name, load_sample_image(f"{name}.jpg")) for name in ("china", "flower")]
    images += [
        (
            "grace_hopper",
            np.asarray(
                Image.open(cbook.get_sample_data("grace_hopper.jpg", asfileobj=False)).convert(
                    "RGB"
                )
            ),
        )
    ]
    spec = Parallax(
        kind="parallax", source="data/code/parallax.json", seed=0, height=432, width=768, frames=2,
        clips={"train": 12, "validation": 1, "test": 1}, rendered=None,
    )  # fmt: skip
    images += [
        (name, next(synthetic.render(spec, name))["rgb"])
        for name, split in synthetic.clips(spec)
        if split == "train"
    ]
    return images


def _log_uniform(rng: np.random.Generator, low: float, high: float) -> float:
    return float(math.exp(rng.uniform(math.log(low), math.log(high))))


def sample(index: int) -> tuple[int, np.ndarray, float | None, np.ndarray] | None:
    """Generate training sample `index`, a randomly degraded clip; None if it has too little detail.

    Returns:
        The index of its source image, its spectra, its x264 CRF (None if uncompressed), and the
        targets: the kernel's `log_covariance`, the log standard deviation of the noise in luma
        (plus `QUIET`), and the upscaling factor.
    """
    rng = np.random.default_rng([SEED, index])
    image_index = int(rng.integers(len(_pictures)))
    scale = int(rng.choice([1, 2, 3, 4], p=[0.25, 0.15, 0.15, 0.45]))
    upscaling = float(rng.choice([1.5, 2, 2.5, 3])) if rng.random() < 0.2 else 1.0
    clip = _pan_clip(rng, _pictures[image_index][1], scale, upscaling)
    least, most = (0.5, 4.5) if scale == 1 else (0.3, 5.0)
    sigma_x = _log_uniform(rng, least, most)
    sigma_y = sigma_x if rng.random() < 0.25 else _log_uniform(rng, least, most)
    theta = rng.uniform(-math.pi, math.pi)
    side = 2 * math.ceil(3.5 * max(sigma_x, sigma_y)) + 3
    clip = filtering.anisotropic(
        clip, filtering.block_kernel(side, sigma_x, sigma_y, theta, scale)[None], scale
    )
    if upscaling > 1:
        mode = str(rng.choice(["bilinear", "bicubic"]))
        clip = nn.functional.interpolate(
            clip, scale_factor=upscaling, mode=mode, align_corners=False
        ).clamp(0, 255)
        clip = clip[..., : clip.shape[-2] // 2 * 2, : clip.shape[-1] // 2 * 2]
    level = 0.0
    kind = rng.random()
    if kind > 0.35:
        grey = bool(rng.random() < 0.5)
        clean = clip
        if kind > 0.6:
            clip = noise.gaussian(
                clip, [_log_uniform(rng, 0.7, 32)] * FRAMES, grey, index, range(FRAMES)
            )
        else:
            clip = noise.poisson(
                clip, [_log_uniform(rng, 0.05, 3)] * FRAMES, grey, index, range(FRAMES)
            )
        inside = (clean > 20) & (clean < 235)
        added = ((clip - clean) * torch.tensor(LUMA).view(3, 1, 1)).sum(1)[inside.all(1)]
        if added.numel() < 1000:
            return None
        level = float(added.std())
    frames = [quantise(frame) for frame in clip]
    crf = None
    if rng.random() < 0.25:
        crf = float(rng.integers(8, 41))
        with video.recompressed(frames, 25, "libx264", crf=int(crf), preset="medium") as (
            decoded,
            _,
        ):
            frames = list(decoded)
    measured = spectra.spectra([spectra.luma(frame) for frame in frames[1:]])
    if measured is None:
        return None
    targets = [
        *log_covariance(sigma_x / scale, sigma_y / scale, theta),
        math.log(level + QUIET),
        upscaling,
    ]
    return image_index, measured, crf, np.array(targets)


def _pan_clip(rng: np.random.Generator, image: np.ndarray, scale: int, larger: float) -> Tensor:
    """Make a clip by panning a window over an image: (FRAMES, 3, H, W) in 8-bit levels.

    It is at most `LARGEST` once downscaled by `scale` and upscaled by `larger`. The image is first
    downscaled slightly, to make it sharp, and gets a random contrast.
    """
    shrink = rng.uniform(1.0, 1.6) * (1.5 if scale == 1 else 1.0)
    step = rng.integers(-3, 4, 2) * (rng.random() < 0.7)
    reach = 3 * FRAMES
    room = [int(side / shrink) for side in image.shape[:2]]
    size = [
        max(
            48 * scale, min(int(most / larger) * scale, side - 2 * reach) // (2 * scale) * 2 * scale
        )
        for most, side in zip(LARGEST, room, strict=True)
    ]
    size = [
        min(wanted, (side - 2 * reach) // (2 * scale) * 2 * scale)
        for wanted, side in zip(size, room, strict=True)
    ]
    first = [
        int(rng.integers(0, side - wanted - 2 * reach + 1))
        for side, wanted in zip(room, size, strict=True)
    ]
    (y, x) = (int(start * shrink) for start in first)
    (height, width) = (int((wanted + 2 * reach) * shrink) for wanted in size)
    crop = (
        torch.from_numpy(image[y : y + height, x : x + width].copy()).permute(2, 0, 1)[None].float()
    )
    crop = nn.functional.interpolate(
        crop,
        size=[wanted + 2 * reach for wanted in size],
        mode="bicubic",
        antialias=True,
        align_corners=False,
    )
    crop = ((crop.clamp(0, 255) - 128) * rng.uniform(0.5, 1.1) + 128 + rng.uniform(-30, 30)).clamp(
        0, 255
    )
    corners = [(reach + t * int(step[0]), reach + t * int(step[1])) for t in range(FRAMES)]
    clip = torch.cat(
        [crop[..., top : top + size[0], left : left + size[1]] for top, left in corners]
    )
    return clip.transpose(-1, -2) if rng.random() < 0.5 else clip


def log_covariance(sigma_x: float, sigma_y: float, theta: float) -> tuple[float, float, float]:
    """The entries xx, yy and xy of the matrix logarithm of the kernel's covariance."""
    first, second = 2 * math.log(sigma_x), 2 * math.log(sigma_y)
    cos, sin = math.cos(theta), math.sin(theta)
    return (
        first * cos * cos + second * sin * sin,
        first * sin * sin + second * cos * cos,
        (first - second) * sin * cos,
    )


def draw(path: Path, count: int, workers: int) -> None:
    """Generate `count` degraded clips, and save their spectra and targets to `path` (.npz)."""
    torch.set_num_threads(1)
    _pictures[:] = pictures()  # inherited by the forked workers
    with multiprocessing.get_context("fork").Pool(workers) as pool:
        rows = []
        for index, row in enumerate(pool.imap(sample, range(count), chunksize=20)):
            rows.append(row)
            if index % 500 == 0:
                print(f"degraded {index} of {count} clips", file=sys.stderr, flush=True)
    samples = [row for row in rows if row is not None]
    numbers, measurements, levels, targets = zip(*samples, strict=True)
    np.savez(
        path,
        number=numbers,
        measured=np.stack(measurements).astype(np.float32),
        quantiser=[math.nan if level is None else level for level in levels],
        target=np.stack(targets),
    )


COMPONENTS, WIDTH = 72, 96
"""Number of principal components of the features, and width of the hidden layers."""
MEMBERS, EPOCHS, BATCH = 2, 50, 256
OUTPUTS = 5


def _network() -> nn.Sequential:
    sides = (COMPONENTS, WIDTH, WIDTH)
    hidden: list[nn.Module] = []
    for width, next_width in zip(sides, sides[1:], strict=False):
        hidden += [nn.Linear(width, next_width), nn.SiLU(), nn.Dropout(0.1)]
    return nn.Sequential(*hidden, nn.Linear(WIDTH, 2 * OUTPUTS))


def _loss(out: Tensor, target: Tensor, weight: Tensor) -> Tensor:
    """Gaussian negative log likelihood, weighted per target."""
    mean, log_variance = out[:, :OUTPUTS], out[:, OUTPUTS:].clamp(-9, 6)
    return (
        weight * ((target - mean).square() * (-log_variance).exp() + log_variance)
    ).sum() / weight.sum()


def fit(path: Path, held: frozenset[int] = frozenset()) -> dict[str, np.ndarray]:
    """Train the estimator on the samples that `draw` saved at `path`.

    Samples from the source images whose indices are in `held` are held out.

    Returns:
        The parameters as `estimator.py` reads them.
    """
    samples = np.load(path)
    use = ~np.isin(samples["number"], list(held))
    measured, targets = samples["measured"][use].astype(np.float64), samples["target"][use]
    levels = [None if math.isnan(level) else float(level) for level in samples["quantiser"][use]]
    rows, goals = [], []
    for flip in (False, True):
        for turn in (False, True):
            view = spectra.mirrored(measured) if flip else measured
            view = spectra.transposed(view) if turn else view
            goal = targets.copy()
            goal[:, 2] *= -1 if flip else 1
            goal[:, :2] = goal[:, 1::-1] if turn else goal[:, :2]
            rows.append(
                np.stack([spectra.features(*each) for each in zip(view, levels, strict=True)])
            )
            goals.append(goal)
    inputs, target = np.concatenate(rows), np.concatenate(goals)
    centre = inputs.mean(0)
    _, vectors = np.linalg.eigh(np.cov((inputs[::2] - centre).T))
    project = vectors[:, ::-1][:, :COMPONENTS]
    spread = ((inputs - centre) @ project).std(0)
    # Round the projection to the precision in which it is stored.
    project = (project / np.maximum(spread, 0.01 * spread[0])).astype(np.float16).astype(np.float64)
    x, y = torch.from_numpy((inputs - centre) @ project).float(), torch.from_numpy(target).float()
    weight = torch.ones_like(y)
    weight[:, :3] = (y[:, 4:] == 1).float()
    weights = {
        "centre": centre,
        "project": project,
        "members": np.array(MEMBERS),
        "calibration": np.ones(OUTPUTS),
    }
    steps = len(x) // BATCH
    for member in range(MEMBERS):
        torch.manual_seed(SEED + member)
        network = _network()
        optimiser = torch.optim.AdamW(network.parameters(), 2e-3, weight_decay=0.02)
        schedule = torch.optim.lr_scheduler.OneCycleLR(optimiser, 3e-3, total_steps=EPOCHS * steps)
        for epoch in range(EPOCHS):
            total = 0.0
            for batch in torch.randperm(len(x))[: steps * BATCH].view(-1, BATCH):
                loss = _loss(network(x[batch]), y[batch], weight[batch])
                optimiser.zero_grad()
                loss.backward()
                optimiser.step()
                schedule.step()
                total += float(loss.detach())
            if epoch % 10 == 9:
                print(
                    f"member {member}, epoch {epoch + 1}: {total / steps:.4f}",
                    file=sys.stderr,
                    flush=True,
                )
        linear = [layer for layer in network if isinstance(layer, nn.Linear)]
        for index, layer in enumerate(linear):
            weights |= {
                f"{member}.{index}.{name}": value.detach().numpy()
                for name, value in layer.named_parameters()
            }
    return {
        name: np.asarray(value, np.float16 if name == "project" else np.float32)
        for name, value in weights.items()
    }


def calibrated(path: Path) -> dict[str, np.ndarray]:
    """Train the estimator on the samples at `path`, and return weights with a calibration.

    The calibration scales the predicted standard deviations so that ±1.645 of them cover 90 % of
    the errors on held-out images.
    """
    samples = np.load(path)
    held = frozenset(range(1, int(samples["number"].max()) + 1, 4))
    trial = fit(path, held)
    z_scores = []
    for index in np.flatnonzero(np.isin(samples["number"], list(held))):
        level = float(samples["quantiser"][index])
        prediction = estimator.estimate(
            samples["measured"][index].astype(float), None if math.isnan(level) else level, trial
        )
        z_scores.append((samples["target"][index] - prediction.mean) / prediction.deviation)
    errors = np.abs(np.array(z_scores))
    not_upscaled = samples["target"][np.isin(samples["number"], list(held))][:, 4] == 1
    factors = []
    for column in range(OUTPUTS):
        counted = errors[not_upscaled] if column < 3 else errors
        factors.append(np.quantile(counted[:, column], 0.9) / estimator.NINETY)
    print(f"calibration factors of the deviations: {np.round(factors, 2)}", file=sys.stderr)
    return {**fit(path), "calibration": np.asarray(factors, np.float32)}


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument(
        "--keep", type=Path, required=True, help="file to save the spectra of the degraded clips in"
    )
    parser.add_argument("--workers", type=int, default=2)
    parser.add_argument("--samples", type=int, default=SAMPLES)
    given = parser.parse_args()
    if not given.keep.exists():
        draw(given.keep, given.samples, given.workers)
    save_file(calibrated(given.keep), FILE)
