"""`vsr migrate` keeps the excerpts of release 0.10, and names those that are unsound."""

import pytest

from pipelines import params
from pipelines.clips.excerpts.bars import Picture
from pipelines.clips.excerpts.record import Excerpt, Treatment
from pipelines.clips.store import Store
from pipelines.clips.video.fields import Fields
from pipelines.runtime.reuse import held_out, unsound
from pipelines.support import checkout
from pipelines.tools.migration import unsound_excerpts
from tests.e2e.test_footage import run
from tests.pipelines.tools.migration.test_migrate import changed, migrate, unpack


def clips(root, corpus):
    stored = Store(root / "data/hr" / corpus).clips
    return {name: (clip.attributes.split, clip.sha256) for name, clip in stored.items()}


@pytest.mark.slow
@pytest.mark.long
def test_only_a_training_on_an_unsound_excerpt_is_outdated(tmp_path, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(checkout.CODE))
    monkeypatch.setenv("VSR_IN_PROCESS", "1")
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

    plan = run(root, "vsr", "repro", "--dry", "train@on_sound", "train@on_soft", "train@on_copies")
    assert "\n".join(faults) in plan and "on_sound" not in plan
    assert "Will be reused: on_soft" in plan
    assert "Will be retrained: on_copies (its clips changed: twos@" in plan

    run(root, "vsr", "repro", "ingest@soft")
    assert clips(root, "soft").keys() ^ before["soft"].keys() == {blurred}
    assert not unsound.describe(root, ["ingest@soft"])
    # Choosing again, as after adding a video, gives the same frames.
    run(root, "dvc", "repro", "--force", "--single-item", "split@sound", "ingest@sound")
    assert clips(root, "sound") == before["sound"]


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
