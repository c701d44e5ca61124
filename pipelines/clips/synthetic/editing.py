"""The effects of video editing, applied at random to clips of `collage`.

They break the assumptions of a recurrent network that has seen only camera footage: that brightness
is constant, that every frame is new, and that motion has fractions of a pixel.
"""

from __future__ import annotations

import string
from pathlib import Path

import numpy as np
from matplotlib import get_data_path
from numpy.random import Generator
from PIL import Image, ImageDraw, ImageFont

_FONTS = ("DejaVuSans", "DejaVuSans-Bold", "DejaVuSerif", "STIXGeneral", "STIXGeneralBolIta")
_LETTERS = list(3 * string.ascii_lowercase + string.ascii_uppercase + string.digits + 18 * " ")


def edit(rng: Generator, clip: np.ndarray) -> np.ndarray:
    """Apply one or two random effects to a clip (T, H, W, 3) uint8; the result has its shape."""
    shares = np.array(list(EFFECTS.values()))
    chosen = rng.choice(len(shares), rng.integers(1, 3), replace=False, p=shares / shares.sum())
    frames = clip.astype(np.float32)
    for index in sorted(chosen):
        frames = list(EFFECTS)[index](rng, frames)
    return np.clip(np.rint(frames), 0, 255).astype(np.uint8)


def pan(rng: Generator, clip: np.ndarray) -> np.ndarray:
    """The first frame as a still image, at rest or moving by whole pixels."""
    step = rng.choice([0, 0, 0, 0, 1, 1, 2, 3, 4], 2)
    return np.stack([np.roll(clip[0], t * step, (0, 1)) for t in range(len(clip))])


def titles(rng: Generator, clip: np.ndarray) -> np.ndarray:
    """A slide or rolling credits on a flat background."""
    paper = np.full(3, rng.choice([0, 255])) if rng.random() < 0.6 else rng.uniform(0, 255, 3)
    ink = 255 * (paper.mean() < 128)
    page = paper + (ink - paper) * _text(rng, clip, lines=12)
    return pan(rng, np.broadcast_to(page, clip.shape))


def hold(rng: Generator, clip: np.ndarray) -> np.ndarray:
    """Every frame is shown two to four times, as in animation."""
    return clip[np.arange(len(clip)) // rng.integers(2, 5)]


def dissolve(rng: Generator, clip: np.ndarray) -> np.ndarray:
    """A dissolve, or a cut, to the clip upside down and in reverse."""
    return clip + _ramp(rng, clip, int(rng.choice([1, 8, 16, 32]))) * (clip[::-1, ::-1] - clip)


def subtitles(rng: Generator, clip: np.ndarray) -> np.ndarray:
    """Text that appears or disappears in front of the footage."""
    opacity = _ramp(rng, clip, int(rng.choice([1, 1, 5]))) * _text(rng, clip, lines=2)
    return clip + opacity * (rng.choice([0, 235, 255]) - clip)


def fade(rng: Generator, clip: np.ndarray) -> np.ndarray:
    """A fade from or to black or white."""
    return clip + _ramp(rng, clip, rng.uniform(8, 32)) * (rng.choice([0, 0, 255]) - clip)


def grey(rng: Generator, clip: np.ndarray) -> np.ndarray:
    """Monochrome footage."""
    return np.repeat((clip @ rng.dirichlet([3, 6, 1]))[..., None], 3, axis=-1)


def letterbox(rng: Generator, clip: np.ndarray) -> np.ndarray:
    """A black bar at the top."""
    height = clip.shape[1]
    return clip * (np.arange(height) > rng.uniform(0.1, 0.4) * height)[:, None, None]


EFFECTS = {pan: 6, titles: 3, hold: 2, dissolve: 2, subtitles: 3, fade: 4, grey: 1, letterbox: 1}
"""The effects in the order in which they apply, with their relative frequencies."""


def _ramp(rng: Generator, clip: np.ndarray, frames: float) -> np.ndarray:
    """Weights (T, 1, 1, 1) that rise from 0 to 1, or fall, in `frames` around a random moment."""
    time = rng.choice([-1, 1]) * (np.arange(len(clip)) - rng.integers(len(clip)) - 0.5)
    return np.clip(0.5 + time / frames, 0, 1).astype(np.float32)[:, None, None, None]


def _text(rng: Generator, clip: np.ndarray, lines: int) -> np.ndarray:
    """The opacity (H, W, 1) of lines of random letters in the middle of a frame."""
    height, width = clip.shape[1:3]
    size = int(rng.integers(14, 48))
    font = ImageFont.truetype(Path(get_data_path(), f"fonts/ttf/{rng.choice(_FONTS)}.ttf"), size)
    text = "\n".join("".join(rng.choice(_LETTERS, 2 * width // size)) for _ in range(lines))
    image = Image.new("L", (width, height))
    ImageDraw.Draw(image).multiline_text(
        (width / 2, height / 2), text, 255, font, "mm", spacing=int(size * rng.uniform(0.1, 0.8))
    )
    return np.asarray(image, np.float32)[..., None] / 255
