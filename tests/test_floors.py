"""The layers of the project: imports only go down."""

from __future__ import annotations

import ast
import importlib
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest

from pipelines import moved
from pipelines.runtime.dependencies.imports import file_of, follow, imported

ROOT = Path(__file__).resolve().parent.parent

LAYERS = (
    {"pipelines.moved", "pipelines.support", "models"},
    {"pipelines.params"},
    {"pipelines.weights"},
    {"pipelines.clips", "pipelines.networks", "pipelines.results", "pipelines.workspace"},
    {"pipelines.datasets", "pipelines.degradations", "pipelines.external", "pipelines.priors"},
    {"pipelines.diagnosis"},
    {"pipelines.exporting", "pipelines.metrics", "pipelines.restoring"},
    {"pipelines.evaluation", "pipelines.monitoring"},
    {"pipelines.report", "pipelines.training"},
    {"pipelines.runtime"},
    {"pipelines.footage"},
    {"pipelines.tuning"},
    {"pipelines.api", "pipelines.cli", "stages"},
)
"""Layers from the lowest to the highest. A package imports only from lower layers and from itself.
"""

RUNTIME = {"ray", "mlflow", "dvc"}
"""Libraries that only `runtime` imports."""


def modules() -> Iterator[tuple[str, Path]]:
    for top in ("models", "pipelines", "stages"):
        for file in sorted((ROOT / top).rglob("*.py")):
            yield (
                ".".join(file.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__"),
                file,
            )


def package(module: str) -> str:
    """The package of a module, e.g. `pipelines.clips` or `models`."""
    parts = module.split(".")
    return ".".join(parts[:2]) if parts[0] == "pipelines" else parts[0]


def layer(name: str) -> int:
    return next(index for index, packages in enumerate(LAYERS) if name in packages)


def test_every_package_has_a_layer() -> None:
    there = {package(module) for module, _ in modules()} - {"pipelines"}
    assert there == set().union(*LAYERS)


@pytest.mark.slow
def test_imports_go_down() -> None:
    up = [
        f"{module} imports {name}"
        for module, file in modules()
        for name in imported(module, file)
        if module != "pipelines"
        and file_of(name, ROOT) is not None
        and package(name) != "pipelines"
        if package(name) != package(module) and layer(package(name)) >= layer(package(module))
    ]
    assert not up


@pytest.mark.slow
def test_only_the_runtime_imports_ray_mlflow_and_dvc() -> None:
    found = set()
    for module, file in modules():
        for node in ast.walk(ast.parse(file.read_text())):
            names = [alias.name for alias in node.names] if isinstance(node, ast.Import) else []
            names += (
                [node.module or ""] if isinstance(node, ast.ImportFrom) and not node.level else []
            )
            found |= {package(module) for name in names if name.partition(".")[0] in RUNTIME}
    assert found == {"pipelines.runtime"}


def test_no_folder_has_more_than_twenty_files() -> None:
    files = [
        file
        for top in ("models", "pipelines", "stages", "tests", "benchmarks")
        for file in (ROOT / top).rglob("*.py")
    ]
    counts = Counter(file.parent.relative_to(ROOT).as_posix() for file in files)
    assert {folder for folder, count in counts.items() if count > 20} == {
        "models"
    }  # one entry file per method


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
    for former in ("models.parts.registry", "pipelines.faults", "pipelines.clips.layouts.reds"):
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
