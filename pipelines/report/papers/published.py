"""Published figures, each with its paper, setting and doubts.

`published.csv` has every figure from the tables of seven papers as printed, one per line, including
known misprints, which are marked. It also has the figures of bicubic interpolation that those
papers lack, and those of the study `rivals`. The report shows figures beside measured values;
`comparable` says whether the two have the same setting.
"""

from __future__ import annotations

import csv
import functools
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from pipelines.evaluation import protocols
from pipelines.report.papers.citations import (
    CONVENTIONS,
    FAMILIES,
    QUANTITIES,
    SOURCES,
    TEST_SETS,
    test_set,
)
from pipelines.support.errors import VSRError

FILE = Path(__file__).with_name("published.csv")

HEADLINES = (
    ("reds4", "bi_x"),
    ("rdg", "rendered"),
    ("reds4", "crf25_x4"),
    ("vid4", ""),
    ("udm10", "realworld_x4"),
)
"""(test set, degradation prefix) pairs, in the order in which `headline` searches them."""


@dataclass(frozen=True)
class Published:
    """A published figure.

    Args:
        source: a key of `SOURCES`.
        table: the paper's table that has the figure, or `text`.
        method: the method's name in this project; for its networks, the network's name.
        name: the method's name in the paper.
        variant: the ablation or change; empty for the method itself.
        corpus: a key of `TEST_SETS`, empty for sizes and run times.
        clip: empty for the mean over the test set.
        scale: the spatial upscaling factor, None if not stated.
        time_scale: the factor by which the frame rate increases, None if not stated.
        degradation: the recipe that corresponds to the paper's degradation, see `CONVENTIONS`;
            empty if not stated.
        channel: `rgb` or `y`; empty if not stated or not applicable.
        metric: a key of `QUANTITIES`.
        value: as printed, in `unit`.
        text: the value with the printed digits.
        unit: the unit of `value`.
        note: further remarks of the paper.
        doubt: doubts about the figure, worst first, as `kind: reason` separated by `; `. A
            `misprint` cannot be right, a `conflict` contradicts another printed figure, and a
            setting was `assumed`, `inferred` or left `unstated`.
    """

    source: str
    table: str
    method: str
    name: str
    variant: str
    corpus: str
    clip: str
    scale: float | None
    time_scale: float | None
    degradation: str
    channel: str
    metric: str
    value: float
    text: str
    unit: str
    note: str
    doubt: str

    @property
    def higher_is_better(self) -> bool:
        """Whether higher values are better."""
        return QUANTITIES[self.metric].higher_is_better

    @property
    def misprint(self) -> bool:
        """Whether the value is a misprint, which must not be computed with."""
        return self.doubt.startswith("misprint")

    @property
    def where(self) -> str:
        """The paper and table in short form."""
        return f"{SOURCES[self.source].short}, {self.table}"

    @property
    def setting(self) -> str:
        """Test set, degradation and channel in words."""
        parts = []
        if self.corpus:
            parts.append(f"{TEST_SETS[self.corpus].title} {self.clip}".rstrip())
        if self.degradation:
            parts.append(self.degradation)
        elif self.scale:
            parts.append(f"x{self.scale:g}")
        if self.channel:
            parts.append(self.channel.upper())
        return ", ".join(parts)


@functools.cache
def load() -> tuple[Published, ...]:
    """All figures in the order of the papers' tables.

    Raises:
        VSRError: a line of the file is damaged.
    """
    return read(FILE)


def read(path: Path) -> tuple[Published, ...]:
    """Read and validate the figures of a file in the format of `published.csv`.

    Raises:
        VSRError: a line of the file is damaged or repeats an earlier figure.
    """
    figures: list[Published] = []
    seen: set[tuple[object, ...]] = set()
    with path.open(encoding="utf-8", newline="") as lines:
        for number, row in enumerate(csv.DictReader(lines), start=2):
            try:
                figure = _figure(row)
                _check(figure)
            except (KeyError, TypeError, ValueError) as error:
                raise VSRError(
                    f"{path.name} line {number} is damaged ({error!s}): restore it from git."
                ) from error
            setting = (
                figure.source,
                figure.table,
                figure.method,
                figure.variant,
                figure.corpus,
                figure.clip,
            )
            key = (
                *setting,
                figure.scale,
                figure.time_scale,
                figure.degradation,
                figure.channel,
                figure.metric,
            )
            if key in seen:
                raise VSRError(
                    f"{path.name} line {number} repeats a figure of an earlier line: remove one."
                )
            seen.add(key)
            figures.append(figure)
    return tuple(figures)


def _figure(row: Mapping[str, str]) -> Published:
    """Convert a line of the file; raises `ValueError` or `KeyError` if it is damaged."""
    convention = row["degradation"]
    if convention not in ("", *CONVENTIONS):
        raise ValueError(f"degradation {convention!r} is not known")
    recipe = (
        CONVENTIONS[convention].recipe.format(scale=row["scale"].replace(".", "_"))
        if convention
        else ""
    )
    scale = float(row["scale"]) if row["scale"] else None
    time_scale = float(row["time_scale"]) if row["time_scale"] else None
    return Published(
        source=row["source"],
        table=row["table"],
        method=row["method"],
        name=row["name"],
        variant=row["variant"],
        corpus=row["corpus"],
        clip=row["clip"],
        scale=scale,
        time_scale=time_scale,
        degradation=recipe,
        channel=row["channel"],
        metric=row["metric"],
        value=float(row["value"]),
        text=row["value"],
        unit=row["unit"],
        note=row["note"],
        doubt=row["doubt"],
    )


DOUBTS = ("misprint", "conflict", "assumed", "inferred", "unstated")


def _check(figure: Published) -> None:
    """Raise `ValueError` if a figure has an unknown name, or an invalid value or `doubt`."""
    for kind, name, known in (
        ("source", figure.source, SOURCES),
        ("metric", figure.metric, QUANTITIES),
        ("corpus", figure.corpus, ("", *TEST_SETS)),
        ("channel", figure.channel, ("", "rgb", "y")),
    ):
        if name not in known:
            raise ValueError(f"{kind} {name!r} is not known")
    quantity = QUANTITIES[figure.metric]
    if not quantity.low <= figure.value <= quantity.high or figure.unit not in quantity.units:
        raise ValueError(f"{figure.metric} is {figure.text} {figure.unit}")
    if not (figure.table and figure.method and figure.name):
        raise ValueError("table, method or name is empty")
    doubts = figure.doubt.split("; ") if figure.doubt else []
    kinds = [doubt.partition(": ")[0] for doubt in doubts]
    if any(kind not in DOUBTS for kind in kinds) or kinds != sorted(kinds, key=DOUBTS.index):
        raise ValueError(f"doubt is {figure.doubt!r}")


def beside(
    method: str, corpus: str, degradation: str, protocol: str, metric: str
) -> list[Published]:
    """Return the published means that match a measured one, to show beside it.

    If a paper prints the same value in several tables, only the first is returned.

    Args:
        method: the name of the network (`Cell.network`).
        corpus: the corpus's name in params.yaml.
        degradation: the name of the recipe.
        protocol: selects figures on its channel, and those whose channel is not stated.
        metric: a metric of this project.

    Raises:
        VSRError: the protocol is unknown.
    """
    scored = protocols.get(protocol)
    if (test_set(corpus), degradation) == ("videolq", "given"):
        degradation = "real"
    printed = next((name for name in FAMILIES if metric.startswith(f"{name}_")), metric)
    # In reverse, so that the first of a paper's duplicates overwrites the others.
    matches = {
        (figure.source, figure.text): figure
        for figure in reversed(load())
        if figure.method == method
        and not figure.variant
        and figure.metric == printed
        and figure.corpus == test_set(corpus)
        and figure.clip == (scored.motion or "")
        and figure.degradation == degradation
        and figure.channel in ("", scored.channel)
    }
    return list(reversed(matches.values()))


def headline(network: str, scale: float = 4) -> list[Published]:
    """Return a network's best-known published PSNR and SSIM; empty if it has none at this scale.

    They come from the first entry of `HEADLINES` that has a PSNR. The report shows them, with their
    `setting`, for methods tested only on unpublished corpora.
    """
    network_figures = [
        figure
        for figure in load()
        if figure.method == network
        and not figure.variant
        and not figure.clip
        and figure.scale in (scale, None)
    ]
    for corpus, degradation in HEADLINES:
        candidates = [
            figure
            for figure in network_figures
            if figure.corpus == corpus and figure.degradation.startswith(degradation)
        ]
        first = next((figure for figure in candidates if figure.metric == "psnr"), None)
        if first is not None:
            setting = _setting_of(first)
            return [
                figure
                for figure in candidates
                if figure.metric in ("psnr", "ssim") and _setting_of(figure) == setting
            ]
    return []


def _setting_of(figure: Published) -> tuple[str, ...]:
    return (figure.source, figure.table, figure.degradation, figure.channel)
