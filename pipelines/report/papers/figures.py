"""Finds the published figures to compare a result with.

Those reported for its weights file come first, then those of its network in papers.
"""

from __future__ import annotations

from dataclasses import dataclass

from pipelines import weights
from pipelines.evaluation import protocols
from pipelines.evaluation.results import Restored
from pipelines.report.papers import published
from pipelines.report.papers.citations import TEST_SETS, test_set

UNITS = {"1e-3": "10⁻³"}  # published spelling -> spelling in the metric registry

_DECIMALS = {"psnr": 2, "ssim": 4}
_ON_RGB = ("reds4", "rdg")
"""The test sets on which the publishers of weights score RGB; on all others they score luma."""


@dataclass(frozen=True)
class Figure:
    """A published mean, with the fields of `published.Published` that the report shows.

    `of_file` means that it was measured with the same weights file as our result.
    """

    value: float
    text: str
    unit: str
    where: str
    setting: str
    remarks: tuple[str, ...] = ()
    misprint: bool = False
    of_file: bool = False


def of_result(result: Restored, protocol: str, metric: str) -> list[Figure]:
    """Return the published figures for a result's metric and protocol, the most relevant first.

    Raises:
        VSRError: the protocol is unknown.
    """
    printed = published.beside(result.network, result.corpus, result.degradation, protocol, metric)
    of_papers = [
        Figure(
            figure.value,
            figure.text,
            UNITS.get(figure.unit, figure.unit),
            figure.where,
            figure.setting,
            (figure.note, figure.doubt),
            figure.misprint,
        )
        for figure in printed
    ]
    key = test_set(result.corpus)
    # Looking up weights imports PyTorch, and only published test sets have figures.
    checkpoint = weights.published(result.weights) if result.weights and key else None
    scored = protocols.get(protocol)
    value = (
        checkpoint.reported.get(f"{key}/{result.degradation}", {}).get(metric)
        if checkpoint
        else None
    )
    channel = "rgb" if key in _ON_RGB else "y"
    if (
        checkpoint is None
        or key is None
        or value is None
        or scored.motion
        or scored.channel != channel
    ):
        return of_papers
    setting = f"{TEST_SETS[key].title}, {result.degradation}, {channel.upper()}"
    return [
        Figure(
            value,
            _text(value, metric),
            "dB" if metric == "psnr" else "",
            checkpoint.source,
            setting,
            of_file=True,
        ),
        *of_papers,
    ]


def of_weights(name: str) -> dict[str, dict[str, str]]:
    """Return the published PSNR and SSIM of pretrained weights, by `<test set>/<degradation>`.

    The figures are those of the weights' publisher, or else those that papers report for the same
    network and training data.
    """
    checkpoint = weights.find(name)
    reported = {}
    for pair, values in checkpoint.reported.items():
        reported[pair] = {metric: _text(value, metric) for metric, value in values.items()}
    if reported or checkpoint.differs or not checkpoint.network or not checkpoint.trained_on:
        return reported
    corpus, _, degradation = checkpoint.trained_on.partition("/")
    for key in {"reds": ("reds4",), "vimeo90k": ("vimeo90k", "vid4", "udm10")}.get(corpus, ()):
        channel = "rgb" if key in _ON_RGB else "y"
        for metric in _DECIMALS:
            printed = published.beside(checkpoint.network, key, degradation, channel, metric)
            if printed:
                reported.setdefault(f"{key}/{degradation}", {})[metric] = printed[0].text
    return reported


def _text(value: float, metric: str) -> str:
    """Format a reported value with all its digits, padded to the metric's usual decimals."""
    return max(f"{value:.{_DECIMALS[metric]}f}", str(value), key=len)
