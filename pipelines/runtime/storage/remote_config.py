"""Sets DVC's option `verify` on a workspace's remotes.

Without it, `dvc pull` stores a download that broke off under the MD5 of the whole file.
"""

from __future__ import annotations

import logging
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from dvc.config import Config

log = logging.getLogger(__name__)


def unverified(root: Path) -> list[str]:
    """List the remotes whose configuration lacks the option `verify`, except those on HDFS.

    Raises:
        ConfigError: DVC's configuration is invalid.
    """
    from dvc.config import Config

    names = []
    for name, options in Config(str(root / ".dvc")).read()["remote"].items():
        if "verify" not in options and not options["url"].startswith("hdfs:"):
            names.append(name)
    return names


def require_verification(root: Path) -> list[str]:
    """Write `verify` beside the address of each remote that lacks it.

    In .dvc/config, a commit then protects the other clones too.

    Returns:
        The remotes that still lack it, because DVC's global or system configuration defines them.
    """
    from dvc.config import Config, ConfigError

    elsewhere = []
    with suppress(ConfigError):  # DVC reports it
        config = Config(str(root / ".dvc"))
        for name in unverified(root):
            level = level_of_address(config, name)
            if level is None:
                elsewhere.append(name)
                continue
            with config.edit(level) as edited:
                edited["remote"][name]["verify"] = "true"
            if level == "repo":
                log.warning(
                    "the remote %s now has `verify = true`, so that DVC checks its downloads: "
                    "commit .dvc/config.",
                    name,
                )
    return elsewhere


def level_of_address(config: Config, remote: str) -> str | None:
    """`repo` if .dvc/config has a remote's address, `local` for .dvc/config.local, else None."""
    for level in ("repo", "local"):
        if "url" in config.load_one(level)["remote"].get(remote, {}):
            return level
    return None
