"""A corpus that a user's functions list and read."""

import numpy as np
import pytest
import yaml
from pydantic import ValidationError

from pipelines import params
from pipelines.clips import readers
from pipelines.clips.corpora.by_code import ReadOwn
from pipelines.runtime.reuse import clip_sources
from pipelines.support.errors import VSRError
from tests.support import side

CODE = """import itertools
import numpy as np
import torch

calls = itertools.count(1)  # no reset undoes its state


def clips(source):
    for file in sorted(source.glob("*.npz")):
        yield {"name": file.stem, "split": "train", "files": file, "first": 1} | CLIP


def read(file, first):
    data = np.load(file)
    frames, depth = data["rgb"][first:], data["depth"][first:]
    return RESULT
"""


def save(root, name, value=0):
    (root / "source").mkdir(exist_ok=True)
    rgb = np.arange(3, dtype=np.uint8)[:, None, None, None] + np.full((8, 12, 3), value, np.uint8)
    np.savez(root / f"source/{name}.npz", rgb=rgb, depth=rgb[..., 0] / 2)


@pytest.fixture
def corpus(tmp_path, monkeypatch):
    """Write the user's code with these expressions in it, and return the corpus."""
    monkeypatch.setattr(params, "find", lambda: tmp_path / "params.yaml")
    save(tmp_path, "a")
    save(tmp_path, "b", 10)

    def write(clip="{}", result='{"frames": frames, "depth": depth}'):
        (tmp_path / "data.py").write_text(CODE.replace("CLIP", clip).replace("RESULT", result))
        return params.OwnCorpus(kind="own", code="data.py:clips", source="source", side=["depth"])

    return write


def read_all(corpus, root):
    reader = ReadOwn(corpus)
    return {clip.name: list(reader(clip)) for clip in readers.list_clips(corpus, root)}


@pytest.mark.parametrize(
    "result",
    [
        '{"frames": frames, "depth": depth}',
        '{"frames": torch.tensor(frames), "depth": (np.load(file)["depth"][t] for t in (1, 2))}',
    ],
)
def test_the_functions_give_frames_arrays_and_text(tmp_path, corpus, result):
    own = corpus('{"fps": 30, "split": "test", "caption": "A  beach\\n"}', result)
    with pytest.raises(VSRError, match="set `captions: true`"):
        readers.list_clips(own, tmp_path)
    own = own.model_copy(update={"captions": True})
    assert [clip.caption for clip in readers.list_clips(own, tmp_path)] == ["A beach"] * 2
    frames, attributes = read_all(own, tmp_path)["b"]
    assert [frame["rgb"][0, 0, 0] for frame in frames] == [11, 12]
    assert [frame["side_depth"][0, 0] for frame in frames] == [5.5, 6]
    assert (attributes.split, attributes.fps, attributes.source) == ("test", 30, "b.npz")


def test_a_clip_does_not_depend_on_those_before_it(tmp_path, corpus):
    own = corpus(result='{"frames": frames, "depth": depth * 0 + next(calls)}')
    assert [parts[0][0]["side_depth"].max() for parts in read_all(own, tmp_path).values()] == [1, 1]


def test_a_new_or_edited_clip_leaves_the_digests_of_the_others(tmp_path, corpus):
    own = corpus()

    def digests():
        clips = readers.list_clips(own, tmp_path)
        return clip_sources.identify_ingested(tmp_path, own, clips, [])["data/hr"]

    before = digests()
    save(tmp_path, "0")
    save(tmp_path, "b", 20)
    assert digests()["a"] == before["a"] and digests()["b"] != before["b"]
    assert before["a"].digest != clip_sources.UNKNOWN


def test_a_file_that_the_clip_does_not_list_cannot_be_read(tmp_path, corpus):
    own = corpus(result='{"frames": frames, "depth": np.load(file.parent / "b.npz")["depth"]}')
    with pytest.raises(VSRError, match=r"source/b.npz.* sees only the paths .* under `files`"):
        read_all(own, tmp_path)


@pytest.mark.parametrize(
    ("edit", "message"),
    [
        ({"clip": '{"name": "same"}'}, "two clips with the name 'same'"),
        ({"clip": '{"name": 1}'}, "1 as a clip's name"),
        ({"clip": '{"split": "val"}'}, "the split 'val' .*give train, validation or test"),
        ({"clip": '{"files": "../data.py"}'}, "lies outside"),
        ({"clip": '{"files": "c.npz"}'}, "c.npz, which does not exist"),
        ({"clip": '{"first": file}'}, "give paths under `files`"),
        ({"clip": "1 / 0"}, r"data.py.*line 10"),
        ({"result": '__import__("os")._exit(1)'}, "its process has died"),
        ({"result": "frames"}, "instead of a dict with the keys frames, depth"),
        ({"result": '{"frames": frames}'}, "correct that, or the corpus's `side`"),
        ({"result": '{"frames": frames / 255, "depth": depth}'}, r"\(H, W, 3\) uint8"),
        ({"result": '{"frames": frames[:0], "depth": depth}'}, "returns no frames"),
        ({"result": '{"frames": frames[:1], "depth": depth}'}, "2 frames, and the clip has 1"),
    ],
)
def test_a_fault_of_the_functions_is_named(tmp_path, corpus, edit, message):
    with pytest.raises(VSRError, match=message):
        read_all(corpus(**edit), tmp_path)


def test_the_manuals_example_reads_its_clips(tmp_path, corpus):
    side.write_footage(tmp_path)
    (tmp_path / "networks").mkdir()
    (tmp_path / "networks/data.py").write_text(side.CODE["networks/data.py"])
    entry = yaml.safe_load(side.CODE["params.yaml"])["corpora"]["scans"] | {"source": "scans"}
    clips = read_all(params.OwnCorpus(**entry), tmp_path)
    assert {name: attributes.split for name, (_, attributes) in clips.items()} == side.CLIPS
    depth = np.load(tmp_path / "scans/test/beach.npz")["depth"]
    assert np.array_equal([frame["side_depth"] for frame in clips["beach"][0]], depth)


def test_a_bucket_is_refused():
    with pytest.raises(ValidationError, match="copy or mount"):
        params.OwnCorpus(kind="own", code="data.py:clips", source="s3://bucket/clips")
