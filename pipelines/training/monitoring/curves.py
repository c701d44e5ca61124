"""The curves of finished trainings, kept in the workspace for the report and for new MLflow stores.

They are no outputs of DVC: they contain times, and depend on the workers and on interruptions.
"""

from __future__ import annotations

import json
from contextlib import suppress
from pathlib import Path

from pipelines.support.disk import atomic
from pipelines.training.monitoring import Points


def read(root: Path, run_key: str) -> Points:
    """The curves of a training; empty if they are not here, or damaged."""
    with suppress(OSError, ValueError):
        return {
            int(step): values
            for step, values in json.loads(_file(root, run_key).read_bytes()).items()
        }
    return {}


def write(root: Path, run_key: str, points: Points) -> None:
    """Keep the curves of a training."""
    _file(root, run_key).parent.mkdir(parents=True, exist_ok=True)
    atomic.write(_file(root, run_key), json.dumps(points, sort_keys=True).encode())


def _file(root: Path, run_key: str) -> Path:
    return root / ".vsr" / "curves" / f"{atomic.file_name(run_key)}.json"
