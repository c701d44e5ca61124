"""Draws everything random in a recipe, before any pixel is touched.

`draw` turns the steps of a recipe into *entries*: JSON mappings that fully describe what happens to one clip. Values that
change from frame to frame are lists under the entry's key `frames`. The manifest of the LR clips holds the entries, and they
are all that is needed to reproduce a clip or one of its frames.
"""

from __future__ import annotations

import hashlib
import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np

from pipelines import params
from pipelines.degradations import filtering
from pipelines.degradations.resize import lr_size, reduced_size
from pipelines.support.errors import VSRError

Entry = dict[str, Any]
Size = tuple[int, int]
CODECS = ("x264", "mpeg4")
"""Steps that encode the clip as a whole; all others work frame by frame."""


def rng(degradation: str, clip: str) -> np.random.Generator:
    """The random generator of a clip under a degradation. It is seeded by the two names alone."""
    digest = hashlib.sha256(f"{degradation}/{clip}".encode(errors="surrogateescape")).digest()
    return np.random.Generator(np.random.Philox(key=int.from_bytes(digest[:16])))


def scale_of(recipe: params.Recipe, scale: tuple[float, float] = (1.0, 1.0)) -> tuple[float, float]:
    """The scale of a recipe, HR size / LR size, as (height, width).

    Args:
        recipe: the steps.
        scale: that of the steps before them.

    Raises:
        VSRError: the scale depends on what is drawn.
    """
    for step in recipe:
        match step:
            case params.Bicubic():
                y, x = _bicubic_scale(step)
                scale = scale[0] * y, scale[1] * x
            case params.Gaussian() | params.Anisotropic():
                scale = scale[0] * step.scale, scale[1] * step.scale
            case params.Fit():  # from HR, whatever came before
                scale = step.scale, step.scale
            case params.Choice():
                found = {scale_of(option.steps, scale) for option in step.of if option.share}
                if len(found) > 1:
                    raise VSRError("the options of a choice have different scales: give them all the same scale.")
                scale = found.pop()
    return scale


def _bicubic_scale(step: params.Bicubic) -> tuple[float, float]:
    """The scale of a bicubic step as (height, width)."""
    if isinstance(step.scale, params.Range):
        raise VSRError("only a training can draw the bicubic scale from a range: give the bicubic step one scale.")
    return step.scale if isinstance(step.scale, tuple) else (step.scale, step.scale)


def time_scale_of(recipe: params.Recipe) -> int:
    """The number of HR frames from one LR frame to the next.

    Raises:
        VSRError: it depends on what is drawn.
    """
    factor = 1
    for step in recipe:
        if isinstance(step, params.Temporal):
            factor *= step.factor
        if isinstance(step, params.Choice):
            found = {time_scale_of(option.steps) for option in step.of if option.share}
            if len(found) > 1:
                raise VSRError("the options of a choice drop different frames: give their temporal steps the same factor.")
            factor *= found.pop()
    return factor


def hr_frames_needed(recipe: params.Recipe, count: int) -> int:
    """The number of HR frames that always gives at least `count` LR frames, whatever is drawn."""
    for step in reversed(recipe):
        if isinstance(step, params.Temporal):
            count = step.factor * (count - 1) + step.window
        if isinstance(step, params.Choice):
            count = max(hr_frames_needed(option.steps, count) for option in step.of if option.share)
    return count


def crop_size(size: Size, scale: tuple[float, float]) -> Size:
    """The (height, width) of the top-left part of HR that the LR frame covers: `round(LR * scale)`.

    Raises:
        VSRError: see `lr_size`.
    """
    height, width = (
        min(side, round(part * factor)) for side, part, factor in zip(size, lr_size(size, scale), scale, strict=True)
    )
    return height, width


@dataclass
class _State:
    """A clip between two steps of a recipe."""

    sizes: list[Size]
    """Of every frame."""
    fps: float
    hr: Size
    first: int = 0
    """The HR frame that frame 0 lies on."""
    factor: int = 1
    """HR frames from one frame to the next."""


def draw(recipe: params.Recipe, generator: np.random.Generator, frames: int, size: Size, fps: float) -> dict[str, Any]:
    """Draw what a recipe does to one clip.

    Args:
        recipe: the steps.
        generator: the source of random numbers, see `rng`.
        frames: the number of HR frames.
        size: (height, width) of HR.
        fps: frames per second of HR.

    Returns:
        `scale` ([height, width]), `crop` (the part of HR that is used), `size` (of LR), `fps`, `count` (of LR frames), `time`
        (LR frame i lies on HR frame `first` + `factor` * i), and `steps`, the entries.

    Raises:
        VSRError: the frames are too small, too few, or end up in a size other than the recipe's scale gives.
    """
    scale = scale_of(recipe)
    target = lr_size(size, scale)
    crop = crop_size(size, scale)
    state = _State([crop] * frames, fps, crop)
    entries = _draw_steps(recipe, generator, state)
    found = set(state.sizes)
    if found != {target}:
        height, width = sorted(found)[0]
        raise VSRError(
            f"the recipe gives frames of {width}x{height}, but its scale gives {target[1]}x{target[0]}: end it with a `fit` step."
        )
    return {
        "scale": list(scale),
        "crop": list(crop),
        "size": list(target),
        "fps": state.fps,
        "count": len(state.sizes),
        "time": {"first": state.first, "factor": state.factor},
        "steps": entries,
    }


def entry_of_frame(entry: Mapping[str, Any], frame: int) -> Entry:
    """An entry with the values of one frame, whose number it holds as `frame`."""
    varying = {key: values[frame] for key, values in entry.get("frames", {}).items()}
    return {**{key: value for key, value in entry.items() if key != "frames"}, **varying, "frame": frame}


at = entry_of_frame
"""Its name in the first release."""


def _draw_steps(steps: Sequence[params.Step], generator: np.random.Generator, state: _State) -> list[Entry]:
    return [entry for step in steps for entry in _draw_step(step, generator, state)]


def _draw_step(step: params.Step, generator: np.random.Generator, state: _State) -> list[Entry]:
    """The entries of a step; updates the state of the clip."""
    count = len(state.sizes)
    match step:
        case params.Bicubic():
            scale = _bicubic_scale(step)
            state.sizes = [reduced_size(size, scale) for size in state.sizes]
            return [{"op": step.op, "scale": list(scale)}]
        case params.Gaussian():
            state.sizes = [lr_size(size, (step.scale, step.scale)) for size in state.sizes]
            return [step.model_dump()]
        case params.Anisotropic():
            state.sizes = [lr_size(size, (step.scale, step.scale)) for size in state.sizes]
            values = {name: _per_frame(getattr(step, name), generator, count) for name in ("sigma_x", "sigma_y", "theta")}
            kernels = [
                filtering.block_kernel(step.size, sigma_x, sigma_y, theta, step.scale).tolist()
                for sigma_x, sigma_y, theta in zip(*values.values(), strict=True)
            ]
            return [_entry(step.op, {"size": step.size, "scale": step.scale}, {**values, "kernel": kernels})]
        case params.Temporal():
            return [_temporal(step, state)]
        case params.X264() | params.Mpeg4():
            return _codec(step, generator, state)
        case params.Sharpen():
            return [step.model_dump()]
        case params.Blur():
            return [_blur(step, generator, count)]
        case params.Resize():
            return [_resize(step, generator, state)]
        case params.Fit():
            height, width = reduced_size(state.hr, (step.scale, step.scale))
            state.sizes = [(height, width)] * count
            return [{"op": "resize", "mode": _choose(step.modes, generator), "height": height, "width": width}]
        case params.GaussianNoise():
            return [_noise(step.op, {"sigma": _per_frame(step.sigma, generator, count)}, step.grey, generator)]
        case params.PoissonNoise():
            return [_noise(step.op, {"scale": _per_frame(step.scale, generator, count)}, step.grey, generator)]
        case params.Jpeg():
            return [_entry(step.op, {}, {"quality": [round(value) for value in _per_frame(step.quality, generator, count)]})]
        case params.Choice():
            option = _choose(step.of, generator, [option.share for option in step.of])
            return _draw_steps(option.steps, generator, state)


def _temporal(step: params.Temporal, state: _State) -> Entry:
    first = step.window // 2
    centres = range(first, len(state.sizes) - step.window // 2, step.factor)
    if not centres:
        raise VSRError(
            f"a clip of {len(state.sizes)} frames is shorter than the temporal window of {step.window}: use longer clips."
        )
    if len(set(state.sizes)) > 1:
        raise VSRError("a temporal step cannot average frames of different sizes: put a `fit` step before it.")
    state.sizes = [state.sizes[index] for index in centres]
    state.first += state.factor * first
    state.factor *= step.factor
    state.fps /= step.factor
    return step.model_dump()


def _codec(step: params.X264 | params.Mpeg4, generator: np.random.Generator, state: _State) -> list[Entry]:
    entries: list[Entry] = []
    if len(set(state.sizes)) > 1:  # a video stream has one frame size: that of the first frame
        height, width = state.sizes[0]
        entries.append({"op": "resize", "mode": "bilinear", "height": height, "width": width})
        state.sizes = [(height, width)] * len(state.sizes)
    bit_rate = None if step.bit_rate is None else round(_one(step.bit_rate, generator))
    entry = {**step.model_dump(), "bit_rate": bit_rate, "fps": step.fps or state.fps}
    if isinstance(step, params.X264):
        entry["pixel_format"] = step.pixel_format or "yuv420p"
    return [*entries, entry]


def _blur(step: params.Blur, generator: np.random.Generator, count: int) -> Entry:
    kind = _choose(list(step.shares), generator, list(step.shares.values()))
    size = step.smallest + 2 * int(generator.integers((step.largest - step.smallest) // 2 + 1))
    values: dict[str, list[float]] = {}
    if kind == "sinc":
        cutoffs = params.Range(low=math.pi / (3 if size < 13 else 5), high=math.pi, walk=step.cutoff_walk)
        values["cutoff"] = _per_frame(step.cutoff if step.cutoff is not None else cutoffs, generator, count)
    else:
        assert step.sigma is not None and step.theta is not None
        values["sigma_x"] = _per_frame(step.sigma, generator, count)
        anisotropic = kind.endswith("aniso")
        values["sigma_y"] = _per_frame(step.sigma, generator, count) if anisotropic else values["sigma_x"]
        values["theta"] = _per_frame(step.theta, generator, count) if anisotropic else [0.0] * count
        beta = {"generalized": step.beta_generalized, "plateau": step.beta_plateau}.get(kind.split("_")[0])
        if beta is not None:
            values["beta"] = _beta(beta, generator, count)
    return _entry(step.op, {"kind": kind, "size": size}, values)


def _beta(beta: params.Drawn, generator: np.random.Generator, count: int) -> list[float]:
    """The shape parameter of every frame. From a range around 1, half of the clips start uniformly below 1 and half above,
    as in Real-ESRGAN."""
    if not isinstance(beta, params.Range) or not beta.low < 1 < beta.high:
        return _per_frame(beta, generator, count)
    low, high = (beta.low, 1.0) if generator.random() < 0.5 else (1.0, beta.high)
    return _random_walk(float(generator.uniform(low, high)), beta, generator, count)


def _resize(step: params.Resize, generator: np.random.Generator, state: _State) -> Entry:
    direction = _choose(list(step.shares), generator, list(step.shares.values()))
    low, high = {"up": (1.0, step.factor.high), "down": (step.factor.low, 1.0), "keep": (1.0, 1.0)}[direction]
    start = float(generator.uniform(low, high))
    factors = _random_walk(start, step.factor, generator, len(state.sizes))
    origin = [(state.hr[0] / step.of, state.hr[1] / step.of)] * len(factors) if step.of else state.sizes
    sizes = []
    for factor, (height, width) in zip(factors, origin, strict=True):
        sides = [max(1, math.floor(side * factor + 1e-9)) for side in (height, width)]
        sizes.append(tuple(side + side % 2 if step.even else side for side in sides))
    state.sizes = [(height, width) for height, width in sizes]
    values = {"height": [height for height, _ in sizes], "width": [width for _, width in sizes]}
    return _entry("resize", {"mode": _choose(step.modes, generator)}, values)


def _noise(op: str, values: Mapping[str, list[float]], grey: float, generator: np.random.Generator) -> Entry:
    is_grey = bool(generator.random() < grey)
    return _entry(op, {"grey": is_grey, "seed": int(generator.integers(2**63))}, values)


def _entry(op: str, constant: Mapping[str, Any], values: Mapping[str, Sequence[Any]]) -> Entry:
    """An entry from constants and lists of one value per frame. A list of equal values is stored as one value."""
    varying = {key: list(each) for key, each in values.items() if any(value != each[0] for value in each)}
    equal = {key: each[0] for key, each in values.items() if key not in varying}
    return {"op": op, **constant, **equal, **({"frames": varying} if varying else {})}


def _one(value: params.Drawn, generator: np.random.Generator) -> float:
    """A constant as it is, or a value drawn uniformly from a range."""
    return float(generator.uniform(value.low, value.high)) if isinstance(value, params.Range) else float(value)


def _per_frame(value: params.Drawn, generator: np.random.Generator, count: int) -> list[float]:
    """One value for every frame: constant, or a random walk if the range has a `walk`."""
    start = _one(value, generator)
    return _random_walk(start, value, generator, count) if isinstance(value, params.Range) else [start] * count


def _random_walk(start: float, within: params.Range, generator: np.random.Generator, count: int) -> list[float]:
    """Values that change by up to `walk` from frame to frame and stay within the range."""
    if not within.walk:
        return [start] * count
    values = [start]
    for step in generator.uniform(-within.walk, within.walk, count - 1):
        values.append(float(np.clip(values[-1] + step, within.low, within.high)))
    return values


def _choose(options: Sequence[Any], generator: np.random.Generator, shares: Sequence[float] | None = None) -> Any:
    """One of the options, by equal or given shares. NumPy needs their sum to be closer to 1 than params.yaml does."""
    exact = None if shares is None else [share / math.fsum(shares) for share in shares]
    return options[int(generator.choice(len(options), p=exact))]
