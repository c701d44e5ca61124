"""Every super-resolution architecture of spandrel, from a profile to its scores by `vsr repro`."""

import subprocess

import numpy as np
import pytest
import yaml
from safetensors.torch import load_file

from pipelines import params
from pipelines.clips.store import Store
from pipelines.evaluation import results
from pipelines.workspace import creation
from tests.support.front_door import VSR, moving, put
from tests.support.networks import spandrel_profiles

PARAMS = """
version: 3
corpora: {own: {kind: frames, source: clips, split: train, splits: {copy: test}}}
degradations: [bi_x4]
baselines: {}
tests:
  corpora:
    own: {split: test, passes: {window: 9, overlap: 0}, protocols: [y], metrics: [psnr]}
  degradations: [bi_x4]
"""


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(3600)
def test_profiles_give_scores_and_the_frames_of_the_plain_modules(tmp_path):
    pytest.importorskip("spandrel")
    methods = {
        f"their_{name.lower().replace('.', '_')}": name for name in spandrel_profiles.OPTIONS
    }
    experiment = {"profile": "small", "corpus": "own", "degradation": "bi_x4"}
    experiment |= {"prior": "none", "start": "scratch", "overlaps": ["own"]}
    experiments = {method: {"method": method, **experiment} for method in methods}
    creation.create(tmp_path, PARAMS + yaml.safe_dump({"experiments": experiments}))
    recipes = tmp_path / params.FILES["methods"]
    profiles = {key: {"small": spandrel_profiles.profile(name)} for key, name in methods.items()}
    inherited = yaml.safe_load(recipes.read_text())["basicvsr"]["small_muon"]
    recipes.write_text(yaml.safe_dump({"basicvsr": {"small_muon": inherited}, **profiles}))
    for clip in "original", "copy":
        put(tmp_path / "clips" / clip, moving(2, 96, 96))
    scores = [f"score@{method}-own-bi_x4" for method in methods]
    for words in ["repro", *scores], ["report"]:
        subprocess.run([VSR, *words], cwd=tmp_path, check=True)

    cells = results.load(tmp_path / "results")
    assert {cell.method for cell in cells if len(cell.frames())} == methods.keys()
    assert "may have been trained on these clips" in (tmp_path / "report/index.html").read_text()
    frame = Store(tmp_path / "data/lr/own/bi_x4").frame("copy", 0)
    for method, name in methods.items():
        if name != "AuraSR":  # it draws noise; tests/pipelines/training/test_foreign.py seeds that
            weights = load_file(tmp_path / f"data/trained/{method}/model.safetensors")
            ours = Store(tmp_path / f"data/restored/{method}/own/bi_x4").frame("copy", 0)
            assert np.abs(ours - spandrel_profiles.restored(name, weights, frame)).max() <= 1, name
