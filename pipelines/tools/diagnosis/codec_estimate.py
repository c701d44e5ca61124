"""Estimates how a clip was compressed: by its video codec, and by JPEG before that."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache

import numpy as np
from scipy.fft import dctn

from pipelines.clips.video.quantisers import Stream
from pipelines.degradations.estimation import compression
from pipelines.degradations.estimation.estimate import Estimate, Unknown
from pipelines.degradations.estimation.spectra import luma
from pipelines.degradations.steps.jpeg import quantisation
from pipelines.tools.diagnosis import traces

DEFAULT = 26
"""The default initial quantiser in H.264's picture parameter sets (7.4.2.2)."""

INTRA = 1.0
"""Offset of x264's key-frame quantisers from its constant rate factor (CRF).

It was -2 to 4 on `parallax` clips and on panned still images, depending on how much later frames
are predicted from the key frames.
"""


def quantiser(stream: Stream | None) -> Estimate | Unknown:
    """Return a stream's mean quantiser over all blocks, with the interval of 90 % of its frames."""
    levels = [level for level in stream.quantisers if level is not None] if stream else []
    levels = levels or [level for _, level in (stream.coded if stream else ())]
    if not levels:
        return Unknown(
            "a folder of frames has no stream"
            if stream is None
            else "the decoder exports no quantisers of this codec"
        )
    low, high = np.quantile(levels, [0.05, 0.95])
    return Estimate(float(np.mean(levels)), float(low), float(high))


def crf(stream: Stream | None) -> Estimate | Unknown:
    """Return the x264 constant rate factor (CRF) of a stream, or the reason why it is unknown.

    It is read from the settings that x264 embeds in the stream, or else estimated from the
    quantisers. For other codecs it is the CRF at which x264 loses as much; see `compression`.
    """
    if stream is None:
        return Unknown("a folder of frames has no stream")
    declared = stream.setting("crf")
    # x265 also declares a CRF, but on a different scale.
    if declared is not None and str(stream.settings).startswith("x264"):
        return Estimate.exact(float(declared))
    if stream.initial is None:
        return compression.of_stream(stream) or Unknown(
            f"the quantisers of {stream.codec or 'this codec'} cannot be read"
        )
    of_key_frames = [stream.quantisers[index] for index in stream.keys]
    keys = [level for level in of_key_frames if level is not None]
    if not keys:
        return Unknown("the decoder exports no quantisers of key frames")
    intra = float(np.mean(keys)) - INTRA
    if abs(intra - stream.initial) < (4 if stream.initial == DEFAULT else 6):
        # x264 writes the integer part of its rate factor as the initial quantiser.
        return Estimate(float(stream.initial), stream.initial - 0.5, stream.initial + 0.5)
    return Estimate(intra, intra - 4, intra + 4)


NEARLY_LOSSLESS = {
    "rawvideo", "ffv1", "huffyuv", "ffvhuff", "utvideo", "magicyuv", "lagarith", "png", "qtrle",
    "v210", "prores", "dnxhd", "cfhd",
}  # fmt: skip
"""Codecs that add no visible loss, so that earlier compression shows only in the frames."""


def in_frames(
    frames: Sequence[np.ndarray], stream: Stream | None, noisy: bool
) -> Estimate | Unknown | None:
    """Estimate the CRF from artefacts in the frames, for a clip whose stream does not give it.

    Returns `Unknown` if the clip is compressed by an unknown amount, and None if nothing suggests
    compression.

    Args:
        frames: (H, W, 3) uint8 RGB.
        stream: the clip's video stream; None for a folder of frames.
        noisy: whether to skip the test for chroma subsampling, which would mistake strong noise for
            luma detail that the chroma lacks.
    """
    if traces.has_grid(frames):
        return compression.WITH_GRID
    if stream is not None and stream.codec not in NEARLY_LOSSLESS:
        return Unknown(
            f"{stream.codec} is lossy, but neither its quantisers nor the frames tell how much"
        )
    if not noisy and traces.has_halved_colour(frames):
        return Unknown(
            "colour has half the resolution, as in a compressed video, but the frames do not tell "
            "how much was lost"
        )
    return None


# ---------------------------------------------------------------- JPEG

FITS = 0.35
"""Minimum fit (0 to 1) of DCT coefficients to a quantisation table, to count as JPEG."""


@lru_cache
def _steps() -> np.ndarray:
    """Return the step sizes of libjpeg's luma tables at qualities 1 to 100, (100, 64)."""
    return np.stack(
        [quantisation(quality)[0].reshape(64).astype(float) for quality in range(1, 101)]
    )


def jpeg(frames: Sequence[np.ndarray]) -> Estimate | Unknown:
    """Estimate the libjpeg quality of the last JPEG compression of frames, (H, W, 3) RGB.

    DCT coefficients of decoded JPEGs cluster on multiples of the quantiser steps (Fan and de
    Queiroz, "Identification of Bitmap Compression History", IEEE Trans. Image Processing 2003).
    """
    per_frame = []
    for frame in frames:
        plane = luma(frame)
        height, width = (side // 8 * 8 for side in plane.shape)
        blocks = plane[:height, :width].reshape(height // 8, 8, width // 8, 8).swapaxes(1, 2) - 128
        per_frame.append(dctn(blocks, axes=(2, 3), norm="ortho").reshape(-1, 64))
    if not per_frame or not sum(map(len, per_frame)):
        return Unknown("frames are smaller than a JPEG block")
    coefficients = np.concatenate(per_frame)
    coefficients = coefficients[:: max(1, len(coefficients) // 4000)]
    fits = np.zeros(100)
    for index, steps in enumerate(_steps()):
        used = (np.arange(64) > 0) & (steps >= 3)
        # Coefficients that quantise to 0 fit any table with large steps, so they do not count.
        nonzero = np.abs(coefficients[:, used]) > steps[used] / 2
        if nonzero.sum() < 200:
            continue
        turns = np.cos(2 * np.pi * coefficients[:, used] / steps[used])
        fits[index] = turns[nonzero].mean()
    best = int(fits.argmax())
    if fits[best] < FITS:
        return Unknown("the DCT coefficients fit no JPEG table")
    near = np.flatnonzero(fits > 0.9 * fits[best]) + 1
    return Estimate(best + 1.0, float(near.min()), float(near.max()))
