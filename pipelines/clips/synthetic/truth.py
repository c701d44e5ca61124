"""The exact G-buffer of a frame: geometry at pixel centres, in closed form and float64."""

from __future__ import annotations

import numpy as np

from pipelines.clips.synthetic.scene import Scene, View, per_pixel


def gbuffer(
    scene: Scene, before: View | None, now: View, after: View | None
) -> dict[str, np.ndarray]:
    """Compute the G-buffer of the view `now`: its geometry, and its flow to adjacent frames.

    All values are taken at pixel centres.

    Returns:
        depth: (H, W) float32, z in camera axes, metres.
        normals: (H, W, 3) float32, unit, in camera axes (x right, y down, z forward), towards the
            camera.
        ids: (H, W) uint8, the object; 0 is the far background.
        flow_forward, flow_backward: (H, W, 2) float32, (dx, dy) in pixels to the next and the
            previous frame, with rgb_t(p) ~ rgb_{t±1}(p + flow(p)); zero if there is no such frame.
        occlusion_forward, occlusion_backward: (H, W) bool, True if the point is hidden in the other
            frame or lies outside its pixel centres, and everywhere if there is no such frame.
    """
    x, y = np.arange(scene.width, dtype=np.float64), np.arange(scene.height, dtype=np.float64)
    seen, inverse = now.visible(x, y)
    index = seen.astype(np.intp)
    points = _points(now, index, inverse, x, y)
    forward, hidden_forward = _motion(scene, index, points, after)
    backward, hidden_backward = _motion(scene, index, points, before)
    return {
        "flow_forward": forward,
        "flow_backward": backward,
        "occlusion_forward": hidden_forward,
        "occlusion_backward": hidden_backward,
        "depth": (1 / inverse).astype(np.float32),
        "normals": now.normals.astype(np.float32).take(index, axis=0),
        "ids": np.array([surface.id for surface in scene.surfaces], np.uint8)[index],
    }


def _points(
    view: View, index: np.ndarray, inverse: np.ndarray, x: np.ndarray, y: np.ndarray
) -> np.ndarray:
    """The (s, t) coordinates on its surface of the point that each pixel shows: (2, H, W)."""
    rows = [
        m[0] * x + m[1] * y[:, None] + m[2]
        for m in per_pixel(view.unproject.transpose(1, 2, 0)[:2], index)
    ]
    return np.stack(rows) / inverse


def _motion(
    scene: Scene, index: np.ndarray, points: np.ndarray, other: View | None
) -> tuple[np.ndarray, np.ndarray]:
    """The flow (H, W, 2) to the view `other`, and a mask (H, W) of the points not visible there."""
    height, width = index.shape
    if other is None:
        return np.zeros((height, width, 2), np.float32), np.ones((height, width), bool)
    s, t = points
    x, y, depth = (
        p[0] * s + p[1] * t + p[2] for p in per_pixel(other.project.transpose(1, 2, 0), index)
    )
    x, y = x / depth, y / depth
    occluded = (x < 0) | (x > width - 1) | (y < 0) | (y > height - 1)
    inside = np.flatnonzero(~occluded)
    occluded.reshape(-1)[inside] = other.hides(
        x.reshape(-1)[inside],
        y.reshape(-1)[inside],
        index.reshape(-1)[inside],
        1 / depth.reshape(-1)[inside],
    )
    flow = np.stack([x - np.arange(width), y - np.arange(height)[:, None]], 2)
    return flow.astype(np.float32), occluded
