"""A store of reused clips has the bytes of a new one."""

import numpy as np
import pytest

from pipelines.clips.storage import writer
from pipelines.clips.storage.spans import Span
from pipelines.clips.store import ClipAttributes, Store


@pytest.mark.parametrize("added", ["a", "k"])  # after the last, earlier shards are copied whole
@pytest.mark.parametrize("compress", [False, True])
def test_reused_clips_give_the_same_shards(tmp_path, monkeypatch, compress, added):
    monkeypatch.setattr(writer, "SHARD_BYTES", 9000)
    rng, parts, names = np.random.default_rng(0), tmp_path / "parts", [*"abcdefghijk"]
    for name in names:
        with writer.ClipWriter(parts, name, compress=compress) as clip:
            for _ in range(rng.integers(1, 9)):
                clip.append({"rgb": rng.integers(0, 99, (11, 13, 3), np.uint8)})
            clip.finish(ClipAttributes("test", 25, 11, 13))
    writer.assemble(parts, [name for name in names if name != added], tmp_path / "old")
    writer.assemble(parts, names, tmp_path / "new")
    old = Store(tmp_path / "old")
    reused = {name: Span(clip, old.path / clip.file) for name, clip in old.clips.items()}
    for name, span in reused.items():
        assert span.size == writer.part_path(parts, name).stat().st_size
        writer.forget(parts, name)
    writer.assemble(parts, names, tmp_path / "mixed", reused=reused)
    new, mixed = (
        {file.name: file.read_bytes() for file in (tmp_path / store).iterdir()}
        for store in ("new", "mixed")
    )
    assert mixed == new
    assert 3 < len(new) < len(names)
