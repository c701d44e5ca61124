"""Which of a method's priors fills which keyword of its network, and the key of several priors."""

from __future__ import annotations

import pytest
from pydantic import ValidationError

from pipelines import params
from pipelines.graph.contents import StoredClip, combined
from pipelines.priors import assignment, kinds
from pipelines.runtime.scheduler import readiness
from pipelines.support.errors import VSRError
from tests.support import choices

OWN = params.OwnPrior(backend="own", code="networks/mine.py:f", takes="frame")


@pytest.fixture(scope="module")
def loaded():
    shipped = choices.systems()
    return shipped.model_copy(update={"priors": shipped.priors | {"a": OWN, "b": OWN}})


@pytest.mark.parametrize(
    ("priors", "expected"),
    [
        ([], {}),
        (["raft"], {"flow": "raft", "occlusion": "raft"}),
        (["raft", "sam_tiny"], {"masks": "sam_tiny", "flow": "raft"}),
        (["rendered", "motion"], {"depth": "rendered", "flow": "motion"}),
        (["raft"], {"motion": "raft"}),
        (["a", "segments"], {"masks": "segments", "flow": "a"}),
        (["b", "raft", "a"], {"edges": "b", "flow": "raft", "features": "a"}),
    ],
)
def test_priors_fill_the_keywords_of_their_kinds(loaded, priors, expected):
    assert assignment.assign(loaded, priors, "net", list(expected)) == expected


def test_every_kind_has_a_prior_that_fills_it(loaded):
    assert assignment.assign(loaded, ["segments", "rendered"], "net", list(kinds.KINDS))


@pytest.mark.parametrize(
    ("priors", "keywords", "message"),
    [
        (["raft"], [], "net takes no prior .* would ignore the prior raft: .*`flow: given`"),
        (["raft", "segments"], ["masks"], "takes only masks .* would ignore the prior raft"),
        (["raft", "motion"], ["flow"], "would ignore the prior motion"),
        (["a", "b"], ["edges"], "would ignore the prior b"),
        (["segments"], ["masks", "flow"], "net takes flow: add a model that computes it"),
        (["raft"], ["motion", "normals"], "net takes normals: .*G-buffers.*`surfaces: false`"),
        ([], ["masks"], "net takes masks: set `prior`"),
    ],
)
def test_unread_and_missing_priors_are_refused(loaded, priors, keywords, message):
    with pytest.raises(VSRError, match=message):
        assignment.assign(loaded, priors, "net", keywords)


@pytest.mark.parametrize(
    ("stage", "section", "name"),
    [("train", "experiments", "basicvsr_bi"), ("adopt", "baselines", "bicubic")],
)
def test_the_check_before_a_run_refuses_an_unread_prior(loaded, stage, section, name):
    entry = getattr(loaded, section)[name].model_copy(update={"prior": "motion"})
    with pytest.raises(VSRError, match=f"{section}.{name}: .* would ignore the prior motion"):
        readiness.check(loaded.model_copy(update={section: {name: entry}}), [f"{stage}@{name}"])


def test_a_list_of_priors_is_spelt_in_one_way():
    def prior(value):
        return params.Baseline(method="net", profile="small", prior=value).prior

    assert [prior([]), prior(["none"]), prior(["sam"])] == ["none", "none", "sam"]
    for wrong in ["sam", "sam"], ["sam", "none"], list("abcde"):
        with pytest.raises(ValidationError):
            prior(wrong)


def test_a_clip_of_several_priors_changes_with_each_of_them_and_with_no_other_clip():
    def store(cat, cup):
        return {"cat": StoredClip("train", cat), "cup": StoredClip("test", cup)}

    before = combined([store("1", "2"), store("3", "4")])
    for edited in [store("1", "x"), store("3", "4")], [store("1", "2"), store("3", "x")]:
        after = combined(edited)
        assert after["cat"] == before["cat"] and after["cup"] != before["cup"]
    assert combined([store("1", "2")]) == store("1", "2")
