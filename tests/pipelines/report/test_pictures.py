"""The report's pictures and charts: viewers show what was restored, and charts can be read in every
colour scheme.
"""

from __future__ import annotations

import base64
import io
import re
import shutil
import xml.etree.ElementTree as ET
from pathlib import Path
from urllib.parse import quote

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st
from matplotlib.figure import Figure
from PIL import Image

from pipelines.evaluation import results as reading
from pipelines.params import ROOT, Params
from pipelines.report.analysis import colours, families, tables
from pipelines.report.render import charts, page, pictures, robustness
from tests.support import fabricated
from tests.support.fabricated import CLIPS, METHODS, VERSIONS


def _page(params: Params, results: Path, out: Path) -> str:
    """The text of the page."""
    page.write(params, reading.load(results), out, VERSIONS)
    return (out / "index.html").read_text(encoding="utf-8")


# ---------------------------------------------------------------- pictures


def test_the_window_is_where_the_pictures_differ_most() -> None:
    draw = np.random.default_rng(0)
    frames = [draw.integers(0, 256, (40, 56, 3), dtype=np.uint8) for _ in range(3)]
    luma = [np.floor(picture.astype(float) @ [77, 150, 29] / 256) for picture in frames]
    spread = np.var(luma, axis=0)
    best = max(
        (
            (spread[top : top + 16, left : left + 16].sum(), top, left)
            for top in range(0, 25, 8)
            for left in range(0, 41, 8)
        ),
        key=lambda found: found[0],
    )
    assert pictures.busiest_window(frames, 16) == best[1:]
    same = [np.zeros((40, 56, 3), np.uint8)] * 2
    assert pictures.busiest_window(same, 40) == (0, 0)


@given(st.integers(1, 9), st.integers(1, 9), st.integers(1, 5))
def test_enlarging_repeats_pixels(height: int, width: int, times: int) -> None:
    small = np.arange(height * width * 3, dtype=np.uint8).reshape(height, width, 3)
    expected = np.repeat(np.repeat(small, times, 0), times, 1)
    np.testing.assert_array_equal(pictures.enlarge(small, height * times, width * times), expected)


def _decode(source: str) -> np.ndarray:
    return np.asarray(Image.open(io.BytesIO(base64.b64decode(source.partition(",")[2]))))


def _tested(results: Path) -> tuple[tables.Pair, list[reading.Cell]]:
    """The first pair, and what three methods leave in a new folder of results on it."""
    fabricated.results(results)
    pair = tables.tested_pairs(fabricated.params())[0]
    cells = [cell for cell in reading.load(results) if cell.degradation == pair.degradation]
    return pair, sorted(cells, key=lambda cell: list(METHODS).index(cell.method))


def test_viewers_hold_one_region_of_every_picture(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    pair, cells = _tested(tmp_path / "results")
    monkeypatch.setattr(pictures, "REGION", (48, 64))
    (album,) = pictures.albums([(pair, cells)])
    assert [viewer.clip for viewer in album.viewers] == sorted(CLIPS)
    for viewer in album.viewers:
        assert [tile.label for tile in viewer.tiles] == ["LR", *METHODS, "ground truth"]
        assert {
            tile.title.partition(" ")[0]
            for tile in viewer.tiles
            if tile.label.startswith("basicvsr")
        } == {"BasicVSR"}
        assert viewer.size == (64, 48)
        left, top, side = viewer.lens
        assert 0 <= left <= 64 - side and 0 <= top <= 48 - side
        folder = (
            tmp_path
            / "results"
            / "basicvsr_bi"
            / "parallax"
            / "bi_x4"
            / "samples"
            / quote(viewer.clip, safe=" ()")
        )
        truth = np.asarray(Image.open(folder / "truth.png"))
        shown = _decode(viewer.tiles[-1].source)
        places = [
            (y, x)
            for y in range(25)
            for x in range(33)
            if np.array_equal(truth[y : y + 48, x : x + 64], shown)
        ]
        assert len(places) == 1
        y, x = places[0]
        restored = np.asarray(Image.open(folder / "restored.png"))[y : y + 48, x : x + 64]
        np.testing.assert_array_equal(_decode(viewer.tiles[2].source), restored)
        lr = (
            np.asarray(Image.open(folder / "lr.png"))
            .repeat(4, 0)
            .repeat(4, 1)[y : y + 48, x : x + 64]
        )
        np.testing.assert_array_equal(_decode(viewer.tiles[0].source), lr)
        assert [tile.label for tile in viewer.profiles] == [*METHODS, "ground truth"]
        np.testing.assert_array_equal(
            _decode(viewer.profiles[-1].source), truth[: fabricated.FRAMES]
        )
        assert [tile.label for tile in viewer.invented] == ["basicvsr_bi", "basicvsr_crf25"]
        assert _decode(viewer.invented[0].source).shape == (48, 64, 3)
    (without,) = pictures.albums([(pair, cells[1:])])
    assert [tile.label for tile in without.viewers[0].tiles] == [
        "LR",
        "bicubic",
        "basicvsr_bi",
        "basicvsr_crf25",
        "ground truth",
    ]


@pytest.mark.slow
def test_pictures_and_videos_keep_to_their_room(tmp_path: Path) -> None:
    pair, cells = _tested(tmp_path / "results")
    for cell in cells:
        for folder in cell.samples().values():
            (folder / "clip.mp4").write_bytes(bytes(3000))
    (whole,) = pictures.albums([(pair, cells)], videos=4100)
    first, *others = whole.viewers
    worse, better = sorted(cells[1:], key=lambda cell: cell.lead.clips[first.clip].metrics["psnr"])
    assert [tile.label for tile in first.videos] == [better.method]
    # Without room, the first film of the table of gains is still embedded, and the others linked.
    embedded, linked = pictures.films([better, worse], fabricated.params(), room=0)
    assert embedded.video.startswith("data:") and embedded.linked is None
    assert linked.video.startswith("videos/") and linked.linked.is_relative_to(worse.folder)
    assert first.without_video == (worse.method,) and not any(
        viewer.videos or viewer.without_video for viewer in others
    )
    weight = sum(len(tile.source) for tile in (*first.tiles, *first.profiles)) + len(first.whole)
    narrow = pictures.albums([(pair, cells), (pair, cells)], pictures=int(2.5 * weight))
    assert [len(album.viewers) for album in narrow] == [1, 1]
    assert [len(album.left_out) for album in narrow] == [2, 2]
    # The pairs share the room, and a video of the first screen takes none of it.
    for album in pictures.albums([(pair, cells)] * 2, videos=8200, featured={better.folder}):
        shown = (*album.viewers[0].featured, *album.viewers[0].videos)
        assert [tile.label for tile in shown] == [better.method, worse.method]
    for album in pictures.albums([(pair, cells)] * 2, videos=8200):
        assert [tile.label for tile in album.viewers[0].videos] == [better.method]
    text = _page(fabricated.params(), tmp_path / "results", tmp_path / "out")
    assert text.count("<video") == 3 and text.count("data:video/mp4;base64") == 2


@given(st.integers(1, 400), st.integers(1, 60), st.data())
def test_a_region_lies_inside_and_holds_its_window(
    whole: int, side: int, data: st.DataObject
) -> None:
    side = min(side, whole)
    start = data.draw(st.integers(0, (whole - side) // pictures.STEP)) * pictures.STEP
    kept = pictures.around(start, side, whole, 80)
    assert 0 <= kept.start <= start and start + side <= kept.stop <= whole
    assert kept.stop - kept.start == min(whole, 80)


def test_few_are_spread_over_all() -> None:
    names = [f"{index:03d}" for index in range(100)]
    assert pictures.few(names) == ["000", "033", "066", "099"]
    assert pictures.few(names[:3]) == names[:3]


# ---------------------------------------------------------------- charts


def test_charts_carry_no_date_and_take_the_pages_colours(tmp_path: Path) -> None:
    pair, cells = _tested(tmp_path / "results")
    styles = charts.series(list(METHODS), {"bicubic"})
    assert [style.colour for style in styles] == [colours.GREY, *colours.PALETTE[:2]]
    frames = {cell.method: cell.frames() for cell in cells}
    drawn = [charts.quality_against_cost(pair, cells, styles, cost, cost) for cost in charts.COSTS]
    drawn.append(charts.quality_over_frames(pair, "city", frames, styles, "frames"))
    for chart in drawn:
        assert chart is not None
        ET.fromstring(str(chart))
        assert "date" not in chart.lower()
        assert all(style.colour in chart for style in styles) and "currentColor" in chart
        assert "#0a0b" not in chart
        assert {"bicubic", *METHODS} <= {
            text.text for text in ET.fromstring(str(chart)).iter("{http://www.w3.org/2000/svg}text")
        }
    assert charts.quality_against_cost(pair, cells[:1], styles, "seconds", "one") is None
    assert charts.quality_over_frames(pair, "nowhere", frames, styles, "two") is None


def test_perception_stands_against_distortion_where_both_were_measured(tmp_path: Path) -> None:
    pair, cells = _tested(tmp_path / "results")
    styles = charts.series(list(METHODS), {"bicubic"})
    assert charts.perception_against_distortion(pair, cells, styles, "none") is None
    measured = reading.load(
        fabricated.results(tmp_path / "measured", extra=["niqe", "lpips_squeeze"])
    )
    both = [cell for cell in measured if cell.degradation == pair.degradation]
    chart = charts.perception_against_distortion(pair, both, styles, "both")
    assert chart is not None
    texts = list(ET.fromstring(str(chart)).iter("{http://www.w3.org/2000/svg}text"))
    names = [text.text or "" for text in texts]
    assert {"LPIPS-Squeeze", "PSNR (dB)", *METHODS} <= set(names)
    ticks = texts[: names.index("LPIPS-Squeeze")]
    leftwards = sorted(ticks, key=lambda tick: -float(tick.attrib["x"]))
    assert len(ticks) > 1 and leftwards == sorted(
        ticks, key=lambda tick: float(tick.text or "")
    )  # what looks better is further right
    assert charts.perception_against_distortion(pair, both[:1], styles, "one") is None


@pytest.mark.parametrize(("inverted", "best"), [(False, {"e", "f"}), (True, {"a", "b"})])
def test_the_best_points_of_a_crowd_are_labelled(inverted, best):
    figure = Figure()
    axes = figure.add_subplot(xlim=(0, 2), ylim=(100, -100) if inverted else (-100, 100))
    crowd = [(1, y / 10, style) for y, style in enumerate(charts.series([*"abcdef"], set()))]
    charts._name_points(figure, axes, crowd[::-1] if inverted else crowd)
    names = [text.get_text() for text in axes.texts]
    assert best <= set(names)
    assert len(names) < len(crowd)


@given(st.lists(st.floats(0, 1), min_size=1, max_size=8), st.floats(0.01, 0.12))
def test_names_beside_lines_keep_apart_and_in_order(places: list[float], gap: float) -> None:
    moved = charts.spread(places, gap)
    order = np.argsort(np.array(places), kind="stable")
    assert (np.diff(np.array(moved)[order]) >= gap - 1e-9).all()
    assert max(moved) <= 1
    apart = np.diff(np.sort(places))
    if (apart >= gap).all():
        np.testing.assert_allclose(moved, places, atol=1e-9)


def test_families_differ_in_one_number() -> None:
    params = fabricated.params()
    found = families.families(params.recipes, list(params.recipes))
    of = {family.label: [name for _, name in family.of] for family in found}
    assert of["CRF"] == ["crf15_x4", "crf25_x4", "crf35_x4"]
    assert of["scale"] == [
        "bi_x1_5",
        "bi_x2",
        "bi_x2_5",
        "bi_x3",
        "bi_x3_5",
        "bi_x4",
        "bi_x8",
        "bi_x12",
    ]
    assert {
        name: family for name, family in of.items() if name not in ("CRF", "scale", "window")
    } == {"blur, standard deviation in pixels": ["bd08_x4", "bd_x4", "bd24_x4"]}


@pytest.mark.slow
def test_robustness_is_the_means_over_a_family(tmp_path: Path) -> None:
    crfs = ["crf15_x4", "crf25_x4", "crf35_x4"]
    chosen = fabricated.params(["bi_x4", *crfs])
    root = fabricated.results(tmp_path / "results", degradations=["bi_x4", *crfs])
    shutil.rmtree(root / "basicvsr_bi" / "parallax" / "crf15_x4")
    for crf in crfs[:2]:
        shutil.rmtree(root / "basicvsr_crf25" / "parallax" / crf)
    cells = reading.load(root)
    (family,) = families.families(chosen.recipes, chosen.tests.degradations)
    styles = charts.series(list(METHODS), set())
    plain, _ = robustness.curves("parallax", "y", family, tables.heading("psnr"), cells, styles)
    chart = plain.svg("one")
    named = {
        text.text for text in ET.fromstring(str(chart)).iter("{http://www.w3.org/2000/svg}text")
    }
    assert {"15", "25", "35", "CRF", "bicubic", "basicvsr_bi"} <= named
    assert "basicvsr_crf25" not in named
    few = [cell for cell in cells if cell.degradation in ("bi_x4", "crf15_x4")]
    assert not list(robustness.curves("parallax", "y", family, tables.heading("psnr"), few, styles))
    text = _page(chosen, root, tmp_path / "out")
    assert "PSNR against CRF" in text and "PSNR against parameters" in text
    assert (tmp_path / "out/charts/parallax-gain-in-psnr-against-crf.svg").is_file()


def test_gains_against_a_setting_are_over_bicubic_and_each_label_has_its_line(
    tmp_path, monkeypatch
):
    crfs = ["crf15_x4", "crf25_x4", "crf35_x4"]
    chosen = fabricated.params(crfs)
    cells = reading.load(fabricated.results(tmp_path, degradations=crfs))
    (family,) = families.families(chosen.recipes, chosen.tests.degradations)
    styles = charts.series(list(METHODS), set())
    monkeypatch.setattr(charts, "svg", lambda figure, *_: figure.axes[0])
    _, gain = robustness.curves("parallax", "y", family, tables.heading("psnr"), cells, styles)
    axes = gain.svg("x")
    psnr = {(each.method, each.degradation): each.protocols["y"].metrics["psnr"] for each in cells}
    assert len(axes.texts) == len(METHODS)
    for label in axes.texts:
        method = label.get_text()
        line, key = (each for each in axes.lines if each.get_gid() == label.get_gid())
        gains = [psnr[method, crf] - psnr["bicubic", crf] for crf in crfs]
        assert list(line.get_ydata()) == pytest.approx(gains)
        assert (key.get_color(), key.get_marker()) == (line.get_color(), line.get_marker())
        assert set(key.get_ydata()) == {label.get_position()[1]}


# ---------------------------------------------------------------- colours

PAPER = {"page", "card", "head"}
WRITTEN = {"ink", "soft", "link", "like", "warn"}


def _linear(colour: str) -> np.ndarray:
    values = np.array([int(colour[index : index + 2], 16) for index in (1, 3, 5)]) / 255
    return np.where(values <= 0.04045, values / 12.92, ((values + 0.055) / 1.055) ** 2.4)


def _contrast(one: str, other: str) -> float:
    """WCAG 2.2, relative luminance and contrast ratio."""
    light, dark = sorted(
        (float(_linear(colour) @ [0.2126, 0.7152, 0.0722]) for colour in (one, other)), reverse=True
    )
    return (light + 0.05) / (dark + 0.05)


def _themes() -> list[dict[str, str]]:
    style = (ROOT / "pipelines" / "report" / "render" / "style.css.j2").read_text()
    found = [
        dict(re.findall(r"--([\w-]+): (#[0-9a-f]{6});", block))
        for block in re.findall(r":root \{(.*?)\}", style, re.S)
    ]
    assert len(found) == 2 and found[0].keys() == found[1].keys()
    return found


def test_a_chart_can_be_read_without_colour() -> None:
    styles = charts.series([f"method_{index}" for index in range(charts.MOST)], {"method_0"})
    assert len({(style.marker, style.line) for style in styles}) == charts.MOST
    assert len({(style.glyph, style.colour) for style in styles}) >= charts.MOST - 1


def test_text_and_marks_stand_out_in_light_and_dark() -> None:
    for theme in _themes():
        for paper in PAPER:
            for name in WRITTEN | {f"c{index}" for index in range(charts.COLOURS)}:
                assert _contrast(theme[name], theme[paper]) >= 4.5, (name, paper)
        assert _contrast(theme["warn"], theme["warn-back"]) >= 4.5
        assert _contrast(theme["edge"], theme["card"]) >= 3
