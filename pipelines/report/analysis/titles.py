"""Names methods and degradations in words, to be shown before their keys in params.yaml.

A method's title also says how it differs from the network of its paper, so that nobody takes its
score for the paper's. `TAGS` explains these words.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from typing import Any

from pipelines.evaluation.results import Restored
from pipelines.params import FILES, External, Params, yaml_files
from pipelines.report.analysis import recipes
from pipelines.support import checkout
from pipelines.weights.catalogue import SHIPPED

_HEADS = {"dcgu": "DCGU", "liif": "LIIF", "lte": "LTE", "metasr": "Meta-SR"}

NETWORKS = {
    "ada_ssr": "Ada-VSR's spatial network",
    "ada_tsr": "Ada-VSR's temporal network",
    "ada_vsr": "Ada-VSR",
    "basicvsr": "BasicVSR",
    "basicvsr_plusplus": "BasicVSR++",
    **{f"basicvsr_{head}": f"BasicVSR with {name}" for head, name in _HEADS.items()},
    **{f"basicvsr_plusplus_{head}": f"BasicVSR++ with {name}" for head, name in _HEADS.items()},
    "cascade": "Interpolation, then upscaling",
    "dap_128": "DAP-128",
    "dap_64": "DAP-64",
    "edvr_l": "EDVR-L",
    "edvr_m": "EDVR-M",
    "iconvsr": "IconVSR",
    "image": "Single-image network",
    "rdg": "RDG",
    "rdg_s": "RDG-s",
    "realbasicvsr": "RealBasicVSR",
    "realesr_animevideo": "Real-ESRGAN for anime video",
    "realesr_general": "Real-ESRGAN general",
    "realesrgan": "Real-ESRGAN",
    "resized": "Fixed scale, then resizing",
    "lite": "Lite",
    "lite_video": "Lite for video",
    "lite_video_v2": "Lite for video, version 2",
    "lite_fast": "Fast Lite",
    "lite_fast_v2": "Fast Lite, version 2",
    "ada_lite": "Ada-VSR",
    "dcgu_lite": "DCGU",
    "rdg_lite": "RDG",
    "sdatc_lite": "SDATC",
    "seem_lite": "SEEM",
    "star_lite": "STAR",
    "dap_lite": "DAP",
    "safmn": "SAFMN",
    "sdatc": "SDATC",
    "sdatc_mini": "SDATC",
    "seem_basicvsr": "BasicVSR with SEEM",
    "seem_edvr": "EDVR with SEEM",
    "smfanet": "SMFANet",
    "star": "STAR",
    "star_mini": "STAR",
    "temporal_profile": "Temporal profiles",
    "zooming_slowmo": "Zooming Slow-Mo",
}
"""Titles by network name. Bicubic, the user's own networks and external tools have none."""

MINIATURE = "miniature"
RECONSTRUCTION = "reconstruction"
ON_LITE = "built on Lite"
PRETRAINED = "pretrained"

TAGS = {
    MINIATURE: "smaller than the paper's network, so its score says little about the paper",
    RECONSTRUCTION: "written from the paper, without its authors' code",
    ON_LITE: "a paper's idea added to Lite, which does most of the work",
    PRETRAINED: "with weights that were trained elsewhere",
}
"""The words that qualify a method's name, each with its meaning."""

_BASICVSR = {"channels": 64, "blocks": 30}
_BASICVSR_PLUSPLUS = {"channels": 64, "blocks": 7}
_EDVR = {"channels": 64, "reconstruction_blocks": 10}

PAPER_SIZES: Mapping[str, Mapping[str, int]] = {
    "ada_ssr": {"channels": 64, "blocks": 16},
    "ada_tsr": {"channels": 64, "blocks": 5},
    "ada_vsr": {"channels": 64, "blocks": 16},
    "basicvsr": _BASICVSR,
    "basicvsr_plusplus": _BASICVSR_PLUSPLUS,
    **{f"basicvsr_{head}": _BASICVSR for head in _HEADS},
    **{f"basicvsr_plusplus_{head}": _BASICVSR_PLUSPLUS for head in _HEADS},
    "dap_128": {"channels": 128, "blocks": 5},
    "dap_64": {"channels": 64, "blocks": 5},
    "edvr_l": {"channels": 128, "reconstruction_blocks": 40},
    "edvr_m": _EDVR,
    "iconvsr": _BASICVSR,
    "rdg": {"channels": 36},
    "rdg_s": {"channels": 16},
    "realbasicvsr": {"channels": 64, "blocks": 20},
    "realesr_animevideo": {"channels": 64},
    "realesr_general": {"channels": 64},
    "realesrgan": {"channels": 64, "blocks": 23},
    "safmn": {"channels": 36, "blocks": 8},
    "sdatc": {"control_channels": 320, "dcm_channels": 180},
    "seem_basicvsr": _BASICVSR,
    "seem_edvr": _EDVR,
    "smfanet": {"channels": 36, "blocks": 8},
    "temporal_profile": {"channels": 64, "blocks": 30},
    "zooming_slowmo": {"channels": 64, "reconstruction_blocks": 40},
}
"""The options that set each network's width and depth, with their values at the paper's size."""

_WITHOUT_AUTHORS_CODE = {"ada", "dap", "dcgu", "sdatc", "seem", "temporal"}
"""Words in the names of the networks that are reconstructions."""

_INTERPOLATIONS = {"linear": "Linear", "cubic": "Cubic", "flow": "Flow"}


@dataclass(frozen=True)
class Label:
    """A method in words: its `name`, such as DAP-64, and those of the `TAGS` that apply.

    The name is empty for bicubic, an external tool, and a user's own network outside a comparison.
    """

    name: str = ""
    tags: tuple[str, ...] = ()

    def __str__(self) -> str:
        return f"{self.name} ({', '.join(self.tags)})" if self.tags else self.name


def title(result: Restored, params: Params | None = None) -> str:
    """Return a result's `label` as text, such as `BasicVSR++ (miniature)`; empty if it has none."""
    return str(label(result, params))


def label(result: Restored, params: Params | None = None) -> Label:
    """Label the method of a result, from its network, its profile's options and its weights.

    Without `params`, the options are those of the profile of that name that comes with vsr.
    """
    own = _label(result.network, options_of(result, params), result.weights)
    return _with_tuning(own, params, result.method) if params else own


def of_method(params: Params, method: str) -> str:
    """Return the `title` of a method of params.yaml that may have no result yet."""
    entry = params.tested[method]
    if isinstance(entry, External):
        return ""
    options = params.profile_of(method).options
    own = _label(entry.method, options, getattr(entry, "weights", None))
    return str(_with_tuning(own, params, method))


def _with_tuning(own: Label, params: Params, method: str) -> Label:
    """Tell a fine-tuned baseline from that baseline, as in `Lite, tuned for x264 at CRF 25`.

    A method of a comparison has its `title`, or else the name that its paper gives it.
    """
    compared = params.compared.get(method)
    if compared and (compared.title != compared.method or not own.name):
        return Label(compared.title, own.tags)
    entry = params.experiments.get(method)
    if not own.name or entry is None or not params.recipes.keys() >= {*entry.degradations}:
        return own
    start = params.baselines.get(entry.start)
    trains = params.profile_of(method).training is not None
    if start is None or start.method != entry.method or not trains:
        return own
    if len(entry.degradations) > 1:
        return Label(f"{own.name}, tuned for {len(entry.degradations)} degradations", own.tags)
    words = re.sub(r", ×[^,]*$", "", of_degradation(params, entry.degradations[0]))
    if words.startswith(("Anisotropic", "Bicubic", "Half", "Random")):
        words = words[0].lower() + words[1:]
    return Label(f"{own.name}, tuned for {words}", own.tags)


def of_degradation(params: Params, degradation: str) -> str:
    """Return a degradation in a few words, such as `x264 at CRF 25, ×4`.

    It is the degradation's key if params.yaml no longer has its recipe.
    """
    if degradation in params.recipes:
        return recipes.title(params.recipes[degradation])
    with_the_corpus = {"rendered": "Rendered at low resolution", "given": "Your own LR frames"}
    return with_the_corpus.get(degradation, degradation)


def with_key(words: str, key: str) -> str:
    """Put the key after a title, as in `Lite · lite_clean`; the key alone without a title."""
    return f"{words} · {key}" if words and words != key else key


def told_apart(labels: Mapping[str, Label]) -> dict[str, str]:
    """Name the methods of one table or figure, whose `labels` are given by key, without their tags.

    A key is shown only for a method that has no name, or the same name as another.
    """
    uses = Counter(each.name or key for key, each in labels.items())
    names = {}
    for key, each in labels.items():
        names[key] = each.name if uses[each.name] == 1 else with_key(each.name, key)
    return names


def options_of(result: Restored, params: Params | None = None) -> Mapping[str, Any]:
    """The options of the network that made a result; empty if its profile is unknown."""
    profile = result.profile or ""
    if params and profile in params.methods.get(result.network, {}):
        return params.methods[result.network][profile].options
    shipped = _shipped_methods().get(result.network, {}).get(profile, {})
    options: Mapping[str, Any] = shipped.get("options", {})
    return options


@cache
def _shipped_methods() -> Mapping[str, Any]:
    return yaml_files.read(checkout.SHIPPED / FILES["methods"])


def _label(network: str, options: Mapping[str, Any], weights: str | None) -> Label:
    if network not in NETWORKS:
        return Label()
    if network in ("cascade", "resized"):
        return _label_of_two_steps(network, options, weights)
    if network.endswith("_lite"):
        return Label(NETWORKS[network], (ON_LITE,))
    tags = []
    if _is_miniature(network, options):
        tags.append(MINIATURE)
    if _WITHOUT_AUTHORS_CODE.intersection(network.split("_")):
        tags.append(RECONSTRUCTION)
    # Beside a paper's name, "pretrained" reads as "by its authors".
    if weights and weights not in SHIPPED and not tags:
        tags.append(PRETRAINED)
    return Label(NETWORKS[network], tuple(tags))


def _label_of_two_steps(network: str, options: Mapping[str, Any], weights: str | None) -> Label:
    """Label `cascade` or `resized` by the network inside it, whose tags it takes."""
    inner_network = options.get("network", "bicubic")
    inner = _label(inner_network, options.get("options") or {}, weights)
    inner_name = inner.name or inner_network
    if network == "resized":
        return Label(f"{inner_name}, then resizing", inner.tags)
    interpolation = _INTERPOLATIONS.get(options.get("interpolate", "linear"), "Frame")
    if options.get("order") == "upscale_first":
        name = f"{inner_name}, then {interpolation.lower()} interpolation"
        return Label(name[0].upper() + name[1:], inner.tags)
    return Label(f"{interpolation} interpolation, then {inner_name}", inner.tags)


def _is_miniature(network: str, options: Mapping[str, Any]) -> bool:
    """Whether a network is narrower or shallower than its paper's."""
    if network.endswith("_mini"):
        return True
    for option, in_paper in PAPER_SIZES.get(network, {}).items():
        value = options.get(option)
        if isinstance(value, int) and value < in_paper:
            return True
    return False
