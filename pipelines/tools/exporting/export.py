"""Exports a network to ONNX, and compares its output in ONNX engines with PyTorch's."""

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
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import torch
from torch import Tensor

from models import Network
from models.backbones.online import OnlineNetwork
from models.native import private_torch
from pipelines.support.disk import atomic
from pipelines.support.errors import VSRError
from pipelines.tools.exporting import engines
from pipelines.tools.exporting.calls import Call, Size, call, random_clip, rendered_clip

OPSET = 20
"""DeformConv needs opset 19, the current form of GridSample opset 20."""

METADATA = "vsr"
"""Key of the file's metadata."""

TOLERANCE = 1e-3
"""Maximum difference from PyTorch for values in [0, 1], a quarter of an 8-bit level."""

STEPS = 5
"""Number of frames to compare for online networks."""

MAX_OPTIMISED = 2500
"""The most nodes of a traced graph that the exporter simplifies. On larger ones that takes many
minutes, and engines do it again as they load the file.
"""

OTHER_SIZE = (67, 45)
"""The approximate second frame size (h, w) at which a free-size export is checked."""


@dataclass(frozen=True)
class Comparison:
    """The result of comparing an ONNX engine with PyTorch on frames of the size `lr`.

    `frames` names the test clip, `difference` is the maximum difference of values in [0, 1], and
    `psnr` is between both outputs, in dB. Times are milliseconds per call after warm-up.
    """

    frames: str
    difference: float
    psnr: float
    torch_ms: float
    onnx_ms: float
    engine: str = engines.ONNX_RUNTIME
    lr: Size = (0, 0)


def export(
    network: Network,
    target: Path,
    lr: Size,
    frames: int,
    size: Size | None = None,
    free_size: bool = False,
) -> list[Comparison]:
    """Export a network to an ONNX file, and verify its output against PyTorch.

    Args:
        network: with its parameters.
        target: the file to write, if its output agrees with PyTorch.
        lr: (h, w) of the frames that it will take.
        frames: length of the clips that it will take, for networks that take whole clips.
        size: (H, W) of the restored frames, for networks that restore at any scale.
        free_size: let the file take frames of any size. For single-frame and online networks.

    Returns:
        The comparisons on random frames and on frames of the embedded corpus, in onnxruntime. A
        free size is compared at `lr` and at a second size, and also in OpenVINO if that is
        installed.

    Raises:
        VSRError: a package is missing, the network cannot be exported, or an engine and PyTorch
            disagree.
    """
    missing = [
        name
        for name in ("onnx", "onnxscript", "onnxruntime")
        if importlib.util.find_spec(name) is None
    ]
    if missing:
        raise VSRError(
            f"exporting to ONNX needs {' and '.join(missing)}: run "
            "`pip install onnx onnxruntime onnxscript`."
        )
    if network.window is None and frames < network.min_frames:
        raise VSRError(
            f"{network.name} needs at least {network.min_frames} frames: raise --frames."
        )
    if network.options.get("flow") == "dis":
        raise VSRError(
            f"{network.name} searches flow with OpenCV, which ONNX does not contain: train it with "
            "the option `flow: own` or `flow: given`."
        )
    if free_size and not isinstance(network, OnlineNetwork):
        raise VSRError(
            f"{network.name} takes clips, and only single-frame and online networks can have a "
            "free size: leave out --free-size."
        )
    network = network.eval().cpu()
    try:
        main = call(network, frames, lr, size)
        # Run it once, so that the network caches what depends only on sizes. The graph then
        # contains it as constants.
        clip, priors = random_clip(network, main.frames or 1, lr)
        with torch.no_grad():
            main.module(*main.arguments(clip, priors, 0, main.state))
    except ValueError as error:
        raise VSRError(str(error)) from error
    target.parent.mkdir(parents=True, exist_ok=True)
    files = {target: main} | ({first_file(target): main.first} if main.first else {})
    if main.first and first_file(target).exists():
        raise VSRError(f"{first_file(target)} already exists: choose another name.")
    drafts = {path: path.with_name(f".{path.name}.{os.getpid()}.partial") for path in files}
    try:
        for path, part in files.items():
            write(network, part, drafts[path], lr, size, free_size)
        comparisons = list(_compare(network, main, list(drafts.values()), lr, free_size))
        for path in files:
            atomic.replace(drafts[path], path)
    except OSError as error:
        raise VSRError(
            f"{target} cannot be written ({error.strerror}): free some space or choose another "
            "path."
        ) from error
    finally:
        for path in files:
            drafts[path].unlink(missing_ok=True)
    return comparisons


def first_file(target: Path) -> Path:
    """Return the path of an online network's extra ONNX file for the first frame of a clip."""
    return target.with_name(f"{target.stem}.first{target.suffix}")


def other_size(lr: Size) -> Size:
    """Return a second frame size at which to check a free-size export.

    Its sides are odd where those of `lr` are even and vice versa, so that they are padded and
    pooled differently.
    """
    return OTHER_SIZE[0] + lr[0] % 2, OTHER_SIZE[1] + lr[1] % 2


def write(
    network: Network,
    call: Call,
    path: Path,
    lr: Size,
    size: Size | None = None,
    free_size: bool = False,
) -> None:
    """Write one `Call` of a network as an ONNX file, without verifying it.

    See `export` for the arguments.

    Raises:
        VSRError: torch's exporter fails.
    """
    from pipelines.tools.exporting.operators import FREE_TABLE, TABLE

    clip, priors = random_clip(network, call.frames or 1, lr)
    arguments = call.arguments(clip, priors, 0, call.state)
    try:
        with torch.no_grad(), _quiet(), _merged_once(network):
            program = (
                _trace_free(call, arguments)
                if free_size
                else torch.export.export(call.module, arguments, strict=False)
            )
            graph = torch.onnx.export(
                program,
                dynamo=True,
                opset_version=OPSET,
                input_names=call.inputs,
                output_names=call.outputs,
                custom_translation_table=FREE_TABLE if free_size else TABLE,
                optimize=len(program.graph.nodes) <= MAX_OPTIMISED,
                verbose=False,
            )
    except Exception as error:  # torch's tracer and exporter raise many types
        if free_size and "Constraints violated" in str(error):
            raise _not_free(
                network, "its code makes a constant of the height or the width"
            ) from error
        if free_size:
            raise _not_free(network, f"torch's exporter fails with {_reason(error)}") from error
        raise VSRError(
            f"{network.name} cannot be exported, because torch's exporter fails with "
            f"{_reason(error)}: use PyTorch."
        ) from error
    assert graph is not None
    if free_size:
        frame = graph.model.graph.inputs[0].shape
        assert frame is not None
        graph.rename_axes({str(frame[2]): "height", str(frame[3]): "width"})
    sizes = {"lr": None if free_size else lr, "size": size, "frames": call.frames}
    description = {"network": network.name, "options": network.options, **sizes}
    graph.model.metadata_props[METADATA] = json.dumps(
        {**description, "torch": torch.__version__, "opset": OPSET}, sort_keys=True
    )
    graph.save(path)


@contextlib.contextmanager
def _merged_once(network: Network) -> Iterator[None]:
    """Merge the branches of re-parameterised convolutions before the block, and not within it.

    SPAN and its descendants overwrite their weights in every call, which cannot be traced.
    """
    with contextlib.ExitStack() as stack:
        for module in network.modules():
            if hasattr(module, "eval_conv") and (merge := getattr(module, "update_params", None)):
                merge()
                vars(module)["update_params"] = lambda: None
                stack.callback(vars(module).pop, "update_params")
        yield


def _trace_free(call: Call, arguments: tuple[Tensor, ...]) -> torch.export.ExportedProgram:
    """Trace a step with symbolic height and width for all inputs.

    It fails if the network's code turns either into a constant.
    """
    shapes = torch.export.ShapesCollection()
    arguments = tuple(
        argument.clone(memory_format=torch.contiguous_format) for argument in arguments
    )
    for argument in arguments:
        shapes[argument] = dict.fromkeys((2, 3), torch.export.Dim.DYNAMIC)
    with ExitStack() as settings:
        if private_torch.KNOWN:
            from torch.fx.experimental import _config

            # Otherwise a side that is 1 in this example, such as that of a pooled level, is taken
            # to be 1 always.
            settings.enter_context(_config.patch(backed_size_oblivious=True))  # type: ignore[attr-defined]
        return torch.export.export(
            call.module,
            arguments,
            dynamic_shapes=shapes.dynamic_shapes(call.module, arguments),
            strict=False,
        )


def _not_free(network: Network, reason: str) -> VSRError:
    return VSRError(
        f"{network.name} cannot have a free size, because {reason}: leave out --free-size to fix "
        "the size to --lr."
    )


def _compare(
    network: Network, main: Call, files: Sequence[Path], lr: Size, free_size: bool
) -> Iterator[Comparison]:
    """Run the ONNX files and the PyTorch network on the same frames, and yield comparisons.

    Raises:
        VSRError: an engine fails, or differs by more than `TOLERANCE`.
    """

    def refusal(reason: str) -> VSRError:
        return (
            _not_free(network, reason)
            if free_size
            else VSRError(f"{reason}, so no file was written: use PyTorch.")
        )

    def by_engine(engine: str, call: Call, *arguments: Tensor) -> list[Tensor]:
        file = files[call is main.first]
        inputs = {name: part.numpy() for name, part in zip(call.inputs, arguments, strict=True)}
        try:
            if (engine, file) not in sessions:
                sessions[engine, file] = engines.ENGINES[engine](file, torch.get_num_threads())
            return [torch.tensor(part) for part in sessions[engine, file](inputs)]
        except Exception as error:  # the engines raise many types
            raise refusal(
                f"{engine} fails on the graph of {network.name} with {_reason(error)}"
            ) from error

    def by_torch(call: Call, *arguments: Tensor) -> list[Tensor]:
        results = call.module(*arguments)
        return list(results) if isinstance(results, tuple) else [results]

    sessions: dict[tuple[str, Path], engines.Session] = {}
    for height, width in (lr, other_size(lr)) if free_size else (lr,):
        for name, make_clip in (("random", random_clip), ("embedded corpus", rendered_clip)):
            clip, priors = make_clip(network, _length(main), (height, width))
            expected, torch_ms = _run(by_torch, main, clip, priors)
            for engine in engines.installed() if free_size else [engines.ONNX_RUNTIME]:
                actual, onnx_ms = _run(partial(by_engine, engine), main, clip, priors)
                output = f"the output of {network.name} in {engine}" + (
                    f" for {height}x{width}" if free_size else ""
                )
                if actual.shape != expected.shape:
                    raise refusal(f"{output} has another size than in PyTorch")
                difference = (expected - actual).double()
                largest, error = float(difference.abs().max()), float(difference.square().mean())
                if not largest <= TOLERANCE:  # also true for NaN
                    raise refusal(
                        f"{output} differs from PyTorch by up to {largest:.2g}, more than the "
                        f"tolerance {TOLERANCE:g}"
                    )
                psnr = -10 * math.log10(error) if error else math.inf
                yield Comparison(name, largest, psnr, torch_ms, onnx_ms, engine, (height, width))


def _length(main: Call) -> int:
    """The frames to compare on: `STEPS` single ones, a whole clip, or three chunks."""
    if main.frames is None:
        return STEPS
    return main.frames + (2 * main.stride if main.state else 0)


@torch.no_grad()
def _run(
    step: Callable[..., list[Tensor]], main: Call, clip: Tensor, priors: Sequence[Tensor]
) -> tuple[Tensor, float]:
    """Restore a clip with `step`; return the frames and the mean milliseconds per call.

    The first call of each file is warm-up, and is left out of the mean.
    """
    restored, times = [], []
    state: Sequence[Tensor] = ()
    starts = range(0, clip.shape[1] - (main.frames or 1) + 1, main.stride)
    for t in starts if len(starts) > 1 else [0, 0]:
        call = main.first if main.first and t == 0 else main
        start_time = time.perf_counter()
        frame, *state = step(call, *call.arguments(clip, priors, t, state))
        times.append(1e3 * (time.perf_counter() - start_time))
        restored.append(frame)
    warm = times[1:] if main.first is None else times[2:]
    return torch.stack(restored), sum(warm) / len(warm)


@contextlib.contextmanager
def _quiet() -> Iterator[None]:
    """Silence the messages of torch's exporter."""
    previous_level = logging.root.manager.disable
    logging.disable(logging.WARNING)
    try:
        with warnings.catch_warnings(), contextlib.redirect_stdout(io.StringIO()):
            warnings.simplefilter("ignore")
            yield
    finally:
        logging.disable(previous_level)


def _reason(error: BaseException) -> str:
    """Summarise an exception's root cause as its type and the first line of its message."""
    while error.__cause__ is not None:
        error = error.__cause__
    line = next((line.strip() for line in str(error).splitlines() if line.strip()), "")
    return f"{type(error).__name__} ({line[:200].rstrip('.')})"
