"""What an edited caption renews, on a pipeline that runs on paper."""

import json
from dataclasses import replace

import pytest

from pipelines.clips.captions import stored
from pipelines.graph.contents import StoredClip
from tests.support.paper_pipeline import PaperPipeline


class Captioned(PaperPipeline):
    """Its corpus has `captions`, which its network reads if it `takes_text`."""

    def __init__(self, takes_text, captions):
        super().__init__()
        self.clips["d"] = "test", "elk"
        self.takes_text, self.captions = takes_text, captions

    def definition(self, stage):
        run = super().definition(stage)
        if run and stage.startswith(("train", "restore")) and self.takes_text and self.captions:
            return replace(run, command=f"{run.command} --text captions")
        return run

    def hash_of(self, path):
        if path.startswith("data/sources/"):
            return self._contents.add(json.dumps([self.clips, self.captions]).encode())
        return super().hash_of(path)

    def list_sources(self, stage):
        captions = {
            clip: StoredClip(self.clips[clip][0], stored.digest(text))
            for clip, text in self.captions.items()
        }
        return super().list_sources(stage) | {"captions": captions}

    def _compute(self, kind, key):
        self._beside = {stored.FILE: json.dumps(self.captions)} if kind == "ingest" else {}
        return super()._compute(kind, key)

    def _store(self, files):
        return super()._store(files | self._beside)

    def work(self):
        """The key of each unit of work."""
        today = self.today()
        keys = {kind: today.key(self.stage(kind)) for kind in ("degrade", "train", "restore")}
        restored = keys.pop("restore")
        return keys | {clip: restored.of_clip(clip) for clip in "cd"}


@pytest.mark.parametrize("ingested", [False, True], ids=["planned", "ingested"])
@pytest.mark.parametrize(
    ("takes_text", "before", "edit", "renewed"),
    [
        (False, "ac", "a", []),
        (False, "ac", "c", []),
        (False, "", "a", []),
        (True, "ac", "a", ["train", "c", "d"]),
        (True, "ac", "b", ["train", "c", "d"]),
        (True, "acd", "c", ["c"]),
        (True, "ac", "d", ["d"]),
        (True, "", "c", ["c"]),
    ],
)
def test_a_caption_renews_only_what_reads_it(takes_text, before, edit, renewed, ingested):
    pipeline = Captioned(takes_text, dict.fromkeys(before, "old")).run()
    old = pipeline.work()
    pipeline.captions[edit] = "new"
    if ingested:
        pipeline.run("ingest")
    assert [name for name, key in pipeline.work().items() if key != old[name]] == renewed
    reason = pipeline.today().reason(pipeline.stage("score"))
    assert reason == (f"the captions of its clips changed: {edit}" if renewed else None)
