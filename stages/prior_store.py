"""What the stages `masks`, `flows` and `prior` share: they store a prior, and track it in MLflow."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from pipelines import params, weights
from pipelines.clips.store import Store
from pipelines.graph.kinds.priors import FRAMES
from pipelines.runtime import placement, run_stage, tracking
from pipelines.runtime.dvc.lineage import Stage
from pipelines.runtime.ray.store_builder import Part
from pipelines.runtime.tracking.priors import tracked
from pipelines.runtime.workers import Worker
from stages.common import Job

_LIGHT_PIXELS = 960 * 540
"""In larger frames, SAM's masks and RAFT's correlations take several GB."""


class Computed(NamedTuple):
    """A finished prior: the `frames` that it belongs to, its `store`, and its open MLflow `run`."""

    frames: Store
    store: Store
    run: tracking.Run


@contextmanager
def computing(
    job: Job,
    stage: Stage,
    kind: str,
    entry: params.FramesPrior,
    worker: Callable[[Any, str], Worker[tuple[Path, str], Part]],
    label: str,
    **options: Any,
) -> Iterator[Computed]:
    """Write a prior to `data/priors/<prior>/<frames>`, and yield it so that the block can log it.

    Args:
        kind: `masks`, `flow`, `own` or `given`, for MLflow.
        entry: names the prior's model and its frames.
        worker: creates a worker from the model and a device.
        label: the prefix of the progress lines.
        options: further arguments of `store_builder.build`.

    Raises:
        VSRError: the model's weights are missing, MLflow does not answer, or a clip failed.
    """
    loaded, split = job.loaded, job.options["split"]
    model = loaded.priors[entry.prior]
    frames = Store(job.root / FRAMES.at(frames=entry.frames))
    runs_network = isinstance(model, params.Sam | params.Raft | params.OwnPrior)
    enlargement = getattr(model, "enlarge", 1) ** 2
    clips = run_stage.ClipWork(
        label=label,
        source=frames,
        jobs={clip: (frames.path, clip) for clip in frames.names(split)},
        factory=lambda device: partial(worker, model, device),
        out=job.output,
        seconds_per_pixel=None if runs_network else placement.PIXEL * enlargement,
        runs_network=runs_network,
        is_light=_is_light(model, frames),
        folder=job.kind.name,
    )
    with tracked(stage, kind, entry, weights.provenance(model), loaded.corpora) as run:
        yield Computed(frames, run_stage.make_store(stage, clips, **options), run)


def _is_light(model: params.Prior, frames: Store) -> bool:
    """Whether a prior's network leaves room on a GPU. The memory of a user's own is unknown."""
    sizes = (clip.attributes.height * clip.attributes.width for clip in frames.clips.values())
    pixels = max(sizes, default=0) * getattr(model, "enlarge", 1) ** 2
    return isinstance(model, params.Sam | params.Raft) and pixels <= _LIGHT_PIXELS
