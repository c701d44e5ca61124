"""Messages about unknown and missing keys: one round of errors suffices, and none misleads."""

from __future__ import annotations

import pytest

from pipelines import params
from pipelines.support.console.spelling import likely_meant
from pipelines.support.errors import VSRError
from tests.support import choices

KNOWN = [
    "adam",
    "betas",
    "ema",
    "iterations",
    "l1",
    "meta",
    "optimiser",
    "rate",
    "seed",
    "ssim",
    "steps",
    "x264",
    "x265",
]


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("ADAM", "adam"),
        ("sead", "seed"),
        ("arte", "rate"),
        ("x246", "x264"),
        ("optimizer", "optimiser"),
        ("itrations_", "iterations"),
        ("iter", "iterations"),
    ],
)
def test_typos_are_corrected(typed, meant):
    assert likely_meant(typed, KNOWN) == meant


@pytest.mark.parametrize(
    "typed",
    [
        "eps",
        "milestones",
        "augment",
        "gamma",
        "sgd",
        "nadam",
        "adamax",
        "l2",
        "lr",
        "fsim",
        "momentum",
        "",
    ],
)
def test_other_words_are_not_taken_for_typos(typed):
    assert likely_meant(typed, KNOWN) is None


def errors_of(tmp_path, section, entry):
    tree = choices.shipped()
    tree[section]["mine"] = entry
    with pytest.raises(VSRError) as raised:
        params.load(choices.put(tmp_path, tree))
    return str(raised.value).split("\nerror: ")


def test_a_recipe_from_nothing_is_told_every_key_at_once(tmp_path):
    (message,) = errors_of(tmp_path, "methods", {"quick": {"training": {}}})
    required = [key for key, field in params.Training.model_fields.items() if field.is_required()]
    assert all(repr(key) in message for key in required)
    assert "betas" in message and "weight" in message and "`inherits: basicvsr.small`" in message


def test_keys_inside_keys_are_listed_too_and_an_unknown_key_hides_none(tmp_path):
    recipe = {"optimiser": {"kind": "adam"}, "losses": [{"kind": "l1"}], "lr": 0.1}
    unknown, missing = errors_of(tmp_path, "methods", {"quick": {"training": recipe}})
    assert "unknown key 'mine.quick.training.lr': valid keys are" in unknown
    assert all(repr(key) in missing for key in ("rate", "optimiser.betas", "losses.0.weight"))


def test_inherits_is_not_suggested_where_it_cannot_help(tmp_path):
    recipe = {"inherits": "basicvsr.small", "losses": [{"kind": "l1"}]}
    (message,) = errors_of(tmp_path, "methods", {"quick": {"training": recipe}})
    assert message.endswith("the key 'mine.quick.training.losses.0.weight' is missing: add it.")


def test_a_misspelt_key_is_not_also_called_missing(tmp_path):
    entry = {"method": "bicubic", "profil": "published", "prior": "none"}
    assert errors_of(tmp_path, "baselines", entry) == [
        "params.yaml: unknown key 'baselines.mine.profil': did you mean 'profile'?"
    ]


def test_a_test_takes_the_definition_of_a_protocol(tmp_path):
    tree = choices.shipped()
    tree["tests"]["corpora"]["parallax"]["protocols"] = [{"channel": "Y", "border": 4}, "RGB"]
    loaded = params.load(choices.put(tmp_path, tree))
    assert loaded.tests.corpora["parallax"].protocols == ["y_border4", "rgb"]
