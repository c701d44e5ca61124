"""Records the prior of a trained network, and tracks the computation of priors in MLflow."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from pipelines import params
from pipelines.clips.store import Store
from pipelines.params import RENDERED, Params
from pipelines.priors import computed, kinds
from pipelines.runtime import tracking
from pipelines.runtime.dvc.lineage import Stage
from pipelines.runtime.ray import devices_used
from pipelines.training import saved_network

EXPERIMENT = "vsr/priors"
"""The MLflow experiment of priors, separate so that they do not clutter comparisons of methods."""


def learnt_with(name: str, store: Path, params: Params) -> saved_network.PriorRecord:
    """Describe the prior that a network was trained with, for the network's record.

    The result has the prior's `name`, its `kind`, and the `model` that computed the clip store at
    `store`.
    """
    kind = RENDERED if name == RENDERED else computed.kind_of(params.priors[name])
    return {"kind": kind, "name": name, "model": kinds.provenance(Store(store))}


@contextmanager
def tracked(
    stage: Stage,
    kind: str,
    entry: params.FramesPrior,
    provenance: Mapping[str, Any],
    corpora: Collection[str],
) -> Iterator[tracking.Run]:
    """Yield the MLflow run of a stage that computes a prior, and end the run after the block.

    The run is found by its run key, or created.

    Args:
        stage: the stage that computes the prior.
        kind: `masks`, `flow` or `own`.
        entry: its entry in params.yaml.
        provenance: see `weights.provenance`; logged as the run's params.
        corpora: all corpora of params.yaml.

    Raises:
        VSRError: MLflow does not answer, or rejects the run.
    """
    tracking.preflight()
    tags = {
        "prior": kind,
        "backend": provenance["backend"],
        "corpus": entry.corpus,
        "degradation": entry.degradation,
    }
    inputs = [(path, digest, "prior") for path, digest in stage.inputs.items()]
    run = tracking.Run.find_or_create(
        name=tracking.run_name(entry.prior, entry.corpus, entry.degradation or "hr", corpora),
        run_key=stage.run_key,
        params={"frames": entry.frames, **saved_network.flat(provenance)},
        tags={f"vsr.{key}": value for key, value in tags.items() if value},
        inputs=inputs,
        experiment=EXPERIMENT,
    )
    with run.working():
        yield run
        run.tag(tracking.device_tags(device=devices_used.of(stage.work)))
