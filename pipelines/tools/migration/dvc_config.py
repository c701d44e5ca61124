"""Repairs the configuration of DVC that an earlier release wrote."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

from pipelines.runtime.storage.remote_config import level_of_address


def remove_stray_verify(root: Path) -> None:
    """Delete sections of .dvc/config.local that have only `verify = true`, and no address.

    Release 0.8 wrote them for global remotes. Once such a remote is removed, its section has no
    address, and every command of DVC fails with "expected 'url'".
    """
    local = root / ".dvc" / "config.local"
    if not local.is_file() or b"verify" not in local.read_bytes():
        return
    from dvc.config import Config, ConfigError

    with suppress(ConfigError, OSError):  # DVC reports it
        config = Config(str(root / ".dvc"), validate=False)
        for name, options in config.load_one("local")["remote"].items():
            if options == {"verify": "true"} and level_of_address(config, name) is None:
                with config.edit("local", validate=False) as edited:
                    del edited["remote"][name]
