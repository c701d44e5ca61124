"""Takes a foreign network through all that the stages will do with it, on a few random frames."""

from __future__ import annotations

import re
import tempfile
import warnings
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import torch
from torch import Tensor

import models
from models import Network
from models.common import foreign
from pipelines import networks, params
from pipelines.params import Training
from pipelines.priors import kinds
from pipelines.restoring.devices import gpu_allowed
from pipelines.restoring.runners import prepared
from pipelines.restoring.speed import PLAIN
from pipelines.support.console.notes import Note
from pipelines.support.errors import VSRError
from pipelines.support.machine.memory import is_out_of_gpu_memory
from pipelines.training.attributes import Needed
from pipelines.training.costs.memory import Shapes
from pipelines.training.learners import Learner
from pipelines.training.preflight import independence
from pipelines.training.restoration import Restoration
from pipelines.training.variables import OwnVariables

Shape = tuple[int, int, int]
"""The number, height and width of LR frames."""

SIDE = 64
"""The side of the LR frames if no recipe sets it. Most sizes of attention windows divide it."""

_L1 = params.L1.model_validate({"kind": "l1", "weight": 1})


def rehearse(network: Network, training: Training) -> list[Note]:
    """Train a network for one step, save and load it, and restore with it. Its weights change.

    Returns:
        Warnings, such as that the network fails on frames of other sizes than the recipe's.

    Raises:
        VSRError: a part fails. The message has the user's file and line, and the shapes.
    """
    shape = training.clip_length * (1 + training.mirror), training.crop, training.crop
    try:
        with torch.random.fork_rng(devices=[]):
            needed = attributes_after_a_step(network, training)
            with tempfile.TemporaryDirectory() as folder:
                with _explain_errors(network, "to be saved and loaded"):
                    models.save(network, file := Path(folder) / "model.safetensors")
                    loaded = models.load(file)
                before, after = (_restore_random_clip(each, shape) for each in (network, loaded))
                level = before.nan_to_num().abs().max().clamp(min=1).item() / 255
                same = before.allclose(after, atol=level, equal_nan=True)
                warned = independence.check(partial(networks.load, file), training.crop)
    except VSRError as error:
        if _lacks_hardware(error):
            return [Note(f"this machine cannot try the network: {error}".rstrip("."), "warning")]
        raise
    if not same and not needed.of_last_clip:
        raise VSRError(
            f"{network.name} gives other frames after it is saved and loaded: keep all that it "
            "draws or learns in parameters, buffers, or numbers and tensors on `self`."
        )
    fault = _fault_at_other_shapes(loaded, training)
    return [*warned, Note(fault, "warning")] if fault else warned


def attributes_after_a_step(network: Network, training: Training) -> Needed:
    """Train a network for one step, and add the attributes that it then needs to its state dict.

    Raises:
        VSRError: the network fails.
    """
    if not any(parameter.requires_grad for parameter in network.parameters()):
        return Needed()
    learner = _step(network, training)
    with _explain_errors(network, "to be saved and loaded"):
        variables = OwnVariables([learner], {}, _device(), is_divided=False, warns=False)
        return variables.save_attributes(learner, training)


def any_recipe(network: Network, clip: Shape) -> Training:
    """Return a recipe of one step, with which `rehearse` can try a network that has no recipe.

    Its samples are small crops, chosen by the network's needs and by `clip`, the shape of an LR
    clip.
    """
    frames, *sides = clip
    return Training(
        iterations=1,
        batch=2,
        crop=min(SIDE, *sides),
        clip_length=network.window
        or max(network.min_frames, 1 if network.causal else min(frames, 7)),
        rate=1e-4,
        final_rate=1e-4,
        optimiser=params.Optimiser(kind="adam", betas=(0.9, 0.99), decay=0),
        losses=[_L1],
        precision="float32",
        validate_every=1,
        seed=0,
        ema=None,
        clip_gradients=None,
        initial="default",
        mirror=False,
        recompute=False,
    )


def check_shapes(network: Network, training: Training, shapes: Iterable[Shape]) -> None:
    """Check that a network can restore LR clips of these `shapes`, by running it on random frames.

    It is first tried on one clip with odd sides. If that works, it is assumed to take any shape,
    and `shapes` is not read. Clips are shortened to one frame more than the recipe's `clip_length`.
    A failure for lack of a GPU or of its memory is ignored.

    Raises:
        VSRError: the network fails on one of the shapes, as in `rehearse`.
    """
    if _fault_at_other_shapes(network, training):
        longest = training.clip_length + 1
        try:
            for shape in sorted({(min(frames, longest), *size) for frames, *size in shapes}):
                _restore_random_clip(network, shape)
        except VSRError as error:
            if not _lacks_hardware(error):
                raise


def _fault_at_other_shapes(network: Network, training: Training) -> str | None:
    """Restore a clip with odd sides and another length than in training, to see if that works.

    Returns the error message if it fails.
    """
    side = training.crop | 1
    try:
        _restore_random_clip(network, (training.clip_length + 1, side + 2, side + 4))
    except VSRError as error:
        return str(error).rstrip(".")
    return None


def _step(network: Network, training: Training) -> Learner:
    """Take a step of the recipe in float32, without the losses that need other networks."""
    losses = [
        loss
        for loss in training.losses
        if not isinstance(loss, params.Perceptual | params.Adversarial)
    ]
    training = training.model_copy(
        update={"losses": losses or [_L1], "compile": False, "precision": "float32", "meta": None}
    )
    source = Shapes(network, training)
    task = Restoration(network, training, source)
    batch = {
        name: torch.rand(min(2, training.batch), *sample.shape[1:], device=_device())
        for name, sample in source.batch(0, [0], torch.device("meta")).items()
    }
    learner = task.learners[0]
    with (
        _explain_errors(
            network,
            f"in a training step on {tuple(batch['lr'].shape)}",
            "correct the network or its profile",
        ),
        _trace_backward(),
    ):
        learner.begin(training, _device())
        learner.enable_gradients(0)
        with network.register_forward_hook(_check_output, with_kwargs=True):
            learner.update(task.loss(learner.name, batch), 0)
    return learner


def _restore_random_clip(network: Network, shape: tuple[int, ...]) -> Tensor:
    """Restore a random clip of a `Shape`, the same in every call."""
    frames, height, width = shape
    frames = network.window or max(frames, network.min_frames)
    torch.manual_seed(0)
    clip = torch.rand(1, frames, 3, height, width, device=_device())
    planes = [
        torch.rand(1, frames, *kind.shape(height, width), device=_device())
        for kind in kinds.of_network(network).values()
    ]
    with (
        _explain_errors(network, f"on {frames} frames of {width}x{height}", remedy=None),
        torch.no_grad(),
    ):
        prepared(network, _device(), PLAIN, mirrored=False, tiled=False)
        restored = network(clip, **dict(zip(network.priors, planes, strict=True)))
        _check_output(network, (clip,), {}, restored)
    return restored


def _check_output(
    network: Network, inputs: tuple[Tensor, ...], keywords: dict[str, Shape], restored: object
) -> None:
    """A forward hook that raises `ValueError` unless the output has the shape that is declared."""
    samples, frames, _, *sides = inputs[0].shape
    size = keywords.get("size") or [round(network.scale * side) for side in sides]
    expected = (samples, *([] if network.window else [network.output_frames(frames)]), 3, *size)
    found = (
        tuple(restored.shape) if isinstance(restored, Tensor) else f"a {type(restored).__name__}"
    )
    if found != expected:
        code = type(network).forward.__code__
        raise ValueError(
            f"`forward` returns {found}, but its `scale` of {network.scale:g} calls for a tensor "
            f"{expected} ({code.co_filename}, line {code.co_firstlineno})"
        )


@contextmanager
def _trace_backward() -> Iterator[None]:
    """Add to an error of the backward pass the line of the forward pass that caused it."""
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        try:
            with torch.autograd.set_detect_anomaly(True, check_nan=False):
                yield
        except RuntimeError as error:
            text = "".join(str(warning.message) for warning in caught).partition(__file__)[2]
            for file, line in reversed(re.findall(r'File "(.+)", line (\d+)', text)):
                if foreign.is_foreign_file(file):
                    cause = str(error).partition(". Hint")[0]
                    raise RuntimeError(f"{cause} ({file}, line {line})") from error
            raise


@contextmanager
def _explain_errors(
    network: Network, when: str, remedy: str | None = "correct that"
) -> Iterator[None]:
    """Turn any exception in the block into a `VSRError`: "<network> fails <when>: …; <remedy>."

    If `remedy` is None, the advice is chosen to suit the exception.
    """
    try:
        yield
    except Exception as error:  # foreign code raises anything
        remedy = remedy or foreign.remedy_for(error)
        raise VSRError(
            f"{network.name} fails {when}: {foreign.explain(error)}; {remedy}."
        ) from error


def _device() -> torch.device:
    return torch.device("cuda" if gpu_allowed() else "cpu")


def _lacks_hardware(error: VSRError) -> bool:
    """Whether an error comes from this machine's hardware, and not from the network.

    For example, the head of a cluster may lack the GPU that the network needs.
    """
    cause = error.__cause__
    needs_gpu = _device().type == "cpu" and re.search(r"\b(CUDA|NVIDIA)\b", str(cause))
    return isinstance(cause, Exception) and bool(needs_gpu or is_out_of_gpu_memory(cause))
