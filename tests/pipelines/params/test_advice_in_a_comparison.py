"""Advice that is meant for a written experiment is replaced by what a comparison's keys can do."""

from functools import cache

import pytest

from pipelines import params
from pipelines.support.errors import VSRError
from pipelines.training import preflight
from tests.support import choices
from tests.support.comparisons import study

shared = cache(study)

FROZEN_FLOW = {"method": "basicvsr", "profile": "published"}
UNFROZEN = FROZEN_FLOW | {"training": {"groups": []}}
META = {"method": "ada_vsr", "profile": "small_meta"}

# The keys of the comparison, words of its refusal, and an edit that the refusal advises.
ADVICE = {
    "unfreeze": (
        {"methods": [FROZEN_FLOW]},
        "no weights for it: give that method `training: {groups: []}`",
        {"methods": [UNFROZEN]},
    ),
    "leave_out": (
        {"methods": [FROZEN_FLOW, "dap"]},
        "or leave that method out",
        {"methods": ["dap"]},
    ),
    "published_from_scratch": (
        {"size": "published", "start": "scratch", "methods": [FROZEN_FLOW]},
        "no weights for it: give that method",
        {"methods": [UNFROZEN]},
    ),
    "no_layers": (
        {"methods": ["bicubic", "dap"], "references": []},
        "remove it from `methods`, and list a baseline of it under `references`",
        {"methods": ["dap"], "references": ["bicubic"]},
    ),
    "two_scales": (
        {"degradations": ["bi_x4", "bi_x2"]},
        "remove one from `degradations`",
        {"degradations": ["bi_x4"]},
    ),
    "other_scale": (
        {"degradations": ["bi_x2"]},
        "train it on clips of its scale",
        {"degradations": ["bi_x4"]},
    ),
    "degradation": (
        {"training": {"degradation": [{"op": "bicubic", "scale": 4}]}},
        "remove `degradation` from `training`",
        {"training": {}},
    ),
    "adaptation": (
        {"methods": [{"method": "ada_vsr", "profile": "small_internal"}]},
        "choose a `profile` without `adaptation`",
        {"methods": [{"method": "ada_vsr", "profile": "small_supervised"}]},
    ),
    "meta": (
        {"methods": [META]},
        "needs float32 and a `degradation` or `drop_frames`",
        {"methods": [META | {"training": {"drop_frames": True}}]},
    ),
    "profile": (
        {"methods": [{"method": "dap_64", "profile": "smal"}]},
        "did you mean 'small'",
        {"methods": [{"method": "dap_64", "profile": "small"}]},
    ),
    "unread_prior": (
        {"methods": [{"method": "dap", "prior": "raft"}]},
        "remove that from `prior`",
        {"methods": ["dap"]},
    ),
    "rendered_prior": (
        {"methods": [{"method": "rdg", "prior": "rendered"}]},
        "or choose another prior",
        {"methods": [{"method": "rdg", "prior": "raft"}]},
    ),
    "given": ({"degradations": ["given"]}, "use another degradation", {"degradations": ["bi_x4"]}),
    "crop": ({"training": {"crop": 200}}, "or lower `crop`", {"training": {"crop": 128}}),
}


def load(root, keys, **entries):
    """Load a comparison. The workspace has only the profiles that it names, which is quicker."""
    tree = shared()
    comparison = {"methods": ["dap"], "corpus": "own", "degradations": ["bi_x4"]} | keys
    listed = [
        each if isinstance(each, dict) else {"method": each} for each in comparison["methods"]
    ]
    named = {each["method"] for each in listed} | {"bicubic"}
    methods = {name: tree["methods"][name] for name in sorted(named & tree["methods"].keys())}
    recipes = {name: tree["recipes"][name] for name in ("bi_x4", "bi_x2")}
    own = {"comparisons": {"papers": comparison}, "methods": methods, "recipes": recipes}
    return params.load(choices.put(root, tree | own | entries))


def check(root, keys):
    loaded = load(root, keys)
    for name in loaded.experiments:
        preflight.check(loaded, name)


@pytest.mark.parametrize("case", ADVICE)
def test_following_the_advice_ends_the_refusal(case, tmp_path):
    keys, words, edit = ADVICE[case]
    with pytest.raises(VSRError, match=r"^params.yaml: comparisons.papers: [^\n]*$") as refusal:
        check(tmp_path, keys)
    assert words in str(refusal.value) and "`start`" not in str(refusal.value)
    check(tmp_path, keys | edit)


def test_a_prior_needs_the_stored_clips_of_a_common_budget(tmp_path):
    keys = {"size": "published", "methods": [{"method": "basicvsr_liif", "prior": "raft"}]}
    with pytest.raises(VSRError, match="remove `training: papers`"):
        load(tmp_path, keys | {"training": "papers"})
    load(tmp_path, keys)


def test_a_name_that_is_taken_can_be_renamed(tmp_path):
    start = {"network": "spynet", "weights": "spynet_sintel", "corpus": "own"}
    with pytest.raises(VSRError, match="starts.papers_dap_start, and that name is taken: rename"):
        load(tmp_path, {}, starts={"papers_dap_start": start})
    load(tmp_path, {}, starts={"flow": start})


def test_the_word_of_a_paper_in_an_experiment_works_in_a_comparison(tmp_path):
    mine = {"method": "dap", "profile": "small", "corpus": "own", "degradation": "bi_x4"}
    with pytest.raises(VSRError, match="list dap under the `methods` of an entry of `comparisons`"):
        load(tmp_path, {"methods": ["edvr"]}, experiments={"mine": mine})
    check(tmp_path, {"methods": ["dap"]})


def test_an_entry_of_priors_keeps_the_default_and_a_baseline_becomes_a_reference(tmp_path):
    """`vsr repro` advises both: before it adds a study, and for a target outside of `--suite`."""
    keys = {"methods": ["seem"], "references": ["plain"]}
    baselines = {"plain": {"method": "bicubic", "profile": "published"}}
    before = load(tmp_path, keys, baselines=baselines)
    after = load(tmp_path, keys, baselines=baselines, priors={"sam": "sam2_tiny"})
    assert after.priors[after.experiments["papers_seem"].prior] == before.priors["sam2_tiny"]
    assert "plain" in after.suites["papers"].methods
