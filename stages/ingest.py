"""Stage `ingest`: reads a corpus into clip stores.

It stores the HR clips and, if the corpus has them, side information, exact flow, G-buffers, and
rendered LR clips with their buffers.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from functools import partial

from pipelines import params
from pipelines.clips import combing, gbuffers, readers, synthetic
from pipelines.clips.captions import sources as captions
from pipelines.clips.captions import stored
from pipelines.clips.corpora import by_code
from pipelines.clips.corpora.source_clips import SourceClip
from pipelines.clips.excerpts.reading import ExcerptReader
from pipelines.clips.ingest import Ingest, lengths
from pipelines.clips.store import Store
from pipelines.graph.kinds.ingest import HR, INGEST, RENDERED_BUFFERS, RENDERED_LR, TRUTH
from pipelines.priors import motion_vectors
from pipelines.runtime import ledger, placement
from pipelines.runtime.dvc import sources
from pipelines.runtime.dvc.lineage import verify
from pipelines.runtime.ray import store_builder
from pipelines.runtime.reuse import clip_sources, held_out
from pipelines.runtime.reuse.earlier import Ingested
from pipelines.runtime.storage import space
from pipelines.runtime.trial import sample
from pipelines.runtime.workers import Worker
from pipelines.support.errors import VSRError
from stages import excerpts
from stages.common import ROOT, Job, begin, end, main

log = logging.getLogger("stages.ingest")


def ingest(job: Job) -> None:
    """Write a corpus to `data/hr/<corpus>`, and all other arrays to `data/truth/<corpus>`.

    Also writes `data/lr/<corpus>/rendered` and its prior `rendered`. These two stores are empty if
    the corpus has no rendered LR clips.
    """
    (name,) = job.keys
    stage, loaded = begin(job), job.loaded
    # The footage can change while the stage `check` is up to date.
    space.announce_in_stage(ROOT, loaded, ingesting=name)
    corpus = loaded.corpora[name]
    # A trial without the footage takes its clips from those that the workspace has ingested.
    if sample.link_ingested(stage, loaded, name):
        return end(stage)
    sources.check_caption_table(ROOT, loaded, name)
    if not isinstance(corpus, params.Embedded):
        log.info(f"ingest {name}: listing the clips of {corpus.source}")
    has_excerpts = isinstance(corpus, params.Footage) and corpus.excerpts is not None
    if ledger.is_trial() and not has_excerpts:  # a trial ignores the recorded held-out clips
        hr_clips, lr_clips = readers.list_clips(corpus, ROOT), readers.list_rendered(corpus, ROOT)
    else:
        hr_clips, lr_clips = held_out.list_clips(ROOT, name, corpus)
    about = None
    if isinstance(corpus, params.Footage) and corpus.excerpts:
        about = excerpts.describe(name, corpus, hr_clips)
    captions.report(name, corpus, hr_clips)
    taken = sample.names(ROOT, loaded, name, hr_clips)
    hr_clips = [clip for clip in hr_clips if clip.name in taken]
    lr_clips = [clip for clip in lr_clips if clip.name in taken]
    ingested = Ingested(
        stage, partial(clip_sources.identify_ingested, ROOT, corpus, hr_clips, lr_clips)
    )
    outputs: dict[str, store_builder.Output] = {
        "hr": (job.path(HR), ["rgb"]),
        "truth": (job.path(TRUTH), None),
    }
    rendered: dict[str, store_builder.Output] = {
        "lr": (job.path(RENDERED_LR), ["rgb"]),
        "buffers": (job.path(RENDERED_BUFFERS), None),
    }
    scales = synthetic.SCALES if isinstance(corpus, params.Parallax) else gbuffers.SCALES
    reader: Callable[[], Worker[SourceClip, store_builder.Part]] = Ingest
    if has_excerpts:
        reader = ExcerptReader
    elif isinstance(corpus, params.OwnCorpus):
        reader = partial(by_code.ReadOwn, corpus)
    new, reused = [], {}
    for clips, stores in (hr_clips, outputs), (lr_clips, rendered):
        reused.update(ingested.find({short: path for short, (path, _) in stores.items()}))
        new += [clip for clip in clips if clip.name not in reused[next(iter(stores))]]
    combing.check_corpus(corpus, new)
    if refusal := motion_vectors.refusal_of(corpus, hr_clips, lr_clips):
        raise VSRError(refusal)
    with placement.choose_placement(placement.reading(lengths(new))) as place:
        for suffix, clips, stores in (("", hr_clips, outputs), (" rendered", lr_clips, rendered)):
            jobs = {clip.name: clip for clip in clips}
            label = f"ingest {name}{suffix}"
            store_builder.build(
                jobs,
                reader,
                stores,
                stage.work,
                label=label,
                lengths=lengths(clips),
                scales=scales,
                about=about if clips else None,
                reused=reused,
                verify=partial(verify, stage),
                here=place.here,
            )
    stored.write(job.path(HR), {clip.name: clip.caption for clip in hr_clips if clip.caption})
    if isinstance(corpus, params.Footage | params.Pairs | params.Unpaired):
        for clip in Store(job.path(HR)).clips.values():
            for note in clip.attributes.parameters.get("notes", []):
                log.warning(f"{clip.attributes.source}: {note}.")
    if has_excerpts:
        excerpts.report_conversions(name, Store(job.path(HR)))
    ingested.confirm()
    end(stage)


if __name__ == "__main__":
    main(INGEST, ingest)
