"""Decides whether a measured value is comparable with published figures, and says why not.

A figure is comparable only if all of this holds:

- Network. It is the published network, with pretrained weights or trained by the profile
  `published` (`vimeo` on Vimeo-90K). Neither its flow network nor its feature extractor began with
  random weights.
- Training set. It is `reds` for REDS4 and compressed video, and otherwise `vimeo90k`, under the
  tested degradation. Networks for any scale are compared under BI at every scale.
- Masks. A guided network saw masks by `sam_vit_h` with 8 × 8 points.
- Clips. Exactly the clips and frames of the public test set were scored, and the corpus has its
  name: `reds4` or `reds`, `vid4`, `udm10`, `vimeo90k` or `vimeo90k_t`.
- Protocol. It scores all frames (the centre one for Vimeo-90K) on the figure's channel, and crops
  no border. Clips are mirrored only on Vimeo-90K, as in the papers.
- Degradation. It is BI, `bd_x4`, or `crf15_x4`, `crf25_x4` or `crf35_x4`, although the paper states
  neither their resampling nor their preset. Blind and real-world degradations are never comparable,
  because the papers' random draws are not published. Neither is rendered footage.
"""

from __future__ import annotations

import re
from collections.abc import Container, Mapping
from typing import Any

from pipelines import weights
from pipelines.clips.corpora import vimeo90k
from pipelines.evaluation import protocols
from pipelines.evaluation.results import LEAKED, Cell
from pipelines.params.methods import published_profile
from pipelines.report.analysis.titles import NETWORKS
from pipelines.report.papers.citations import CONVENTIONS, TEST_SETS, Convention, test_set

Methods = Mapping[str, Container[str]]
"""The profiles of each method, as in recipes/methods.yaml."""


PRECISION = "float32"
"""The precision that papers train in; on newer GPUs, their code gets `torch_default`."""


UNPRINTED = {
    "seem": "batches and patches as published, learning rates and iterations chosen here",
    "metasr": "iterations, learning rates and scales chosen here",
    "liif": "iterations, learning rates and scales chosen here",
    "lte": "iterations, learning rates and scales chosen here",
    "sdatc": "batch, patches and learning rate as published, the widths of its modules, "
    "iterations and losses chosen here",
    "dcgu": "iterations, learning rates and scales chosen here",
}
"""Notes on the `published` recipes whose papers do not state all training settings.

The keys are parts of network names.
"""


def comparable(cell: Cell, methods: Methods, protocol: str | None = None) -> tuple[bool, str]:
    """Check whether a result has the same setting as the published figures.

    The setting is the test set, the degradation, the protocol and the training of the network.

    Args:
        cell: the result.
        methods: the profile names of each method.
        protocol: the protocol of the scores; the result's first by default.

    Returns:
        Whether the result is comparable, and a phrase with the reasons for or against.

    Raises:
        VSRError: the protocol is unknown.
    """
    if not cell.applicable:
        return False, f"not evaluated: {cell.reason}"
    protocol = protocol or cell.lead_protocol or ""
    reasons = [*_of_the_network(cell, methods), *other_setting(cell, protocol)]
    if LEAKED in cell.caveats:
        reasons.append("it may have been trained on the test clips")
    if reasons:
        return False, "; ".join(reasons)
    trained = _trained_on(cell)
    unstated = [why for part, why in UNPRINTED.items() if part in cell.network.split("_")]
    if cell.weights:
        network = f"pretrained weights {cell.weights}"
    elif unstated:
        network = f"the published network, {unstated[0]}"
    else:
        network = "the published network and recipe"
    grounds = (
        f"{network}, trained on {trained.replace('/', ' under ')}" if trained else "closed form"
    )
    convention = _convention(cell.degradation)
    return True, "; ".join(filter(None, (grounds, convention.caveat if convention else "")))


def other_setting(cell: Cell, protocol: str) -> list[str]:
    """List how a result's test set, degradation and protocol differ from those in the papers."""
    return [
        *_of_the_test_set(cell, protocol),
        *_of_the_degradation(cell),
        *_of_the_protocol(cell, protocol),
    ]


def _of_the_test_set(cell: Cell, protocol: str) -> list[str]:
    """How the clips and frames that a protocol scored differ from the published test set."""
    key = test_set(cell.corpus)
    if key is None:
        return [f"{cell.corpus} is not a published test set"]
    if protocol not in cell.protocols:
        return [f"not scored by protocol {protocol}"]
    published = TEST_SETS[key]
    clips = set(cell.protocols[protocol].clips)
    motion = protocols.get(protocol).motion
    expected = (vimeo90k.RELEASE.motion[motion],) if motion else published.clips
    whole = clips == expected if isinstance(expected, frozenset) else len(clips) in expected
    number = len(expected) if isinstance(expected, frozenset) else max(expected)
    if not whole:
        return [f"its {len(clips)} clips are not the {number} of {published.title}"]
    scored = protocols.get(protocol)
    convention = _convention(cell.degradation)
    # Where the protocol or the degradation drops frames, that is a reason of its own.
    counted = (
        published.length
        and not scored.skip
        and scored.frames == "all"
        and convention
        and not convention.differs
    )
    frames = sum(clip.frames for clip in cell.protocols[protocol].clips.values())
    if counted and frames != published.length:
        return [f"its {frames} frames are not the {published.length} of {published.title}"]
    return []


def _of_the_degradation(cell: Cell) -> list[str]:
    """How a result's degradation differs from that of the papers."""
    if (test_set(cell.corpus), cell.degradation) == ("videolq", "given"):
        return []
    convention = _convention(cell.degradation)
    if convention is None:
        return [f"none of the papers uses the degradation {cell.degradation}"]
    return [convention.differs] if convention.differs else []


def _of_the_protocol(cell: Cell, protocol: str) -> list[str]:
    """How a protocol differs from that of the papers on the result's test set."""
    key = test_set(cell.corpus)
    scored = protocols.get(protocol)
    if scored.border or scored.skip:
        return [
            f"protocol {protocol} leaves out {scored.border} pixels at the border and "
            f"{scored.skip} frames at each end"
        ]
    if key is not None and scored.frames != TEST_SETS[key].frames:
        return [
            f"protocol {protocol} scores "
            f"{'all frames' if scored.frames == 'all' else 'the centre frame'}, the papers do not"
        ]
    # The papers mirror the clips exactly where they score only the centre frame: on Vimeo-90K.
    if key is not None and scored.mirrored != (scored.frames == "centre"):
        passes = "forwards and then backwards" if scored.mirrored else "only forwards"
        return [f"protocol {protocol} restores clips {passes}, the papers do not"]
    return []


def _of_the_network(cell: Cell, methods: Methods) -> list[str]:
    """How a result's profile, training and prior differ from those of its paper."""
    if cell.profile is None:
        return ["the result does not name its profile, evaluate it again"]
    profile_note = other_profile(cell, methods)
    reasons = [f"not the published network and recipe ({profile_note})"] if profile_note else []
    return reasons + _of_the_training(cell) + other_prior(cell)


def _of_the_training(cell: Cell) -> list[str]:
    """How a network's training data, precision and initial weights differ from its paper's."""
    training_data = _trained_on(cell)
    if training_data is None:
        if cell.weights:
            return [f"the training data of the parameters {cell.weights} is unknown"]
        return []
    trained, _, degraded = training_data.partition("/")
    needed = (
        "reds"
        if test_set(cell.corpus) == "reds4" or cell.degradation.startswith("crf")
        else "vimeo90k"
    )
    reasons = [] if trained == needed else [f"trained on {trained}, not on {needed}"]
    checkpoint = weights.published(cell.weights) if cell.weights else None
    reasons += [checkpoint.differs] if checkpoint and checkpoint.differs else []
    # An arbitrary-scale network is trained under bicubic downscaling, as in the papers.
    any_scale = degraded.startswith("any scale") and cell.degradation.startswith("bi_x")
    # SDATC is trained once, under random bit rates, for all three CRFs.
    any_rate = cell.network == "sdatc" and cell.degradation.startswith("crf")
    if degraded != ("bitrate_x4" if any_rate else cell.degradation) and not any_scale:
        reasons.append(f"trained under {degraded}")
    if cell.training_precision not in (None, PRECISION, "torch_default"):
        reasons.append(f"trained in {cell.training_precision}, not in {PRECISION}")
    return reasons + [
        f"its {part} was initialised at random, not with pretrained weights" for part in cell.random
    ]


def _trained_on(cell: Cell) -> str | None:
    """Return a network's training data as `corpus/degradation`; None if untrained or unknown.

    For pretrained weights, this is the data that their publisher states.
    """
    if cell.weights is None:
        return cell.trained_on
    checkpoint = weights.published(cell.weights)
    return checkpoint.trained_on if checkpoint else None


def other_profile(cell: Cell, methods: Methods) -> str | None:
    """Say how a result's profile differs from its paper's: "profile small, not published".

    It is None if they agree, if the result names no profile, or if it has pretrained weights.
    """
    if cell.weights or cell.profile is None:
        return None
    corpus = cell.trained_on.partition("/")[0] if cell.trained_on else None
    expected = published_profile(methods.get(cell.network, ()), corpus)
    return None if cell.profile == expected else f"profile {cell.profile}, not {expected}"


SAM, POINTS = "sam_vit_h", 8
"""SEEM's masks come from SAM with ViT-H, prompted with a grid of this many points per side."""


def other_prior(cell: Cell) -> list[str]:
    """How the priors of a network differ from those of its paper; empty without a prior."""
    differences = []
    for prior in cell.prior.get("parts", [cell.prior]) if cell.prior else ():
        differences += _differences_of_prior(cell.network, prior)
    return differences


def _differences_of_prior(network: str, prior: dict[str, Any]) -> list[str]:
    if prior["kind"] == "own" and network in NETWORKS:  # others have no paper
        return [f"its prior is {prior['model']['code']}"]
    if prior["kind"] == "given" and network in NETWORKS:
        return [f"its {prior['model']['side']} came with the corpus"]
    if prior["kind"] == "flow":
        backend = prior["model"]["backend"]
        if network == "sdatc":
            return [] if backend == "raft" else [f"flow by {backend}, not by RAFT"]
        return [f"flow by {backend}, not by the network's own"]
    if prior["kind"] != "masks":
        return []
    masks = prior["model"]
    if masks["backend"] != "sam":
        return [f"masks by {masks['backend']}, not by SAM"]
    sam_weights = masks["weights"]
    points = masks["points_per_side"]
    differences = []
    if sam_weights != SAM:
        differences.append(f"masks by SAM with the weights {sam_weights}, not {SAM}")
    if points != POINTS:
        differences.append(f"masks of {points} × {points} points, not of {POINTS} × {POINTS}")
    return differences


def _convention(degradation: str) -> Convention | None:
    """Return the papers' degradation whose recipe has this name at any scale, or None."""
    for convention in CONVENTIONS.values():
        start, placeholder, end = convention.recipe.partition("{scale}")
        if placeholder:
            # A scale such as 2.5 is written 2_5.
            pattern = rf"{re.escape(start)}\d+(_\d+)?{re.escape(end)}"
        else:
            pattern = re.escape(convention.recipe)
        if re.fullmatch(pattern, degradation):
            return convention
    return None
