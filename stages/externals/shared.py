"""Helpers that the stages of external methods share."""

from __future__ import annotations

import hashlib
import os
from pathlib import Path

from pipelines.params import External
from pipelines.restoring.external import checksums
from pipelines.restoring.external.command import Tool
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
    """Return the `Tool` that runs an external method's command in the user's own environment.

    The variables that point to this stage's Python and cluster are removed, because the tool may
    have a Python of its own.
    """
    environment = {key: value for key, value in os.environ.items() if key not in _OURS}
    environment["PATH"] = checksums.search_path()
    return Tool(name, external, checksums.working_folder(external, ROOT), environment)


def log(name: str, *keys: str) -> Path:
    """Return the path of the file that logs what an external method's command prints in one run.

    The log is not an output of the stage, because it differs from run to run.

    Args:
        name: the name of the external method.
        keys: what the command runs on, such as the corpus, the degradation and the clip. The last
            key names the file, and the others its folders. For example,
            `log("tool", "vid4", "bi_x4", "city")` is `.vsr/logs/tool/vid4/bi_x4/city.log`.
    """
    return ROOT.joinpath(".vsr", "logs", name, *keys[:-1], f"{file_name(keys[-1])}.log")


def run_key(name: str, external: External) -> str:
    """Return a hash of an external method's name and settings.

    A result identifies its network by the run key of its training. An external method has no
    training, so its results carry this hash instead.
    """
    return hashlib.sha256(
        f"{name} {external.model_dump_json(exclude_none=True)}".encode()
    ).hexdigest()[:16]
