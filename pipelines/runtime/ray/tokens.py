"""Ray's access token, which it expects by default. Call these functions before Ray reads it."""

from __future__ import annotations

import os
import secrets
from pathlib import Path


def provide_for_local_cluster() -> None:
    """Give a new cluster a token in the environment, if Ray could not save one in the home folder."""
    if not _exists() and not os.access(Path.home(), os.W_OK):
        os.environ["RAY_AUTH_TOKEN"] = secrets.token_hex(32)


def leave_it_to_the_server() -> None:
    """Let a client without a token ask a cluster, which may want none. Ray would give up at once."""
    if not _exists():
        os.environ.setdefault("RAY_AUTH_MODE", "disabled")


def _exists() -> bool:
    is_named = any(map(os.environ.get, ("RAY_AUTH_TOKEN", "RAY_AUTH_TOKEN_PATH")))
    return is_named or (Path.home() / ".ray" / "auth_token").is_file()
