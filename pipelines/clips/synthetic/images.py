"""Renders images of a scene by averaging several rays per pixel.

Textures are filtered to match the spacing of the rays.

Textures are prefiltered along each axis separately (a "rip-map": McReynolds and Blythe, Advanced
Graphics Programming Using OpenGL, Sec. 14.4), so floors and walls at grazing angles neither alias
nor blur. All textures of a scene share one atlas, so one look-up serves one ray of every pixel.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import lru_cache

import cv2
import numpy as np

from pipelines.clips.synthetic import textures
from pipelines.clips.synthetic.scene import Scene, View, per_pixel


@dataclass(frozen=True)
class Sampling:
    """The pattern of rays within a pixel, for antialiasing.

    There is one ray per entry of `rows`, within a square with sides of `aperture` pixels.

    The square is divided into a grid with one ray in every row and column; `rows` gives the row of
    the ray in each column.
    """

    aperture: float
    rows: tuple[int, ...]

    @property
    def offsets(self) -> tuple[tuple[float, float], ...]:
        """The (right, down) offset of each ray from the pixel's centre, in pixels."""
        places = [
            self.aperture * ((step + 0.5) / len(self.rows) - 0.5) for step in range(len(self.rows))
        ]
        return tuple((places[column], places[row]) for column, row in enumerate(self.rows))


LENS = Sampling(1.35, (1, 3, 5, 0, 2, 4))
"""The default sampling: as in a camera, light comes from slightly more than a pixel's square."""

BAND = 2**14
"""Number of pixels that are shaded at once, so that their arrays stay in the CPU's cache."""

LEVELS = 6
"""Number of sizes of a texture along an axis: 1, 1/2, … 1/32."""


@dataclass(frozen=True)
class Atlas:
    """A texture atlas: every downscaled level of a scene's textures, packed into one image.

    S is the number of surfaces.

    Attributes:
        image: (A, B, 3) uint8.
        sizes: (S, 2) float32, width and height of each surface's texture.
        scales: (2, S, LEVELS) float32, for x and y: texels of a level per texel of the texture.
        starts: (2, S, LEVELS) float32, for x and y: the position of a level's texture coordinate 0.
    """

    image: np.ndarray
    sizes: np.ndarray
    scales: np.ndarray
    starts: np.ndarray


def atlas(scene: Scene, seed: int) -> Atlas:
    """Build the texture atlas of a scene; `seed` is the corpus's seed for procedural textures."""
    return _atlas(tuple(surface.texture for surface in scene.surfaces), seed)


@lru_cache(maxsize=1)  # a clip is rendered at two sizes
def _atlas(of_surfaces: tuple[str, ...], seed: int) -> Atlas:
    names = list(dict.fromkeys(of_surfaces))
    blocks, sizes, scales, starts, top = [], [], [], [], 0
    for name in names:
        texture = textures.load(seed, name)
        height, width = texture.shape[:2]
        columns, column_starts = _levels(width)
        rows, row_starts = _levels(height)
        block = np.zeros(
            (row_starts[-1] + rows[-1] + 1, column_starts[-1] + columns[-1] + 1, 3), np.uint8
        )
        across = texture
        for column, left in zip(columns, column_starts, strict=True):
            if column != width:
                across = cv2.resize(across, (column, height), interpolation=cv2.INTER_AREA)
            reduced = across
            for row, above in zip(rows, row_starts, strict=True):
                if row != height:
                    reduced = cv2.resize(reduced, (column, row), interpolation=cv2.INTER_AREA)
                framed = cv2.copyMakeBorder(reduced, 1, 1, 1, 1, cv2.BORDER_REPLICATE)
                block[above - 1 : above + row + 1, left - 1 : left + column + 1] = framed
        blocks.append(block)
        sizes.append((width, height))
        scales.append((np.array(columns) / width, np.array(rows) / height))
        starts.append((np.array(column_starts), np.array(row_starts) + top))
        top += len(block)
    image = np.zeros((top, max(block.shape[1] for block in blocks), 3), np.uint8)
    top = 0
    for block in blocks:
        image[top : top + len(block), : block.shape[1]] = block
        top += len(block)
    indices = [names.index(name) for name in of_surfaces]
    return Atlas(
        image,
        np.array(sizes, np.float32)[indices],
        np.array(scales, np.float32).transpose(1, 0, 2)[:, indices],
        np.array(starts, np.float32).transpose(1, 0, 2)[:, indices],
    )


def _levels(size: int) -> tuple[list[int], list[int]]:
    """The sizes and start positions of a texture's downscaled levels along one atlas axis.

    Each level has a border of one texel.
    """
    sizes = [max(size >> level, 1) for level in range(LEVELS)]
    starts = [1]
    for length in sizes[:-1]:
        starts.append(starts[-1] + length + 2)
    return sizes, starts


def image(
    scene: Scene, view: View, atlas: Atlas, sampling: Sampling = LENS
) -> tuple[np.ndarray, np.ndarray]:
    """Render a view to (frame, albedo), each (H, W, 3) uint8; the frame is albedo x shading.

    Shading multiplies gamma-encoded values, so the ratio of frame and albedo follows Lambert's law
    directly.
    """
    shaded_sum = np.zeros((scene.height, scene.width, 3), np.float32)
    albedo_sum = np.zeros_like(shaded_sum)
    table = _table(scene, view)
    rows = -(-BAND // scene.width)
    bands = [slice(top, top + rows) for top in range(0, scene.height, rows)]
    for number, (dx, dy) in enumerate(sampling.offsets):
        x = (np.arange(scene.width) + dx).astype(np.float32)
        y = (np.arange(scene.height) + dy).astype(np.float32)
        index = view.visible(x, y)[0]
        for band in bands:
            column, row, shading = _look_up(
                table, atlas, index[band], x, y[band, None], number, sampling
            )
            albedo = cv2.remap(atlas.image, column, row, cv2.INTER_LINEAR).astype(np.float32)
            albedo_sum[band] += albedo
            albedo *= cv2.merge([shading] * 3)  # faster than broadcasting over so short an axis
            shaded_sum[band] += albedo
    return _average(shaded_sum, sampling), _average(albedo_sum, sampling)


def _average(total: np.ndarray, sampling: Sampling) -> np.ndarray:
    return np.minimum(np.rint(total * np.float32(1 / len(sampling.rows))), 255).astype(np.uint8)


def _table(scene: Scene, view: View) -> np.ndarray:
    """Tabulate the projection and lighting of each of S surfaces for shading: (15, S) float32.

    Rows 0-8 map (x, y, 1) to the inverse depth times (texel column, texel row, 1). Rows 9-12
    describe the lamp in texels: its foot point on the surface (two rows), its height squared, and
    its height. Rows 13-14 are ambient light and strength.
    """
    table = np.zeros((15, len(scene.surfaces)))
    for number, surface in enumerate(scene.surfaces):
        anchor = np.array(surface.anchor)
        m = view.unproject[number]
        table[:6, number] = (surface.texels * m[:2] + anchor[:, None] * m[2]).reshape(-1)
        table[6:9, number] = m[2]
        foot = surface.texels * view.lamps[number, :2] + anchor
        height = surface.texels * view.lamps[number, 2]
        table[9:13, number] = *foot, height**2, max(height, 0.0)
    table[13], table[14] = scene.lamp.ambient, scene.lamp.strength
    return table.astype(np.float32)


def _look_up(
    table: np.ndarray,
    atlas: Atlas,
    index: np.ndarray,
    x: np.ndarray,
    y: np.ndarray,
    number: int,
    sampling: Sampling,
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Compute the atlas column, atlas row and shading of each pixel's ray `number`.

    Each of the three arrays is (H, W) float32.
    """
    rays = len(sampling.rows)
    m = per_pixel(table[:9], index)
    depth = 1 / (m[6] * x + m[7] * y + m[8])
    u = (m[0] * x + m[1] * y + m[2]) * depth
    v = (m[3] * x + m[4] * y + m[5]) * depth
    # The level depends on the spacing of the rays on the texture along each axis. The rays of a
    # pixel round it up or down alternately, so their mean blends neighbouring levels.
    spacing = depth * np.float32(sampling.aperture / np.sqrt(rays))
    level_u = _level(
        (m[0] - u * m[6]) * spacing, (m[1] - u * m[7]) * spacing, (number + 0.5) / rays
    )
    level_v = _level(
        (m[3] - v * m[6]) * spacing, (m[4] - v * m[7]) * spacing, (number * 5 % rays + 0.5) / rays
    )
    first = index.astype(np.intp) * LEVELS
    at_u, at_v = first + level_u, first + level_v
    width, height = per_pixel(atlas.sizes.T, index)
    column = _fold(u, width) * np.take(atlas.scales[0], at_u) + (
        np.take(atlas.starts[0], at_u) - np.float32(0.5)
    )
    row = _fold(v, height) * np.take(atlas.scales[1], at_v) + (
        np.take(atlas.starts[1], at_v) - np.float32(0.5)
    )
    foot_u, foot_v, above_squared, above, ambient, strength = per_pixel(table[9:], index)
    distance = np.sqrt((u - foot_u) ** 2 + (v - foot_v) ** 2 + above_squared)
    return column, row, ambient + strength * above / distance


def _level(dx: np.ndarray, dy: np.ndarray, dither: float) -> np.ndarray:
    """Choose the texture level for a ray spacing of (dx, dy) texels.

    It is floor(log2(hypot(dx, dy)) + dither), clipped to the existing levels.
    """
    _, exponent = np.frexp((dx * dx + dy * dy) * np.float32(4**dither))
    return np.clip((exponent - 1) >> 1, 0, LEVELS - 1)


def _fold(coordinate: np.ndarray, size: np.ndarray) -> np.ndarray:
    """Map any coordinate to [0, size], for a texture that repeats mirrored."""
    return np.abs(coordinate - 2 * size * np.rint(coordinate / (2 * size)))
