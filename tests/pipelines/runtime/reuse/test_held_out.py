"""The record of the clips that `hold_out` chose."""

import json

import pytest

from pipelines import params
from pipelines.runtime.reuse import held_out
from pipelines.support.errors import VSRError


def held(root, clips, drawn):
    """The test clips among `clips`, if a first ingest would hold out those of `drawn`."""
    corpus = params.Footage(kind="frames", source="x", split="train", hold_out={"test": len(drawn)})
    first = {clip: "test" if clip in drawn else "train" for clip in clips}
    held_out.update(root, "own", corpus, first, held_out.read(root, "own"))
    recorded = json.loads((root / "splits/own.json").read_text())["clips"]
    return "".join(clip for clip in clips if recorded.get(clip) == "test")


@pytest.mark.parametrize(
    ("clips", "drawn", "expected"),
    [("abcdef", "ce", "bd"), ("abce", "ac", "b"), ("ace", "ac", "ac"), ("abcde", "c", "c")],
    ids=["added", "one_lost", "all_lost", "other_count"],
)
def test_clips_keep_their_split_while_it_has_any(tmp_path, clips, drawn, expected):
    assert held(tmp_path, "abcde", "bd") == "bd"
    assert held(tmp_path, clips, drawn) == expected


def test_an_undone_hold_out_brings_back_its_clips(tmp_path):
    assert held(tmp_path, "abc", "b") == "b"
    assert held(tmp_path, "abcde", "bd") == "bd"
    assert held(tmp_path, "abcde", "c") == "b"


def test_an_edited_record_is_followed_and_keeps_its_layout(tmp_path):
    (tmp_path / "splits").mkdir()
    text = b'\xef\xbb\xbf{"hold_out": {"test": 1},\r\n "clips": {"a": "test"}}'
    (tmp_path / "splits/own.json").write_bytes(text)
    corpus = params.Footage(kind="frames", source="x", split="train", hold_out={"test": 1})
    choices = held_out.read(tmp_path, "own")
    held_out.update(tmp_path, "own", corpus, {"a": "train", "b": "test"}, choices)
    assert choices[0].clips == {"a": "test"}
    assert (tmp_path / "splits/own.json").read_bytes() == text


@pytest.mark.parametrize("text", ["", "<<<<<<< HEAD", "[]", '{"clips": {"b": "tests"}}'])
def test_a_damaged_record_is_named_and_kept(tmp_path, text):
    (tmp_path / "splits").mkdir()
    (tmp_path / "splits/own.json").write_text(text)
    with pytest.raises(VSRError, match="own.json is damaged"):
        held(tmp_path, "abc", "b")
    assert (tmp_path / "splits/own.json").read_text() == text
