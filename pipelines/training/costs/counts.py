"""Counts a training step, or a network's run over a clip, without data, weights or a GPU."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from functools import cache, partial
from itertools import chain
from typing import cast

import torch
from torch import Tensor, nn

from models import Network
from models.common.frozen import LAYOUTS
from models.diffusion.chunks import chunks
from pipelines.params import Adaptation, BaseTraining, Passes, Training
from pipelines.priors import kinds
from pipelines.restoring import passes as restoring_passes
from pipelines.restoring.cost import SHORT
from pipelines.restoring.half_precision import HalfPrecision
from pipelines.support.errors import VSRError
from pipelines.training.batches.latents import two_stages
from pipelines.training.costs import memory
from pipelines.training.costs.counter import counting
from pipelines.training.costs.memory import META, RESERVE
from pipelines.training.costs.work import Clip, Sample, Size, Work
from pipelines.training.starts.autoencoder import AUTOENCODER

Shape = tuple[int, int, int]
"""The number, height and width of LR frames."""


def of_step(
    method: str, options: Mapping[str, object], training: Training, samples_latents: bool = False
) -> Sample:
    """Count a step of an experiment on one sample, with the groups that its last step trains.

    The arguments and errors are those of `memory.estimate` and `memory.count_step`.
    """
    with counting() as counter:
        task = memory.task_without_data(method, options, training)
        resident = memory.count_step(task, counter, samples_latents).networks
        work, peak, half_peak = counter.work, counter.peak, counter.half_peak
    weights = _weights(task.network)
    untrained = _bytes(task.learners[0].frozen_weights(training.iterations).values())
    trained = weights - untrained
    # Beside the weights, a checkpoint has Adam's two moments, and any moving average.
    state = trained * (3 + (training.ema is not None))
    state += sum(3 * _weights(learner.network) for learner in task.learners[1:])
    return Sample(
        work=work,
        resident=resident + round(RESERVE),
        peak=peak,
        half_peak=half_peak,
        weights=weights,
        state=state,
        untrained=untrained,
        parts=_frozen_parts(task.network),
    )


def of_part_step(name: str, options: Mapping[str, object], schedule: BaseTraining) -> Sample:
    """Count a step of an autoencoder or a flow network on one sample, without its loss."""
    with counting() as counter:
        network = memory.network_without_weights(name, options)
        frames = torch.empty(schedule.clip_length, 3, schedule.crop, schedule.crop, device=META)
        counter.reset_peak()
        if name == AUTOENCODER:
            network.train_on(frames)["frames"].sum().backward()  # type: ignore[operator]
        else:
            network(*frames.chunk(2)).sum().backward()
    weights = _weights(network)
    state = weights * (3 + (schedule.ema is not None))
    return Sample(
        work=counter.work,
        resident=state + weights + round(RESERVE),
        peak=counter.peak,
        half_peak=counter.half_peak,
        weights=weights,
        state=state,
        untrained=0,
        parts=0,
    )


def of_weights(name: str, options: Mapping[str, object]) -> Size:
    """Count the bytes of a network's file."""
    return Size(weights=_weights(memory.network_without_weights(name, options)))


def of_restoring(
    method: str,
    options: Mapping[str, object],
    shape: Shape,
    scale: float,
    passes: Passes,
    adaptation: Adaptation | None = None,
) -> Clip:
    """Count the restoring of an LR clip, from the counts of one or two short clips.

    Args:
        scale: that of the degradation, which a network for any scale is asked for.
        passes: how the test cuts a long clip.

    Raises:
        VSRError: the network does not exist, or has its layers only once its weights are loaded.
    """
    frames, height, width = shape
    network = memory.network_without_weights(method, options).eval()
    if network.needs_weights and not network.state_dict():
        raise VSRError("its layers are known only from its weights.")
    size = {"size": (round(scale * height), round(scale * width))} if network.any_scale else {}
    count = cache(partial(_count_call, partial(network, **size), network, height, width))
    if network.window:
        work = count(network.window) * frames
    else:
        lengths = [frames]
        if restoring_passes.can_mirror(network):  # the others carry their state through the clip
            cut = restoring_passes.windows(range(frames), passes.window, passes.overlap)
            lengths = [len(each) * (1 + passes.mirrored) for each, _, _ in cut]
        work = sum((_of_pass(network, count, length) for length in lengths), Work())
    if adaptation:  # a step takes about three forward passes, on frames that are downscaled again
        work *= 1 + 3 * adaptation.steps / network.scale**2
    tries_half = HalfPrecision(network, "cuda").speed is None
    return Clip(work=work, precision="float16" if tries_half else "float32")


def of_latents(method: str, options: Mapping[str, object], shape: Shape) -> Clip:
    """Count the sampling of an LR clip's latents, as the stage `latents` does it."""
    frames, height, width = shape
    network = memory.network_without_weights(method, options).eval()
    sampler, chunk = two_stages(network), min(frames, network.chunk)
    work = _count_call(sampler.sample_latents, network, height, width, chunk)
    cells = frames * height * width * (network.scale / sampler.reduction) ** 2
    return Clip(
        work=work * (_frames_in_chunks(frames, network.chunk, 0) / chunk),
        precision="float32",
        stored=round(2 * cells * cast(int, network.latents)),  # in float16
    )


def _of_pass(network: Network, count: Callable[[int], Work], frames: int) -> Work:
    """The work of a pass over so many `frames`, given a function that counts a shorter one."""
    frames = max(frames, network.min_frames)
    if network.chunk > network.period:  # overlapping chunks, which all cost the same
        chunk, overlap = min(frames, network.chunk), (network.chunk - network.period) // 2
        return count(chunk) * (_frames_in_chunks(frames, network.chunk, overlap) / chunk)
    # BasicVSR++ and its successors test the values of an even clip for being mirrored.
    short, more = max(SHORT, network.min_frames, network.chunk) | 1, 2 * network.period
    if frames <= short + more:
        return count(frames)
    share = (frames - short) / more
    return count(short + more) * share + count(short) * (1 - share)


def _frames_in_chunks(frames: int, chunk: int, overlap: int) -> int:
    """How many frames the chunks of a clip have together."""
    return sum(part.stop - part.start for part, _ in chunks(frames, chunk, overlap))


def _count_call(
    call: Callable[..., object], network: Network, height: int, width: int, frames: int
) -> Work:
    """Count a call that takes a clip and the network's priors, without gradients."""
    priors = {
        name: torch.empty(1, frames, *kind.shape(height, width), device=META)
        for name, kind in kinds.of_network(network).items()
    }
    _frozen_parts(network)  # creating them is no work of the call
    with torch.no_grad(), counting() as counter:
        call(torch.empty(1, frames, 3, height, width, device=META), **priors)
    return counter.work


def _frozen_parts(network: Network) -> int:
    """Create a network's frozen parts on the meta device, and return their bytes."""
    like = torch.empty(0, device=META)
    with_layers = [part for name, part in network.frozen.items() if LAYOUTS[name].classes]
    return sum(_weights(part.module(like)) for part in with_layers)


def _weights(module: nn.Module) -> int:
    return _bytes(chain(module.parameters(), module.buffers()))


def _bytes(tensors: Iterable[Tensor]) -> int:
    return sum(tensor.nbytes for tensor in tensors)
