"""Makes `dvc pull` check its downloads from remotes that are defined outside the workspace.

DVC's option `verify` can only be set in a configuration file. The global one also serves other
projects, and a line in the workspace's own breaks DVC once the remote is removed.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Any


def install(remotes: Collection[str]) -> None:
    """Turn `verify` on for the remotes with these names, in this process."""
    from dvc.config import Config

    load = Config.load

    def load_with_verify(config: Config, /, *arguments: Any, **options: Any) -> None:
        load(config, *arguments, **options)
        for name, remote in config.get("remote", {}).items():
            if name in remotes:
                remote["verify"] = True

    Config.load = load_with_verify
