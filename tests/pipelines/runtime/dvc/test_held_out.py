"""The record of the clips that `hold_out` chose."""

import pytest
from pydantic import TypeAdapter

from pipelines import params
from pipelines.runtime.dvc.held_out import keep_splits
from pipelines.support.errors import VSRError


def held(root, clips, drawn, record=True):
    """The test clips among `clips`, if a first ingest would hold out those of `drawn`."""
    corpus = TypeAdapter(params.Corpus).validate_python(
        {"kind": "frames", "source": "clips", "split": "train", "hold_out": {"test": len(drawn)}}
    )
    first = {clip: "test" if clip in drawn else "train" for clip in clips}
    splits = keep_splits(root, "own", corpus, first, record)
    return "".join(clip for clip in clips if splits[clip] == "test")


@pytest.mark.parametrize(
    ("clips", "drawn", "expected"),
    [("abcdef", "ce", "bd"), ("abce", "ac", "b"), ("ace", "ac", "ac"), ("abcde", "c", "c")],
    ids=["added", "one_lost", "all_lost", "other_count"],
)
def test_clips_keep_their_split_while_it_has_any(tmp_path, clips, drawn, expected):
    assert held(tmp_path, "abcde", "bd") == "bd"
    recorded = (tmp_path / "splits/own.json").read_bytes()
    assert held(tmp_path, clips, drawn, record=False) == expected
    assert (tmp_path / "splits/own.json").read_bytes() == recorded
    assert held(tmp_path, clips, drawn) == expected


@pytest.mark.parametrize("text", ["", "<<<<<<< HEAD", "[]", '{"clips": {"b": "tests"}}'])
def test_a_damaged_record_is_named_and_kept(tmp_path, text):
    (tmp_path / "splits").mkdir()
    (tmp_path / "splits/own.json").write_text(text)
    with pytest.raises(VSRError, match="own.json is damaged"):
        held(tmp_path, "abc", "b")
    assert (tmp_path / "splits/own.json").read_text() == text
