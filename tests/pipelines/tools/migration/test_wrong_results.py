"""`vsr migrate` keeps the results of unchanged tools and weights, and outdates the wrong ones."""

import os
import time
from copy import deepcopy
from types import SimpleNamespace

import numpy as np
import OpenEXR
import pytest

from pipelines import params
from pipelines.clips.store import ClipAttributes, ClipWriter, assemble
from pipelines.restoring.external import checksums
from pipelines.runtime.dvc import lockfile
from pipelines.support.disk import digests
from pipelines.tools.migration import corrections, tool_checksums
from tests.pipelines.clips.test_combing import INTERLACED, tape
from tests.pipelines.priors.test_motion_vectors import FLOW, render

RELEASED_CHECKSUM = "b5200b41d7e891db51aa81204bc5f031"
"""The MD5 of the `command.json` that release 0.10 wrote for the tool of these tests."""

GREY = np.full((16, 16, 3), 128, np.uint8)


def entry_of(dependency, md5, output, **values):
    deps, outs = [lockfile.item(dependency, md5)], [lockfile.item(output, "0")]
    return {"deps": deps, "outs": outs, "params": {"params.yaml": values}}


def store(root, folder, clip, fps=25.0, frame=GREY, **parameters):
    with ClipWriter(root / "work", clip) as writer:
        writer.append({"rgb": frame})
        writer.finish(ClipAttributes("test", fps, 16, 16, clip, parameters))
    assemble(root / "work", [clip], root / folder)


def is_outdated(root, stage, output, corpus=None, **values):
    entries = {stage: entry_of("data/code/stages/any.json", "1", output, **values)}
    before = deepcopy(entries)
    corrections.outdate(root, SimpleNamespace(corpora={"own": corpus}), before, entries, "0.9")
    return entries != before


@pytest.mark.parametrize("edited", [None, "run.sh", "model.py"])
def test_a_tool_stays_current_unless_it_was_edited_after_its_run(tmp_path, edited):
    root, tool = tmp_path / "ws", tmp_path / "tool"
    tool.mkdir()
    for name in "run.sh", "model.py":
        (tool / name).write_text(name)
    store(root, "data/restored/tool", "a")
    if edited:
        (tool / edited).write_text("edited")
        os.utime(tool / edited, (time.time() + 5,) * 2)
    external = params.External(command=["./run.sh", "{output}"], folder="../tool")
    tests = SimpleNamespace(corpora={}, degradations=[])
    path = f"data/tools/tool/{checksums.COMMAND}"
    entry = entry_of(path, RELEASED_CHECKSUM, "data/restored/tool")
    loaded = SimpleNamespace(externals={"tool": external}, tests=tests)
    tool_checksums.convert({"restore@tool-own-bi_x4": entry}, root, loaded)
    is_current = entry["deps"][0]["md5"] == digests.md5((root / path).read_bytes())
    assert is_current == (edited is None)


@pytest.mark.parametrize("used", ["these", "others"])
def test_masks_are_outdated_if_their_folder_has_other_weights(tmp_path, used):
    (tmp_path / "sam").mkdir()
    (tmp_path / "sam/model.safetensors").write_text("these")
    store(tmp_path, "masks", "a", sha256=digests.of_text(used))
    prior = {"priors.sam": {"weights": "./sam"}}
    assert is_outdated(tmp_path, "masks@sam-own-bi_x4", "masks", **prior) == (used == "others")


@pytest.mark.parametrize("typed", ["sam2_tiny", "felzenszwalb", {"preset": "sam2_tiny"}])
def test_masks_of_a_preset_are_kept(tmp_path, typed):
    store(tmp_path, "masks", "a", sha256="0" * 64)
    assert not is_outdated(tmp_path, "masks@sam-own-bi_x4", "masks", **{"priors.sam": typed})


@pytest.mark.parametrize("stored_fps", [25.0, 3.0])
def test_raw_video_is_outdated_if_its_count_of_frames_was_taken_for_its_rate(tmp_path, stored_fps):
    (tmp_path / "clips").mkdir()
    (tmp_path / "clips/a_16x16_3.yuv").write_bytes(bytes(16 * 24 * 3))
    store(tmp_path, "data/hr/own", "a_16x16_3", fps=stored_fps)
    corpus = params.Footage(kind="videos", source="clips", split="test")
    assert is_outdated(tmp_path, "ingest@own", "data/hr/own", corpus) == (stored_fps == 3)


@pytest.mark.parametrize("space", ["lin_rec709_scene", "lin_ap1_scene"])
def test_exr_frames_are_outdated_if_their_primaries_were_ignored(tmp_path, space):
    (tmp_path / "clips/a").mkdir(parents=True)
    linear = np.tile(np.float32([0.5, 0.2, 0.1]), (16, 16, 1))
    OpenEXR.File({"colorInteropID": space}, {"RGB": linear}).write(str(tmp_path / "clips/a/0.exr"))
    as_srgb = np.tile(np.uint8([188, 124, 89]), (16, 16, 1))
    store(tmp_path, "data/hr/own", "a", frame=as_srgb)
    corpus = params.Footage(kind="frames", source="clips", split="test")
    assert is_outdated(tmp_path, "ingest@own", "data/hr/own", corpus) == ("ap1" in space)


@pytest.mark.parametrize(
    ("kind", "kept", "is_wrong"),
    [(INTERLACED, None, True), (INTERLACED, True, False), ("progressive", None, False)],
)
def test_a_video_is_outdated_if_its_combing_was_stored(tmp_path, kind, kept, is_wrong):
    tape(tmp_path, kind)
    store(tmp_path, "data/hr/own", "tape")
    corpus = params.Footage(kind="videos", source="clips", split="test", keep_fields=kept)
    assert is_outdated(tmp_path, "ingest@own", "data/hr/own", corpus) == is_wrong


@pytest.mark.parametrize("factor", [1, -1])
def test_a_render_is_outdated_if_its_motion_vectors_do_not_fit(tmp_path, factor):
    render(tmp_path / "clips/a", factor * FLOW)
    store(tmp_path, "data/hr/own", "a")
    corpus = params.Footage(kind="gbuffers", source="clips", split="test")
    assert is_outdated(tmp_path, "ingest@own", "data/hr/own", corpus) == (factor == -1)


@pytest.mark.parametrize(
    ("found", "is_trusted", "is_wrong"),
    [(True, None, True), (True, True, False), (False, None, False)],
)
def test_pairs_are_outdated_if_they_were_misaligned(tmp_path, found, is_trusted, is_wrong):
    shift = {"frames": 1, "down": 0, "right": 0, "gain": 3.0}
    store(tmp_path, "data/lr/own/given", "a", shift=shift if found else None)
    (tmp_path / "set").mkdir()
    corpus = params.Pairs(kind="pairs", source="set", hr="a", lr="b", trust_alignment=is_trusted)
    assert is_outdated(tmp_path, "given@own", "data/lr/own/given", corpus) == is_wrong
