"""MLflow runs: found by their key, with nothing logged twice; and errors of the server or database."""

from __future__ import annotations

import math
import os
import pickle
import shutil
import socket
import sqlite3
import subprocess
import threading
from collections.abc import Iterator
from contextlib import closing
from http.server import BaseHTTPRequestHandler, HTTPServer
from multiprocessing import Queue
from pathlib import Path

import mlflow
import numpy as np
import pytest
import sqlalchemy
from mlflow import MlflowClient

import vsr
from pipelines.runtime import tracking
from pipelines.runtime.tracking import Run, models, views
from pipelines.runtime.tracking.lookup import all_pages
from pipelines.runtime.tracking.runs import all_exist
from pipelines.support.errors import VSRError
from pipelines.training import saved_network
from tests.support.processes import context
from tests.support.project import workspace
from tests.support.servers import free_port, mlflow_server, stop

DIGEST = "d41d8cd98f00b204e9800998ecf8427e.dir"


@pytest.fixture
def store(empty: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    shutil.copyfile(empty, tmp_path / "mlflow.db")
    where = f"sqlite:///{tmp_path / 'mlflow.db'}"
    monkeypatch.setenv("MLFLOW_TRACKING_URI", where)
    return where


def start(run_key: str = "abc123", **changes: object) -> Run:
    arguments = {
        "name": "basicvsr_bi",
        "run_key": run_key,
        "params": {"rate": 2e-3, "crop": 32},
        "tags": {"method": "basicvsr"},
    }
    return Run.find_or_create(
        **{**arguments, "inputs": [("data/lr/a/bi_x4", DIGEST, "training")], **changes}
    )  # type: ignore[arg-type]


def runs(store: str) -> list:
    client = MlflowClient(store)
    return client.search_runs(
        [experiment.experiment_id for experiment in client.search_experiments()]
    )


@pytest.mark.slow
def test_a_run_has_its_provenance(
    store: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    repository = tmp_path / "clone"
    repository.mkdir()
    for name in ("params.yaml", "dvc.yaml"):
        (repository / name).write_text("{}\n")
    git = ["git", "-C", str(repository), "-c", "user.name=a", "-c", "user.email=a@b.c"]
    for command in (["init", "-q"], ["add", "."], ["commit", "-qm", "first"]):
        subprocess.run([*git, *command], check=True)
    head = subprocess.run(
        [*git, "rev-parse", "HEAD"], check=True, capture_output=True, text=True
    ).stdout.strip()
    monkeypatch.chdir(repository)
    monkeypatch.setenv("DVC_STAGE", "train@basicvsr_bi")
    run = MlflowClient(store).get_run(start().id)
    assert run.info.run_name == "basicvsr_bi"
    assert run.data.params == {"rate": "0.002", "crop": "32"}
    assert run.data.tags["mlflow.source.git.commit"] == head
    assert run.data.tags["git.dirty"] == "false"
    assert run.data.tags["dvc.stage"] == "train@basicvsr_bi"
    assert run.data.tags["version.mlflow"].startswith("3.")
    (given,) = run.inputs.dataset_inputs
    assert (given.dataset.name, given.dataset.digest) == ("data/lr/a/bi_x4", DIGEST)
    assert {tag.key: tag.value for tag in given.tags} == {"mlflow.data.context": "training"}
    (repository / "params.yaml").write_text("a: 1\n")
    assert MlflowClient(store).get_run(start().id).data.tags["git.dirty"] == "true"


def test_the_default_store_is_beside_params(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("params.yaml", "dvc.yaml"):
        (tmp_path / name).touch()
    (tmp_path / "deep").mkdir()
    monkeypatch.chdir(tmp_path / "deep")
    monkeypatch.delenv("MLFLOW_TRACKING_URI", raising=False)
    assert tracking.uri() == f"sqlite:///{tmp_path}/mlflow.db"
    monkeypatch.setenv("MLFLOW_TRACKING_URI", "sqlite:///here.db")
    assert tracking.uri() == f"sqlite:///{tmp_path}/deep/here.db"


def test_the_same_key_is_the_same_run(store: str) -> None:
    first = start()
    first.metrics(100, {"psnr": 30.0})
    first.finish("FAILED")
    # Resumed with other params: they must neither raise nor replace the first ones.
    again = start(params={"rate": 1.0, "crop": 32, "late": 1})
    assert again.id == first.id
    assert len(runs(store)) == 1
    run = MlflowClient(store).get_run(first.id)
    assert run.info.status == "RUNNING"
    assert run.data.params == {"rate": "0.002", "crop": "32", "late": "1"}
    assert len(run.inputs.dataset_inputs) == 1
    again.finish("FINISHED")
    run = MlflowClient(store).get_run(first.id)
    assert run.info.status == "FINISHED"
    assert start("other").id != first.id
    assert len(runs(store)) == 2


def test_a_run_left_by_a_killed_process_is_completed(store: str) -> None:
    client = MlflowClient(store)
    experiment = client.create_experiment("vsr/methods")
    bare = client.create_run(experiment, tags={tracking.RUN_KEY: "abc123"})
    assert start().id == bare.info.run_id
    assert client.get_run(bare.info.run_id).data.params == {"rate": "0.002", "crop": "32"}


def test_metrics_keep_nan_and_cap_infinite_psnr(store: str) -> None:
    run = pickle.loads(pickle.dumps(start()))
    run.metrics(7, {"psnr_y": math.inf, "ssim": math.nan, "loss": math.inf, "a@b×c": 1.5})
    run.metrics(8, {f"m{index}": float(index) for index in range(1200)})
    client = MlflowClient(store)
    values = client.get_run(run.id).data.metrics
    assert values["psnr_y"] == 100.0
    assert math.isnan(values["ssim"]) and math.isnan(values["loss"])
    assert values["a_b_c"] == 1.5
    assert values["m1199"] == 1199.0
    assert [point.step for point in client.get_metric_history(run.id, "psnr_y")] == [7]


def test_repeated_work_is_logged_once(store: str) -> None:
    def work(first: int, last: int) -> None:
        run = start()
        for step in range(first, last):
            run.metrics(step, {"loss": 1.0 / (step + 1)})
        run.metrics(last - 1, {"psnr": 30.0})
        run.images(last - 1, {"clip": np.full((8, 8, 3), last, np.uint8)})

    work(0, 5)
    work(3, 8)  # a resumed training repeats some steps
    work(0, 8)
    client = MlflowClient(store)
    (run,) = runs(store)
    assert [point.step for point in client.get_metric_history(run.info.run_id, "loss")] == list(
        range(8)
    )
    assert [point.step for point in client.get_metric_history(run.info.run_id, "psnr")] == [4, 7]
    files = [
        file.path
        for file in client.list_artifacts(run.info.run_id, "images")
        if file.path.endswith(".png")
    ]
    assert sorted(file.split("+")[2] for file in files) == ["4", "7"]


def test_an_alias_marks_the_newest_version_of_a_training(store: str) -> None:
    trainings = {name: start(f"key of {name}", name=name) for name in "abc"}
    for name, sha256 in [("a", "1" * 64), ("b", "2" * 64), ("a", "3" * 64)]:
        for _ in range(2):
            path = f"data/trained/{name}/model.safetensors"
            tracking.register_model(trainings[name], name, path, sha256, registered="vsr")
    client = MlflowClient(store)
    assert len(client.search_model_versions("name = 'vsr'")) == 3
    for name, version in (("a", "3"), ("b", "2"), ("a", "3")):
        assert tracking.set_alias("vsr", "best-suite", trainings[name])
        best = client.get_model_version_by_alias("vsr", "best-suite")
        assert (str(best.version), best.tags["vsr.model.name"]) == (version, name)
    assert not tracking.set_alias("vsr", "best-suite", trainings["c"])
    assert str(client.get_model_version_by_alias("vsr", "best-suite").version) == "3"
    # By reference: DVC has the file.
    assert (
        best.source.startswith("models:/")
        and best.tags["vsr.model.path"] == "data/trained/a/model.safetensors"
    )


def test_a_model_loads_with_its_params_and_scores(
    store: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("params.yaml", "dvc.yaml"):
        (tmp_path / name).touch()
    monkeypatch.chdir(tmp_path)  # a workspace that is entered after the import, as in a notebook
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    run, client, file = start(), MlflowClient(store), "m/model.safetensors"
    record = saved_network.write(tmp_path / "m", vsr.create("bicubic", scale=3), {})
    with monkeypatch.context() as patched:
        patched.setattr(models, "MAX_BYTES", 1)
        tracking.register_model(run, "m", file, record["sha256"], registered="vsr")
    assert vsr.load("models:/vsr/1").checkpoint == tmp_path / file
    (output,) = client.get_run(run.id).outputs.model_outputs
    assert models.upload(run, output.model_id) and tracking.set_alias("vsr", "best", run)
    clip = np.random.default_rng(0).integers(0, 256, (2, 8, 8, 3), np.uint8)
    expected = vsr.restore(tmp_path / file, clip)
    shutil.rmtree(tmp_path / "m")
    assert np.array_equal(mlflow.pyfunc.load_model("models:/vsr@best").predict(clip), expected)
    client.copy_model_version("models:/vsr@best", "staging")
    client.copy_model_version("models:/staging/1", "production")
    for name in ("vsr@best", "vsr/latest", "production/1", output.model_id):
        assert np.array_equal(vsr.restore(f"models:/{name}", clip), expected)

    evaluation = start("scored")
    evaluation.metrics(0, {"y/psnr": 30.0})
    models.link_evaluation(evaluation, output.model_id, "data/lr/a/bi_x4")
    model = client.get_logged_model(output.model_id)
    assert [(each.value, each.dataset_digest) for each in model.metrics] == [(30.0, DIGEST)]
    assert model.params["crop"] == "32"
    assert len(client.get_metric_history(evaluation.id, "y/psnr")) == 1
    (given,) = client.get_run(run.id).inputs.dataset_inputs
    assert mlflow.data.get_source(given).uri == str(tmp_path / "data/lr/a/bi_x4")

    for copy in tmp_path.rglob("model.safetensors"):
        copy.write_bytes(b"damaged")
    for name, message in {"vsr@best": "damaged", "vsr@bets": "'best'", "vsr": "no model"}.items():
        with pytest.raises(VSRError, match=message):
            vsr.load(f"models:/{name}")


def test_runs_are_found_by_tag(store: str) -> None:
    assert tracking.find_runs("vsr/methods") == {}
    made = [start(f"key{index}", tags={"vsr.method": "ab"[index % 2]}) for index in range(3)]
    assert set(tracking.find_runs("vsr/methods")) == set(made)
    made[1].tag({"vsr.method": "a"})
    found = tracking.find_runs("vsr/methods", "tags.`vsr.method` = 'a'")
    assert set(found) == set(made)
    assert found[made[0]]["vsr.run_key"] == "key0"


def test_a_view_is_saved_once(store: str) -> None:
    def save(title: str) -> str:
        section = views.Section(title, [views.bars("y/psnr"), views.images("a:b")])
        shown = views.View("", {views.param("name"): 90}, views.param("name"), [section])
        tracking.save_view("vsr/methods", "suite", shown)
        (view,) = (value for key, value in tags().items() if key == "mlflow.sharedViewState.suite")
        return view

    def tags() -> dict[str, str]:
        return MlflowClient(store).get_experiment_by_name("vsr/methods").tags

    assert tracking.view_addresses() == {}
    first = save("one")
    experiment = MlflowClient(store).get_experiment_by_name("vsr/methods").experiment_id
    assert tracking.view_addresses() == {
        "suite": f"#/experiments/{experiment}/runs?viewStateShareKey=suite&workflowType=machine_learning"
    }
    assert tracking.view_addresses(empty=False) == {}
    assert save("one") == first
    assert save("other") != first
    assert len([key for key in tags() if key.startswith("mlflow.sharedViewState.")]) == 1


def test_images_artifacts_and_the_model_by_reference(store: str, tmp_path: Path) -> None:
    run = start()
    image = np.zeros((8, 12, 3), np.uint8)
    image[..., 0] = 200
    run.images(5, {"parallax/clip (1):lr": image})
    (tmp_path / "table").mkdir()
    (tmp_path / "table" / "clips.json").write_text("{}")
    run.artifact(tmp_path / "table")
    run.artifact(tmp_path / "table" / "clips.json")
    client = MlflowClient(store)
    paths = [file.path for file in client.list_artifacts(run.id)]
    assert set(paths) == {"images", "table", "clips.json"}
    (png,) = [
        file.path for file in client.list_artifacts(run.id, "images") if file.path.endswith(".png")
    ]
    assert "parallax~clip _1__lr+step+5" in png
    import PIL.Image

    with PIL.Image.open(client.download_artifacts(run.id, png, str(tmp_path))) as kept:
        assert np.array_equal(np.asarray(kept), image)
    for _ in range(2):  # a resumed run registers it once
        tracking.register_model(
            run, "basicvsr_bi", "data/trained/basicvsr_bi/model.safetensors", "ab" * 32
        )
    (model,) = client.search_logged_models([client.get_run(run.id).info.experiment_id])
    assert model.source_run_id == run.id
    assert model.tags["vsr.model.path"] == "data/trained/basicvsr_bi/model.safetensors"
    assert client.get_run(run.id).data.tags["vsr.model.sha256"] == "ab" * 32
    assert (tmp_path / "mlruns").is_dir()


def test_a_dataset_with_two_contexts(store: str) -> None:
    run = start(inputs=[("a", DIGEST, "training"), ("a", DIGEST, "validation")])
    (given,) = MlflowClient(store).get_run(run.id).inputs.dataset_inputs
    assert given.tags[0].value == "training, validation"
    with pytest.raises(ValueError, match="36"):
        start(inputs=[("a", "0" * 37, "training")])


def test_secrets_are_not_logged(store: str) -> None:
    signed = "s3://key:s@secret@bucket/a?X-Amz-Signature=secret&part=1"
    run = start(params={"source": signed}, tags={"remote": signed})
    tracking.register_model(run, "m", "https://user:secret@host/model.safetensors", "0" * 64)
    kept = MlflowClient(store).get_run(run.id).data
    assert kept.params["source"] == "s3://bucket/a?X-Amz-Signature=…&part=1"
    assert "secret" not in str(kept.tags) + repr(run)


def test_a_full_store_gives_one_sentence(store: str, capfd) -> None:
    run = start()
    engine = MlflowClient(store)._tracking_client.store.engine
    engine.dispose()
    sqlalchemy.event.listen(engine, "connect", lambda db, _: db.execute("PRAGMA max_page_count=1"))
    with pytest.raises(VSRError, match="^the disk of MLflow's store .* is full: free some space"):
        run.curves({step: {"loss": 1.0} for step in range(1000)})
    assert "Traceback" not in capfd.readouterr().err


@pytest.mark.parametrize("deleted", ["run", "experiment", "run, for good"])
def test_a_deleted_run_continues_in_a_new_one(store: str, deleted: str) -> None:
    run = start(params={"rate": 1})
    run.metrics(1, {"loss": 3.0})
    on_worker, old_id = pickle.loads(pickle.dumps(run)), run.id
    client = MlflowClient(store)
    if deleted == "experiment":
        client.delete_experiment(client.get_run(old_id).info.experiment_id)
    else:
        client.delete_run(old_id)
    if deleted == "run, for good":
        client._tracking_client.store._hard_delete_run(old_id)  # what `mlflow gc` does

    on_worker.metrics(2, {"loss": 2.0})
    tracking.register_model(run, "m", "absent", "0" * 64, registered="vsr")
    run.finish("FINISHED")

    assert list(tracking.find_runs("vsr/methods")) == [run] == [on_worker]
    new = client.get_run(run.id)
    assert run.id != old_id and new.info.status == "FINISHED" and new.data.params == {"rate": "1"}
    steps = [point.step for point in client.get_metric_history(run.id, "loss")]
    assert steps == ([2] if deleted == "run, for good" else [1, 2])
    assert tracking.set_alias("vsr", "best-suite", run)
    assert not tracking.Run(store, old_id).exists()


@pytest.mark.slow
def test_a_missing_database_is_not_created_by_workers(store: str, tmp_path: Path) -> None:
    run = start()
    away = pickle.loads(pickle.dumps(run))
    (tmp_path / "mlflow.db").rename(tmp_path / "moved.db")
    with pytest.raises(VSRError, match="MLFLOW_TRACKING_URI"):
        away.metrics(0, {"psnr": 1.0})
    assert not (tmp_path / "mlflow.db").exists()


@pytest.mark.slow
def test_an_incomplete_database_is_created_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("MLFLOW_TRACKING_URI", f"sqlite:///{tmp_path / 'mlflow.db'}")
    partial = tmp_path / ".mlflow.db.partial"
    with closing(sqlite3.connect(partial)) as database:  # as a kill leaves it
        database.execute("CREATE TABLE _alembic_tmp_experiments (id INTEGER)")
    (tmp_path / ".mlflow.db.partial-journal").write_text("x")
    seen: list[bool] = []
    replace = os.replace
    monkeypatch.setattr(
        os,
        "replace",
        lambda old, new: seen.append((tmp_path / "mlflow.db").exists()) or replace(old, new),
    )
    tracking.preflight()
    assert seen == [False] and {path.name for path in tmp_path.iterdir()} == {
        "mlflow.db",
        "mlflow.db.lock",
    }
    assert MlflowClient(tracking.uri()).get_run(start().id).data.tags[tracking.RUN_KEY] == "abc123"


def _first(folder: Path) -> None:
    os.environ["MLFLOW_TRACKING_URI"] = f"sqlite:///{folder / 'mlflow.db'}"
    start().artifact(folder / "first.txt")


@pytest.mark.slow
def test_artifacts_move_with_the_workspace(
    empty: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    old, new = tmp_path / "old place", tmp_path / "new place"
    old.mkdir()
    shutil.copyfile(empty, old / "mlflow.db")
    (old / "first.txt").write_text("1")
    # In a separate process, since MLflow caches the location of a run's artifacts.
    first = context.Process(target=_first, args=(old,))
    first.start()
    first.join()
    assert first.exitcode == 0
    old.rename(new)
    monkeypatch.setenv("MLFLOW_TRACKING_URI", f"sqlite:///{new / 'mlflow.db'}")
    with monkeypatch.context() as patch, pytest.raises(VSRError, match="old%20place.*MLflow 9.0"):
        patch.setattr(mlflow, "__version__", "9.0")
        tracking.preflight()
    tracking.preflight()
    monkeypatch.setattr(mlflow, "__version__", "9.0")  # only a move needs the known tables
    run, other = start(), start("another")
    (new / "second.txt").write_text("2")
    for each in (run, other):
        each.artifact(new / "second.txt")
    listed = [
        [file.path for file in MlflowClient(tracking.uri()).list_artifacts(each.id)]
        for each in (run, other)
    ]
    assert listed == [["first.txt", "second.txt"], ["second.txt"]] and not old.exists()


@pytest.mark.parametrize("name", ["what?", "a%20b"])
def test_a_path_with_special_characters_is_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    monkeypatch.delenv("MLFLOW_TRACKING_URI", raising=False)
    (tmp_path / name).mkdir()
    for file in ("params.yaml", "dvc.yaml"):
        (tmp_path / name / file).touch()
    monkeypatch.chdir(tmp_path / name)
    with pytest.raises(VSRError, match="rename the folder, or set MLFLOW_TRACKING_URI"):
        tracking.preflight()
    assert {path.name for path in tmp_path.rglob("*")} == {name, "params.yaml", "dvc.yaml"}


@pytest.mark.slow
def test_a_temporary_copy_uses_the_store_of_its_workspace(
    store: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("MLFLOW_TRACKING_URI")
    monkeypatch.setenv("DVC_EXP_NAME", "rate-1")
    copy = tmp_path / ".dvc" / "tmp" / "exps" / "tmpabc" / "sub"  # as `dvc exp run --temp` makes it
    copy.mkdir(parents=True)
    for file in ("params.yaml", "dvc.yaml"):
        (copy / file).touch()
    monkeypatch.chdir(copy)
    tracking.register_model(
        start(), "m", "data/trained/m/model.safetensors", "0" * 64, registered="vsr"
    )
    (run,) = runs(store)
    assert run.data.tags["dvc.experiment"] == "rate-1"
    assert MlflowClient(store, store).get_model_version("vsr", "1").run_id == run.info.run_id
    assert not (copy / "mlflow.db").exists() and "MLFLOW_TRACKING_URI" not in os.environ


def _create(where: str, results: Queue) -> None:
    os.environ["MLFLOW_TRACKING_URI"] = where
    try:
        tracking.preflight()
        results.put(start().id)
    except BaseException as error:
        results.put(f"failed: {error}")


@pytest.mark.slow
def test_processes_can_create_the_database_at_the_same_time(tmp_path: Path) -> None:
    where = f"sqlite:///{tmp_path / 'new' / 'mlflow.db'}"
    results = context.Queue()
    processes = [context.Process(target=_create, args=(where, results)) for _ in range(3)]
    for process in processes:
        process.start()
    ids = {results.get(timeout=120) for _ in processes}
    for process in processes:
        process.join()
    assert len(ids) == 1, ids
    assert len(runs(where)) == 1


def test_a_missing_server_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MLFLOW_TRACKING_URI", f"http://me:secret@127.0.0.1:{free_port()}")
    with pytest.raises(
        VSRError, match="no MLflow server answers at MLFLOW_TRACKING_URI=http://127.0.0.1"
    ) as told:
        tracking.preflight()
    assert "secret" not in str(told.value)


@pytest.mark.slow
@pytest.mark.timeout(60)
def test_a_silent_server_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.socket() as silent:
        silent.bind(("127.0.0.1", 0))
        silent.listen()
        monkeypatch.setenv("MLFLOW_TRACKING_URI", f"http://127.0.0.1:{silent.getsockname()[1]}")
        with pytest.raises(VSRError, match="no MLflow server answers"):
            tracking.preflight()


def test_a_file_that_is_no_database_is_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "mlflow.db").write_text("this is not a database, it only has its name")
    monkeypatch.setenv("MLFLOW_TRACKING_URI", f"sqlite:///{tmp_path / 'mlflow.db'}")
    with pytest.raises(VSRError, match="MLflow"):
        tracking.preflight()


@pytest.fixture
def server(tmp_path: Path) -> Iterator[tuple[str, subprocess.Popen]]:
    with mlflow_server(tmp_path, free_port()) as running:
        yield running


@pytest.mark.slow
@pytest.mark.timeout(180)
def test_a_real_server_that_stops(
    server: tuple[str, subprocess.Popen], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys
) -> None:
    where, process = server
    monkeypatch.setenv("MLFLOW_TRACKING_URI", where)
    tracking.preflight()
    run = start()
    run.metrics(1, {"psnr": 31.0})
    run.images(1, {"clip": np.zeros((8, 8, 3), np.uint8)})
    tracking.register_model(run, "m", "data/trained/m/model.safetensors", "0" * 64)
    assert start().id == run.id
    client = MlflowClient(where)
    assert client.get_run(run.id).data.metrics == {"psnr": 31.0}
    assert client.get_run(run.id).info.artifact_uri.startswith("mlflow-artifacts:")
    assert any((tmp_path / "artifacts").rglob("*.png"))
    run.finish("FINISHED")
    assert where not in capsys.readouterr().out  # a stage's result stays its last line
    stop(process)
    with pytest.raises(VSRError, match="no MLflow server answers"):
        run.metrics(2, {"psnr": 32.0})


@pytest.mark.slow
def test_listings_are_complete_with_1001_experiments(store: str) -> None:
    """Ours is the oldest, and MLflow lists the newest thousand first."""
    run = start()
    views.save_view("vsr/methods", "mine", views.View("", {}, "", []))
    with closing(sqlite3.connect(store.removeprefix("sqlite:///"))) as database, database:
        database.executemany(
            "INSERT INTO experiments (name, artifact_location, lifecycle_stage, creation_time) "
            "VALUES (?, 's3://others', 'active', 9e12)",
            [(f"other/{number}",) for number in range(1000)],
        )
    client = MlflowClient(store)
    assert "vsr/methods" not in {each.name for each in client.search_experiments()}
    assert len({each.name for each in all_pages(client.search_experiments)}) == 1002  # and Default
    assert all_exist([run.id]) and "mine" in views.view_addresses()


@pytest.mark.slow
def test_an_old_server_is_named_before_any_stage(tmp_path: Path) -> None:
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200 if self.path == "/version" else 404)
            self.end_headers()
            self.wfile.write(b"2.22.2")

    project = workspace(tmp_path / "study", {})
    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        address = f"http://127.0.0.1:{server.server_port}"
        said = project.run("vsr", "repro", "ingest", status=1, MLFLOW_TRACKING_URI=address)
        server.shutdown()
    assert (
        f"has MLflow 2.22.2, which cannot store the models of MLflow {mlflow.__version__}" in said
    )
    assert not (project.root / "dvc.lock").exists()
