"""`vsr migrate` outdates exactly the trainings that have seen a copy of a test clip."""

import shutil

import pytest
import yaml

from pipelines.clips.store import Store
from pipelines.runtime.dvc import lockfile
from pipelines.runtime.reuse import workspace
from tests.pipelines.tools.migration.test_migrate import (  # noqa: F401
    _environment,
    changed,
    migrate,
    unpack,
)
from tests.support import moving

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


@pytest.mark.long
@pytest.mark.parametrize(("copied", "has_leaked"), [("a", True), ("d", False)])
def test_only_a_training_on_a_copy_is_outdated(copied, has_leaked, tmp_path, empty):
    shutil.copy(empty, tmp_path)
    root = with_second_test_corpus(tmp_path, copied)
    migrate(root)
    assert changed(root) & TRAININGS == (TRAININGS if has_leaked else set())
    assert is_outdated(root) == has_leaked
    assert "data/hr/other/manifest.parquet" in str(lockfile.read(root)["train@net"])


@pytest.mark.long
def test_a_training_that_cannot_be_searched_keeps_its_weights_until_it_is(tmp_path, empty):
    shutil.copy(empty, tmp_path)
    root = with_second_test_corpus(tmp_path, "a")
    shutil.move(root / "data/hr/other", tmp_path / "elsewhere")
    migrate(root)
    assert changed(root) >= TRAININGS and not is_outdated(root)
    shutil.move(tmp_path / "elsewhere", root / "data/hr/other")
    assert is_outdated(root)
