"""Stage `start`: makes an initial checkpoint for experiments.

It is a flow network (published, or trained on exact flow), an autoencoder trained on HR clips, a
pretrained diffusion pipeline, or a method with given weights.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from functools import partial
from pathlib import Path

from models.common.frozen import Frozen
from pipelines import networks, params, weights
from pipelines.graph.kinds.shared import HR_CLIPS, TRUTH
from pipelines.graph.kinds.start import START
from pipelines.params.methods import PIPELINE
from pipelines.runtime import placement
from pipelines.runtime.dvc.lineage import verify
from pipelines.support.errors import VSRError
from pipelines.training import left_out, saved_network
from pipelines.training.starts import given_weights
from pipelines.training.starts.autoencoder import AUTOENCODER, autoencoding_task
from pipelines.training.starts.flow import flow_task
from pipelines.training.task_protocol import Task
from pipelines.weights import pretrained
from stages.common import Job, begin, end, main


def run(job: Job) -> None:
    """Train or load the initial checkpoint, and write it to `data/trained/<start>`."""
    (name,) = job.keys
    stage, loaded = begin(job), job.loaded
    start = loaded.starts[name]
    if (start.training is None) == (start.weights is None):
        raise VSRError(
            f"params.yaml: starts.{name} needs either `training` or `weights`: set exactly one of "
            "them."
        )
    settings = start.model_dump(exclude={"sha256"})
    record: saved_network.Record = {
        "name": name,
        "method": start.network,
        "trained_on": None,
        "params": saved_network.flat(settings),
    }
    out = job.output
    if start.training and start.network != PIPELINE:
        from stages.ray_train import train  # Ray Train takes a second to import

        create = partial(networks.create, start.network, **start.options)
        part, source = (
            ("autoencoder", "frames")
            if start.network == AUTOENCODER
            else ("flow network", "exact flow")
        )

        def headline(steps: int) -> str:
            return f"{part} trained here for {steps} steps on the {source} of {start.corpus}"

        record |= {"corpus": start.corpus, "trained_on": start.corpus, "notes": []}
        repeats = left_out.announce(job.root, loaded, name)
        record = left_out.recorded(record, repeats)
        with placement.one_connection():
            build = task_builder(
                start, job.path(HR_CLIPS), job.path(TRUTH), left_out.clips(repeats)
            )
            train(stage, loaded, build, start.training, create, record, out, headline)
    elif start.network == PIPELINE:
        network = networks.create(PIPELINE, **start.options)
        sources = pretrained.of_start(start)
        network.frozen = {part: Frozen(part, source) for part, source in sources.items()}
        licence = next(iter(sources.values())).licence
        record |= {
            "run_key": stage.run_key,
            "notes": [f"{', '.join(sources)} of {pretrained.describe(start)}, licence {licence}"],
        }
        verify(stage)
        saved_network.write(out, network, record)
    else:
        assert start.weights
        path = weights.checkpoint(start.weights, start.sha256)
        options = start.options
        if start.profile:
            options = loaded.methods[start.network][start.profile].arguments
        load = partial(given_weights.load, start, path, start.network, options)
        record |= {
            "run_key": stage.run_key,
            "notes": [f"{start.network} with {weights.describe(start.weights)}"],
        }
        record |= {
            "params": saved_network.flat({**settings, **weights.record(start.weights, path)})
        }
        verify(stage)
        placement.on_worker(lambda: saved_network.write(out, load(), record))
    end(stage)


def task_builder(
    start: params.Start, hr: Path, truth: Path, without: Collection[str] = ()
) -> Callable[[], Task]:
    """Return a function that each worker calls to build the flow or autoencoder training task.

    It is trained `without` the clips of those names.
    """
    assert start.training
    if start.network == AUTOENCODER:
        return partial(autoencoding_task, start.options, start.training, hr, without)
    return partial(flow_task, start.network, start.options, start.training, hr, truth, without)


if __name__ == "__main__":
    main(START, run)
