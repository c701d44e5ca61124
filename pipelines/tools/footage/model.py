"""Loads a network for restoring, by name or from a checkpoint, and chooses its device."""

from __future__ import annotations

import logging
from dataclasses import dataclass
from pathlib import Path

from models import Network
from pipelines import networks
from pipelines.restoring import devices, prompts
from pipelines.restoring.speed import Speed, check_precision, fastest_precision, is_emulated
from pipelines.support import checkout, layout
from pipelines.support.errors import VSRError, unknown
from pipelines.tools.footage.guidance import registered
from pipelines.training.optimisation.selection import mix

log = logging.getLogger(__name__)

_DENOISING, _TWIN = "realesr_general_x4v3", "realesr_general_wdn_x4v3"


@dataclass(frozen=True, repr=False)
class Model:
    """A network and how to run it.

    Attributes:
        network: the PyTorch module. Restoring moves it to the device and swaps in native
            convolutions, see `speed.accelerate`.
        checkpoint: the file of its weights; None if it has none.
        device: `cpu`, `cuda` or `mps`.
        speed: its precision, and whether it is compiled.
        method, prompt, denoise: as they were given to `load`.
        window: the default frames per pass, if the weights need shorter passes than the network.
    """

    network: Network
    checkpoint: Path | None
    device: str
    speed: Speed
    method: str | None = None
    prompt: str | None = None
    denoise: float | None = None
    window: int | None = None

    def __repr__(self) -> str:
        weights = self.checkpoint or "no weights"
        return f"Model({self.network.name}, {weights}, {self.device}, {self.speed.precision})"


def load(
    weights: str | Path | None = None,
    *,
    method: str | None = None,
    device: str | None = None,
    precision: str | None = None,
    fast: bool = False,
    compiled: bool = False,
    channels_last: bool = False,
    prompt: str | None = None,
    denoise: float | None = None,
) -> Model:
    """Load a network. The arguments are the options of `vsr restore`; `compiled` is --compile.

    Args:
        weights: a checkpoint, or a name as for `weights_file`. Without `weights` and `method`,
            default weights are used and their name is printed.
        method: the network that the checkpoint must hold, or one that needs no weights, such as
            bicubic.
        denoise: from 0 to 1, the share of `realesr_general_x4v3` in a blend with the weights of
            `realesr_general_wdn_x4v3`, which removes less noise.

    Raises:
        VSRError: the weights cannot be downloaded or read, or this machine lacks the device or the
            precision.
    """
    device = devices.choose(device)
    speed, notes = choose_speed(compiled, precision, fast, channels_last, device)
    for note in notes:
        log.info(note)
    if denoise is not None and not 0 <= denoise <= 1:
        raise VSRError(
            f"--denoise is {denoise:g}: give a number from 0, which keeps the most noise, to 1."
        )
    if weights is None and method is None and denoise is not None:
        weights = _DENOISING
    elif weights is None and method is None:
        from pipelines.weights import default

        weights, sentence = default.choose()
        log.info(sentence)
    checkpoint = None if weights is None else weights_file(str(weights))
    network = chosen(method, checkpoint)
    if denoise is not None:
        _blend_with_twin(network, checkpoint, denoise)
    prompts.tell(network, prompt)
    known = registered(network, checkpoint)
    window = known.window if known else None
    return Model(network, checkpoint, device, speed, method, prompt, denoise, window)


def _blend_with_twin(network: Network, checkpoint: Path | None, share: float) -> None:
    """Blend the weights of Real-ESRGAN's general network with its weakly denoising twin's.

    The network is changed in place and keeps `share` of its own weights (Wang et al., "Deep Network
    Interpolation", CVPR 2019). The twin is the file beside the checkpoint with `wdn` in its name,
    as the publisher names it, or else the registered weights.
    """
    if checkpoint is None or network.name != "realesr_general" or "wdn" in checkpoint.name:
        raise VSRError(
            f"--denoise applies only to the weights {_DENOISING}: choose those, or use --strength."
        )
    sibling = checkpoint.with_name(checkpoint.name.replace("general-x4v3", "general-wdn-x4v3"))
    twin = networks.load_as(
        sibling if sibling != checkpoint and sibling.is_file() else weights_file(_TWIN),
        network.name,
        network.options,
    )
    network.load_state_dict(mix(twin.state_dict(), network.state_dict(), share))


def weights_file(text: str) -> Path:
    """Resolve a path or a name to a checkpoint, downloading it if needed.

    A name is that of pretrained weights, or else of an experiment or baseline of the workspace.
    `models:/vsr@ALIAS` names a model in MLflow.

    Raises:
        VSRError: no network has this name, it is not trained yet, or its weights cannot be
            downloaded.
    """
    if text.startswith("models:/"):
        from pipelines.runtime.tracking.model_download import weights_of

        return weights_of(text)
    from pipelines import weights  # imports the schema of params.yaml, which is slow

    path = Path(text)
    if path.suffix or path.is_file() or weights.is_path(text):
        return path
    if weights.published(text):
        _note_namesake(text)
        return weights.checkpoint(text)
    return _of_workspace(text)


def _of_workspace(name: str) -> Path:
    """The checkpoint of a network of the current workspace, whose name no published weights have."""
    from pipelines import params
    from pipelines.training import saved_network
    from pipelines.weights.registry import REGISTRY, network_weights

    root = checkout.workspace_here()
    if root and (file := root / layout.TRAINED / name / saved_network.WEIGHTS).is_file():
        return file
    own = list(params.load(root / "params.yaml").networks_tested) if root else []
    if name in own:
        raise VSRError(
            f"{layout.TRAINED}/{name} has no network yet: run `vsr repro {name}`, with --pull if a "
            "remote has it."
        )
    raise unknown("weights", name, {*own, *REGISTRY, *network_weights()})


def _note_namesake(name: str) -> None:
    """Say that published weights are used, if the workspace has an experiment of the same name."""
    from pipelines.training import saved_network

    root = checkout.workspace_here()
    folder = Path(layout.TRAINED, name)
    if root is None or not (root / folder / saved_network.RECORD).is_file():
        return
    if "start" in saved_network.read(root / folder).get("params", {}):  # a baseline has none
        log.info(
            f"Using the published weights {name}. For your experiment of that name, give "
            f"{folder / saved_network.WEIGHTS}."
        )


def chosen(method: str | None, weights: Path | None) -> Network:
    """Load the network in the checkpoint `weights`, or else create the untrained `method`.

    Raises:
        VSRError: neither is given, `method` needs weights, or the checkpoint holds another network.
    """
    if weights is not None:
        return networks.restorer(networks.load(weights, expect=method))
    if method is None:
        raise VSRError(
            "no network is chosen: give --weights FILE, or a --method that needs none, such as "
            "bicubic."
        )
    network = networks.restorer(networks.create(method))
    if network.needs_weights:
        raise VSRError(f"{method} needs trained parameters: give them with --weights FILE.")
    return network


def choose_speed(
    compiled: bool, precision: str | None, fast: bool, channels_last: bool, device: str
) -> tuple[Speed, list[str]]:
    """Build a `Speed` from the options of `load`, for a device of this machine.

    Returns:
        The speed, and sentences for the user: what --fast chose, and whether bfloat16 is slow.

    Raises:
        VSRError: the options contradict each other, or the device lacks the precision.
    """
    notes = []
    if fast:
        if precision is not None:
            raise VSRError("--fast chooses the precision: leave out either --fast or --precision.")
        precision, reason = fastest_precision(device)
        notes.append(f"--fast: restoring in {precision}, as {reason}.")
    precision = "float32" if precision is None else precision
    speed = Speed(compiled, precision, channels_last)  # type: ignore[arg-type]  # Speed checks it
    check_precision(speed.precision, device)
    if is_emulated(speed, device):
        notes.append(
            "This device has no instructions for bfloat16: restore faster without --precision."
        )
    return speed, notes
