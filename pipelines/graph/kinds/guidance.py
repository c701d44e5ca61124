"""What a network gets beside the LR clips: its priors, and any text."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from pipelines.graph.kind import Input, Param, Read
from pipelines.graph.study import Study
from pipelines.params import Params
from pipelines.params.priors import MAX_PRIORS
from pipelines.support import layout

PRIORS = Input(
    layout.PRIORS + "/${item.prior}/lr/${item.corpus}/${item.degradation}",
    Read.PRIORS,
    slot="priors",
    most=MAX_PRIORS,
    comment="its priors, if any",
)

PROMPT = Param("corpora.${item.corpus}.prompt", slot="prompt", comment="if any")

SELECTORS = ("priors", "text")
"""The options that name them. DVC notices a dropped dependency only if the command changes."""


def values(
    study: Study, method: str, corpus: str, degradation: str, further: Sequence[str] = ()
) -> dict[str, Any]:
    """The slots and the `options` of a stage that runs a method on a pair, and on `further` corpora."""
    priors = study.priors_on(method, corpus, degradation)
    texts = text_of(study.loaded, method, corpus, *further)
    return {
        "priors": [
            PRIORS.at(prior=each, corpus=corpus, degradation=degradation) for each in priors
        ],
        "prompt": PROMPT.at(corpus=corpus) if "prompt" in texts else None,
        "options": options({"priors": priors, "text": texts}),
    }


def text_of(loaded: Params, method: str, *corpora: str) -> list[str]:
    """Those of `prompt` and `captions` that a method reads on some corpora with one prompt."""
    has_text = {
        "prompt": loaded.prompt_for(method, corpora[0]),
        "captions": any(loaded.reads_captions(method, corpus) for corpus in corpora),
    }
    return [name for name in has_text if has_text[name]]


def options(lists: Mapping[str, Sequence[str]]) -> str:
    """The end of a command, such as ` --priors sam,raft`. An empty list gives no option."""
    return "".join(f" --{name} {','.join(each)}" for name, each in lists.items() if each)
