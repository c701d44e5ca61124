"""Finds or creates MLflow runs by their run key, and logs metrics, images and files to them.

Somebody may delete a run while a stage still logs to it. The stage then continues in a new run.
"""

from __future__ import annotations

import logging
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import wraps
from pathlib import Path
from typing import TYPE_CHECKING, Concatenate, Literal

import numpy as np
from PIL import Image

from pipelines import params as workspace_params
from pipelines.runtime import branches, experiments
from pipelines.runtime.tracking import curve_layout, membership, projects
from pipelines.runtime.tracking.connection import (
    connect,
    exclusive,
    experiment_id,
    is_refusal,
    preflight,
    translate_errors,
    unless_too_large,
    uri,
)
from pipelines.runtime.tracking.encoding import finite, image_key, redact, valid_key
from pipelines.runtime.tracking.lookup import all_pages, if_exists
from pipelines.runtime.tracking.provenance import dataset_inputs, provenance_tags
from pipelines.support.errors import VSRError

if TYPE_CHECKING:  # importing mlflow takes seconds
    from mlflow import MlflowClient, entities

log = logging.getLogger(__name__)

RUN_KEY = "vsr.run_key"
Status = Literal["FINISHED", "FAILED", "KILLED"]


_MODEL_TAGS = "vsr.model."
"""The prefix of the tags that say which model a run has logged."""


@dataclass(frozen=True)
class _Definition:
    """All that is needed to find or create a run, also on a worker that has no workspace."""

    experiment: str
    experiment_tags: dict[str, str]
    name: str
    params: dict[str, str]
    tags: dict[str, str]
    inputs: Sequence[tuple[str, str, str]]
    root: Path
    branch: branches.Branch

    def open(self, client: MlflowClient, store: str) -> tuple[str, bool]:
        """Reopen or create the run, inside `exclusive`. Returns its id, and whether it is new."""
        experiment = experiment_id(client, store, self.experiment, self.experiment_tags)
        matches = client.search_runs(
            [experiment],
            f"tags.`{RUN_KEY}` = '{self.tags[RUN_KEY]}'",
            max_results=1,
            order_by=["attributes.start_time"],
        )
        earlier_tags = matches[0].data.tags if matches else {}
        joined = membership.join(earlier_tags, self.branch, self.tags.get(membership.SUITE))
        # `join` knows the suites of the other branches too.
        suites = {key: earlier_tags[key] for key in earlier_tags.keys() & {membership.SUITE}}
        changes = {**self.tags, **suites, **joined}
        if matches:
            run = matches[0]
            client.update_run(run.info.run_id, status="RUNNING", name=self.name)
            # The points that the run has cannot move, so later ones must be shifted like them.
            changes.pop(curve_layout.STEPS_BEFORE, None)
        else:
            run = client.create_run(experiment, tags=changes, run_name=self.name)
        run_id = run.info.run_id
        new_params = {key: text for key, text in self.params.items() if key not in run.data.params}
        log_texts(client, run_id, new_params, changes)
        if self.inputs:
            client.log_inputs(run_id, datasets=dataset_inputs(self.inputs, self.root))
        return run_id, not matches


def surviving_deletion[**Arguments](
    method: Callable[Concatenate[Run, Arguments], None],
) -> Callable[Concatenate[Run, Arguments], None]:
    """Decorate a function that logs to a `Run`, so that it copes with a deleted run.

    If the call fails because someone has deleted the run, it is repeated in a new run. A handle
    that cannot create one, such as one from `find_runs`, skips the call without an error.
    """

    @wraps(method)
    def attempt(run: Run, /, *arguments: Arguments.args, **options: Arguments.kwargs) -> None:
        try:
            method(run, *arguments, **options)
        except VSRError as error:
            if not is_refusal(error) or run.exists():
                raise
            # A handle from `find_runs` gets no new run: the next report logs its result again.
            if run.replace_if_deleted():
                method(run, *arguments, **options)

    return attempt


@dataclass(unsafe_hash=True)
class Run:
    """A handle to an MLflow run. It is small and picklable, so workers can log to it too.

    If the run is deleted, a handle from `find_or_create` moves to a new run, and its `id` changes.
    Other handles then log nothing.
    """

    uri: str = field(repr=False)  # may contain a password
    id: str
    _definition: _Definition | None = field(default=None, repr=False, compare=False)

    @classmethod
    def find_or_create(
        cls,
        *,
        name: str,
        run_key: str,
        params: Mapping[str, object],
        tags: Mapping[str, str],
        inputs: Sequence[tuple[str, str, str]],
        experiment: str = "vsr/methods",
    ) -> Run:
        """Reopen the MLflow run with this run key, or create one if there is none.

        Args:
            name: the run's display name.
            run_key: identifies the run within its experiment, see `graph/key.py`.
            params: a flat mapping; a resumed run keeps the values that it started with.
            tags: in addition to those of `provenance_tags`.
            inputs: the data as (name, DVC digest, context such as `training`).
            experiment: the MLflow experiment.

        Raises:
            VSRError: MLflow does not answer or reports an error.
            ValueError: a digest is too long for MLflow.
        """
        store = uri()
        all_tags = {**provenance_tags(), **tags, RUN_KEY: run_key}
        all_tags = {valid_key(key): redact(value) for key, value in all_tags.items()}
        texts = {valid_key(key): redact(str(value)) for key, value in params.items()}
        branch = branches.current()
        with translate_errors(store), exclusive(store):
            client = connect(store, create=True)
            projects.check_writable(client)
            experiment = projects.scoped(client, experiment)
            definition = _Definition(
                experiment=experiment,
                experiment_tags=projects.creation_tags(experiment),
                name=name,
                params=texts,
                tags=all_tags,
                inputs=inputs,
                root=experiments.original(workspace_params.find().parent),
                branch=branch,
            )
            run_id, _ = definition.open(client, store)
        return cls(store, run_id, definition)

    def exists(self) -> bool:
        """Whether the store has the run, undeleted. Raises `VSRError` if MLflow fails."""
        with self._connect() as client:
            stored = if_exists(client.get_run, self.id)
        return stored is not None and stored.info.lifecycle_stage != "deleted"

    def replace_if_deleted(self) -> bool:
        """Continue in a new run if this one was deleted. Returns whether that happened.

        The new run gets the tags and curves that MLflow still has of the deleted one. All handles
        of a run arrive at the same new run, because they find it by its run key.

        Raises:
            VSRError: MLflow does not answer or reports an error.
        """
        if self._definition is None or self.exists():
            return False
        with self._connect() as client, exclusive(self.uri):
            deleted = if_exists(client.get_run, self.id)
            self.id, is_new = self._definition.open(client, self.uri)
            if is_new:
                log.warning(
                    "MLflow's run %s was deleted, so it continues in a new one.",
                    self._definition.name,
                )
            if is_new and deleted is not None:
                _copy_run(client, deleted, self.id)
        return True

    def metrics(self, step: int, values: Mapping[str, float]) -> None:
        """Log the value of each metric at one step, see `curves`."""
        self.curves({step: values})

    @surviving_deletion
    def curves(self, points: Mapping[int, Mapping[str, float]]) -> None:
        """Log metrics, given as `{step: {name: value}}`.

        A point is skipped if the run already has that metric at the same or a later step, so a
        resumed training logs nothing twice. An infinite PSNR is logged as 100 dB, and any other
        infinity as NaN. `curve_layout` says where a training's points are placed.

        Raises:
            VSRError: MLflow does not answer or reports an error.
        """
        from mlflow.entities import Metric

        now = int(time.time() * 1000)
        with self._connect() as client:
            stored = client.get_run(self.id).data
            reached = {point.key: point.step for point in stored.to_proto().metrics}
            new = []
            for step, values in curve_layout.to_mlflow(points, stored.tags).items():
                for key, value in values.items():
                    if reached.get(valid_key(key), -1) < step:
                        new.append(Metric(valid_key(key), finite(key, value), now, step))
            _log_metrics(client, self.id, new)

    @surviving_deletion
    def update(self, values: Mapping[str, float]) -> None:
        """Log metrics that are not curves, such as costs, unless the run already has these values.

        If any value has changed, all are logged again at the next step.

        Raises:
            VSRError: MLflow does not answer or reports an error.
        """
        with self._connect() as client:
            last = {
                point.key: point
                for point in client.get_run(self.id).data.to_proto().metrics
                if point.key in values
            }
        if values != {key: point.value for key, point in last.items()}:
            self.metrics(max((point.step for point in last.values()), default=-1) + 1, values)

    @surviving_deletion
    def images(self, step: int, images: Mapping[str, np.ndarray], thumbnails: bool = True) -> None:
        """Log named (H, W, 3) uint8 RGB images, except those that the run already has at `step`.

        MLflow shows all steps of one name together. Its charts show lossy thumbnails of at most 256
        pixels, unless `thumbnails` is False.

        Raises:
            VSRError: MLflow does not answer or reports an error.
        """
        with self._connect() as client:
            step += curve_layout.steps_before(client.get_run(self.id).data.tags)
            paths = [file.path for file in client.list_artifacts(self.id, "images")]
            for key, image in images.items():
                name = image_key(key)
                # MLflow's file name starts like this; a time stamp follows.
                prefix = f"images/{name.replace('/', '~')}+step+{step}+"
                if any(path.startswith(prefix) for path in paths):
                    continue
                with unless_too_large(f"the image {name}"), translate_errors(self.uri):
                    client.log_image(
                        self.id, np.ascontiguousarray(image), key=name, step=step, synchronous=True
                    )
                    if not thumbnails:
                        _replace_thumbnail(client, self.id, prefix, image)

    @surviving_deletion
    def artifact(self, path: Path) -> None:
        """Upload a file or folder as an artifact under its own name, replacing an earlier one.

        If the server refuses it as too large, a warning is printed.

        Raises:
            VSRError: MLflow does not answer or reports an error.
        """
        with unless_too_large(path.name), self._connect() as client:
            if path.is_dir():
                client.log_artifacts(self.id, str(path), artifact_path=path.name)
            else:
                client.log_artifact(self.id, str(path))

    @surviving_deletion
    def tag(self, tags: Mapping[str, str | None]) -> None:
        """Set tags, replacing those of the same names. A value of None removes the tag.

        Raises:
            VSRError: MLflow does not answer or reports an error.
        """
        if not tags:
            return
        changes = {valid_key(key): value and redact(value) for key, value in tags.items()}
        with self._connect() as client:
            log_texts(client, self.id, {}, changes)

    @surviving_deletion
    def add_params(self, params: Mapping[str, str]) -> None:
        """Log those params that the run lacks. MLflow does not allow changing a logged param.

        Raises:
            VSRError: MLflow does not answer or reports an error.
        """
        texts = {valid_key(key): redact(value) for key, value in params.items()}
        with self._connect() as client:
            logged = client.get_run(self.id).data.params
            log_texts(client, self.id, {key: texts[key] for key in texts if key not in logged}, {})

    @surviving_deletion
    def finish(self, status: Status) -> None:
        """End the run with that status.

        Raises:
            VSRError: MLflow does not answer or reports an error.
        """
        with self._connect() as client:
            client.set_terminated(self.id, status)

    @contextmanager
    def working(self) -> Iterator[None]:
        """Set the run's final status when the block ends.

        It is FINISHED if the block succeeds, KILLED if a signal interrupts it, and else FAILED.

        Raises:
            VSRError: the block succeeded, but MLflow does not answer or reports an error.
        """
        try:
            yield
        except BaseException as cause:
            try:
                # Signals arrive as KeyboardInterrupt or SystemExit.
                self.finish("FAILED" if isinstance(cause, Exception) else "KILLED")
            except VSRError as error:
                log.warning(f"MLflow still shows this run as running: {error}")
            raise
        self.finish("FINISHED")

    @contextmanager
    def _connect(self) -> Iterator[MlflowClient]:
        with translate_errors(self.uri):
            yield connect(self.uri)


def find_runs(experiment: str, where: str = "") -> dict[Run, dict[str, str]]:
    """Map the runs of an MLflow experiment to their tags, newest first; empty if it does not exist.

    Args:
        experiment: the experiment's name.
        where: a filter in MLflow's search syntax, e.g. "tags.`vsr.method` = 'basicvsr'".

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    store = uri()
    with translate_errors(store):
        client = connect(store)
        stored = client.get_experiment_by_name(projects.scoped(client, experiment))
        found = all_pages(client.search_runs, [stored.experiment_id], where) if stored else []
    return {Run(store, run.info.run_id): dict(run.data.tags) for run in found}


def supersede(runs: Mapping[Run, Mapping[str, str]]) -> None:
    """Mark runs as not current on this git branch, because newer results replace them.

    `runs` maps each run to its tags, as `find_runs` returns them. A run stays current for other
    branches that use it; see `membership`. In a queued DVC experiment this does nothing, because
    such an experiment replaces no result.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    if not runs or experiments.is_copy(workspace_params.find().parent):
        return
    branch = branches.current()
    for run, tags in runs.items():
        run.tag(membership.leave(tags, branch))


def all_exist(ids: Sequence[str]) -> bool:
    """Whether the store has all these runs, undeleted. Raises `VSRError` if MLflow fails."""
    preflight()
    with translate_errors(uri()):
        client = connect(uri())
        everywhere = [each.experiment_id for each in all_pages(client.search_experiments)]
        for first in range(0, len(ids), 100):
            batch = ids[first : first + 100]
            listed = ", ".join(map(repr, batch))
            if len(client.search_runs(everywhere, f"run_id IN ({listed})")) < len(batch):
                return False
    return True


def log_texts(
    client: MlflowClient, run_id: str, params: Mapping[str, str], tags: Mapping[str, str | None]
) -> None:
    """Log params and tags in batches of the size that MLflow accepts; remove tags that are None."""
    from mlflow.entities import Param, RunTag

    all_params = [Param(key, value) for key, value in params.items()]
    all_tags = [RunTag(key, value) for key, value in tags.items() if value is not None]
    for first in range(0, max(len(all_params), len(all_tags)), 100):
        client.log_batch(
            run_id, params=all_params[first : first + 100], tags=all_tags[first : first + 100]
        )
    for key, value in tags.items():
        if value is None and key in client.get_run(run_id).data.tags:
            client.delete_tag(run_id, key)


def _log_metrics(client: MlflowClient, run_id: str, points: Sequence[entities.Metric]) -> None:
    for first in range(0, len(points), 1000):
        client.log_batch(run_id, metrics=points[first : first + 1000])


def _replace_thumbnail(client: MlflowClient, run_id: str, prefix: str, image: np.ndarray) -> None:
    """Overwrite the thumbnail of the logged image whose path starts with `prefix` by `image`."""
    for file in client.list_artifacts(run_id, "images"):
        if file.path.startswith(prefix) and file.path.endswith(".webp"):
            with tempfile.TemporaryDirectory(prefix="vsr-image-") as folder:
                whole = Path(folder, Path(file.path).name)
                Image.fromarray(image).save(whole, lossless=True, method=1)
                client.log_artifact(run_id, str(whole), "images")


def _copy_run(client: MlflowClient, source: entities.Run, target_id: str) -> None:
    """Copy the curves and tags of a run. Its model stays behind, so the target logs its own."""
    for name in source.data.metrics:
        _log_metrics(client, target_id, client.get_metric_history(source.info.run_id, name))
    tags = {key: text for key, text in source.data.tags.items() if not key.startswith(_MODEL_TAGS)}
    log_texts(client, target_id, {}, {curve_layout.STEPS_BEFORE: None, **tags})
