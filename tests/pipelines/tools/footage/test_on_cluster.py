"""`vsr restore --cluster` writes what one machine writes."""

import os
import pickle
import socket
import subprocess
import sys
import time
from contextlib import nullcontext, suppress
from functools import partial

import numpy as np
import pytest
import torch

import models
from models.lite_fast import LiteFast
from pipelines import api
from pipelines.clips import video
from pipelines.clips.video import remux
from pipelines.restoring import measure
from pipelines.restoring.scenes import restore_scenes
from pipelines.restoring.sizes import Wanted
from pipelines.restoring.speed import PLAIN
from pipelines.runtime.processes import descendants
from pipelines.runtime.workers import SizedTask
from pipelines.tools.footage import on_cluster as on_workers
from pipelines.tools.footage import parts
from pipelines.tools.footage.pieces import Pieces
from pipelines.tools.footage.restore_command import restore_files
from tests.pipelines.restoring.test_scenes import Memory, Middle, Running
from tests.support.front_door import moving, put
from tests.support.networks.chunked import Summing

pytestmark = pytest.mark.usefixtures("one_thread")
OPTIONS = api.FileOptions(window=6, overlap=1, scale=2, alpha=True)


@pytest.fixture(autouse=True)
def short_parts(monkeypatch):
    monkeypatch.setattr(parts, "FRAMES", 4)
    monkeypatch.setattr(on_workers, "FRAMES", 4)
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


class Relaying(InProcess):
    """Workers that hand states over, as `ordered.Workers` does."""

    max_bytes = 1

    def chain(self, tasks):
        state = None
        for task in tasks:
            self.tasks += 1
            task, state = pickle.loads(pickle.dumps((task, state)))
            if self.tasks == self.failing:
                raise api.VSRError("lost")
            state = yield from task(state) if getattr(task, "continues", False) else task()


def contents(folder):
    return {file.relative_to(folder): file.read_bytes() for file in folder.rglob("[!.]*.*")}


@pytest.mark.parametrize(
    "pieces",
    [Pieces(7, 2), Pieces(7, 2, short_end=True, restarts=True), Pieces(7, 2, True, 4, 0)],
)
@pytest.mark.parametrize(
    "create",
    [Memory, Middle, Running, Summing, partial(models.create, "cascade", interpolate="linear")],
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


@pytest.mark.parametrize("name", ["lite_fast", "safmn", "realesr_general", "bicubic"])
def test_a_network_without_state_is_split_anywhere(name, monkeypatch):
    monkeypatch.setattr(parts, "MAX_BYTES", 1)
    inputs = [((frame, {}),) for frame in moving(20, 4, 8)]
    divided = parts.divide(models.create(name), inputs, [], Pieces(30), range(20))
    assert [(len(part.kept), part.continues) for part in divided] == [(4, False)] * 5


def test_a_state_is_handed_through_a_shot_of_any_length(tmp_path, monkeypatch):
    monkeypatch.setattr(parts, "MAX_BYTES", 5 * 16 * 16 * 3 * 2)
    model, source = api.load("dap_lite"), tmp_path / "in.mp4"
    clip = moving(18, 16, 16)
    video.encode([*(frame // 8 for frame in clip[:6]), *clip], source, 25)
    report = restore_files(model, source, tmp_path / "one.mp4", OPTIONS)
    assert [entry["cuts"] for entry in report.values()] == [[6]]
    with pytest.raises(api.VSRError, match="lost"):
        restore_files(model, source, tmp_path / "out.mp4", OPTIONS, Relaying(failing=6))
    restore_files(model, source, tmp_path / "out.mp4", OPTIONS, workers := Relaying())
    assert workers.tasks == 5  # the first shot is not restored again
    assert (tmp_path / "out.mp4").read_bytes() == (tmp_path / "one.mp4").read_bytes()


def on_a_small_gpu(task, side):
    """Run a task with a simulated GPU, which holds frames of 128x128 and claims room for `side`."""
    prepared, restore = parts.prepared, LiteFast.restore

    def on_cpu(network, device, speed, *how):
        assert (device, speed.precision) == ("cuda", "bfloat16")
        return prepared(network, "cpu", PLAIN, *how)

    def limited(network, frames):
        if frames[0, 0].numel() > 128**2:
            raise torch.OutOfMemoryError
        return restore(network, frames)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(torch.cuda, "is_bf16_supported", lambda **_: True)
        patch.setattr(torch.cuda, "mem_get_info", lambda: (side**2, 0))
        patch.setattr(measure, "TRIAL", 16)
        patch.setattr(measure, "memory_per_pixel", lambda *_: 1.5)
        patch.setattr(parts, "prepared", on_cpu)
        patch.setattr(LiteFast, "restore", limited)
        results = list(pickle.loads(pickle.dumps(task))())
    yield from results


class SmallGpu(InProcess):
    device = "cuda"

    def __init__(self, side):
        super().__init__()
        self.side = side

    def chain(self, tasks):
        for task in tasks:
            yield from on_a_small_gpu(task, self.side)


@pytest.mark.parametrize(
    ("side", "said"), [(130, "restoring tiles of 128"), (300, "continuing in tiles of 128")]
)
def test_a_head_without_a_gpu_lets_the_worker_decide(vsr, tmp_path, monkeypatch, side, said):
    monkeypatch.setattr(measure, "TRIAL", 16)
    workers = SmallGpu(side)
    monkeypatch.setattr("pipelines.runtime.ray.ordered.workers", lambda **_: nullcontext(workers))
    for name in "ab":
        put(tmp_path / "in" / name, moving(1, 132, 200))
    command = "restore", tmp_path / "in", "--weights", "lite_fast", "--scale", 1
    done = vsr(*command, tmp_path / "all", "--cluster", "--fast", "--device", "cuda")
    assert done.code == 0 and "restoring in bfloat16, as this GPU" in done.err
    assert done.err.count(said) == 1
    assert vsr(*command, tmp_path / "one", "--tile", 128).code == 0
    assert contents(tmp_path / "all") == contents(tmp_path / "one")


def restore_on_a_node_with_a_small_gpu():
    """Run `vsr` with this program's arguments, on a head without a GPU and a node with one."""
    from benchmarks.support.nodes import one_core_nodes
    from pipelines import cli
    from pipelines.runtime.ray import pool, pool_actor
    from pipelines.runtime.ray.ordered import Workers

    class Actor(pool.Actor):
        def started(self):
            pool_actor.device_here = lambda: "cuda"
            return super().started()

    chain, pool.Actor, measure.TRIAL = Workers.chain, Actor, 16
    Workers.chain = lambda self, tasks: chain(
        self, (partial(on_a_small_gpu, task, 300) for task in tasks)
    )
    with one_core_nodes(1) as nodes:
        nodes.add_node(num_cpus=1, num_gpus=1, object_store_memory=2**27)
        cli.main()


@pytest.mark.slow
@pytest.mark.long
def test_a_real_node_falls_back_to_tiles(vsr, tmp_path):
    command = ["restore", put(tmp_path / "in", moving(2, 132, 200)), "--weights", "lite_fast"]
    program = f"from {__name__} import restore_on_a_node_with_a_small_gpu as run; run()"
    remote = [sys.executable, "-c", program, *command, tmp_path / "all", "--cluster", "--fast"]
    done = subprocess.run(remote, capture_output=True, text=True)
    assert done.returncode == 0 and "continuing in tiles of 128" in done.stderr, done.stderr
    assert vsr(*command, tmp_path / "one", "--tile", 128).code == 0
    assert contents(tmp_path / "all") == contents(tmp_path / "one")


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
        restore_files(model, source, tmp_path / "out.mp4", OPTIONS, InProcess(failing=4))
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
            beside = {}
            while run.poll() is None and "Actor.stream" not in str(list(beside.values())):
                time.sleep(0.05)
                beside = descendants(psutil.Process.cmdline, raylet.pid)
            for process in raylet, *beside:
                with suppress(psutil.NoSuchProcess):  # workers end with their raylet
                    process.kill()
    sys.exit(run.returncode)


@pytest.mark.slow
@pytest.mark.long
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


@pytest.mark.slow
def test_a_worker_and_a_file_serve_again(cluster):
    from pipelines.runtime.ray.ordered import Workers

    def task(length):
        yield os.getpid(), bytes([length]) * length

    # One task at a time, so each gets the file of the one before, with its longer results.
    lengths = [200, 3, 100, 1]
    tasks = [SizedTask(partial(task, length), 1000) for length in lengths]
    workers = Workers(1, 0, max_bytes=1000, kept=[])
    processes, results = zip(*workers.chain(tasks), *workers.chain(tasks), strict=True)
    assert len(set(processes)) == 1
    assert list(results) == [bytes([length]) * length for length in 2 * lengths]


@pytest.mark.slow
def test_waiting_results_are_limited_in_bytes_and_states_are_handed_over(cluster, monkeypatch):
    from pipelines.restoring.runners import TooLarge
    from pipelines.runtime.ray import ordered

    def count(state=0):
        yield state
        return state + 1

    def exhaust():
        yield np.empty(2**60, np.uint8)

    most = 0
    receive = ordered._Spool.receive

    def watched(spool, clip, value):
        nonlocal most
        most = max(most, len(spool.files) + spool.finished.qsize())
        return receive(spool, clip, value)

    monkeypatch.setattr(ordered._Spool, "receive", watched)
    tasks = [SizedTask(count, 100, continues=number % 3 > 0) for number in range(9)]
    results = ordered.Workers(2, 0, max_bytes=200).chain([*tasks, exhaust])
    for number in range(9):
        assert next(results) == number % 3
        time.sleep(0.3)
    with pytest.raises(TooLarge):
        next(results)
    assert most <= 2
    with pytest.raises(api.VSRError, match="GB free, and one part .* set TMPDIR"):
        next(ordered.Workers(2, 0).chain([SizedTask(count, 2**60)]))


@pytest.mark.parametrize("scheme", ["", "ray://", "http://"])
def test_a_machine_outside_the_cluster_is_told_at_once(scheme, monkeypatch):
    from pipelines.runtime.ray.cluster import preflight

    with socket.create_server(("127.0.0.1", 0)) as head:
        monkeypatch.setenv("RAY_ADDRESS", f"{scheme}127.0.0.1:{head.getsockname()[1]}")
        with pytest.raises(api.VSRError, match="a node of the.*: log in to a node.*vsr submit"):
            preflight()


def threads_on_a_node_with_gpus():
    """Print the threads of a worker on a node of eight cores that declares two GPUs."""
    import ray

    from benchmarks.support.nodes import one_core_nodes
    from pipelines.runtime.ray import pool
    from pipelines.runtime.ray.cluster import connect
    from pipelines.runtime.ray.driver import Driver

    def threads(driver):
        from models.native import routine

        pool.Actor(None, None, driver, 1)
        return routine.threads()

    with one_core_nodes(1) as nodes:
        nodes.add_node(num_cpus=8, num_gpus=2, object_store_memory=2**27)
        with connect():
            print(ray.get(ray.remote(num_gpus=1)(threads).remote(Driver.this())))


@pytest.mark.slow
def test_a_gpu_worker_has_its_share_of_the_cores():
    program = f"from {__name__} import threads_on_a_node_with_gpus as run; run()"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True)
    assert done.stdout.split()[-1:] == ["4"], done.stderr
