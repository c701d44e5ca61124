"""The embedded corpus `collage`: moving layers of photographs and procedural textures.

The layers drift, turn, zoom and deform over each other.

The corpus is made for training. A frame takes a few milliseconds, so a corpus can have a thousand
clips, and each has its own colours, sharpness, speed, motion blur and sensor noise. Unlike
`parallax`, it has no exact flow. Its splits share no texture with each other, or with the other
splits of `parallax`.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from functools import lru_cache

import cv2
import numpy as np

from pipelines.clips.synthetic import editing, textures
from pipelines.clips.synthetic.patterns import PATTERNS, noise
from pipelines.params import Collage, Split

PHOTOGRAPHS: dict[Split, dict[str, int]] = {
    "train": {
        "motorcycle_left.png": 8,
        "astronaut.png": 6,
        "coffee.png": 4,
        "rocket.jpg": 2,
        "gravel.png": 2,
        "ihc.png": 1,
        "brick.png": 1,
        "hubble_deep_field.jpg": 1,
    },
    "validation": {"flower.jpg": 4, "coins.png": 2, "moon.png": 1},
    "test": {"china.jpg": 4, "chelsea.png": 2, "camera.png": 2, "grass.png": 1},
}
"""The photographs of scikit-image and scikit-learn in each split, with their relative frequencies.
"""

_SHARES = {"photograph": 0.45, "pattern": 0.3, "leaves": 0.25}
# Plaster and hills have almost no detail to restore.
_PATTERNS = [name for name in PATTERNS if name not in ("plaster", "hills")]
_STILL = 0.1
"""Share of the clips whose background does not move.

Recurrent networks that were trained without such clips diverge on long static shots.
"""

_CRISP_SPEEDS = (0.8, 4.0)
"""The range of a crisp clip's speed, in pixels per frame: up to one pixel after downscaling by 4."""
_CRISP_ZOOM = 0.55
"""The factor on the size of a crisp clip's textures, which then alias more when downscaled."""

# A larger cache, because a split has more textures than a scene of `parallax`.
_load = lru_cache(maxsize=128)(textures.load.__wrapped__)


@dataclass(frozen=True)
class _Layer:
    """A moving texture.

    Attributes:
        texture: (h, w, 4) float32, RGB in levels and opacity in [0, 1]; it repeats mirrored.
        motion: (frames, 2, 3), for each frame the affine map from its pixels (x, y, 1) to texels.
        bends: (2, H, W, 2) float32, two displacement fields in texels, between which the layer
            oscillates.
        pace: the phase advance of that oscillation per frame, in radians.
    """

    texture: np.ndarray
    motion: np.ndarray
    bends: np.ndarray
    pace: float

    def at(self, time: float, pixels: np.ndarray) -> np.ndarray:
        """Sample the layer's RGBA (H, W, 4) at the coordinates `pixels` (H, W, 2).

        `time` is in frames, and may be fractional.
        """
        frame = int(time)
        affine = self.motion[frame] + (time - frame) * (self.motion[frame + 1] - self.motion[frame])
        bend = cv2.addWeighted(
            self.bends[0], np.cos(self.pace * time), self.bends[1], np.sin(self.pace * time), 0
        )
        texels = cv2.transform(pixels, affine) + bend
        return cv2.remap(self.texture, texels, None, cv2.INTER_CUBIC, borderMode=cv2.BORDER_REFLECT)


def clips(spec: Collage) -> list[tuple[str, Split]]:
    """The names of the clips, such as `train_0000`, and their splits."""
    return [
        (f"{split}_{number:04d}", split)
        for split, count in spec.clips.items()
        for number in range(count)
    ]


def render(spec: Collage, name: str, split: Split) -> Iterator[dict[str, np.ndarray]]:
    """Yield a clip's frames as `rgb` (H, W, 3) uint8; they depend only on the arguments."""
    frames: Iterable[np.ndarray] = _footage(spec, name, split)
    rng = np.random.default_rng([spec.seed, zlib.crc32(name.encode()), 2])
    if rng.random() < (spec.edited or 0):
        frames = editing.edit(rng, np.stack(list(frames)))
    for frame in frames:
        yield {"rgb": frame}


def _footage(spec: Collage, name: str, split: Split) -> Iterator[np.ndarray]:
    """Yield a clip's frames before editing, (H, W, 3) uint8."""
    rng = np.random.default_rng([spec.seed, zlib.crc32(name.encode())])
    # Further generators, so that `soft`, `restless` and `crisp` leave the clips that they do not
    # select unchanged.
    variety = np.random.default_rng([spec.seed, zlib.crc32(name.encode()), 1])
    soft, restless = variety.random(2) < (spec.soft or 0, spec.restless or 0)
    speeds = (2.0, 14.0) if restless else (0.3, 8.0)
    crispness = np.random.default_rng([spec.seed, zlib.crc32(name.encode()), 3])
    if crisp := crispness.random() < (spec.crisp or 0):
        soft, restless, speeds = False, False, _CRISP_SPEEDS
    speed = _log_uniform(rng, *speeds)
    still = rng.random() < _STILL
    layers = [_layer(rng, spec, split, 0 if still else speed, crisp, opaque=True)]
    layers += [
        _layer(rng, spec, split, speed * _log_uniform(rng, 0.3, 2), crisp, opaque=False)
        for _ in range(rng.integers(0, 3))
    ]
    if restless:
        layers = [_add_deformation(variety, layer) for layer in layers]
    exposure = (
        np.linspace(0, rng.uniform(0.2, 0.6), 3)
        if rng.random() < (0.5 if restless else 0.25) and not crisp
        else np.zeros(1)
    )
    grain = _log_uniform(rng, 0.3, 2.5) * (0.5 if soft else 1)
    lens = variety.uniform(0.6, 2.2)
    gains = 1 + np.cumsum(rng.normal(0, 0.003, spec.frames))
    pixels = (
        np.mgrid[: spec.height, : spec.width][::-1].transpose(1, 2, 0).astype(np.float32).copy()
    )
    for frame, gain in enumerate(gains):
        moments = [_composite(layers, frame + moment, pixels) for moment in exposure]
        light: np.ndarray = sum(moments[1:], moments[0]) * np.float32(gain / len(exposure))
        if soft:
            light = cv2.GaussianBlur(light, (0, 0), lens)
        light += grain * rng.standard_normal((spec.height, spec.width, 1), np.float32)
        yield np.clip(np.rint(light), 0, 255).astype(np.uint8)


def _composite(layers: list[_Layer], time: float, pixels: np.ndarray) -> np.ndarray:
    image = layers[0].at(time, pixels)
    for layer in layers[1:]:
        front = layer.at(time, pixels)
        image += (front - image) * np.clip(front[..., 3:], 0, 1)
    return image[..., :3]


def _layer(
    rng: np.random.Generator, spec: Collage, split: Split, speed: float, crisp: bool, opaque: bool
) -> _Layer:
    """Draw a random textured layer that moves by about `speed` pixels per frame."""
    colours = _texture(rng, spec.seed, split, _CRISP_ZOOM if crisp else 1)
    height, width = colours.shape[:2]
    opacity = np.ones((height, width), np.float32) if opaque else _silhouette(rng, height, width)
    texture = np.dstack([colours, opacity])
    if rng.random() < 0.25 and not crisp:  # out of focus
        texture = cv2.GaussianBlur(texture, (0, 0), _log_uniform(rng, 0.5, 2))
    steps = spec.frames + 1
    heading = rng.uniform(0, 2 * np.pi) if rng.random() < 0.7 else rng.normal(0, 0.05)
    shake = rng.normal(0, rng.uniform(0, 0.3), (steps, 2))
    velocity = (
        np.array([np.cos(heading), np.sin(heading)])
        + shake
        + np.cumsum(rng.normal(0, 0.08, (steps, 2)), axis=0)
    )
    centres = rng.uniform(0.2, 0.8, 2) * (width, height) + speed * np.cumsum(velocity, axis=0)
    angle = rng.normal(0, 0.04) if rng.random() < 0.6 else rng.uniform(0, 2 * np.pi)
    turn = np.array([[np.cos(angle), -np.sin(angle)], [np.sin(angle), np.cos(angle)]])
    strain = rng.normal(0, 0.001 * speed * min(1, 16 / steps), (2, 2))
    linear = turn @ (np.eye(2) + strain * (np.arange(steps) - steps / 2)[:, None, None])
    offsets = centres - linear @ np.array([spec.width, spec.height]) / 2
    reach = min(speed, 3) * _log_uniform(rng, 0.05, 1.5)
    cells = max(2, round(spec.width / _log_uniform(rng, 48, 128)))
    bends = np.stack(
        [noise(rng, spec.height, spec.width, cells, 2, 0.3) for _ in range(4)], axis=-1
    ) * np.float32(reach)
    return _Layer(
        texture,
        np.dstack([linear, offsets]),
        np.stack(np.split(bends, 2, axis=-1)),
        rng.uniform(0.1, 0.5),
    )


def _add_deformation(rng: np.random.Generator, layer: _Layer) -> _Layer:
    """Add a strong, fast deformation to a layer, which codecs and optical flow follow poorly."""
    height, width = layer.bends.shape[1:3]
    cell = _log_uniform(rng, 24, 80)
    fields = [noise(rng, height, width, max(2, round(width / cell)), 2, 0.4) for _ in range(4)]
    bends = np.stack(np.split(np.stack(fields, axis=-1), 2, axis=-1)) * np.float32(
        cell * rng.uniform(0.02, 0.1)
    )
    return replace(layer, bends=layer.bends + bends, pace=rng.uniform(0.3, 1.2))


def _texture(rng: np.random.Generator, seed: int, split: Split, size: float) -> np.ndarray:
    """Draw a random texture of random size and colours: (h, w, 3) float32 from 0 to 255.

    One texel corresponds to one pixel of a frame. `size` is a factor on the size of its details.
    """
    kind = rng.choice(list(_SHARES), p=list(_SHARES.values()))
    if kind == "pattern":
        name = textures.pattern(
            split, str(rng.choice(_PATTERNS)), int(rng.integers(textures.VARIANTS))
        )
        image, zoom = _load(seed, name), _log_uniform(rng, 0.35, 1.1)
    elif kind == "photograph":
        image, zoom = _photograph(rng, seed, split), _log_uniform(rng, 0.5, 1.4)
    else:
        image, zoom = _dead_leaves(rng, _photograph(rng, seed, split)), _log_uniform(rng, 0.4, 0.7)
    zoom *= size
    aspect = _log_uniform(rng, 0.85, 1.18)
    interpolation = cv2.INTER_AREA if zoom < 1 else cv2.INTER_CUBIC
    colours = cv2.resize(
        image, None, fx=zoom * aspect, fy=zoom / aspect, interpolation=interpolation
    ).astype(np.float32)
    if rng.random() < 0.3:  # cameras sharpen
        colours += np.float32(rng.uniform(0.2, 0.8)) * (
            colours - cv2.GaussianBlur(colours, (0, 0), 1)
        )
    if rng.random() < 0.5:
        colours = colours[..., rng.permutation(3)]
    grey = colours.mean(axis=-1, keepdims=True)
    saturation = 0 if rng.random() < 0.05 else rng.uniform(0.3, 1.1)
    colours = (grey + np.float32(saturation) * (colours - grey)) * rng.uniform(0.9, 1.1, 3).astype(
        np.float32
    )
    toned = 255 * (np.clip(colours, 0, 255) / 255) ** np.float32(_log_uniform(rng, 0.65, 1.5))
    contrast = rng.uniform(0.55, 1.15)
    return np.clip(
        toned * np.float32(contrast) + np.float32((1 - contrast) * rng.uniform(0, 200)), 0, 255
    )


def _photograph(rng: np.random.Generator, seed: int, split: Split) -> np.ndarray:
    files = PHOTOGRAPHS[split]
    shares = np.array(list(files.values())) / sum(files.values())
    return _load(seed, textures.photo(str(rng.choice(list(files), p=shares))))


def _dead_leaves(rng: np.random.Generator, palette: np.ndarray, side: int = 640) -> np.ndarray:
    """Draw a dead-leaves texture, (side, side, 3) uint8: overlapping opaque shapes of all sizes.

    The colours are sampled from the image `palette`.

    With radii of density r⁻³, such textures have the edge and scale statistics of natural images
    (Lee, Mumford and Huang, "Occlusion Models for Natural Images", IJCV 2001), and restoration
    networks can be trained on them (Achddou, Gousseau and Ladjal, SSVM 2021).
    """
    count, smallest = 2500, _log_uniform(rng, 3, 10)
    radii = np.minimum(smallest / np.sqrt(1 - rng.random(count)), side / 4)
    stretch = np.exp(rng.normal(0, rng.uniform(0.1, 1.0), count))
    angles = rng.uniform(0, np.pi) + rng.normal(0, _log_uniform(rng, 0.02, 3), count)
    corners = int(rng.choice([3, 4, 4, 7, 16]))
    around = np.exp(2j * np.pi * (np.arange(corners) + 0.5) / corners)
    outlines = radii[:, None] * (
        around.real * stretch[:, None] + 1j * around.imag / stretch[:, None]
    )
    outlines = (
        outlines * np.exp(1j * angles[:, None])
        + (rng.uniform(0, side, (count, 2)) @ [1, 1j])[:, None]
    )
    points = np.rint(16 * np.stack([outlines.real, outlines.imag], axis=-1)).astype(np.int32)
    colours = palette.reshape(-1, 3)[rng.integers(0, palette.size // 3, count)].tolist()
    image = cv2.resize(palette, (side, side), interpolation=cv2.INTER_CUBIC)
    for outline, colour in zip(points, colours, strict=True):
        cv2.fillConvexPoly(image, outline, colour, cv2.LINE_AA, 4)
    shading = 1 + np.float32(rng.uniform(0.03, 0.2)) * noise(
        rng, side, side, 8, 6, rng.uniform(0.6, 0.9)
    )
    return np.clip(image * shading[..., None], 0, 255).astype(np.uint8)


def _silhouette(rng: np.random.Generator, height: int, width: int) -> np.ndarray:
    """Draw an opacity mask (height, width) float32 of a few random blobs.

    Their outlines are smooth or ragged, and fade over about one pixel.
    """
    field = noise(
        rng,
        height,
        width,
        max(2, round(width / _log_uniform(rng, 60, 160))),
        5,
        rng.uniform(0.15, 0.6),
    )
    slope = np.hypot(*np.gradient(field)) + np.float32(1e-4)
    return np.clip(0.5 + (field - np.float32(rng.uniform(0.2, 1.0))) / (1.3 * slope), 0, 1)


def _log_uniform(rng: np.random.Generator, low: float, high: float) -> float:
    return float(np.exp(rng.uniform(np.log(low), np.log(high))))
