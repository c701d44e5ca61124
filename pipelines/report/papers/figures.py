"""The published figures that a result is held to: those of its file of weights first, then those of its network in papers."""

from __future__ import annotations

from dataclasses import dataclass

from pipelines import weights
from pipelines.evaluation import protocols
from pipelines.report.papers import published
from pipelines.report.papers.citations import TEST_SETS, test_set
from pipelines.results import Restored

UNITS = {"1e-3": "10⁻³"}  # as published, and as the registry has it

_DECIMALS = {"psnr": 2, "ssim": 4}
_ON_RGB = ("reds4", "rdg")
"""The test sets on which the publishers of weights score RGB; on all others they score luma."""


@dataclass(frozen=True)
class Figure:
    """A published mean, as `published.Published` has it. `of_file` says that it was measured with the very file of weights."""

    value: float
    text: str
    unit: str
    where: str
    setting: str
    remarks: tuple[str, ...] = ()
    misprint: bool = False
    of_file: bool = False


def of_result(result: Restored, protocol: str, metric: str) -> list[Figure]:
    """The figures for a value, the one to compare with first.

    Raises:
        VSRError: the protocol is unknown.
    """
    printed = published.beside(result.network, result.corpus, result.degradation, protocol, metric)
    of_papers = [
        Figure(
            one.value,
            one.text,
            UNITS.get(one.unit, one.unit),
            one.where,
            one.setting,
            (one.note, one.doubt),
            one.misprint,
        )
        for one in printed
    ]
    known = weights.published(result.weights) if result.weights else None
    key, scored = test_set(result.corpus), protocols.get(protocol)
    value = known.reported.get(f"{key}/{result.degradation}", {}).get(metric) if known else None
    channel = "rgb" if key in _ON_RGB else "y"
    if known is None or key is None or value is None or scored.motion or scored.channel != channel:
        return of_papers
    setting = f"{TEST_SETS[key].title}, {result.degradation}, {channel.upper()}"
    return [
        Figure(
            value,
            _text(value, metric),
            "dB" * (metric == "psnr"),
            known.source,
            setting,
            of_file=True,
        ),
        *of_papers,
    ]


def of_weights(name: str) -> dict[str, dict[str, str]]:
    """PSNR and SSIM as published for pretrained weights, by `<test set>/<degradation>`: by their publisher, or else in papers, for the
    network with their training."""
    known = weights.find(name)
    found = {
        pair: {metric: _text(value, metric) for metric, value in values.items()}
        for pair, values in known.reported.items()
    }
    if found or known.differs or not known.network or not known.trained_on:
        return found
    corpus, _, degradation = known.trained_on.partition("/")
    for key in {"reds": ("reds4",), "vimeo90k": ("vimeo90k", "vid4", "udm10")}.get(corpus, ()):
        for metric in _DECIMALS:
            for figure in published.beside(
                known.network, key, degradation, "rgb" if key in _ON_RGB else "y", metric
            )[:1]:
                found.setdefault(f"{key}/{degradation}", {})[metric] = figure.text
    return found


def _text(value: float, metric: str) -> str:
    """A reported value with all of its digits, and at least the usual ones."""
    return max(f"{value:.{_DECIMALS[metric]}f}", str(value), key=len)
