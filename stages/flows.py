"""Stage `flows`: estimates optical flow between the HR or LR frames of a corpus.

It stores forward and backward flow, each with its occlusion mask.
"""

from __future__ import annotations

from pathlib import Path

from pipelines.clips.store import MANIFEST, Store
from pipelines.graph.kinds.priors import FLOWS
from pipelines.graph.kinds.shared import TRUTH
from pipelines.params.cells import prior_stages
from pipelines.priors import flows, picture
from stages.common import Job, begin, end, main
from stages.prior_store import computing

COLUMNS = {"flow_forward", "flow_backward", "occlusion_forward", "occlusion_backward"}


def estimate(job: Job) -> None:
    """Estimate the flow of the clips, write it to `data/priors/<prior>/<frames>` and log it."""
    stage, loaded = begin(job), job.loaded
    entry = prior_stages(loaded)[stage.name]
    label = f"{job.label} ({loaded.priors[entry.prior].backend})"
    with computing(job, stage, "flow", entry, flows.Flows, label, scales=flows.SCALES) as done:
        truth = job.root / TRUTH.at(corpus=entry.corpus)
        summary = {**flows.summary(done.store), **errors(done.store, truth)}
        done.run.metrics(0, summary)
        done.run.images(0, picture.flow_pictures(done.frames, done.store))
    print(f"{label}: " + ", ".join(f"{key} {value:.3g}" for key, value in summary.items()))
    end(stage)


def errors(estimated: Store, path: Path) -> dict[str, float]:
    """Return the endpoint errors of the estimated flow against the exact flow in `path`.

    The errors are in pixels, over all pixels and over those visible in both frames. The result is
    empty if the corpus has no exact flow that can be compared with these frames.
    """
    if not (path / MANIFEST).exists():
        return {}
    truth = Store(path)
    shared = [clip for name, clip in truth.clips.items() if name in estimated.clips]
    if not shared or not all(set(truth.columns(clip.name)) >= COLUMNS for clip in shared):
        return {}
    scale = shared[0].attributes.height // estimated.clips[shared[0].name].attributes.height
    if flows.why_incomparable(estimated, truth, scale) is not None:
        return {}
    return {
        "endpoint_error": flows.endpoint_error(estimated, truth, scale),
        "endpoint_error_visible": flows.endpoint_error(estimated, truth, scale, visible=True),
    }


if __name__ == "__main__":
    main(FLOWS, estimate)
