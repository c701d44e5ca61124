"""A cluster of two nodes without a common disk: the second sees neither the workspace nor the code."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import ray
import torch
import yaml
from pydantic import TypeAdapter

from pipelines import params
from pipelines.clips import readers
from pipelines.clips.corpora import by_code
from pipelines.clips.ingest import Ingest
from pipelines.clips.store import MANIFEST, Store
from pipelines.degradations import recipes
from pipelines.runtime.ray import driver, file_cache, store_builder, trainer
from pipelines.runtime.ray.cluster import connect
from pipelines.support.disk import files
from pipelines.support.errors import VSRError
from pipelines.training.loop import fit
from pipelines.training.monitoring import Images, Metrics
from pipelines.training.state import final_weights, load
from pipelines.training.tasks import restoration_task
from tests.support import moving, side, two_nodes
from tests.support.networks.line_task import SCHEDULE, Line, make
from tests.support.project import Project, clone
from tests.support.tiny_workspace import tiny

pytestmark = pytest.mark.slow

ray.cloudpickle.register_pickle_by_value(
    sys.modules[__name__]
)  # nodes do not have the tests on their path
RECIPE = moving.training(batch=2)
blind = pytest.mark.skipif(
    not two_nodes.blinds(), reason="needs the right to hide folders from a process"
)


def task(folder: Path, network: str = "basicvsr") -> partial[trainer.Task]:
    options = {"channels": 4, "blocks": 1, "upsample_channels": 4}
    return partial(restoration_task, network, options, RECIPE, folder / "hr", folder / "lr")


class Busy:
    """Has a core."""

    def is_there(self) -> None: ...


def driven(drive: Callable[[Path], None], folder: Path, environment: dict[str, str]) -> str:
    """Call a function of this module in a process with this environment; gives what it prints."""
    command = [
        sys.executable,
        "-c",
        f"from {__name__} import *; {drive.__name__}(Path({str(folder)!r}))",
    ]
    there = {**os.environ, **environment}
    done = subprocess.run(
        command, env=there, cwd=folder, capture_output=True, text=True, timeout=1000
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def drive(folder: Path) -> None:
    """Degrade on the second node, then train on both; the driver of a stage."""
    hr = Store(folder / "hr")
    with connect():
        here = ray.util.scheduling_strategies.NodeAffinitySchedulingStrategy(
            driver.Driver.this().node, soft=False
        )
        busy = ray.remote(Busy).options(num_cpus=1, scheduling_strategy=here).remote()
        ray.get(busy.is_there.remote())  # type: ignore[attr-defined]
        recipe = partial(recipes.Degrade, params.load().recipes["bi_x4"], "bi_x4")
        jobs = {clip: recipes.ClipJob(hr.path, clip) for clip in hr.clips}
        store_builder.build(
            jobs, recipe, {"lr": (folder / "lr", None)}, folder / "work", label="degrade"
        )
        ray.kill(busy)
        params.ROOT = folder  # the workspace, with the user's own network
        trainer.run(
            task(folder, "mine"),
            RECIPE,
            name="training",
            storage=folder,
            workers=trainer.Workers(2, 1, False),
        )


@pytest.mark.long
@blind
@pytest.mark.timeout(1200)
def test_workers_that_see_no_disk_of_the_driver(tmp_path: Path) -> None:
    """What a store is made of, and what a training learns, is as on one node."""
    hr = moving.hr_store(tmp_path / "hr")
    (tmp_path / "networks").mkdir()
    imports = "from models.basicvsr import BasicVSR\nfrom models.common.registry import register\n"
    (tmp_path / "networks/mine.py").write_text(
        f'{imports}@register("mine")\nclass Mine(BasicVSR): ...\n'
    )
    with two_nodes.nodes(tmp_path) as environment:
        driven(drive, tmp_path, environment)
        kept = {path.name for path in Path(environment["NODES"], "second", "tmp").rglob("*.arrow")}
    assert kept == {"clips-00000.arrow"} and MANIFEST in {
        path.name for path in (tmp_path / "lr").iterdir()
    }
    made, worker = Store(tmp_path / "lr"), recipes.Degrade(params.load().recipes["bi_x4"], "bi_x4")
    for clip in hr.clips:
        *frames, attributes = worker(recipes.ClipJob(hr.path, clip))
        assert made.clips[clip].attributes == attributes
        wanted = [frame["rgb"] for batch in frames for frame in batch]  # type: ignore[union-attr]
        assert [frame.tobytes() for frame in made.frames(clip)] == [
            frame.tobytes() for frame in wanted
        ]
    learnt, alone = load(tmp_path / "training" / "final.pt"), fit(task(tmp_path)(), RECIPE)
    assert learnt["step"] == RECIPE.iterations
    for key, value in final_weights(alone).items():
        torch.testing.assert_close(final_weights(learnt)[key], value, rtol=1e-3, atol=1e-5)


@dataclass
class Deserted(Line):
    """Loses the second node before the checkpoint of step 8, while there are two workers."""

    second: int = 0

    def summary(self, found: list[float], step: int) -> tuple[Metrics, Images]:
        if step == 8 and os.environ["WORLD_SIZE"] == "2":
            os.killpg(self.second, signal.SIGKILL)
            time.sleep(1000)
        return super().summary(found, step)


def lose_a_node(folder: Path) -> None:
    """Train on both nodes; the driver of a stage."""
    ray.cloudpickle.register_pickle_by_value(sys.modules[Line.__module__])
    with connect():
        build = partial(make, folder, kind=Deserted, second=int(os.environ["SECOND"]))
        trainer.run(
            build, SCHEDULE, name="line", storage=folder, workers=trainer.Workers(2, 1, False)
        )


@blind
@pytest.mark.long
@pytest.mark.timeout(1200)
def test_a_training_goes_on_without_a_lost_node(tmp_path: Path) -> None:
    with two_nodes.nodes(tmp_path) as environment:
        said = driven(lose_a_node, tmp_path, environment)
    assert (
        "resuming from the last checkpoint with 1 instead of 2 workers" in said
        and "resuming at step 4/12" in said
    )
    for key, value in final_weights(fit(make(tmp_path), SCHEDULE)).items():
        torch.testing.assert_close(
            final_weights(load(tmp_path / "line" / "final.pt"))[key], value, rtol=1e-4, atol=1e-5
        )


def guided(params: dict[str, Any]) -> None:
    """One network, guided by masks."""
    tiny(params)
    params["experiments"] = {"seem": {**params["experiments"]["seem"], "start": "scratch"}}
    params["methods"]["seem_basicvsr"]["small"]["training"]["groups"] = []  # nothing is frozen
    for empty in ("starts", "joins", "suites"):
        params[empty] = {}


DATA = ("flows@motion_parallax_bi_x4", "masks@segments_parallax_bi_x4")
TRAIN = ("train@seem",)
SCORE = ("score@seem-parallax-bi_x4", "score@bicubic-parallax-bi_x4")


@blind
@pytest.mark.long
@pytest.mark.timeout(2400)
def test_stages_leave_the_bytes_of_one_node(tmp_path: Path) -> None:
    """Data, priors, restored clips and scores come from the second node alone, the training has one
    rank on each.
    """
    one, two = clone(tmp_path / "one" / "clone", guided), clone(tmp_path / "two" / "clone", guided)
    ranks = {"VSR_TRAIN_WORKERS": "2", "VSR_TRAIN_CPUS": "1"}
    one.run("vsr", "repro", *SCORE, *DATA, **ranks, VSR_WORKERS="2")
    _repro(two, (0, 2), DATA, ranks)
    _repro(two, (1, 1), TRAIN, ranks)
    _repro(two, (0, 2), SCORE, ranks)
    assert two.locked() == one.locked() and two.runs() == one.runs()


def _repro(
    project: Project, cpus: tuple[int, int], stages: tuple[str, ...], environment: dict[str, str]
) -> None:
    with two_nodes.nodes(project.root, cpus) as there:
        _wait(there)
        said = project.run("vsr", "repro", *stages, **environment, **there)
    assert "failed" not in said


def _wait(there: dict[str, str]) -> None:
    """Until both nodes are there."""
    script = "import ray, time; ray.init(log_to_driver=False)\nwhile len(ray.nodes()) < 2: time.sleep(0.1)"
    subprocess.run(
        [sys.executable, "-c", script],
        env={**os.environ, **there},
        check=True,
        capture_output=True,
        timeout=1000,
    )


def fetched(path: Path, size: int) -> Iterator[bytes]:
    yield path.read_bytes()


def asked(cache: file_cache.Cache, path: Path) -> Path:
    found = driver.inspect(path)
    assert found
    return cache.get(found, fetched)


def test_copies_make_room_for_others(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(file_cache, "_MAX_HELD", 1)
    (tmp_path / "node").mkdir()
    cache = file_cache.Cache(tmp_path / "node", 250)
    paths = [tmp_path / name for name in "abc"]
    for path in paths:
        path.write_bytes(path.name.encode() * 100)
    a, b = asked(cache, paths[0]), asked(cache, paths[1])
    os.utime(a.parent, (1, 1))
    assert (
        asked(cache, paths[0]) == a and a.read_bytes() == b"a" * 100
    )  # used again, and so the last to go
    os.utime(b.parent, (1, 1))
    c = asked(cache, paths[2])
    assert a.is_file() and c.is_file() and not b.exists()
    paths[0].write_bytes(b"A" * 100)
    assert asked(cache, paths[0]).read_bytes() == b"A" * 100  # another file under the old name
    (tmp_path / "model").mkdir()
    (tmp_path / "model" / "config.json").write_text("{}")
    assert [each.name for each in asked(cache, tmp_path / "model").iterdir()] == ["config.json"]
    (tmp_path / "large").write_bytes(bytes(251))
    with pytest.raises(
        VSRError,
        match=r"large has 2\.51e-07 GB, but the file cache of this node holds only 2\.5e-07 GB: increase VSR_NODE_CACHE",
    ):
        asked(cache, tmp_path / "large")
    assert driver.inspect(tmp_path / "nothing") is None


def test_workspaces_with_the_same_file_share_its_copy(tmp_path: Path) -> None:
    (tmp_path / "node").mkdir()
    cache = file_cache.Cache(tmp_path / "node", 2**20)
    copies = []
    for point, content in enumerate([b"same", b"same", b"else"]):
        root = tmp_path / f"point{point}"
        root.mkdir()
        (root / "clips.arrow").write_bytes(content)
        copies.append(cache.get(driver.inspect(root / "clips.arrow", root), fetched))
        assert copies[-1].read_bytes() == content
    assert copies[0] == copies[1] != copies[2]


def test_a_forked_process_gets_an_error_instead_of_calling_ray(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(driver, "_joined_process", os.getppid())
    with pytest.raises(VSRError, match="a worker has forked"):
        driver.Driver("a node", tmp_path, ()).call(print)


def test_copies_that_another_process_is_about_to_open_stay(tmp_path: Path) -> None:
    (tmp_path / "node").mkdir()
    cache = file_cache.Cache(tmp_path / "node", 100)
    for name in "abc":
        (tmp_path / name).write_bytes(name.encode() * 100)
    script = (
        f"import sys; from pathlib import Path; from {__name__} import asked, file_cache\n"
        "print(asked(file_cache.Cache(Path('node'), 100), Path('a').resolve()), flush=True); sys.stdin.read()"
    )
    with subprocess.Popen(
        [sys.executable, "-c", script],
        cwd=tmp_path,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as other:
        assert other.stdout
        a = tmp_path / other.stdout.readline().strip()
        os.utime(a.parent, (1, 1))  # long ago
        b = asked(cache, tmp_path / "b")
        assert a.read_bytes() == b"a" * 100
        other.communicate()
    c = asked(cache, tmp_path / "c")
    assert not a.exists() and b.exists() and c.exists()  # this process may not have opened b yet


def test_a_damaged_copy_of_a_store_is_removed_and_not_the_store(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    hr = moving.hr_store(tmp_path / "hr")
    (tmp_path / "node").mkdir()
    monkeypatch.setattr(files, "_remote", Copied(file_cache.Cache(tmp_path / "node", 2**30)))
    far = Store(hr.path)
    copy = files.local(hr.path / "clips-00000.arrow")
    copy.unlink()
    with pytest.raises(
        VSRError,
        match=f"the copy of {hr.path}/clips-00000.arrow on .*: remove {copy.parent} there and run",
    ):
        far.frame("a", 0)


def test_a_copy_of_a_file_that_changes_is_refused(tmp_path: Path) -> None:
    (tmp_path / "node").mkdir()
    (tmp_path / "file").write_bytes(b"before")
    found = driver.inspect(tmp_path / "file")
    assert found
    with pytest.raises(VSRError, match="changed while it was copied"):
        file_cache.Cache(tmp_path / "node", 100).get(found, lambda path, size: [b"and after"])
    assert [path.name for path in (tmp_path / "node").iterdir() if path.suffix != ".lock"] == []


class Copied:
    """Files of another node that is this one, each under another name here."""

    def __init__(self, cache: file_cache.Cache) -> None:
        self.cache, self.taken = cache, list[str]()

    def local(self, path: Path) -> Path:
        found = driver.inspect(path)
        self.taken.append(path.name)
        return path if found is None else self.cache.get(found, fetched)

    def head(self, path: Path, count: int) -> bytes:
        return path.read_bytes()[:count]


def test_a_store_elsewhere_keeps_few_shards_open(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("pipelines.clips.storage.writer.SHARD_BYTES", 1)
    monkeypatch.setattr("pipelines.clips.store._MAX_OPEN", 2)
    hr = moving.hr_store(tmp_path / "hr")
    wanted = {clip: hr.frame(clip, 1).tobytes() for clip in hr.clips}
    (tmp_path / "node").mkdir()
    copied = Copied(file_cache.Cache(tmp_path / "node", 2**30))
    monkeypatch.setattr(files, "_remote", copied)
    far = Store(tmp_path / "hr")
    for clip in ("a", "b", "v", "a"):
        assert far.frame(clip, 1).tobytes() == wanted[clip]
    shards = [f"clips-{index:05}.arrow" for index in (0, 1, 2, 0)]
    assert copied.taken == [MANIFEST, *shards] and list(far._readers) == [shards[2], shards[0]]
    with pytest.raises(VSRError, match=f"{tmp_path}/none is not a clip store"):
        Store(tmp_path / "none")


def ingest_elsewhere(root: Path) -> None:
    """Ingest the manual's two corpora with depth on the second node."""
    params.ROOT = root
    corpora = yaml.safe_load(side.FILES["params.yaml"])["corpora"]
    corpora |= yaml.safe_load(side.CODE["params.yaml"])["corpora"]
    with connect():
        here = ray.util.scheduling_strategies.NodeAffinitySchedulingStrategy(
            driver.Driver.this().node, soft=False
        )
        busy = ray.remote(Busy).options(num_cpus=1, scheduling_strategy=here).remote()
        ray.get(busy.is_there.remote())  # type: ignore[attr-defined]
        for name, entry in corpora.items():
            corpus = TypeAdapter(params.Corpus).validate_python(entry | {"source": name})
            store_builder.build(
                {clip.name: clip for clip in readers.list_clips(corpus, root)},
                partial(by_code.ReadOwn, corpus) if corpus.kind == "own" else Ingest,
                {"all": (root / "stored" / name, None)},
                root / "work" / name,
                label=name,
            )


@blind
@pytest.mark.long
@pytest.mark.timeout(1200)
def test_a_worker_without_the_footage_reads_side_files_and_runs_a_users_reader(
    tmp_path: Path,
) -> None:
    side.write_footage(tmp_path)
    (tmp_path / "networks").mkdir()
    (tmp_path / "networks/data.py").write_text(side.PYTHON["networks/data.py"])
    with two_nodes.nodes(tmp_path) as environment:
        driven(ingest_elsewhere, tmp_path, environment)
        assert any(Path(environment["NODES"], "second", "tmp").rglob("*.npz"))
    depth = np.load(tmp_path / "scans/test/beach.npz")["depth"]
    for name in "rgbd", "scans":
        stored = Store(tmp_path / "stored" / name).read("beach", column="side_depth")
        assert np.array_equal(stored, depth)
