"""Stage `given`: reads the LR clips that come with a corpus of pairs or unpaired footage."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial

from pipelines import params
from pipelines.clips import readers
from pipelines.clips.corpora.source_clips import SourceClip
from pipelines.clips.ingest import lengths
from pipelines.clips.storage.spans import Span
from pipelines.clips.store import assemble, finished
from pipelines.evaluation import misalignment
from pipelines.evaluation.given_pairs import IngestGiven
from pipelines.graph.kinds.given import GIVEN
from pipelines.runtime import placement
from pipelines.runtime.dvc.lineage import Stage, verify
from pipelines.runtime.ray import store_builder
from pipelines.runtime.reuse import clip_sources
from pipelines.runtime.reuse.earlier import Ingested
from pipelines.runtime.trial import sample
from pipelines.support import layout
from stages.common import ROOT, Job, begin, end, main


def run(job: Job) -> None:
    """Write the corpus's own LR clips to `data/lr/<corpus>/given`; empty if it has none."""
    (name,) = job.keys
    stage, loaded = begin(job), job.loaded
    corpus = loaded.corpora[name]
    # A trial without the footage takes its clips from those that the workspace has ingested.
    if sample.link_ingested(stage, loaded, name):
        return end(stage)
    listed = readers.list_given_with_truth(corpus, ROOT)
    taken = sample.names(ROOT, loaded, name, [lr for lr, _ in listed])
    jobs = {lr.name: (lr, hr) for lr, hr in listed if lr.name in taken}
    clips = [lr for lr, _ in jobs.values()]
    out = job.output
    if clips:
        identify = partial(clip_sources.identify, ROOT, corpus, {layout.LR: [*jobs.values()]})
        ingested = Ingested(stage, identify)
        reused = ingested.find({"lr": out})
        new = [clip for clip in clips if clip.name not in reused["lr"]]
        with placement.choose_placement(placement.reading(lengths(new))) as place:
            store_builder.build(
                jobs,
                IngestGiven,
                {"lr": (out, None)},
                stage.work,
                label=job.label,
                lengths=lengths(clips),
                verify=partial(_verify, stage, corpus, name, new, reused["lr"]),
                here=place.here,
                reused=reused,
            )
        ingested.confirm()
    else:
        assemble(stage.work, [], out)
    end(stage)


def _verify(
    stage: Stage,
    corpus: params.Corpus,
    name: str,
    new: Sequence[SourceClip],
    reused: Mapping[str, Span],
) -> None:
    """Raise before the store is published if its inputs have changed, or its pairs are misaligned."""
    verify(stage)
    if isinstance(corpus, params.Pairs):
        read = filter(None, (finished(stage.work / "lr", clip.name) for clip in new))
        misalignment.check_pairs([*read, *(span.clip for span in reused.values())], corpus, name)


if __name__ == "__main__":
    main(GIVEN, run)
