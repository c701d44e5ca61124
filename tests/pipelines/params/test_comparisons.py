"""An entry of `comparisons` becomes ordinary experiments, tests and a suite."""

import pytest

from pipelines import params, weights
from pipelines.graph import dvc_yaml, settings
from pipelines.graph.run import Run
from pipelines.graph.study import Study
from pipelines.params.cells import select
from pipelines.params.comparisons import published as by_name
from pipelines.support.errors import VSRError
from pipelines.training import preflight
from pipelines.weights.registry import network_weights
from tests.support import choices
from tests.support.comparisons import FIVE, NINE, collage, study


def loaded(folder, **keys):
    return params.load(choices.put(folder, study(**keys)))


def recipes(of, name):
    return [of.experiments[each].training(of.profile_of(each)) for each in of.compared[name].stages]


@pytest.mark.parametrize(("size", "steps"), [("small", 150), ("published", 300_000)])
def test_all_methods_get_one_budget_and_every_cell(size, steps, tmp_path):
    made = loaded(tmp_path, size=size)
    assert list(made.compared) == [f"papers_{word}" for word in NINE]
    alike = [name for name, place in made.compared.items() if not place.stands_apart]
    assert len(alike) == {"small": 9, "published": 7}[size]
    for name in alike:
        done = 0
        for recipe in recipes(made, name):
            assert (recipe.samples_after or 0) == done
            assert recipe.keep == "best" and recipe.degradation is None and not recipe.as_published
            done += recipe.iterations
        assert done == steps
    samples = {(each.batch, each.crop, each.seed) for name in alike for each in recipes(made, name)}
    assert len(samples) == 1
    rows = ["bicubic", *made.compared]
    assert sorted(select(made).cells) == sorted((row, "own", each) for row in rows for each in FIVE)
    assert made.experiments["papers_dap"].degradations == sorted(FIVE[:4])


def test_each_method_brings_its_priors_and_pretrained_parts(tmp_path):
    made = loaded(tmp_path, size="published")
    with_priors = {name: made.priors_for(name) for name in made.compared if made.priors_for(name)}
    assert with_priors == {
        "papers_seem": ["sam_vit_h"],
        "papers_rdg": ["raft_large"],
        "papers_sdatc": ["raft_large"],
    }
    assert made.starts[made.experiments["papers_basicvsr"].start].weights == "spynet_sintel"
    assert made.starts[made.experiments["papers_sdatc_stage1"].start].network == "pipeline"


def test_one_period_of_the_learning_rate_spans_each_stage(tmp_path):
    budget = {"iterations": 100, "periods": [{"iterations": 100, "weight": 0.25}]}
    made = params.load(choices.put(tmp_path, study(methods=["sdatc"], training=budget)))
    periods = [made.profile_of(name).training.periods for name in made.experiments]
    assert [(each.iterations, each.weight) for (each,) in periods] == [(80, 0.25), (20, 0.25)]


def test_the_papers_recipes_stay_as_published(tmp_path):
    made = loaded(tmp_path, size="published", training="papers", degradations=["bi_x4"])
    assert made.profile_of("papers_basicvsr") == made.methods["basicvsr"]["published"]
    assert made.experiments["papers_star"].degradation == "in_step"
    assert made.experiments["papers_sdatc"].start in made.latents


def test_one_network_for_each_degradation_is_tested_only_under_it(tmp_path):
    made = loaded(tmp_path, methods=["dap"], train="each", seeds=[0, 7])
    tested = {}
    for method, _, degradation in select(made).cells:
        tested.setdefault(method, []).append(degradation)
    assert tested["papers_dap_bi_x4_seed7"] == ["bi_x4", "bi_x4_t2"]
    assert tested["papers_dap_bd_x4"] == ["bd_x4"]
    assert len(made.compared) == 8 and {row.seed for row in made.compared.values()} == {0, 7}


def test_curves_are_tested_but_no_training_waits_for_them(tmp_path):
    made = loaded(tmp_path, methods=["rdg"], degradations=["crf25_x4"], curves=["crf35_x4"])
    assert ("papers_rdg", "own", "crf35_x4") in select(made).cells
    reads = dvc_yaml.cells(Study(made))["graph"]["train"]["papers_rdg"]["reads"]
    assert any("crf25" in path for path in reads) and not any("crf35" in path for path in reads)
    assert select(made).stores["flows@raft_small-own-crf35_x4"] == "test"


def test_a_degradation_is_trained_on_with_all_its_frames(tmp_path):
    made = loaded(tmp_path, methods=["dap"], degradations=["aniso_x4_t2", "iso16_x4_t2"])
    assert made.experiments["papers_dap"].degradations == ["aniso_x4", "iso16_x4_t2_all_frames"]
    assert made.recipes["iso16_x4_t2_all_frames"] == made.recipes["iso16_x4_t2"][1:]


def test_a_workspace_without_the_profiles_gets_those_of_the_package(tmp_path):
    tree = study(methods=["dap"])
    wanted = params.load(choices.put(tmp_path, tree)).profile_of("papers_dap")
    tree["methods"] = {"lite": tree["methods"]["lite"]}
    older = params.load(choices.put(tmp_path, tree))
    assert older.profile_of("papers_dap") == wanted
    assert dvc_yaml.cells(Study(older))["graph"]["adopt"]["bicubic"]["recipes"] == "cells.json"


def test_generated_params_have_the_settings_of_written_ones(tmp_path):
    made = loaded(tmp_path, methods=["dap"], training={"iterations": 9})
    cells = dvc_yaml.cells(Study(made))
    entry = cells["experiments"]["papers_dap"]
    (profile,) = cells["methods"]["dap_64"].values()
    code = {"data/code/stages/train.json": ""}
    copied = {"experiments.papers_dap": entry, "methods.dap_64.compared_v2@papers_dap": profile}
    written = {
        "params.yaml": {"experiments.mine": entry},
        "recipes/methods.yaml": {"dap_64.mine": profile},
    }
    of_copy, of_files = (
        settings.effective(Run("", each, code, {}), {}, lambda *network: {})
        for each in ({"cells.json": copied}, written)
    )
    assert of_copy == of_files and of_copy["training.iterations"] == 9


def test_every_name_of_weights_is_a_reference():
    methods = params.load().methods
    for name in network_weights():
        published = weights.find(name)
        if published.network in methods:
            entry = by_name.baseline(name)
            options = entry.get("options") or methods[entry["method"]][entry["profile"]].options
            assert entry["method"] == published.network
            assert dict(published.options).items() <= options.items(), name


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ({"methods": ["dcgo"]}, "comparisons.papers.*'dcgu'"),
        ({"methods": ["dap", "dap"]}, "listed twice"),
        ({"corpus": "owm"}, "comparisons.papers.*'own'"),
        ({"degradations": ["bi_x44"]}, "comparisons.papers.*'bi_x4'"),
        ({"references": ["nothing"]}, "comparisons.papers.*vsr weights"),
        ({"training": {"iteration": 5}}, "comparisons.papers.*'iterations'"),
        ({"training": {"iterations": 1}}, "comparisons.papers.*at least 2"),
        ({"training": "papers"}, "size: published"),
        ({"train": "each", "curves": ["crf35_x4"]}, "no network is trained for `curves`"),
    ],
)
def test_a_wrong_comparison_is_refused_in_one_sentence(keys, message, tmp_path):
    with pytest.raises(VSRError, match=message) as refusal:
        loaded(tmp_path, **keys)
    assert "\n" not in str(refusal.value)


def test_a_comparison_needs_test_clips_and_free_names(tmp_path):
    tree = study()
    tree["corpora"]["own"] = collage(1, train=2)
    with pytest.raises(VSRError, match="own has no test clips"):
        params.load(choices.put(tmp_path, tree))
    tree = study() | {"baselines": {"papers_dap": {"method": "bicubic", "profile": "published"}}}
    with pytest.raises(VSRError, match="'papers_dap' is in both"):
        params.load(choices.put(tmp_path, tree))


@pytest.mark.parametrize(
    ("degradation", "message"),
    [
        (["bi_x2", "bi_x4"], "different scales"),
        (["bi_x4", "bi_x4_t2"], "different frame rates"),
        ("bi_x2", "has the scale 4 and bi_x2 has 2"),
    ],
)
def test_clips_that_cannot_be_batched_are_refused_before_any_work(degradation, message, tmp_path):
    experiment = {"method": "dap_64", "profile": "small", "corpus": "own"}
    tree = study(methods=["dap"]) | {"degradations": ["bi_x2"]}
    tree["experiments"] = {"mixed": experiment | {"degradation": degradation}}
    with pytest.raises(VSRError, match=message):
        preflight.check(params.load(choices.put(tmp_path, tree)), "mixed")
