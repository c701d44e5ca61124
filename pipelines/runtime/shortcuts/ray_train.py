"""Ray Train's trainer without the parts that nothing here uses."""

from __future__ import annotations

from ray.train.torch import TorchTrainer
from ray.train.v2._internal.callbacks.datasets import DatasetsCallback
from ray.train.v2._internal.callbacks.placement_group_callback import PlacementGroupCleanerCallback


class LeanTrainer(TorchTrainer):
    """Without two processes: one for Ray's datasets, and one that cleans up after a dead controller but needs the dashboard for it, which
    `trainer.py` does instead. And without a handler of Ctrl-C, see `trainer._fit`."""

    def _create_default_callbacks(self) -> list[object]:
        callbacks = super()._create_default_callbacks()  # type: ignore[misc]
        return [
            callback
            for callback in callbacks
            if not isinstance(callback, (DatasetsCallback, PlacementGroupCleanerCallback))
        ]

    def _register_sigint_handler(self, controller: object) -> None:
        pass
