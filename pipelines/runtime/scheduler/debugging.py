"""Runs a stage through plain DVC, attached to the terminal and without Ray or the fork server."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from contextlib import closing
from pathlib import Path

from pipelines.runtime.dvc import workspace_lock
from pipelines.runtime.dvc.stage_graph import StageGraph
from pipelines.support import settings
from pipelines.support.errors import unknown


def run_in_process(root: Path, stage: str) -> int:
    """Reproduce a stage's inputs, then force the stage itself; return DVC's exit status.

    Raises:
        VSRError: there is no such stage.
    """
    with closing(StageGraph(root)) as graph:
        if stage not in graph.needs:
            raise unknown("stage", stage, graph.needs)
    environment = os.environ | {
        "PATH": os.pathsep.join([str(Path(sys.executable).parent), *os.get_exec_path()]),
        "RAY_ADDRESS": "",
        settings.DEBUG.name: "1",
        settings.IN_PROCESS.name: "1",
        settings.SHORTCUTS.name: "0",
    }

    def repro(*words: str) -> int:
        command = [sys.executable, "-P", "-m", "dvc", "repro", *words]
        previous = signal.signal(signal.SIGINT, lambda *_: None)  # Ctrl-C is the debugger's
        try:
            return subprocess.call(command, cwd=root, env=environment)
        finally:
            signal.signal(signal.SIGINT, previous)

    with workspace_lock.hold(root, f"vsr debug {stage}"):
        inputs = sorted(graph.needs[stage])
        return (repro(*inputs) if inputs else 0) or repro("--force", "--single-item", stage)
