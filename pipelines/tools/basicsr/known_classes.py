"""What BasicSR's model and data set classes do, and whether a fork's classes are still these.

A *model class* is BasicSR's training loop around a network. It is never run here: the keys of a
recipe say what it would do. That holds only if the fork has not changed the class, so its code is
compared with the versions that were read for this file.
"""

from __future__ import annotations

from collections.abc import Container
from dataclasses import dataclass, replace
from itertools import chain
from typing import Literal

from pipelines.tools.basicsr.account import Section
from pipelines.tools.basicsr.fork import Definition, Fork, Registry

Takes = Literal["image", "window", "clip"]

MANUAL = "docs/basicsr.md"

_OF_PSRT = "RecurrentMixPrecisionRTModel"
"""The model class of PSRT (Shi et al., NeurIPS 2022). IART has the same file."""


@dataclass(frozen=True)
class ModelClass:
    """The behaviour of a model class.

    Attributes:
        takes: what its network gets; None if the data set decides.
        slowed: `flow_lr_mul` applies to the parameters that have one of these words in their names.
        fixed: `fix_flow` freezes those that have one of these.
        is_edvr: it reads `tsa_iter` and `dcn_lr_mul`.
        adversarial: it trains `network_d`.
        relativistic: the discriminator's logits are relative to the mean of the other side.
        precision: as `Training.precision`.
        pads: it pads frames to a multiple of the network's `window_size`.
    """

    takes: Takes | None = None
    slowed: tuple[str, ...] = ()
    fixed: tuple[str, ...] = ()
    is_edvr: bool = False
    adversarial: bool = False
    relativistic: bool = False
    precision: str = "torch_default"
    pads: bool = False


MODELS = {
    "SRModel": ModelClass(),
    "SwinIRModel": ModelClass(pads=True),
    "SRGANModel": ModelClass(adversarial=True),
    "ESRGANModel": ModelClass(adversarial=True, relativistic=True),
    "RealESRNetModel": ModelClass(),
    "RealESRGANModel": ModelClass(adversarial=True),
    "VideoBaseModel": ModelClass("window"),
    "VideoGANModel": ModelClass("window", adversarial=True),
    "EDVRModel": ModelClass("window", is_edvr=True),
    "VideoRecurrentModel": ModelClass("clip", slowed=("spynet",), fixed=("spynet", "edvr")),
    "VideoRecurrentGANModel": ModelClass("clip", fixed=("spynet", "edvr"), adversarial=True),
    _OF_PSRT: ModelClass(
        "clip", slowed=("spynet", "deform"), fixed=("spynet", "deform"), precision="float16"
    ),
}


@dataclass(frozen=True)
class DatasetClass:
    """The behaviour of a data set class.

    Attributes:
        takes: what it gives a network.
        family: the published data set whose layout and keys it has, if any.
        has_hr, has_lr: whether it reads `dataroot_gt` and `dataroot_lq`.
    """

    takes: Takes
    family: Literal["reds", "vimeo90k"] | None = None
    has_hr: bool = True
    has_lr: bool = True


DATASETS = {
    "PairedImageDataset": DatasetClass("image"),
    "SingleImageDataset": DatasetClass("image", has_hr=False),
    "RealESRGANDataset": DatasetClass("image", has_lr=False),
    "REDSDataset": DatasetClass("window", "reds"),
    "REDSRecurrentDataset": DatasetClass("clip", "reds"),
    "Vimeo90KDataset": DatasetClass("window", "vimeo90k"),
    "Vimeo90KRecurrentDataset": DatasetClass("clip", "vimeo90k"),
    "VideoTestDataset": DatasetClass("window"),
    "VideoTestDUFDataset": DatasetClass("window"),
    "VideoTestVimeo90KDataset": DatasetClass("window", "vimeo90k"),
    "VideoRecurrentTestDataset": DatasetClass("clip"),
}

DIGESTS = {
    "BaseModel": "73b42c67 c56efc93",
    "SRModel": "37429c93 69c8839e",
    "SwinIRModel": "4ec0cb91",
    "SRGANModel": "b39ec3b8 b6755c8a",
    "ESRGANModel": "c4a60780",
    "RealESRNetModel": "42b39233",
    "RealESRGANModel": "75c70da8",
    "VideoBaseModel": "bcff18c3",
    "VideoGANModel": "50abdc9f",
    "EDVRModel": "6e0a0112",
    "VideoRecurrentModel": "8795fd92",
    "VideoRecurrentGANModel": "5da8fc0a",
    "RecurrentMixPrecisionRTModel": "4cebbbc0",
    "PairedImageDataset": "4bd4e513 b5b9f391",
    "SingleImageDataset": "3cebd46e",
    "RealESRGANDataset": "d76882f1",
    "REDSDataset": "965b2777",
    "REDSRecurrentDataset": "907edec5",
    "Vimeo90KDataset": "846221b1",
    "Vimeo90KRecurrentDataset": "cb8c5ce6",
    "VideoTestDataset": "78f93982",
    "VideoTestDUFDataset": "e4fcd8e5",
    "VideoTestVimeo90KDataset": "635d3513",
    "VideoRecurrentTestDataset": "219ba70a",
    "GANLoss": "1bab4def",
    "augment": "c44d5021",
    "paired_random_crop": "06d7b587",
}
"""`Definition.digest` of each class in BasicSR 1.3.4.9 to 1.4.2 and its commit 8d56e3a, and in PSRT.

`python -m benchmarks.basicsr.census --digests FOLDER` prints those of another version. Add one only
after reading how that version differs.
"""


def model_class(options: Section, fork: Fork) -> ModelClass:
    """Take `model_type`. A custom class is a difference, and counts as the class that it extends."""
    name = options.take("model_type", str, "the recipe as a whole")
    base = _known_base(options, "model_type", "MODEL", MODELS, fork)
    if base == name:
        if name == _OF_PSRT:
            options.account.notes.append(
                f"{name} is read as PSRT's custom model class, which trains in float16."
            )
        return MODELS[name]
    known = MODELS[base] if base else ModelClass()
    # Such classes mostly add a discriminator, or pad frames for a transformer.
    adversarial = known.adversarial or "network_d" in options
    return replace(known, adversarial=adversarial, pads=True)


def dataset_class(dataset: Section, fork: Fork) -> DatasetClass:
    """Take a data set's `type`. A custom class is a difference, and is judged by its base or keys."""
    dataset.take("type", str, "the corpus as a whole")
    if base := _known_base(dataset, "type", "DATASET", DATASETS, fork):
        return DATASETS[base]
    takes: Takes = "clip" if "num_frame" in dataset else "image"
    return DatasetClass(takes, has_hr="dataroot_gt" in dataset)


def check_unchanged(section: Section, key: str, definition: Definition | None, fork: Fork) -> None:
    """Record a difference if code whose behaviour is assumed is not a known version of BasicSR's."""
    if definition is None or definition.name not in DIGESTS:
        return
    if definition.digest() not in DIGESTS[definition.name].split():
        section.differs(
            key,
            f"{definition.name} in {fork.from_workspace(definition.file)} is not a version that "
            f"vsr knows, and its changes are not imported: {MANUAL} shows how to bring them.",
        )


def _known_base(
    section: Section, key: str, registry: Registry, known: Container[str], fork: Fork
) -> str | None:
    """Return the class that a key names if it is `known`, else its nearest known base, or None."""
    name = section.peek(key, str)
    definition = fork.registered(registry, name)
    ancestry = fork.ancestry(definition) if definition else []
    if name in known:
        base = name
    else:
        bases = chain.from_iterable(member.bases for member in ancestry)
        base = next((each for each in bases if each in known), None)
        section.differs(key, _describe_custom(name, registry, definition, base, fork))
    for member in ancestry:
        check_unchanged(section, key, member, fork)
    return base


def _describe_custom(
    name: str, registry: Registry, definition: Definition | None, base: str | None, fork: Fork
) -> str:
    kind = "model" if registry == "MODEL" else "data set"
    place = fork.from_workspace(definition.file) if definition else "not found"
    text = f"{name} is a custom {kind} class ({place})."
    if base:
        text += f" It is imported as its base class {base}."
    else:
        text += " Only the keys that BasicSR's own classes have are imported."
    if definition and definition.methods:
        text += f" Its methods are not run: {', '.join(definition.methods)}."
    return f"{text} {MANUAL} shows how to bring its parts."
