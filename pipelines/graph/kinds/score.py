"""`score`: compares the restored clips of a cell with their ground truth."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from typing import Any

from pipelines import params
from pipelines.graph import sizes
from pipelines.graph.kind import Entry, Input, Output, Param, Read, Role, StageKind, UsersCode, code
from pipelines.graph.kinds.shared import HR_CLIPS, LR_CLIPS
from pipelines.graph.run import Run
from pipelines.graph.sizes import CorpusSize, StoreSize
from pipelines.graph.study import Study
from pipelines.params import Params
from pipelines.support import layout

CELL = "${item.method}/${item.corpus}/${item.degradation}"
"""The end of the paths of a cell's restored clips and results."""

RESTORED = Input(f"{layout.RESTORED}/{CELL}", Read.CLIPS)

_RESTORED = 1.2
"""Bytes per pixel of RGB that is compressed without loss; the demo's networks need 0.8 to 1.35."""


def _users_code(loaded: Params) -> dict[str, UsersCode]:
    """The user's metrics on each tested corpus that has any."""
    found = {}
    for corpus, test in loaded.tests.corpora.items():
        if own := sorted(loaded.metrics.keys() & test.metrics):
            found[corpus] = UsersCode(metrics={name: loaded.metrics[name] for name in own})
    return found


def _entries(study: Study) -> Iterator[Entry]:
    with_code = _users_code(study.loaded)
    for method, corpus, degradation in study.selection.cells:
        values = {
            "method": method,
            "corpus": corpus,
            "degradation": degradation,
            "code": f"score@{corpus}" if corpus in with_code else "score",
        }
        split = study.loaded.tests.corpora[corpus].split
        yield Entry(f"{method}-{corpus}-{degradation}", values, corpus, split)


def restored_frames(
    loaded: Params, entry: Entry, size: CorpusSize, *, kept: bool
) -> Iterator[StoreSize]:
    """Estimate a cell's restored frames if they are `kept`, or else if they are not.

    `restore` writes the frames that are kept. `score` restores the others for itself.
    """
    name, degradation = entry.values["corpus"], entry.values["degradation"]
    discards = loaded.tests.corpora[name].keep_frames is False
    is_kept = entry.values["method"] in loaded.externals or not discards
    if is_kept == kept and size.degraded(loaded, name, degradation).largest:
        corpus = loaded.corpora[name]
        scale = corpus.scale if isinstance(corpus, params.Unpaired) else 1
        frames = size.hr.stored(sizes.RESTORED, _RESTORED * scale**2, entry.split)
        yield frames._replace(is_kept=kept)


def _with_sorted_metrics(test: Mapping[str, Any], run: Run) -> Mapping[str, Any]:
    return {**test, "metrics": sorted(test.get("metrics", ()))}


SCORE = StageKind(
    name="score",
    position=170,
    description="scores of ${item.method} on ${item.corpus} under ${item.degradation}",
    module="score",
    arguments="--method ${item.method} --corpus ${item.corpus} --degradation ${item.degradation}",
    entries=_entries,
    params=(
        Param(
            "tests.corpora.${item.corpus}",
            schema=params.Test,
            reduce=_with_sorted_metrics,
            # The split selects inputs, and the passes count in `restore`.
            ignored=("split", "passes", "keep_frames"),
        ),
    ),
    may_be_generated=True,
    inputs=(
        HR_CLIPS,
        LR_CLIPS,
        RESTORED,
        code("recipes/${item.degradation}", "the metric `consistency` degrades again"),
    ),
    fingerprint="${item.code}",
    users_code=_users_code,
    leaves_out={"stages.restore": "the restored store of frames that are not kept has its run key"},
    outputs=(Output(f"{layout.RESULTS}/{CELL}"),),
    role=Role.TESTS,
    is_result=True,
    needs=lambda loaded, stage: ("tests.corpora", stage.keys[1]),
    stores=partial(restored_frames, kept=False),
)
