"""Descriptions of pretrained weights: where they are and what is known about them."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

SHIPPED = "models/shipped/"
"""The folder, below that of the packages, with this project's own weights."""


@dataclass(frozen=True)
class Published:
    """A published checkpoint.

    Each network lists its own as `WEIGHTS` at the end of its file, under names that start with the
    name of the network.

    Attributes:
        url: address of `file`, or, if it ends in a slash, of the folder that contains it; `SHIPPED`
            for a file in the package.
        file: name of the file.
        sha256: all 64 hex digits, or the 8 digits that the publisher includes in the file name if
            no more are known.
        licence, source: the licence, and the document that states these facts.
        options: options of the network that differ from its defaults.
        trained_on: `<corpus>/<degradation>`, by the names used in this project.
        differs: how the checkpoint differs from the paper's network.
        reported: results that the publishers report for this file, by `<test set>/<degradation>`
            and metric: PSNR in dB and SSIM, on RGB for REDS4 and RDG's scenes and on luma
            otherwise.
        prior: the model of the prior that it was trained with, as under `priors` in params.yaml.
        adaptation: how it adapts to each clip, as `adaptation` in a profile.
        window: the frames per pass over footage, without overlap, if it drifts in longer passes.
    """

    url: str
    file: str
    sha256: str
    licence: str
    source: str
    options: Mapping[str, object] = field(default_factory=dict)
    trained_on: str | None = None
    differs: str | None = None
    reported: Mapping[str, Mapping[str, float]] = field(default_factory=dict)
    prior: Mapping[str, object] | str | None = None
    adaptation: Mapping[str, object] | None = None
    window: int | None = None

    @property
    def scales(self) -> tuple[float, float] | None:
        """The lowest and highest scale in training, if it is for any scale; see `trained_scales`."""
        return trained_scales(self.trained_on)


def trained_scales(trained_on: str | None) -> tuple[float, float] | None:
    """The range in a `trained_on` such as `reds/any scale (1 to 4)`; None for a fixed scale."""
    match = re.search(r"/any scale (?:\(([\d.]+) )?to ([\d.]+)", trained_on or "")
    return (float(match[1] or 1), float(match[2])) if match else None


def shipped(
    name: str, sha256: str, trained_on: str, card: str, **known: Any
) -> dict[str, Published]:
    """The entry of `WEIGHTS` for the file `<name>.safetensors` that comes with the package.

    Args:
        card: the page of the manual with its model card.
        sha256, trained_on, known: fields of `Published`.
    """
    file = f"{name}.safetensors"
    return {
        name: Published(SHIPPED, file, sha256, "Apache-2.0", card, trained_on=trained_on, **known)
    }


def compared(name: str, sha256: str, **known: Any) -> dict[str, Published]:
    """The entry of `WEIGHTS` for the shipped weights that small comparisons start from."""
    learnt = "mostly_bi_x4" if name.endswith("_v2") else "aniso_x4+bd_x4+bi_x4+crf25_x4"
    return shipped(name, sha256, f"collage_compared/{learnt}", "docs/comparisons.md", **known)


def openmmlab(folder: str, file: str, source: str, **known: Any) -> Published:
    """A checkpoint of OpenMMLab's model zoo (mmagic).

    File names end in the first 8 digits of the sha256, which is not published in full.

    Args:
        folder: folder among OpenMMLab's restorers.
        file: name of the file.
        source: the file of mmagic that lists the checkpoint.
        known: other fields of `Published`.
    """
    url = f"https://download.openmmlab.com/mmediting/restorers/{folder}/"
    return Published(url, file, prefix(file), "Apache-2.0", source, **known)


def basicsr(drive: str, file: str, sha256: str | None = None, **known: Any) -> Published:
    """A checkpoint of BasicSR's model zoo on Google Drive.

    File names end in the first 8 digits of the sha256.

    Args:
        drive: identifier of the file on Google Drive, from BasicSR's
            `scripts/download_pretrained_models.py`.
        file: name of the file.
        sha256: all of its digits, if they are known.
        known: other fields of `Published`.
    """
    url = f"https://drive.google.com/uc?export=download&id={drive}"
    return Published(
        url, file, sha256 or prefix(file), "Apache-2.0", "BasicSR, docs/ModelZoo.md", **known
    )


def measured(**pairs: tuple[float, float]) -> dict[str, dict[str, float]]:
    """Build the field `reported` from (PSNR, SSIM) by `<test set>__<degradation>`."""
    return {
        pair.replace("__", "/"): {"psnr": psnr, "ssim": ssim}
        for pair, (psnr, ssim) in pairs.items()
    }


def prefix(file: str) -> str:
    """The leading digits of the sha256 in a file name."""
    return file.removesuffix(".pth")[-8:]
