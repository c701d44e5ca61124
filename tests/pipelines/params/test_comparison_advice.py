"""Each refusal of a comparison is one short sentence, and following its advice ends it."""

import pytest

from pipelines import params
from pipelines.support.errors import VSRError
from pipelines.training import preflight
from tests.support import choices
from tests.support.comparisons import collage, study

pytestmark = pytest.mark.slow

TEN = [f"crf{crf}_x4" for crf in range(20, 30)]
PUBLISHED_SCRATCH = {"size": "published", "start": "scratch", "methods": ["dap", "sdatc"]}
BFLOAT16 = {"methods": ["dap", "ada_vsr"], "training": {"precision": "bfloat16"}}

# The keys of the comparison, words of its refusal, and each edit that the refusal advises.
ADVICE = [
    ({"methods": ["dcgo"]}, "did you mean 'dcgu'", [{"methods": ["dcgu"]}]),
    ({"corpus": "owm"}, "did you mean 'own'", [{"corpus": "own"}]),
    ({"degradations": ["bi_x44"]}, "did you mean 'bi_x4'", [{"degradations": ["bi_x4"]}]),
    (
        {
            "methods": [
                "dap",
                "edvr",
                {"method": "dap", "training": {"rate": 0.1}, "title": "A" * 99},
            ]
        },
        "methods': 'dap' is listed twice: remove one",
        [{"methods": ["dap", "edvr"]}],
    ),
    ({"curves": ["bi_x4"]}, "'bi_x4' is listed twice: remove one", [{"curves": []}]),
    (
        {"methods": [{"method": "dap", "profile": "small"}]},
        "remove `profile`, or name its network, as in {method: dap_64, profile: small}",
        [{"methods": ["dap"]}, {"methods": [{"method": "dap_64", "profile": "small"}]}],
    ),
    (
        {"methods": [{"method": "seem", "profile": "small"}]},
        "seem brings its own profile: remove `profile`.",
        [{"methods": ["seem"]}],
    ),
    (
        {"methods": [{"method": "edvr", "profile": "nothing"}]},
        "edvr brings its own profile: remove `profile`.",
        [{"methods": ["edvr"]}],
    ),
    (
        BFLOAT16,
        "remove `precision` from `training`, or leave that method out",
        [{"training": {}}, {"methods": ["dap"]}],
    ),
    (
        {"methods": ["ada_vsr"], "training": {"mirror": True}},
        "papers: ada_vsr: 'training': `meta` needs",
        [{"training": {}}],
    ),
    (
        {"methods": ["dap", "seem", "rdg", "sdatc"], "degradations": TEN},
        "seem, rdg, sdatc: one training can read its clips and priors under at most 9 degradations",
        [{"degradations": TEN[:9], "curves": TEN[9:]}, {"train": "each", "methods": ["rdg"]}],
    ),
    (
        {"training": {"iteration": 5}},
        "did you mean 'iterations'",
        [{"training": {"iterations": 5}}],
    ),
    (
        {"methods": ["sdatc"], "training": {"iterations": 1}},
        "at least 2",
        [{"training": {"iterations": 2}}],
    ),
    (
        {"training": {"iterations": 10**20}},
        "papers.training.iterations' is 100000000000000000000: set it to a smaller number",
        [{"training": {"iterations": 10**6}}],
    ),
    ({"training": "papers"}, "set `size: published`", [{"size": "published"}]),
    (
        {"train": "each", "curves": ["crf35_x4"]},
        "no network is trained for `curves`: remove one",
        [{"train": "mixed"}, {"curves": []}],
    ),
    (
        {"training": {"seed": 7}, "seeds": [0, 1]},
        "`seed: 7` in the `training` of dap contradicts `seeds`: remove it",
        [{"training": {}}],
    ),
    ({"training": {"seed": "x"}}, "set it to 0 or", [{"training": {"seed": 0}}]),
    (
        PUBLISHED_SCRATCH,
        "sdatc builds on the pretrained part stable_diffusion, and so cannot begin with random",
        [{"start": "shipped", "methods": ["basicvsr"]}, {"methods": ["dap"]}],
    ),
    *[
        (
            {"methods": ["dap", "rdg"], "training": keys},
            "papers: rdg: the prior",
            [{"training": {}}],
        )
        for keys in ({"reverse": True}, {"intervals": [1, 2]}, {"mirror": True})
    ],
    (
        {"methods": ["edvr"], "training": {"mirror": True}},
        "papers: edvr: the network takes windows, which cannot be mirrored in time: set `mirror`",
        [{"training": {"mirror": False}}],
    ),
    (
        {"methods": [{"method": "edvr", "training": {"clip_length": 7}}]},
        "set `clip_length` to 5",
        [{"methods": [{"method": "edvr", "training": {"clip_length": 5}}]}],
    ),
    (
        {"methods": [{"method": "rdg", "prior": "none"}]},
        "papers: rdg: ",
        [{"methods": [{"method": "rdg", "prior": "raft"}]}],
    ),
    ({"references": ["nothing"]}, "that `vsr weights` lists", [{"references": ["lite_clean"]}]),
    ({"corpus": "trained"}, "list another corpus too", [{"corpus": ["trained", "own"]}]),
    ({"corpus": "tested"}, "list another corpus too", [{"corpus": ["tested", "own"]}]),
    (
        {"training": {"clip_length": 50}},
        "or lower `clip_length`",
        [{"training": {"clip_length": 7}}],
    ),
]


def check(root, keys, **corpora):
    """Load a comparison, and try its trainings as the stage `check` does."""
    tree = study(**{"methods": ["dap"], "degradations": ["bi_x4"]} | keys)
    tree["corpora"] |= {"trained": collage(2, train=2), "tested": collage(3, test=1)} | corpora
    downscaled = tree["recipes"]["bi_x4"]
    tree["recipes"] = {name: downscaled for name in TEN} | tree["recipes"]
    loaded = params.load(choices.put(root, tree))
    for name in list(loaded.experiments)[:2]:  # the others would only take time
        preflight.check(loaded, name)
    return loaded


@pytest.mark.parametrize(("keys", "words", "edits"), ADVICE, ids=range(len(ADVICE)))
def test_following_the_advice_ends_the_refusal(keys, words, edits, tmp_path):
    with pytest.raises(VSRError) as refusal:
        check(tmp_path, keys)
    said = str(refusal.value)
    assert words in said and "comparisons.papers" in said
    assert "\n" not in said and len(said.partition(" Known: ")[0]) < 300
    for edit in edits:
        check(tmp_path, keys | edit)


def test_following_the_advice_about_a_corpus_ends_the_refusal(tmp_path):
    mine = {"kind": "videos", "source": "videos", "split": "test"}
    too_long, held_out = (
        {"frames": 10**20, "per_video": 1},
        {"hold_out": {"validation": 1, "test": 4}},
    )
    for words, edit in (
        ("set its `split` to train", {}),
        ("add `hold_out: {validation: 1, test: 4}`", {"split": "train"}),
        (
            "frames' is 100000000000000000000: set it to a smaller",
            {"excerpts": too_long} | held_out,
        ),
    ):
        mine |= edit
        with pytest.raises(VSRError) as refusal:
            check(tmp_path, {"corpus": "mine"}, mine=mine)
        assert words in str(refusal.value)
    mine["excerpts"] = {"frames": 7, "per_video": 10**20}  # it stands for no limit
    assert check(tmp_path, {"corpus": "mine"}, mine=mine).corpora["mine"].excerpts.per_video < 2**61


@pytest.mark.parametrize(
    ("keys", "seeds"),
    [
        ({"training": {"seed": 7}}, [7, 7]),
        ({"methods": [{"method": "dap", "training": {"seed": 7}}, "edvr"]}, [7, 0]),
    ],
)
def test_a_seed_in_the_recipe_is_the_one_that_is_trained_with(keys, seeds, tmp_path):
    made = check(tmp_path, {"methods": ["dap", "edvr"]} | keys)
    recipes = [made.experiments[name].training(made.profile_of(name)) for name in made.compared]
    assert [recipe.seed for recipe in recipes] == seeds
    assert [place.seed for place in made.compared.values()] == seeds
