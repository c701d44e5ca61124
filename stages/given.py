"""Given: reads the LR clips that come with a corpus of pairs or of unpaired footage."""

from __future__ import annotations

from argparse import Namespace
from functools import partial

from pipelines import params
from pipelines.clips import readers
from pipelines.clips.ingest import Ingest, lengths
from pipelines.clips.store import assemble
from pipelines.runtime import placing
from pipelines.runtime.dvc.lineage import verify
from pipelines.runtime.ray import store_builder
from stages.common import ROOT, begin, data, end, main


def run(arguments: Namespace) -> None:
    """Make `data/lr/<corpus>/given`, which is empty for a corpus of another kind."""
    name = arguments.corpus
    stage, loaded = begin(f"given@{name}")
    clips = readers.list_given(params.entry("corpus", loaded.corpora, name), ROOT)
    out = data("lr", name, params.GIVEN)
    if clips:
        jobs = {clip.name: clip for clip in clips}
        with placing.placed(placing.reading(lengths(clips))) as place:
            store_builder.build(
                jobs,
                Ingest,
                {"lr": (out, None)},
                stage.work,
                label=f"given {name}",
                lengths=lengths(clips),
                verify=partial(verify, stage),
                here=place.here,
            )
    else:
        assemble(stage.work, [], out)
    end(stage)


if __name__ == "__main__":
    main(run, "corpus", about="Read the LR clips that come with a corpus.")
