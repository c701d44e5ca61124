"""Damaged clips, saved parts, checkpoints and copies are never taken for whole ones."""

import os
import random

import numpy as np
import pytest
import torch

from pipelines import networks
from pipelines.clips import store as stores
from pipelines.clips.store import ClipAttributes, Store
from pipelines.runtime.ray import store_builder
from pipelines.runtime.ray.checkpoint_copies import copying
from pipelines.runtime.ray.driver import Driver, _DriverFiles
from pipelines.runtime.ray.file_cache import Cache
from pipelines.runtime.ray.saved_results import SavedResults
from pipelines.support.disk import checks
from pipelines.support.errors import VSRError
from pipelines.training import saved_network, state
from tests.support import damage
from tests.support.s3_faults import s3_faults

each_fault = pytest.mark.parametrize("fault", [damage.zero, damage.truncate])
FRAMES = np.random.default_rng(0).integers(1, 256, (4, 32, 48, 3), np.uint8)


def build(folder, compress=False):
    """Build a store of two clips, and return its shard and the clips that were computed."""
    made = []

    def worker(clip):
        made.append(clip)
        yield [{"rgb": frame, "masks": frame > 99} for frame in FRAMES]
        yield ClipAttributes("test", 25, 32, 48)

    outputs = {"lr": (folder / "store", None)}
    store_builder.build(
        {"a": "a", "b": "b"},
        lambda: worker,
        outputs,
        folder / "work",
        label="",
        here=True,
        compress=compress,
    )
    return folder / "store/clips-00000.arrow", made


@each_fault
@pytest.mark.parametrize("compress", [False, True])
def test_damage_anywhere_in_a_shard_is_named(fault, compress, tmp_path):
    shard, _ = build(tmp_path, compress)
    whole, draw = shard.read_bytes(), random.Random(0)
    for _ in range(20):
        shard.write_bytes(whole)
        fault(shard, draw.random())
        with pytest.raises(VSRError, match=shard.name):
            for clip in "ab":
                assert np.array_equal(Store(shard.parent).read(clip), FRAMES)


def test_a_session_checks_each_clip_once(tmp_path, monkeypatch):
    shard, _ = build(tmp_path)
    checked = []
    monkeypatch.setattr(stores, "is_whole", lambda reader, clip: not checked.append(clip.name))
    monkeypatch.setattr(checks, "folder", lambda name: tmp_path)
    monkeypatch.setattr(checks, "current", checks.Session("one", bool))
    for clip in "abab":
        Store(shard.parent).read(clip)
    assert checked == ["a", "b"]


@each_fault
@pytest.mark.parametrize("file", ["b.arrow", "b.json"])
def test_a_damaged_saved_clip_is_made_again(fault, file, tmp_path):
    whole = build(tmp_path)[0].read_bytes()
    fault(tmp_path / "work/lr" / file)
    shard, made = build(tmp_path)
    assert made == ["b"]
    assert shard.read_bytes() == whole


@each_fault
def test_a_damaged_saved_score_counts_as_missing(fault, tmp_path):
    saved = SavedResults(tmp_path, len)
    saved.receive("a", FRAMES)
    saved.done("a")
    assert saved.has("a")
    fault(tmp_path / "a.pickle")
    assert not saved.has("a")


@each_fault
def test_a_damaged_checkpoint_is_neither_resumed_nor_copied(fault, tmp_path, monkeypatch):
    monkeypatch.setenv("VSR_CHECKPOINTS", str(tmp_path / "copies"))
    last, said = tmp_path / "last.pt", []
    for step in 1, 2:
        with copying(last, said.append):
            state.save({"step": step, "weights": torch.ones(9000)}, last)
            if step == 2:
                fault(last)
    assert state.newest(last, said.append)["step"] == 1
    assert state.load(tmp_path / "copies" / tmp_path.name / "last.pt")["step"] == 1
    assert ["damaged" in line for line in said] == [True, True]


def test_a_refused_copy_of_a_checkpoint_is_reported(s3, tmp_path, monkeypatch):
    host = os.environ["AWS_ENDPOINT_URL"].removeprefix("http://")
    monkeypatch.setenv(
        "VSR_CHECKPOINTS", f"s3://bucket/x?scheme=http&endpoint_override={host}&region=us-east-1"
    )
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    last, said = tmp_path / "last.pt", []
    with (
        s3_faults(lambda method, path: "refused" if method == "PUT" and "last" in path else None),
        copying(last, said.append),
    ):
        state.save({"step": 1}, last)
    assert "cannot be copied" in said[0]


@each_fault
def test_a_node_fetches_its_damaged_copy_again(fault, tmp_path, monkeypatch):
    shard, _ = build(tmp_path)
    monkeypatch.setattr(Driver, "read", lambda self, path, size, start=0: [path.read_bytes()])
    (tmp_path / "node").mkdir()
    files = _DriverFiles(Driver("", tmp_path, ()), Cache(tmp_path / "node", 2**30))
    fault(files.local(shard))
    assert files.local(shard).read_bytes() == shard.read_bytes()


def test_weights_that_differ_from_their_record_are_not_loaded(tmp_path):
    saved_network.write(tmp_path / "net", networks.create("spynet"), {"name": "net"})
    weights = tmp_path / "net" / saved_network.WEIGHTS
    networks.load(weights)
    damage.zero(weights)
    with pytest.raises(VSRError, match="model.safetensors is damaged or was replaced"):
        networks.load(weights)
    networks.load(weights.rename(weights.with_name("edited.safetensors")))
