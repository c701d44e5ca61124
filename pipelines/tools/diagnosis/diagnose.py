"""The diagnosis of a clip: metadata from its stream and estimates from its frames."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

import numpy as np

from pipelines.clips.media import Footage
from pipelines.clips.video import quantisers
from pipelines.clips.video.images import to_uint8
from pipelines.degradations.estimation import compression, estimator
from pipelines.degradations.estimation.estimate import Estimate, Unknown, plain
from pipelines.degradations.estimation.severity import Severity
from pipelines.degradations.estimation.spectra import luma, spectra
from pipelines.tools.diagnosis import codec_estimate, frames, noise
from pipelines.tools.diagnosis.halos import halos
from pipelines.tools.diagnosis.look import Look, look
from pipelines.tools.diagnosis.records import Degraded, Facts, Findings, Noise

Counted = Callable[[Iterator[np.ndarray]], Iterator[np.ndarray]]

NOISY = 1.5
"""Noise, in 8-bit levels, above which the test for chroma subsampling is unreliable."""

FEW = "too few patches have detail: the clip is too small, flat, black or white"


@dataclass(frozen=True)
class Diagnosis:
    """The metadata of a clip and the estimates of how it was degraded.

    Attributes:
        name: the clip's name.
        facts: the file's metadata.
        found: estimates by name, or mappings or lists of them; `Unknown` where there is none.
        seen: statistics of the frames.
        measured: spectra of the frames; None if too few patches have detail.
        stream: the compressed video stream; None for folders of frames.
        compressed: True if the clip shows compression whose CRF could not be estimated.
    """

    name: str
    facts: Facts
    found: Findings
    seen: Look = field(repr=False)
    measured: np.ndarray | None = field(repr=False)
    stream: quantisers.Stream | None = field(repr=False)
    compressed: bool = False

    def estimate(self, *path: str) -> Estimate | None:
        """Look up an estimate by its keys in `found`, e.g. `blur`, `sigma_x`; None if unknown."""
        value: object = self.found
        for key in path:
            value = value.get(key) if isinstance(value, dict) else None
        return value if isinstance(value, Estimate) else None

    @property
    def severity(self) -> Severity | None:
        """The severity of the degradation; None if the blur cannot be estimated."""
        across, along = self.estimate("blur", "sigma_x"), self.estimate("blur", "sigma_y")
        if across is None or along is None or self.noise is None:
            return None
        factor = self.estimate("crf")
        quality = self.estimate("jpeg")
        factors = [
            estimate.value
            for estimate in (factor, quality and compression.of_jpeg(quality.value))
            if estimate
        ]
        in_luma = self.noise["sigma"].value * (1.0 if self.noise["grey"] else estimator.COLOUR)
        return Severity(
            math.sqrt(across.value * along.value),
            in_luma,
            round(compression.together(factors), 1) if factors else None,
            self.compressed,
        )

    @property
    def unknown(self) -> dict[str, str]:
        """The reasons for missing estimates, by name."""
        reasons: dict[str, str] = {}
        for name, value in self.found.items():
            parts = {name: value}
            if isinstance(value, dict):
                parts = {f"{name}.{key}": each for key, each in value.items()}
            reasons |= {
                key: each.reason for key, each in parts.items() if isinstance(each, Unknown)
            }
        return reasons

    @property
    def noise(self) -> Noise | None:
        """The estimated noise; None if it cannot be estimated."""
        estimate = self.found["noise"]
        return None if isinstance(estimate, Unknown) else estimate

    def as_json(self) -> dict[str, object]:
        return {
            **self.facts,
            **{name: plain(value) for name, value in self.found.items()},
            "unknown": self.unknown,
        }


def diagnose(clip: Footage, counted: Counted = iter) -> Diagnosis:
    """Read a clip once and estimate its blur, noise, compression and other defects.

    Args:
        clip: the footage.
        counted: wraps the iterator over its frames, to report progress.

    Raises:
        VSRError: the clip cannot be read, has a single frame, or is black.
    """
    stream = None
    if clip.kind == "video":
        stream = quantisers.stream(clip.path, clip.rate, clip.kept.stop if clip.kept else None)
    statistics = look(map(to_uint8, counted(clip.frames())), clip.count, str(clip.path))
    patch_spectra = spectra(luma(frame) for frame in statistics.kept)
    crf = codec_estimate.crf(stream)
    findings: Findings = {
        "crf": crf,
        "quantiser": codec_estimate.quantiser(stream),
        **degraded(patch_spectra, statistics, crf.value if isinstance(crf, Estimate) else None),
        "halos": halos(luma(frame) for frame in statistics.kept),
        "jpeg": codec_estimate.jpeg(statistics.kept),
        "interlaced": frames.fields(statistics),
        "doubled": frames.doubled(statistics),
        "cuts": frames.cuts(statistics),
        "letterbox": frames.letterbox(statistics),
        "levels": frames.levels(statistics),
    }
    from_frames = None
    if isinstance(crf, Unknown) and isinstance(findings["jpeg"], Unknown):
        noisy = isinstance(findings["noise"], dict) and findings["noise"]["sigma"].value > NOISY
        from_frames = codec_estimate.in_frames(statistics.kept, stream, noisy)
        findings["crf"] = from_frames or Unknown("the frames show no trace of compression")
    return Diagnosis(
        clip.name,
        _facts(clip, stream),
        findings,
        statistics,
        patch_spectra,
        stream,
        isinstance(from_frames, Unknown),
    )


def _facts(clip: Footage, stream: quantisers.Stream | None) -> Facts:
    """Return the clip's metadata: size, frame count and, for a video, codec, rate and colour."""
    info = clip.info
    if info is None or stream is None:
        return {
            "codec": None,
            "fps": None,
            "variable_rate": False,
            "frames": clip.count,
            "size": list(clip.size),
        }
    return {
        "container": stream.container,
        "codec": info.codec,
        "bit_rate": stream.bit_rate,
        "fps": round(float(info.fps), 4),
        "variable_rate": info.variable,
        "frames": clip.count,
        "size": list(clip.size),
        "pixel_aspect": str(info.pixel_aspect),
        "pixels": info.pixels,
        "bits": info.depth,
        "colour": {
            "matrix": info.matrix,
            "primaries": info.primaries,
            "transfer": info.transfer,
            "range": info.range,
        },
        "encoder": stream.settings.partition(" - options:")[0] if stream.settings else None,
        "gop": stream.gop,
    }


def degraded(measured: np.ndarray | None, seen: Look, crf: float | None) -> Degraded:
    """Estimate a clip's blur, its noise, and the factor by which it was upscaled.

    Args:
        measured: the patch spectra from `spectra.spectra`; None makes all three `Unknown`.
        seen: statistics of the frames.
        crf: x264's rate factor of the stream, None if there is none.
    """
    if measured is None:
        return {"blur": Unknown(FEW), "noise": Unknown(FEW), "upscaled": Unknown(FEW)}
    prediction = estimator.estimate(measured, crf)
    sigma = estimator.noise(prediction)
    luma_patches = noise.of_luma(seen.kept)
    grey = noise.grey(luma_patches, seen.kept)
    factor = 1.0 if grey else 1 / estimator.COLOUR
    kind = noise.kind(luma_patches, factor * sigma.value)
    # The estimator uses the flattest patches, which may be darker than the others.
    if kind == "shot":
        factor *= noise.shot_sigma(luma_patches) / sigma.value
    return {
        "blur": estimator.blur(prediction),
        "noise": {
            "sigma": Estimate(*(factor * part for part in (sigma.value, sigma.low, sigma.high))),
            "kind": kind,
            "grey": grey,
        },
        "upscaled": estimator.enlarged(prediction),
    }
