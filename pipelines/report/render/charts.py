"""The report's charts, as inline SVG that takes its colours from the page.

The same data gives the same bytes. Each method has one colour, marker and line style in all charts
and is labelled by name, so no chart relies on colour alone. A method with marks, such as
`other budget`, has an asterisk, and the chart itself explains it, since it is also a file.
"""

from __future__ import annotations

import io
import itertools
import re
import textwrap
import warnings
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

import pandas as pd
from markupsafe import Markup
from matplotlib import style
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.ticker import (
    FuncFormatter,
    LogLocator,
    MaxNLocator,
    NullFormatter,
    NullLocator,
)

from pipelines.evaluation.results import Cell
from pipelines.params import Params
from pipelines.report.analysis import colours, titles
from pipelines.report.analysis.lineup import Lineup
from pipelines.report.analysis.marks import ByPair, of_rows
from pipelines.report.analysis.tables import Heading, Pair, heading
from pipelines.report.render import fonts

COLOURS = 7
"""Number of colours that the page defines, `--c0` (grey) to `--c6`, as for verdicts.

They are safe for colour-blind readers, in a light and a dark theme.
"""
MARKERS = {"o": "●", "s": "■", "^": "▲", "D": "◆", "v": "▼", "*": "★", "P": "✚"}
LINES = ("-", "--", "-.", ":")
SMALL = 9  # font size of the labels, in points
MOST = 24  # maximum number of labelled lines; with more, only the legend names them
LONGEST = 20  # maximum number of characters of a title that labels a line or a point
KEY = 22  # length of the piece of a line that stands before its label, in points


@dataclass(frozen=True)
class Series:
    """A method in all charts: its label, colour as `#rrggbb`, marker, legend character and line."""

    method: str
    label: str
    colour: str
    marker: str
    glyph: str
    line: str
    marks: ByPair = field(default_factory=dict, hash=False)

    def on(self, pairs: Collection[tuple[str, str]]) -> Series:
        """This method in a chart of only these (corpus, degradation), without its other marks."""
        return replace(self, marks={key: own for key, own in self.marks.items() if key in pairs})

    @property
    def starred(self) -> str:
        """Its label, with an asterisk if it has marks."""
        return f"{self.label}*" if self.marks else self.label


Line = tuple[Sequence[float], Sequence[float], Series]
"""The horizontal and the vertical values of a method's line, and its style."""

INK = "#0a0bff"
"""A placeholder for the page's text colour. matplotlib knows no CSS, so `svg` replaces it."""


def mark_colour(index: int) -> str:
    """A placeholder colour, replaced by `--c<index>` in the SVG."""
    return f"#0a0b{index:02x}"


THEME = {
    "svg.fonttype": "none",
    "svg.hashsalt": "vsr",
    "text.parse_math": False,
    "figure.figsize": (4.0, 2.7),
    "figure.subplot.left": 0.15,
    "figure.subplot.right": 0.97,
    "figure.subplot.bottom": 0.18,
    "figure.subplot.top": 0.97,
    "font.size": 10,
    "text.color": INK,
    "axes.edgecolor": INK,
    "axes.labelcolor": INK,
    "axes.linewidth": 0.6,
    "axes.spines.top": False,
    "axes.spines.right": False,
    "axes.grid": True,
    "axes.axisbelow": True,
    "grid.color": INK,
    "grid.alpha": 0.15,
    "grid.linewidth": 0.6,
    "xtick.color": INK,
    "ytick.color": INK,
    "lines.linewidth": 1.6,
    "lines.markersize": 6,
}


def series(
    methods: Sequence[str],
    references: set[str],
    colour_of: Mapping[str, str] | None = None,
    names: Mapping[str, str] | None = None,
    marks: Mapping[str, ByPair] | None = None,
) -> list[Series]:
    """Assign a chart style to each method.

    `colour_of` is the workspace's `colours.of_methods`. Without it, `references` are grey, and the
    others take the palette's colours in turn. `names` are from `titles.told_apart`. A method that
    they lack, or whose name is too long for a chart, is labelled with its key. `marks` are
    from `marks.of_rows`.
    """
    markers = list(MARKERS.items())
    palette = itertools.cycle(colours.PALETTE)
    styles = []
    for index, method in enumerate(methods):
        if colour_of:
            colour = colour_of[method]
        else:
            colour = colours.GREY if method in references else next(palette)
        marker, glyph = markers[index % len(markers)]
        name = names.get(method, method) if names else method
        label = name if len(name) <= LONGEST else method
        line, own = LINES[index % len(LINES)], (marks or {}).get(method, {})
        styles.append(Series(method, label, colour, marker, glyph, line, own))
    return styles


def series_of(params: Params, cells: Sequence[Cell]) -> list[Series]:
    """The styles of the rows of these applicable results, for a figure that has no others."""
    entrants = Lineup(params)
    labels = {cell.method: titles.label(cell, params) for cell in entrants.merged(cells)}
    names = titles.told_apart(labels)
    marked = of_rows(entrants, cells)
    return series(list(names), set(), colours.of_methods(params), names, marked)


PERCEIVED = ("lpips_alex", "lpips_vgg", "lpips_squeeze", "dists", "niqe")
"""Perceptual metrics, lower is better. The first one that was measured is drawn."""


def _seconds_per_frame(cell: Cell) -> float | None:
    return cell.timing.seconds_per_frame if cell.timing else None


def _delay(cell: Cell) -> float | None:
    return cell.timing.delay if cell.timing else None


def _parameters(cell: Cell) -> float | None:
    return cell.cost.parameters if cell.cost else None


COSTS: dict[str, tuple[str, Callable[[Cell], float | None]]] = {
    "seconds": ("seconds per frame", _seconds_per_frame),
    "delay": ("seconds of delay", _delay),
    "parameters": ("parameters", _parameters),
}
"""For each kind of cost, the label of its axis and a function that reads it; None if unmeasured."""


def quality_against_cost(
    pair: Pair,
    cells: Sequence[Cell],
    styles: Sequence[Series],
    cost: str,
    name: str,
    quality: str = "psnr",
) -> Markup | None:
    """Plot each method's score on a test pair against its cost, as SVG.

    The cost axis is logarithmic, so a method with zero cost is drawn as a horizontal line. The
    result is None if fewer than two methods have both values, or if all costs are zero.

    Args:
        pair: the test pair, whose protocol selects the scores.
        cells: the results on that pair.
        styles: the methods' styles.
        cost: a key of `COSTS`.
        name: a prefix that makes the ids of this chart unique.
        quality: the name of the metric.
    """
    style_of = {series.method: series for series in _on_pair(styles, pair)}
    metric = heading(quality)
    title, read = COSTS[cost]
    values = [
        (read(cell), mean_score(cell, pair.protocol, metric), style_of[cell.method])
        for cell in cells
    ]
    points = [(x, y, series) for x, y, series in values if x is not None and y is not None]
    costly = [x for x, _, _ in points if x > 0]
    if len(points) < 2 or not costly:
        return None
    with style.context(["default", THEME]):
        figure = Figure()
        axes = figure.add_subplot()
        axes.set_xscale("log")
        axes.set_xlim(min(costly) / 2.5, max(costly) * 2.5)
        for x, y, series in points:
            if x > 0:
                (mark,) = axes.plot([x], [y], series.marker, markersize=9, clip_on=False)
            else:
                mark = axes.axhline(y, linestyle=series.line, linewidth=1.2)
            mark.set(color=series.colour, gid=_of_method(series.method))
        # Labels at 1, 2 and 5 overlap on a long axis.
        subs = (1, 2, 5) if max(costly) < 16 * min(costly) else (1,)
        axes.xaxis.set_major_locator(LogLocator(subs=subs, numticks=7))
        axes.xaxis.set_major_formatter(FuncFormatter(lambda value, _: short(value)))
        axes.xaxis.set_minor_formatter(NullFormatter())
        axes.margins(y=0.15)
        axes.yaxis.set_inverted(metric.higher is False)
        label_axes(axes, title, metric)
        _name_points(figure, axes, points)
        return svg(figure, name, f"{metric.label} against {title} on {pair.label}")


def perception_against_distortion(
    pair: Pair, cells: Sequence[Cell], styles: Sequence[Series], name: str
) -> Markup | None:
    """Plot each method's PSNR against a perceptual metric, as SVG.

    The metric is the first of `PERCEIVED` that at least two methods have; without one, the result
    is None. Scores are by the pair's protocol. Better perception is to the right, lower distortion
    is up.

    Source: Blau and Michaeli, "The Perception-Distortion Tradeoff", CVPR 2018.
    """
    style_of = {series.method: series for series in _on_pair(styles, pair)}
    distortion = heading("psnr")
    for perceived in map(heading, PERCEIVED):
        values = [
            (
                mean_score(cell, pair.protocol, perceived),
                mean_score(cell, pair.protocol, distortion),
                style_of[cell.method],
            )
            for cell in cells
        ]
        points = [(x, y, series) for x, y, series in values if x is not None and y is not None]
        if len(points) > 1:
            break
    else:
        return None
    with style.context(["default", THEME]):
        figure = Figure()
        axes = figure.add_subplot()
        for x, y, series in points:
            (mark,) = axes.plot([x], [y], series.marker, markersize=9, clip_on=False)
            mark.set(color=series.colour, gid=_of_method(series.method))
        axes.margins(x=0.15, y=0.15)
        axes.invert_xaxis()
        axes.xaxis.set_major_locator(MaxNLocator(6, steps=[1, 2, 5, 10]))
        label_axes(axes, perceived.label, distortion)
        _name_points(figure, axes, points)
        return svg(figure, name, f"{distortion.label} against {perceived.label} on {pair.label}")


def quality_over_frames(
    pair: Pair, clip: str, frames: Mapping[str, pd.DataFrame], styles: Sequence[Series], name: str
) -> Markup | None:
    """Plot the per-frame PSNR of a clip as SVG, one line per method; None without such scores.

    Args:
        pair: the test pair, whose protocol selects the scores.
        clip: the clip's name.
        frames: per-frame scores by method, see `Cell.frames`.
        styles: the methods' styles.
        name: a prefix that makes the ids of this chart unique.
    """
    metric = heading("psnr")
    lines = []
    for series in _on_pair(styles, pair):
        if series.method in frames:
            rows = frames[series.method]
            mask = (
                (rows["clip"] == clip)
                & (rows["protocol"] == pair.protocol)
                & (rows["metric"] == metric.name)
            )
            rows = rows[mask & (rows["frame"] >= 0)].sort_values("frame")
            if len(rows):
                lines.append((rows["frame"].tolist(), rows["value"].tolist(), series))
    if not lines:
        return None
    with style.context(["default", THEME]):
        figure, axes = labelled_lines(lines)
        axes.xaxis.set_major_locator(MaxNLocator(6, steps=[1, 2, 5, 10], integer=True))
        label_axes(axes, "frame", metric)
        return svg(
            figure, name, f"{metric.label} of every frame of the clip {clip} on {pair.label}"
        )


def mean_score(cell: Cell, protocol: str, metric: Heading) -> float | None:
    scores = cell.protocols.get(protocol)
    return scores.metrics.get(metric.name) if scores else None


def _on_pair(styles: Iterable[Series], pair: Pair) -> list[Series]:
    return [series.on([(pair.corpus, pair.degradation)]) for series in styles]


def _explain_marks(figure: Figure, axes: Axes, drawn: Iterable[Series]) -> None:
    """Extend a figure downwards by a footnote for each mark, which names the methods that have it."""
    labels: dict[str, dict[str, None]] = {}
    for series in drawn:
        for text in itertools.chain(*series.marks.values()):
            labels.setdefault(text, {})[series.label] = None
    columns = int(72 * figure.get_figwidth() / _width("x"))
    lines = []
    for text, named in labels.items():
        lines += textwrap.wrap(f"* {', '.join(named)}: {text}", columns, subsequent_indent="  ")
    if not lines:
        return
    before, added = figure.get_figheight(), 1.3 * SMALL * (len(lines) + 0.5) / 72
    height = before + added
    left, bottom, wide, high = axes.get_position().bounds
    figure.set_figheight(height)
    axes.set_position((left, (bottom * before + added) / height, wide, high * before / height))
    figure.text(0.01, (added - 0.04) / height, "\n".join(lines), va="top", size=SMALL)


def _of_method(method: str) -> str:
    """The id of a method's marks, which becomes the attribute `data-method` in the SVG."""
    return f"method.{method}"


def labelled_lines(lines: Sequence[Line]) -> tuple[Figure, Axes]:
    """Plot one line per method, labelled at its right end unless there are more than `MOST`.

    Each label follows a piece of its line, since lines that end close together move the labels.
    """
    labelled = len(lines) <= MOST
    widest_label = KEY + max(_width(series.starred) for _, _, series in lines)
    labels_height = 1.2 * SMALL * len(lines) / 72 if labelled else 0.0
    figure = Figure(figsize=(4.4, max(2.4, labels_height + 0.6)))
    room_for_labels = widest_label / (72 * figure.get_figwidth()) if labelled else 0.0
    figure.subplots_adjust(right=0.96 - room_for_labels, bottom=0.45 / figure.get_figheight())
    axes = figure.add_subplot()

    def draw(x: Sequence[float], y: Sequence[float], series: Series, **options: Any) -> None:
        (line,) = axes.plot(x, y, series.line, color=series.colour, **options)
        line.set(marker=series.marker, markersize=5, gid=_of_method(series.method))

    for x, y, series in lines:
        draw(x, y, series, markevery=max(1, len(x) // 8))
    if labelled:
        height = 72 * figure.get_figheight() * axes.get_position().height
        key = KEY / (72 * figure.get_figwidth() * axes.get_position().width)
        low, high = axes.get_ylim()
        ends = [(y[-1] - low) / (high - low) for _, y, _ in lines]
        beside: dict[str, Any] = {"transform": axes.transAxes, "clip_on": False}
        for (_, _, series), end in zip(lines, spread(ends, 1.2 * SMALL / height), strict=True):
            piece = [1.02 + key * share for share in (0, 0.4, 0.8)]
            draw(piece, [end] * 3, series, markevery=[1], **beside)
            text = axes.text(1.02 + key, end, series.starred, va="center", size=SMALL, **beside)
            text.set(gid=_of_method(series.method))
    _explain_marks(figure, axes, (series for *_, series in lines))
    return figure, axes


def _width(name: str) -> float:
    """The approximate width of a label in points, in any font."""
    return 0.58 * SMALL * len(name)


def spread(places: Sequence[float], gap: float) -> list[float]:
    """Move labels apart vertically, so that they do not overlap; return their new positions.

    `places` and `gap` are shares of the axes' height. The labels keep their order, end up at least
    `gap` apart, and stay at or below 1.
    """
    order = sorted(range(len(places)), key=lambda index: places[index])
    moved = list(places)
    for below, index in zip(order, order[1:], strict=False):
        moved[index] = max(moved[index], moved[below] + gap)
    ceiling = 1.0
    for index in reversed(order):
        moved[index] = min(moved[index], ceiling)
        ceiling = moved[index] - gap
    return moved


def _name_points(figure: Figure, axes: Axes, points: Sequence[tuple[float, float, Series]]) -> None:
    """Write each method's name beside its point, on a side where it covers no point or label.

    A point without such a side gets no label. The best methods, at the top, are labelled first.
    """
    axes.autoscale_view()
    points = sorted(points, key=lambda point: point[1], reverse=not axes.yaxis_inverted())
    frame = axes.get_window_extent()
    scale = figure.dpi / 72
    height, reach = SMALL * scale, 8 * scale
    places = []  # in pixels, like all boxes below
    taken: list[Box] = []
    for cost, quality, _ in points:
        if cost > 0:
            x, y = axes.transData.transform((cost, quality))
            taken.append((x - reach, y - reach, x + reach, y + reach))
        else:  # a method without a cost is a horizontal line, labelled at one of its ends
            x, y = frame.x0 + reach, axes.transData.transform((1, quality))[1]
        places.append((x, y))
    for (x, y), (cost, _, series) in zip(places, points, strict=True):
        width = _width(series.starred) * scale
        sides = [
            (x + reach, y - height / 2),
            (x - reach - width, y - height / 2),
            (x - width / 2, y + reach),
            (x - width / 2, y - reach - height),
        ]
        if cost == 0:
            sides = [
                (x, y + 0.4 * height),
                (frame.x1 - width, y + 0.4 * height),
                (x, y - 1.2 * height),
                (frame.x1 - width, y - 1.2 * height),
            ]
        for left, bottom in sides:
            box = (left, bottom, left + width, bottom + height)
            if (
                left < frame.x0
                or box[2] > frame.x1 + reach
                or any(_overlap(box, other) for other in taken)
            ):
                continue
            taken.append(box)
            inside = axes.transAxes.inverted().transform((left, bottom + height / 2))
            text = axes.text(
                inside[0],
                inside[1],
                series.starred,
                transform=axes.transAxes,
                va="center",
                size=SMALL,
            )
            text.set(gid=_of_method(series.method))
            break
    _explain_marks(figure, axes, (series for *_, series in points))


Box = tuple[float, float, float, float]
"""Left, bottom, right and top."""


def _overlap(first: Box, second: Box) -> bool:
    return (
        first[0] < second[2]
        and second[0] < first[2]
        and first[1] < second[3]
        and second[1] < first[3]
    )


def short(value: float) -> str:
    """Format a number as a short axis label: 0.05, 20, 5k, 2M."""
    for size, letter in ((1e9, "G"), (1e6, "M"), (1e3, "k")):
        if value >= size:
            return f"{value / size:g}{letter}"
    return f"{value:g}"


def label_axes(axes: Axes, horizontal: str, metric: Heading) -> None:
    """Name both axes, and give them the ticks that all charts share."""
    axes.set_xlabel(horizontal)
    axes.set_ylabel(metric.title)
    axes.tick_params(which="both", length=0)
    axes.xaxis.set_minor_locator(NullLocator())
    axes.yaxis.set_major_locator(MaxNLocator(6, steps=[1, 2, 5, 10]))


def file_name(*words: str) -> str:
    """The name of a chart's file without its suffix, such as `footage-psnr-against-crf`."""
    return "-".join(re.findall(r"\w+", " ".join(words).lower()))


def pdf(draw: Callable[[], Figure], lines: Iterable[Line]) -> bytes:
    """Render the figure that `draw` returns for a paper, with fonts for the labels of its `lines`."""
    on_paper = {key: "black" if value == INK else value for key, value in THEME.items()}
    font_families, _ = fonts.families_for("".join(series.label for *_, series in lines))
    file = io.BytesIO()
    with style.context(["default", on_paper, fonts.FOR_PDF, {"font.family": font_families}]):
        draw().savefig(file, format="pdf", bbox_inches="tight", metadata={"CreationDate": None})
    return file.getvalue()


def svg(figure: Figure, name: str, description: str) -> Markup:
    """Render a figure as an SVG element that uses the page's colours. `name` prefixes its ids."""
    buffer = io.StringIO()
    with warnings.catch_warnings():
        # The SVG holds text, which the browser draws with its own fonts.
        warnings.filterwarnings("ignore", "Glyph .* missing from font")
        figure.savefig(
            buffer,
            format="svg",
            transparent=True,
            metadata={"Date": None, "Creator": None, "Format": None, "Type": None},
        )
    text = buffer.getvalue()
    text = text[text.index("<svg") :]
    text = re.sub(rf'\bid="{_of_method("")}', 'data-method="', text)
    text = re.sub(r'\bid="', f'id="{name}-', text)
    text = re.sub(r'(href="#|url\(#)', rf"\g<1>{name}-", text)
    text = text.replace(INK, "currentColor")
    for index in range(COLOURS):
        text = text.replace(mark_colour(index), f"var(--c{index})")
    opening = Markup('<svg role="img" aria-label="{}" class="chart" ').format(description)
    return Markup(str(opening) + text.removeprefix("<svg ").strip())
