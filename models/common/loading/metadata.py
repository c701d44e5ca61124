"""The name and options of a network, as the files of this project store them."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict
from pathlib import Path
from typing import Any

from models.common.registry import (
    Network,
    Options,
)

METADATA = "vsr"
"""The only metadata key. The order of several keys in the file would differ from run to run."""

VERSION = 3
"""The version of this project's file format, stored as `version` beside the name and options.

Version 3 adds `frozen`, the sources of pretrained parts. Networks without any are written as
version 2, which earlier releases read.
"""

Identity = tuple[str, Options]
"""The name and the options of a network."""


def identify(network: Network) -> str:
    """Return the JSON text that a network's files hold under `METADATA`.

    It has the network's name and options, and the sources of its frozen parts.
    """
    sources = {name: asdict(source) for name, source in network.frozen_sources.items()}
    version = {"version": VERSION, "frozen": sources} if sources else {"version": 2}
    added = network.added_options.items()
    options = dict(item for item in network.options.items() if item not in added)
    return json.dumps({"network": network.name, "options": options, **version}, sort_keys=True)


def identity_of(stored: Mapping[str, Any], path: Path) -> tuple[str, Options]:
    """The name and options of the network in a file of this project, from its metadata."""
    version = stored.get("version")
    if version is not None and version not in range(1, VERSION + 1):
        # The sentence of `pipelines.support.errors.check_version`, which this package cannot
        # import.
        raise ValueError(
            f"the network {path} has format version {version!r}, and this vsr reads up to version {VERSION}: upgrade vsr."
        )
    name, options = stored["network"], stored["options"]
    if version is None and name in ("basicvsr_lte", "basicvsr_plusplus_lte"):
        options = {"clip_cell": False, **options}  # version 1 had no such option, and did not clip
    return name, options
