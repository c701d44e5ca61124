"""One more video changes about one shard, wherever its name sorts."""

import numpy as np

from pipelines.clips.storage.sharding import divide


def shards(sizes):
    names = sorted(sizes)
    parts = divide(names, [sizes[name] for name in names], 256)
    assert [index for part in parts for index in part] == list(range(len(names)))
    return {tuple(names[part.start : part.stop]) for part in parts}


def test_a_new_video_rewrites_about_one_shard():
    random = np.random.default_rng(0)
    sizes = {f"{video:03d}@00000{n}": random.integers(1, 20) for video in range(200) for n in "012"}
    before = shards(sizes)
    assert max(sum(map(sizes.get, shard)) for shard in before) <= 256
    assert len(before) < 2.5 * sum(sizes.values()) / 256
    rewritten = []
    for video in ["!first", *(f"{number:03d}b" for number in range(200))]:
        after = shards(sizes | {f"{video}@00000{n}": 10 for n in "012"})
        rewritten.append(sum(sizes.get(clip, 0) for shard in after - before for clip in shard))
    assert np.mean(rewritten) < 256 and max(rewritten) <= 2 * 256


def test_a_small_store_has_one_shard_and_a_large_clip_its_own():
    assert shards({"a": 100, "b": 100, "c": 56}) == {("a", "b", "c")}
    assert shards({"a": 1, "b": 300, "c": 1}) == {("a",), ("b",), ("c",)}
    assert shards({}) == set()
