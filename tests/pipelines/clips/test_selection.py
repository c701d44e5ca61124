"""Corpora of single images, and corpora that a list or `exclude` restricts."""

from __future__ import annotations

import numpy as np
import pytest

from pipelines import params
from pipelines.clips import readers
from pipelines.clips.video.images import encode_png
from pipelines.support.errors import VSRError


def picture(side, level):
    return encode_png(np.full((side, side, 3), level, np.uint8))


def put(root, files):
    for name, (side, level) in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_bytes(picture(side, level))


def levels(corpus, root):
    """The grey level of each pair's first LR and HR frame, by the name of the clip."""
    found = {}
    for lr, hr in readers.list_given_with_truth(corpus, root):
        found[hr.name] = [int(next(clip.location.read())["rgb"][0, 0, 0]) for clip in (lr, hr)]
    assert list(found) == [clip.name for clip in readers.list_clips(corpus, root)]
    return found


def pairs(**keys):
    return params.Pairs(**{"kind": "pairs", "source": "set", "hr": "a", "lr": "b"} | keys)


def test_a_list_and_exclude_choose_among_pairs(tmp_path, caplog):
    for number in range(4):
        put(tmp_path, {f"set/a/1/{number}/im{t}.png": (8, number) for t in (1, 2)})
        put(tmp_path, {f"set/b/1/{number}/im{t}.png": (2, 10 + number) for t in (1, 2)})
    listing = "1\\0 2 (8,8,3)\r\n1/2 2 (8,8,3)\r\n\r\n1/3\r\n9/9\r\n"
    (tmp_path / "list.txt").write_text(listing, encoding="utf-16")
    corpus = pairs(listed_in="list.txt", exclude=["1_3", "1_7"])
    with pytest.raises(VSRError, match="lacks 1 of the 4 clips .* 9_9"):
        readers.list_clips(corpus, tmp_path)
    corpus = pairs(listed_in="list.txt", exclude=["1_3", "1_7", "9_9"])
    assert levels(corpus, tmp_path) == {"1_0": [10, 0], "1_2": [12, 2]}
    assert "has no 1_7, 9_9 to exclude" in caplog.text


@pytest.mark.parametrize("excluded", ["old_city", "old", "old/c*"])
def test_a_listed_clip_may_be_excluded(tmp_path, excluded):
    put(tmp_path, {"set/new/walk/1.png": (8, 0), "set/old/city/1.png": (8, 1)})
    (tmp_path / "list.txt").write_text("new/walk\nold/city\n")
    corpus = params.Footage(
        kind="frames", source="set", split="test", listed_in="list.txt", exclude=[excluded]
    )
    assert [clip.name for clip in readers.list_clips(corpus, tmp_path)] == ["new_walk"]


def test_a_list_of_other_clips_is_refused(tmp_path):
    put(tmp_path, {"set/a/walk/1.png": (8, 0)})
    (tmp_path / "list.txt").write_text("city 34\n")
    with pytest.raises(VSRError, match="names none of the clips"):
        readers.list_clips(pairs(listed_in="list.txt"), tmp_path)


def test_images_are_paired_by_the_given_name(tmp_path, caplog):
    put(tmp_path, {"set/a/baby.png": (8, 1), "set/a/bird.png": (8, 2), "set/a/head.png": (8, 3)})
    put(tmp_path, {"set/b/babyLR.png": (2, 11), "set/b/birdLR.png": (2, 12)})
    (tmp_path / "list.txt").write_text("baby.png (8,8,3)\nbird.png (8,8,3)\n")
    corpus = pairs(images=True, lr_name="{}LR", listed_in="list.txt")
    assert levels(corpus, tmp_path) == {"baby": [11, 1], "bird": [12, 2]}
    assert not caplog.text


def test_numbered_images_of_one_size_are_not_a_clip(tmp_path):
    put(tmp_path, {f"set/{name}.png": (8, 0) for name in ("x/1_s1", "x/1_s2", "x/7_s1", "y/1")})
    corpus = params.Footage(kind="frames", source="set", split="train", images=True)
    names = [clip.name for clip in readers.list_clips(corpus, tmp_path)]
    assert names == ["x_1_s1", "x_1_s2", "x_7_s1", "y_1"]


def test_images_of_an_lmdb_keep_the_names_of_their_keys(tmp_path):
    lmdb = pytest.importorskip("lmdb")
    (tmp_path / "set").mkdir()
    for name, side in ("a.lmdb", 8), ("b.lmdb", 2):
        with lmdb.open(str(tmp_path / "set" / name)) as database, database.begin(write=True) as to:
            for number in 1, 2:
                to.put(f"img_00{number}".encode(), picture(side, side + number))
    corpus = pairs(hr="a.lmdb", lr="b.lmdb", images=True)
    assert levels(corpus, tmp_path) == {"img_001": [3, 9], "img_002": [4, 10]}
