"""The run keys of earlier releases, under which their work folders and MLflow runs are stored."""

from __future__ import annotations

import json
from collections.abc import Mapping

from pipelines.graph import key, settings
from pipelines.graph.registry import kind_of
from pipelines.graph.run import Run
from pipelines.support.disk import digests
from pipelines.tools.migration import stage_names


def of(stage: str, run: Run) -> set[str]:
    """The run keys that the releases gave a run, under the name that its stage had then."""
    up_to_0_3 = _of_written_params(stage, run.params, run.deps)
    up_to_0_9 = _of_written_params(stage, _counted(run.params), run.deps)
    of_0_10 = key.run_key(stage, run, kind_of(stage_names.renamed(stage)))
    return {up_to_0_3, up_to_0_9, of_0_10}


def _of_written_params(stage: str, params: object, hashes: Mapping[str, str]) -> str:
    identity = {"stage": stage, "params": params, "hashes": hashes}
    return digests.of_text(json.dumps(identity, sort_keys=True, default=str))[:16]


def _counted(params: object) -> object:
    """Nested params without the values that releases 0.4 to 0.9 left out of a run key."""
    if not isinstance(params, Mapping):
        return params
    ignored = settings.idle(params, prefix="")
    return {name: _counted(value) for name, value in params.items() if name not in ignored}
