"""Restoring, compared with ONNX Runtime and OpenVINO on the same parameters in float32.

`runtimes` has that comparison and its options, and `official` the one with BasicSR.
"""

from __future__ import annotations

from pipelines.support.errors import VSRError


def main() -> dict[str, float]:
    """Print the table. Return our times relative to that of the faster engine."""
    from benchmarks.engines import runtimes  # `official` also runs where the packages for this are missing

    try:
        return runtimes.main()
    except VSRError as error:  # the other benchmarks go on
        print(f"  not measured: {error}")
        return {}
