"""The combing of an interlaced video becomes ground truth only on request."""

import re
import shlex

import numpy as np
import pytest

from pipelines import api, params
from pipelines.clips import combing, readers
from pipelines.clips.store import Store
from pipelines.support.errors import VSRError
from tests.pipelines.cli.test_requests import FIELDS, pan, woven
from tests.support.front_door import error, put, run_ffmpeg
from tests.support.project import workspace

pytestmark = pytest.mark.slow

INTERLACED = "interlaced, top field first"
PARAMS = """
version: 3
corpora: {own: {kind: videos, source: ../clips, split: test}}
degradations: [bi_x4]
experiments: {}
baselines: {}
tests: {corpora: {}, degradations: []}
"""


def tape(root, kind, *options):
    """A lossless video of a pan in `root/clips`, with the fields of one of `FIELDS` and no tag."""
    frames = put(root / "frames", woven(pan(16), FIELDS[kind][0]))
    (root / "clips").mkdir()
    path = root / "clips/tape.mkv"
    run_ffmpeg("-i", frames / "%03d.png", *options, "-pix_fmt", "yuv444p", "-c:v", "ffv1", path)
    return path


@pytest.mark.parametrize("kind", sorted(FIELDS.keys() - {"progressive"}))
def test_degrade_refuses_fields_and_both_of_its_remedies_work(vsr, tmp_path, monkeypatch, kind):
    source = tape(tmp_path, kind)
    monkeypatch.chdir(source.parent)
    said = error(vsr("degrade", source, "lr", "--recipe", "bi_x4"))
    assert f"is {kind}" in said and "--keep-fields" in said and not (source.parent / "lr").exists()
    assert vsr("degrade", source, "kept", "--recipe", "bi_x4", "--keep-fields").code == 0
    run_ffmpeg(*shlex.split(re.search("`ffmpeg (.*)`", said)[1]))
    assert vsr("degrade", "tape_progressive.mkv", "lr", "--recipe", "bi_x4").code == 0
    assert len(api.read("lr")) == len(pan(16)[FIELDS[kind][1]])


def test_progressive_frames_are_taken_whatever_their_tag_says(vsr, tmp_path):
    source = tape(tmp_path, "progressive", "-vf", "setfield=tff", "-field_order", "tt")
    assert vsr("degrade", source, tmp_path / "lr", "--recipe", "bi_x4").code == 0


def test_a_folder_of_frames_is_taken_as_it_is(vsr, tmp_path):
    """Vid4's `calendar` shows fields, and must give its published figures."""
    tape(tmp_path, INTERLACED)
    assert vsr("degrade", tmp_path / "frames", tmp_path / "lr", "--recipe", "bi_x4").code == 0
    corpus = params.Footage(kind="frames", source="frames", split="test")
    (clip,) = readers.list_clips(corpus, tmp_path)
    assert not combing.is_combed(corpus, clip)


@pytest.mark.parametrize(
    "corpus",
    [
        params.Pairs(kind="pairs", source=".", hr="clips", lr="clips"),
        params.Unpaired(kind="unpaired", source="clips", scale=4),
    ],
)
def test_supplied_footage_is_refused_too(tmp_path, corpus):
    tape(tmp_path, INTERLACED)
    with pytest.raises(VSRError, match="clips/tape.mkv is interlaced"):
        combing.check_corpus(corpus, readers.list_clips(corpus, tmp_path))


@pytest.mark.long
def test_ingest_stores_fields_only_if_the_corpus_says_so(tmp_path):
    source, root = tape(tmp_path, INTERLACED), tmp_path / "study"
    project = workspace(root, {"params.yaml": PARAMS})
    project.environment["VSR_IN_PROCESS"] = "1"
    assert "`keep_fields: true`" in project.run("vsr", "repro", "ingest@own", status=1)
    assert not (root / "data/hr/own").exists()
    (root / "params.yaml").write_text(PARAMS.replace("test}", "test, keep_fields: true}"))
    project.run("vsr", "repro", "ingest@own")
    assert np.array_equal(list(Store(root / "data/hr/own").frames("tape")), api.read(source))
