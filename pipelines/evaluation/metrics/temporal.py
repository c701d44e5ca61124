"""Temporal metrics: warping error, tOF, and VMAF, whose features include motion.

Values based on different optical flows are not comparable, so the name of a metric includes the
flow:

===================
==========================================================================================
`…_raft_large`      RAFT, which the papers use; 12 updates at full resolution `…_raft_small`
RAFT-small, the same but faster `…_dis`             dense inverse search; needs no weights
`…_farneback`       Farnebäck's polynomial expansion, which TecoGAN used for tOF; needs no weights
===================
==========================================================================================

The value of a pair of neighbouring frames belongs to the later frame. The first frame of a clip has
no value.

The warping error takes its flow, and which pixels stay visible, from the ground truth. STAR's paper
states neither the flow, the mask nor the norm, so its values are not exactly comparable. TecoGAN's
code for tOF skips two frames at each end of a clip, as the protocol `vid4_duf` does.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable
from functools import lru_cache, partial
from typing import TYPE_CHECKING

import cv2
import numpy as np

from pipelines import params, weights
from pipelines.clips import video
from pipelines.evaluation.metrics.fidelity import PEAK
from pipelines.evaluation.metrics.metric import Measure, Metric
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from pipelines.priors.flows import Model

MODELS: dict[str, Model] = {
    "raft_large": params.Raft(backend="raft", weights="raft_large", updates=12, enlarge=1, batch=1),
    "raft_small": params.Raft(backend="raft", weights="raft_small", updates=12, enlarge=1, batch=1),
    "dis": params.Dis(backend="dis", preset="medium", enlarge=1),
}

VMAF_MODEL = "vmaf_v0.6.1"


def warping_error(
    frame: np.ndarray, following: np.ndarray, flow: np.ndarray, occluded: np.ndarray
) -> float | None:
    """Return the warping error E*warp between two neighbouring frames.

    It is 1000 times the mean of (frame(p) - following(p + flow(p)))², with values in [0, 1]. The
    mean is over channels and over the pixels that are visible in both frames. The value of a clip
    is the mean of its pairs.

    Source: Lai et al., "Learning Blind Video Temporal Consistency", ECCV 2018; channels are
    averaged as in the authors' code. The factor 1000 comes from diffusion-based video
    super-resolution (Zhou et al., "Upscale-A-Video", CVPR 2024; STAR). Those tables do not state
    the norm. It is the square here, as in the source: the 2.68 that STAR reports for UDM10 would
    otherwise mean an average difference of 0.7 8-bit levels, less than the error of the
    interpolation.

    Args:
        frame: (H, W, 3) float64 in 8-bit levels.
        following: the next frame, of the same kind; sampled bilinearly.
        flow: (H, W, 2) in pixels from `frame` to `following`, channel 0 = dx.
        occluded: (H, W) bool, the pixels of `frame` that are not visible in `following`.

    Returns:
        0 to 1000, or None if no pixel is visible in both frames.
    """
    # Imported here, because commands that only list metrics should not load torch.
    import torch

    from models.common.warp import flow_warp

    visible = ~occluded
    if not visible.any():
        return None
    x, motion = (
        torch.from_numpy(array).permute(2, 0, 1)[None].double() for array in (following, flow)
    )
    warped = flow_warp(x, motion, padding="border")[0].permute(1, 2, 0).numpy()
    return 1000 * float(np.mean(np.square((frame - warped)[visible] / PEAK)))


def tof(restored: np.ndarray, truth: np.ndarray) -> float:
    """Return tOF: the mean end-point error in pixels between restored and ground-truth flow.

    The paper writes an L1 norm, but the authors' code uses the Euclidean length per pixel, and so
    does this function. As in that code, only a central window counts. Its sides are the largest
    multiples of 32 that are at least 16 pixels shorter than those of the frame.

    Source: Chu et al., "Learning Temporal Coherence via Self-Supervision for GAN-based Video
    Generation" (TecoGAN), ACM TOG 39(4), 2020.

    Args:
        restored: flow (H, W, 2) between the restored frames in pixels; H and W are at least 48.
        truth: flow between the same two ground-truth frames, of the same shape.
    """
    window = tuple(map(_central, truth.shape[:2]))
    return float(np.linalg.norm((restored - truth)[window].astype(np.float64), axis=-1).mean())


def _central(side: int) -> slice:
    """Return the slice of one axis that `tof` evaluates: a centred multiple of 32 pixels."""
    size = (side - 16) // 32 * 32
    start = (side - size) // 2
    return slice(start, start + size)


class _RecentFlows(threading.local):
    """The last two pairs of frames with their flow and occlusion. Each thread scores its own clip."""

    def __init__(self) -> None:
        self.pairs: deque[tuple[np.ndarray, ...]] = deque(maxlen=2)


class _Flow:
    """Estimates flow and occlusion from one frame to the next, with a small cache.

    The last two results are cached, because several metrics of a clip use the flow of the same
    ground-truth frames, and some also that of the restored ones.
    """

    def __init__(self, name: str, device: str) -> None:
        # Imported here to avoid a cycle: `flows` uses the luma of this package.
        from pipelines.priors.flows import Flows

        self._flows = Flows(MODELS[name], device, exact=True)
        self.details = {key: str(value) for key, value in weights.provenance(MODELS[name]).items()}
        self._recent = _RecentFlows()

    def __call__(self, frame: np.ndarray, following: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        """Flow (H, W, 2) in pixels and occlusion (H, W) bool between frames (H, W, 3) uint8."""
        for first, second, flow, occlusion in self._recent.pairs:
            if np.array_equal(frame, first) and np.array_equal(following, second):
                return flow, occlusion
        columns = next(self._flows.stream([frame, following], (frame.shape[0], frame.shape[1])))
        flow, occlusion = columns["flow_forward"], columns["occlusion_forward"]
        self._recent.pairs.append((frame, following, flow, occlusion))
        return flow, occlusion


_flow = lru_cache(maxsize=None)(_Flow)

_FARNEBACK = {
    "pyr_scale": 0.5,
    "levels": 3,
    "winsize": 15,
    "iterations": 3,
    "poly_n": 5,
    "poly_sigma": 1.2,
    "flags": 0,
}


def _farneback(frame: np.ndarray, following: np.ndarray) -> np.ndarray:
    """Flow (H, W, 2) in pixels between frames (H, W, 3) uint8, with the settings of TecoGAN's code.

    Source: Farnebäck, "Two-Frame Motion Estimation Based on Polynomial Expansion", SCIA 2003, as
    implemented by OpenCV.
    """
    grey, following_grey = (cv2.cvtColor(rgb, cv2.COLOR_RGB2GRAY) for rgb in (frame, following))
    return np.asarray(cv2.calcOpticalFlowFarneback(grey, following_grey, None, **_FARNEBACK))  # type: ignore[call-overload]


class _WarpingError:
    """Measures the warping error of restored frames, using the flow of the ground truth."""

    def __init__(self, flow: _Flow) -> None:
        self._flow = flow
        self._before: tuple[np.ndarray, np.ndarray] | None = None
        self._values = 0

    def add(self, restored: np.ndarray, truth: np.ndarray) -> float | None:
        previous, self._before = self._before, (restored, _eight_bit(truth))
        if previous is None:
            return None
        value = warping_error(previous[0], restored, *self._flow(previous[1], self._before[1]))
        self._values += value is not None
        return value

    def finish(self) -> None:
        if not self._values:
            raise VSRError(
                "the warping error needs two neighbouring frames of the same scene, but the clip "
                "has none: leave the metric out."
            )

    def details(self) -> dict[str, str]:
        """The settings of the flow, and the sha256 of its weights."""
        return self._flow.details


class _Tof:
    """Measures tOF over a clip, using the given function to estimate flow."""

    def __init__(
        self, flow: Callable[[np.ndarray, np.ndarray], np.ndarray], details: dict[str, str]
    ) -> None:
        self._flow = flow
        self._details = details
        self._before: tuple[np.ndarray, np.ndarray] | None = None
        self._values = 0

    def add(self, restored: np.ndarray, truth: np.ndarray) -> float | None:
        previous, self._before = self._before, (_eight_bit(restored), _eight_bit(truth))
        if previous is None:
            return None
        self._values += 1
        return tof(
            self._flow(previous[0], self._before[0]), self._flow(previous[1], self._before[1])
        )

    def finish(self) -> None:
        if not self._values:
            raise VSRError(
                "tOF needs two neighbouring frames, but the clip has only one frame: leave the "
                "metric out."
            )

    def details(self) -> dict[str, str]:
        """The settings of the flow, and the sha256 of its weights."""
        return self._details


def _lacks_vmaf() -> str | None:
    try:
        video.check_vmaf()
    except VSRError:  # its message has the path of the binary
        return (
            "needs an ffmpeg with libvmaf: unset IMAGEIO_FFMPEG_EXE, or set it to one that has it"
        )
    return None


class _Vmaf:
    """Measures VMAF, the mean over the frames of a clip."""

    def __init__(self, model: str) -> None:
        self._vmaf = video.Vmaf(model)
        self._details: dict[str, str] = {}

    def add(self, restored: np.ndarray, truth: np.ndarray) -> None:
        self._vmaf.add(_eight_bit(restored), _eight_bit(truth))

    def finish(self) -> float:
        values, self._details = self._vmaf.finish()
        return float(np.mean(values))

    def details(self) -> dict[str, str]:
        """The `model`, and the versions of `libvmaf` and `ffmpeg`."""
        return self._details


def _eight_bit(frame: np.ndarray) -> np.ndarray:
    return np.rint(frame).astype(np.uint8)


def _vmaf_metric(name: str, label: str, model: str) -> Metric:
    return Metric(
        name=name,
        label=label,
        unit="",
        decimals=2,
        higher_is_better=True,
        low=0.0,
        high=100.0,
        channel="luma",
        reference=True,
        licence="BSD-2-Clause-Patent",
        source=f"Netflix, libvmaf, model {model}; on BT.601 limited-range luma, rounded to 8 bits",
        build=lambda device: _Vmaf(model),
        smallest=video.VMAF_SMALLEST,
        lacks=_lacks_vmaf,
    )


def _warping_error_metric(name: str, label: str, *needs: str) -> Metric:
    return Metric(
        name=f"warping_error_{name}",
        label=f"E*warp ({label})",
        unit="10⁻³",
        decimals=2,
        higher_is_better=False,
        low=0.0,
        high=1000.0,
        channel="rgb",
        reference=True,
        licence="Apache-2.0",
        source=f"Lai et al., ECCV 2018, times 1000; flow of the true frames by {label}",
        build=lambda device: _WarpingError(_flow(name, device)),
        weights=needs,
        smallest=12,
    )


def _tof_metric(name: str, label: str, build: Callable[[str], Measure], *needs: str) -> Metric:
    return Metric(
        name=f"tof_{name}",
        label=f"tOF ({label})",
        unit="px",
        decimals=3,
        higher_is_better=False,
        low=0.0,
        high=float("inf"),
        channel="rgb",
        reference=True,
        licence="Apache-2.0",
        source=f"Chu et al., ACM TOG 39(4), 2020; flow by {label}",
        build=build,
        weights=needs,
        smallest=48,
    )


def _tof_by_model(name: str, device: str) -> Measure:
    """tOF with the flow of one of `MODELS`."""
    flow = _flow(name, device)
    return _Tof(lambda frame, following: flow(frame, following)[0], flow.details)


def _tof_by_farneback(device: str) -> Measure:
    return _Tof(
        _farneback,
        {key: str(value) for key, value in {"backend": "farneback", **_FARNEBACK}.items()},
    )


METRICS = (
    _warping_error_metric("raft_large", "RAFT", "raft_large"),
    _warping_error_metric("raft_small", "RAFT-small", "raft_small"),
    _warping_error_metric("dis", "DIS"),
    _tof_metric("farneback", "Farnebäck", _tof_by_farneback),
    _tof_metric("raft_large", "RAFT", partial(_tof_by_model, "raft_large"), "raft_large"),
    _tof_metric("raft_small", "RAFT-small", partial(_tof_by_model, "raft_small"), "raft_small"),
    _vmaf_metric("vmaf", "VMAF", VMAF_MODEL),
    # "No enhancement gain": sharpening and more contrast cannot raise it.
    _vmaf_metric("vmaf_neg", "VMAF-NEG", f"{VMAF_MODEL}neg"),
)
