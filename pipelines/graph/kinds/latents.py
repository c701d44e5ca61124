"""`latents`: samples the latents of all training clips with a trained denoiser."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from pipelines.graph.kind import Entry, Input, Read, Splits, StageKind, naming
from pipelines.graph.kinds import guidance
from pipelines.graph.kinds.shared import LR_CLIPS, NETWORK
from pipelines.graph.study import Study
from pipelines.params.methods import MOST_STORES
from pipelines.support import layout

DENOISER = Input(layout.TRAINED + "/${item.start}", Read.NETWORK)


def _in_slot(declared: Input) -> Input:
    return replace(declared, slot="reads", most=MOST_STORES, comment="its LR clips and priors")


def _entries(study: Study) -> Iterator[Entry]:
    for name, latents in study.loaded.latents.items():
        reads = []
        for corpus, degradation in latents.pairs:
            reads.append(LR_CLIPS.at(corpus=corpus, degradation=degradation))
            reads += guidance.values(study, latents.start, corpus, degradation)["priors"]
        first, *further = latents.pairs
        guided = guidance.values(study, latents.start, *first)
        # DVC notices a dropped dependency only if the command changes.
        also = guidance.options({"also": ["/".join(pair) for pair in further]})
        values = {
            "start": latents.start,
            "sampled_on": latents.sampled_on,
            "reads": reads,
            "prompt": guided["prompt"],
            "options": guided["options"] + also,
        }
        yield Entry(name, values, first[0], "train")


LATENTS = StageKind(
    name="latents",
    position=120,
    description="${item.start} with its latents of ${item.sampled_on}, to train a decoder from",
    module="latents",
    arguments="--latents ${key}",
    entries=_entries,
    params=(naming("latents.${key}"), guidance.PROMPT),
    may_be_generated=True,
    selectors=(*guidance.SELECTORS, "also"),
    inputs=(_in_slot(LR_CLIPS), _in_slot(guidance.PRIORS), DENOISER),
    leaves_out={
        "pipelines.degradations": "latents are sampled from stored LR clips",
        "pipelines.weights": "finds the parts of a pipeline, whose SHA-256 the network contains",
    },
    outputs=(NETWORK,),
    splits=Splits.TRAINING,
)
