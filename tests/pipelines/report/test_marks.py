"""The marks of the tables are also in `vsr.results`, in DVC's files and in the charts."""

import json
import re
from functools import partial

import pytest

from pipelines import api
from pipelines.evaluation.results import DIVERGED, SEED_DIVERGED
from pipelines.report.analysis import marks, tables
from pipelines.report.analysis.lineup import Lineup
from pipelines.report.render import charts, dvc_metrics, learning_curves, robustness
from pipelines.runtime import failed_seeds
from pipelines.runtime.reuse import freshness
from pipelines.training import tasks
from tests.pipelines.params.test_advice_in_a_comparison import load, shared
from tests.pipelines.report.test_lineup import score
from tests.pipelines.runtime.test_failed_seeds import fail

KEEP = "other budget: validate every, keep"
CURVE = {0: {"validation/psnr": 20.0}, 9: {"validation/psnr": 21.0}}
PLAIN = """
from torch import nn

class Net(nn.Module):
    def __init__(self):
        super().__init__()
        self.%s = nn.Sequential(nn.Conv2d(3, 48, 1), nn.PixelShuffle(4))
"""


def comparison(root, listed, keys=(), **entries):
    keys = {"methods": listed, "corpus": "parallax", "references": [], **dict(keys)}
    return load(root, keys, corpora={"parallax": shared()["corpora"]["own"]}, **entries)


@pytest.fixture(scope="module")
def study(tmp_path_factory):
    """Under two blurs, DAP keeps other weights than its rivals, and a seed of EDVR has diverged."""
    root = tmp_path_factory.mktemp("study")
    methods = [{"method": "dap", "training": {"keep": "last"}}, "edvr", "rdg"]
    recipes = {name: shared()["recipes"][name] for name in ("bd_x4", "bd08_x4")}
    keys = {"seeds": [0, 1], "degradations": [*recipes]}
    params = comparison(root, methods, keys, recipes=recipes)
    fail(root, params, "papers_edvr_seed1")
    scored = dict.fromkeys(params.compared.keys() - {"papers_edvr_seed1"}, 1)
    for degradation in recipes:
        cells = score(root, params, scored, degradation)
    return root, params, failed_seeds.marked(cells, params, root)


@pytest.mark.parametrize("by_clip", [False, True])
def test_the_table_in_python(study, by_clip, monkeypatch):
    root, _, cells = study
    monkeypatch.setattr(freshness, "load_results", lambda _: cells)  # there is no dvc.lock
    table = api.results(root, by_clip=by_clip)
    assert set(zip(table.method, table.other_budget, table.caveats, strict=True)) == {
        ("papers_dap", "validate every, keep", ""),
        ("papers_dap_seed1", "validate every, keep", ""),
        ("papers_edvr", "", SEED_DIVERGED),
        ("papers_edvr_seed1", "", DIVERGED),
        ("papers_rdg", "", ""),
        ("papers_rdg_seed1", "", ""),
    }
    diverged = table[table.psnr.isna()]
    assert [*diverged.method] == ["papers_edvr_seed1"] * 2 and [*diverged.frames] == [0, 0]


def test_the_files_of_dvc(study, tmp_path):
    _, params, cells = study
    dvc_metrics.write(cells, params, tmp_path, {"papers_dap": CURVE, "papers_rdg": CURVE})

    def read(name):
        return json.loads((tmp_path / f"{name}.json").read_text())

    assert read("metrics/papers_dap")["marked as"] == KEEP
    assert read("metrics/papers_edvr")["marked as"] == SEED_DIVERGED
    assert read("metrics/papers_edvr_seed1") == {"marked as": DIVERGED}
    assert [*read("metrics/papers_rdg")] == ["parallax"]
    legend = {f"papers_dap [{KEEP}]", "papers_rdg"}
    assert {row["method"] for row in read("curves")} == legend
    assert {row["method"] for row in read("scores")} > {f"papers_edvr [{SEED_DIVERGED}]", *legend}


def words(svg):
    return " ".join(" ".join(re.findall(r">([^<]+)</text>", svg)).split())


@pytest.mark.parametrize("chart", ["cost", "validation", "blur"])
def test_a_chart_explains_its_marks(study, chart):
    _, params, cells = study
    entrants, pair = Lineup(params), tables.Pair("parallax", "bd_x4", "y")
    names = {"papers_dap": "DAP", "papers_edvr": "EDVR", "papers_rdg": "RDG"}
    styles = charts.series([*names], set(), None, names, marks.of_rows(entrants, cells))
    if chart == "cost":
        points = tables.on_pair(entrants.merged(cells), pair)
        svg = charts.quality_against_cost(pair, points, styles, "parameters", "chart")
    elif chart == "validation":
        (drawn,) = learning_curves.of_results(entrants, cells, dict.fromkeys(names, CURVE), styles)
        svg = drawn.svg("chart")
    else:
        svg = robustness.of_suite(params, "papers", cells)[0].svg("chart")
    said = words(svg)
    assert f"* DAP: {KEEP}" in said and f"* EDVR: {SEED_DIVERGED}" in said
    assert "RDG*" not in said and (chart == "cost" or "DAP*" in said)


def test_a_chart_has_only_the_marks_of_its_pair(study):
    _, params, cells = study
    pair, elsewhere = tables.Pair("parallax", "bd_x4", "y"), {("other", "bd_x4"): (KEEP,)}
    points = tables.on_pair(Lineup(params).merged(cells), pair)
    methods = [cell.method for cell in points]
    styles = charts.series(methods, set(), marks=dict.fromkeys(methods, elsewhere))
    assert "*" not in words(
        charts.quality_against_cost(pair, points, styles, "parameters", "chart")
    )


def other_budgets(params, cells):
    found = marks.of_results(Lineup(params), cells)
    return {method: each.other_budget for (method, *_), each in found.items()}


@pytest.mark.parametrize(
    ("ran_on", "marked"),
    [
        (["cuda+normalised-over-1", "cuda", "cpu"], ["dap"]),
        (["cuda+normalised-over-1", "cuda+normalised-over-1", "cuda"], ["dap", "edvr"]),
        (["cuda+normalised-over-1"] * 3, []),
        (["cuda+normalised-over-1", *["cuda+normalised-over-2"] * 2], ["dap"]),
    ],
)
def test_batch_normalisation_over_parts_of_a_batch(ran_on, marked, tmp_path):
    params = comparison(tmp_path, ["dap", "edvr", "rdg"])
    for name, device in zip(params.compared, ran_on, strict=True):
        cells = score(tmp_path, params, {name: 1}, training_device=device)
    expected = {f"papers_{word}": ("batch normalisation",) for word in marked}
    assert other_budgets(params, cells) == expected


@pytest.mark.parametrize(
    ("layer", "marked"), [("last", {}), ("tail", {"papers_mine": ("initial",)})]
)
def test_a_plain_class_that_cannot_begin_near_bicubic(layer, marked, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "dvc.yaml").touch()
    (file := tmp_path / f"with_{layer}.py").write_text(PLAIN % layer)
    plain = {"network": {"class": f"{file}:Net", "scale": 4, "takes": "image"}}
    methods = {"bicubic": shared()["methods"]["bicubic"], "mine": {"small": plain}}
    listed = ["mine", "dap", "edvr"]
    params = comparison(tmp_path, listed, {"start": "scratch"}, methods=methods)
    profile = params.profile_of("papers_mine")
    _, notes = tasks._initialise("mine", profile.arguments, profile.training, None)
    scored = partial(score, tmp_path, params)
    scored({"papers_dap": 1, "papers_edvr": 1})
    assert other_budgets(params, scored({"papers_mine": 1}, notes=notes)) == marked
