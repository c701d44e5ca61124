"""`latents`: samples the latents of all training clips with a trained denoiser."""

from __future__ import annotations

from collections.abc import Iterator

from pipelines.graph.kind import Entry, Input, Read, Splits, StageKind, naming
from pipelines.graph.kinds import guidance
from pipelines.graph.kinds.shared import LR_CLIPS, NETWORK
from pipelines.graph.study import Study
from pipelines.support import layout

DENOISER = Input(layout.TRAINED + "/${item.start}", Read.NETWORK)


def _entries(study: Study) -> Iterator[Entry]:
    for name, latents in study.loaded.latents.items():
        values = latents.model_dump()
        values |= guidance.values(study, latents.start, latents.corpus, latents.degradation)
        yield Entry(name, values, latents.corpus, "train")


LATENTS = StageKind(
    name="latents",
    position=120,
    description=(
        "${item.start} with its latents of ${item.corpus} under ${item.degradation}, to train a "
        "decoder from"
    ),
    module="latents",
    arguments="--latents ${key}",
    entries=_entries,
    params=(naming("latents.${key}"), guidance.PROMPT),
    may_be_generated=True,
    selectors=guidance.SELECTORS,
    inputs=(LR_CLIPS, guidance.PRIORS, DENOISER),
    leaves_out={
        "pipelines.degradations": "latents are sampled from stored LR clips",
        "pipelines.weights": "finds the parts of a pipeline, whose SHA-256 the network contains",
    },
    outputs=(NETWORK,),
    splits=Splits.TRAINING,
)
