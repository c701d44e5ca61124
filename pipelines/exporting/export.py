"""Exports a network to ONNX, and compares its output in onnxruntime with that of PyTorch."""

from __future__ import annotations

import contextlib
import importlib.util
import io
import json
import logging
import math
import os
import time
import warnings
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np
import torch
from torch import Tensor

from models import Network
from pipelines.exporting.calls import Call, Size, call, random_clip, rendered_clip
from pipelines.support.errors import VSRError

OPSET = 20
"""DeformConv needs opset 19, the current form of GridSample opset 20."""

METADATA = "vsr"
"""Key of the file's metadata."""

TOLERANCE = 1e-3
"""Maximum difference from PyTorch for values in [0, 1], a quarter of an 8-bit level."""

STEPS = 5
"""Number of frames to compare for online networks."""


@dataclass(frozen=True)
class Comparison:
    """onnxruntime compared with PyTorch on some frames: the maximum difference of values in [0, 1], the PSNR between both in dB, and the
    milliseconds per call after warm-up."""

    frames: str
    difference: float
    psnr: float
    torch_ms: float
    onnx_ms: float


def export(network: Network, target: Path, lr: Size, frames: int, size: Size | None = None) -> list[Comparison]:
    """Export a network.

    Args:
        network: with its parameters.
        target: the file to write, if its output agrees with PyTorch.
        lr: (h, w) of the frames that it will take.
        frames: length of the clips that it will take, for networks that take whole clips.
        size: (H, W) of the restored frames, for networks that restore at any scale.

    Returns:
        The comparisons on random frames and on frames of the embedded corpus.

    Raises:
        VSRError: a package is missing, the network cannot be exported, or onnxruntime and PyTorch disagree.
    """
    missing = [name for name in ("onnx", "onnxscript", "onnxruntime") if importlib.util.find_spec(name) is None]
    if missing:
        raise VSRError(f"exporting to ONNX needs {' and '.join(missing)}: run `pip install 'vsr[onnx]'`.")
    if network.window is None and frames < network.min_frames:
        raise VSRError(f"{network.name} needs at least {network.min_frames} frames: raise --frames.")
    if network.options.get("flow") == "dis":
        raise VSRError(
            f"{network.name} searches flow with OpenCV, which ONNX does not contain: train it with the option `flow: own` or `flow: given`."
        )
    network = network.eval().cpu()
    try:
        main = call(network, frames, lr, size)
        # Run it once, so that the network caches what depends only on sizes. The graph then contains it as constants.
        clip, priors = random_clip(network, main.frames or 1, lr)
        with torch.no_grad():
            main.module(*main.arguments(clip, priors, 0, main.state))
    except ValueError as error:
        raise VSRError(str(error)) from error
    target.parent.mkdir(parents=True, exist_ok=True)
    files = {target: main} | ({first_file(target): main.first} if main.first else {})
    partial = {path: path.with_name(f".{path.name}.{os.getpid()}.partial") for path in files}
    try:
        for path, part in files.items():
            _write(network, part, partial[path], lr, size)
        found = list(_compare(network, main, [partial[path] for path in files], lr))
        worst = max(comparison.difference for comparison in found)
        if not worst <= TOLERANCE:  # also true for NaN
            raise VSRError(
                f"the output of {network.name} in onnxruntime differs from PyTorch by up to {worst:.2g}, more than the tolerance {TOLERANCE:g}, "
                "so no file was written: use PyTorch."
            )
        for path in files:
            os.replace(partial[path], path)
    except OSError as error:
        raise VSRError(f"{target} cannot be written ({error.strerror}): free some space or choose another path.") from error
    finally:
        for path in files:
            partial[path].unlink(missing_ok=True)
    return found


def first_file(target: Path) -> Path:
    """The second file of an online network, for the first frame of a clip."""
    return target.with_name(f"{target.stem}.first{target.suffix}")


def _write(network: Network, call: Call, path: Path, lr: Size, size: Size | None) -> None:
    """Write one call of a network as an ONNX file.

    Raises:
        VSRError: torch's exporter fails.
    """
    from pipelines.exporting.operators import TABLE

    clip, priors = random_clip(network, call.frames or 1, lr)
    arguments = call.arguments(clip, priors, 0, call.state)
    try:
        with torch.no_grad(), _quiet():
            program = torch.export.export(call.module, arguments, strict=False)
            graph = torch.onnx.export(
                program,
                dynamo=True,
                opset_version=OPSET,
                input_names=call.inputs,
                output_names=call.outputs,
                custom_translation_table=TABLE,
                verbose=False,
            )
    except Exception as error:  # torch's tracer and exporter raise many types
        raise VSRError(
            f"{network.name} cannot be exported, because torch's exporter fails with {_reason(error)}: use PyTorch."
        ) from error
    assert graph is not None
    description = {"network": network.name, "options": network.options, "lr": lr, "size": size, "frames": call.frames}
    graph.model.metadata_props[METADATA] = json.dumps({**description, "torch": torch.__version__, "opset": OPSET}, sort_keys=True)
    graph.save(path)


def _compare(network: Network, main: Call, files: Sequence[Path], lr: Size) -> Iterator[Comparison]:
    """Run the files in onnxruntime and the network in PyTorch on the same frames."""
    import onnxruntime

    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = torch.get_num_threads()
    sessions = [onnxruntime.InferenceSession(path, options, providers=["CPUExecutionProvider"]) for path in files]

    def by_onnx(call: Call, *arguments: Tensor) -> list[Tensor]:
        session = sessions[call is main.first]
        used = {node.name for node in session.get_inputs()}  # the graph has no inputs that it does not use
        inputs = {name: part.numpy() for name, part in zip(call.inputs, arguments, strict=True) if name in used}
        return [torch.from_numpy(np.asarray(part)) for part in session.run(None, inputs)]

    def by_torch(call: Call, *arguments: Tensor) -> list[Tensor]:
        results = call.module(*arguments)
        return list(results) if isinstance(results, tuple) else [results]

    for name, make_clip in (("random", random_clip), ("embedded corpus", rendered_clip)):
        clip, priors = make_clip(network, main.frames or STEPS, lr)
        expected, torch_ms = _run(by_torch, main, clip, priors)
        found, onnx_ms = _run(by_onnx, main, clip, priors)
        difference = (expected - found).double()
        error = float(difference.square().mean())
        yield Comparison(name, float(difference.abs().max()), -10 * math.log10(error) if error else math.inf, torch_ms, onnx_ms)


@torch.no_grad()
def _run(step: Callable[..., list[Tensor]], main: Call, clip: Tensor, priors: Sequence[Tensor]) -> tuple[Tensor, float]:
    """Restore a clip; returns the frames, and the milliseconds per call without the first call of each file."""
    restored, times = [], []
    state: Sequence[Tensor] = ()
    for t in [0, 0] if main.frames else range(clip.shape[1]):
        call = main.first if main.first and t == 0 else main
        began = time.perf_counter()
        frame, *state = step(call, *call.arguments(clip, priors, t, state))
        times.append(1e3 * (time.perf_counter() - began))
        restored.append(frame)
    warm = times[1:] if main.first is None else times[2:]
    return torch.stack(restored), sum(warm) / len(warm)


@contextlib.contextmanager
def _quiet() -> Iterator[None]:
    """Silence the messages of torch's exporter."""
    before = logging.root.manager.disable
    logging.disable(logging.WARNING)
    try:
        with warnings.catch_warnings(), contextlib.redirect_stdout(io.StringIO()):
            warnings.simplefilter("ignore")
            yield
    finally:
        logging.disable(before)


def _reason(error: BaseException) -> str:
    """The first line of the original error."""
    while error.__cause__ is not None:
        error = error.__cause__
    line: Any = next((line.strip() for line in str(error).splitlines() if line.strip()), "")
    return f"{type(error).__name__} ({line[:200].rstrip('.')})"
