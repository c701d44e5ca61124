"""Decides whether a measured value is comparable with published figures, and says why not."""

from __future__ import annotations

from collections.abc import Callable, Container, Mapping

from pipelines import weights
from pipelines.clips.corpora import vimeo90k
from pipelines.evaluation import protocols
from pipelines.params.methods import published_profile
from pipelines.report.papers.citations import CONVENTIONS, TEST_SETS, Convention, test_set
from pipelines.results import Cell

Methods = Mapping[str, Container[str]]
"""The profiles of each method, as in recipes/methods.yaml."""


PRECISION = "float32"
"""The precision that papers train in."""


UNPRINTED = {
    "seem": "batches and patches as printed, rates and iterations chosen here",
    "metasr": "iterations, rates and scales chosen here",
    "liif": "iterations, rates and scales chosen here",
    "lte": "iterations, rates and scales chosen here",
    "sdatc": "batch, patches and rate as printed, the widths of its modules, iterations and losses chosen here",
    "dcgu": "iterations, rates and scales chosen here",
}
"""Notes on the `published` recipe of networks whose paper does not print the whole training, by a part of the network's name."""


def comparable(cell: Cell, methods: Methods, protocol: str | None = None) -> tuple[bool, str]:
    """Check a result against the setting of published figures: test set, degradation, protocol, and training of the network.

    Args:
        cell: the result.
        methods: see `Methods`.
        protocol: the protocol of the scores; the result's first by default.

    Returns:
        Whether it is comparable, and as part of a sentence, why not or on what grounds.

    Raises:
        VSRError: the protocol is unknown.
    """
    if not cell.applicable:
        return False, f"not evaluated: {cell.reason}"
    protocol = protocol or cell.lead_protocol or ""
    reasons = [*_of_the_network(cell, methods), *other_setting(cell, protocol)]
    if reasons:
        return False, "; ".join(reasons)
    trained = _trained_on(cell)
    chosen = [why for part, why in UNPRINTED.items() if part in cell.network.split("_")]
    made = (
        "the published network and recipe" if not chosen else f"the published network, {chosen[0]}"
    )
    made = f"pretrained weights {cell.weights}" if cell.weights else made
    made = f"{made}, trained on {trained.replace('/', ' under ')}" if trained else "closed form"
    convention = _convention(cell.degradation)
    return True, "; ".join(filter(None, (made, convention.caveat if convention else "")))


def other_setting(cell: Cell, protocol: str) -> list[str]:
    """How the test set, degradation and protocol of a result differ from those of published figures."""
    return [reason for why in _DIFFERENCES for reason in why(cell, protocol)]


def _of_the_test_set(cell: Cell, protocol: str) -> list[str]:
    key = test_set(cell.corpus)
    if key is None:
        return [f"{cell.corpus} is not a published test set"]
    if protocol not in cell.protocols:
        return [f"not scored by protocol {protocol}"]
    known, clips = TEST_SETS[key], set(cell.protocols[protocol].clips)
    motion = protocols.get(protocol).motion
    expected = (vimeo90k.RELEASE.motion[motion],) if motion else known.clips
    whole = clips == expected if isinstance(expected, frozenset) else len(clips) in expected
    number = len(expected) if isinstance(expected, frozenset) else max(expected)
    if not whole:
        return [f"its {len(clips)} clips are not the {number} of {known.title}"]
    scored, convention = protocols.get(protocol), _convention(cell.degradation)
    # Where the protocol or the degradation drops frames, that is a reason of its own.
    counted = (
        known.length
        and not scored.skip
        and scored.frames == "all"
        and convention
        and not convention.differs
    )
    frames = sum(clip.frames for clip in cell.protocols[protocol].clips.values())
    return (
        [f"its {frames} frames are not the {known.length} of {known.title}"]
        if counted and frames != known.length
        else []
    )


def _of_the_degradation(cell: Cell, protocol: str) -> list[str]:
    convention = _convention(cell.degradation)
    if convention is None:
        return [f"none of the papers uses the degradation {cell.degradation}"]
    return [convention.differs] if convention.differs else []


def _of_the_protocol(cell: Cell, protocol: str) -> list[str]:
    key, scored = test_set(cell.corpus), protocols.get(protocol)
    if scored.border or scored.skip:
        return [
            f"protocol {protocol} leaves out {scored.border} pixels at the border and {scored.skip} frames at each end"
        ]
    if key is not None and scored.frames != TEST_SETS[key].frames:
        return [
            f"protocol {protocol} scores {'all frames' if scored.frames == 'all' else 'the centre frame'}, the papers do not"
        ]
    return []


def _of_the_network(cell: Cell, methods: Methods) -> list[str]:
    if cell.profile is None:
        return ["the result does not name its profile, evaluate it again"]
    other = other_profile(cell, methods)
    reasons = [f"not the published network and recipe ({other})"] if other else []
    return reasons + _of_the_training(cell) + other_prior(cell)


def _of_the_training(cell: Cell) -> list[str]:
    known = _trained_on(cell)
    if known is None:
        return (
            [f"the training data of the parameters {cell.weights} is unknown"]
            if cell.weights
            else []
        )
    trained, _, degraded = known.partition("/")
    needed = (
        "reds"
        if test_set(cell.corpus) == "reds4" or cell.degradation.startswith("crf")
        else "vimeo90k"
    )
    reasons = [] if trained == needed else [f"trained on {trained}, not on {needed}"]
    given = weights.published(cell.weights) if cell.weights else None
    reasons += [given.differs] if given and given.differs else []
    # One network for all scales is trained under bicubic reduction, as those of the papers.
    any_scale = degraded.startswith("any scale") and cell.degradation.startswith("bi_x")
    # SDATC is trained once, under random bit rates, for all three rate factors.
    any_rate = cell.network == "sdatc" and cell.degradation.startswith("crf")
    if degraded != ("bitrate_x4" if any_rate else cell.degradation) and not any_scale:
        reasons.append(f"trained under {degraded}")
    if cell.training_precision not in (None, PRECISION):
        reasons.append(f"trained in {cell.training_precision}, not in {PRECISION}")
    return reasons + [
        f"its {part} was initialised at random, not with pretrained weights" for part in cell.random
    ]


def _trained_on(cell: Cell) -> str | None:
    """The training data of a network, whether trained here or published; None for closed forms or if unknown."""
    if cell.weights is None:
        return cell.trained_on
    known = weights.published(cell.weights)
    return known.trained_on if known else None


def other_profile(cell: Cell, methods: Methods) -> str | None:
    """The profile of a result if it is not the published one. Pretrained weights have no profile."""
    if cell.weights or cell.profile is None:
        return None
    corpus = cell.trained_on.partition("/")[0] if cell.trained_on else None
    expected = published_profile(methods.get(cell.network, ()), corpus)
    return None if cell.profile == expected else f"profile {cell.profile}, not {expected}"


SAM, POINTS = "sam_vit_h", 8
"""SEEM's masks come from SAM with ViT-H, prompted with a grid of this many points per side."""


def other_prior(cell: Cell) -> list[str]:
    """How the prior of a network differs from that of its paper; empty without a prior."""
    if not cell.prior:
        return []
    if cell.prior["kind"] == "flow":
        backend = cell.prior["model"]["backend"]
        if cell.network == "sdatc":
            return [] if backend == "raft" else [f"flow by {backend}, not by RAFT"]
        return [f"flow by {backend}, not by the network's own"]
    if cell.prior["kind"] != "masks":
        return []
    masks = cell.prior["model"]
    if masks["backend"] != "sam":
        return [f"masks by {masks['backend']}, not by SAM"]
    found, points = masks["weights"], masks["points_per_side"]
    differences = [] if found == SAM else [f"masks by SAM with the weights {found}, not {SAM}"]
    return differences + (
        []
        if points == POINTS
        else [f"masks of {points} × {points} points, not of {POINTS} × {POINTS}"]
    )


_DIFFERENCES: tuple[Callable[[Cell, str], list[str]], ...] = (
    _of_the_test_set,
    _of_the_degradation,
    _of_the_protocol,
)


def _convention(degradation: str) -> Convention | None:
    """The convention with a recipe of this name, at any scale."""
    for convention in CONVENTIONS.values():
        start, holds, end = convention.recipe.partition("{scale}")
        middle = degradation[len(start) : len(degradation) - len(end)]
        matches = (
            degradation.startswith(start)
            and degradation.endswith(end)
            and middle.replace("_", "", 1).isdigit()
        )
        if matches if holds else degradation == convention.recipe:
            return convention
    return None
