"""Helpers that the stages of external methods share."""

from __future__ import annotations

import hashlib
import os
from pathlib import Path

from pipelines.external import inputs
from pipelines.external.command import Tool
from pipelines.params import External
from pipelines.runtime.resources import JOINABLE
from pipelines.runtime.shortcuts.fork_server import ADDRESS
from pipelines.support.disk.atomic import file_name
from stages.common import ROOT

_OURS = (
    "PYTHONPATH",
    "PYTHONHOME",
    "VIRTUAL_ENV",
    "RAY_ADDRESS",
    "DVC_ROOT",
    "DVC_STAGE",
    ADDRESS,
    JOINABLE,
)
"""Environment variables that would tie another tool to this stage's interpreter or cluster."""


def tool(name: str, external: External) -> Tool:
    """Return the `Tool` that runs an external method's command in the user's own environment."""
    environment = {key: value for key, value in os.environ.items() if key not in _OURS}
    environment["PATH"] = inputs.search_path()
    return Tool(name, external, inputs.working_folder(external, ROOT), environment)


def log(name: str, *keys: str) -> Path:
    """Return the path of the log file for the command's output on one clip.

    The log is not an output of the stage, because it differs from run to run.
    """
    return ROOT.joinpath(".vsr", "logs", name, *keys[:-1], f"{file_name(keys[-1])}.log")


def run_key(name: str, external: External) -> str:
    """Hash an external method's name and settings, to replace a training's run key in results."""
    return hashlib.sha256(
        f"{name} {external.model_dump_json(exclude_none=True)}".encode()
    ).hexdigest()[:16]
