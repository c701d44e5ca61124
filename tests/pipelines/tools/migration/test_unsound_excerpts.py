"""`vsr migrate` keeps the excerpts of release 0.10, and names those that are unsound."""

import json

import numpy as np
import pytest

from pipelines import params
from pipelines.clips.excerpts.bars import Picture
from pipelines.clips.excerpts.reading import ExcerptReader
from pipelines.clips.excerpts.record import Excerpt, Treatment
from pipelines.clips.store import Store
from pipelines.clips.video.fields import Fields
from pipelines.runtime.dvc import lockfile
from pipelines.runtime.reuse import held_out, unsound
from pipelines.tools.migration import corpus_records, unsound_excerpts
from tests.pipelines.tools.migration.workspaces import changed, migrate, run_stage, unpack


def clips(root, corpus):
    stored = Store(root / "data/hr" / corpus).clips
    return {name: clip.attributes.split for name, clip in stored.items()}


def listed(root, name):
    """The excerpts that the stage `ingest` would read."""
    corpus = params.load(root / "params.yaml").corpora[name]
    return {clip.name: clip for clip in held_out.list_clips(root, name, corpus)[0]}


@pytest.mark.slow
def test_only_a_training_on_an_unsound_excerpt_is_outdated(tmp_path, monkeypatch, vsr):
    root = unpack("948ef3a-excerpts", tmp_path)
    before = {name: clips(root, name) for name in params.load(root / "params.yaml").corpora}
    held = held_out.read(root, "sound")
    (twos,) = before["copies"].keys() - before["sound"].keys()
    (blurred,) = before["soft"].keys() - before["sound"].keys()
    faults = [
        f"Unsound excerpts of copies (copy of the frame before): {twos}.",
        f"Unsound excerpts of soft (soft): {blurred}.",
    ]
    said = migrate(root)
    assert [line for line in said.splitlines() if line.startswith("Unsound")] == faults
    assert changed(root) == {"ingest@copies", "ingest@soft"}
    assert held_out.read(root, "sound") == held

    monkeypatch.chdir(root)
    plan = vsr("repro", "--dry", "train@on_sound", "train@on_soft", "train@on_copies").out
    assert "\n".join(faults) in plan and "on_sound" not in plan
    assert "Will be reused: on_soft" in plan
    assert "Will be retrained: on_copies (its clips changed: twos@" in plan

    assert listed(root, "soft").keys() ^ before["soft"].keys() == {blurred}
    entries = lockfile.read(root)
    entries["ingest@soft"]["outs"] = [lockfile.item("data/hr/soft", "of the next run")]
    lockfile.write(root, entries)
    assert not unsound.describe(root, ["ingest@soft"])

    # Choosing again, as after adding a video, gives the same frames.
    run_stage(root, "split@sound")
    today, store = listed(root, "sound"), Store(root / "data/hr/sound")
    assert {name: clip.split for name, clip in today.items()} == before["sound"]
    for name, clip in today.items():
        *batches, _ = ExcerptReader()(clip)
        frames = [frame["rgb"] for batch in batches for frame in batch]
        assert np.array_equal(frames, list(store.frames(name)))


def test_excerpts_get_the_interlacing_of_their_video(tmp_path):
    root = unpack("948ef3a-excerpts", tmp_path)
    file = root / "splits/sound.json"
    record = json.loads(file.read_text())
    record["videos"][0] |= {"field_order": "bff", "telecine": True}
    file.write_text(json.dumps(record))
    corpus_records.convert_excerpts(root)
    first, second, *_ = held_out.videos(root, "sound")
    assert first.excerpts == [Excerpt(frame=3, stamp=1536, interlacing=Fields("bff", True))]
    assert (second.excerpts, second.inherited) == ([Excerpt(frame=3, stamp=1536)], [3])
    converted = file.read_bytes()
    corpus_records.convert_excerpts(root)
    assert file.read_bytes() == converted


BOXED = "black bars cropped, leaving 640x272"


@pytest.mark.parametrize(
    ("conversions", "old", "new", "treatment", "fault"),
    [
        ("", None, None, {}, None),
        ("", None, None, {"picks": [0, 2]}, "copy of the frame before"),
        ("", None, None, {"too_large_for": "noise"}, "noisy at its size"),
        ("", None, Fields("tff"), {}, "combed"),
        ("", Fields("auto"), None, {}, "wrongly deinterlaced"),
        ("", Fields("auto"), Fields("tff"), {}, None),
        ("", None, None, {"picture": Picture(44, 0, 272, 640)}, "black bars"),
        (BOXED, None, None, {"picture": Picture(0, 45, 640, 270)}, None),
        (BOXED, None, None, {"picture": Picture(14, 0, 332, 640)}, "wrongly cropped"),
        (BOXED, None, None, {}, "wrongly cropped"),
    ],
)
def test_an_excerpt_that_gets_other_frames_is_unsound(conversions, old, new, treatment, fault):
    today = Excerpt(
        frame=0, interlacing=new, treatment=Treatment(side=64, measures={}, **treatment)
    )
    earlier = Excerpt(frame=0, interlacing=old)
    assert unsound_excerpts._difference(earlier, today, conversions) == fault


@pytest.mark.parametrize(("side", "fault"), [(128, "soft at its size"), (192, None), (256, None)])
def test_an_excerpt_of_0_11_is_unsound_only_if_it_was_too_large(side, fault):
    earlier, today = (
        Excerpt(frame=0, treatment=Treatment(side=each, too_large_for="sharpness", measures={}))
        for each in (192, side)
    )
    assert unsound_excerpts._difference(earlier, today, "") == fault
