"""The registry that maps a corpus's schema to the function that lists its clips.

The modules of this package register themselves here.
"""

from __future__ import annotations

from collections.abc import Callable

from pipelines.clips.corpora.source_clips import SourceClip
from pipelines.params.corpora import Described

Layout = Callable[..., list[SourceClip]]
"""A function that lists the clips of a corpus, given the corpus and its source's `Place`."""


LAYOUTS: dict[type[Described], Layout] = {}


def register[L: Layout](*schemas: type[Described]) -> Callable[[L], L]:
    """Return a decorator that registers a function to list the clips of these kinds of corpora."""

    def decorate(layout: L) -> L:
        LAYOUTS.update(dict.fromkeys(schemas, layout))
        return layout

    return decorate
