"""`restore`: restores the test clips of a cell with a network or with another tool."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from typing import Any

from pipelines import params
from pipelines.graph.kind import Entry, Input, Output, Param, Role, StageKind, Unit
from pipelines.graph.kinds import guidance, score
from pipelines.graph.kinds.shared import (
    HR_CLIPS,
    IN_PROFILES,
    LR_CLIPS,
    PASSES,
    TESTED_NETWORK,
    TESTED_SPLIT,
)
from pipelines.graph.run import Run
from pipelines.graph.study import Study
from pipelines.params.fitting import at_any_rate
from pipelines.support import layout

_CHECKSUMS = Input(f"{layout.TOOLS}/{score.CELL}.json", role="tool", slot="tested")


def _with_applicability(tool: Mapping[str, Any], run: Run) -> Mapping[str, Any]:
    """Add whether the keys `corpus` and `degradation` of another tool admit the run's pair."""
    *_, corpus, degradation = next(iter(run.outs)).split("/")
    fits_corpus = tool.get("corpus") in (None, corpus)
    return {**tool, "tested here": fits_corpus and tool.get("degradation") in (None, degradation)}


TOOL = Param(
    "externals.${item.method}",
    schema=params.External,
    reduce=_with_applicability,
    ignored=("method", "timeout", "corpus", "degradation"),
    slot="settings",
)


def _entries(study: Study) -> Iterator[Entry]:
    for entry in score.SCORE.list_entries(study):
        cell = {name: entry.values[name] for name in ("method", "corpus", "degradation")}
        values = cell | guidance.values(study, *cell.values())
        if cell["method"] in study.loaded.externals:
            values["module"] = RESTORE.tool_module
            values |= {"tested": _CHECKSUMS.at(**cell), "settings": TOOL.at(**cell)}
        else:
            values["module"] = RESTORE.module
            values |= {"tested": TESTED_NETWORK.at(**cell), "settings": PASSES.at(**cell)}
            if study.loaded.tests.corpora[cell["corpus"]].keep_frames is False:
                values["options"] = " --frames discard" + values["options"]
            if at_any_rate(study.loaded, *cell.values()):
                values["options"] = " --rate any" + values["options"]
        yield entry._replace(values=values)


RESTORE: StageKind = StageKind(
    name="restore",
    position=160,
    comment=(
        "Restoring and scoring are separate stages, so that a new metric does not restore the "
        "frames again."
    ),
    description="${item.corpus} under ${item.degradation} restored by ${item.method}",
    module="restore",
    tool_module="externals.restore",
    arguments=score.SCORE.arguments,
    entries=_entries,
    params=(TESTED_SPLIT, PASSES, TOOL, guidance.PROMPT),
    may_be_generated=True,
    options=("frames", "rate"),
    selectors=guidance.SELECTORS,
    inputs=(HR_CLIPS, LR_CLIPS, TESTED_NETWORK, _CHECKSUMS, guidance.PRIORS),
    fingerprint="${item.module}",
    leaves_out=IN_PROFILES,
    outputs=(Output(score.RESTORED.path),),
    unit=Unit.CLIP,
    role=Role.TESTS,
    stores=partial(score.restored_frames, kept=True),
)
