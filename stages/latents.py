"""Stage `latents`: samples the latents of all training clips with a trained denoiser.

The decoder is then trained on these latents.
"""

from __future__ import annotations

import json
import shutil
from functools import partial

from pipelines import networks
from pipelines.clips.store import Store
from pipelines.graph.kinds import latents
from pipelines.graph.kinds.latents import DENOISER
from pipelines.graph.kinds.shared import LR_CLIPS
from pipelines.priors import assignment
from pipelines.runtime import placement, run_stage
from pipelines.support.disk.atomic import atomic_folder
from pipelines.training import saved_network
from pipelines.training.batches.latents import LATENTS, Sampler, two_stages
from stages.common import Job, begin, end, main


def run(job: Job) -> None:
    """Copy the trained network to `data/trained/<latents>`, with its latents in a subfolder."""
    (name,) = job.keys
    stage, loaded = begin(job), job.loaded
    entry = loaded.latents[name]
    start = job.path(DENOISER)
    frames = f"lr/{entry.corpus}/{entry.degradation}"
    # Fail before the sampling starts if this network has no latents.
    placement.on_worker(lambda: bool(two_stages(networks.load(start / saved_network.WEIGHTS))))
    lr = Store(job.path(LR_CLIPS))
    keywords = saved_network.read(start)["priors"]
    priors = assignment.stores(job.root, loaded, entry.start, frames, keywords)
    store = stage.work / "store"
    weights = start / saved_network.WEIGHTS
    clips = run_stage.ClipWork(
        label=job.label,
        source=lr,
        jobs={clip.name: clip.name for clip in lr.split("train")},
        factory=lambda device: partial(Sampler, weights, lr.path, priors, device),
        out=store,
        seconds_per_pixel=None,
        runs_network=True,
        folder=LATENTS,
    )
    run_stage.make_store(stage, clips)
    record = {**saved_network.read(start), LATENTS: f"{entry.corpus}/{entry.degradation}"}
    with atomic_folder(job.output) as building:
        shutil.copyfile(start / saved_network.WEIGHTS, building / saved_network.WEIGHTS)
        (building / saved_network.RECORD).write_text(
            json.dumps(record, indent=2, sort_keys=True) + "\n"
        )
        shutil.move(store, building / LATENTS)
    end(stage)


if __name__ == "__main__":
    main(latents.LATENTS, run)
