"""Flows: estimates forward and backward optical flow with occlusion, between the HR or LR frames of a corpus."""

from __future__ import annotations

from argparse import Namespace
from functools import partial

from pipelines import params, weights
from pipelines.clips.store import MANIFEST, Store
from pipelines.priors import flows, picture
from pipelines.runtime import placement
from pipelines.runtime.dvc.lineage import verify
from pipelines.runtime.ray import store_builder
from pipelines.runtime.tracking.priors import tracked
from stages.common import begin, data, end, main, prior_store

COLUMNS = {"flow_forward", "flow_backward", "occlusion_forward", "occlusion_backward"}


def estimate(arguments: Namespace) -> None:
    """Make `data/priors/<prior>/<frames>`."""
    name = arguments.flows
    stage, loaded = begin(f"flows@{name}")
    entry = params.entry("flows", loaded.flows, name)
    model = loaded.priors[entry.prior]
    assert isinstance(model, params.FlowModel)  # `params.load` has checked it
    provenance = weights.provenance(model)  # fails here if the weights are missing
    frames, out = Store(data(entry.frames)), prior_store(entry.prior, entry.frames)
    label = f"flows {name} ({model.backend})"
    network = isinstance(model, params.Raft)
    seconds = None if network else placement.PIXEL * placement.pixels(frames) * model.enlarge**2
    with tracked(stage, "flow", entry, provenance, loaded.corpora) as run:
        with placement.placed(seconds, stage.work, network) as place:
            jobs = {clip: (frames.path, clip) for clip in frames.clips}
            factory = partial(flows.Flows, model, place.device)
            outputs: dict[str, store_builder.Output] = {"flows": (out, None)}
            store_builder.build(
                jobs,
                factory,
                outputs,
                stage.work,
                label=label,
                lengths=frames.lengths(),
                scales=flows.SCALES,
                gpus=place.gpus,
                here=place.here,
                verify=partial(verify, stage),
            )
        estimated = Store(out)
        found = {**flows.summary(estimated), **errors(estimated, entry.corpus)}
        run.metrics(0, found)
        run.images(0, picture.flow_pictures(frames, estimated))
    print(f"{label}: " + ", ".join(f"{key} {value:.3g}" for key, value in found.items()))
    end(stage)


def errors(estimated: Store, corpus: str) -> dict[str, float]:
    """The endpoint errors in pixels against the corpus's exact flow, over all pixels and over those visible in both frames. Empty if the corpus
    has no exact flow, or none that can be compared with these frames."""
    path = data("truth", corpus)
    if not (path / MANIFEST).exists():
        return {}
    truth = Store(path)
    both = [clip for name, clip in truth.clips.items() if name in estimated.clips]
    if not both or not all(set(truth.columns(clip.name)) >= COLUMNS for clip in both):
        return {}
    scale = both[0].attributes.height // estimated.clips[both[0].name].attributes.height
    if flows.why_incomparable(estimated, truth, scale) is not None:
        return {}
    return {
        "endpoint_error": flows.endpoint_error(estimated, truth, scale),
        "endpoint_error_visible": flows.endpoint_error(estimated, truth, scale, visible=True),
    }


if __name__ == "__main__":
    main(
        estimate,
        "flows",
        about="Estimate the optical flow between the HR or LR frames of a corpus.",
    )
