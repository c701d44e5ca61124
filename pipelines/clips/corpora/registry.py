"""The function that lists the clips of a corpus, by the corpus's schema. The modules of this package register themselves here."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from pipelines.clips.corpora.clips import SourceClip
from pipelines.params.corpora import Described

Layout = Callable[..., list[SourceClip]]
"""Takes a corpus and the `Place` of its source."""

L = TypeVar("L", bound=Layout)

LAYOUTS: dict[type[Described], Layout] = {}


def register(*schemas: type[Described]) -> Callable[[L], L]:
    """Decorate the function that lists the clips of corpora with these schemas."""

    def decorate(layout: L) -> L:
        LAYOUTS.update(dict.fromkeys(schemas, layout))
        return layout

    return decorate
