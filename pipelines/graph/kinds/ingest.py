"""`ingest`: stores the HR clips of a corpus, and all that its renderer made with them."""

from __future__ import annotations

import json
from collections.abc import Iterator

from pipelines.graph import sizes
from pipelines.graph.kind import Entry, Input, Output, StageKind, Unit, UsersCode
from pipelines.graph.kinds.shared import CORPUS
from pipelines.graph.kinds.split import SPLIT
from pipelines.graph.sizes import CorpusSize, StoreSize
from pipelines.graph.study import Study
from pipelines.params import OwnCorpus, Params
from pipelines.support import layout

HR = Output(layout.HR + "/${key}")
TRUTH = Output(layout.TRUTH + "/${key}")
RENDERED_LR = Output(layout.LR + "/${key}/rendered")
RENDERED_BUFFERS = Output(layout.PRIORS + "/rendered/lr/${key}/rendered")

_SPLITS = Input(SPLIT.outputs[0].path, role="splits", slot="splits", comment="if any")

_BUFFERS = 22.25
"""Bytes per pixel of the flow, depth, normals, albedo and object ids."""


def lists_for_buckets(loaded: Params) -> dict[str, UsersCode]:
    """The file `listed_in` of each corpus in a bucket, whose footage has no checksum to hold it."""
    found = {}
    for name, corpus in loaded.corpora.items():
        if "://" in corpus.source and (listing := getattr(corpus, "listed_in", None)):
            found[name] = UsersCode(files=(listing,))
    return found


def _users_code(loaded: Params) -> dict[str, UsersCode]:
    """The user's files and functions that list and read a corpus, by the corpus's name."""
    found = lists_for_buckets(loaded)
    for name, corpus in loaded.corpora.items():
        if isinstance(corpus, OwnCorpus):
            found[name] = UsersCode(
                pieces=(corpus, corpus.reader),
                modules=("pipelines.clips.corpora.by_code",),
                # Clips are reused between runs with the same fingerprint, whatever the settings.
                settings=json.dumps([corpus.reader.code, sorted(corpus.side_names)]),
            )
    return found


def _entries(study: Study) -> Iterator[Entry]:
    with_splits = {entry.key for entry in SPLIT.list_entries(study)}
    with_code = _users_code(study.loaded)
    for name in study.loaded.corpora:
        splits = _SPLITS.at(name) if name in with_splits else None
        code = f"ingest@{name}" if name in with_code else "ingest"
        values = {"source": study.footage(name), "splits": splits, "code": code}
        yield Entry(name, values, corpus=name)


def _stores(loaded: Params, entry: Entry, size: CorpusSize) -> Iterator[StoreSize]:
    kind = loaded.corpora[entry.key].kind
    yield size.hr.stored(sizes.HR, sizes.RGB)
    if kind == "parallax" or (kind == "gbuffers" and not size.lr.largest):
        yield size.hr.stored(sizes.PRIORS, _BUFFERS)
    if kind in ("parallax", "gbuffers", "rdg"):
        yield size.lr.stored(sizes.LR, sizes.RGB)
        yield size.lr.stored(sizes.PRIORS, _BUFFERS)


INGEST = StageKind(
    name="ingest",
    position=50,
    description="HR clips of the corpus ${key}",
    module="ingest",
    arguments="--corpus ${key}",
    entries=_entries,
    params=(CORPUS,),
    may_be_generated=True,
    inputs=(Input("${item.source}", role="footage"), _SPLITS),
    fingerprint="${item.code}",
    users_code=_users_code,
    outputs=(HR, RENDERED_LR, RENDERED_BUFFERS, TRUTH),
    unit=Unit.FOOTAGE,
    stores=_stores,
)
