"""Stage `adopt`: saves a closed-form or pretrained baseline as a network, without training."""

from __future__ import annotations

from functools import partial

from pipelines import networks, weights
from pipelines.graph.kinds.adopt import ADOPT
from pipelines.runtime import placement
from pipelines.runtime.dvc.lineage import verify
from pipelines.runtime.reuse import earlier
from pipelines.support.errors import VSRError
from pipelines.training import saved_network
from pipelines.training.starts import given_weights
from stages.common import Job, begin, end, main


def run(job: Job) -> None:
    """Write the baseline's network and record to `data/trained/<baseline>`."""
    (name,) = job.keys
    stage, loaded = begin(job), job.loaded
    baseline = loaded.baselines[name]
    profile = loaded.methods[baseline.method][baseline.profile]
    origin: dict[str, str | None] = {"weights": None}
    if baseline.weights:
        path = weights.checkpoint(baseline.weights, baseline.sha256)
        create = partial(given_weights.load, baseline, path, baseline.method, profile.arguments)
        note = weights.describe(baseline.weights, path)
        origin = {**weights.record(baseline.weights, path)}
    else:
        create = partial(networks.create, baseline.method, **profile.arguments)
        note = "closed form, nothing trained"
    record: saved_network.Record = {
        "name": name,
        "method": baseline.method,
        "run_key": stage.run_key,
        "trained_on": None,
        "notes": [note],
        "params": saved_network.flat(
            {"profile": baseline.profile, **origin, **profile.model_dump()}
        ),
    }
    earlier.supersede_if_forced(stage)
    out = job.output

    def save() -> None:
        network = create()
        if network.needs_weights and not baseline.weights:
            raise VSRError(
                f"params.yaml: baselines.{name} has no parameters: set its `weights`, or make it "
                "an experiment."
            )
        saved_network.write(out, network, record)

    verify(stage)
    placement.on_worker(save)
    end(stage)


if __name__ == "__main__":
    main(ADOPT, run)
