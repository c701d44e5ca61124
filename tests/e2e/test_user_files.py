"""No command and no kind of stage deletes a user's file, or a state that a training can use."""

import hashlib
import re
import sys
from pathlib import Path

import pytest
import typer
from dvc.repo import Repo

from pipelines import cli, weights
from pipelines.graph.registry import all_kinds, kind_of
from pipelines.runtime.storage import user_files
from pipelines.support.disk import downloads
from pipelines.support.errors import VSRError
from pipelines.workspace import creation
from tests.e2e.test_continued_training import NETWORK, PARAMS, add_clip, set_recipe
from tests.pipelines.clips.datasets.test_fetch import WHOLE, server  # noqa: F401
from tests.pipelines.tools.basicsr import miniature
from tests.support import choices
from tests.support.front_door import error, film, moving, stored
from tests.support.project import IDENTITY, workspace
from tests.support.tiny_workspace import add_files_of_every_kind, with_every_kind

pytestmark = pytest.mark.slow

SUITE = """suites:
  main: {title: Main, methods: [net], corpora: [own], degradations: [bi_x4], metrics: [psnr]}
"""
MAKE_CLEAN = (sys.executable, "-m", "pipelines.runtime.cleanup")

UPDATE_ONE_FILE = {"source", "split"}
"""The kinds of stage whose output is a single file, in a folder that they do not replace."""

WITH_A_DESTINATION = {
    "restore": ["clip.mp4 mine --method bicubic", "clip.mp4 mine.mp4 --method bicubic",
                "clip.mp4 new.mp4 --method bicubic --report mine.json"],
    "degrade": ["clip.mp4 mine --recipe bi_x4", "clip.mp4 mine.mp4 --recipe bi_x4",
                "clip.mp4 mine.png --recipe bi_x4 --preview", "clip.mp4 only --recipe bi_x4"],
    "tune": ["clip.mp4 mine"],
    "preview": ["clip.mp4 mine"],
    "diagnose": ["clip.mp4 --picture mine.png"],
    "pick": ["clip.mp4 --picture mine.png"],
    "export": ["store mine", "store mine --video", "store mine --npy"],
    "export-network": ["bicubic mine.onnx", "lite_clean mine.pth"],
}  # fmt: skip
"""The arguments with which each command is sent to a place that has a user's file."""

IN_A_WORKSPACE = {
    "repro": ("", 1),
    "report": ("", 1),
    "debug": ("train@net", 1),
    "init": (".", 1),
    "doctor": ("--verify", 0),
    "migrate": ("", 1),
    "sources": ("", 0),
    "clean": ("", 0),
}
"""The arguments and the status of each command in a workspace with a user's file in each folder."""

EDIT_THE_PARAMS = {"add": "starter", "import": "../fork/options/train_Tiny.yml"}
DOWNLOAD = ("fetch", "weights")

FETCH_OF_SUBMIT = """
import sys
from pipelines import cli, params
from pipelines.runtime import submission, submit

nothing = submission.Submission(params.ROOT, "0" * 40, b"", (), (), "", (), None, {})
submission.submission = lambda *_: nothing
submit.connect = lambda address: None
submit.attach_or_start = lambda *_: ("job", False)
submit.follow = lambda *_: ("SUCCEEDED", params.ROOT / "dvc.lock")
sys.argv[1:] = ["submit"]
cli.main()
"""
"""`vsr submit` with a job that has just succeeded, so that it fetches the results."""

WRITE_NO_FILE = {
    "score": "prints the scores",
    "card": "prints the size and cost of a network",
    "compare": "prints the differences",
    "jobs": "prints the jobs of a cluster",
    "ui": "starts MLflow's server, which only adds to its own database",
}


def put(files):
    for file in files:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f'"written by hand: {file.name}"')
    return list(files)


def lost(files):
    return [file for file in files if not file.is_file() or "by hand" not in file.read_text()]


def test_every_command_is_tried_here_or_writes_no_file():
    tried = [*WITH_A_DESTINATION, *IN_A_WORKSPACE, *EDIT_THE_PARAMS, *DOWNLOAD]
    tried += ["submit", "viewers"]  # see `test_every_command_keeps_a_users_files`
    commands = typer.main.get_command(cli.application()).commands
    assert sorted([*tried, *WRITE_NO_FILE]) == sorted(commands)


def test_every_kind_of_stage_keeps_a_users_file(tmp_path):
    """The folders come from DVC's graph, before any stage has run."""
    root = tmp_path / "study"
    project = workspace(root, {})
    choices.put(root, choices.shipped())
    project.change(with_every_kind)
    add_files_of_every_kind(root)
    project.run("vsr", "repro", "--dry", "prior@grey-parallax-bi_x4")  # no other stage needs it
    replaced, updated = {}, {}
    with Repo(str(root)) as repo:
        of_kind = {kind_of(stage.name).name: stage for stage in repo.index.stages if stage.outs}
        for kind, stage in of_kind.items():
            outputs = [Path(out.fs_path) for out in stage.outs]
            if kind in UPDATE_ONE_FILE:
                updated[stage.name] = put([file.with_name("mine.json") for file in outputs])
            else:
                assert kind == "code" or user_files.replaced_outputs(stage) == outputs
                replaced[stage.name] = put([folder / "mine/0.json" for folder in outputs])
    assert of_kind.keys() == {name for name, kind in all_kinds().items() if kind.outputs}

    force = "dvc", "repro", "--force", "--single-item"
    said = project.run(*force, "--keep-going", *replaced, status=255)
    for first, *_ in replaced.values():
        assert f"{first.relative_to(root)} would be lost" in said
    assert "would be lost" in project.run("vsr", "repro", status=1)
    project.run(*force, *updated)
    for files in *replaced.values(), *updated.values():
        assert not lost(files)


@pytest.mark.parametrize("command", WITH_A_DESTINATION)
def test_no_command_writes_over_a_users_destination(vsr, tmp_path, monkeypatch, command):
    monkeypatch.chdir(tmp_path)
    film(tmp_path / "clip.mp4")
    stored(tmp_path / "store", {"a": moving()})
    names = [
        "mine/a/000.png",
        "mine/clip.mp4",
        "mine/index.html",
        "mine/best.safetensors",
        "only.json",
    ]
    names += [f"mine.{suffix}" for suffix in ("mp4", "json", "png", "onnx", "pth")]
    files = put([tmp_path / name for name in names])
    for arguments in WITH_A_DESTINATION[command]:
        assert re.search(
            r"(mine|only)\S* (already )?exists", error(vsr(command, *arguments.split()))
        )
        assert not lost(files), arguments


def test_a_resumed_tuning_stops_at_a_users_file_before_it_trains(vsr, tmp_path, monkeypatch):
    from pipelines.tools.tuning import tune

    def interrupt(*_):
        raise VSRError("interrupted")

    root = tmp_path / "tuned"
    command = "tune", film(tmp_path / "clip.mp4", size="96x64"), root, "--weights", "lite_clean"
    monkeypatch.setattr(tune, "_repro", interrupt)
    assert "interrupted" in error(vsr(*command))
    files = put([root / "preview/notes.md"])
    assert "notes.md would be lost" in error(vsr(*command))
    assert not lost(files)


@pytest.mark.parametrize("command", DOWNLOAD)
def test_no_download_replaces_a_users_file(vsr, server, monkeypatch, command):  # noqa: F811
    server.publish("vid4", WHOLE)
    server.files["toy.pth"] = WHOLE
    toy = weights.Weights(f"{server.url}/", {"toy.pth": hashlib.sha256(WHOLE).hexdigest()}, "MIT")
    monkeypatch.setitem(weights.REGISTRY, "toy", toy)
    files = put([server.home / "Vid4/GT/city/00000000.png", downloads.cache() / "toy.pth"])
    done = vsr(command, *(["vid4"] if command == "fetch" else ["toy", "--download"]))
    assert done.code == 1 and str(server.home.parent) in done.err and not lost(files)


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


def with_bicubic(params):
    """Viewers need two methods to compare."""
    params["methods"]["bicubic"] = {"published": {}}
    params["baselines"] = {
        "bicubic": {"method": "bicubic", "profile": "published", "prior": "none"}
    }
    params["suites"]["main"]["methods"].append("bicubic")
    params["version"] = 3


def test_every_command_keeps_a_users_files(project):
    root = project.root
    project.change(with_bicubic)
    project.run("vsr", "repro")
    project.run("vsr", "viewers", "main")
    outputs = [root / path for outs in project.locked().values() for path in outs]
    files = put([root / "figures/main.pdf", root / "viewers/main/notes.md"])
    assert "notes.md would be lost" in project.run("vsr", "viewers", "main", status=1)
    assert "main.pdf would be lost" in project.run("vsr", "report", "--figure", "main", status=1)
    ours = [root / name for name in ("votes/keys", "recipes", "networks", "splits")]
    ours += [root / ".vsr", root / ".vsr/work", root / ".vsr/states"]
    for top in "data", "results", "report":
        ours += [root / top, *(path for path in (root / top).rglob("*") if path.is_dir())]
    files += put([folder / "mine/notes.json" for folder in ours])

    for command, (arguments, status) in IN_A_WORKSPACE.items():
        said = project.run("vsr", command, *arguments.split(), status=status)
        assert not status or "would be lost" in said or command == "init", said
        assert not lost(files), command
    for command, status in (
        (("dvc", "repro"), 255),
        (("dvc", "repro", "--single-item", "report"), 255),
        (("dvc", "exp", "run"), 1),
        ((sys.executable, "-c", FETCH_OF_SUBMIT), 1),
        (MAKE_CLEAN, 1),
    ):
        assert "would be lost" in project.run(*command, status=status)
        assert not lost(files), command

    # The files between the outputs are in nobody's way.
    for file in [file for file in files if any(map(file.is_relative_to, outputs))]:
        files.remove(file)
        file.unlink()
    project.run("vsr", "migrate")  # goes on where it was stopped
    project.run(*MAKE_CLEAN)
    assert not lost(files) and not (root / "data/trained/net").exists()
    assert any((root / ".vsr/states").glob("*/*.pt"))

    miniature.write_fork(root.parent / "fork")
    for command, argument in EDIT_THE_PARAMS.items():
        project.run("vsr", command, argument)
        assert not lost(files), command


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
