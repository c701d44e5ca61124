"""Stage `split`: chooses a corpus's `excerpts`, and the clips that its `hold_out` moves."""

from __future__ import annotations

from pipelines import params
from pipelines.clips import places, readers
from pipelines.graph.kinds.split import SPLIT
from pipelines.runtime.dvc.footage_watch import FootageWatch
from pipelines.runtime.reuse import held_out, last_split
from stages import excerpts
from stages.common import ROOT, Job, main


def run(job: Job) -> None:
    """Write the corpus's excerpts and held-out clips to `splits/<corpus>.json`.

    Clips that were chosen in an earlier run stay held out, and a user's edits of the file are kept.
    """
    (name,) = job.keys
    corpus = params.entry("corpus", job.loaded.corpora, name)
    assert isinstance(corpus, params.Footage)  # no other kind has these keys
    choices = held_out.read(ROOT, name)
    # If the file has no choice for this `hold_out`, e.g. because it was deleted, recover the
    # choice from the splits of the clips that were last ingested.
    if not held_out.recorded(corpus, choices):
        choices += last_split.of_last_ingest(ROOT, name, pull=True)
    earlier = held_out.recorded(corpus, choices)
    is_elsewhere = not places.find(corpus.source, ROOT).exists()  # as on a cluster's head
    if corpus.excerpts:
        # Excerpts can be chosen only where the footage is. Elsewhere, `ingest` reports an edit.
        if not (is_elsewhere and held_out.videos(ROOT, name)):
            footage = FootageWatch(ROOT, job.loaded, name)
            excerpts.choose(name, corpus, choices)
            footage.verify()
        return
    if earlier and is_elsewhere:
        held_out.write(ROOT, name, earlier)
        return
    drawn = {clip.name: clip.split for clip in readers.list_clips(corpus, ROOT)}
    held_out.update(ROOT, name, corpus, drawn, choices)


if __name__ == "__main__":
    main(SPLIT, run)
