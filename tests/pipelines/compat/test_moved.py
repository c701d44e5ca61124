"""The former names of moved modules."""

from __future__ import annotations

import importlib
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from pipelines.compat import moved
from pipelines.runtime.dependencies.imports import file_of, follow, imported

ROOT = Path(__file__).resolve().parents[3]


def modules() -> Iterator[tuple[str, Path]]:
    for top in ("models", "pipelines", "stages"):
        for file in sorted((ROOT / top).rglob("*.py")):
            yield (
                ".".join(file.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__"),
                file,
            )


def test_former_names_give_the_same_modules_and_are_not_used_here() -> None:
    assert [
        former
        for former, name in moved.MOVED.items()
        if file_of(former, ROOT) or not file_of(name, ROOT)
    ] == []
    assert [
        module
        for module, file in modules()
        if any(moved.current(name) != name for name in imported(module, file))
    ] == []
    for former in (
        "models.parts.registry",
        "pipelines.faults",
        "pipelines.clips.layouts.reds",
        "pipelines.clips.footage.piping",
        "pipelines.clips.exr.colour",
    ):
        module = importlib.import_module(former)
        assert module is sys.modules[
            moved.current(former)
        ] and module.__spec__.name == moved.current(former)


@pytest.mark.slow
def test_a_network_that_uses_former_names_runs_and_depends_on_the_moved_files(
    tmp_path: Path,
) -> None:
    (tmp_path / "mine.py").write_text(
        "from models.parts import warp\nfrom models.parts.blocks import LeakyConv2d\n"
    )
    assert {"models.common.warp", "models.common.blocks"} <= follow(
        "models.mine", ROOT, own=tmp_path
    ).keys()
    subprocess.run(
        [sys.executable, tmp_path / "mine.py"], check=True
    )  # in a process that has not imported `pipelines`


def test_former_names_of_stages_need_no_other_import() -> None:
    program = "import stages.priors; print(stages.priors.__name__)"
    shown = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, check=True
    )
    assert shown.stdout == "pipelines.runtime.tracking.priors\n"


def test_no_module_is_imported_by_a_name_that_import_vsr_cannot_redirect() -> None:
    """`vsr/_private.py` redirects import statements only; other names must derive from `__name__`."""
    literal = re.compile(
        r"""(import_module\(|resolve_name\(|sys\.modules\[)f?["'](models|pipelines)\b"""
    )
    assert [module for module, file in modules() if literal.search(file.read_text())] == []
