"""The embedded corpus `parallax`: procedural clips with exact ground truth.

A perspective camera moves through rooms, along streets and over tables made of textured planes, in
which flat objects move rigidly at several depths. Optical flow in both directions, occlusion,
depth, normals, albedo and object ids are known in closed form. Nothing is downloaded: the
photographs among the textures come with scikit-image and scikit-learn.

A clip depends only on the parameters of the corpus and on its own name.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterator

import numpy as np

from pipelines.clips.synthetic import conventions
from pipelines.clips.synthetic.images import atlas, image
from pipelines.clips.synthetic.layouts import LAYOUTS, Set
from pipelines.clips.synthetic.paths import PATHS
from pipelines.clips.synthetic.scene import Scene
from pipelines.clips.synthetic.truth import gbuffer
from pipelines.params import Parallax, Split
from pipelines.support.errors import VSRError, unknown

FPS = 25.0

SCALES = {"flow_forward": 1 / 128, "flow_backward": 1 / 128, "normals": 1 / 32767}
"""Quantisation steps of the columns that a store keeps as int16; flow can reach ±255 pixels."""

_FIRST_PATH: dict[Split, int] = {"train": 0, "validation": 0, "test": 2}
"""Index of the camera path of a split's first clip.

Four test clips thus have the paths orbit, zoom, handheld and whip.
"""


def clips(spec: Parallax) -> list[tuple[str, Split]]:
    """The names of the clips, such as `train_000_dolly`, and their splits, in order."""
    return [
        (_name(split, number), split)
        for split, count in spec.clips.items()
        for number in range(count)
    ]


def scene(spec: Parallax, name: str) -> Scene:
    """Build the scene of a clip, determined by the corpus's parameters and the clip's name.

    Raises:
        VSRError: the corpus has no such clip.
    """
    splits = dict(clips(spec))
    if name not in splits:
        raise unknown("parallax clip", name, splits)
    number, path = int(name.split("_")[1]), name.split("_")[2]
    rng = np.random.default_rng([spec.seed, zlib.crc32(name.encode())])
    furnished = Set(rng, spec.seed, splits[name])
    # There are six paths and three layouts. The shift after each round combines every path with
    # every layout.
    layout = LAYOUTS[(number + number // len(PATHS)) % len(LAYOUTS)](furnished)
    camera = PATHS[path](rng, layout.base, layout.reach, spec.width, FPS)
    return Scene(tuple(furnished.surfaces), layout.lamp, camera, spec.height, spec.width)


def render(spec: Parallax, name: str) -> Iterator[dict[str, np.ndarray]]:
    """Render the frames of a clip.

    Yields:
        rgb, albedo: (H, W, 3) uint8.
        flow_forward, flow_backward, occlusion_forward, occlusion_backward, depth, normals, ids: see
            `truth.gbuffer`.

    Raises:
        VSRError: the corpus has no such clip.
    """
    return _frames(spec, scene(spec, name))


def rendered(spec: Parallax, name: str) -> Iterator[dict[str, np.ndarray]]:
    """Render the frames of a clip at LR size, `spec.rendered.scale` times smaller.

    Pixels are antialiased as those of HR frames are (`images.LENS`), and as path tracers do.

    Yields:
        The arrays of `render` at LR size; flow is in LR pixels, and all buffers are exact at the
        centres of LR pixels. In `varied` clips, `conventions.buffers` replaces three of them.

    Raises:
        VSRError: the corpus has no such clip, or the scale leaves no pixel.
    """
    assert spec.rendered is not None
    lr_scene = scene(spec, name).reduced(spec.rendered.scale)
    if min(lr_scene.height, lr_scene.width) < 1:
        raise VSRError(
            f"{spec.width}x{spec.height} at scale {spec.rendered.scale:g} leaves no pixel: "
            "lower `rendered.scale`."
        )
    frames = _frames(spec, lr_scene)
    rng = np.random.default_rng([spec.seed, zlib.crc32(name.encode()), 2])
    if rng.random() < (spec.rendered.varied or 0):
        drawn = conventions.draw(lr_scene, rng)
        textures = atlas(lr_scene, spec.seed)
        frames = (
            frame | conventions.buffers(lr_scene, number / FPS, textures, drawn)
            for number, frame in enumerate(frames)
        )
    if not spec.rendered.noise:
        return frames
    rng = np.random.default_rng([spec.seed, zlib.crc32(name.encode()), 1])
    sigma = rng.uniform(0, spec.rendered.noise)
    return (frame | {"rgb": _noisy(frame["rgb"], sigma, rng)} for frame in frames)


def _noisy(rgb: np.ndarray, sigma: float, rng: np.random.Generator) -> np.ndarray:
    """Multiply each pixel of (H, W, 3) uint8 by a factor of mean 1 and deviation `sigma`."""
    light = 1 + sigma * rng.standard_normal((*rgb.shape[:2], 1))
    return np.clip(np.rint(rgb * light), 0, 255).astype(np.uint8)


def covered(spec: Parallax) -> tuple[int, int]:
    """(height, width) of the top left part of an HR frame that a rendered LR frame shows."""
    assert spec.rendered is not None
    scale = spec.rendered.scale
    return round(int(spec.height / scale) * scale), round(int(spec.width / scale) * scale)


def _frames(spec: Parallax, stage: Scene) -> Iterator[dict[str, np.ndarray]]:
    textures = atlas(stage, spec.seed)
    views = [None, *(stage.view(number / FPS) for number in range(spec.frames)), None]
    for before, now, after in zip(views, views[1:], views[2:], strict=False):
        assert now is not None
        rgb, albedo = image(stage, now, textures)
        yield {"rgb": rgb, **gbuffer(stage, before, now, after), "albedo": albedo}


def _name(split: Split, number: int) -> str:
    return f"{split}_{number:03d}_{list(PATHS)[(number + _FIRST_PATH[split]) % len(PATHS)]}"
