"""Scene cuts in a user's corpus, and the files that `vsr init` writes."""

import json

import jsonschema
import numpy as np
import pytest
from skimage import data

from pipelines import params
from pipelines.params import inheritance, yaml_files
from pipelines.runtime.dependencies import fingerprints
from pipelines.support import checkout
from pipelines.training.batches.samplers import source
from pipelines.training.batches.shots import cuts_to_avoid
from pipelines.workspace import creation
from tests.support import moving

PARAMS = """
version: 3
corpora:
  own: {kind: videos, source: a, split: train, splits: {t: test}}
  other: {kind: videos, source: b, split: train, splits: {t: test}}
degradations: [bi_x4]
experiments:
  first: &first {method: basicvsr, profile: small, corpus: own, degradation: bi_x4, prior: none, start: scratch}
  second: {<<: *first, corpus: other, start: first}
baselines: {}
tests:
  corpora:
    other: {split: test, passes: {window: 9, overlap: 0}, protocols: [Y], metrics: [PSNR]}
  degradations: [bi_x4]
"""


@pytest.fixture
def root(tmp_path, monkeypatch):
    monkeypatch.setattr(creation, "_repositories", lambda root: None)
    creation.create(tmp_path, PARAMS)
    return tmp_path


def store(path, clips):
    return moving.store(
        path,
        {name: (split, [{"rgb": f} for f in frames]) for name, (split, frames) in clips.items()},
    )


def pan(photo, frames=12):
    return np.stack([photo[60:204, 90 + 2 * t : 282 + 2 * t] for t in range(frames)])


@pytest.mark.parametrize("within_shots", [None, False])
@pytest.mark.parametrize("in_step", [True, False])
def test_samples_stay_within_shots_by_default(within_shots, in_step, root):
    loaded = params.load(root / "params.yaml")
    steps = loaded.recipes["bi_x4"] if in_step else None
    changes = {"crop": 4, "clip_length": 4, "degradation": steps, "within_shots": within_shots}
    training = loaded.methods["basicvsr"]["small"].training.model_copy(update=changes)
    video = np.concatenate([pan(data.chelsea() // 4, 7), pan(data.coffee() // 4 + 190, 6)])
    hr, lr = (
        store(root / name, {"a": ("train", clip), "t": ("test", clip)})
        for name, clip in (("own", video), ("lr", video[:, ::4, ::4].copy()))
    )
    cuts, notes = cuts_to_avoid(loaded, "own", training, root)
    batch = source(training, hr, None if in_step else lr, {}, cuts).batch(0, range(60))
    bright_frames = set((batch["hr"].mean((2, 3, 4)) > 0.5).sum(1).tolist())
    is_default = within_shots is None
    assert bright_frames == ({0, 4} if is_default else {0, 1, 2, 3, 4})
    assert ("'a' has 1" in " ".join(notes)) == is_default


def test_the_defaults_are_a_dependency_of_trainings(root):
    path = fingerprints.PROFILES / "basicvsr.small.json"
    before = fingerprints.of(path, root)
    (root / inheritance.DEFAULTS).write_text("within_shots: false")
    assert fingerprints.of(path, root) != before


def test_metrics_and_protocols_may_be_in_capitals(root):
    test = params.load(root / "params.yaml").tests.corpora["other"]
    assert (test.protocols, test.metrics) == (["y"], ["psnr"])


@pytest.mark.slow
def test_the_schemas_accept_what_is_shipped_and_refuse_a_misspelt_key(root):
    def validator(file):
        link = (root / file).read_text().partition("\n")[0].partition("$schema=")[2]
        return jsonschema.Draft202012Validator(
            json.loads(((root / file).parent / link).read_text())
        )

    for file in "params.yaml", *params.FILES.values():
        validator(file).validate(yaml_files.read(root / file))
    for study in (checkout.SHIPPED / "studies").glob("claims_*.yaml"):
        tree = yaml_files.read(checkout.SHIPPED / "params.yaml")
        validator("params.yaml").validate(
            tree | {"claims": yaml_files.read(study).get("claims", {})}
        )
    recipes = [{"inherits": "a.b", "batch": 2}, {"inherits": "a.b", "bacth": 2}, {"batch": 2}]
    methods = validator(params.FILES["methods"])
    assert [methods.is_valid({"a": {"c": {"training": each}}}) for each in recipes] == [
        True,
        False,
        False,
    ]
