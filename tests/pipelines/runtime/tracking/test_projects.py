"""Projects on one MLflow store."""

import shutil

import pytest

from pipelines import params
from pipelines.runtime import tracking
from pipelines.runtime.hooks import report_state
from pipelines.runtime.tracking import projects, runs
from pipelines.runtime.tracking.connection import connect
from pipelines.support.errors import VSRError


def test_projects_keep_their_runs_and_aliases(empty, tmp_path, monkeypatch):
    monkeypatch.setenv("MLFLOW_TRACKING_URI", f"sqlite:///{shutil.copy(empty, tmp_path)}")
    monkeypatch.setattr(params, "find", lambda: tmp_path / "params.yaml")
    made = {}
    for project, model in ("one", "vsr"), ("two", "two"), ("one", "vsr"):
        (tmp_path / ".vsr-project").write_text(f"{project}\r\n", "utf-8-sig")
        run = tracking.Run.find_or_create(name="n", run_key="k", params={}, tags={}, inputs=[])
        tracking.register_model(run, "n", "absent", project, registered="vsr")
        assert tracking.set_alias("vsr", "best-main", run)
        assert list(tracking.find_runs("vsr/methods")) == [made.setdefault(model, run)]
    client = connect(tracking.uri())
    for model, run in made.items():
        assert client.get_model_version_by_alias(model, "best-main").run_id == run.id
    (tmp_path / ".vsr-project").unlink()  # as in release 0.7
    assert list(tracking.find_runs("vsr/methods")) == [made["vsr"]]
    with pytest.raises(VSRError, match="belongs to the project one: write a new name"):
        tracking.Run.find_or_create(name="n", run_key="other", params={}, tags={}, inputs=[])
    assert runs.all_exist([made["two"].id])
    client.delete_run(made["two"].id)
    assert not runs.all_exist([run.id for run in made.values()])


@pytest.mark.parametrize("release", ["today", "0.8"])
@pytest.mark.parametrize("tidying", ["delete", "rename", "delete for good"])
def test_a_project_keeps_its_names_when_another_tidies(
    release, tidying, empty, tmp_path, monkeypatch
):
    monkeypatch.setenv("MLFLOW_TRACKING_URI", f"sqlite:///{shutil.copy(empty, tmp_path)}")
    monkeypatch.setattr(params, "find", lambda: tmp_path / "params.yaml")
    client = connect(tracking.uri())
    for project, prefix in ("one", "vsr"), ("two", "two"):
        (tmp_path / ".vsr-project").write_text(project)
        if release == "0.8":
            client.create_experiment(f"{prefix}/methods", tags={"vsr.project": project})
            client.create_registered_model(prefix)
        else:
            run = tracking.Run.find_or_create(name="n", run_key="k", params={}, tags={}, inputs=[])
            tracking.register_model(run, "n", "absent", project)
    first = client.get_experiment_by_name("vsr/methods").experiment_id
    if tidying == "rename":
        client.rename_experiment(first, "archive")
    else:
        client.delete_experiment(first)
    expected = {"one": "vsr", "two": "two", "three": "three"}
    if tidying == "delete for good":
        client._tracking_client.store._hard_delete_experiment(first)  # what `mlflow gc` does
        expected = {"two": "two"}  # the first project has left
    for project, prefix in expected.items():
        (tmp_path / ".vsr-project").write_text(project)
        assert projects.scoped(client, "vsr") == prefix


def test_a_damaged_store_is_set_aside(empty, tmp_path, monkeypatch):
    monkeypatch.delenv("MLFLOW_TRACKING_URI", raising=False)
    (tmp_path / "mlflow.db").write_bytes(cut := empty.read_bytes()[:20_000])
    report_state.refresh(tmp_path)
    assert not (tmp_path / "mlflow.db").exists()
    assert next(tmp_path.glob("mlflow.db.damaged-*")).read_bytes() == cut
