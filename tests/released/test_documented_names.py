"""The Python names that the manual shows exist. `tests/test_docs.py` checks its commands and flags."""

import importlib

import pytest

DOCUMENTED = {
    "vsr": "FileOptions Model Options VSRError create degrade degrade_files load read restore "
    "restore_files results score score_files",
    "vsr.models": "Network create load names register save",
    "models.backbones.online": "OnlineNetwork",
    "pipelines.api": "restore",
    "pipelines.clips.store": "Store",
    "pipelines.degradations.recipes": "remake_frame",
}
"""Users' programs import these, so each needs a step in docs/upgrading.md before it may go."""


@pytest.mark.parametrize("module", DOCUMENTED)
def test_the_documented_names_exist(module: str) -> None:
    imported = importlib.import_module(module)
    assert [name for name in DOCUMENTED[module].split() if not hasattr(imported, name)] == []
