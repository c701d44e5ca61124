"""Makes `dvc pull` check its downloads from remotes that are defined outside the workspace.

DVC's option `verify` can only be set in a configuration file. The global one also serves other
projects, and a line in the workspace's own breaks DVC once the remote is removed.
"""

from __future__ import annotations

from typing import Any


def install() -> None:
    """Let `verify` default to true for every remote, in this process."""
    from dvc.config import Config

    load = Config.load

    def load_with_verify(config: Config, /, *arguments: Any, **options: Any) -> None:
        load(config, *arguments, **options)
        for remote in config.get("remote", {}).values():
            if not remote.get("url", "").startswith("hdfs:"):  # it has no such option
                remote.setdefault("verify", True)

    Config.load = load_with_verify
