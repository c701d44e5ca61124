"""`vsr migrate` outdates exactly the trainings that have seen a copy of a test clip."""

import shutil

import pytest
import yaml

from pipelines import params
from pipelines.clips.store import Store
from pipelines.graph.stage_name import StageName
from pipelines.runtime.dvc import lockfile
from pipelines.runtime.reuse import workspace
from pipelines.tools.migration import corrections
from pipelines.tools.migration.stored import Stored
from tests.pipelines.tools.migration.workspaces import changed, edit, migrate, unpack
from tests.support import moving

pytestmark = pytest.mark.slow

TRAININGS = {"train@net", "train@stepped", "train@guided"}


def with_second_test_corpus(folder, copied):
    """A released workspace that is also tested on a copy of its clip `copied`."""
    root = unpack("948ef3a", folder)
    tree = yaml.safe_load((root / "params.yaml").read_text())
    tree["corpora"]["other"] = {"kind": "frames", "source": "clips", "split": "test"}
    tree["tests"]["corpora"]["other"] = dict(tree["tests"]["corpora"]["own"])
    (root / "params.yaml").write_text(yaml.safe_dump(tree, sort_keys=False))
    frames = [{"rgb": frame} for frame in Store(root / "data/hr/own").frames(copied)]
    moving.store(folder / "other", {"copy": ("test", frames)})
    shutil.move(folder / "other", root / "data/hr/other")
    return root


def is_outdated(root):
    return bool(workspace.today(root, workspace.FinishedWork(root)).reason("train@net"))


def test_a_training_on_a_copy_is_wrong(tmp_path):
    root = with_second_test_corpus(tmp_path, "a")
    loaded = params.load(root / "params.yaml")
    for name in TRAININGS:
        assert corrections.is_wrong(Stored(root, loaded, StageName(name), {}), "0.10")


def test_a_training_on_no_copy_is_kept_even_if_its_profile_gains_as_published(tmp_path):
    root = with_second_test_corpus(tmp_path, "d")
    edit(root / "recipes/methods.yaml", "least: {options", "least: {as_published: true, options")
    migrate(root)
    assert not changed(root) & TRAININGS and not is_outdated(root)
    assert "data/hr/other/manifest.parquet" in str(lockfile.read(root)["train@net"])


def test_a_training_that_cannot_be_searched_keeps_its_weights_until_it_is(tmp_path):
    root = with_second_test_corpus(tmp_path, "a")
    shutil.move(root / "data/hr/other", tmp_path / "elsewhere")
    migrate(root)
    assert changed(root) >= TRAININGS and not is_outdated(root)
    shutil.move(tmp_path / "elsewhere", root / "data/hr/other")
    assert is_outdated(root)
