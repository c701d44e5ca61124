"""The pool: every clip accounted for, whatever happens to the workers."""

from __future__ import annotations

import errno
import os
import signal
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest.mock import patch

import numpy as np
import pytest
import ray

from pipelines.clips.storage import writer as writing
from pipelines.clips.store import ClipAttributes, ClipWriter, Frame, Store, assemble
from pipelines.runtime.ray import pool, shard_assembly, sizing, store_builder
from pipelines.runtime.ray.saved_results import SavedResults
from pipelines.support.console import progress
from pipelines.support.errors import VSRError

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("cluster")]


class Paint:
    """Makes a clip of noise; the job says what goes wrong: `die` names a file that says that it was
    killed, `exit_at` the result at which it ends its process unless the file `exited` is there.
    """

    def __call__(self, job: dict[str, Any]) -> Iterator[list[Frame] | ClipAttributes]:
        random = np.random.default_rng(job["seed"])
        for index in range(job.get("frames", 4)):
            self.exit(job, index)
            if index == 2 and job.get("raise"):
                raise VSRError(job["raise"])
            if index == 2 and "die" in job and not Path(job["die"]).exists():
                Path(job["die"]).touch()
                os.kill(os.getpid(), signal.SIGKILL)
            if "log" in job:
                with Path(job["log"]).open("a") as log:
                    log.write(f"{job['seed']}\n")
            yield [{"rgb": random.integers(0, 256, (16, 16, 3), np.uint8)}]
        self.exit(job, 4)
        yield ClipAttributes(split="test", fps=25, height=16, width=16)

    def exit(self, job: dict[str, Any], index: int) -> None:
        if job.get("exit_at") == index and not Path(job["exited"]).exists():
            if Path(job["exited"]).parent.is_dir():
                Path(job["exited"]).touch()
            os._exit(1)


def _build(jobs: dict[str, Any], folder: Path) -> Store:
    store_builder.build(
        jobs, Paint, {"out": (folder / "store", None)}, folder / "work", label="paint"
    )
    return Store(folder / "store")


def _bytes(folder: Path) -> list[bytes]:
    return [path.read_bytes() for path in sorted(folder.iterdir())]


def test_all_clips_in_the_order_of_the_jobs(tmp_path: Path) -> None:
    jobs = {f"clip{seed}": {"seed": seed, "frames": 9 - seed} for seed in range(6)}
    assert list(_build(jobs, tmp_path).clips) == list(jobs)
    alone = _build(dict(list(jobs.items())[3:4]), tmp_path / "alone")
    np.testing.assert_array_equal(alone.read("clip3"), Store(tmp_path / "store").read("clip3"))


@pytest.mark.parametrize("stages, sharing, actors", [("1", 600, 2), ("2", 600, 1), ("2", 0, 2)])
def test_short_work_keeps_to_its_share_of_two_cores(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, stages: str, sharing: int, actors: int
) -> None:
    monkeypatch.setenv("VSR_PARALLEL_STAGES", stages)
    monkeypatch.setattr(pool, "_SHARING_SECONDS", sharing)
    monkeypatch.setattr(pool.Pool, "_stage_start", None)
    with patch.object(
        pool.Pool, "_start_actor", autospec=True, side_effect=pool.Pool._start_actor
    ) as start:
        _build({f"clip{seed}": {"seed": seed} for seed in range(4)}, tmp_path)
        assert start.call_count == actors
        pool.Pool._stage_start -= sharing  # a later pool of a long stage does not wait again
        _build({f"clip{seed}": {"seed": seed} for seed in range(4)}, tmp_path / "later")
        assert start.call_count == actors + 2


@pytest.mark.parametrize(
    "nodes, free, stages, workers, cores",
    [
        ([16], 16, 1, 4, 4),
        ([16], 16, 2, 4, 2),
        ([16], 9, 1, 4, 2),
        ([2], 2, 1, 2, 1),
        ([4, 32], 36, 1, 1, 32),
        ([8, 8], 8, 1, 1, 1),
    ],
)
def test_workers_share_the_cores_that_are_surely_free(
    monkeypatch, nodes, free, stages, workers, cores
):
    monkeypatch.setattr(
        ray, "nodes", lambda: [{"Alive": True, "Resources": {"CPU": count}} for count in nodes]
    )
    monkeypatch.setattr(ray, "available_resources", lambda: {"CPU": free})
    monkeypatch.setenv("VSR_PARALLEL_STAGES", str(stages))
    assert sizing.cores_per_worker(workers) == cores


class Convolving:
    """Gives the threads of PyTorch and of native code, and the bits of a convolution."""

    def __call__(self, job):
        import torch

        from models.native import routine, winograd

        torch.manual_seed(0)
        x, weight = torch.randn(1, 16, 64, 64), torch.randn(16, 16, 3, 3)
        yield (
            torch.get_num_threads(),
            routine.threads(),
            winograd.convolve(x, weight).numpy().tobytes() if routine.supported() else b"",
        )


def test_a_single_clip_gets_both_cores_and_keeps_its_bits(tmp_path, monkeypatch):
    monkeypatch.setattr(
        ray, "available_resources", ray.cluster_resources
    )  # the actors of other tests may still be ending
    kept = SavedResults(tmp_path, lambda result: 1)
    for clip, native in ("one", False), ("both", True):
        pool.run({clip: None}, Convolving, kept, label="convolve", native=native)
    one, both = kept.results(["one", "both"])
    assert (one[:2], both[:2]) == ((1, 1), (1, 2)) and one[2] == both[2]


def test_the_own_process_makes_the_bytes_and_errors_of_the_pool(tmp_path, capsys):
    jobs = {f"clip{seed}": {"seed": seed} for seed in range(3)}
    faulty = {**jobs, "clip1": {"seed": 1, "raise": "frame 2 is truncated."}, "clip2": {}}
    said = []
    for here in (False, True):
        outputs = {"out": (tmp_path / f"store{here}", None)}
        with pytest.raises(VSRError) as failure:
            store_builder.build(
                faulty, Paint, outputs, tmp_path / f"work{here}", label="paint", here=here
            )
        said.append(str(failure.value))
        store_builder.build(
            jobs, Paint, outputs, tmp_path / f"work{here}", label="paint", here=here
        )
        assert "paint: 2/2 clips, 8 frames" in capsys.readouterr().err
    assert (
        said[0] == said[1]
        and "clip1: frame 2 is truncated.\n  clip2: KeyError: 'seed' (" in said[0]
    )
    assert _bytes(tmp_path / "storeFalse") == _bytes(tmp_path / "storeTrue")


def test_a_killed_worker_costs_only_its_clip(tmp_path: Path) -> None:
    jobs: dict[str, Any] = {f"clip{seed}": {"seed": seed} for seed in range(4)}
    _build(jobs, tmp_path / "undisturbed")
    jobs["clip1"]["die"] = str(tmp_path / "died")
    _build(jobs, tmp_path / "disturbed")
    assert (tmp_path / "died").exists()
    assert _bytes(tmp_path / "undisturbed" / "store") == _bytes(tmp_path / "disturbed" / "store")


def test_a_failed_clip_is_named_and_the_others_are_not_made_again(tmp_path: Path) -> None:
    log = tmp_path / "log"
    jobs: dict[str, Any] = {f"clip{seed}": {"seed": seed, "log": str(log)} for seed in range(4)}
    jobs["clip2"]["raise"] = "frame 2 is truncated."
    with pytest.raises(
        VSRError, match="clip 'clip2' failed \\(3 of 4 finished\\): frame 2 is truncated"
    ):
        _build(jobs, tmp_path)
    assert not (tmp_path / "store").exists()
    log.write_text("")
    del jobs["clip2"]["raise"]
    assert list(_build(jobs, tmp_path).clips) == list(jobs)
    assert set(log.read_text().split()) == {"2"}


def test_several_failures_are_all_told(tmp_path: Path) -> None:
    jobs = {name: {"seed": 0, "raise": f"{name} is bad."} for name in ("a", "b", "c")}
    with pytest.raises(VSRError, match=r"3 clips failed(?s:.*)a: a is bad\.(?s:.*)c: c is bad\."):
        _build(jobs, tmp_path)


class Mortal:
    """A factory of `Paint` that ends its process while it is unpickled, once: as the actor starts."""

    def __init__(self, died: Path) -> None:
        self.died = died

    def __setstate__(self, state: dict[str, Path]) -> None:
        self.__dict__ = state
        if not self.died.exists():
            self.died.touch()
            os._exit(1)

    def __call__(self) -> Paint:
        return Paint()


def test_actors_that_end_in_any_phase_are_replaced(tmp_path: Path) -> None:
    jobs: dict[str, Any] = {f"clip{seed}": {"seed": seed} for seed in range(4)}
    _build(jobs, tmp_path / "undisturbed")
    phases = {
        "clip0": 0,
        "clip1": 2,
        "clip2": 4,
        "clip3": None,
    }  # before the first result, in the middle, after the last frame
    for clip, phase in phases.items():
        jobs[clip] |= {"exit_at": phase, "exited": str(tmp_path / clip)}
    outputs: dict[str, store_builder.Output] = {"out": (tmp_path / "disturbed" / "store", None)}
    store_builder.build(jobs, Mortal(tmp_path / "start"), outputs, tmp_path / "work", label="paint")
    assert all((tmp_path / name).exists() for name in ("start", "clip0", "clip1", "clip2"))
    assert _bytes(tmp_path / "undisturbed" / "store") == _bytes(tmp_path / "disturbed" / "store")


class Unpicklable:
    """A factory that no actor can have."""

    def __setstate__(self, state: object) -> None:
        raise ModuleNotFoundError("No module named 'of_the_driver'")

    def __init__(self) -> None:
        self.state = 1

    def __call__(self) -> Paint:
        return Paint()


def test_a_clip_that_kills_its_workers_fails_and_the_others_do_not(tmp_path: Path) -> None:
    jobs: dict[str, Any] = {
        "bad": {"seed": 0, "exit_at": 1, "exited": "/dev/null/never"},
        "good": {"seed": 1},
    }
    with pytest.raises(
        VSRError,
        match=r"clip 'bad' failed \(1 of 2 finished\): its worker died 3 times \(last error: ActorDiedError",
    ):
        _build(jobs, tmp_path)


def test_where_no_actor_starts_all_clips_fail(tmp_path: Path) -> None:
    with pytest.raises(
        VSRError,
        match=r"2 clips failed \(0 of 2 finished\): 3 workers failed to start.*No module named 'of_the_driver'",
    ):
        pool.run({"a": {}, "b": {}}, Unpicklable(), Refuses(), label="paint")


class Refuses:
    def receive(self, clip: str, value: Any) -> int:
        if clip == "bad":
            raise VSRError("no room for it.")
        return 1

    def done(self, clip: str) -> None: ...

    def drop(self, clip: str) -> None: ...


def test_a_result_that_cannot_be_stored_stops_its_worker(tmp_path: Path) -> None:
    jobs = {name: {"seed": 0, "frames": 40} for name in ("bad", "b", "c", "d")}
    with pytest.raises(VSRError, match="clip 'bad' failed \\(3 of 4 finished\\): no room"):
        pool.run(jobs, Paint, Refuses(), label="paint")


class Unloadable:
    def __init__(self) -> None:
        raise VSRError("the weights of raft_small are not there.")


def test_a_worker_that_cannot_be_built_says_why(tmp_path: Path) -> None:
    with pytest.raises(
        VSRError,
        match=r"^paint: 2 clips failed \(0 of 2 finished\): the weights of raft_small are not there.$",
    ):
        pool.run({"a": {}, "b": {}}, Unloadable, Refuses(), label="paint")


class Unreached[Job, Result](pool.Direct[Job, Result]):
    """As on a node without the workspace."""

    def reached(self) -> bool:
        return False


def _written_here(jobs: dict[str, Any], folder: Path) -> list[bytes]:
    """The bytes of the store of these jobs, made without Ray."""
    for clip, job in jobs.items():
        with ClipWriter(folder / "parts", clip) as writer:
            for part in Paint()(job):
                writer.finish(part) if isinstance(part, ClipAttributes) else writer.append(part[0])
    assemble(folder / "parts", list(jobs), folder / "store")
    return _bytes(folder / "store")


@pytest.mark.parametrize("reached", [True, False])
def test_the_longest_clips_start_first_and_the_bytes_are_the_same_whoever_writes(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    reached: bool,
) -> None:
    lengths = {f"take{seed}": frames for seed, frames in enumerate([2, 4, 3, 4, 12])}
    jobs: dict[str, Any] = {
        clip: {"seed": seed, "frames": lengths[clip]} for seed, clip in enumerate(lengths)
    }
    monkeypatch.setattr(writing, "SHARD_BYTES", 10_000)
    wanted = _written_here(jobs, tmp_path / "here")
    assert len(wanted) == 4  # two shards of two clips, one of a single clip, and the manifest
    monkeypatch.setattr(pool, "pool_size", lambda jobs, gpus: 1)
    if not reached:
        monkeypatch.setattr(pool, "Direct", Unreached)
    jobs = {clip: {**job, "log": str(tmp_path / "log")} for clip, job in jobs.items()}
    with (
        patch.object(writing, "_schema", wraps=writing._schema) as opened,
        patch.object(writing, "move", wraps=writing.move) as moved,
    ):
        store_builder.build(
            jobs,
            Paint,
            {"out": (tmp_path / "store", None)},
            tmp_path / "work",
            label="paint",
            lengths=lengths,
        )
    assert _bytes(tmp_path / "store") == wanted
    assert (moved.call_count, opened.call_count - len(jobs)) == (
        (5, 0) if reached else (0, 2)
    )  # drafts, and shards joined here
    assert list(dict.fromkeys((tmp_path / "log").read_text().split())) == ["4", "1", "3", "2", "0"]
    assert "paint: 5/5 clips, 25/25 frames" in capsys.readouterr().err
    assert [path.name for path in (tmp_path / "work").iterdir()] == ["out"]


def test_a_worker_that_was_given_up_changes_no_clip(tmp_path: Path) -> None:
    stores, drafts = (
        store_builder._Stores({"hr": ["rgb"], "truth": None}, {}, False),
        tmp_path / "drafts",
    )
    (tmp_path / "hr").mkdir()
    sink = store_builder._StoreSink(stores, tmp_path, drafts)
    kept: list[bytes] = []

    def given_up(job: dict[str, Any]) -> Iterator[list[Frame] | ClipAttributes]:
        parts = Paint()(job)
        yield next(parts)
        sink.receive("clip", store_builder._Drafter(Paint, stores, drafts)("clip", {"seed": 1}))
        kept.extend(_bytes(tmp_path / "hr"))
        yield from parts

    store_builder._Drafter(lambda: given_up, stores, drafts)("clip", {"seed": 2})
    assert (
        len(kept) == 2
        and _bytes(tmp_path / "hr") == kept
        and not writing.is_finished(tmp_path / "truth", "clip")
    )


def test_the_driver_writes_the_shards_of_a_lost_node(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    wanted, _ = _written_here({"a": {"seed": 0}, "b": {"seed": 1}}, tmp_path)
    shards = dict.fromkeys(
        [tmp_path / "one", tmp_path / "two"], sorted((tmp_path / "parts").glob("*.arrow"))
    )
    shard_assembly.join(shards, [ray.NodeID.from_random().hex()], tmp_path, "paint")
    assert [shard.read_bytes() for shard in shards] == [wanted] * 2
    assert "paint: a worker was lost" in capsys.readouterr().err


def test_a_disk_that_a_worker_fills_ends_the_stage_with_the_error_of_the_system(
    small_disk: Path,
) -> None:
    with pytest.raises(OSError) as raised:  # which `translate_errors` turns into one sentence
        _build({"long": {"seed": 0, "frames": 10_000}}, small_disk)
    assert raised.value.errno == errno.ENOSPC and not [
        path for path in small_disk.rglob("*") if path.is_file()
    ]


class Slow:
    """Reports two frames, and hands on none until the file of its job exists."""

    def __call__(self, seen: Path) -> Iterator[list[Frame] | ClipAttributes]:
        while not seen.exists():
            progress.made(2)
            time.sleep(0.05)
        yield from Paint()({"seed": 0})


def test_frames_are_counted_within_a_clip(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    counts: list[int] = []

    def frames(self: progress.Progress, count: int) -> None:
        counts.append(count)
        (tmp_path / "seen").touch()

    monkeypatch.setattr(progress.Progress, "frames", frames)
    store_builder.build(
        {"a": tmp_path / "seen"},
        Slow,
        {"out": (tmp_path / "store", None)},
        tmp_path / "work",
        label="slow",
    )
    assert counts[0] == 2 and sum(counts) == 4


def test_clips_that_share_a_call_fail_and_resume_one_by_one(tmp_path, monkeypatch):
    monkeypatch.setattr(pool, "_MAX_CLIPS", 4)
    jobs = {f"clip{seed}": {"seed": seed} for seed in range(60)}
    faults = {
        "clip17": {"seed": 17, "raise": "bad"},
        "clip41": {"seed": 41, "die": tmp_path / "died"},
    }
    with pytest.raises(VSRError, match=r"clip 'clip17' failed \(59 of 60 finished\): bad"):
        _build(jobs | faults, tmp_path)
    alone = {"out": (tmp_path / "alone", None)}
    store_builder.build(jobs, Paint, alone, tmp_path / "here", label="paint", here=True)
    assert _bytes(_build(jobs, tmp_path).path) == _bytes(tmp_path / "alone")
