"""Visualises masks, flow and occlusion as images for MLflow."""

from __future__ import annotations

import colorsys

import cv2
import numpy as np

from pipelines.clips.store import Store

MIN_HEIGHT, MAX_HEIGHT = 240, 720
"""Limits for the height of an image in pixels; see `resized`."""


def masks_overlay(frame: np.ndarray, masks: np.ndarray, opacity: float = 0.55) -> np.ndarray:
    """Overlay each mask on a frame in its own colour, small masks on top.

    Args:
        frame: (H, W, 3) uint8 RGB.
        masks: (K, H, W) bool, large ones first.
        opacity: the opacity of the colours, 0 to 1.

    Returns:
        (H, W, 3) uint8 RGB.
    """
    out = frame.astype(np.float32)
    for index, mask in enumerate(masks):
        # Hues step by the golden angle, so that neighbours differ and no hue repeats.
        colour = 255 * np.array(colorsys.hsv_to_rgb(index * 0.618034 % 1, 0.75, 0.95), np.float32)
        out[mask] = (1 - opacity) * frame[mask] + opacity * colour
    return np.rint(out).astype(np.uint8)


def flow_colours(flow: np.ndarray, longest: float | None = None) -> np.ndarray:
    """Colour-code optical flow: the hue shows the direction and the saturation the length.

    Source: Baker et al., "A Database and Evaluation Methodology for Optical Flow", IJCV 2011.

    Args:
        flow: (H, W, 2) in pixels, channel 0 = dx.
        longest: the length in pixels that is fully saturated; longer flow is darker. None for the
            maximum of the frame.

    Returns:
        (H, W, 3) uint8 RGB.
    """
    wheel = _wheel()
    length = np.linalg.norm(flow, axis=-1)
    full = float(length.max()) if longest is None else longest
    radius = (length / full if full > 0 else length)[..., None]
    turn = (np.arctan2(-flow[..., 1], -flow[..., 0]) / np.pi + 1) / 2 * (len(wheel) - 1)
    low = np.floor(turn).astype(int)
    part = (turn - low)[..., None]
    colour = (1 - part) * wheel[low % len(wheel)] + part * wheel[(low + 1) % len(wheel)]
    colour = np.where(radius <= 1, 1 - radius * (1 - colour), 0.75 * colour)
    return np.floor(255 * colour).astype(np.uint8)


def colour_wheel(side: int) -> np.ndarray:
    """Draw the legend of `flow_colours`, (side, side, 3) uint8 RGB.

    Each point has the colour of the motion from the centre to that point.
    """
    offsets = (np.arange(side) - (side - 1) / 2) / (side / 2)
    flow = np.stack(np.meshgrid(offsets, offsets), -1)
    disc = flow_colours(flow, longest=1.0)
    disc[np.linalg.norm(flow, axis=-1) > 1] = 255
    return disc


def occlusion_overlay(frame: np.ndarray, occlusion: np.ndarray) -> np.ndarray:
    """Draw a frame in grey with its occluded pixels, (H, W) bool, in red; (H, W, 3) uint8 RGB."""
    grey = np.rint(frame.mean(-1, keepdims=True) * 0.5 + 96).astype(np.uint8)
    return np.where(occlusion[..., None], np.array([225, 30, 45], np.uint8), np.repeat(grey, 3, -1))


def resized(image: np.ndarray) -> np.ndarray:
    """Scale an image by an integer factor to a height between `MIN_HEIGHT` and `MAX_HEIGHT`.

    Pixels are repeated or dropped, not interpolated.
    """
    height = len(image)
    if height < MIN_HEIGHT:
        factor = -(-MIN_HEIGHT // height)
        return image.repeat(factor, 0).repeat(factor, 1)
    step = -(-height // MAX_HEIGHT)
    return image[::step, ::step]


def titled(image: np.ndarray, title: str) -> np.ndarray:
    """Add a line of ASCII text above an image, cut off at the image's width."""
    strip = np.full((24, image.shape[1], 3), 255, np.uint8)
    cv2.putText(strip, title, (2, 17), cv2.FONT_HERSHEY_SIMPLEX, 0.5, (40, 40, 40), 1, cv2.LINE_AA)
    return np.concatenate([strip, image])


def side_by_side(*images: np.ndarray) -> np.ndarray:
    """Join images into one row on a white background, aligned at the top."""
    height = max(len(image) for image in images)
    row: list[np.ndarray] = []
    for image in images:
        row += [np.full((height, 8, 3), 255, np.uint8)] if row else []
        row.append(np.pad(image, ((0, height - len(image)), (0, 0), (0, 0)), constant_values=255))
    return np.concatenate(row, 1)


def mask_pictures(frames: Store, priors: Store) -> dict[str, np.ndarray]:
    """Draw one frame next to its masks for up to three clips; returns images by clip name.

    Args:
        frames: a store with the column `rgb`.
        priors: the masks of these frames.
    """
    pictures = {}
    for clip, index in _samples(priors):
        frame, masks = frames.frame(clip, index), priors.frame(clip, index, "masks")
        covered = masks.any(0).mean() if len(masks) else 0.0
        pictures[clip] = side_by_side(
            titled(resized(frame), f"frame {index}"),
            titled(
                resized(masks_overlay(frame, masks)), f"{len(masks)} masks, {covered:.0%} covered"
            ),
        )
    return pictures


def flow_pictures(frames: Store, priors: Store) -> dict[str, np.ndarray]:
    """Draw the flow of one frame for up to three clips; returns images by clip name.

    Each shows the frame, its flow to the next frame, its occlusion and the colour wheel. All have
    the same colour scale, which ends at the 99th percentile of the flow's length.

    Args:
        frames: a store with the column `rgb`.
        priors: the flow of these frames.
    """
    samples = _samples(priors)
    if not samples:
        return {}
    lengths = [
        np.linalg.norm(priors.frame(clip, index, "flow_forward"), axis=-1).ravel()
        for clip, index in samples
    ]
    longest = float(np.percentile(np.concatenate(lengths), 99)) or 1.0
    pictures = {}
    for clip, index in samples:
        frame, occlusion = frames.frame(clip, index), priors.frame(clip, index, "occlusion_forward")
        panels = [
            titled(resized(frame), f"frame {index}"),
            titled(
                resized(flow_colours(priors.frame(clip, index, "flow_forward"), longest)),
                f"flow to frame {index + 1}",
            ),
            titled(
                resized(occlusion_overlay(frame, occlusion)), f"occluded: {occlusion.mean():.1%}"
            ),
            titled(colour_wheel(160), f"rim: {longest:.2g} px"),
        ]
        pictures[clip] = side_by_side(*panels)
    return pictures


def _samples(priors: Store) -> list[tuple[str, int]]:
    """Choose up to three evenly spaced clips; return each name with its middle frame's index."""
    clips = list(priors.clips.values())
    indices = np.unique(np.linspace(0, len(clips) - 1, min(3, len(clips))).round().astype(int))
    return [(clips[index].name, (clips[index].frames - 1) // 2) for index in indices]


def _wheel() -> np.ndarray:
    """Return the 55 colours of the flow colour wheel, (55, 3) in [0, 1].

    The number of steps between two corners of the RGB hexagon follows the number of hues that the
    eye can distinguish there.
    """
    red, yellow, green, cyan, blue, magenta = np.array(
        [[1, 0, 0], [1, 1, 0], [0, 1, 0], [0, 1, 1], [0, 0, 1], [1, 0, 1]], float
    )
    segments = [
        (red, yellow, 15),
        (yellow, green, 6),
        (green, cyan, 4),
        (cyan, blue, 11),
        (blue, magenta, 13),
        (magenta, red, 6),
    ]
    return np.concatenate(
        [a + (b - a) * (np.arange(steps) / steps)[:, None] for a, b, steps in segments]
    )
