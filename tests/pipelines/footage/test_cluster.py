"""`vsr restore --cluster` writes what one machine writes."""

import pickle
import subprocess
import sys
import time
from functools import partial

import numpy as np
import pytest

import models
from pipelines import api
from pipelines.clips import video
from pipelines.clips.video import remux
from pipelines.footage import parts
from pipelines.footage.pieces import Pieces
from pipelines.footage.restore_command import restore_files
from pipelines.restoring.scenes import restore_scenes
from pipelines.restoring.sizes import Wanted
from pipelines.restoring.speed import PLAIN
from tests.pipelines.restoring.test_scenes import Memory, Middle, Running
from tests.support.front_door import moving, put

pytestmark = pytest.mark.usefixtures("one_thread")
OPTIONS = api.FileOptions(window=6, overlap=1, scale=2, alpha=True)


@pytest.fixture(autouse=True)
def short_parts(monkeypatch):
    monkeypatch.setattr(parts, "FRAMES", 4)
    monkeypatch.setattr(remux, "PART", 8)


class InProcess:
    """Workers that run copies of their tasks here; the task with the number `failing` fails."""

    count = 1
    device = "cpu"

    def __init__(self, failing=None):
        self.failing = failing
        self.tasks = self.chains = 0

    def chain(self, tasks):
        self.chains += 1
        for task in tasks:
            self.tasks += 1
            if self.tasks == self.failing:
                raise api.VSRError("lost")
            yield from pickle.loads(pickle.dumps(task))()


def contents(folder):
    return {file.relative_to(folder): file.read_bytes() for file in folder.rglob("*.*")}


@pytest.mark.parametrize(
    "pieces",
    [Pieces(7, 2), Pieces(7, 2, short_end=True, restarts=True), Pieces(7, 2, True, 4, 0)],
)
@pytest.mark.parametrize(
    "create", [Memory, Middle, Running, partial(models.create, "cascade", interpolate="linear")]
)
def test_parts_give_the_frames_of_an_undivided_run(create, pieces):
    network, clip, cuts = create(), moving(26, 4, 8), [1, 18, 20]
    model = api.Model(network, None, "cpu", PLAIN)
    sizes = Wanted().of(network, (4, 8))
    whole = list(restore_scenes(network, clip, cuts, priors={}, **vars(pieces)))
    inputs = [((frame, {}),) for frame in clip]
    for first in 0, 1, 11, len(whole) - 1:
        divided = parts.divide(network, inputs, cuts, pieces, range(first, len(whole)))
        frames = [frame for part in divided for (frame,) in part.restored(model, pieces, sizes)]
        assert np.array_equal(frames, whole[first:])


def test_a_state_that_cannot_be_cut_limits_a_scene(monkeypatch):
    monkeypatch.setattr(parts, "MAX_BYTES", 1000)
    network = Running()
    network.name = "running"
    inputs = [((frame, {}),) for frame in moving(20, 4, 8)]
    assert len(list(parts.divide(network, inputs, [], Pieces(5, restarts=True), range(20)))) == 4
    with pytest.raises(api.VSRError, match="leave --cluster out"):
        list(parts.divide(network, inputs, [], Pieces(5), range(20)))


def test_the_clips_of_a_folder_share_the_workers_and_fail_alone(tmp_path):
    model, clip, source = api.load(), moving(4, 16, 16), tmp_path / "in"
    put(source / "a", [np.dstack([frame, frame[..., 0]]) for frame in clip])
    put(source / "b", [*clip, *(frame // 8 for frame in clip)])
    put(source / "c", clip)
    report = restore_files(model, source, tmp_path / "one", OPTIONS)
    assert report == restore_files(model, source, tmp_path / "all", OPTIONS, workers := InProcess())
    assert workers.chains == 1 and report["b"]["cuts"] == [4]
    with pytest.raises(api.VSRError, match="1 of 3 clips failed.*\n  b: lost"):
        restore_files(model, source, tmp_path / "resumed", OPTIONS, InProcess(failing=3))
    restore_files(model, source, tmp_path / "resumed", OPTIONS, InProcess())
    assert (
        contents(tmp_path / "one") == contents(tmp_path / "all") == contents(tmp_path / "resumed")
    )


def test_a_video_resumes_to_the_same_file(tmp_path):
    model, source = api.load(), tmp_path / "in.mp4"
    video.encode(moving(20, 16, 16), source, 25)
    restore_files(model, source, tmp_path / "one.mp4", OPTIONS)
    with pytest.raises(api.VSRError, match="lost"):
        restore_files(model, source, tmp_path / "out.mp4", OPTIONS, InProcess(failing=5))
    restore_files(model, source, tmp_path / "out.mp4", OPTIONS, workers := InProcess())
    assert workers.tasks <= 2
    assert (tmp_path / "out.mp4").read_bytes() == (tmp_path / "one.mp4").read_bytes()


def lose_a_node(folder):
    """Restore on two nodes, and kill the second when its worker is at work."""
    import psutil

    from benchmarks.support.nodes import one_core_nodes

    command = [sys.executable, "-m", "pipelines.cli", "restore", "in.mp4", "out.mp4", "--cluster"]
    with one_core_nodes(2) as cluster:
        (second,) = cluster.worker_nodes
        raylet = psutil.Process(second.all_processes["raylet"][0].process.pid)
        with subprocess.Popen([*command, "--window", "20"], cwd=folder) as run:
            while run.poll() is None and not any(
                "_Actor.stream" in str(child.as_dict(["cmdline"])) for child in raylet.children()
            ):
                time.sleep(0.05)
            for process in raylet, *raylet.children():
                process.kill()
    sys.exit(run.returncode)


@pytest.mark.slow
def test_the_file_is_the_same_when_a_node_is_killed(tmp_path, monkeypatch):
    monkeypatch.undo()
    video.encode(moving(400, 16, 16), tmp_path / "in.mp4", 25)
    restore_files(api.load(), tmp_path / "in.mp4", tmp_path / "one.mp4", api.FileOptions(window=20))
    program = f"from {__name__} import lose_a_node; lose_a_node({str(tmp_path)!r})"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True)
    assert done.returncode == 0 and "a worker was lost" in done.stderr, done.stderr
    assert (tmp_path / "out.mp4").read_bytes() == (tmp_path / "one.mp4").read_bytes()


@pytest.mark.slow
def test_results_and_errors_come_in_order_and_tasks_are_taken_late(cluster):
    from pipelines.runtime.ray.ordered import Workers

    taken = []

    def task(number):
        if number == 30:
            raise api.VSRError("bad task")
        time.sleep(0.3 * (number == 0))
        yield number

    def tasks(count):
        for number in range(count):
            taken.append(number)
            yield partial(task, number)
        raise api.VSRError("bad clip")

    for count, message in (1000, "bad task"), (30, "bad clip"):
        taken.clear()
        results = Workers(2, 0).chain(tasks(count))
        for number in range(30):
            assert next(results) == number and len(taken) <= number + 8
        with pytest.raises(api.VSRError, match=message):
            next(results)
