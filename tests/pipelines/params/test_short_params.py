"""Presets of priors, keys that may be left out, and priors that need no entry."""

from __future__ import annotations

import shutil

import pytest
import yaml

from pipelines import params
from pipelines.graph import settings
from pipelines.graph.run import STAGE_CODE, Run
from pipelines.params.cells import select
from pipelines.runtime.sweeps import overrides
from pipelines.support.errors import VSRError
from pipelines.workspace import studies
from tests.support.project import ROOT

SHORT = """
version: 3
corpora: {own: {kind: frames, source: clips, split: train, splits: {cup: test}}}
degradations: [bi_x4, bd_x4]
priors: {sam: sam2_tiny, raft: raft_small}
experiments:
  plain: {method: basicvsr, profile: small, corpus: own, degradation: bi_x4}
  guided: {method: seem_basicvsr, profile: small, corpus: own, degradation: bi_x4, prior: sam}
tests:
  corpora:
    own: {split: test, passes: {window: 100, overlap: 10}, protocols: [y], metrics: [psnr]}
  degradations: [bi_x4, bd_x4, given]
"""


@pytest.fixture
def load(tmp_path):
    shutil.copytree(ROOT / "recipes", tmp_path / "recipes")

    def load(text=SHORT, **sections):
        (tmp_path / "params.yaml").write_text(yaml.safe_dump(yaml.safe_load(text) | sections))
        return params.load(tmp_path / "params.yaml")

    return load


def settings_of(prior):
    run = Run("", {"params.yaml": {"priors.sam": prior}}, {f"{STAGE_CODE}masks.json": ""}, {})
    return settings.effective(run, {}, lambda method, reference: {})


@pytest.mark.parametrize(
    ("preset", "study", "name"),
    [
        ("sam2_tiny", "systems", "sam_tiny"),
        ("raft_small", "systems", "raft"),
        ("felzenszwalb", "systems", "segments"),
        ("dis", "systems", "motion"),
        ("sam_vit_h", "seem", "sam"),
        ("raft_large", "sdatc", "raft_large"),
    ],
)
def test_a_preset_has_the_values_and_the_key_of_a_released_entry(load, preset, study, name):
    written = studies.shipped()[study].tree["priors"][name]
    assert load(priors={"sam": preset}) == load(priors={"sam": written})
    assert settings_of(preset) == settings_of({"preset": preset}) == settings_of(written) != {}


def test_single_values_of_a_preset_are_overridden(load):
    coarse = {"preset": "sam2_tiny", "points_per_side": 4}
    fast = {"backend": "dis", "preset": "fast", "enlarge": 2}
    priors = load(priors={"sam": coarse, "a": {"preset": "dis", "enlarge": 2}, "b": fast}).priors
    assert (priors["sam"].points_per_side, priors["sam"].side) == (4, 512)
    assert [(priors[name].preset, priors[name].enlarge) for name in "ab"] == [
        ("medium", 2),
        ("fast", 2),
    ]
    assert settings_of(coarse) == settings_of("sam2_tiny") | {"points_per_side": 4}


@pytest.mark.parametrize(
    ("entry", "message"),
    [
        ("sam2_tny", "unknown preset 'sam2_tny': did you mean 'sam2_tiny'"),
        ({"preset": "sam2_tiny", "points": 4}, "unknown key 'priors.sam.points'"),
        ({"backend": "sam2", "weights": "x"}, "or start from `preset: sam2_tiny`, which stands"),
        ({"preset": "sam2_tiny", "pred_iou_threshold": 88}, "is 88: .* less than or equal to 1"),
        ({"preset": "sam2_tiny", "stability_threshold": 95}, "less than or equal to 1"),
        ({"preset": "sam2_tiny", "nms_threshold": 70}, "less than or equal to 1"),
    ],
)
def test_a_wrong_prior_gets_one_sentence(load, entry, message):
    with pytest.raises(VSRError, match=message) as raised:
        load(priors={"sam": entry})
    assert "\n" not in str(raised.value)


def test_a_sweep_sets_one_value_of_a_preset():
    values = yaml.safe_load(SHORT)
    overrides.open_presets(values, ["priors.sam.batch=8", "priors.raft=raft_large"])
    assert values["priors"] == {"sam": {"preset": "sam2_tiny"}, "raft": "raft_small"}
    assert overrides.adding_missing(values, "priors.sam.batch=8") == "++priors.sam.batch=8"


def test_keys_that_say_nothing_may_be_left_out(load):
    written = SHORT.replace("bi_x4}", "bi_x4, prior: none, start: scratch}")
    assert written != SHORT
    assert load() == load(written, baselines={}, masks={}, flows={}, starts={}, claims={})


def test_masks_are_computed_where_a_method_reads_them(load):
    def stages(loaded):
        stores = select(loaded).stores
        return {name: stores[name] for name in stores if name.startswith(("masks", "flows"))}

    # The training reads all splits, and the corpus has no LR clips under `given`.
    assert stages(load()) == {"masks@sam-own-bi_x4": None, "masks@sam-own-bd_x4": "test"}
    listed = load(masks={"mine": {"prior": "sam", "frames": "lr/own/bi_x4"}})
    assert stages(listed) == {"masks@mine": None, "masks@sam-own-bd_x4": "test"}


def test_a_study_is_merged_into_short_params():
    short = SHORT + "baselines:\n  bicubic: {method: bicubic, profile: published}\n"
    merged = studies.merge(short, ["systems"])
    assert not {"baselines.bicubic", "priors.raft"} & {*merged.kept}
    assert yaml.safe_load(merged.text)["masks"]
