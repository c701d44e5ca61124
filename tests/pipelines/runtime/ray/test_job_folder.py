"""A job that Ray unpacks into a new folder goes on with the training of the one before."""

from __future__ import annotations

import shutil
import sqlite3
from contextlib import closing

import pytest

from pipelines.cli import repro as cli
from pipelines.runtime.scheduler import repro as scheduler
from pipelines.support.errors import VSRError
from pipelines.training import state
from tests.support import choices
from tests.support.project import TRAIN, smallest, wait_for, workspace


@pytest.mark.slow
@pytest.mark.long
def test_a_stopped_job_resumes_in_another_folder(tmp_path):
    """Ray ends a job by SIGTERM. The lab has the same test with Ray's own commands."""
    project = workspace(tmp_path / "study", {})
    study = project.root
    tree = choices.shipped(study)
    smallest(tree)
    tree["methods"]["basicvsr"]["small"]["training"] |= {"iterations": 120, "validate_every": 10}
    choices.put(study, tree)
    project.run("dvc", "remote", "add", "--default", "store", str(tmp_path / "remote"))
    project.environment |= {"VSR_JOBS": str(tmp_path / "jobs"), "VSR_IN_PROCESS": "1"}
    command = "vsr", "repro", "--pull", "--push", TRAIN

    def unpack(name):
        project.root = tmp_path / "working_dir_files" / name
        shutil.copytree(study, project.root, ignore=shutil.ignore_patterns(".git"))

    unpack("first")
    job = project.start(*command)
    wait_for(lambda: any(project.root.glob(".vsr/work/*/last.pt")), job)
    job.terminate()
    said = job.communicate()[0]
    (checkpoint,) = project.root.glob(".vsr/work/*/last.pt")
    step = state.load(checkpoint)["step"]
    assert 0 < step < 120 and f"the runs go to {tmp_path}/jobs/mlflow.db" in said
    shutil.rmtree(project.root)

    unpack("second")
    said = project.run(*command)
    assert f"resuming at step {step}/120" in said and f"[{TRAIN}] uploaded" in said
    assert not any((tmp_path / "jobs/checkpoints").iterdir())
    with closing(sqlite3.connect(tmp_path / "jobs/mlflow.db")) as database:
        assert database.execute("SELECT status FROM runs").fetchall() == [("FINISHED",)]


@pytest.mark.slow
def test_a_job_uploads_its_results_unasked_and_is_refused_without_a_remote(tmp_path, monkeypatch):
    (tmp_path / "working_dir_files").mkdir()
    project = workspace(tmp_path / "working_dir_files" / "job", {})
    monkeypatch.chdir(project.root)
    pushes = []
    monkeypatch.setattr(scheduler, "repro", lambda *_, push, **__: pushes.append(push) or True)
    with pytest.raises(VSRError, match="run `dvc remote add --default NAME URL`"):
        cli.repro(["code"])
    cli.repro(["code"], dry=True)
    project.run("dvc", "remote", "add", "--default", "store", str(tmp_path / "remote"))
    cli.repro(["code"])
    assert pushes == [False, True]
