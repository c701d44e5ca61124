"""Runs ONNX files on the CPU, in float32, in ONNX Runtime and OpenVINO. Both have telemetry that is on by default, and is kept off here."""

from __future__ import annotations

import importlib
import importlib.util
import os
import sys
from collections.abc import Callable, Mapping
from pathlib import Path
from types import ModuleType
from typing import cast

import numpy as np

Session = Callable[[Mapping[str, np.ndarray]], list[np.ndarray]]
"""The outputs of a file for its inputs by name; the next call may overwrite them. Inputs that the graph does not use are ignored."""

ONNX_RUNTIME, OPENVINO = "onnxruntime", "OpenVINO"

CONVERTER = "openvino.tools.ovc"
"""The part of OpenVINO that has its telemetry. It reports its own import, and `import openvino` imports it if it can."""

# ONNX Runtime reads this as it starts, and torch's exporter may import it before `import_onnxruntime` does.
os.environ.setdefault("ORT_DISABLE_TELEMETRY", "1")


def installed() -> list[str]:
    """The names of the engines that can be imported."""
    return [name for name in ENGINES if importlib.util.find_spec(name.lower()) is not None]


def import_onnxruntime() -> ModuleType:
    """ONNX Runtime, without its telemetry."""
    return importlib.import_module("onnxruntime")


def import_openvino() -> ModuleType:
    """OpenVINO's runtime, without `CONVERTER`."""
    if "openvino" in sys.modules:
        return sys.modules["openvino"]
    sys.modules[CONVERTER] = cast(
        ModuleType, None
    )  # makes its import fail, which OpenVINO allows for
    try:
        return importlib.import_module("openvino")
    finally:
        del sys.modules[CONVERTER]


def _onnxruntime(file: Path, threads: int) -> Session:
    onnxruntime = import_onnxruntime()
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = threads
    options.log_severity_level = 4  # errors are raised as well
    options.add_session_config_entry(
        "session.force_spinning_stop", "1"
    )  # after a call, its threads would slow what runs next
    session = onnxruntime.InferenceSession(file, options, providers=["CPUExecutionProvider"])
    names = [node.name for node in session.get_inputs()]
    return lambda inputs: session.run(None, {name: inputs[name] for name in names})


def _openvino(file: Path, threads: int) -> Session:
    # By default it computes in 16 bits where the processor can, and binds its threads to cores.
    options = {
        "INFERENCE_PRECISION_HINT": "f32",
        "INFERENCE_NUM_THREADS": threads,
        "ENABLE_CPU_PINNING": False,
    }
    model = (
        import_openvino()
        .Core()
        .compile_model(file, "CPU", {"PERFORMANCE_HINT": "LATENCY", **options})
    )
    request, ports = model.create_infer_request(), [port.get_names() for port in model.inputs]

    def run(inputs: Mapping[str, np.ndarray]) -> list[np.ndarray]:
        # An input that is also an output has both names.
        given = [next(inputs[name] for name in names if name in inputs) for names in ports]
        return list(request.infer(given, share_inputs=True, share_outputs=True).to_tuple())

    return run


ENGINES: dict[str, Callable[[Path, int], Session]] = {
    ONNX_RUNTIME: _onnxruntime,
    OPENVINO: _openvino,
}
"""Each opens a file, to run on that many threads. They raise their own errors, which have no common type."""
