"""Setting values in the text of a YAML file. The independent readers are those of DVC and PyYAML."""

import copy
import difflib
import random
from collections import Counter

import pytest
import yaml
from dvc.utils.serialize import parse_yaml

from pipelines import params
from pipelines.support.errors import VSRError
from pipelines.workspace import creation, yaml_editor

TEXT = """\
# recipes
base: &base            # shared
  rate: 1e-3
  seed: &seed 023
  optimiser: &adam {kind: adam, betas: [0.9, 0.99]}
  periods: [&full {steps: 10}, *full]
  ema:
same: *base
longer: {<<: *base, steps: 5}   # remark
both:
  <<: [{rate: 2}, *base]
  losses:
    - kind: l1
      weight: 1
  optimiser: *adam
  text: |
    two
    lines
last: {seed: *seed, none: {}}
"""
REMOVED = object()


def places(value, keys=()):
    """The keys that lead to every value, those of lists and mappings included."""
    children = (
        value.items()
        if isinstance(value, dict)
        else enumerate(value)
        if isinstance(value, list)
        else ()
    )
    for key, child in children:
        yield (*keys, key)
        yield from places(child, (*keys, key))


def changed(tree, keys, value):
    part = tree = copy.deepcopy(tree)
    for key in keys[:-1]:
        part = part[key]
    if value is REMOVED:
        del part[keys[-1]]
    else:
        part[keys[-1]] = value
    return tree


def new_lines(old, new):
    return [
        line[2:]
        for line in difflib.ndiff(old.splitlines(), new.splitlines())
        if line.startswith("+ ")
    ]


@pytest.mark.slow
@pytest.mark.parametrize(
    "value",
    [1e-5, "1e-5", "a, b: #c\n", None, [1, {"a": True}], {"new": []}, REMOVED],
    ids=lambda value: repr(value).partition(" at 0x")[0],
)
def test_every_value_can_be_set_and_no_other_changes(value):
    tree = yaml_editor.values_of(TEXT)
    assert tree == parse_yaml(TEXT, "")
    for keys in [
        *places(tree),
        *([] if value is REMOVED else [("new",), ("same", "new"), ("last", "none", "new")]),
    ]:
        wanted = changed(tree, keys, value)
        assert parse_yaml(yaml_editor.with_values(TEXT, wanted), "") == wanted, keys


@pytest.mark.parametrize(
    ("keys", "value", "lines"),
    [
        (("longer", "steps"), 5, []),
        (("longer", "steps"), 5.0, ["longer: {<<: *base, steps: 5.0} # remark"]),
        (("longer", "rate"), 0.5, ["longer: {<<: *base, steps: 5, rate: 0.5} # remark"]),
        (("same", "rate"), 0.5, ["same: {<<: *base, rate: 0.5}"]),
        (("both", "optimiser", "kind"), "muon", ["  optimiser: {<<: *adam, kind: muon}"]),
        (("both", "losses", 0, "weight"), REMOVED, []),
        (
            ("base", "rate"),
            0.5,
            [
                "  rate: 0.5",
                "same: {<<: *base, rate: 0.001}",
                "longer: {<<: *base, steps: 5, rate: 0.001} # remark",
            ],
        ),
    ],
)
def test_only_the_lines_of_the_value_and_of_those_who_shared_it_change(keys, value, lines):
    assert (
        new_lines(
            TEXT, yaml_editor.with_values(TEXT, changed(yaml_editor.values_of(TEXT), keys, value))
        )
        == lines
    )


@pytest.mark.slow
@pytest.mark.parametrize("file", ["studies/systems.yaml", *map(str, params.FILES.values())])
def test_values_of_the_shipped_files_can_be_set_and_all_comments_stay(file):
    text = (params.ROOT / file).read_text()
    tree = wanted = yaml_editor.values_of(text)
    assert yaml_editor.with_values(text, tree) == text
    leaves = set(places(tree)) - {keys[:-1] for keys in places(tree)}
    for number, keys in enumerate(random.Random(0).sample(sorted(leaves, key=str), 40)):
        wanted = changed(wanted, keys, f"value_{number}")
    edited = yaml_editor.with_values(text, wanted)
    assert yaml.load(edited, yaml.CSafeLoader) == wanted
    # An alias that becomes a mapping of its own may repeat the comment of its anchor.
    before, after = (Counter(yaml_editor.comments(each)) for each in (text, edited))
    assert before <= after and before.keys() == after.keys()
    assert edited.count("\n") < 1.05 * text.count("\n")


def test_a_check_sees_the_defaults_of_the_workspace(tmp_path):
    creation.create(tmp_path, creation.params_of(["starter"]).text)
    assert yaml_editor.check(tmp_path, {}).methods == params.load(tmp_path / "params.yaml").methods


def test_other_lines_keep_their_wrapping_and_spelling_and_headings_their_place():
    text = """\
# first
a:
  wrapped: {x: 1,
            y: 2}
  kept: 1
  sha256: 1234e567
  gone: 1

# second
b: &unused   # remark
  x: 1

# third
c: [x]
"""
    values = yaml_editor.values_of(text)
    del values["a"]["gone"]
    values["b"]["y"] = 2
    wanted = text.replace("  gone: 1\n", "").replace("  x: 1\n\n", "  x: 1\n  y: 2\n\n")
    assert yaml_editor.with_values(text, values) == wanted


def test_blocks_get_the_indentation_of_the_shipped_files_and_comments_stay():
    text = "a:\n    # c\n    x: 1   # d\n    y:\n    - 1\n"
    edited = yaml_editor.with_values(text, {"a": {"x": 1, "y": [2]}})
    assert edited == "a:\n    # c\n  x: 1   # d\n  y:\n    - 2\n"


def test_an_entry_without_its_anchor_is_refused():
    with pytest.raises(VSRError, match="cannot be added to 'stages'"):
        yaml_editor.with_entry("stages:\n  a: 1\n", ["stages"], "mine: *elsewhere")
