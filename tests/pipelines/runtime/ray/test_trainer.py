"""Training runs on Ray Train: killed, resumed, finished and failed ones."""

from __future__ import annotations

import os
import re
import sys
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
import psutil
import pytest
import ray
import torch
from torch import Tensor

from pipelines.runtime.ray import checkpoint_copies, trainer
from pipelines.runtime.scheduler.running import stage_environment
from pipelines.support.errors import VSRError
from pipelines.training import loop
from pipelines.training.batches.batch import Batch
from pipelines.training.state import State, final_weights, load
from tests.support.networks.line_task import SCHEDULE, Line, make

ray.cloudpickle.register_pickle_by_value(
    sys.modules[__name__]
)  # workers do not have the tests on their path


@dataclass
class FileTracker:
    """Writes what it is given to a file."""

    path: Path

    def curves(self, points: dict[int, dict[str, float]]) -> None:
        with self.path.open("a") as file:
            file.writelines(
                f"{step} {','.join(sorted(values))}\n" for step, values in points.items()
            )

    def images(self, step: int, images: dict[str, np.ndarray]) -> None:
        with self.path.open("a") as file:
            file.write(f"{step} image {','.join(images)}\n")


@dataclass
class Listening(Line):
    """Notes the addresses at which its worker listens."""

    def loss(self, learner: str, batch: Batch) -> dict[str, Tensor]:
        with (self.folder / "listening").open("a") as file:
            for port in psutil.Process().net_connections():
                if port.status == psutil.CONN_LISTEN:
                    file.write(port.laddr.ip.removeprefix("::ffff:") + "\n")
        return super().loss(learner, batch)


@pytest.mark.slow
def test_a_run_goes_on_whatever_stops_it(cluster: None, tmp_path: Path) -> None:
    """One of two workers is killed before the checkpoint of step 8 is written, then step 10 finds a
    damaged clip; one worker alone brings the run to its end.
    """
    said: list[str] = []
    arguments = {"name": "line", "storage": tmp_path / "store", "say": said.append}

    def steps() -> list[int]:
        return [int(line) for line in (tmp_path / "steps-0").read_text().split()]

    with pytest.raises(VSRError, match=r"^the clip 'x' is damaged: make it again\.$"):
        trainer.run(
            partial(make, tmp_path, Listening, kill_at=8, wrong_at=10),
            SCHEDULE,
            workers=trainer.Workers(2, 1, False),
            **arguments,
        )  # type: ignore[arg-type]
    # Batches are prepared ahead, so some after step 8 were made as well.
    assert [steps().count(step) for step in range(8)] == [1] * 4 + [
        2
    ] * 4 and "resuming at step 4/12" in said
    tracker = FileTracker(tmp_path / "tracked")
    alone = trainer.Workers(1, 1, False)
    (tmp_path / "steps-0").unlink()
    final = trainer.run(
        partial(make, tmp_path), SCHEDULE, workers=alone, tracker=tracker, **arguments
    )  # type: ignore[arg-type]
    assert (
        sorted(steps()) == list(range(8, 12))
        and "resuming at step 8/12" in said
        and said[-1].startswith("step 12/12")
    )
    logged = (tmp_path / "tracked").read_text()
    assert "system/cpu_utilization_percentage" in logged
    tracked = re.sub(r"system/\w+,", "", logged).splitlines()
    assert set((tmp_path / "listening").read_text().split()) == {"127.0.0.1"}
    assert {
        "12 gradient,loss,rate,samples_per_second,steps_per_second,waiting,workers",
        "12 validation/slope",
        "12 image dot",
    } <= set(tracked)
    state = load(final)
    undisturbed = loop.fit(make(tmp_path), SCHEDULE)
    assert state["step"] == 12
    for key, value in final_weights(undisturbed).items():
        torch.testing.assert_close(final_weights(state)[key], value, rtol=1e-4, atol=1e-5)
    # A finished run is not touched again: nothing could be built now.
    (tmp_path / "steps-0").unlink()
    assert trainer.run(partial(make, tmp_path), SCHEDULE, **arguments) == final  # type: ignore[arg-type]
    assert not (tmp_path / "steps-0").exists()


@dataclass
class Mistaken(Line):
    """Has a mistake in its code."""

    def loss(self, learner: str, batch: Batch) -> dict[str, Tensor]:
        return {"square": batch["x"].new_zeros(batch["x"].shape[5])}


@pytest.mark.slow
def test_an_error_in_the_code_names_its_line(cluster: None, tmp_path: Path) -> None:
    line = next(
        number
        for number, text in enumerate(Path(__file__).read_text().splitlines(), 1)
        if "shape[5])}" in text
    )
    said: list[str] = []
    with pytest.raises(
        VSRError,
        match=rf"the code: IndexError: tuple index out of range \(.*test_trainer.py, line {line}\)",
    ):
        trainer.run(
            partial(make, tmp_path, Mistaken),
            SCHEDULE,
            name="line",
            storage=tmp_path,
            workers=trainer.Workers(1, 1, False),
            say=said.append,
        )
    assert not said  # there was no other attempt


@pytest.mark.slow
def test_a_training_resumes_from_its_copy_in_s3(
    cluster: None, tmp_path: Path, s3: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The disk with its checkpoints is lost."""
    monkeypatch.setenv("VSR_CHECKPOINTS", "s3://bucket/some/where")
    said: list[str] = []
    alone = trainer.Workers(1, 1, False)

    def train(disk: str, **options: int) -> State:
        arguments = {
            "name": "line",
            "storage": tmp_path / disk,
            "workers": alone,
            "say": said.append,
        }
        return load(trainer.run(partial(make, tmp_path, **options), SCHEDULE, **arguments))  # type: ignore[arg-type]

    with pytest.raises(VSRError, match="the clip 'x' is damaged"):
        train("first", wrong_at=10)
    assert "some/where/line/last.pt" in [
        each["Key"] for each in s3.list_objects_v2(Bucket="bucket")["Contents"]
    ]
    assert train("second")["step"] == 12
    assert (
        "fetched the checkpoint from s3://bucket/some/where" in said
        and "resuming at step 8/12" in said
    )
    for address, shown in (
        ("s3://none", "s3://none"),
        ("s3://a:secret@none", "none"),
        ("bucket/some", "bucket/some"),
    ):
        monkeypatch.setenv("VSR_CHECKPOINTS", address)
        with pytest.raises(VSRError, match=f"VSR_CHECKPOINTS is '{shown}', which cannot be used"):
            train("third")


@pytest.mark.slow
def test_a_training_continues_when_its_checkpoints_cannot_be_copied(
    tmp_path: Path, s3_server: Any, s3: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("VSR_CHECKPOINTS", "s3://bucket")
    said: list[str] = []
    with checkpoint_copies.copying(tmp_path / "last.pt", said.append):
        s3_server.stop()
        (tmp_path / "last.pt").touch()
    (line,) = said
    assert line.startswith("the checkpoint cannot be copied to s3://bucket (") and line.endswith(
        "); the training continues"
    )


@pytest.mark.slow
def test_ctrl_c_ends_a_training_which_can_then_go_on(cluster: None, tmp_path: Path) -> None:
    said: list[str] = []
    arguments = {
        "name": "line",
        "storage": tmp_path,
        "workers": trainer.Workers(1, 1, False),
        "say": said.append,
    }
    with pytest.raises(KeyboardInterrupt):
        trainer.run(partial(make, tmp_path, interrupt=os.getpid()), SCHEDULE, **arguments)  # type: ignore[arg-type]
    trainer.remove_reservations()  # as the end of the connection does
    final = trainer.run(partial(make, tmp_path), SCHEDULE, **arguments)  # type: ignore[arg-type]
    assert "resuming at step 4/12" in said and load(final)["step"] == 12


@pytest.mark.slow
def test_a_training_whose_controller_is_killed_does_not_wait_for_ever(
    cluster: None, tmp_path: Path
) -> None:
    """Its ranks have all cores, until they are ended as well."""
    said: list[str] = []
    build, workers = partial(make, tmp_path, kill_controller_at=8), trainer.Workers(2, 1, False)
    final = trainer.run(
        build, SCHEDULE, name="line", storage=tmp_path / "store", workers=workers, say=said.append
    )
    assert (tmp_path / "controller_killed").exists() and load(final)["step"] == 12
    assert "resuming at step 4/12" in said and any(
        line.startswith("a training worker failed (") for line in said
    )


@pytest.mark.long
def test_a_training_takes_up_resources_that_came_back(
    cluster: None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """One of two workers is killed, and its core seems lost until the next attempt has begun."""
    said: list[str] = []
    workers = trainer.Workers(2, 1, False)
    counts = iter((1, 2))
    monkeypatch.setattr(
        trainer.Workers, "remaining", lambda workers, batch: trainer.Workers(next(counts), 1, False)
    )
    build = partial(make, tmp_path, kill_at=4)
    final = trainer.run(
        build, SCHEDULE, name="line", storage=tmp_path, workers=workers, say=said.append
    )
    fewer, more = [line for line in said if "resuming from" in line]
    assert fewer.endswith(": resuming from the last checkpoint with 1 instead of 2 workers")
    assert more == "more workers fit: resuming from the last checkpoint with 2 instead of 1 workers"
    assert "resuming at step 4/12" in said and load(final)["step"] == 12


def test_fewer_workers_remain_after_the_loss_of_a_node(monkeypatch: pytest.MonkeyPatch) -> None:
    """All of them have a share of the batch, and they are as many as before when the node is back."""
    nodes = [
        {"Alive": True, "Resources": {"CPU": 8.0, "GPU": 4.0}},
        {"Alive": True, "Resources": {"CPU": 8.0, "GPU": 4.0}},
    ]
    monkeypatch.setattr(ray, "nodes", lambda: nodes)
    six = trainer.Workers(6, 2, True)
    assert six.room() == 8 and six.remaining(12) == six
    nodes[1]["Alive"] = False
    assert six.room() == 4 and [six.remaining(batch).count for batch in (12, 6, 7)] == [4, 3, 4]
    nodes[0]["Alive"] = False
    assert six.remaining(12).count == 1


@pytest.mark.slow
def test_workers_from_the_environment(cluster: None, monkeypatch: pytest.MonkeyPatch) -> None:
    for variable in ("VSR_TRAIN_WORKERS", "VSR_TRAIN_CPUS"):
        monkeypatch.delenv(variable, raising=False)
    gpus = int(ray.cluster_resources().get("GPU", 0))
    for found, batch, count in (
        (0, 4, 1),
        (1, 4, 1),
        (2, 4, 2),
        (3, 4, 2),
        (8, 4, 4),
        (8, 1, 1),
        (5, 15, 5),
    ):
        with monkeypatch.context() as patched:
            patched.setattr(
                ray,
                "nodes",
                lambda found=found: [
                    {"Alive": True, "Resources": {"CPU": 16.0, "GPU": float(found)}}
                ],
            )
            workers = trainer.Workers.from_environment(batch)
            assert (workers.count, workers.gpu) == (count, found > 0)
            assert workers.remaining(batch) == workers
    with monkeypatch.context() as patched:
        head, gpu_node = {"CPU": 64.0}, {"CPU": 16.0, "GPU": 4.0}
        patched.setattr(
            ray,
            "nodes",
            lambda: [{"Alive": True, "Resources": node} for node in (head, gpu_node, gpu_node)],
        )
        assert trainer.Workers.from_environment(8) == trainer.Workers(8, 4, True)
        patched.setenv("VSR_TRAIN_CPUS", "17")
        with pytest.raises(
            VSRError,
            match="needs 8 workers with a GPU and 17 CPU each, but the cluster has room for 0: lower",
        ):
            trainer.Workers.from_environment(8)
    if not gpus:
        monkeypatch.setenv("VSR_TRAIN_WORKERS", "2")
        assert trainer.Workers.from_environment(4) == trainer.Workers(2, 1, False)
        with monkeypatch.context() as patched:
            patched.setenv("VSR_TRAIN_SHARDED", "1")
            assert trainer.Workers.from_environment(4) == trainer.Workers(2, 1, False, sharded=True)
        monkeypatch.setenv("VSR_TRAIN_WORKERS", "3")
        with pytest.raises(
            VSRError, match="needs 3 workers with 1 CPU each, but the cluster has room for 2: lower"
        ):
            trainer.Workers.from_environment(3)
        monkeypatch.setenv("VSR_TRAIN_WORKERS", "2")
    monkeypatch.setenv("VSR_TRAIN_CPUS", "1")
    assert trainer.Workers.from_environment(4).cpus == 1
    monkeypatch.setenv("VSR_TRAIN_CPUS", "4096")
    with pytest.raises(VSRError, match="with .*4096 CPU each, but the cluster has room for 0"):
        trainer.Workers.from_environment(4)
    monkeypatch.setenv("VSR_TRAIN_CPUS", "two")
    with pytest.raises(VSRError, match="VSR_TRAIN_CPUS is 'two'"):
        trainer.Workers.from_environment(4)


@pytest.mark.parametrize(
    ("nodes", "count", "jobs", "expected"),
    [
        ([(32, 4)], None, 1, trainer.Workers(4, 8, True)),
        ([(96, 8)], None, 4, trainer.Workers(8, 12, True)),
        ([(16, 0)], "2", 1, trainer.Workers(2, 8, False)),
        ([(16, 0)], None, 4, trainer.Workers(1, 4, False)),
        ([(4, 0), (8, 1), (8, 1)], None, 4, trainer.Workers(2, 8, True)),
        ([(32, 0), (8, 1)], None, 1, trainer.Workers(1, 8, True)),
        ([(2, 0)], None, 3, trainer.Workers(1, 1, False)),
    ],
    ids=[
        "4 GPUs",
        "8 GPUs",
        "no GPU, 2 workers",
        "no GPU",
        "small head",
        "large head",
        "more stages than cores",
    ],
)
def test_parallel_stages_leave_room_for_a_training(
    monkeypatch: pytest.MonkeyPatch,
    nodes: list[tuple[int, int]],
    count: str | None,
    jobs: int,
    expected: trainer.Workers,
) -> None:
    """As `vsr repro` starts it, on nodes with so many cores and GPUs."""
    monkeypatch.delenv("VSR_TRAIN_CPUS", raising=False)
    monkeypatch.delenv("VSR_TRAIN_WORKERS", raising=False)
    monkeypatch.setenv("VSR_WORKERS", str(nodes[0][0]))  # the first node runs `vsr repro`
    if count:
        monkeypatch.setenv("VSR_TRAIN_WORKERS", count)
    found = [
        {"Alive": True, "Resources": {"CPU": float(cpus), "GPU": float(gpus)}}
        for cpus, gpus in nodes
    ]
    monkeypatch.setattr(ray, "nodes", lambda: found)
    monkeypatch.setattr(os, "environ", stage_environment(jobs))
    assert trainer.Workers.from_environment(8) == expected


@dataclass
class Refusing(Line):
    """Raises an error that could be transient, but is not."""

    def loss(self, learner, batch):
        raise RuntimeError("no kernel for this shape")


@pytest.mark.slow
def test_an_error_that_repeats_itself_is_not_taken_for_an_outage(cluster, tmp_path):
    said = []
    with pytest.raises(VSRError, match="same error twice.*no kernel for this shape"):
        trainer.run(
            partial(make, tmp_path, Refusing),
            SCHEDULE,
            name="line",
            storage=tmp_path,
            workers=trainer.Workers(1, 1, False),
            say=said.append,
        )
    assert sum("resuming" in line for line in said) == 1


def test_more_workers_than_samples_are_not_used(caplog, monkeypatch):
    monkeypatch.setattr(ray, "nodes", lambda: [{"Alive": True, "Resources": {"CPU": 64, "GPU": 8}}])
    monkeypatch.setenv("VSR_TRAIN_WORKERS", "8")
    assert trainer.Workers.from_environment(2).count == 2
    assert caplog.messages == ["VSR_TRAIN_WORKERS is 8, but the batch size is 2: using 2"]


def test_checkpoints_follow_the_clock_between_validations(tmp_path, monkeypatch):
    schedule = SCHEDULE.model_copy(update={"validate_every": 100})
    minutes, saved = [], []
    with monkeypatch.context() as patched:
        patched.setattr(loop.time, "time", lambda: 60.0 * sum(minutes))
        loop.fit(
            make(tmp_path),
            schedule,
            on_log=lambda *_: minutes.append(2),
            on_checkpoint=lambda step, _: saved.append(step),
            checkpoint_every=600,
        )
    assert saved == [5, 10, 12]
