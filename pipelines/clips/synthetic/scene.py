"""Geometry of the parallax corpus: planar surfaces moving rigidly before a perspective camera.

World units are metres with x right, y down and z forward. A surface lies in the plane z = 0 of its
own frame. Its points are (s, t), and their image is a homography,

    z (x, y, 1)^T = P (s, t, 1)^T,    P = K [R u, R v, R (o - c)],

with pixel centres at integer (x, y), the surface's axes u, v and origin o in the world, the
camera's rotation R and centre c, and the depth z. So the last row of M = P^-1 gives the inverse
depth 1/z, affine in (x, y), and the other two rows divided by it give (s, t): the intersection of
every ray with every surface is known in closed form (Hartley and Zisserman, Multiple View Geometry,
2nd edition, Sec. 8.1.1).
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Protocol

import numpy as np

BACKGROUND = 0
"""The id of the farthest surface, which every ray of every camera hits."""

NEAR = 0.02
"""Distance of the near plane, in metres."""

Span = tuple[float, float]
"""The lowest and the highest value of a coordinate."""


class Shape(Protocol):
    """A silhouette in the plane of a surface, exact at any scale."""

    @property
    def extent(self) -> tuple[float, float] | None:
        """Half the width and height of a box around the silhouette; None if it is unbounded."""

    def contains(self, s: np.ndarray, t: np.ndarray) -> np.ndarray:
        """Whether the points (s, t) belong to the surface: bool of the same shape."""


@dataclass(frozen=True)
class Endless:
    """The shape of an unbounded surface, which contains every point of its plane."""

    extent: None = None

    def contains(self, s: np.ndarray, t: np.ndarray) -> np.ndarray:
        return np.ones(np.broadcast_shapes(s.shape, t.shape), bool)


@dataclass(frozen=True)
class Rectangle:
    """A rectangle with half sides `a` and `b`, and corners rounded by `radius`."""

    a: float
    b: float
    radius: float = 0.0

    @property
    def extent(self) -> tuple[float, float]:
        return self.a, self.b

    def contains(self, s: np.ndarray, t: np.ndarray) -> np.ndarray:
        if self.radius == 0:
            return (np.abs(s) <= self.a) & (np.abs(t) <= self.b)
        beyond_s = np.maximum(np.abs(s) - (self.a - self.radius), 0)
        beyond_t = np.maximum(np.abs(t) - (self.b - self.radius), 0)
        return beyond_s**2 + beyond_t**2 <= self.radius**2


@dataclass(frozen=True)
class Ellipse:
    """An ellipse with half axes `a` and `b`, and a central hole of relative size `hole`."""

    a: float
    b: float
    hole: float = 0.0

    @property
    def extent(self) -> tuple[float, float]:
        return self.a, self.b

    def contains(self, s: np.ndarray, t: np.ndarray) -> np.ndarray:
        square = (s / self.a) ** 2 + (t / self.b) ** 2
        return (square <= 1) & (square >= self.hole**2)


@dataclass(frozen=True)
class Polygon:
    """A polygon with vertices (s, t), whose inside is defined by the even-odd rule."""

    vertices: tuple[tuple[float, float], ...]

    @property
    def extent(self) -> tuple[float, float]:
        return max(abs(s) for s, _ in self.vertices), max(abs(t) for _, t in self.vertices)

    def contains(self, s: np.ndarray, t: np.ndarray) -> np.ndarray:
        inside = np.zeros(np.broadcast_shapes(s.shape, t.shape), bool)
        for (s0, t0), (s1, t1) in zip(
            self.vertices, self.vertices[1:] + self.vertices[:1], strict=True
        ):
            if t0 != t1:
                inside ^= ((t0 > t) != (t1 > t)) & (s < s0 + (t - t0) * ((s1 - s0) / (t1 - t0)))
        return inside


def facing(yaw: float, pitch: float = 0.0, roll: float = 0.0) -> np.ndarray:
    """The axes (3, 3) of an observer who is turned by yaw, pitch and roll.

    The columns are the observer's right, down and forward directions in the world.

    Angles are in radians: yaw turns forward to the right, then pitch turns it up, then roll turns
    right to down. A surface with these axes appears upright and unmirrored to this observer.
    """
    (cy, sy), (cp, sp), (cr, sr) = ((np.cos(angle), np.sin(angle)) for angle in (yaw, pitch, roll))
    about_y = np.array([[cy, 0, sy], [0, 1, 0], [-sy, 0, cy]])
    about_x = np.array([[1, 0, 0], [0, cp, -sp], [0, sp, cp]])
    about_z = np.array([[cr, -sr, 0], [sr, cr, 0], [0, 0, 1]])
    return np.asarray(about_y @ about_x @ about_z)


@dataclass(frozen=True)
class Pose:
    """The pose of a rigid body: `axes` (3, 3) as columns, `origin` (3,) in metres."""

    axes: np.ndarray
    origin: np.ndarray

    def __matmul__(self, inner: Pose) -> Pose:
        """Transform `inner`, a pose in this frame, to the outer frame."""
        return Pose(self.axes @ inner.axes, self.axes @ inner.origin + self.origin)


@dataclass(frozen=True)
class Motion:
    """A rigid motion about the pose `rest`, periodic except for a spin in the surface's plane.

    The origin swings by `swing` (3,) metres along a sine with `period` seconds and `phase` radians.
    The axes rock with it by `rock` (yaw, pitch, roll) radians, and spin by `spin` radians per
    second.
    """

    rest: Pose
    swing: tuple[float, float, float] = (0.0, 0.0, 0.0)
    rock: tuple[float, float, float] = (0.0, 0.0, 0.0)
    period: float = 1.0
    phase: float = 0.0
    spin: float = 0.0

    def at(self, seconds: float) -> Pose:
        wave = np.sin(2 * np.pi * seconds / self.period + self.phase)
        yaw, pitch, roll = (wave * angle for angle in self.rock)
        turn = facing(yaw, pitch, roll + self.spin * seconds)
        return Pose(self.rest.axes @ turn, self.rest.origin + wave * np.array(self.swing))


@dataclass(frozen=True)
class Surface:
    """A textured planar surface.

    `texels` is the density of the texture in texels per metre, `anchor` the texture coordinate at
    (s, t) = (0, 0). Texture coordinates run from 0 to the texture's width and height; beyond these
    the texture repeats mirrored. Surfaces of a `closed` body are visible from the front only.
    """

    id: int
    shape: Shape
    texture: str
    texels: float
    anchor: tuple[float, float]
    body: Motion
    local: Pose
    closed: bool = False

    def at(self, seconds: float) -> Pose:
        return self.body.at(seconds) @ self.local


@dataclass(frozen=True)
class Camera:
    """A pinhole camera.

    The columns of `axes` (3, 3) are its right, down and forward directions in the world. `centre`
    (3,) is in metres, and the `focal` length in pixels.
    """

    axes: np.ndarray
    centre: np.ndarray
    focal: float


@dataclass(frozen=True)
class Lamp:
    """A point light at `position` (3,) in metres.

    A surface's shading is `ambient` plus `strength` times Lambert's cosine.
    """

    position: tuple[float, float, float]
    ambient: float
    strength: float


@dataclass(frozen=True)
class Scene:
    """Surfaces, a light, and a camera as a function of time in seconds.

    `principal` is the (x, y) of the optical axis in pixels; None for the centre of the image.
    """

    surfaces: tuple[Surface, ...]
    lamp: Lamp
    camera: Callable[[float], Camera]
    height: int
    width: int
    principal: tuple[float, float] | None = None

    def reduced(self, scale: float) -> Scene:
        """Return the same scene for an image that is `scale` times smaller.

        Each new pixel covers `scale` x `scale` original pixels; the right and bottom edges are
        cropped to whole pixels.
        """

        def camera(seconds: float) -> Camera:
            full = self.camera(seconds)
            return replace(full, focal=full.focal / scale)

        x, y = self._principal()
        principal = (x + 0.5) / scale - 0.5, (y + 0.5) / scale - 0.5
        height, width = int(self.height / scale), int(self.width / scale)
        return replace(self, camera=camera, height=height, width=width, principal=principal)

    def view(self, seconds: float) -> View:
        """Compute the `View`: every surface's projection, normal and lighting at this time."""
        camera = self.camera(seconds)
        x, y = self._principal()
        intrinsics = np.array([[camera.focal, 0, x], [0, camera.focal, y], [0, 0, 1]])
        rotation = camera.axes.T
        project, normals, lamps, turned = [], [], [], []
        for surface in self.surfaces:
            pose = surface.at(seconds)
            origin = rotation @ (pose.origin - camera.centre)
            axes = rotation @ pose.axes
            project.append(intrinsics @ np.column_stack([axes[:, 0], axes[:, 1], origin]))
            turned.append(bool(axes[:, 2] @ origin <= 0))
            side = 1.0 if turned[-1] else -1.0
            normals.append(side * axes[:, 2])
            lamps.append((np.array(self.lamp.position) - pose.origin) @ pose.axes * (1, 1, side))
        projections = np.stack(project)
        return View(
            self,
            projections,
            np.linalg.inv(projections),
            np.stack(normals),
            np.stack(lamps),
            tuple(turned),
        )

    def _principal(self) -> tuple[float, float]:
        return self.principal or ((self.width - 1) / 2, (self.height - 1) / 2)


@dataclass(frozen=True)
class View:
    """A scene with S surfaces at one moment, in camera coordinates, float64.

    Attributes:
        project: (S, 3, 3) from (s, t, 1) to depth x (x, y, 1).
        unproject: (S, 3, 3) its inverse.
        normals: (S, 3) unit, in camera axes, towards the camera.
        lamps: (S, 3) the light in each surface's frame; its last coordinate is positive on the
            visible side.
        turned: (S,) whether the camera sees the back of the surface, the side that its z axis
            points to.
    """

    scene: Scene
    project: np.ndarray
    unproject: np.ndarray
    normals: np.ndarray
    lamps: np.ndarray
    turned: tuple[bool, ...]

    def visible(self, x: np.ndarray, y: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        """Find the nearest surface along the ray through each point of an image grid.

        Args:
            x: (w,) ascending columns in pixels.
            y: (h,) ascending rows in pixels.

        Returns:
            The index of the surface, (h, w) uint8, and its inverse depth in 1/m, (h, w) in the type
            of `x`.
        """
        nearest = np.zeros((len(y), len(x)), x.dtype)
        index = np.zeros(nearest.shape, np.uint8)
        for number, surface, across, down in self._visible_surfaces:
            box = slice(*y.searchsorted(down)), slice(*x.searchsorted(across))
            if not nearest[box].size:
                continue
            m = self.unproject[number].astype(x.dtype)
            column, row = x[None, box[1]], y[box[0], None]
            inverse = m[2, 0] * column + (m[2, 1] * row + m[2, 2])
            front = inverse > nearest[box]
            front &= inverse < 1 / NEAR
            if surface.shape.extent is not None and front.any():
                with np.errstate(divide="ignore", invalid="ignore"):
                    s = (m[0, 0] * column + (m[0, 1] * row + m[0, 2])) / inverse
                    t = (m[1, 0] * column + (m[1, 1] * row + m[1, 2])) / inverse
                    front &= surface.shape.contains(s, t)
            np.copyto(nearest[box], inverse, where=front)
            np.copyto(index[box], np.uint8(number), where=front)
        return index, nearest

    def hides(
        self, x: np.ndarray, y: np.ndarray, own: np.ndarray, inverse: np.ndarray
    ) -> np.ndarray:
        """Test, for each of N scene points, whether another surface occludes it in this view.

        Args:
            x, y: (N,) the image positions of the points, in pixels.
            own: (N,) the surface of each point.
            inverse: (N,) their inverse depth.

        Returns:
            (N,) bool.
        """
        hidden = np.zeros(len(x), bool)
        # On an edge where two planes meet, both have the same depth. The tolerance keeps rounding
        # from hiding such points.
        nearer = inverse * (1 + 1e-9)
        # Points come roughly from top to bottom, so those that a surface can hide are a short run
        # of them.
        lowest_so_far = np.maximum.accumulate(y)
        highest_to_come = np.minimum.accumulate(y[::-1])[::-1].copy()
        for number, surface, (left, right), (top, bottom) in self._visible_surfaces:
            run = slice(lowest_so_far.searchsorted(top), highest_to_come.searchsorted(bottom))
            m = self.unproject[number]
            other = m[2, 0] * x[run]
            other += m[2, 1] * y[run]
            other += m[2, 2]
            candidates = (other > nearer[run]) & (x[run] > left) & (x[run] < right)
            among = np.flatnonzero(candidates & (own[run] != number) & (other < 1 / NEAR))
            if len(among):
                u, v, w = x[run][among], y[run][among], other[among]
                s = (m[0, 0] * u + (m[0, 1] * v + m[0, 2])) / w
                t = (m[1, 0] * u + (m[1, 1] * v + m[1, 2])) / w
                hidden[run][among] |= surface.shape.contains(s, t)
        return hidden

    @cached_property
    def _visible_surfaces(self) -> list[tuple[int, Surface, Span, Span]]:
        """The index, surface and image bounds (x, y) of each surface that may be visible.

        Only the far sides of closed bodies are omitted.
        """
        return [
            (number, surface, *self._bounds(number))
            for number, surface in enumerate(self.scene.surfaces)
            if not (surface.closed and self.turned[number])
        ]

    def _bounds(self, number: int) -> tuple[Span, Span]:
        """The x and y ranges in pixels, possibly infinite, that bound a surface's image."""
        extent = self.scene.surfaces[number].shape.extent
        if extent is not None:
            a, b = extent
            corners = self.project[number] @ np.array(
                [[-a, a, -a, a], [-b, -b, b, b], [1, 1, 1, 1]]
            )
            # The projected corners bound the surface only if all lie beyond the near plane.
            if (corners[2] > NEAR).all():
                u, v = corners[0] / corners[2], corners[1] / corners[2]
                return (u.min() - 1e-3, u.max() + 1e-3), (v.min() - 1e-3, v.max() + 1e-3)
        return (-np.inf, np.inf), (-np.inf, np.inf)


def per_pixel(table: np.ndarray, index: np.ndarray) -> np.ndarray:
    """Look up each pixel's values in a per-surface table: a faster `table[..., index]`.

    `table` is (..., S), and `index` (H, W) holds the surface of each pixel. The speed comes from
    filling runs of pixels with the same surface at once.
    """
    flat = index.ravel()
    edges = np.concatenate([[0], np.flatnonzero(flat[1:] != flat[:-1]) + 1, [len(flat)]])
    return (
        table[..., flat[edges[:-1]]]
        .repeat(edges[1:] - edges[:-1], axis=-1)
        .reshape(*table.shape[:-1], *index.shape)
    )
