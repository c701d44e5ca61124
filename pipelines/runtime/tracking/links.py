"""The addresses of pages in MLflow's web interface, as URL fragments that fit any server."""

from __future__ import annotations

from dataclasses import dataclass

from pipelines.runtime.tracking import projects
from pipelines.runtime.tracking.connection import connect, translate_errors, uri

MODEL_TRAINING = "workflowType=machine_learning"
"""The part of an address without which a new browser gets MLflow's pages for language models."""


@dataclass(frozen=True)
class Links:
    """The pages of one MLflow experiment, which has the id `experiment_id`."""

    experiment_id: str

    @classmethod
    def of(cls, experiment: str) -> Links:
        """Look up an existing experiment by its name. Raises `VSRError` if MLflow fails."""
        with translate_errors(uri()):
            client = connect(uri())
            stored = client.get_experiment_by_name(projects.scoped(client, experiment))
        assert stored is not None
        return cls(stored.experiment_id)

    def run(self, run_id: str) -> str:
        return self._page(f"runs/{run_id}")

    def artifact(self, run_id: str, file: str) -> str:
        return self._page(f"runs/{run_id}/artifacts/{file}")

    def model(self, model_id: str) -> str:
        return self._page(f"models/{model_id}")

    def _page(self, path: str) -> str:
        return f"#/experiments/{self.experiment_id}/{path}?{MODEL_TRAINING}"
