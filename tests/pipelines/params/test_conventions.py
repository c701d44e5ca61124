"""A comparison follows the papers on their data sets, and at their size."""

import pytest

from pipelines import params
from pipelines.params.comparisons.table import table
from pipelines.report.analysis.lineup import Lineup
from pipelines.support.errors import VSRError
from pipelines.training import preflight
from pipelines.workspace import studies
from tests.pipelines.report.test_lineup import printed, score
from tests.support import choices
from tests.support.comparisons import NINE, collage, study

CORPORA = {
    "reds": {"kind": "reds", "source": "REDS", "partition": "reds4"},
    "official": {"kind": "reds", "source": "REDS", "partition": "official"},
    "vimeo90k": {"kind": "vimeo90k", "source": "vimeo"},
    "vimeo90k_t": {"kind": "vimeo90k", "source": "datasets/vimeo_test_clean"},
    "reds4": {"kind": "reds4", "source": "REDS4"},
    "vid4": {"kind": "vid4", "source": "Vid4"},
    "other": collage(2, side=512, train=2),
}


def load(root, **keys):
    (root / "networks").mkdir(exist_ok=True)
    (root / "networks/mine.py").touch()
    tree = study(**{"size": "published", "degradations": ["bi_x4"]} | keys)
    tree["corpora"] |= CORPORA
    return params.load(choices.put(root, tree))


def recipes(made, row):
    return [made.profile_of(name).training for name in made.compared[f"papers_{row}"].stages]


def shapes(made, row):
    return [(r.iterations, r.batch, r.clip_length, r.crop) for r in recipes(made, row)]


@pytest.fixture(scope="module")
def default(tmp_path_factory):
    methods = [*NINE, "mine", "realesrgan"]
    keys = {"methods": methods, "corpus": ["own", "other"], "degradations": ["bi_x4", "bd_x4"]}
    return load(tmp_path_factory.mktemp("default"), **keys)


def test_the_large_models_have_their_papers_budgets_and_are_not_ranked(default):
    assert shapes(default, "star") == [(15_000, 8, 32, 64)]
    assert shapes(default, "sdatc") == [(50_000, 4, 5, 128)] * 2
    decoder = default.experiments["papers_sdatc"]
    assert default.latents[decoder.start].pairs == decoder.pairs and len(decoder.pairs) == 4
    lineup = Lineup(default)
    rows = lineup.entrants(default.suites["papers"].methods)
    assert lineup.references(rows, ["papers"]) == {"bicubic", "papers_sdatc", "papers_star"}
    # Without a rival, they are ranked against each other, and not against bicubic.
    alone = lineup.entrants(["bicubic", "papers_sdatc", "papers_star"])
    assert lineup.references(alone, ["papers"]) == {"bicubic"}


def test_all_rows_have_one_precision_and_rates_for_their_batch(default):
    trained = [default.profile_of(name).training for name in default.experiments]
    assert {recipe.precision for recipe in trained} == {"torch_default"}
    assert recipes(default, "rdg")[0].rate == 1e-3 * (8 / 128) ** 0.5
    assert [recipe.rate for recipe in recipes(default, "edvr")] == [4e-4 * (8 / 32) ** 0.5] * 2
    gan = recipes(default, "realesrgan")[1]
    assert gan.adversarial.discriminator.rate == gan.rate == gan.final_rate < 1e-4
    (mine,), (basicvsr,) = recipes(default, "mine"), recipes(default, "basicvsr")
    assert mine == basicvsr.model_copy(update={"groups": []})


def test_a_shorter_budget_shortens_all_in_proportion_and_written_keys_win(tmp_path):
    other = {"method": "rdg", "training": {"rate": 3e-3, "precision": "bfloat16"}}
    methods = ["edvr", "star", "dap", "basicvsr", other]
    made = load(tmp_path, methods=methods, training={"iterations": 12_000, "batch": 2})
    assert shapes(made, "star") == [(600, 2, 32, 64)] and recipes(made, "star")[0].rate == 2.5e-5
    assert [group.frozen for group in recipes(made, "edvr")[1].groups] == [0, 6000 // 12]
    assert recipes(made, "rdg")[0].rate == 3e-3
    lineup = Lineup(made)
    marks = lineup.other_budgets(lineup.entrants(made.compared), ())
    assert [name for name in marks if "precision" in marks[name]] == ["papers_rdg"]


def test_a_data_set_brings_its_protocol_and_its_samples(tmp_path):
    methods = ["basicvsr_plusplus", "edvr", "sdatc"]
    made = load(tmp_path, methods=methods, corpus=["vimeo90k", "reds4", "vid4"])
    leading = {name: test.protocols[0] for name, test in made.tests.corpora.items()}
    assert leading == {"vimeo90k": "vimeo90k_t", "reds4": "reds4", "vid4": "vid4"}
    assert shapes(made, "basicvsr_plusplus") == [(300_000, 8, 7, 64)]
    assert recipes(made, "basicvsr_plusplus")[0].mirror
    assert made.profile_of("papers_edvr_stage1").options == {"frames": 7, "tsa": False}
    assert shapes(made, "sdatc") == [(50_000, 4, 5, 64)] * 2  # its LR frames are 64 pixels high

    made = load(tmp_path, methods=["basicvsr"], corpus=["reds", "vimeo90k_t"])
    assert [test.protocols[0] for test in made.tests.corpora.values()] == ["reds4", "vimeo90k_t"]
    assert made.experiments["papers_basicvsr"].corpora == ["reds"]
    assert shapes(made, "basicvsr") == [(300_000, 8, 15, 64)]


def test_the_studies_of_the_papers_have_the_same_protocols():
    tree = studies.named("published").tree
    for name, test in tree["tests"]["corpora"].items():
        ours = table().data_sets[tree["corpora"][name]["kind"]].test
        assert ours["protocols"] == test["protocols"]
        assert ours.get("passes", {}).get("mirrored") == test["passes"].get("mirrored")


def test_the_validation_clips_of_reds_choose_nothing_where_they_are_tested(tmp_path):
    made = load(tmp_path, methods=["dap"], corpus="official")
    assert made.tests.corpora["official"].split == "validation"
    assert not recipes(made, "dap")[0].selects
    with pytest.raises(VSRError, match="official is tested on its validation clips"):
        load(tmp_path, methods=["dap"], corpus="official", tune={"rate": [1e-4, 1e-3]})


@pytest.mark.slow
@pytest.mark.parametrize("size", ["small", "published"])
def test_every_network_with_a_profile_for_a_size_is_a_row(size, tmp_path, monkeypatch):
    monkeypatch.setattr(preflight.objective, "backbones", lambda losses: {})  # they are downloads
    # These have no layers of their own, or do not upscale.
    unfit = {"bicubic", "image", "cascade", "ada_tsr"}
    shipped = choices.shipped()["methods"]
    methods = [name for name in shipped if size in shipped[name] and name not in unfit]
    made = load(tmp_path, methods=methods, size=size, tune=False)
    checked = {(each.method, each.profile): name for name, each in made.experiments.items()}
    for name in checked.values():
        preflight.check(made, name)
    if size == "published":
        start = made.experiments["papers_basicvsr_plusplus"].start
        assert made.starts[start].weights == "spynet_sintel"
        join = made.joins[made.experiments["papers_iconvsr"].start]
        assert made.starts[join.second].weights == "edvr_m_reds4"


def test_the_report_lists_a_large_model_among_the_references_and_says_why(tmp_path):
    tree = study(methods=["dap", "rdg", "sdatc"], size="published", degradations=["bi_x4"])
    tree["corpora"] = {"parallax": choices.shipped()["corpora"]["parallax"]}
    tree["comparisons"]["papers"]["corpus"] = "parallax"
    made = params.load(choices.put(tmp_path, tree))
    gains = {"bicubic": 0, "papers_dap": 1, "papers_rdg": 2, "papers_sdatc": 3}
    said = printed(made, score(tmp_path, made, gains))
    ranked, _, apart = said.partition("References, not ranked")
    assert "★+2.00" in ranked and "+3.00" in apart and "other budget" not in said
    assert "on a budget of its own" in said
