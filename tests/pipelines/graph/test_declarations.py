"""The declarations of stages, and what is derived from them."""

import ast
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from pipelines import params
from pipelines.graph import dvc_yaml
from pipelines.graph.kind import Read
from pipelines.graph.registry import all_kinds, kind_of, kind_writing
from pipelines.graph.run import Run
from pipelines.graph.study import Study
from pipelines.support import checkout, layout
from tests.support import choices

ROOT = Path(__file__).resolve().parents[3]


def test_the_committed_graph_is_the_generated_one():
    assert (ROOT / "dvc.yaml").read_text() == dvc_yaml.text(), "run `python -m pipelines.graph`"


def test_an_installed_package_is_no_dependency():
    code = yaml.safe_load(dvc_yaml.text(checkout.SAFE))["stages"]["code"]
    assert code["always_changed"] and "deps" not in code and code["cmd"].startswith(checkout.SAFE)


@pytest.mark.parametrize("kind", all_kinds().values(), ids=all_kinds())
def test_every_kind_has_its_module(kind):
    assert ROOT.joinpath("stages", *kind.module.split(".")).with_suffix(".py").is_file()


def test_a_stage_depends_only_on_what_it_reads():
    loaded = choices.systems()
    both = params.Baseline(method="seem_lite", profile="shipped", prior=["motion", "segments"])
    loaded = loaded.model_copy(update={"baselines": loaded.baselines | {"both": both}})
    graph = dvc_yaml.cells(Study(loaded))["graph"]

    def data(item):
        paths = item.get("reads") or item["priors"]
        return [path for path in paths if not path.startswith("data/code/")]

    assert data(graph["train"]["basicvsr_bi"]) == ["data/lr/parallax/bi_x4"]
    assert data(graph["train"]["ada_lite"]) == ["data/trained/ada_lite_fixed"]
    assert data(graph["restore"]["bicubic-parallax-bi_x4"]) == []
    guided = graph["restore"]["both-parallax-bd_x4"]
    assert data(guided) == [
        f"data/priors/{name}/lr/parallax/bd_x4" for name in ("segments", "motion")
    ]
    assert guided["options"] == " --priors segments,motion"


def test_inputs_are_told_apart_by_their_paths():
    run = Run("", {"params.yaml": {"joins.both": {"first": "flow", "second": "w"}}}, {}, {})

    def role(stage, path):
        return kind_of(stage).input_at(path, run).role

    assert role("join@both", "data/trained/flow") == "first"
    assert role("join@both", "data/trained/w") == "second"
    assert role("ingest@films", "splits/films.json") == "splits"
    assert role("ingest@films", "s3://bucket/films") == "footage"
    assert kind_of("train@a").input_at("data/unknown/a", run).read is Read.BYTES
    assert kind_of("mine@a").input_at("data/hr/a", run).read is Read.BYTES


@pytest.mark.parametrize(
    ("folder", "kind"),
    [
        ("data/code", "code"),
        ("data/sources", "source"),
        ("splits", "split"),
        ("data/hr", "ingest"),
        ("results", "score"),
        ("results/*/_measured", "measure"),
        ("report", "report"),
    ],
)
def test_a_kind_is_found_by_what_it_writes(folder, kind):
    assert kind_writing(folder).name == kind


def test_the_runtime_spells_no_name_of_a_stage():
    prefixes = tuple(f"{name}@" for name in all_kinds())
    spelt = []
    for file in (ROOT / "pipelines/runtime").rglob("*.py"):
        for node in ast.walk(ast.parse(file.read_text())):
            if isinstance(node, ast.Constant) and str(node.value).startswith(prefixes):
                spelt.append(f"{file.name}:{node.lineno}")
    assert not spelt


def test_only_the_layout_spells_a_data_folder():
    folders = [value for value in vars(layout).values() if str(value).startswith("data/")]
    assert len(folders) >= 9
    spelt = []
    for file in (*(ROOT / "pipelines").rglob("*.py"), *(ROOT / "stages").rglob("*.py")):
        text = file.read_text()
        if any(f'"{folder}' in text for folder in folders) or '/ "data"' in text:
            spelt.append(file.relative_to(ROOT).as_posix())
    assert spelt == ["pipelines/support/layout.py"]


@pytest.mark.slow
def test_the_declarations_import_neither_dvc_ray_nor_torch():
    script = (
        "import sys; from pipelines.graph import dvc_yaml, key; dvc_yaml.text();"
        "print(*{'dvc', 'ray', 'torch', 'mlflow'} & sys.modules.keys())"
    )
    assert not subprocess.check_output([sys.executable, "-c", script], text=True).strip()
