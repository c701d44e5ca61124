"""Stage `split`: chooses a corpus's `excerpts`, and the clips that its `hold_out` moves."""

from __future__ import annotations

from pipelines import params
from pipelines.clips import places, readers
from pipelines.graph.kinds.split import SPLIT
from pipelines.runtime.dvc.footage_watch import FootageWatch
from pipelines.runtime.reuse import held_out, last_split, renames
from stages import excerpts
from stages.common import ROOT, Job, main


def run(job: Job) -> None:
    """Write the corpus's excerpts and held-out clips to `splits/<corpus>.json`.

    Clips that were chosen in an earlier run stay held out, also under a new name. A user's edits of
    the file are kept.
    """
    (name,) = job.keys
    corpus = params.entry("corpus", job.loaded.corpora, name)
    assert isinstance(corpus, params.Footage)  # no other kind has these keys
    if not places.find(corpus.source, ROOT).exists():  # as on a cluster's head
        # Excerpts can be chosen only where the footage is. Elsewhere, `ingest` reports an edit.
        earlier = held_out.recorded(corpus, _choices(name, corpus))
        if corpus.excerpts and held_out.videos(ROOT, name):
            return
        if earlier and not corpus.excerpts:
            return held_out.write(ROOT, name, earlier)
    footage = FootageWatch(ROOT, job.loaded, name) if corpus.excerpts else None
    clips = readers.list_clips(corpus, ROOT)
    contents = renames.Contents(ROOT, corpus, clips)
    renames.follow(ROOT, name, contents)
    if footage:
        excerpts.choose(name, corpus, clips, _choices(name, corpus))
        footage.verify()
    else:
        drawn = {clip.name: clip.split for clip in clips}
        held_out.update(ROOT, name, corpus, drawn, _choices(name, corpus))
    renames.note(ROOT, name, contents)


def _choices(name: str, corpus: params.Footage) -> list[held_out.Choice]:
    """The earlier choices of held-out clips.

    If the file has none for today's `hold_out`, for example because it was deleted, that choice is
    recovered from the splits of the clips that were last ingested.
    """
    choices = held_out.read(ROOT, name)
    if not held_out.recorded(corpus, choices):
        choices += last_split.of_last_ingest(ROOT, name, pull=True)
    return choices


if __name__ == "__main__":
    main(SPLIT, run)
