"""Runs ONNX files on the CPU, in float32, in ONNX Runtime and OpenVINO.

Both have telemetry that is on by default; it is switched off here.
"""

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
"""A function that runs an ONNX file on named inputs and returns its outputs, which the next call
may overwrite. Inputs that the graph does not use are ignored."""

ONNX_RUNTIME, OPENVINO = "onnxruntime", "OpenVINO"

CONVERTER = "openvino.tools.ovc"
"""The module of OpenVINO that sends telemetry, as soon as it is imported. `import openvino` imports
it if it can."""

# ONNX Runtime reads this as it starts, and torch's exporter may import it before
# `import_onnxruntime` does.
os.environ.setdefault("ORT_DISABLE_TELEMETRY", "1")


def installed() -> list[str]:
    """Return the names of the ONNX engines (ONNX Runtime, OpenVINO) that are installed."""
    return [name for name in ENGINES if importlib.util.find_spec(name.lower()) is not None]


def import_onnxruntime() -> ModuleType:
    """Import ONNX Runtime, with its telemetry switched off."""
    return importlib.import_module("onnxruntime")


def import_openvino() -> ModuleType:
    """Import OpenVINO's runtime without its converter (`CONVERTER`), which sends telemetry."""
    if "openvino" in sys.modules:
        return sys.modules["openvino"]
    # This makes the converter's import fail, which OpenVINO tolerates.
    sys.modules[CONVERTER] = cast(ModuleType, None)
    try:
        return importlib.import_module("openvino")
    finally:
        del sys.modules[CONVERTER]


def _onnxruntime(file: Path, threads: int) -> Session:
    onnxruntime = import_onnxruntime()
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = threads
    options.log_severity_level = 4  # errors are raised as well
    # Threads that keep spinning after a call would slow down whatever runs next.
    options.add_session_config_entry("session.force_spinning_stop", "1")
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
    request = model.create_infer_request()
    ports = [port.get_names() for port in model.inputs]

    def run(inputs: Mapping[str, np.ndarray]) -> list[np.ndarray]:
        # An input that is also an output has both names.
        arrays = [next(inputs[name] for name in names if name in inputs) for names in ports]
        return list(request.infer(arrays, share_inputs=True, share_outputs=True).to_tuple())

    return run


ENGINES: dict[str, Callable[[Path, int], Session]] = {
    ONNX_RUNTIME: _onnxruntime,
    OPENVINO: _openvino,
}
"""Functions that open an ONNX file to run on a number of threads, by engine name. The engines raise
their own errors, which have no common type."""
