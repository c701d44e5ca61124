"""Stage `latents`: samples the latents of all training clips with a trained denoiser.

The decoder is then trained on these latents.
"""

from __future__ import annotations

import json
import shutil
from functools import partial
from pathlib import Path

from pipelines import networks
from pipelines.clips.store import MANIFEST, Store
from pipelines.graph.kinds import latents
from pipelines.graph.kinds.latents import DENOISER
from pipelines.priors import assignment
from pipelines.runtime import placement, run_stage
from pipelines.support import layout
from pipelines.support.disk.atomic import atomic_folder
from pipelines.training import saved_network
from pipelines.training.batches.latents import LATENTS, Sampler, store_of, two_stages
from stages.common import Job, begin, end, main


def run(job: Job) -> None:
    """Copy the trained network to `data/trained/<latents>`, with its latents in a subfolder."""
    (name,) = job.keys
    stage, loaded = begin(job), job.loaded
    entry = loaded.latents[name]
    start = job.path(DENOISER)
    # Fail before the sampling starts if this network has no latents.
    placement.on_worker(lambda: bool(two_stages(networks.load(start / saved_network.WEIGHTS))))
    stores = stage.work / "stores"
    for pair in entry.pairs:
        store = store_of(stores, pair, len(entry.pairs))
        if not (store / MANIFEST).is_file():  # an interrupted run may have finished it
            work = stage.work / "-".join(pair)
            for folder in work, store.parent:
                folder.mkdir(parents=True, exist_ok=True)
            run_stage.make_store(stage, _sampling(job, entry.start, pair, store), work=work)
    record = {**saved_network.read(start), LATENTS: entry.sampled_on}
    with atomic_folder(job.output) as building:
        shutil.copyfile(start / saved_network.WEIGHTS, building / saved_network.WEIGHTS)
        (building / saved_network.RECORD).write_text(
            json.dumps(record, indent=2, sort_keys=True) + "\n"
        )
        shutil.move(stores / LATENTS, building / LATENTS)
    end(stage)


def _sampling(job: Job, denoiser: str, pair: tuple[str, str], out: Path) -> run_stage.ClipWork[str]:
    """The work of sampling the training clips of a (corpus, degradation) into the store `out`."""
    start, frames = job.path(DENOISER), "/".join(["lr", *pair])
    lr = Store(job.root / layout.DATA / frames)
    keywords = saved_network.read(start)["priors"]
    priors = assignment.stores(job.root, job.loaded, denoiser, frames, keywords)
    weights = start / saved_network.WEIGHTS
    return run_stage.ClipWork(
        label=" ".join([job.label, *pair]),
        source=lr,
        jobs={clip.name: clip.name for clip in lr.split("train")},
        factory=lambda device: partial(Sampler, weights, lr.path, priors, device),
        out=out,
        seconds_per_pixel=None,
        runs_network=True,
        folder=LATENTS,
    )


if __name__ == "__main__":
    main(latents.LATENTS, run)
