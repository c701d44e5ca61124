"""Stages log their results to MLflow once, with tags and few metric names."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import mlflow.cli
import numpy as np
import pandas as pd
import pytest
from click.testing import CliRunner
from mlflow import MlflowClient
from mlflow.entities import Run

import vsr
from pipelines.clips.video.images import read_picture
from pipelines.evaluation import metrics
from pipelines.evaluation import results as results_
from pipelines.evaluation.results import Cell, Cost, Result, Scores, Timing, load
from pipelines.params import Params
from pipelines.runtime import tracking
from pipelines.runtime.branches import Branch
from pipelines.runtime.tracking import stage_runs, tracked
from pipelines.support.disk.digests import sha256
from pipelines.training import saved_network
from tests.support import fabricated
from tests.support.stage_stubs import DIGEST, stage


@pytest.fixture
def client(empty: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> MlflowClient:
    shutil.copyfile(empty, tmp_path / "mlflow.db")
    monkeypatch.setenv("VSR_BRANCH", "main")
    monkeypatch.setenv("MLFLOW_TRACKING_URI", f"sqlite:///{tmp_path / 'mlflow.db'}")
    return MlflowClient(f"sqlite:///{tmp_path / 'mlflow.db'}")


def record(name: str) -> dict[str, Any]:
    trained = (
        {}
        if name == "bicubic"
        else {"corpus": "parallax", "degradation": "bi_x4", "trained_on": "parallax/bi_x4"}
    )
    return {
        "name": name,
        "method": fabricated.METHODS[name],
        "run_key": f"key of {name}",
        "notes": [fabricated.NOTE, "a second note"],
        "params": {"profile": "small"}
        | ({"training.seed": 3, "training.rate": 2e-4} if trained else {}),
        **trained,
    }


def runs(client: MlflowClient, experiment: str) -> dict[str, Run]:
    found = client.get_experiment_by_name(experiment)
    listed = client.search_runs([found.experiment_id]) if found else []
    assert len({run.info.run_name for run in listed}) == len(listed)
    return {run.info.run_name: run for run in listed}


def log(results: Path, params: Params, work: Path) -> list[Cell]:
    cells = load(results)
    for cell in cells:
        done = stage(f"score@{cell.method}-{cell.corpus}-{cell.degradation}", work)
        tracked.scores(done, results_.read(cell.folder), cell.folder, params)
    return cells


def state(client: MlflowClient, experiment: str) -> dict[str, Any]:
    """Everything that logging twice could duplicate."""
    return {
        name: (
            run.data.tags,
            run.data.params,
            {
                key: [
                    (point.step, point.value)
                    for point in client.get_metric_history(run.info.run_id, key)
                ]
                for key in run.data.metrics
            },
            sorted(
                file.path.split("+timestamp")[0].split("+")[0]
                for file in client.list_artifacts(run.info.run_id, "images")
            ),
            sorted(file.path for file in client.list_artifacts(run.info.run_id)),
        )
        for name, run in runs(client, experiment).items()
    }


@pytest.mark.slow
def test_a_repeated_evaluation_is_one_run(client: MlflowClient, tmp_path: Path) -> None:
    params = fabricated.params()
    results = fabricated.results(tmp_path / "results", extra=("lpips_alex",))
    cells = log(results, params, tmp_path / "work")
    before = state(client, tracked.EVALUATIONS)
    assert len(before) == len(cells) == 6
    log(results, params, tmp_path / "work")
    assert state(client, tracked.EVALUATIONS) == before

    (cell,) = (
        cell for cell in cells if (cell.method, cell.degradation) == ("basicvsr_bi", "crf25_x4")
    )
    run = runs(client, tracked.EVALUATIONS)["basicvsr_bi crf25_x4"]
    assert run.info.status == "FINISHED"
    y, rgb = cell.protocols["y"].metrics, cell.protocols["rgb"].metrics
    assert run.data.metrics == {
        "y/psnr": y["psnr"],
        "y/ssim": y["ssim"],
        "y/lossless_frames": 0.0,
        "lpips_alex": y["lpips_alex"],
        "rgb/psnr": rgb["psnr"],
        "rgb/ssim": rgb["ssim"],
        "rgb/lossless_frames": 0.0,
    }
    tags = {
        key.removeprefix("vsr."): value
        for key, value in run.data.tags.items()
        if key.startswith("vsr.")
    }
    assert tags == {
        "name": "basicvsr_bi",
        "method": "basicvsr",
        "profile": "small",
        "corpus": "parallax",
        "degradation": "crf25_x4",
        "trained_on": "parallax/bi_x4",
        "seed": "3",
        "suite": "|first_look|",
        "branch.main": "|first_look|",
        "skipped": "vmaf: ffmpeg has no libvmaf: install one that has, & say so",
        "network": "key of basicvsr_bi",
        "run_key": "key of score@basicvsr_bi-parallax-crf25_x4",
    }
    assert run.data.params["degradation"] == "crf25_x4"
    assert run.data.tags["mlflow.note.content"] == f"- {fabricated.NOTE}"

    table = pd.read_csv(client.download_artifacts(run.info.run_id, "clips.csv", str(tmp_path)))
    assert (
        list(table["clip"]) == [*fabricated.CLIPS, *fabricated.CLIPS]
        and list(table.protocol) == ["y"] * 3 + ["rgb"] * 3
    )
    assert table.psnr.tolist() == [
        clip.metrics["psnr"] for scores in cell.protocols.values() for clip in scores.clips.values()
    ]
    (frame,) = (
        file.path
        for file in client.list_artifacts(run.info.run_id, "images")
        if file.path.endswith(".png")
    )
    logged = read_picture(Path(client.download_artifacts(run.info.run_id, frame, str(tmp_path))))
    samples = next(iter(cell.samples().values()))
    restored, truth = (read_picture(samples / f"{name}.png") for name in ("restored", "truth"))
    height, width = truth.shape[:2]
    assert np.array_equal(logged[-height:, :width], restored)
    assert np.array_equal(logged[-height:, -width:], truth)


def test_a_run_never_has_too_many_metrics() -> None:
    scores = Scores(metrics=dict.fromkeys(metrics.METRICS, 1.0), frames=1, clips={})
    about = {
        "method": "m",
        "network": "n",
        "corpus": "c",
        "degradation": "d",
        "split": "test",
        "applicable": True,
    }
    values = stage_runs._values(
        Result(**about, lead_protocol="a", protocols=dict.fromkeys("abcdefghij", scores))
    )
    costs = stage_runs.cost_metrics(
        Cost(parameters=1, gmacs=2, gmacs_without_deform=2, lr=(9, 9)),
        Timing(**fabricated.TIMING, lr=(9, 9)),
    )
    assert len(values) + len(costs) < tracked.MAX_METRICS == 40 and len(costs) <= stage_runs._COSTS
    assert {
        name if metric.channel != "protocol" else f"a/{name}"
        for name, metric in metrics.METRICS.items()
    } <= set(values)
    of_b = {f"b/{name}" for name, metric in metrics.METRICS.items() if metric.channel == "protocol"}
    assert of_b <= set(values) or not of_b & set(values)


def test_a_measurement_is_one_run(client: MlflowClient, tmp_path: Path) -> None:
    cost = Cost(parameters=1, gmacs=2.5, gmacs_without_deform=2, lr=(18, 24))
    timing = Timing(**{**fabricated.TIMING, "peak_memory": None}, lr=(18, 24))
    for _ in range(2):
        done = stage("measure@basicvsr_bi-parallax", tmp_path / "work")
        tracked.measurement(
            done, record("basicvsr_bi"), "parallax", cost, timing, fabricated.params()
        )
    (run,) = runs(client, tracked.MEASUREMENTS).values()
    assert run.data.metrics == {
        "cost/parameters": 1.0,
        "cost/gmacs": 2.5,
        "cost/cpu_seconds_per_frame": 0.0123,
        "cost/cpu_seconds_p95": 1.5,
        "cost/cpu_seconds_p99": 1.75,
        "cost/cpu_throughput": 12.5,
        "cost/cpu_delay": 2.25,
    }
    assert (run.data.params["lr"], run.data.params["threads"], run.data.params["window"]) == (
        "24x18",
        "2",
        "30",
    )
    assert run.data.tags["vsr.corpus"] == "parallax" and run.info.run_name == "basicvsr_bi"
    again = timing.model_copy(update={"throughput": 13.0})
    tracked.measurement(done, record("basicvsr_bi"), "parallax", cost, again, fabricated.params())
    history = client.get_metric_history(run.info.run_id, "cost/cpu_throughput")
    assert [(point.step, point.value) for point in history] == [(0, 12.5), (1, 13.0)]


def test_a_training_is_tagged_and_its_model_registered_once(client: MlflowClient) -> None:
    params = fabricated.params()
    for _ in range(2):
        run = tracked.training(record("basicvsr_bi"), {"data/hr/parallax": DIGEST}, params)
        tracking.register_model(
            run,
            "basicvsr_bi",
            "data/trained/basicvsr_bi/model.safetensors",
            "0" * 64,
            registered=tracked.MODEL,
        )
    made = runs(client, tracked.METHODS)["basicvsr_bi"]
    wanted = {
        "name": "basicvsr_bi",
        "method": "basicvsr",
        "profile": "small",
        "seed": "3",
        "suite": "|first_look|",
    }
    assert {key: made.data.tags[f"vsr.{key}"] for key in wanted} == wanted
    assert made.data.params["training.rate"] == "0.0002"
    assert len(client.search_model_versions(f"name = '{tracked.MODEL}'")) == 1


@pytest.mark.slow
def test_the_report_updates_suites_and_their_best_networks(
    client: MlflowClient, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    params = fabricated.params()
    cells = log(fabricated.results(tmp_path / "results"), params, tmp_path / "work")
    for name in ("basicvsr_bi", "basicvsr_crf25"):
        run = tracked.training(record(name), {}, params)
        tracking.register_model(
            run,
            name,
            f"data/trained/{name}/model.safetensors",
            f"{name:0<64}",
            registered=tracked.MODEL,
        )
    folder = tmp_path / "report"
    (folder / "dvc").mkdir(parents=True)
    (folder / "index.html").write_text("<p>the report</p>")
    (folder / "dvc" / "scores.json").write_text("[]")

    slower = [
        cell.model_copy(
            update={"timing": cell.timing.model_copy(update={"seconds_per_frame": 9.0})}
        )
        for cell in cells
        if cell.timing
    ]
    assert len(slower) == len(cells)
    for measured in (cells, cells, slower):
        tracked.report(folder, measured, params)
    (kept,) = runs(client, tracked.REPORTS).values()
    drawn = runs(client, tracked.EVALUATIONS)[
        "basicvsr_bi bi_x4"
    ].data.metrics  # scores and cost in one run
    (cell,) = (one for one in cells if (one.method, one.degradation) == ("basicvsr_bi", "bi_x4"))
    assert cell.cost and cell.timing and drawn["y/psnr"] == cell.protocols["y"].metrics["psnr"]
    assert drawn["cost/gmacs"] == cell.cost.gmacs
    assert drawn["cost/cpu_seconds_per_frame"] == 9.0  # the last measurement
    files = {file.path for file in client.list_artifacts(kept.info.run_id)}
    assert files == {"index.html", "dvc"}

    means = {
        name: np.mean(
            [cell.protocols["y"].metrics["psnr"] for cell in cells if cell.method == name]
        )
        for name in ("basicvsr_bi", "basicvsr_crf25")
    }
    best = max(means, key=lambda name: means[name])
    assert (
        client.get_model_version_by_alias(tracked.MODEL, "best-first_look").tags["vsr.model.name"]
        == best
    )

    suites = params.suites
    suites["half"] = suites["first_look"].model_copy(
        update={"degradations": ["bi_x4"], "methods": ["bicubic", "basicvsr_bi"]}
    )
    suites["first"] = suites["first_look"].model_copy(update={"methods": []})
    of_others = tracking.Run.find_or_create(
        name="theirs",
        run_key="theirs",
        params={},
        tags={"vsr.suite": "|theirs|"},
        inputs=[],
        experiment=tracked.EVALUATIONS,
    )
    tracked.report(folder, cells, params)
    assert list(tracking.find_runs(tracked.EVALUATIONS, tracked.of_suite("theirs"))) == [of_others]
    in_half = tracking.find_runs(tracked.EVALUATIONS, tracked.of_suite("half"))
    assert {(tags["vsr.name"], tags["vsr.degradation"]) for tags in in_half.values()} == {
        ("bicubic", "bi_x4"),
        ("basicvsr_bi", "bi_x4"),
    }
    assert len(tracking.find_runs(tracked.EVALUATIONS, tracked.of_suite("first_look"))) == 6
    assert not tracking.find_runs(
        tracked.EVALUATIONS, tracked.of_suite("first")
    )  # not a part of a name
    assert (
        client.get_model_version_by_alias(tracked.MODEL, "best-half").tags["vsr.model.name"]
        == "basicvsr_bi"
    )
    assert "MLflow has no model" not in capsys.readouterr().err


@pytest.mark.slow
def test_a_branch_leaves_the_alias_and_view_of_another_alone(client, tmp_path, monkeypatch):
    params = fabricated.params()
    cells = load(fabricated.results(tmp_path / "results"))
    (tmp_path / "report").mkdir()
    methods = {"main": "basicvsr_bi", "idea": "basicvsr_crf25"}
    for branch, name in methods.items():
        monkeypatch.setenv("VSR_BRANCH", branch)
        run = tracked.training(record(name), {}, params)
        tracking.register_model(run, name, "absent", name, registered=tracked.MODEL)
        params.suites["first_look"].methods[:] = [name]
        log(tmp_path / "results", params, tmp_path / "work")
        tracked.report(tmp_path / "report", cells, params)
    assert client.get_registered_model("vsr").aliases == {
        "best-first_look": 1,
        "best-first_look-idea": 2,
    }
    assert set(tracking.view_addresses()) == {
        name + suffix
        for name in ("first_look", "all-results", "training-curves")
        for suffix in ("", "-idea")
    }
    for branch, name in methods.items():
        in_view = tracked.of_suite("first_look", Branch(branch, "main"))
        shown = tracking.find_runs(tracked.EVALUATIONS, in_view).values()
        assert {tags["vsr.name"] for tags in shown} == {name}
    assert not tracking.find_runs(tracked.REPORTS, "tags.`vsr.superseded` = 'true'")


@pytest.mark.slow
def test_freeing_space_as_the_manual_says_keeps_aliased_models(client, tmp_path, monkeypatch):
    for name in ("params.yaml", "dvc.yaml"):
        (tmp_path / name).touch()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    trainings = {}
    for name in ("aliased", "replaced", "current"):
        described = {**record("bicubic"), "name": name, "run_key": name}
        saved = saved_network.write(tmp_path / name, vsr.create("bicubic"), described)
        run = trainings[name] = tracked.training(saved, {}, fabricated.params())
        path = f"{name}/model.safetensors"
        tracking.register_model(run, name, path, saved["sha256"], registered="vsr")
        run.tag({"vsr.superseded": str(name != "current").lower()})
    tracking.set_alias("vsr", "paper", trainings["aliased"])

    manual = (Path(__file__).parents[4] / "docs/mlflow.md").read_text()
    exec(manual.partition("```python\n")[2].partition("```")[0], {})
    freed = CliRunner().invoke(mlflow.cli.gc, ["--backend-store-uri", tracking.uri()])
    assert freed.exit_code == 0, freed.output

    assert set(runs(client, tracked.METHODS)) == {"aliased", "current"}
    assert len(list(tmp_path.glob("mlruns/**/model.safetensors"))) == 2
    for uri in ("models:/vsr@paper", "models:/vsr/3"):
        assert sha256(vsr.load(uri).checkpoint) == saved["sha256"]


@pytest.mark.slow
def test_a_cost_is_not_shown_beside_scores_at_another_scale(
    client: MlflowClient, tmp_path: Path
) -> None:
    params = fabricated.params()
    cells = log(fabricated.results(tmp_path / "results"), params, tmp_path / "work")
    unmeasured = {"cost": None, "timing": None}
    (tmp_path / "report").mkdir()
    tracked.report(
        tmp_path / "report",
        [
            cell if cell.degradation == "bi_x4" else cell.model_copy(update=unmeasured)
            for cell in cells
        ],
        params,
    )
    evaluated = runs(client, tracked.EVALUATIONS)
    with_cost = {name for name, run in evaluated.items() if "cost/gmacs" in run.data.metrics}
    assert with_cost == {name for name in evaluated if name.endswith(" bi_x4")} < set(evaluated)


@pytest.mark.slow
def test_the_report_leaves_runs_of_other_networks_alone(
    client: MlflowClient, tmp_path: Path
) -> None:
    """Someone else on the same server, or an earlier recipe, has a network of the same name."""
    params = fabricated.params()
    cells = [
        cell
        for cell in load(fabricated.results(tmp_path / "results"))
        if cell.method == "basicvsr_bi"
    ]
    of_others = []
    for key in ("key of basicvsr_bi", "another key"):
        trained = tracked.training({**record("basicvsr_bi"), "run_key": key}, {}, params)
        tracking.register_model(
            trained, "basicvsr_bi", "model.safetensors", f"{key:0<64}", registered=tracked.MODEL
        )
        for cell in cells:
            done = stage(f"{cell.degradation} with {key}", tmp_path / "work")
            tracked.scores(done, cell.model_copy(update={"run_key": key}), cell.folder, params)
        if key == "another key":
            of_others = [
                trained,
                *tracking.find_runs(tracked.EVALUATIONS, f"tags.`vsr.network` = '{key}'"),
            ]
    params.suites["first_look"].degradations.remove("bi_x4")
    before = [client.get_run(run.id).data.to_dictionary() for run in of_others]
    (tmp_path / "report").mkdir()
    tracked.report(tmp_path / "report", cells, params)
    assert [client.get_run(run.id).data.to_dictionary() for run in of_others] == before and len(
        before
    ) == 3
    ours = [
        tags
        for run, tags in tracking.find_runs(tracked.EVALUATIONS).items()
        if run not in of_others
    ]
    assert {tags["vsr.degradation"]: tags["vsr.suite"] for tags in ours} == {
        "bi_x4": "none",
        "crf25_x4": "|first_look|",
    }
    assert str(client.get_model_version_by_alias(tracked.MODEL, "best-first_look").version) == "1"


def test_the_best_method_has_results_on_every_pair(tmp_path: Path, client: MlflowClient) -> None:
    params = fabricated.params()
    cells = load(fabricated.results(tmp_path / "results"))
    suite = params.suites["first_look"]

    def scored(values: dict[tuple[str, str], float], metric: str = "psnr") -> list[Cell]:
        changed = []
        for cell in cells:
            scores = cell.protocols["y"].model_copy(
                update={"metrics": {metric: values[cell.method, cell.degradation]}}
            )
            changed.append(cell.model_copy(update={"protocols": {"y": scores}}))
        return changed

    pairs = [
        (method, degradation)
        for method in fabricated.METHODS
        for degradation in fabricated.DEGRADATIONS
    ]
    values = dict(zip(pairs, [20.0, 20.0, 30.0, 20.0, 24.0, 25.0], strict=True))

    def best(results: list[Cell]) -> str | None:
        return tracked.best(params, "first_look", results)

    assert best(scored(values)) == "basicvsr_bi"  # 25 against 24.5
    assert best(scored({**values, ("basicvsr_bi", "bi_x4"): 28.0})) == "basicvsr_crf25"
    assert best(scored({**values, ("basicvsr_bi", "bi_x4"): 29.0})) == "basicvsr_bi"  # a tie
    params.suites["lower"] = suite.model_copy(update={"metrics": ["lpips_alex"]})
    assert tracked.best(params, "lower", scored(values, "lpips_alex")) == "basicvsr_crf25"
    missing = [
        cell
        for cell in scored(values)
        if (cell.method, cell.degradation) != ("basicvsr_bi", "crf25_x4")
    ]
    assert best(missing) == "basicvsr_crf25"
    assert best([]) is None
    values["bicubic", "bi_x4"] = 40.0
    assert best(scored(values)) == "basicvsr_bi"  # a reference is ranked only without a rival
    assert best([cell for cell in scored(values) if cell.method == "bicubic"]) == "bicubic"


@pytest.mark.slow
def test_a_best_baseline_is_registered_and_an_alias_never_names_a_worse_network(
    client: MlflowClient, tmp_path: Path, capsys, monkeypatch
) -> None:
    for name in ("params.yaml", "dvc.yaml"):
        (tmp_path / name).touch()
    (tmp_path / "report").mkdir()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    params, cells = fabricated.params(), load(fabricated.results(tmp_path / "results"))
    saved = saved_network.write(
        tmp_path / "data/trained/bicubic", vsr.create("bicubic"), record("bicubic")
    )
    for _ in range(2):
        tracked.report(tmp_path / "report", [c for c in cells if c.method == "bicubic"], params)
    assert sha256(vsr.load("models:/vsr@best-first_look").checkpoint) == saved["sha256"]
    assert len(client.search_model_versions()) == 1
    tracked.report(tmp_path / "report", [c for c in cells if c.method != "bicubic"], params)
    assert "MLflow has no model of basicvsr_" in capsys.readouterr().err
    assert client.get_registered_model("vsr").aliases == {}
