"""`tune`, rows with their own name, options or start, and claims that name rows."""

import json
from functools import cache
from types import SimpleNamespace

import pytest
import yaml

from pipelines import params
from pipelines.graph import dvc_yaml
from pipelines.graph.contents import Contents
from pipelines.graph.key import Keys
from pipelines.graph.run import Run
from pipelines.graph.study import Study
from pipelines.params import controls, searches
from pipelines.params.cells import select
from pipelines.params.comparisons.table import table
from pipelines.report.analysis.lineup import Lineup
from pipelines.runtime.trial import scratch
from pipelines.support.errors import Diverged, VSRError
from pipelines.training import search
from pipelines.training.preflight import variants
from stages import train
from tests.support import choices
from tests.support.comparisons import NINE, study

RATES = {"rate": [1e-3, 1e-2]}
NO_SKIP = {"method": "mine", "name": "no_skip", "options": {"skip": False}}
CLAIM = {"with": "mine", "without": "no_skip", "degradation": "bi_x4", "metric": "psnr"}
INITIAL = yaml.safe_load((params.ROOT / "studies/initial_checkpoints.yaml").read_text())

shared = cache(study)


def load(root, entries=None, **keys):
    """Load a comparison. The nine take their profiles from the package, which is quicker."""
    (root / "networks").mkdir(exist_ok=True)
    (root / "networks/mine.py").touch()
    tree = shared()
    comparison = {"methods": ["mine"], "corpus": "own", "degradations": ["bi_x4"]} | keys
    own = {
        "comparisons": {"papers": comparison},
        "methods": {"bicubic": tree["methods"]["bicubic"]},
        "recipes": {name: tree["recipes"][name] for name in ("bi_x4", "bd_x4")},
    }
    return params.load(choices.put(root, tree | own | (entries or {})))


def tried(loaded, name):
    return list((loaded.experiments[name].search or {}).values())


def marks(loaded):
    lineup = Lineup(loaded)
    return lineup.other_budgets(lineup.entrants(loaded.compared), ())


@pytest.mark.parametrize(("size", "steps"), [("small", 30), ("published", 60_000)])
def test_every_method_gets_the_same_search_over_all_of_its_stages(size, steps, tmp_path):
    made = load(tmp_path, methods=NINE, size=size, tune=RATES, seeds=[0, 1])
    for name, row in made.compared.items():
        if row.stands_apart:
            assert not row.preparing
            continue
        for stage in row.stages:
            assert tried(made, stage) == [{"rate": 1e-3}, {"rate": 1e-2}]
        assert searches.steps(made, name) == steps
        assert len(row.preparing) == 2 * len(row.stages)
        assert all(made.profile_of(point).training.selects for point in row.preparing)
    selected = select(made)
    assert {cell[0] for cell in selected.cells} == {"bicubic", *made.compared}
    assert [name for name, _ in selected.measured] == ["bicubic", *(f"papers_{w}" for w in NINE)]
    assert marks(made) == marks(load(tmp_path, methods=NINE, size=size, seeds=[0, 1]))


def test_each_network_has_its_own_search_without_the_keys_that_its_row_sets(tmp_path):
    methods = ["mine", {"method": "dap", "training": {"rate": 0.5}}]
    tune = RATES | {"ema": [None, 0.9], "iterations": 7}
    made = load(tmp_path, methods=methods, tune=tune, train="each", degradations=["bi_x4", "bd_x4"])
    assert tried(made, "papers_dap_bi_x4") == [{"ema": None}, {"ema": 0.9}]
    points = made.experiments["papers_mine_bd_x4"].search
    assert len(points) == 4 and searches.steps(made, "papers_mine_bd_x4") == 7
    for name, values in points.items():
        recipe = made.profile_of(name).training
        assert made.experiments[name].degradation == "bd_x4"
        assert {"rate": recipe.rate, "ema": recipe.ema} == values
    assert {"papers_mine_bi_x4", "papers_mine_bd_x4"} <= dict(select(made).measured).keys()
    assert marks(made) == {"papers_mine_bi_x4": ("initial checkpoint",)}  # and not its search


@pytest.mark.parametrize(
    ("keys", "is_searched"),
    [
        ({}, True),
        ({"tune": False}, False),
        ({"training": {"rate": 0.1}}, False),
        ({"methods": ["dap", {"method": "mine", "training": {"rate": 0.1}}]}, False),
        ({"size": "published"}, False),
    ],
)
def test_by_default_only_a_network_without_a_rate_gets_the_shipped_search(
    keys, is_searched, tmp_path
):
    made = load(tmp_path, **{"methods": ["dap", "mine"]} | keys)
    shipped = [{"rate": rate} for rate in INITIAL["comparisons"]["initial"]["tune"]["rate"]]
    assert tried(made, "papers_mine") == (shipped if is_searched else [])
    assert tried(made, "papers_dap") == []


@pytest.mark.parametrize(
    ("held_out", "points"), [({"test": 1}, 0), ({"test": 1, "validation": 1}, 4)]
)
def test_a_search_that_nobody_asked_for_holds_out_no_clips(held_out, points, tmp_path):
    corpora = {"own": {"kind": "frames", "source": "own", "split": "train", "hold_out": held_out}}
    keys = {"methods": ["mine"], "corpus": "own", "training": {"keep": "last"}}
    assert len(tried(load(tmp_path, {"corpora": corpora}, **keys), "papers_mine")) == points


def test_the_key_of_a_training_has_the_chosen_value_as_if_it_were_written(tmp_path):
    def key(psnrs, **keys):
        cells = dvc_yaml.cells(Study(made := load(tmp_path, **keys)))
        contents = Contents(lambda md5: files.get(md5), lambda md5: ())
        files, deps = {}, {"data/code/stages/train.json": "code"}
        for name, psnr in zip(made.experiments["papers_mine"].search or (), psnrs, strict=True):
            deps[f"data/trained/{name}"] = f"{name}.dir"
            files[f"{name}.dir"] = json.dumps([{"relpath": "model.json", "md5": name}]).encode()
            files[name] = json.dumps({"validation_psnr": psnr} if psnr else {}).encode()
        values = {
            "experiments.papers_mine": cells["experiments"]["papers_mine"],
            "methods.mine.compared": cells["methods"]["mine"]["compared@papers_mine"],
        }
        run = Run("", {"cells.json": values}, deps, {})
        return Keys(contents, lambda *network: {}).of(run).digest

    written = key([], training={"rate": 1e-2})
    assert key([20, 21], tune=RATES) == written
    assert key([None, 22, 21], tune={"rate": [1.0, 1e-2, 1e-3]}) == written
    assert key([21, 20], tune=RATES) != written


@pytest.mark.parametrize(
    ("psnrs", "rate", "at_edge"),
    [([20, 22, 21], 2, []), ([20, 22, None], 2, []), ([22, 21, 20], 1, ["rate"])],
)
def test_a_winner_is_at_the_edge_if_no_value_lies_beyond_it(psnrs, rate, at_edge):
    points = []
    for value, psnr in enumerate(psnrs, 1):
        points.append({"values": {"rate": value, "recompute": True}, "psnr": psnr})
    found = search.conclude(points, steps=5)
    assert (found["chosen"]["rate"], found["at_edge"]) == (rate, at_edge)


def test_a_rate_without_a_decimal_point_is_a_number(tmp_path):
    made = load(tmp_path, tune={"rate": ["1e-3", "1e-2"]})
    assert "- 1e-3\n" in (tmp_path / "params.yaml").read_text()
    assert tried(made, "papers_mine") == [{"rate": 0.001}, {"rate": 0.01}]


def test_a_row_fails_if_all_of_its_points_have_diverged(tmp_path):
    made = load(tmp_path, tune=RATES)
    for point in made.experiments["papers_mine"].search:
        (folder := tmp_path / "data/trained" / point).mkdir(parents=True)
        (folder / "model.json").write_text(json.dumps({"failures": [search.DIVERGED]}))
    with pytest.raises(Diverged, match="comparisons.papers: mine: all 2 points .* diverged"):
        train._finished_search(SimpleNamespace(loaded=made, root=tmp_path), "papers_mine")


def test_a_claim_finds_the_seeds_of_a_variant(tmp_path):
    keys = {"methods": ["mine", NO_SKIP], "seeds": [0, 1], "degradations": ["bi_x4", "bd_x4"]}
    made = load(tmp_path, {"claims": {"skip": CLAIM}}, **keys)
    assert made.claims["skip"].without == ["papers_no_skip", "papers_no_skip_seed1"]
    assert controls.differences(made, made.claims["skip"]) == [
        "options.skip: unset, instead of false"
    ]
    assert made.compared["papers_no_skip"].title == "mine (no_skip)" and marks(made) == {}
    made = load(tmp_path, {"claims": {"skip": CLAIM}}, train="each", **keys)
    assert made.claims["skip"].with_ == ["papers_mine_bi_x4", "papers_mine_bi_x4_seed1"]

    twice = dict.fromkeys("ab", {"corpus": "own"} | keys)
    with pytest.raises(VSRError, match="claims.skip: .* add a key such as `comparison: a`"):
        load(tmp_path, {"comparisons": twice, "claims": {"skip": CLAIM}})
    made = load(tmp_path, {"comparisons": twice, "claims": {"skip": CLAIM | {"comparison": "b"}}})
    assert made.claims["skip"].with_ == ["b_mine", "b_mine_seed1"]


def test_a_trial_accepts_a_claim_on_a_variant_with_its_own_training(tmp_path):
    methods = ["mine", NO_SKIP | {"training": {"ema": 0.9}}]
    made = load(tmp_path, {"claims": {"skip": CLAIM}}, methods=methods)
    for file, tree in scratch.reduced(tmp_path, made).items():
        (tmp_path / file).write_text(yaml.safe_dump(tree))
    reduced = params.load(tmp_path / "params.yaml")
    controls.check_options(reduced)
    assert not reduced.compared and len(controls.differences(reduced, reduced.claims["skip"])) == 2


def test_a_row_has_its_own_initial_checkpoint(tmp_path):
    named = {"a": "scratch", "b": "shipped", "c": "papers_a", "d": "dap_64_collage"}
    rows = [{"method": "dap", "name": name, "start": start} for name, start in named.items()]
    made = load(tmp_path, methods=rows, start="scratch")
    a, b, c, d = (made.experiments[name].start for name in made.compared)
    assert (a, c) == ("scratch", "papers_a")
    assert made.starts[b].weights == "dap_64_compared_v2"
    assert made.starts[d].weights == "dap_64_collage"


def test_options_that_the_shipped_weights_do_not_fit_are_refused_before_any_work(tmp_path):
    wide = {"method": "basicvsr", "name": "wide", "options": {"channels": 40}}
    with pytest.raises(VSRError, match="papers: wide: its `options` change .* `start: pretrained`"):
        variants.check(load(tmp_path, methods=[wide]))
    same_layers = {"method": "basicvsr", "options": {"base": "bilinear"}}
    variants.check(load(tmp_path, methods=[same_layers, wide | {"start": "pretrained"}]))


@pytest.mark.parametrize("word", ["seem", "sdatc"])
def test_one_word_gives_the_pretraining_of_the_shipped_weights(word, tmp_path):
    def recipe(loaded, name):
        text = json.dumps(controls.settings(loaded, name), sort_keys=True)
        return text.replace("pretraining_", "")

    with_recipe = INITIAL | {"recipes": shared()["recipes"]}
    shipped = recipe(load(tmp_path, with_recipe), f"initial_{word}")
    # This workspace lacks the study's degradation, as one does that an earlier release made.
    rows = ["dap", *({"method": each, "start": "pretrained"} for each in (word, "mine"))]
    made = load(tmp_path, methods=rows)
    assert recipe(made, made.compared[f"papers_{word}"].pretrained) == shipped
    rates = [values["rate"] for values in tried(made, "papers_mine")]
    assert rates == pytest.approx([rate / 3 for rate in table().searches["small"]["rate"]], 0.01)
    assert marks(made) == {}
    assert dvc_yaml.cells(Study(made))["corpora"] == {
        f"pretraining_{name}": corpus for name, corpus in INITIAL["corpora"].items()
    }


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ({"tune": {"rate": 0.1}}, "at least two values of `rate`"),
        ({"tune": {"rat": [0.1, 0.2]}}, "mine: .*did you mean 'rate'"),
        ({"tune": {"rate": [0.1, -1]}}, "mine: 'training.rate' is -1"),
        ({"tune": {"optimiser.decay": [0, 0.1]}}, "`optimiser.decay` is no key of a recipe"),
        ({"tune": {"seed": [0, 1]}}, "`seed` cannot be tuned"),
        ({"tune": {"iterations": [10, 20]}}, "length of each point"),
        ({"tune": RATES, "training": {"rate": 0.1}}, "under both `training` and `tune`"),
        ({"tune": {"rate": [*range(1, 7)], "warmup": [*range(1, 7)]}}, "36 combinations"),
        ({"tune": {"rate": [*range(1, 25)]}, "methods": ["seem"]}, "seem: its search has 24"),
        ({"methods": ["mine", "mine"]}, "listed twice: remove one, or give it another `name`"),
        ({"methods": [{"method": "mine", "start": "shipped"}]}, "mine has no shipped weights"),
        ({"methods": [{"method": "mine", "start": "nothing"}]}, "its `start` 'nothing' is unknown"),
        ({"methods": [{"method": "mine", "start": "papers_x"}]}, "mine: unknown start"),
    ],
)
def test_a_wrong_search_or_row_is_refused_in_one_sentence(keys, message, tmp_path):
    with pytest.raises(VSRError, match=f"comparisons.papers.*{message}") as refusal:
        load(tmp_path, **keys)
    assert "\n" not in str(refusal.value)
