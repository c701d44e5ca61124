"""The embedded corpus for training."""

from __future__ import annotations

from itertools import combinations
from pathlib import Path

import numpy as np

from pipelines.clips import readers
from pipelines.clips.synthetic import collage, textures
from pipelines.params import Collage


def spec(**changes):
    values = {"seed": 0, "height": 40, "width": 56, "frames": 3, "clips": {"train": 3, "test": 1}}
    return Collage(kind="collage", source="data/code/parallax.json", **values | changes)


def rendered(corpus):
    clips = {}
    for clip in readers.list_clips(corpus, Path()):
        with readers.open_clip(clip) as opened:
            clips[clip.name] = np.stack([frame["rgb"] for frame in opened.frames])
    return clips


def test_a_clip_depends_on_its_name_and_the_seed_alone():
    clips = rendered(spec())
    assert list(clips) == ["test_0000", "train_0000", "train_0001", "train_0002"]
    assert all(clip.shape == (3, 40, 56, 3) and clip.dtype == np.uint8 for clip in clips.values())
    assert len({clip.tobytes() for clip in clips.values()}) == 4
    assert np.array_equal(rendered(spec(clips={"train": 1}))["train_0000"], clips["train_0000"])
    assert not np.array_equal(
        rendered(spec(clips={"train": 1}, seed=1))["train_0000"], clips["train_0000"]
    )


def test_no_photograph_is_in_two_splits_of_the_embedded_corpora():
    """The shipped weights are trained on `collage` and tested on `parallax`."""
    used = {
        split: {*files, *textures.PICTURES[split], *textures.GROUNDS[split], *textures.VIEWS[split]}
        for split, files in collage.PHOTOGRAPHS.items()
    }
    assert not any(first & second for first, second in combinations(used.values(), 2))


def test_soft_and_crisp_clips_differ_in_detail_and_restless_ones_in_motion():
    def mean_difference(axis, **shares):
        clips = rendered(spec(clips={"train": 8}, **shares))
        return np.mean(
            [np.abs(np.diff(clip.astype(float), axis=axis)).mean() for clip in clips.values()]
        )

    assert mean_difference(2, soft=1) < 0.7 * mean_difference(2)
    assert mean_difference(2, crisp=1) > 1.2 * mean_difference(2)
    assert mean_difference(2, crisp=1, soft=1, restless=1) > 1.2 * mean_difference(2)
    assert mean_difference(0, restless=1) > 1.2 * mean_difference(0)
    assert mean_difference(0, soft=0, restless=0, crisp=0) == mean_difference(0)
