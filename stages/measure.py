"""Stage `measure`: measures a method's time, memory and operations at a corpus's frame size.

Nothing else should run on the machine meanwhile.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from multiprocessing import get_context
from pathlib import Path
from typing import TYPE_CHECKING

from safetensors import safe_open

from pipelines import params
from pipelines.clips import fit
from pipelines.clips.store import Store
from pipelines.evaluation import results
from pipelines.evaluation.results import Cost, Timing
from pipelines.graph.kinds.measure import MEASURE
from pipelines.graph.kinds.shared import HR_CLIPS, NETWORK_CODE, TESTED_NETWORK
from pipelines.runtime import placement
from pipelines.runtime.dvc.lineage import verify
from pipelines.runtime.resources import device_here
from pipelines.runtime.reuse import earlier, timings
from pipelines.support.machine.cpu import all_threads, prepare_process
from pipelines.training import saved_network
from stages.common import ROOT, Job, begin, end, main

if TYPE_CHECKING:  # it imports torch
    from pipelines.priors.computed import Model


def run(job: Job) -> None:
    """Measure the method, write `results/<method>/<corpus>/_measured` and log it to MLflow."""
    prepare_process()
    name, corpus = job.keys
    stage, loaded = begin(job), job.loaded
    test = loaded.tests.corpora[corpus]
    trained, hr = job.path(TESTED_NETWORK), job.path(HR_CLIPS)
    record = saved_network.read(trained)
    # A renderer's buffers and side information come with the frames, and take no time.
    models = map(loaded.priors.get, loaded.priors_for(name))
    priors = [model for model in models if model and not isinstance(model, params.GivenPrior)]
    scales = [record["scale"]]
    if record["any_scale"] and (listed := job.options["scales"]):
        shown = map(float, listed.split(","))
        # The network's own scale comes first, because the first measurement is the main one.
        scales = sorted(shown, key=lambda scale: scale != record["scale"])
    shapes = _shapes(trained, record, Store(hr), test, priors)
    earlier.supersede_if_forced(stage)
    measurements = []
    for index, scale in enumerate(scales):
        measure = partial(measured, trained, record, hr, test, priors, scale)
        on_device = partial(_on_device, measure, fresh=index > 0)
        measurements.append(timings.shared(stage, shapes | {"scale": float(scale)}, on_device))
    (counted, timing), *others = measurements
    verify(stage)
    results.write_measured(job.output, counted, timing, others)
    print(
        f"measure {name} {corpus}: {timing.seconds_per_frame:.3g} s per frame, "
        f"{timing.throughput:.3g} frames per second from disk to disk, {timing.delay:.3g} s delay "
        f"({timing.place})"
    )
    from pipelines.runtime.tracking import tracked  # MLflow takes seconds to import

    tracked.measurement(stage, record, corpus, counted, timing, loaded)
    end(stage)


def _shapes(
    trained: Path,
    record: saved_network.Record,
    hr: Store,
    test: params.Test,
    priors: Sequence[Model],
) -> dict[str, object]:
    """Return the properties of the stage's inputs that decide a network's cost, as JSON values.

    An earlier measurement is reused only if these are equal. They include the shapes of the weights
    and frames but not their values, so a retrained network keeps its timing.
    """
    with safe_open(trained / saved_network.WEIGHTS, "numpy") as file:
        names = file.keys()
        layout = file.metadata(), {name: file.get_slice(name).get_shape() for name in names}
    clip = hr.split(test.split)[0]
    code = ROOT / NETWORK_CODE.at(method=record["network"])
    models = [prior.model_dump(mode="json") for prior in priors]
    return {
        "weights": layout,
        "code": code.read_text() if code.is_file() else None,
        "adaptation": record.get("adaptation"),
        "prior": models[0] if len(models) == 1 else models or None,
        "clip": [fit.size(clip), fit.has_truth(clip), clip.attributes.fps],
    }


def _on_device(measure: Callable[[], tuple[Cost, Timing]], fresh: bool) -> tuple[Cost, Timing]:
    """Call `measure` on a worker of the cluster, or else on this machine.

    With `fresh`, the call runs in a new process. A process that has already restored frames would
    report too low a peak of memory.
    """
    if fresh:
        with ProcessPoolExecutor(1, get_context("spawn"), prepare_process) as process:
            return process.submit(_on_device, measure, False).result()
    return placement.on_worker(measure, reserve=True)


def measured(
    trained: Path,
    record: saved_network.Record,
    hr: Path,
    test: params.Test,
    priors: Sequence[Model] = (),
    scale: float | None = None,
) -> tuple[Cost, Timing]:
    """Count a network's operations and time it, on LR frames of a corpus's size.

    The network runs on the device that `device_here` returns.

    Args:
        trained: the folder of the network.
        record: the network's saved record.
        hr: the store of the corpus.
        test: the clips and passes to measure with.
        priors: the models that compute the network's priors, whose time counts too.
        scale: for a network of any scale; by default its own.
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
        scale or record["scale"],
        first_clip.attributes.fps / record["time_scale"],
        FRAMES[device],
    )
    weights = trained / saved_network.WEIGHTS
    timing = measure(weights, clip, test.passes, device, saved_network.adaptation(record))
    network = networks.load(weights)
    try:
        for prior in priors:
            timing = with_priors(timing, prior, clip, network.time_scale)
    except Missing as error:  # the priors themselves may have come from a remote
        print(f"The time lacks that of the priors: {error}")
        timing = timing.model_copy(update={"without_priors": True})
    counted = Cost.model_validate(
        {**cost(network, *clip.lr, size=clip.size if network.any_scale else None), "lr": clip.lr}
    )
    return counted, timing


if __name__ == "__main__":
    main(MEASURE, run)
