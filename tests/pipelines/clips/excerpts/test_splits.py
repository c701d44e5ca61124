"""All excerpts of a video are in one split, unless there are fewer videos than splits."""

from collections import Counter

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from pipelines.clips.excerpts import splits
from pipelines.clips.excerpts.record import Chosen, Excerpt
from pipelines.params import Footage
from pipelines.support.errors import VSRError
from pipelines.support.excerpt_names import video_and_frame


def corpus(**keys):
    keys = {"hold_out": {"validation": 1, "test": 3}} | keys
    excerpts = {"frames": 5, "per_video": 8}
    return Footage(kind="videos", source="v", split="train", excerpts=excerpts, **keys)


def videos(**counts):
    return [
        Chosen(name=name, file=name, excerpts=[Excerpt(frame=10 * n) for n in range(count)])
        for name, count in counts.items()
    ]


def assigned(footage, chosen, earlier=None):
    return splits.assign(footage, chosen, splits.hold_out(footage, chosen, earlier))


def by_video(split_of):
    return Counter(split for _, split in {(video_and_frame(n)[0], s) for n, s in split_of.items()})


def test_only_videos_with_excerpts_are_held_out():
    split_of = assigned(corpus(), videos(a=2, b=0, c=3, d=0, e=1, f=2, g=4))
    assert by_video(split_of) == {"train": 1, "validation": 1, "test": 3}
    assert splits.risks(corpus(), split_of) == []


def test_fewer_videos_are_held_out_if_there_are_too_few():
    split_of = assigned(corpus(), videos(a=2, b=2, c=2, d=2))
    assert by_video(split_of) == {"train": 2, "validation": 1, "test": 1}
    (risk,) = splits.risks(corpus(), split_of)
    assert risk.startswith("the split test has 1 video instead of 3")


def test_the_longest_video_is_trained_on():
    split_of = assigned(corpus(), videos(a=1, b=9, c=1))
    assert Counter(split_of.values()) == {"train": 9, "validation": 1, "test": 1}


def test_one_video_is_divided_by_time():
    split_of = assigned(corpus(), videos(a=8))
    assert list(split_of.values()) == ["train"] * 5 + ["validation"] + ["test"] * 2
    assert (
        "a is divided by time into train, validation and test"
        in splits.risks(corpus(), split_of)[0]
    )


def test_of_two_videos_one_is_tested_whole():
    split_of = assigned(corpus(), videos(a=8, b=3))
    assert [split for name, split in split_of.items() if name[0] == "b"] == ["test"] * 3
    assert by_video(split_of) == {"train": 1, "validation": 1, "test": 1}


def test_too_few_excerpts_are_refused():
    with pytest.raises(VSRError, match="v gives 2 excerpts .* too few for the splits"):
        assigned(corpus(), videos(a=2))


def test_a_named_video_keeps_its_split():
    split_of = assigned(corpus(hold_out=None, splits={"b": "test"}), videos(a=1, b=2))
    assert split_of == {"a@000000": "train", "b@000000": "test", "b@000010": "test"}


@settings(max_examples=50)
@given(st.dictionaries(st.text("abc_", min_size=1, max_size=3), st.integers(3, 9), min_size=4))
def test_a_new_video_moves_no_excerpt(counts):
    *old, new = videos(**counts)
    held_out = splits.hold_out(corpus(), old, None)
    before = splits.assign(corpus(), old, held_out)
    after = assigned(corpus(), [*old, new], held_out)
    assert before.items() < after.items() and set(before.values()) == {
        "train",
        "validation",
        "test",
    }
    assert splits.recover(corpus(), before) == held_out


@pytest.mark.parametrize("first", [{"a": 8}, {"a": 8, "b": 3}])
@pytest.mark.parametrize("added", [{"x": 9, "y": 1}, dict.fromkeys("vwxyz", 2)])
def test_no_video_stays_divided_once_there_are_enough(first, added):
    earlier = splits.hold_out(corpus(), videos(**first), None)
    held_out = splits.hold_out(corpus(), videos(**first, **added), earlier)
    assert held_out.keys() <= {"b", *added} and set(held_out.values()) == {"validation", "test"}
    assert held_out.get("b") == earlier.get("b")


def test_filling_an_empty_split_leaves_the_other_alone():
    earlier = {"a": "test", "b": "test", "c": "test", "gone": "validation"}
    held_out = splits.hold_out(corpus(), videos(**dict.fromkeys("abcdefg", 2)), earlier)
    assert [name for name, split in held_out.items() if split == "test"] == ["a", "b", "c"]
    assert Counter(held_out.values())["validation"] == 1


def test_a_video_that_is_named_like_an_excerpt_is_a_whole_one():
    chosen = videos(**{"a": 2, "a@000010": 1})
    assert list(splits.assign(corpus(), chosen, {"a@000010": "test"}).values()) == [
        "train",
        "train",
        "test",
    ]
