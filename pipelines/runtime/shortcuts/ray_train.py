"""Ray Train's trainer without the parts that nothing here uses."""

from __future__ import annotations

from ray.train.torch import TorchTrainer
from ray.train.v2._internal.callbacks.datasets import DatasetsCallback
from ray.train.v2._internal.callbacks.placement_group_callback import PlacementGroupCleanerCallback


class LeanTrainer(TorchTrainer):
    """A `TorchTrainer` without two helper processes and without a Ctrl-C handler.

    One process serves Ray's datasets. The other cleans up after a dead controller but needs the
    dashboard, so `ray/trainer.py` does that instead. For the handler, see `trainer._fit`.
    """

    def _create_default_callbacks(self) -> list[object]:
        callbacks = super()._create_default_callbacks()  # type: ignore[misc]
        return [
            callback
            for callback in callbacks
            if not isinstance(callback, (DatasetsCallback, PlacementGroupCleanerCallback))
        ]

    def _register_sigint_handler(self, controller: object) -> None:
        pass
