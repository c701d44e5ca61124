"""The code, the files and the environment must belong to the same checkout."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from pipelines.params import ROOT
from pipelines.support import checkout
from pipelines.support.errors import VSRError
from tests.support.front_door import Vsr, error


@pytest.fixture
def other(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The working directory is in another checkout."""
    (tmp_path / "pipelines" / "clips").mkdir(parents=True)
    (tmp_path / "pipelines" / "clips" / "store.py").touch()
    (tmp_path / "stages").mkdir()
    monkeypatch.chdir(tmp_path / "stages")
    return tmp_path


@pytest.mark.slow
def test_another_checkout_is_reported(vsr: Vsr, other: Path) -> None:
    told = error(vsr("report"))
    assert (
        f"runs the code of {ROOT}, but the working directory is in another checkout, {other}: run `make setup`"
        in told
    )
    assert f"NO  checkout: this `vsr` runs the code of {ROOT}" in vsr("doctor").out


def test_only_a_clone_of_another_release_is_advised_to_migrate(other: Path) -> None:
    (other / "dvc.yaml").write_text("stages: {code: {cmd: python -m stages.code --release 0.9}}")
    with pytest.raises(VSRError, match="make setup.*vsr migrate"):
        checkout.check()
    shutil.copy(ROOT / "dvc.yaml", other)
    with pytest.raises(VSRError, match="make setup") as raised:
        checkout.check()
    assert "vsr migrate" not in str(raised.value)


def test_other_folders_are_accepted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for folder in (tmp_path, ROOT, ROOT / "tests"):
        monkeypatch.chdir(folder)
        checkout.check()
        assert checkout.workspace_here() == (None if folder == tmp_path else ROOT)


@pytest.mark.parametrize("moved", [True, False])
def test_a_moved_environment_is_created_again(tmp_path: Path, moved: bool) -> None:
    for name in ("Makefile", ".python-version", "pyproject.toml", "constraints.txt"):
        shutil.copyfile(ROOT / name, tmp_path / name)
    binaries = tmp_path / ".venv" / "bin"
    binaries.mkdir(parents=True)
    (binaries / "activate").write_text(
        f'VIRTUAL_ENV="{"/elsewhere" if moved else tmp_path}/.venv"\n'
    )
    (tmp_path / ".venv" / ".ready").touch()
    shown = subprocess.run(
        ["make", "--dry-run", "setup"], cwd=tmp_path, capture_output=True, text=True, check=True
    ).stdout
    assert ("rm -rf .venv" in shown and "-m venv .venv" in shown) == moved
    assert ("Nothing to be done" in shown) == (not moved)
