"""Prepares a network for a clip: computes the clip's priors, and adapts the network to it.

The schema of params.yaml is slow to import, so it is imported only where it is needed.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

import numpy as np

from models import Network
from models.common import registry
from models.common.weights import Published, trained_scales
from pipelines.clips.corpora.source_clips import Frames
from pipelines.clips.media import Footage
from pipelines.clips.places import Folder
from pipelines.params import prior_presets
from pipelines.support.disk.digests import sha256
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from pipelines import params
    from pipelines.priors import computed
    from pipelines.training.saved_network import PriorRecord, Record

log = logging.getLogger(__name__)


class Clip(Protocol):
    """A clip whose (H, W, 3) RGB frames can be read repeatedly: `Footage` or `InMemory`."""

    @property
    def size(self) -> tuple[int, int]: ...

    @property
    def count(self) -> int: ...

    def frames(self) -> Iterator[np.ndarray]: ...


@dataclass(frozen=True)
class InMemory:
    """A clip of one or more (H, W, 3) RGB frames in memory."""

    images: Sequence[np.ndarray]

    @property
    def size(self) -> tuple[int, int]:
        return self.images[0].shape[0], self.images[0].shape[1]

    @property
    def count(self) -> int:
        return len(self.images)

    def frames(self) -> Iterator[np.ndarray]:
        return iter(self.images)


Inputs = tuple[Iterator[np.ndarray], Mapping[str, Iterator[np.ndarray]]]
Guiding = Callable[[Clip], Inputs]
Computing = Callable[[Iterator[np.ndarray], tuple[int, int]], Inputs]
"""Computes one prior from frames of a size (H, W), and returns the frames again beside it."""
Adapting = Callable[[Clip, int], Network]


_INEFFECTIVE_PRIORS = {
    "seem_lite.safetensors": "The masks of seem_lite give no measurable gain, and SAM takes about "
    "2 s per frame on a CPU core: to save that time, give --weights lite_clean."
}
"""What the user is told before a prior is computed for these weights, see docs/systems.md."""


def guiding(
    network: Network,
    weights: Path | None,
    name: str | None,
    device: str,
    *,
    trust_motion: bool = False,
) -> Guiding:
    """Return a function that maps a clip to the network's inputs: frames, and priors by keyword.

    Args:
        network: the restoring network.
        weights: its checkpoint. A training record beside it names the prior used in training.
        name: a prior of params.yaml, or several joined by commas; None for those in the record or
            of shipped weights, or for the G-buffers beside the frames.
        device: the device that computes the prior.
        trust_motion: take a renderer's motion vectors that fit no known convention.

    Raises:
        VSRError: a prior is given but the network uses none or was trained with another; a needed
            prior is not named; or it cannot be computed from footage.
    """
    from pydantic import TypeAdapter

    from pipelines import params
    from pipelines.priors import assignment, computed
    from pipelines.tools.footage import users_code

    if not network.priors:
        if name is not None:
            raise VSRError(f"{network.name} uses no prior: omit --prior.")
        return lambda clip: (clip.frames(), {})
    published = registered(network, weights)
    if published and published.file in _INEFFECTIVE_PRIORS:
        log.info(_INEFFECTIVE_PRIORS[published.file])
    trained = _trained_priors(weights)
    if name is None:
        if published and published.prior:
            schema = TypeAdapter[computed.Model](params.MaskModel | params.FlowModel)
            model = schema.validate_python(prior_presets.expand(published.prior))
            return _in_turn([_computing(network, network.priors, "its prior", model, device)])
        was_computed = any(each["kind"] not in (params.RENDERED, params.GIVEN) for each in trained)
        if "motion" in network.priors and not was_computed:
            return partial(_with_gbuffers, network, trust_motion, set())
    config = params.load()
    # A flow model can replace a renderer only if motion vectors are all that the network takes.
    only_motion = tuple(network.priors) == ("motion",)
    usable_priors = config.priors_of(["flow"] if only_motion else network.priors)
    names = prior_names(weights, name)
    kinds = " and ".join(network.priors)
    for prior in trained:
        if prior["kind"] == params.GIVEN:
            raise VSRError(
                f"{network.name} was trained with the prior {prior['name']} from a corpus's files, "
                "which cannot be computed from footage: add the footage as a corpus of `kind: "
                "unpaired` with `side`, and test the method on it."
            )
    if not usable_priors and network.prior_shapes:
        raise VSRError(
            f"{network.name} needs {kinds}, but params.yaml has no prior of your own: run this in "
            "the workspace that defines it under `priors`."
        )
    if not usable_priors or any(prior["kind"] == "rendered" for prior in trained):
        raise VSRError(
            f"{network.name} needs {kinds} from a renderer, which cannot be computed from footage: "
            "test it on a rendered corpus."
        )
    if not names:
        raise VSRError(
            f"{network.name} is guided by {kinds}: choose a prior with --prior, one of "
            f"{', '.join(usable_priors)}."
        )
    models = {each: params.entry("prior", usable_priors, each) for each in names}
    assigned = assignment.assign(config, names, network.name, network.priors)
    # A record lists its priors in this order.
    in_order = config.in_order_of_kinds(names)
    for prior, each in zip(reversed(trained), reversed(in_order), strict=False):
        _check_prior(prior, each, models[each])
        if weights and isinstance(models[each], params.OwnPrior):
            users_code.check_prior_unedited(weights, each)
    steps = []
    for each, model in models.items():
        keywords = [keyword for keyword in assigned if assigned[keyword] == each]
        steps.append(_computing(network, keywords, each, model, device))
    return _in_turn(steps)


def _computing(
    network: Network, keywords: Sequence[str], name: str, model: computed.Model, device: str
) -> Computing:
    """Load the model of the prior `name`, which fills these keywords of a network.

    Raises:
        VSRError: its weights cannot be used, or it does not have the shape that the network takes.
    """
    from pipelines import params
    from pipelines.priors import computed, kinds, own_prior

    worker = computed.worker(model, device)
    if isinstance(worker, own_prior.Own):
        assert isinstance(model, params.OwnPrior)
        channels = own_prior.channels_for(network, keywords[0], name, model)
        return partial(computed.with_own_prior, worker, keywords[0], channels)
    for keyword in keywords:
        kinds.check_fits(network, keyword, kinds.get(keyword), name)
    return partial(computed.with_priors, worker, keywords)


def _in_turn(steps: Sequence[Computing]) -> Guiding:
    """Chain the computations of several priors, so that a clip is read only once."""

    def inputs(clip: Clip) -> Inputs:
        frames = clip.frames()
        priors: dict[str, Iterator[np.ndarray]] = {}
        for step in steps:
            frames, computed = step(frames, clip.size)
            priors.update(computed)
        return frames, priors

    return inputs


def _with_gbuffers(network: Network, trusted: bool, checked: set[Path], clip: Clip) -> Inputs:
    """The frames of a rendered clip, and its priors from the G-buffer file beside each frame.

    Raises:
        VSRError: see `motion_vectors.check_clip`, which gets `trusted`. The vectors are checked
            unless the clip is among the `checked`, to which it is then added.
    """
    from pipelines.clips.corpora import own_footage
    from pipelines.priors import computed

    if not isinstance(clip, Footage) or not clip.files:
        raise VSRError(
            f"{network.name} needs G-buffers from a renderer: give a folder of frames, each with "
            "an EXR or NPZ file of the same name."
        )
    folder = Folder(clip.files[0].parent)
    frames = Frames(folder, tuple(file.name for file in clip.files))
    rendered = own_footage.with_buffers(frames, folder.entries().files, "or choose other weights")
    if clip.path not in checked:
        _check_motion(clip, rendered, trusted)
        checked.add(clip.path)
    buffers = (rendered.read_buffers(file, clip.size) for file in rendered.buffers)
    return clip.frames(), computed.by_kind(buffers, network.priors)


def _check_motion(clip: Footage, rendered: Frames, trusted: bool) -> None:
    from pipelines.priors.motion_vectors import check_clip, spread

    pairs = []
    for t in spread(clip.count):
        before, frame = replace(clip, files=clip.files[t - 1 : t + 1]).frames()
        buffers = rendered.read_buffers(rendered.buffers[t], clip.size)
        pairs.append((before, frame, buffers["flow_backward"]))
    check_clip(pairs, clip.path.name, trusted=trusted)


DEFAULT = {"steps": 5, "rate": 1e-4, "optimiser": "adam", "kernel": "diagnosed"}
"""The adaptation settings of weights that have none: Ada-VSR's, with our estimate of the blur."""


def adapting(network: Network, weights: Path | None, steps: int | None, device: str) -> Adapting:
    """Return a function `(clip, max_frames)` that gives the network adapted to that clip.

    It adapts on at most `max_frames` frames. If neither the training record nor `steps` asks for
    adaptation, or the clip does not allow it, it gives the network unchanged. Shipped weights
    never ask for it, because a soft scene can pass for a blurred one.

    Args:
        network: the restoring network.
        weights: its checkpoint. A training record beside it holds the adaptation settings.
        steps: overrides the number of adaptation steps in the record; 0 for no adaptation.
        device: the device to adapt on. The CPU stands in for Apple's GPU, which lacks the gradient
            of deformable convolution.
    """
    from pipelines import params
    from pipelines.training import saved_network

    record = _record(weights)
    settings = saved_network.adaptation(record) if record else None
    published = registered(network, weights) if steps and settings is None else None
    if published and published.adaptation:
        settings = params.Adaptation.model_validate(published.adaptation)
    if steps is not None and steps > 0:
        settings = params.Adaptation.model_validate(
            {**(settings.model_dump() if settings else DEFAULT), "steps": steps}
        )
    if settings is None or steps == 0:
        return lambda clip, most: network
    if settings.kernel == "oracle":  # the degradation of footage is unknown
        settings = settings.model_copy(update={"kernel": "estimated"})
    if device == "mps":
        log.info(
            "Apple's GPU lacks some gradients: adapting on the CPU, then restoring on the GPU."
        )
        device = "cpu"

    def adapted_to(clip: Clip, most: int) -> Network:
        from pipelines.restoring.adaptation import Unadaptable, adaptation_range, adapted

        span = adaptation_range(clip.count, most)
        frames = list(islice(clip.frames(), span.start, span.stop))
        try:
            student = adapted(network, frames, settings, device)
        except Unadaptable as error:
            log.info(f"Restoring with the weights as they are, because {error.reason}.")
            return network
        if student is network:
            log.info("No blur was found to adapt to: restoring with the weights as they are.")
        elif settings.kernel == "diagnosed":
            log.info("Adapted to the clip's blur. If its softness is intended, give --adapt 0.")
        return student

    return adapted_to


def registered(network: Network, weights: Path | None) -> Published | None:
    """Return the registry's entry for these weights, if it prescribes how to use them.

    An entry can prescribe a prior, an adaptation, a window or scales. Otherwise the result is None.
    """
    if weights is None or network.name not in registry.names():
        return None
    for known in registry.weights(network.name).values():
        if (known.prior or known.adaptation or known.window or known.scales) and sha256(
            weights
        ) == known.sha256:
            return known
    return None


def scales_of(network: Network, weights: Path | None) -> tuple[float, float] | None:
    """The range of scales that weights for any scale were trained for, if it is known."""
    if not network.any_scale:
        return None
    known = registered(network, weights)
    return known.scales if known else trained_scales((_record(weights) or {}).get("trained_on"))


def scale_notes(scales: tuple[float, float] | None, scale: float) -> tuple[str, ...]:
    """A warning if a scale is outside the range of `scales_of`."""
    if scales is None or 0.98 * scales[0] <= scale <= 1.02 * scales[1]:  # sides are rounded
        return ()
    return (
        f"these weights were trained for the scales {scales[0]:g} to {scales[1]:g}, and may make "
        f"the video worse at {scale:.3g}: compare with `vsr preview`, or lower --strength",
    )


def _record(weights: Path | None) -> Record | None:
    """The training record beside a checkpoint; None if there is none."""
    from pipelines.training import saved_network

    if (
        weights is None
        or weights.name != saved_network.WEIGHTS
        or not (weights.parent / saved_network.RECORD).is_file()
    ):
        return None
    return saved_network.read(weights.parent)


def prior_names(weights: Path | None, chosen: str | None) -> list[str]:
    """The names of the priors that --prior has `chosen`, or else those of a checkpoint's training."""
    return chosen.split(",") if chosen else [prior["name"] for prior in _trained_priors(weights)]


def _trained_priors(weights: Path | None) -> list[PriorRecord]:
    """The priors that a checkpoint was trained with, from its training record; empty if unknown."""
    from pipelines.training import saved_network

    record = _record(weights)
    return saved_network.split_priors(record.get("prior") if record else None)


def _check_prior(trained: PriorRecord, name: str, model: params.Prior) -> None:
    """Check that a prior uses the same model as the one in training; its name may differ.

    Raises:
        VSRError: the models differ.
    """
    from pipelines import weights

    provenance = weights.provenance(model)
    if trained["model"] == provenance:
        return
    expected, actual = (
        ", ".join(f"{key} {value}" for key, value in (model or {}).items())
        for model in (trained["model"], provenance)
    )
    raise VSRError(
        f"the network was trained with the prior {trained['name']} ({expected}), but {name} is "
        f"another one ({actual}): choose the first with --prior."
    )
