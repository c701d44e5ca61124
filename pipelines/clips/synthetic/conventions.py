"""G-buffers as other renderers write them.

Our frames are exactly albedo × shading, so a network can copy its result from the albedo. Elsewhere
it cannot: the albedo is linear while the frame is tone-mapped, and it says nothing about what a
sky, a lamp, a mirror or a pane of glass shows. Renderers also differ in the axes of their normals,
the encoding of their depth, and in whether they antialias the buffers.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy.spatial.transform import Rotation

from pipelines.clips.synthetic.images import LENS, Atlas, Sampling, image
from pipelines.clips.synthetic.scene import BACKGROUND, Scene

CENTRE = Sampling(1.0, (0,))
"""One ray through the centre of each pixel, as in a rasteriser."""

SKY_DEPTH = 1e10
"""The depth of a ray that hits nothing."""


@dataclass(frozen=True)
class Conventions:
    """How a renderer writes the depth, normals and albedo of one scene with S surfaces.

    Attributes:
        sampling: the rays over which normals and albedo are averaged.
        gamma, gain, offset: the albedo is `gain * texture ** gamma + offset`, for a texture in
            [0, 1]. `gain` and `offset` are (S, 3).
        axes: (3, 3), the rotation from our axes to those of the normals.
        world: whether it applies to world coordinates, instead of the camera's.
        inverse_depth: whether depth is written as 1/z.
        sky: (S,) bool, the surfaces that are an environment map: no albedo or normal, and far away.
        blank: the buffers that hold only zeros.
    """

    sampling: Sampling
    gamma: float
    gain: np.ndarray
    offset: np.ndarray
    axes: np.ndarray
    world: bool
    inverse_depth: bool
    sky: np.ndarray
    blank: tuple[str, ...]


def draw(scene: Scene, rng: np.random.Generator) -> Conventions:
    """Draw random conventions for a scene, and a material for each of its surfaces."""
    count = len(scene.surfaces)
    # The texture of a mirror stands for what it reflects, so its albedo is one flat colour.
    material = rng.choice(
        ["diffuse", "glossy", "mirror", "emissive"], (count, 1), p=[0.6, 0.2, 0.1, 0.1]
    )
    specular = np.select(
        [material == "glossy", material == "mirror"], [rng.uniform(0, 0.5, (count, 1)), 1]
    )
    # The frame stays as it is, so a darker albedo stands for a brighter, coloured light.
    tint = rng.uniform(0.5, 1, (count, 1)) * rng.uniform(0.7, 1, 3)
    reflects = material != "emissive"
    background = np.array([surface.id == BACKGROUND for surface in scene.surfaces])
    return Conventions(
        sampling=LENS if rng.random() < 0.7 else CENTRE,
        gamma=rng.uniform(0.8, 2.6),
        gain=reflects * (1 - specular) * tint,
        offset=reflects * specular * rng.uniform(0.3, 1, (count, 3)),
        axes=Rotation.from_quat(rng.standard_normal(4)).as_matrix(),
        world=rng.random() < 0.5,
        inverse_depth=rng.random() < 0.3,
        sky=background & (rng.random() < 0.5),
        blank=tuple(name for name in ("depth", "normals", "albedo") if rng.random() < 0.1),
    )


def buffers(
    scene: Scene, seconds: float, textures: Atlas, conventions: Conventions
) -> dict[str, np.ndarray]:
    """Render the buffers of a scene at one moment.

    Returns:
        depth: (H, W) float32, at the centres of the pixels.
        normals: (H, W, 3) float32; shorter than 1 where a pixel covers several surfaces.
        albedo: (H, W, 3) uint8.
    """
    view = scene.view(seconds)
    x, y = np.arange(scene.width, dtype=np.float64), np.arange(scene.height, dtype=np.float64)
    hits = np.stack([view.visible(x + dx, y + dy)[0] for dx, dy in conventions.sampling.offsets])

    def averaged(by_surface: np.ndarray) -> np.ndarray:
        return np.where(conventions.sky[:, None], 0, by_surface)[hits].mean(0)

    texture = image(scene, view, textures, conventions.sampling)[1] / 255
    albedo = averaged(conventions.gain) * texture**conventions.gamma + averaged(conventions.offset)
    axes = conventions.axes @ scene.camera(seconds).axes if conventions.world else conventions.axes
    centres, inverse = view.visible(x, y)
    inverse[conventions.sky[centres]] = 1 / SKY_DEPTH
    written = {
        "depth": (inverse if conventions.inverse_depth else 1 / inverse).astype(np.float32),
        "normals": averaged(view.normals @ axes.T).astype(np.float32),
        "albedo": np.rint(255 * albedo).astype(np.uint8),
    }
    return written | {name: np.zeros_like(written[name]) for name in conventions.blank}
