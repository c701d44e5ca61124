"""`masks`, `flows` and `prior`: compute segment masks, optical flow or a user's own prior."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial

from pipelines import params
from pipelines.graph import sizes
from pipelines.graph.kind import Entry, Input, Output, Param, Read, StageKind, Unit, code, naming
from pipelines.graph.kinds.shared import LR_CLIPS, TRUTH
from pipelines.graph.sizes import CorpusSize, StoreSize
from pipelines.graph.stage_name import StageName
from pipelines.graph.study import Study, split_option
from pipelines.params import Params
from pipelines.support import layout

_MODEL = Param("priors.${item.prior}", schema=params.Prior)
_SIDE = replace(TRUTH, slot="side", comment="the side information that it reads, if any")

FRAMES = Input(layout.DATA + "/${item.frames}", Read.CLIPS)


def _listed(kind: str) -> Param:
    return replace(naming(kind + ".${key}", slot="entry"), comment=f"its entry of `{kind}`, if any")


def _entries(kind: str, study: Study) -> Iterator[Entry]:
    for stage, split in study.stores(kind):
        listed = study.priors[f"{kind}@{stage.key}"]
        key = _listed(kind).at(stage.key) if len(stage.keys) == 1 else None
        values = {**listed.model_dump(), "entry": key, "options": split_option(split)}
        yield Entry(stage.key, values, listed.corpus, split)


def _own_entries(study: Study) -> Iterator[Entry]:
    for stage, split in study.stores("prior"):
        prior, corpus, degradation = stage.keys
        values = {
            "prior": prior,
            "corpus": corpus,
            "degradation": degradation,
            "side": _SIDE.at(corpus=corpus) if prior in study.loaded.given_priors else None,
            "options": split_option(split),
        }
        yield Entry(stage.key, values, corpus, split)


def _model(loaded: Params, stage: StageName) -> tuple[str, str]:
    if len(stage.keys) > 1:
        return "priors", stage.keys[0]
    listed = loaded.masks if stage.kind == "masks" else loaded.flows
    return "priors", listed[stage.key].prior


def _stores(loaded: Params, entry: Entry, size: CorpusSize) -> Iterator[StoreSize]:
    side, corpus, *degradation = entry.values["frames"].split("/")
    pixels = size.hr if side == "hr" else size.degraded(loaded, corpus, degradation[0])
    model = loaded.priors[entry.values["prior"]]
    per_pixel = model.max_masks / 8 if isinstance(model, params.MaskModel) else sizes.FLOW
    yield pixels.stored(sizes.PRIORS, per_pixel, entry.split)


def _own_stores(loaded: Params, entry: Entry, size: CorpusSize) -> Iterator[StoreSize]:
    yield StoreSize(f"your prior {entry.values['prior']}", size=None)


MASKS = StageKind(
    name="masks",
    position=80,
    description="segment masks of ${item.frames}",
    module="masks",
    arguments="--masks ${key}",
    entries=partial(_entries, "masks"),
    params=(_MODEL, _listed("masks")),
    may_be_generated=True,
    selectors=("split",),
    inputs=(FRAMES, code("priors/${item.prior}", comment="its folder of weights, if any")),
    outputs=(Output(layout.PRIORS + "/${item.prior}/${item.frames}"),),
    unit=Unit.CLIP,
    needs=_model,
    stores=_stores,
)

FLOWS = replace(
    MASKS,
    name="flows",
    position=81,
    description="optical flow of ${item.frames}",
    module="flows",
    arguments="--flows ${key}",
    entries=partial(_entries, "flows"),
    params=(_MODEL, _listed("flows")),
    inputs=(FRAMES,),
)

PRIOR = replace(
    MASKS,
    name="prior",
    position=82,
    description="your own prior ${item.prior} of ${item.corpus} under ${item.degradation}",
    module="prior",
    arguments="--prior ${item.prior} --corpus ${item.corpus} --degradation ${item.degradation}",
    entries=_own_entries,
    params=(_MODEL,),
    may_be_generated=False,
    inputs=(LR_CLIPS, _SIDE, code("priors/${item.prior}")),
    outputs=(Output(layout.PRIORS + "/${item.prior}/lr/${item.corpus}/${item.degradation}"),),
    stores=_own_stores,
)
