"""Every stage depends on the code that can change its outputs, and on no other code."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml
from pydantic import BaseModel

import models
from models.common.registry import network_class
from pipelines import params
from pipelines.graph.registry import all_kinds
from pipelines.params.base import Strict
from pipelines.params.degradations import step_classes
from pipelines.runtime.dependencies import code_deps, fingerprints, syntax
from pipelines.runtime.dependencies.imports import follow, snapshot
from pipelines.support import checkout
from pipelines.support.errors import VSRError
from tests.support.project import ROOT

NAMES = models.names()


def dependencies() -> dict[str, tuple[str, list[Path]]]:
    """The stage module and the code among the dependencies of every stage of dvc.yaml, by the
    stage's name.
    """
    stages = yaml.safe_load((ROOT / "dvc.yaml").read_text())["stages"]
    found = {}
    for name, stage in stages.items():
        stage = stage.get("do", stage)
        module = stage["cmd"].split()[2].removeprefix("stages.")
        found[name] = (
            name if module == "${item.module}" else module,
            [
                Path(path)
                for path in stage["deps"]
                if path.startswith(("stages", "pipelines", "models", "data/code"))
            ],
        )
    del found["code"], found["check"]  # they make no result
    return found


DEPENDENCIES = dependencies()


@pytest.mark.parametrize("stage", DEPENDENCIES)
def test_a_stage_depends_on_the_files_that_it_imports_and_on_no_other_code(stage: str) -> None:
    module, paths = DEPENDENCIES[stage]
    of_networks = {
        fingerprints.NETWORKS / "${item.method}.json",
        fingerprints.NETWORKS / "${item.network}.json",
    }
    of_recipe = {fingerprints.RECIPES / "${item.degradation}.json"}
    of_profile = {fingerprints.PROFILES / "${item.method}.${item.profile}.json"}
    of_steps = {
        "degrade": of_recipe,
        "score": of_recipe,
        "train": of_profile,
        "adopt": of_profile,
        "report": {fingerprints.RECIPES},
        "prior": {fingerprints.PRIORS / "${item.prior}.json"},
        "masks": {fingerprints.PRIORS / "${item.prior}.json"},
        "start": {fingerprints.STARTS / "${key}.json"},
    }
    name = "${item.code}" if module in ("ingest", "given", "score", "measure") else module
    name = "${item.module}" if module == "restore" else name
    assert {*paths} - of_networks == {
        fingerprints.STAGES / f"{name}.json",
        *of_steps.get(module, ()),
    }
    makes_networks = {"start", "train", "adopt"}
    assert bool(of_networks & {*paths}) == (module in makes_networks)


def test_data_files_count(tmp_path: Path) -> None:
    found = fingerprints.of(fingerprints.STAGES / "report.json", tmp_path)
    assert {
        f"pipelines/report/{name}"
        for name in ("render/page.html.j2", "render/style.css.j2", "papers/published.csv")
    } <= found.keys()


def test_modules_without_effect_exist() -> None:
    names = [
        *code_deps.WITHOUT_EFFECT,
        *(name for kind in all_kinds().values() for name in kind.leaves_out),
    ]
    gone = [
        name
        for name in names
        if not (file := ROOT.joinpath(*name.split("."))).is_dir()
        and not file.with_suffix(".py").is_file()
    ]
    assert not gone


def test_executed_imports_are_followed(tmp_path: Path) -> None:
    files = {
        "stages/__init__.py": "",
        "stages/work.py": "import os\nfrom pipelines import a\nfrom typing import TYPE_CHECKING\n"
        "if TYPE_CHECKING:\n    import pipelines.checked\nelse:\n    import pipelines.unchecked\n",
        "pipelines/__init__.py": "from pipelines.b import name\n",
        "pipelines/a.py": "def later():\n    from .sub.c import name\n    if True:\n        import models\n",
        "pipelines/b.py": "name = 'from pipelines import said'\n",
        "pipelines/sub/__init__.py": "from . import d\nfrom .. import unreached_name\n",
        "pipelines/sub/c.py": "from stages import work\n",
        "models/__init__.py": "",
        **{
            f"pipelines/{name}.py": "" for name in ("checked", "unchecked", "said", "sub/d", "idle")
        },
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    found = follow("stages.work", tmp_path)
    pipelines = ["a", "b", "sub", "sub.c", "sub.d", "unchecked"]
    assert list(found) == [
        "models",
        "pipelines",
        *(f"pipelines.{name}" for name in pipelines),
        "stages",
        "stages.work",
    ]
    assert found["pipelines.sub"] == tmp_path / "pipelines/sub/__init__.py"
    beyond = follow("stages.work", tmp_path, excluded=["pipelines.sub"])
    assert {"pipelines.sub", "pipelines.sub.c"}.isdisjoint(beyond) and "models" in beyond
    with pytest.raises(FileNotFoundError, match="has no module stages.play"):
        follow("stages.play", tmp_path)


@pytest.mark.slow
def test_all_modules_that_python_imports_are_found() -> None:
    modules = [f"stages.{name}" for name in {module for module, _ in DEPENDENCIES.values()}]
    report = "import importlib, json, sys\nfor name in sys.argv[1:]: importlib.import_module(name)\nprint(json.dumps(list(sys.modules)))"
    shown = subprocess.run(
        [sys.executable, "-c", report, *modules],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=True,
    ).stdout
    loaded = {
        name
        for name in json.loads(shown)
        if name.partition(".")[0] in ("stages", "pipelines", "models")
    }
    packages = [
        "pipelines.clips.media",
        "pipelines.clips.video",
        "pipelines.weights",
    ]  # they import all of their modules, of which a stage uses some
    packages += [
        step.__module__ for step in step_classes().values()
    ]  # in the fingerprints of recipes
    loaded = {name for name in loaded if not name.startswith("pipelines.graph.kinds.")}  # by name
    fingerprints.recall(ROOT)
    with snapshot():
        found = {name for module in (*modules, *packages) for name in follow(module, ROOT)}
        of_networks = {name for network in NAMES for name in follow(f"models.{network}", ROOT)}
    assert loaded >= {"stages.train", "pipelines.training.loop", "models.common.registry"}
    assert loaded <= found | of_networks


def test_of_a_package_of_exports_only_what_is_used_counts(tmp_path: Path) -> None:
    files = {
        "pipelines/__init__.py": "",
        "pipelines/video/__init__.py": "from pipelines.video.a import one\nfrom .b import two as second\n__all__ = ['one', 'second']\n",
        "pipelines/video/a.py": "one = 1",
        "pipelines/video/b.py": "two = 2",
        "pipelines/attribute.py": "from pipelines import video\nvideo.one.real",
        "pipelines/name.py": "from pipelines.video import second",
        "pipelines/dotted.py": "import pipelines.video\npipelines.video.second",
        "pipelines/whole.py": "from pipelines import video as v\nv.one\ngetattr(v, input())",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    for user, used in {"attribute": "a", "name": "b", "dotted": "b", "whole": "ab"}.items():
        found = follow(f"pipelines.{user}", tmp_path)
        assert {name[-1] for name in found if name.startswith("pipelines.video.")} == set(used), (
            user
        )


def digest(code: str) -> str:
    return syntax.read(code.encode(), "module", False).digest


def test_only_code_changes_a_digest() -> None:
    code = "def f(x, y=1.0):\n    return f'{x!r:>{y}} a' + 'b'\n"
    assert digest(code).startswith("ce988d500b244334")  # in every version of Python
    assert digest(code) == digest(
        '"""A."""\r\n# b\r\ndef f(x,\r\n y = 1.):\r\n  "c"\r\n  return (f"{x!r:>{y}} a" + "b")'
    )
    edits = {
        "1.0": "1",
        "!r": "!s",
        " a": " b",
        "'b'": "b'b'",
        "+": "-",
        "x, y=1.0": "x, *, y=1.0",
        "return": "yield",
    }
    assert len(
        {digest(code), *(digest(code.replace(old, new)) for old, new in edits.items())}
    ) == 1 + len(edits)
    assert digest("x[1:]") != digest("x[:1]") and digest("{**a, b: c}") != digest("{b: a, **c}")


@pytest.fixture
def code(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A workspace with a copy of the code, and its fingerprints."""
    shutil.copy(ROOT / "params.yaml", tmp_path)
    for package in ("models", "pipelines", "stages", "recipes"):
        shutil.copytree(
            ROOT / package, tmp_path / package, ignore=shutil.ignore_patterns("__pycache__")
        )
    monkeypatch.setattr(checkout, "CODE", tmp_path)
    fingerprints.write(tmp_path)
    return tmp_path


def affected(root: Path, file: str, line: str = "EDITED = True") -> set[str]:
    """The fingerprints that change with a new last line of a file."""
    with (root / file).open("a") as edited:
        edited.write(f"{line}\n")
    return {
        str(path.relative_to(fingerprints.FOLDER).with_suffix(""))
        for path in fingerprints.write(root)
    }


@pytest.mark.slow
def test_rewording_every_error_and_warning_outdates_only_the_report(code):
    reworded = 0
    for file in code.rglob("*.py"):
        message = r'((?:Error|Note|log\.warning|notes\.append)\(\s*f?")(?=[^"\n]*\w+ \w+ \w+ \w+)'
        text, count = re.subn(message, r"\1sadly ", file.read_text())
        file.write_text(text)
        reworded += count
    assert reworded > 500
    changed = {path.stem for path in fingerprints.write(code)}
    assert changed == {"report"}


@pytest.mark.slow
def test_an_edit_affects_only_what_uses_it(code: Path) -> None:
    recurrent = {
        name
        for name in NAMES
        if any(
            parent.__module__ == "models.backbones.recurrent"
            for parent in network_class(name).__mro__
        )
    }
    assert {"basicvsr", "iconvsr", "basicvsr_plusplus_lte", "seem_basicvsr"} <= recurrent
    found = affected(code, "models/backbones/recurrent.py")
    assert {f"networks/{name}" for name in recurrent} <= found
    running_one = "profiles/cascade.", "profiles/resized."
    assert all(name.startswith(("networks/", *running_one)) for name in found)
    assert found.isdisjoint(
        f"networks/{name}" for name in ("bicubic", "edvr_m", "edvr_l", "spynet")
    )
    assert affected(code, "pipelines/clips/video/vmaf.py") == {
        "stages/score",
        "stages/evaluation.score_clips",
        "stages/preflight.check",
        "stages/ray_train",  # a module that `validate_by` reaches; no stage depends on this file
        "stages/report",
    }
    assert affected(code, "pipelines/clips/synthetic/scene.py") == {"parallax"}
    assert "stages/train" in affected(code, "pipelines/support/psnr.py")
    assert "stages/train" not in affected(code, "pipelines/evaluation/metrics/fidelity.py")
    assert not affected(code, "models/common/resize.py", '# a comment\n"""and a docstring"""')
    for words in (
        "pipelines/support/console/progress.py",
        "pipelines/training/monitoring/reporter.py",
        "pipelines/support/errors.py",
    ):
        assert not affected(code, words)


@pytest.mark.slow
def test_an_edit_of_a_step_affects_the_recipes_and_profiles_that_use_it(code):
    loaded = params.load(code / "params.yaml")
    users = {f"recipes/{name}": str(steps) for name, steps in loaded.recipes.items()}
    users |= {
        f"profiles/{method}.{name}": str(each)
        for method in loaded.methods
        for name, each in loaded.methods[method].items()
    }
    for op in ("poisson_noise", "mpeg4", "temporal"):
        wanted = {name for name, text in users.items() if f"op='{op}'" in text}
        assert wanted and affected(code, f"pipelines/degradations/steps/{op}.py") == wanted
    # A codec resizes frames of different sizes, and adaptation downscales by an estimated kernel.
    assert "recipes/crf25_x4" in affected(code, "pipelines/degradations/steps/resize.py")
    adapting = {name for name, text in users.items() if "Adaptation(" in text}
    assert adapting and adapting <= affected(code, "pipelines/degradations/steps/anisotropic.py")
    engine = affected(code, "pipelines/degradations/apply.py")
    assert {"stages/degrade", "profiles/basicvsr_dcgu.small"} <= engine
    assert engine.isdisjoint({"stages/train", "stages/restore", "profiles/basicvsr.small"})


def test_an_edit_of_a_network_affects_the_profiles_that_run_it_inside_another(code):
    edited = {name for name in affected(code, "models/lite_video.py") if "profiles/" in name}
    assert edited == {"profiles/cascade.lite_video"}
    edited = affected(code, "models/basicvsr.py")
    assert {"profiles/cascade.small_basicvsr", "profiles/resized.basicvsr"} <= edited
    assert edited.isdisjoint({"profiles/cascade.linear", "networks/cascade"})


GRAIN = """
from typing import Literal

from pipelines.degradations.base import BaseStep


class Grain(BaseStep):
    op: Literal["grain"]
    level: int

    adds_noise = True

    def draw(self, generator, state):
        return [self.model_dump()]

    @staticmethod
    def apply(clip, values):
        return clip + values[0]["level"]

    def compression(self, pixels):
        return "crf", 30
"""

USE_GRAIN = """
import json, sys
from pathlib import Path
from pipelines import params
from pipelines.runtime.dependencies import fingerprints

changed = sorted(map(str, fingerprints.write(Path.cwd())))
assert not {"torch", "numpy"} & sys.modules.keys()

import numpy as np
from pipelines.degradations import recipes
from pipelines.degradations.estimation import severity

recipe = params.load().recipes["grainy"]
hr = np.random.default_rng(0).integers(0, 200, (1, 128, 128, 3), np.uint8)
lr = list(recipes.degrade(recipe, hr, degradation="grainy", clip="a", count=1, size=(128, 128), fps=25)[0])
found = severity.of_degraded(lr, recipe)
print(json.dumps([changed, np.unique(lr - hr).tolist(), found.crf, found.noise > 0]))
"""


@pytest.mark.slow
def test_a_new_step_is_one_file_and_changes_no_other_fingerprint(code):
    (code / "pipelines/degradations/steps/grain.py").write_text(GRAIN)
    with (code / "recipes/degradations.yaml").open("a") as file:
        file.write("grainy: [{op: grain, level: 7}]\n")
    done = subprocess.run(
        [sys.executable, "-c", USE_GRAIN], cwd=code, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout) == [["data/code/recipes/grainy.json"], [7], 30, True]
    assert "pipelines/degradations/steps/grain.py" in json.loads(
        (code / "data/code/recipes/grainy.json").read_text()
    )


@pytest.mark.slow
def test_fused_blocks_affect_only_their_network(code: Path) -> None:
    assert affected(code, "models/native/blocks/safmn.py") == {"networks/safmn"}


@pytest.mark.slow
def test_the_networks_of_a_workspace_have_fingerprints(code: Path) -> None:
    (code / "networks").mkdir()
    assert affected(code, "networks/part.py") == {"networks/part"}
    assert affected(code, "networks/mine.py", "from .part import EDITED") == {"networks/mine"}
    assert affected(code, "networks/part.py", "MORE = 1") == {"networks/mine", "networks/part"}
    (code / "networks/part.py").write_text("def f(:\n")
    assert fingerprints.NETWORKS / "mine.json" in fingerprints.write(code)  # others may run
    with pytest.raises(VSRError, match="part.py is not valid Python"):
        fingerprints.edited([fingerprints.NETWORKS / "mine.json"], code)
    (code / "networks/part.py").write_text("EDITED = True\n")
    fingerprints.write(code)
    (code / "networks/part.py").unlink()
    assert fingerprints.edited([fingerprints.NETWORKS / "mine.json"], code) == ["networks/part.py"]
    assert (
        len(fingerprints.write(code)) == 2
        and not (code / fingerprints.NETWORKS / "part.json").exists()
    )
    with pytest.raises(VSRError, match="networks/bicubic.py is named like a module"):
        affected(code, "networks/bicubic.py")


ABSENT = (None, False, 0, [], {}, ())


def schemas(kind: type[BaseModel] = Strict) -> Iterator[type[BaseModel]]:
    for child in kind.__subclasses__():
        yield child
        yield from schemas(child)


# DVC sees what a comparison expands to, defaults included, in cells.json.
OF_PARAMS = {schema for schema in schemas() if schema.__module__.startswith("pipelines.params")}
AS_WRITTEN = {schema for schema in OF_PARAMS if ".comparisons." not in schema.__module__}


@pytest.mark.parametrize("schema", sorted(AS_WRITTEN, key=lambda schema: schema.__name__))
def test_defaults_of_params_mean_absent(schema: type[BaseModel]) -> None:
    optional = {
        name: field for name, field in schema.model_fields.items() if not field.is_required()
    }
    chosen = {
        name: default
        for name, field in optional.items()
        if (default := field.get_default(call_default_factory=True)) not in ABSENT
        and (name, default) != ("scale", 1)  # a step that does not downscale
        and (name, default) not in (("prior", "none"), ("start", "scratch"))
    }
    assert not chosen, "write these into params.yaml, where DVC sees them"
