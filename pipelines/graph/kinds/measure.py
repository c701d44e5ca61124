"""`measure`: measures the size, time and memory of a method on a corpus."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from pipelines.graph.kind import Entry, Input, Output, Role, Splits, StageKind, UsersCode
from pipelines.graph.kinds.restore import TOOL
from pipelines.graph.kinds.shared import HR_CLIPS, IN_PROFILES, PASSES, TESTED_NETWORK, TESTED_SPLIT
from pipelines.graph.run import Run
from pipelines.graph.study import Study
from pipelines.params import Params
from pipelines.support import layout

_USUAL_SCALE = 4
_CHECKSUM = Input(layout.TOOLS + "/${item.method}/command.json", role="tool", slot="tested")


def _own_priors(loaded: Params, method: str) -> list[str]:
    return [name for name in loaded.priors_for(method) if name in loaded.own_priors]


def _users_code(loaded: Params) -> dict[str, UsersCode]:
    """The user's priors, whose time is a part of a method's cost, by their names joined by `+`."""
    groups = [[name] for name in loaded.own_priors]
    groups += [_own_priors(loaded, method) for method in loaded.tested]
    found = {}
    for names in filter(None, groups):
        priors = [loaded.own_priors[name] for name in names]
        settings = " ".join(prior.model_dump_json() for prior in priors)
        found["+".join(names)] = UsersCode(pieces=priors, settings=settings)
    return found


def _entries(study: Study) -> Iterator[Entry]:
    loaded = study.loaded
    for method, corpus in study.selection.measured:
        values: dict[str, Any] = {"method": method, "corpus": corpus}
        if method in loaded.externals:
            values["module"] = values["code"] = MEASURE.tool_module
            values |= {"tested": _CHECKSUM.at(**values), "settings": TOOL.at(**values)}
            values["options"] = ""
        else:
            own = "+".join(_own_priors(loaded, method))
            values["module"] = MEASURE.module
            values["code"] = f"measure@{own}" if own else "measure"
            values |= {"tested": TESTED_NETWORK.at(**values), "settings": PASSES.at(**values)}
            values["options"] = _scales_option(loaded, method, corpus)
        yield Entry(f"{method}-{corpus}", values)


def _scales_option(loaded: Params, method: str, corpus: str) -> str:
    """Return the option `--scales`, such as ` --scales 2,4`.

    It lists the scales at which suites and claims test the method on the corpus. It is empty if
    that is only the usual scale, or without `cells: named`.
    """
    if loaded.cells != "named":
        return ""
    from pipelines.degradations.draw import scale_of  # it imports NumPy

    degradations: list[str] = []
    for suite in (*loaded.suites.values(), *map(loaded.suite_of, loaded.claims)):
        if method in suite.methods and corpus in suite.corpora:
            degradations += suite.degradations
    scales = {scale_of(loaded.recipes[name]) for name in degradations if name in loaded.recipes}
    uniform = sorted(height for height, width in scales if height == width)
    if uniform in ([], [_USUAL_SCALE]):
        return ""
    return f" --scales {','.join(map(str, uniform))}"


def _with_applicability(tool: Mapping[str, Any], run: Run) -> Mapping[str, Any]:
    """Add whether the key `corpus` of another tool admits the run's corpus."""
    *_, corpus, _ = next(iter(run.outs)).split("/")
    return {**tool, "tested here": tool.get("corpus") in (None, corpus)}


MEASURE: StageKind = StageKind(
    name="measure",
    position=180,
    comment="Measures time and memory, so `vsr repro` runs nothing else at the same time.",
    description="cost of ${item.method} on ${item.corpus}",
    module="measure",
    tool_module="externals.measure",
    arguments="--method ${item.method} --corpus ${item.corpus}",
    entries=_entries,
    params=(TESTED_SPLIT, PASSES, replace(TOOL, reduce=_with_applicability)),
    may_be_generated=True,
    options=("scales",),
    inputs=(HR_CLIPS, TESTED_NETWORK, _CHECKSUM),
    fingerprint="${item.code}",
    users_code=_users_code,
    leaves_out=IN_PROFILES,
    outputs=(Output(layout.RESULTS + "/${item.method}/${item.corpus}/_measured"),),
    splits=Splits.FIRST,
    role=Role.TESTS,
    runs_alone=True,
    is_result=True,
)
