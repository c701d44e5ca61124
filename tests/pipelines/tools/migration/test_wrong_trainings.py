"""`vsr migrate` outdates the trainings that release 0.10 got wrong, and no others."""

from __future__ import annotations

import shutil

import numpy as np
import pytest
from skimage import data

from pipelines import params
from pipelines.graph.stage_name import StageName
from pipelines.runtime.dvc import lockfile
from pipelines.tools.migration import corrections
from pipelines.tools.migration.stored import Stored
from tests.pipelines.tools.migration.workspaces import edit, unpack
from tests.support import moving

pytestmark = pytest.mark.slow

METHODS = "recipes/methods.yaml"
BASE = "    training: {iterations: 2, batch: 2, crop: 8,"
STREAK = "{op: anisotropic, sigma_x: 4, sigma_y: 1, theta: 0, size: 21, scale: 4}"


@pytest.fixture
def root(tmp_path, monkeypatch):
    monkeypatch.chdir(root := unpack("948ef3a", tmp_path))
    monkeypatch.setenv("VSR_NETWORKS", str(root / "networks"))  # as the command does
    return root


def wrong(root):
    loaded = params.load(root / "params.yaml")
    return {
        name
        for name in loaded.experiments
        if corrections.is_wrong(Stored(root, loaded, StageName(f"train@{name}"), {}), "0.10")
    }


def test_an_average_that_kept_its_initial_weights(root):
    assert not wrong(root)
    edit(root / METHODS, "initial: default, ema: null,", "initial: default, ema: 0.99,")
    assert wrong(root) == {"net", "stepped", "guided"}  # the fourth has 20,000 steps
    edit(root / METHODS, "takes: image}\n", "takes: image}\n    as_published: true\n")
    assert wrong(root) == {"stepped", "guided"}


def test_flips_that_turned_a_blur(root):
    with (root / "recipes/degradations.yaml").open("a") as file:
        file.write(f"streak: [{STREAK}]\n")
    edit(root / "params.yaml", "\ndegradations: [bi_x4,", "\ndegradations: [streak, bi_x4,")
    edit(
        root / "params.yaml",
        "base, corpus: own, degradation: bi_x4",
        "base, corpus: own, degradation: streak",
    )
    assert wrong(root) == {"net"}
    edit(root / METHODS, BASE, f"{BASE} flips: [horizontal],")
    assert not wrong(root)


def test_samples_that_spanned_cuts(root, tmp_path):
    shots = data.chelsea() // 4, data.coffee() // 4 + 190
    frames = [np.array(shot[60:124, t : t + 64]) for shot in shots for t in range(7)]
    moving.store(tmp_path / "cut", {"a": ("train", [{"rgb": frame} for frame in frames])})
    shutil.rmtree(root / "data/hr/own")
    (tmp_path / "cut").rename(root / "data/hr/own")
    assert not wrong(root)
    (root / "recipes/defaults.yaml").unlink()  # as in a clone
    assert wrong(root) == {"guided"}  # the samples of the others have one frame


def test_a_network_that_needed_an_attribute(root):
    file = root / "networks/tiny.py"
    edit(file, "padding=1)", "padding=1)\n        self.gain = 1")
    edit(
        file,
        "        return large",
        "        if self.training:\n            self.gain = 2\n        return large",
    )
    assert not wrong(root)  # it is set, but not used
    shutil.copytree(root, other := root.with_name("other"))
    edit(other / "networks/tiny.py", "0.01 *", "self.gain *")
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(other)
        patch.setenv("VSR_NETWORKS", str(other / "networks"))
        assert wrong(other) == {"net", "stepped"}


@pytest.mark.parametrize(
    ("line", "has_leaked"),
    [
        ("image = self.last = image + getattr(self, 'last', image).mean()", True),
        ("self.last = image", False),
    ],
)
def test_a_network_is_tested_again_only_if_its_state_leaked_between_clips(root, line, has_leaked):
    forward = "def forward(self, image):\n"
    edit(root / "networks/tiny.py", forward, f"{forward}        {line}\n")
    loaded, entries = params.load(root / "params.yaml"), lockfile.read(root)
    for name, is_wrong in ("restore@net-own-bi_x4", has_leaked), ("train@net", False):
        stored = Stored(root, loaded, StageName(name), entries[name])
        assert corrections.is_wrong(stored, None) == is_wrong
