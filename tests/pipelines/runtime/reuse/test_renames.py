"""A held-out clip stays held out under another name."""

import pytest

from pipelines import params
from pipelines.clips import readers
from pipelines.clips.excerpts.record import Chosen
from pipelines.runtime.reuse import held_out, renames
from tests.support.front_door import moving, put


def contents(root, kind):
    corpus = params.Footage(kind=kind, source="clips", split="train", hold_out={"test": 1})
    return renames.Contents(root, corpus, readers.list_clips(corpus, root))


def record(root, kind, clips, videos=()):
    choice = held_out.Choice(clips=clips, hold_out={"test": 1})
    held_out.write(root, "own", choice, [Chosen(name=name, file=name) for name in videos])
    renames.note(root, "own", contents(root, kind))


def followed(root, kind):
    """The held-out clips after another run of the stage."""
    renames.follow(root, "own", contents(root, kind))
    renames.note(root, "own", contents(root, kind))
    return held_out.read(root, "own")[0].clips


def videos(root, **data):
    (root / "clips").mkdir(exist_ok=True)
    for file in (root / "clips").iterdir():
        file.unlink()
    for name, text in data.items():
        (root / "clips" / f"{name}.mp4").write_text(text)


@pytest.mark.parametrize(
    ("today", "held"),
    [
        ({"a": "1", "beach": "22"}, "beach"),
        ({"a": "22", "b": "1"}, "a"),  # swapped
        ({"a": "1", "b": "22", "a_copy": "22"}, "b"),
        ({"a": "1", "b": "333"}, "b"),  # encoded again
        ({"a": "1", "b": "333", "old_b": "22"}, "old_b"),
    ],
)
def test_a_test_video_is_known_by_its_content(tmp_path, today, held):
    videos(tmp_path, a="1", b="22")
    record(tmp_path, "videos", {"b": "test"})
    videos(tmp_path, **today)
    assert followed(tmp_path, "videos") == {held: "test"}


def test_a_test_video_is_recognised_when_it_comes_back(tmp_path):
    videos(tmp_path, a="1", b="22", c="333")
    record(tmp_path, "videos", {"b": "test"})
    videos(tmp_path, a="1", c="333")
    followed(tmp_path, "videos")
    videos(tmp_path, a="1", c="333", d="22")
    assert followed(tmp_path, "videos") == {"d": "test"}


def test_renamed_videos_keep_their_order_and_their_held_out_ends(tmp_path):
    videos(tmp_path, a="1", b="22")
    record(tmp_path, "videos", {"a@000040": "test"}, ["a", "b"])
    videos(tmp_path, z="1", b="22")
    assert followed(tmp_path, "videos") == {"z@000040": "test"}
    assert [video.name for video in held_out.videos(tmp_path, "own")] == ["z", "b"]


def test_a_folder_of_frames_is_known_by_its_frames(tmp_path):
    put(tmp_path / "clips/a", moving(2))
    put(tmp_path / "clips/b", moving(3))
    record(tmp_path, "frames", {"b": "test"})
    (tmp_path / "clips/b").rename(tmp_path / "clips/beach")
    assert followed(tmp_path, "frames") == {"beach": "test"}
