"""What a network needs of a clip besides its frames: priors that are computed from them, and adaptation to them.

The schema of params.yaml is imported only where it is needed, since it is slow to import.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

import numpy as np

from models import Network
from pipelines.footage.folders import say
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from pipelines import params
    from pipelines.training.saved_network import PriorRecord, Record


class Clip(Protocol):
    """Frames (H, W, 3) RGB that can be read repeatedly: `Footage` on disk, or `InMemory`."""

    @property
    def size(self) -> tuple[int, int]: ...

    @property
    def count(self) -> int: ...

    def frames(self) -> Iterator[np.ndarray]: ...


@dataclass(frozen=True)
class InMemory:
    """A clip of frames (H, W, 3) RGB in memory; at least one."""

    images: Sequence[np.ndarray]

    @property
    def size(self) -> tuple[int, int]:
        return self.images[0].shape[0], self.images[0].shape[1]

    @property
    def count(self) -> int:
        return len(self.images)

    def frames(self) -> Iterator[np.ndarray]:
        return iter(self.images)


Guiding = Callable[[Clip], tuple[Iterator[np.ndarray], Mapping[str, Iterator[np.ndarray]]]]
Adapting = Callable[[Clip, int], Network]


def guiding(
    network: Network, weights: Path | None, name: str | None, device: str, masks: str | None = None
) -> Guiding:
    """A function from a clip to the network's inputs: the frames, and their priors by keyword.

    Args:
        network: the one that restores.
        weights: its parameters; a training record beside them contains the prior that it was trained with.
        name: a prior of params.yaml, None for the one in the record.
        device: for computing the prior.
        masks: instead of `name`, an entry of `masks` in params.yaml or its prior. It need not be the one in the record.

    Raises:
        VSRError: the network uses no prior or another one, or the prior cannot be computed from footage.
    """
    from pipelines import params
    from pipelines.priors import computed

    if masks is not None and name is not None:
        raise VSRError("--masks and --prior exclude each other: choose one.")
    if masks is not None and "masks" not in network.priors:
        raise VSRError(f"{network.name} is not guided by masks: omit --masks.")
    if not network.priors:
        if name is not None:
            raise VSRError(f"{network.name} uses no prior: omit --prior.")
        return lambda clip: (clip.frames(), {})
    loaded = params.load()
    known = loaded.priors_of(network.priors)
    trained = _trained_prior(weights)
    if masks is not None:
        segmenters = {prior: prior for prior in loaded.priors_of(("masks",))}
        name = params.entry(
            "masks", segmenters | {key: entry.prior for key, entry in loaded.masks.items()}, masks
        )
        trained = None
    kinds = " and ".join(network.priors)
    if not known or (trained and trained["kind"] == "rendered"):
        raise VSRError(
            f"{network.name} needs {kinds} from a renderer, which cannot be computed from footage: test it on a rendered corpus."
        )
    if name is None and trained:
        name = str(trained["name"])
    if name is None:
        raise VSRError(
            f"{network.name} is guided by {kinds}: choose a prior with --prior, one of {', '.join(known)}."
        )
    model = params.entry("prior", known, name)
    _check_prior(trained, name, model)
    worker = computed.worker(model, device)
    return lambda clip: computed.with_priors(worker, network.priors, clip.frames(), clip.size)


DEFAULT = {"steps": 5, "rate": 1e-4, "optimiser": "adam", "kernel": "estimated"}
"""How a network adapts to footage if there is no training record: the settings published for `ada_vsr`."""


def adapting(network: Network, weights: Path | None, steps: int | None, device: str) -> Adapting:
    """A function from a clip, and the maximum number of frames to adapt to, to the network that restores the clip.

    Args:
        network: the one that restores.
        weights: its parameters; a training record beside them contains the settings for the adaptation.
        steps: replaces the number in the record; 0 for no adaptation.
        device: for the adaptation. In place of Apple's GPU, which lacks the gradient of deformable convolution, the CPU adapts.
    """
    from pipelines import params
    from pipelines.training import saved_network

    record = _record(weights)
    found = saved_network.adaptation(record) if record else None
    if steps is not None and steps > 0:
        found = params.Adaptation.model_validate(
            {**(found.model_dump() if found else DEFAULT), "steps": steps}
        )
    if found is None or steps == 0:
        return lambda clip, most: network
    if found.kernel == "oracle":  # the degradation of footage is unknown
        found = found.model_copy(update={"kernel": "estimated"})
    if device == "mps":
        say("Apple's GPU lacks some gradients: adapting on the CPU, then restoring on the GPU.")
        device = "cpu"

    def adapted_to(clip: Clip, most: int) -> Network:
        from pipelines.restoring.adaptation import adaptation_range, adapted

        seen = adaptation_range(clip.count, most)
        return adapted(network, list(islice(clip.frames(), seen.start, seen.stop)), found, device)

    return adapted_to


def _record(weights: Path | None) -> Record | None:
    """The training record beside a file of parameters, None if there is none."""
    from pipelines.training import saved_network

    if (
        weights is None
        or weights.name != saved_network.WEIGHTS
        or not (weights.parent / saved_network.RECORD).is_file()
    ):
        return None
    return saved_network.read(weights.parent)


def _trained_prior(weights: Path | None) -> PriorRecord | None:
    """The prior in the training record beside a file of parameters, None if there is none."""
    record = _record(weights)
    return record.get("prior") if record else None


def _check_prior(
    trained: PriorRecord | None, name: str, model: params.MaskModel | params.FlowModel
) -> None:
    """Check that a prior is the same as in training, whatever its name.

    Raises:
        VSRError: it is another one.
    """
    from pipelines import weights

    found = weights.provenance(model)
    if trained is None or trained["model"] == found:
        return
    wanted, given = (
        ", ".join(f"{key} {value}" for key, value in (model or {}).items())
        for model in (trained["model"], found)
    )
    raise VSRError(
        f"the network was trained with the prior {trained['name']} ({wanted}), but {name} is another one ({given}): choose the first with --prior."
    )
