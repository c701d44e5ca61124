"""What a release stored opens. `released/write.py` wrote it with the release's own code."""

from __future__ import annotations

import functools
import json
import shutil
import sqlite3
import tarfile
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import numpy as np
import pyarrow.parquet as pq
import pytest
import safetensors.torch
import torch

import models
from models.common import registry
from pipelines import networks, params
from pipelines.clips.store import Store
from pipelines.evaluation import results
from pipelines.priors import kinds
from pipelines.restoring.speed import Speed, accelerate
from pipelines.runtime import tracking
from pipelines.runtime.tracking import database_file, tracked
from pipelines.support.errors import VSRError
from pipelines.training import loop, saved_network, state
from pipelines.training.tasks import restoration_task
from tests.released import write
from tests.support.front_door import Vsr, error, pngs

HERE = Path(__file__).parent
RELEASES = ("8a6e9fb", "d887e7c", "ec9a12a", "655a035", "b7dab1b", "ec3646d")
FIRST, SECOND, THIRD, *_, LAST = RELEASES
RESULT = "results/plain/parallax/bi_x4"

each_release = pytest.mark.parametrize(
    "release",
    [FIRST, *(pytest.param(name, marks=pytest.mark.slow) for name in RELEASES[1:-1]), LAST],
)


@functools.cache
def recorded(release: str) -> dict[str, Any]:
    return json.loads((HERE / release / "recorded.json").read_text())


def unpack(release: str, folder: Path, *archives: str) -> Path:
    for archive in archives:
        with tarfile.open(HERE / release / f"{archive}.tar.xz") as tar:
            tar.extractall(folder, filter="data")
    return folder


@pytest.fixture
def workspace(release: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The files of a release in the working directory. All have the same entries; the first gets the second's params.yaml, which needs no migration."""
    root = unpack(release, tmp_path / "workspace", "stores", "results", "workspace", "training")
    if release == FIRST:
        second = unpack(SECOND, tmp_path / "second", "workspace")
        shutil.copy(second / "params.yaml", root)
        shutil.copytree(second / "recipes", root / "recipes")
    (root / "dvc.yaml").write_text("stages: {}\n")
    monkeypatch.chdir(root)
    monkeypatch.delenv("MLFLOW_TRACKING_URI", raising=False)
    return root


@pytest.fixture
def upgrades_here(monkeypatch: pytest.MonkeyPatch) -> None:
    """Run `mlflow db upgrade` in this process, as importing MLflow takes longer than upgrading."""
    from mlflow.db import commands

    def run(command: list[str], **_: object) -> SimpleNamespace:
        commands.main(command[command.index("db") + 1 :], standalone_mode=False)
        return SimpleNamespace(returncode=0)

    monkeypatch.setattr(database_file, "subprocess", SimpleNamespace(run=run))


def gone(released: dict[str, list[str]], now: dict[str, Any]) -> list[str]:
    """The keys, and the names under a key, that no longer exist."""
    lost = [key for key in released if key not in now]
    return lost + [
        f"{key} {name}"
        for key, names in released.items()
        for name in names
        if name not in now.get(key, names)
    ]


@each_release
def test_networks_recipes_and_profiles_stay(release: str) -> None:
    released, shipped = recorded(release), params.load()
    assert set(released["networks"]) - set(models.names()) == set()
    assert set(released["recipes"]) - set(shipped.recipes) == set()
    # A workspace has its own copies of the small ablations, which no manual has shown.
    assert [
        name for name in gone(released["profiles"], shipped.methods) if " small_" not in name
    ] == []


@pytest.mark.slow
@each_release
def test_fields_of_json_and_csv_stay(
    release: str, workspace: Path, vsr: Vsr, tmp_path: Path
) -> None:
    def output(*words: object) -> str:
        done = vsr(*words)
        assert done.code == 0, done
        return done.out

    assert (
        gone(recorded(release)["fields"], write.fields(output, tmp_path, videos=release != FIRST))
        == []
    )


_PASSED: set[tuple[bytes, bytes]] = set()
"""The files and frames of the networks that were tested. Half are the same in several releases."""


@pytest.mark.slow
@each_release
def test_networks_give_the_frames_that_they_gave(release: str, tmp_path: Path) -> None:
    given = torch.load(unpack(release, tmp_path, "networks") / "frames.pt")
    assert len(given) > 20
    for name, expected in given.items():
        file = tmp_path / f"{name}.safetensors"
        case = file.read_bytes(), expected.numpy().tobytes()
        if case in _PASSED:
            continue
        network = models.load(file, expect=name.partition("-")[0])
        if release == FIRST:  # which are converted, and must stay so
            models.save(network, tmp_path / "again.safetensors")
            network = models.load(tmp_path / "again.safetensors")
        # An eighth of a level. With other kernels of the CPU, the random RealBasicVSR differs by a quarter of that.
        assert (write.frames(network) - expected).abs().max() < 5e-4 * expected.abs().max(), name
        _PASSED.add(case)


def test_the_first_dcgu_is_created_by_its_options_and_learns() -> None:
    network = models.create("basicvsr_dcgu", channels=4, blocks=1, hidden=4, lps=True, flow="given")
    restored = network(torch.rand(1, 2, 3, 8, 8), (12, 20), flow=torch.zeros(1, 2, 4, 8, 8))
    restored.sum().backward()
    assert restored.shape == (1, 2, 3, 12, 20) and "colours.weight" in network.head.state_dict()
    assert [
        name for name, parameter in network.head.named_parameters() if parameter.grad is None
    ] == []
    with pytest.raises(ValueError, match="replace 'lps' and 'tbfm': give only one of the pairs"):
        models.create("basicvsr_dcgu", tbfm=True, range_filter="none")


@each_release
def test_clips_and_priors_open(release: str, workspace: Path) -> None:
    stores = recorded(release)["stores"]
    assert {path: write.digests(Store(path)) for path in stores} == stores
    for kind, prior, channels in ("masks", "segments", 64), ("flow", "motion", 4):
        (store,) = (Store(path) for path in stores if prior in Path(path).parts)
        assert [
            planes.shape
            for planes in kinds.clip_planes(kinds.get(kind), store, next(iter(store.clips)))
        ] == [(channels, 12, 12)] * 3


@each_release
def test_records_describe_their_networks(release: str, workspace: Path) -> None:
    for name in "bicubic", "plain", "guided":
        folder = workspace / "data/trained" / name
        record, network = saved_network.read(folder), networks.load(folder / saved_network.WEIGHTS)
        assert record.items() >= json.loads((folder / saved_network.RECORD).read_text()).items()
        for key in "scale", "time_scale", "any_scale":
            assert record[key] == getattr(network, key)
        assert record["priors"] == list(network.priors)
    assert record["prior"] == {
        "kind": "masks",
        "name": "segments",
        "model": params.load().priors["segments"].model_dump(),
    }


def test_records_of_all_first_networks_are_completed_also_in_a_join(tmp_path: Path) -> None:
    parts = [{"network": name, "params": {}} for name in recorded(FIRST)["networks"]]
    (tmp_path / saved_network.RECORD).write_text(json.dumps({"parts": parts}))
    for part in saved_network.read(tmp_path)["parts"]:
        kind = registry.network_class(part["network"])
        assert (part["any_scale"], tuple(part["priors"])) == (kind.any_scale, kind.priors)
        assert part["scale"] == (4 if kind.restores else 1)


@each_release
def test_a_training_resumes_to_the_weights_that_it_ended_with(
    release: str, workspace: Path
) -> None:
    training = params.load().methods["edvr_m"]["tiny"].training
    task = restoration_task(
        "edvr_m", write.EDVR, training, *(workspace / "data" / store for store in write.STORES)
    )
    steps: list[int] = []
    ended = loop.fit(
        task,
        training,
        resume=state.newest(workspace / "last.pt", print),
        on_log=lambda step, _: steps.append(step),
    )
    assert steps == [3, 4]
    # A step moves weights by up to 2.5e-4.
    torch.testing.assert_close(
        ended["learners"]["restorer"]["network"], torch.load("ended.pt"), atol=1e-5, rtol=0
    )


@pytest.mark.slow
@each_release
def test_results_show_the_figures_that_they_showed(release: str, workspace: Path, vsr: Vsr) -> None:
    shown = json.loads(vsr("compare", "bicubic", "plain", "guided", "--json").out)
    for now, released in zip(shown, recorded(release)["compared"], strict=True):
        assert {key: now[key] for key in released} == pytest.approx(released)
    cells = {cell.method: cell for cell in results.load(workspace / "results")}
    plain = cells["plain"]
    assert cells["guided"].prior["model"]["backend"] == "felzenszwalb" and plain.lr == (12, 12)
    assert len(plain.samples()) == plain.frames()["clip"].nunique() == 2
    assert vsr("report").code == 0
    for file in "index.html", "report.md":
        text = (workspace / "report" / file).read_text()
        assert f"{plain.cost.parameters:,}" in text and f"passes of {plain.timing.window}" in text


@each_release
@pytest.mark.usefixtures("upgrades_here")
def test_mlflow_has_the_runs_and_continues_them(release: str, workspace: Path) -> None:
    tracking.preflight()
    runs = {tags["vsr.name"]: run for run, tags in tracking.find_runs("vsr/methods").items()}
    assert {"plain", "guided"} <= runs.keys()
    key = saved_network.read(workspace / "data/trained/plain")["run_key"]
    run = tracking.Run.find_or_create(name="plain", run_key=key, params={}, tags={}, inputs=[])
    assert run == runs["plain"]
    run.artifact(workspace / "params.yaml")
    assert len(list((workspace / "mlruns").rglob("params.yaml"))) == 1


@pytest.mark.slow
@pytest.mark.parametrize("release", [LAST])
@pytest.mark.parametrize("revision", [None, "of_a_later_mlflow"])
def test_mlflow_keeps_its_former_file(release: str, revision: str | None, workspace: Path) -> None:
    def content(file: Path) -> list[str]:
        with closing(sqlite3.connect(file)) as database:
            return list(database.iterdump())

    file = workspace / "mlflow.db"
    if revision:
        with closing(sqlite3.connect(file)) as database, database:
            database.execute("UPDATE alembic_version SET version_num = ?", (revision,))
    before = content(file)
    if revision:
        with pytest.raises(VSRError, match="cannot upgrade .*of_a_later_mlflow"):
            tracking.preflight()
        assert content(file) == before and not list(workspace.glob("mlflow.db.*-*"))
    else:
        tracking.preflight()
        (former,) = workspace.glob("mlflow.db.*-*")
        tracking.preflight()  # finds the tables current
        assert content(former) == before != content(file)


@pytest.mark.slow
@pytest.mark.parametrize("release", [LAST])
@pytest.mark.usefixtures("upgrades_here")
def test_mlflow_ranks_the_runs_that_it_has(release: str, workspace: Path) -> None:
    tracking.preflight()
    before = tracking.find_runs(tracked.EVALUATIONS)
    (workspace / "report").mkdir(exist_ok=True)
    tracked.report(workspace / "report", results.load(workspace / "results"), params.load())
    after = tracking.find_runs(tracked.EVALUATIONS)
    assert after.keys() == before.keys() and "all-results" in tracking.view_addresses(empty=False)
    assert sorted(tags["PSNR rank"] for tags in after.values()) == ["1 of 2", "2 of 2", "reference"]


@pytest.mark.slow
@each_release
def test_restore_takes_the_prior_and_channels_last(release: str, workspace: Path, vsr: Vsr) -> None:
    assert vsr("export", "data/lr/parallax/bi_x4", "lr").code == 0
    clip, weights = (
        sorted(Path("lr").iterdir())[0],
        ("--weights", "data/trained/guided/model.safetensors"),
    )
    assert vsr("restore", clip, "recorded", *weights).code == 0
    assert (
        vsr("restore", clip, "named", *weights, "--prior", "segments", "--channels-last").code == 0
    )
    assert np.shape(pngs(Path("named"))) == (3, 48, 48, 3)
    assert np.array_equal(pngs(Path("named")), pngs(Path("recorded")))
    Path("params.yaml").write_text(
        Path("params.yaml").read_text().replace("min_size: 8", "min_size: 9")
    )
    assert "is another one" in error(vsr("restore", clip, "other", *weights, "--prior", "segments"))


@pytest.mark.parametrize("channels_last", [False, True])
def test_channels_last_chooses_the_layout_on_a_gpu(
    channels_last: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    network = models.create("edvr_m", **write.EDVR)
    monkeypatch.setattr(torch.nn.Parameter, "is_cuda", True)
    accelerate(network, Speed(channels_last=channels_last))
    assert (
        network.conv_first.weight.is_contiguous(memory_format=torch.channels_last) == channels_last
    )


def newer(what: str, path: Path, known: int = 2) -> str:
    return f"the {what} {path} has format version {known + 1}, and this vsr reads up to version {known}: upgrade vsr."


def refusal(read: Any, *arguments: Any) -> str:
    with pytest.raises(VSRError) as raised:
        read(*arguments)
    return str(raised.value)


@pytest.mark.parametrize("release", [SECOND])
def test_new_files_state_their_version_and_newer_ones_are_refused(workspace: Path) -> None:
    trained, result = workspace / "data/trained/plain", workspace / RESULT
    measured, weights = result.with_name(results.MEASURED), trained / saved_network.WEIGHTS
    saved_network.write(trained, networks.load(weights), {"name": "plain"})
    results.write(result, results.read(result), [], {})
    results.write_measured(measured, *results.read_measured(measured))
    for what, path, read in (
        ("record of a network", trained / saved_network.RECORD, saved_network.read),
        ("result", result / results.METRICS, results.read),
        ("measurement", measured / results.TIMING, results.read_measured),
        ("measurement", measured / results.COST, results.read_measured),
    ):
        assert json.loads(path.read_text())["version"] == 2
        path.write_text('{"version": 3}')
        assert refusal(read, path.parent) == newer(what, path)

    with safetensors.safe_open(weights, "pt") as file:
        assert json.loads(file.metadata()["vsr"])["version"] == 2
    safetensors.torch.save_file({}, weights, {"vsr": '{"version": 4}'})
    assert refusal(networks.load, weights) == newer("network", weights, known=3)

    last = workspace / "last.pt"
    state.save(state.load(last), last)
    state.save(state.load(last), last)
    assert [torch.load(path)["version"] for path in workspace.glob("*last.pt")] == [2, 2]
    torch.save({"version": 4}, last)
    assert refusal(state.newest, last, print) == newer(
        "training state", last, known=3
    )  # although the previous one can be read

    manifest = workspace / "data/hr/parallax/manifest.parquet"
    pq.write_table(pq.read_table(manifest).replace_schema_metadata({"version": "2"}), manifest)
    assert refusal(Store, manifest.parent) == newer("clip store", manifest.parent, known=1)
