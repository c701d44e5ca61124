"""A user's file in an output is told from what DVC or an earlier release has put there."""

import json
import shutil
from contextlib import chdir

import pytest
from dvc.repo import Repo

from pipelines.runtime.storage import user_files
from pipelines.support.disk import atomic
from pipelines.support.errors import VSRError

pytestmark = pytest.mark.slow

GRAPH = """stages:
  make:
    cmd: mkdir -p out/deep && cp name out/deep/$(cat name)
    deps: [name]
    outs: [out]
"""


def make(root, name):
    """Let DVC alone record the folder `out`, with one file of that name. Return dvc.lock."""
    (root / "name").write_text(name)
    with chdir(root), Repo(str(root)) as repo:
        repo.reproduce()
    return (root / "dvc.lock").read_text()


@pytest.fixture
def root(initialised, tmp_path):
    root = shutil.copytree(initialised, tmp_path / "workspace")
    (root / "dvc.yaml").write_text(GRAPH)
    return root


def as_pulled(root):
    pass


def on_another_branch(root):
    lock = make(root, "other")
    make(root, "first")
    (root / "dvc.lock").write_text(lock)


def on_a_branch_without_the_stage(root):
    (root / "dvc.lock").unlink()


def without_the_cache(root):
    shutil.rmtree(root / ".dvc/cache")


def damaged(root):
    (root / "out/deep/first").unlink()
    (root / "out/deep/first").write_text("")


def ended_but_not_recorded(root):
    md5 = (root / "dvc.lock").read_text().split("path: out")[1].split("md5: ")[1].split()[0]
    (root / ".vsr/work/0").mkdir(parents=True)
    (root / ".vsr/work/0/ended.json").write_text(json.dumps({"outs": {"out": md5}}))
    on_a_branch_without_the_stage(root)
    without_the_cache(root)


def killed_after_publishing(root):
    user_files.check(root, [root / "out"])
    with atomic.atomic_folder(root / "out") as building:
        (building / "new").write_text("never hashed")


@pytest.mark.parametrize(
    "situation",
    [
        as_pulled,
        on_another_branch,
        on_a_branch_without_the_stage,
        without_the_cache,
        damaged,
        ended_but_not_recorded,
        killed_after_publishing,
    ],
)
def test_only_a_file_of_the_user_is_refused(root, situation):
    make(root, "first")
    situation(root)
    (root / "out/notes.md").write_text("mine")
    with pytest.raises(VSRError, match="out/notes.md would be lost"):
        user_files.check(root, [root / "out"])
    (root / "out/notes.md").rename(root / "out/.DS_Store")
    user_files.check(root, [root / "out"])


def test_a_copy_of_our_file_is_the_users(root):
    make(root, "first")
    shutil.copy(root / "out/deep/first", root / "out/backup")
    with pytest.raises(VSRError, match="out/backup would be lost"):
        user_files.check(root, [root / "out"])


@pytest.mark.parametrize("is_new", [False, True])
def test_a_file_that_arrives_during_the_work_stays(root, is_new):
    if not is_new:
        user_files.check(root, [root / "out"])
    with (
        pytest.raises(VSRError, match="out/notes.md would be lost"),
        atomic.atomic_folder(root / "out", is_new=is_new),
    ):
        (root / "out").mkdir()
        (root / "out/notes.md").write_text("mine")
    assert (root / "out/notes.md").read_text() == "mine"


def test_a_report_of_an_earlier_release_is_ours_except_for_other_names(root):
    for name in "index.html", "dvc/metrics/bicubic.json", "latex/main.tex", "notes.md":
        (root / "report" / name).parent.mkdir(parents=True, exist_ok=True)
        (root / "report" / name).write_text(name)
    with pytest.raises(VSRError, match=r"^\S*report/notes.md would be lost"):
        user_files.check(root, [root / "report"])
