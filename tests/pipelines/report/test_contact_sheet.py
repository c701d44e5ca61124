"""The contact sheet accounts for every frame, and shows one for each reason to drop some."""

from benchmarks.excerpts import choose
from pipelines.clips.corpora.source_clips import SourceClip, Video
from pipelines.clips.excerpts import reading, store_record
from pipelines.clips.places import Folder
from pipelines.clips.storage.writer import ClipWriter, assemble
from pipelines.params import Excerpts, Footage, Params
from pipelines.report.render import contact_sheet
from pipelines.support import layout
from tests.support.shots import film, shot


def test_the_counts_add_up_and_each_reason_has_a_frame(tmp_path):
    frames = [*shot(2, 5), *[shot(1)[0]] * 20, *shot(0, 30)]
    settings = Excerpts(frames=7, per_video=1)
    (chosen,) = choose([film(tmp_path / "a.mp4", frames)], settings)
    whole = SourceClip("a", "train", "a.mp4", None, Video(Folder(tmp_path), "a.mp4"))
    clip = reading.source_clip(whole, chosen.excerpts[0], settings, "train")
    (*batches, about) = reading.ExcerptReader()(clip)
    with ClipWriter(tmp_path / "parts", clip.name) as writer:
        for frame in batches[0]:
            writer.append(frame)
        writer.finish(about)
    summary = {store_record.KEY: store_record.make([whole], [chosen], []).model_dump()}
    assemble(tmp_path / "parts", [clip.name], tmp_path / layout.HR / "own", summary)
    corpus = Footage(kind="videos", source=".", split="train", excerpts=settings)
    (sheet,) = contact_sheet.of_corpora(Params.model_construct(corpora={"own": corpus}), tmp_path)
    assert sheet.facts[0].startswith("1 video with 55 frames gave 1 excerpt")
    assert sheet.facts[1] == (
        "The frames are: 7 (in excerpts), 20 (frozen), 5 (shot too short), "
        "23 (usable, but not needed)."
    )
    reasons = ["frozen", "shot too short"]
    assert [tile.title for tile in sheet.dropped] == reasons
