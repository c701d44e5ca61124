"""Given: reads the LR clips that come with a corpus of pairs or of unpaired footage."""

from __future__ import annotations

from argparse import Namespace
from functools import partial

from pipelines import params
from pipelines.clips import readers
from pipelines.clips.ingest import Ingest, lengths
from pipelines.clips.store import assemble
from pipelines.runtime.dvc.lineage import verify
from stages.common import ROOT, begin, data, end, main


def run(arguments: Namespace) -> None:
    """Make `data/lr/<corpus>/given`, which is empty for a corpus of another kind."""
    name = arguments.corpus
    stage, loaded = begin(f"given@{name}")
    clips = readers.list_given(params.entry("corpus", loaded.corpora, name), ROOT)
    out = data("lr", name, params.GIVEN)
    if clips:
        from pipelines.runtime.ray import store_builder  # Ray takes seconds to import
        from pipelines.runtime.ray.cluster import connect

        jobs = {clip.name: clip for clip in clips}
        with connect():
            store_builder.build(
                jobs,
                Ingest,
                {"lr": (out, None)},
                stage.work,
                label=f"given {name}",
                lengths=lengths(clips),
                verify=partial(verify, stage),
            )
    else:
        assemble(stage.work, [], out)
    end(stage)


if __name__ == "__main__":
    main(run, "corpus", about="Read the LR clips that come with a corpus.")
