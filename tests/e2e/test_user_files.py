"""No command and no kind of stage deletes a user's file, or a state that a training can use."""

import re
import sys
from pathlib import Path

import pytest
from dvc.repo import Repo

from pipelines.graph.registry import kind_of
from pipelines.support.errors import VSRError
from pipelines.workspace import creation
from tests.e2e.test_continued_training import NETWORK, PARAMS, add_clip, set_recipe
from tests.support.project import IDENTITY, ROOT, workspace

pytestmark = pytest.mark.slow

SUITE = """suites:
  main: {title: Main, methods: [net], corpora: [own], degradations: [bi_x4], metrics: [psnr]}
"""
MAKE_CLEAN = (sys.executable, "-m", "pipelines.runtime.cleanup")


def put(files):
    for file in files:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f'"written by hand: {file.name}"')
    return list(files)


def lost(files):
    return [file for file in files if not file.is_file() or "by hand" not in file.read_text()]


def test_every_kind_of_stage_stops_at_a_users_file(tmp_path):
    """The folders come from DVC's graph of the shipped params, before any stage has run."""
    root = tmp_path / "study"
    project = workspace(root, {"params.yaml": (ROOT / "params.yaml").read_text()})
    project.run("dvc", "stage", "list", "--name-only")  # writes cells.json
    folders = {}
    with Repo(str(root)) as repo:
        one_of_each = {kind_of(stage.name).name: stage for stage in repo.index.stages}
        for stage in one_of_each.values():
            if outs := [Path(out.fs_path) for out in stage.outs if not out.persist]:
                folders[stage.name] = outs[-1]
    assert {"ingest", "degrade", "train", "restore", "score"} < one_of_each.keys()
    files = put([folder / "mine/0.png" for folder in folders.values()])

    said = project.run(
        "dvc", "repro", "--force", "--single-item", "--keep-going", *folders, status=255
    )
    for file in files:
        assert f"{file.relative_to(root)} would be lost" in said
    assert "would be lost" in project.run("vsr", "repro", status=1)
    assert not lost(files)


@pytest.mark.parametrize(
    "name", ["data/code/parallax.json", "data/sources/own.json", "report/a.md"]
)
def test_no_workspace_is_made_where_stages_would_update_a_users_file(tmp_path, name):
    files = put([tmp_path / name])
    with pytest.raises(VSRError, match="which a workspace would overwrite"):
        creation.create(tmp_path, PARAMS)
    assert not lost(files)


@pytest.fixture
def project(tmp_path):
    root = tmp_path / "study"
    project = workspace(root, {"params.yaml": PARAMS + SUITE, "networks/tiny.py": NETWORK})
    steps = str(tmp_path / "steps")
    project.environment |= {"VSR_IN_PROCESS": "1", "VSR_TRAIN_CPUS": "1", "STEPS": steps}
    for name in "abc":
        add_clip(root, name)
    set_recipe(root, iterations=20)
    return project


def test_every_command_keeps_a_users_files(project):
    root = project.root
    project.run("vsr", "repro")
    files = put([root / "figures/main.pdf"])
    assert "main.pdf would be lost" in project.run("vsr", "report", "--figure", "main", status=1)
    ours = [root / ".vsr", root / ".vsr/work", root / ".vsr/states"]
    for top in "data", "results", "report":
        ours += [root / top, *(path for path in (root / top).rglob("*") if path.is_dir())]
    files += put([folder / "mine/notes.json" for folder in ours])

    for command, status in (
        (("vsr", "repro"), 1),
        (("vsr", "report"), 1),
        (("dvc", "repro"), 255),
        (("dvc", "repro", "--single-item", "report"), 255),
        (("dvc", "exp", "run"), 1),
        (MAKE_CLEAN, 1),
    ):
        assert "would be lost" in project.run(*command, status=status)
        assert not lost(files), command
    project.run("vsr", "clean")
    assert not lost(files)

    # The files between the outputs are in nobody's way.
    outputs = [root / path for outs in project.locked().values() for path in outs]
    for file in [file for file in files if any(map(file.is_relative_to, outputs))]:
        files.remove(file)
        file.unlink()
    project.run(*MAKE_CLEAN)
    assert not lost(files) and not (root / "data/trained/net").exists()
    assert any((root / ".vsr/states").glob("*/*.pt"))


@pytest.mark.long
def test_a_figure_and_a_report_are_replaced_until_the_user_edits_them(project):
    root = project.root
    project.run("vsr", "repro")
    for frame in "0", "1":
        project.run("vsr", "report", "--figure", "main", "--frame", frame)
        project.run("vsr", "report")
    for record in (root / ".vsr/written").iterdir():  # as in a clone
        record.unlink()
    project.run("vsr", "report", "--figure", "main", "--frame", "0")
    project.run("dvc", "repro", "--force", "--single-item", "report")
    with (root / "figures/main.pdf").open("ab") as file:
        file.write(b"% annotated")
    assert "main.pdf would be lost" in project.run("vsr", "report", "--figure", "main", status=1)


@pytest.mark.long
def test_a_state_outlasts_a_short_try_and_a_cleaning_on_another_branch(project):
    root = project.root

    def commit():
        project.run("git", "add", "--all")
        project.run("git", *IDENTITY, "commit", "--message", "edit")

    for iterations in 20, 5:
        set_recipe(root, iterations=iterations)
        project.run("vsr", "repro", "train@net")
    assert "Nothing to remove" in project.run("vsr", "clean")
    set_recipe(root, iterations=100)
    project.run("vsr", "repro", "train@net", status=1, KILL_AT="70")
    commit()

    project.run("git", "checkout", "-b", "idea")
    set_recipe(root, iterations=100, rate=0.02)
    commit()
    assert "Nothing to remove" in project.run("vsr", "clean")
    project.run("git", "checkout", "-")
    said = project.run("vsr", "repro", "train@net")
    assert int(re.search(r"resuming at step (\d+)/100", said)[1]) >= 40
    assert len((root.parent / "steps").read_text()) < 125

    project.run("git", "checkout", "--force", "-B", "idea", "idea")
    project.run("git", "branch", "--delete", "--force", "@{-1}")
    assert "Removed 3 folders" in project.run("vsr", "clean")
