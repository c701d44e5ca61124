"""Finds or creates MLflow runs by their run key, and logs metrics, images and files to them."""

from __future__ import annotations

import logging
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Literal

import numpy as np

from pipelines.runtime.tracking import projects
from pipelines.runtime.tracking.connection import (
    connect,
    exclusive,
    experiment_id,
    preflight,
    translate_errors,
    unless_too_large,
    uri,
)
from pipelines.runtime.tracking.encoding import finite, image_key, redact, valid_key
from pipelines.runtime.tracking.provenance import dataset_inputs, provenance_tags
from pipelines.support.errors import VSRError

if TYPE_CHECKING:  # importing mlflow takes seconds
    from mlflow import MlflowClient

log = logging.getLogger(__name__)

RUN_KEY = "vsr.run_key"
Status = Literal["FINISHED", "FAILED", "KILLED"]


@dataclass(frozen=True)
class Run:
    """A handle to an MLflow run. It is small and picklable, so workers can log to it too."""

    uri: str = field(repr=False)  # may contain a password
    id: str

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
            run_key: identifies the run within its experiment, see `lineage`.
            params: a flat mapping; a resumed run keeps the values that it started with.
            tags: in addition to those of `provenance_tags`.
            inputs: the data as (name, DVC digest, context such as `training`).
            experiment: the MLflow experiment.

        Raises:
            VSRError: MLflow does not answer or reports an error.
            ValueError: a digest is too long for MLflow.
        """
        store = uri()
        all_tags = {
            valid_key(key): redact(value)
            for key, value in {**provenance_tags(), **tags, RUN_KEY: run_key}.items()
        }
        with translate_errors(store), exclusive(store):
            client = connect(store, create=True)
            identifier = experiment_id(client, store, experiment)
            matches = client.search_runs(
                [identifier],
                f"tags.`{RUN_KEY}` = '{run_key}'",
                max_results=1,
                order_by=["attributes.start_time"],
            )
            if matches:
                run = matches[0]
                client.update_run(run.info.run_id, status="RUNNING", name=name)
            else:
                run = client.create_run(identifier, tags=all_tags, run_name=name)
            new_params = {
                valid_key(key): redact(str(value))
                for key, value in params.items()
                if valid_key(key) not in run.data.params
            }
            log_texts(client, run.info.run_id, new_params, all_tags)
            if inputs:
                client.log_inputs(run.info.run_id, datasets=dataset_inputs(inputs))
        return cls(store, run.info.run_id)

    def metrics(self, step: int, values: Mapping[str, float]) -> None:
        """Log the value of each metric at one step, see `curves`."""
        self.curves({step: values})

    def curves(self, points: Mapping[int, Mapping[str, float]]) -> None:
        """Log metrics given as {step: {name: value}}, except at steps a metric has already reached.

        An infinite PSNR is logged as 100 dB, any other infinity as NaN.

        Raises:
            VSRError: MLflow does not answer or reports an error.
        """
        from mlflow.entities import Metric

        now = int(time.time() * 1000)
        with self._connect() as client:
            reached = {
                point.key: point.step for point in client.get_run(self.id).data.to_proto().metrics
            }
            new = [
                Metric(valid_key(key), finite(key, value), now, step)
                for step, values in points.items()
                for key, value in values.items()
                if reached.get(valid_key(key), -1) < step
            ]
            for first in range(0, len(new), 1000):
                client.log_batch(self.id, metrics=new[first : first + 1000])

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

    def images(self, step: int, images: Mapping[str, np.ndarray]) -> None:
        """Log named (H, W, 3) uint8 RGB images, except those that the run already has at `step`.

        MLflow shows all steps of one name together.

        Raises:
            VSRError: MLflow does not answer or reports an error.
        """
        with self._connect() as client:
            paths = [file.path for file in client.list_artifacts(self.id, "images")]
            for key, image in images.items():
                name = image_key(key)
                # MLflow's file name starts like this; a time stamp follows.
                if any(
                    path.startswith(f"images/{name.replace('/', '~')}+step+{step}+")
                    for path in paths
                ):
                    continue
                with unless_too_large(f"the image {name}"), translate_errors(self.uri):
                    client.log_image(
                        self.id, np.ascontiguousarray(image), key=name, step=step, synchronous=True
                    )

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

    def tag(self, tags: Mapping[str, str]) -> None:
        """Set tags, replacing those of the same names.

        Raises:
            VSRError: MLflow does not answer or reports an error.
        """
        with self._connect() as client:
            log_texts(
                client, self.id, {}, {valid_key(key): redact(value) for key, value in tags.items()}
            )

    def finish(self, status: Status) -> None:
        """End the run with that status.

        Raises:
            VSRError: MLflow does not answer or reports an error.
        """
        with self._connect() as client:
            client.set_terminated(self.id, status)

    @contextmanager
    def working(self) -> Iterator[None]:
        """End the run after the block: as finished, as killed if it is interrupted, or as failed.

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
    runs: dict[Run, dict[str, str]] = {}
    with translate_errors(store):
        client = connect(store)
        stored_experiment = client.get_experiment_by_name(projects.scoped(client, experiment))
        token: str | None = None
        while stored_experiment and token != "":
            page = client.search_runs(
                [stored_experiment.experiment_id], where, max_results=1000, page_token=token
            )
            runs |= {Run(store, run.info.run_id): dict(run.data.tags) for run in page}
            token = page.token or ""
    return runs


def all_exist(ids: Sequence[str]) -> bool:
    """Whether the store has all these runs, undeleted. Raises `VSRError` if MLflow fails."""
    preflight()
    with translate_errors(uri()):
        client = connect(uri())
        everywhere = [each.experiment_id for each in client.search_experiments()]
        return all(
            len(client.search_runs(everywhere, f"run_id IN ({', '.join(map(repr, part))})"))
            == len(part)
            for part in (ids[first : first + 100] for first in range(0, len(ids), 100))
        )


def log_texts(
    client: MlflowClient, run_id: str, params: Mapping[str, str], tags: Mapping[str, str]
) -> None:
    """Log params and tags in batches of the size that MLflow accepts."""
    from mlflow.entities import Param, RunTag

    all_params = [Param(key, value) for key, value in params.items()]
    all_tags = [RunTag(key, value) for key, value in tags.items()]
    for first in range(0, max(len(all_params), len(all_tags)), 100):
        client.log_batch(
            run_id, params=all_params[first : first + 100], tags=all_tags[first : first + 100]
        )
