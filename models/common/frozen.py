"""Frozen parts of a pretrained diffusion pipeline, in the folder layout of diffusers.

A network holds a handle to each part, not the part itself. The gigabytes of Stable Diffusion are
therefore in no state dict, optimiser, moving average or file of this project: these say only where
the part is and what its checksum is.
"""

from __future__ import annotations

import json
import re
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import safetensors.torch
import torch
from torch import Tensor, nn


@dataclass(frozen=True)
class Layout:
    """The files of a part: its configuration, and alternative sets of files with its content.

    The first set that is complete is used.

    Only the `classes` are ever created, whatever a configuration names.
    """

    config: str
    contents: tuple[tuple[str, ...], ...]
    classes: tuple[str, ...]


_DIFFUSERS = ("diffusion_pytorch_model.safetensors",), ("diffusion_pytorch_model.fp16.safetensors",)
_VOCABULARY = "vocab.json", "merges.txt"

LAYOUTS = {
    "unet": Layout("config.json", _DIFFUSERS, ("UNet2DConditionModel",)),
    "vae": Layout("config.json", _DIFFUSERS, ("AutoencoderKL", "AutoencoderKLTemporalDecoder")),
    "text_encoder": Layout(
        "config.json", (("model.safetensors",), ("model.fp16.safetensors",)), ("CLIPTextModel",)
    ),
    # Stable Diffusion 2 names its padding token only in the map of special tokens.
    "tokenizer": Layout(
        "tokenizer_config.json",
        ((*_VOCABULARY, "special_tokens_map.json"), ("tokenizer.json",), _VOCABULARY),
        (),
    ),
    "scheduler": Layout("scheduler_config.json", ((),), ()),
}
"""The `Layout` of each part by its name, which is also that of its folder in a pipeline."""

_OLD_ATTENTION = re.compile(r"(?<=attentions\.\d\.)(query|key|value|proj_attn)(?=\.)")
_NEW_ATTENTION = {"query": "to_q", "key": "to_k", "value": "to_v", "proj_attn": "to_out.0"}
"""New names of attention layers, which Stable Diffusion's autoencoders have under old ones."""


@dataclass(frozen=True)
class Source:
    """The location of a frozen part of a pretrained pipeline.

    Attributes:
        location: `owner/name[/subfolder]@revision` on huggingface.co, or a folder.
        sha256: of the file with its weights, else of its vocabulary or configuration; empty if it
            is not known.
        licence: as its model card states it.
    """

    location: str
    sha256: str = ""
    licence: str = ""


Locate = Callable[[str, Source, bool], Path]
"""A function that returns the folder of a part.

It takes the part's name, its source, and whether more than its configuration is needed.
"""


def _in_folder(part: str, source: Source, whole: bool) -> Path:
    if not Path(source.location).expanduser().is_dir():
        raise ValueError(
            f"the {part} {source.location} is not a folder: load the network with `pipelines.networks`, which downloads its parts."
        )
    return Path(source.location).expanduser()


_locate: Locate = _in_folder
_loaded: dict[tuple[str, Source | None], tuple[tuple[torch.device, torch.dtype], nn.Module]] = {}
_loading = threading.Lock()


def locate_with(locate: Locate) -> None:
    """Find all parts with this function from now on.

    This package itself neither downloads nor knows of other nodes.
    """
    global _locate
    _locate = locate


class Frozen:
    """A handle to a frozen part of a pretrained pipeline, which is loaded when it is used.

    Args:
        part: its name in `LAYOUTS`.
        source: where it is; None until a start supplies it.
        blank: creates its layers without any file, for counting on the meta device.
    """

    def __init__(
        self, part: str, source: Source | None = None, blank: Callable[[], nn.Module] | None = None
    ) -> None:
        self.part, self.source, self._blank = part, source, blank
        self._shapes: nn.Module | None = None

    def folder(self, whole: bool = True) -> Path:
        """Return the part's local folder. Without `whole`, it may have only the configuration.

        Raises:
            ValueError: it has no source.
        """
        if self.source is None:
            raise ValueError(
                f"the network has no pretrained {self.part}: let its experiment start from a `pipeline` with that part."
            )
        return _locate(self.part, self.source, whole)

    @property
    def config(self) -> dict[str, Any]:
        """Return the part's configuration."""
        return read_config(self.folder(whole=False) / LAYOUTS[self.part].config)

    def module(self, like: Tensor) -> Any:
        """Return the part as a module on the device of `like`.

        It is in evaluation mode and has no gradients. Under autocast, it has autocast's type.

        A process keeps one copy of a part, for all networks that use it. In float32 on a CPU, that
        copy is the mapped file, so the processes of a node share it too.

        Raises:
            ValueError: its files are damaged, or do not belong together.
        """
        device = like.device
        if device.type == "meta":
            if self._shapes is None:
                with device, torch.inference_mode(False):
                    # diffusers makes the mixing factors of its temporal decoder on the CPU.
                    self._shapes = _freeze(
                        self._blank() if self._blank else _create(self.part, self.config)
                    ).to(device)
            return self._shapes
        reduced = torch.amp.is_autocast_available(device.type) and torch.is_autocast_enabled(
            device.type
        )
        place = device, torch.get_autocast_dtype(device.type) if reduced else torch.float32
        key = self.part, self.source
        with _loading:
            if key not in _loaded or _loaded[key][0] != place:
                _loaded.pop(key, None)
                # Tensors that are made in inference mode could take no part in a later training.
                with torch.inference_mode(False), torch.no_grad():
                    _loaded[key] = place, _read(self.part, self.folder(), *place)
            return _loaded[key][1]

    def load(self) -> Any:
        """The tokenizer that this handle stands for."""
        from transformers import CLIPTokenizer

        return CLIPTokenizer.from_pretrained(self.folder(), local_files_only=True)

    def release(self) -> None:
        """Free the memory of the part; the next use loads it again."""
        with _loading:
            _loaded.pop((self.part, self.source), None)


def read_config(path: Path) -> dict[str, object]:
    """Read a configuration.

    Raises:
        ValueError: it is missing or not a JSON object.
    """
    try:
        return dict(json.loads(path.read_text(encoding="utf-8-sig")))
    except (OSError, ValueError, TypeError) as error:
        raise ValueError(
            f"{path} is not a configuration ({error}): replace it by the published one."
        ) from error


def class_of(config: Mapping[str, Any]) -> str:
    """Return the class name in a configuration of diffusers or transformers; empty without one."""
    return str(config.get("_class_name") or next(iter(config.get("architectures") or ()), ""))


def contents(part: str, folder: Path) -> list[Path] | None:
    """Return a part's files besides its configuration; None if the folder has no complete set."""
    for names in LAYOUTS[part].contents:
        files = [folder / name for name in names]
        if all(file.is_file() for file in files):
            return files
    return None


def _create(part: str, config: Mapping[str, object]) -> nn.Module:
    name, known = class_of(config), LAYOUTS[part].classes
    if name not in known:
        raise ValueError(
            f"the {part} is a {name or 'model of no named class'}: choose a pipeline with a {' or '.join(known)}."
        )
    if part == "text_encoder":
        from transformers import CLIPTextConfig, CLIPTextModel

        return CLIPTextModel(CLIPTextConfig.from_dict(dict(config)))
    import diffusers

    return getattr(diffusers, name).from_config(dict(config))


def _read(part: str, folder: Path, device: torch.device, dtype: torch.dtype) -> nn.Module:
    """Load a part without initialising it randomly first, which would double time and memory."""
    with torch.device("meta"):
        module = _create(part, read_config(folder / LAYOUTS[part].config))
    files = contents(part, folder)
    if not files:
        raise ValueError(
            f"{folder} has no {LAYOUTS[part].contents[0][0]}: save the {part} again as safetensors."
        )
    try:
        stored = safetensors.torch.load_file(files[0])
    except safetensors.SafetensorError as error:
        raise ValueError(f"{files[0]} is damaged ({error}): download it again.") from error
    wanted = module.state_dict()
    # Normalisations compute in float32 under autocast, so only matrices and kernels take the
    # reduced type.
    state = {
        name: tensor.to(device, dtype if tensor.dim() > 1 else torch.float32)
        for name, tensor in current_names(stored, wanted).items()
    }
    odd = sorted(state.keys() ^ wanted.keys())
    if not odd:
        odd = [name for name in wanted if state[name].shape != wanted[name].shape]
    if odd:
        raise ValueError(
            f"{files[0]} and its configuration disagree on {odd[0]!r}: use files that were published together."
        )
    module.load_state_dict(state, assign=True)
    for layer in module.modules():
        if hasattr(layer, "position_ids"):  # CLIP's only buffer, which files do not have
            layer.position_ids = torch.arange(
                layer.get_buffer("position_ids").shape[-1], device=device
            )[None]
    return _freeze(module)


def current_names(stored: Mapping[str, Tensor], wanted: Mapping[str, Tensor]) -> dict[str, Tensor]:
    """Rename the tensors of a published file to today's parameter names, those of `wanted`."""
    prefix = "text_model." if any(name.startswith("text_model.") for name in wanted) else ""
    renamed = {}
    for name, tensor in stored.items():
        if not name.endswith("position_ids"):
            new_name = _OLD_ATTENTION.sub(lambda match: _NEW_ATTENTION[match[1]], name)
            renamed[prefix + new_name.removeprefix("text_model.")] = tensor
    return renamed


def _freeze(module: nn.Module) -> nn.Module:
    return module.eval().requires_grad_(False)
