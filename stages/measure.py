"""Stage `measure`: measures a method's time, memory and operations at a corpus's frame size.

Nothing else should run on the machine meanwhile.
"""

from __future__ import annotations

from argparse import Namespace
from functools import partial
from pathlib import Path

from pipelines import params, results
from pipelines.clips.store import Store
from pipelines.results import MEASURED, Cost, Timing
from pipelines.runtime.dvc.lineage import verify
from pipelines.runtime.ray.cluster import on_gpu
from pipelines.runtime.ray.gpus import device_here
from pipelines.support.cpu import all_threads, prepare_process
from pipelines.training import saved_network
from stages.common import ROOT, begin, data, end, main


def run(arguments: Namespace) -> None:
    """Measure the method, write `results/<method>/<corpus>/_measured` and log it to MLflow."""
    prepare_process()
    name, corpus = arguments.method, arguments.corpus
    stage, loaded = begin(params.load().stage("measure", name, corpus))
    test = params.entry("tested corpus", loaded.tests.corpora, corpus)
    record = saved_network.read(data("trained", name))
    entry = loaded.experiments.get(name) or loaded.baselines[name]
    prior = loaded.priors.get(entry.prior) if record["priors"] else None
    counted, timing = on_gpu(
        partial(measured, data("trained", name), record, data("hr", corpus), test, prior)
    )
    verify(stage)
    results.write_measured(ROOT / "results" / name / corpus / MEASURED, counted, timing)
    print(
        f"measure {name} {corpus}: {timing.seconds_per_frame:.3g} s per frame, "
        f"{timing.throughput:.3g} frames per second from disk to disk, {timing.delay:.3g} s delay "
        f"({timing.place})"
    )
    from pipelines.runtime.tracking import tracked  # MLflow takes seconds to import

    tracked.measurement(stage, record, corpus, counted, timing, loaded)
    end(stage)


def measured(
    trained: Path,
    record: saved_network.Record,
    hr: Path,
    test: params.Test,
    prior: params.MaskModel | params.FlowModel | None = None,
) -> tuple[Cost, Timing]:
    """Count a network's operations and time it, on LR frames of a corpus's size.

    The network runs on the device that `device_here` returns.

    Args:
        trained: the folder of the network.
        record: the network's saved record.
        hr: the store of the corpus.
        test: the clips and passes to measure with.
        prior: the model that computes the network's priors, whose time counts too.
    """
    import torch

    torch.set_num_threads(all_threads())  # `fork_server.py` may have imported torch with one thread

    from pipelines import networks
    from pipelines.restoring.cost import cost
    from pipelines.restoring.measure import FRAMES, measure, of_corpus, with_priors
    from pipelines.weights import Missing

    store = Store(hr)
    first_clip = store.split(test.split)[0]
    device = device_here()
    clip = of_corpus(
        store,
        first_clip,
        record["scale"],
        first_clip.attributes.fps / record["time_scale"],
        FRAMES[device],
    )
    weights = trained / saved_network.WEIGHTS
    timing = measure(weights, clip, test.passes, device, saved_network.adaptation(record))
    network = networks.load(weights)
    try:
        timing = with_priors(timing, prior, clip, network.time_scale) if prior else timing
    except Missing as error:  # the priors themselves may have come from a remote
        print(f"The time lacks that of the priors: {error}")
        timing = timing.model_copy(update={"without_priors": True})
    counted = Cost.model_validate(
        {**cost(network, *clip.lr, size=clip.size if network.any_scale else None), "lr": clip.lr}
    )
    return counted, timing


if __name__ == "__main__":
    main(run, "method", "corpus", about="Measure the cost of a method.")
