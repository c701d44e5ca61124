"""The first screen: the table of gains, its advice and its video, and the pictures of the data."""

from __future__ import annotations

import io
import json
import re

import numpy as np
import pytest
from rich.console import Console

from pipelines.clips import video
from pipelines.evaluation import results
from pipelines.params import Params, Suite
from pipelines.report.analysis import summary, tables
from pipelines.report.render import formats, latex, missing_metrics, page
from tests.support import choices, fabricated
from tests.support.fabricated import HOSTILE

BASE = np.array([20.0, 24.0, 22.0])
DEGRADATIONS = ("bi_x4", "crf25_x4", "bi_x4_t2")
ENTRIES = {
    "bicubic": ("bicubic", "published"),
    "plain": ("cascade", "linear"),
    "tiny": ("basicvsr", "small"),
    "full": ("basicvsr", "published"),
}
GAINS = {
    ("bicubic", "bi_x4"): 0,
    ("tiny", "bi_x4"): (1.0, 1.1, 0.9),
    ("full", "bi_x4"): (3.0, 3.2, 2.8),
    ("bicubic", "crf25_x4"): 0,
    ("tiny", "crf25_x4"): (2.0, -1.0, 0.5),
    ("full", "crf25_x4"): -0.25,
    ("plain", "bi_x4_t2"): 0,
    ("tiny", "bi_x4_t2"): (0.75, 0.7, 0.8),
}


def workspace(entries=ENTRIES, corpora=("parallax",)):
    tree = choices.shipped() | {"experiments": {}, "suites": {}, "degradations": [*DEGRADATIONS]}
    tree["masks"] = tree["flows"] = {}
    tree["baselines"] = {
        name: {"method": network, "profile": profile, "prior": "none"}
        for name, (network, profile) in entries.items()
    }
    tree["corpora"] |= dict.fromkeys(corpora, tree["corpora"]["parallax"])
    test = tree["tests"]["corpora"]["parallax"]
    tree["tests"] = {"corpora": dict.fromkeys(corpora, test), "degradations": [*DEGRADATIONS]}
    return Params.model_validate(tree)


def write(folder, method, degradation, gain, entries=ENTRIES):
    """A result whose PSNR on the three clips is `BASE + gain`, at one second per frame."""
    network, profile = entries[method]
    place = folder / method / "parallax" / degradation
    fabricated.result(place, method, network, 0)
    protocols = json.loads((place / "metrics.json").read_text())["protocols"]
    protocols["y"]["metrics"]["psnr"] = float(np.mean(BASE + gain))
    for clip, value in zip(protocols["y"]["clips"].values(), BASE + gain, strict=True):
        clip["metrics"]["psnr"] = value
    fabricated.change(folder, method, degradation, protocols=protocols, profile=profile)


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("summary") / "results"
    for (method, degradation), gain in GAINS.items():
        write(folder, method, degradation, gain)
    return folder


@pytest.fixture(scope="module")
def cells(folder):
    return results.load(folder)


def figures(table):
    """Each method's row as text, with a star before the best of a column."""
    return {
        row.method: [entry and "★" * entry.is_best + entry.text for entry in row.entries]
        for row in table.rows
    }


def test_the_table_has_gains_and_the_scores_of_the_references(cells):
    (table,) = summary.summaries(workspace(), cells)
    assert list(figures(table).items()) == [
        ("full", ["★+3.00", "−0.25", None]),
        ("tiny", ["+1.00", "★+0.50", "★+0.75"]),
        ("bicubic", ["22.00", "22.00", None]),
        ("plain", [None, None, "22.00"]),
    ]
    assert [entry.shade for entry in table.rows[0].entries[:2]] == [summary.SHADES, -1]
    assert [column.mark for column in table.columns] == ["", "", "†"]
    assert "linear interpolation + bicubic" in table.legend()["†"] and "miniature" in table.legend()


def test_the_advice_claims_only_what_is_significant(cells):
    (table,) = summary.summaries(workspace(), cells)
    assert [column.advice() for column in table.columns] == [
        "Use BasicVSR (full): it is 3.00 dB better than bicubic, and beats every other method tested.",
        "BasicVSR (miniature; tiny) leads and is 0.50 dB better than bicubic, but that gain is not "
        "significant on 3 test clips. Its lead over full is not significant. "
        f"{table.columns[1].ranking.outlook()}",
        "Use BasicVSR (miniature; tiny): it is 0.75 dB better than linear interpolation + bicubic, "
        "and beats every other method tested.",
    ]


def test_without_bicubic_or_alone_a_method_has_scores_and_no_gain(cells):
    (table,) = summary.summaries(
        workspace(), [cell for cell in cells if cell.network == "basicvsr"]
    )
    assert figures(table) == {
        "full": ["★25.00", "21.75", None],
        "tiny": ["23.00", "★22.50", "22.75"],
    }
    assert table.caption == "PSNR, in dB"
    assert table.columns[2].advice().startswith("Only BasicVSR (miniature; tiny) was tested")


def test_several_corpora_are_named_in_the_headings(cells):
    other = [cell.model_copy(update={"corpus": "other"}) for cell in cells]
    (table,) = summary.summaries(workspace(corpora=("parallax", "other")), cells + other)
    assert table.heading(table.columns[4]) == "other: x264 at CRF 25, ×4"
    assert figures(table)["full"] == ["★+3.00", "−0.25", None] * 2


@pytest.mark.parametrize("width", [40, 80, 200])
def test_in_a_terminal_each_heading_points_to_its_figures(cells, width):
    console = Console(file=io.StringIO(), width=width)
    formats.show_answers(workspace(), cells, console)
    lines = console.file.getvalue().splitlines()
    assert max(map(len, lines)) <= width
    heading = next(line for line in lines if "crf25_x4 ─" in line)
    row = next(line for line in lines if "★+0.50" in line)
    assert row.startswith("BasicVSR (miniature)")
    assert row.index("★+0.50") <= heading.index("┐") < row.index("★+0.50") + 6


def open_page(browser, report, width, **options):
    """Open a report offline; also returns the list that its errors and dialogs are added to."""
    context = browser.new_context(viewport={"width": width, "height": 900}, offline=True, **options)
    shown, heard = context.new_page(), []
    for event in "console", "pageerror", "dialog":
        shown.on(event, lambda message: heard.append(str(message)))
    shown.goto((report / "index.html").as_uri())
    return shown, heard


@pytest.mark.slow
def test_the_first_screen_answers(browser, cells, tmp_path):
    page.write(workspace(), cells, tmp_path / "report", {})
    assert (
        "| BasicVSR (miniature)<br>tiny | +1.00 | ★ **+0.50** |"
        in (tmp_path / "report/report.md").read_text()
    )

    shown, heard = open_page(browser, tmp_path / "report", 1440)
    for part in ".summary", ".glossary", ".column:not(.off)":
        box = shown.locator(part).bounding_box()
        assert box["y"] + box["height"] <= 900 and box["x"] + box["width"] <= 1440, part
    shown.locator(".summary th", has_text="x264 at CRF 25").click()
    best = shown.locator('.summary tr:has(.best[data-column="0-1"])')
    assert re.search(r"BasicVSR\s+miniature\s+tiny.*\+0\.50", best.inner_text(), re.DOTALL)
    advice = shown.locator(".column:not(.off)")
    assert "not significant" in advice.inner_text() and HOSTILE in advice.inner_text()
    captions = advice.locator(".panes span:visible").all_inner_texts()
    assert captions == ["★ BasicVSR (miniature)", "Ground truth"] and heard == []
    shown.context.close()


BICUBIC, TRUTH = (255, 0, 0), (0, 0, 255)


def film_in_colours(cells):
    """Give each result a video with plain panes. Returns the colour of each restored pane."""
    colours = {}
    for index, cell in enumerate(cells):
        colour = colours[cell.method, cell.degradation] = (0, 250 - 40 * index, 0)
        panes = np.array([[BICUBIC, colour, TRUTH]], np.uint8).repeat(32, 0).repeat(32, 1)
        video.encode([panes] * 4, cell.samples()[HOSTILE] / "clip.mp4", 25)
    return colours


def played(advice):
    """The colours of the panes that can be seen, once the video has drawn them."""
    advice.locator("canvas[width='32']").first.wait_for()
    # Chromium warns if one canvas is read twice.
    read = """all => all.map((canvas) => {
        const copy = new OffscreenCanvas(32, 32).getContext("2d");
        copy.drawImage(canvas, 0, 0);
        return [...copy.getImageData(16, 16, 1, 1).data];
    })"""
    return np.array(advice.locator("canvas:visible").evaluate_all(read))[:, :3]


@pytest.mark.slow
def test_the_best_method_plays_beside_the_ground_truth_by_each_metric(browser, tmp_path):
    params = fabricated.params(metrics=("psnr", "lpips_alex", "vmaf"))
    cells = results.load(fabricated.results(tmp_path / "results", extra=["lpips_alex"]))
    colours = film_in_colours(cells)
    page.write(params, cells, tmp_path / "report", {})
    shown, heard = open_page(browser, tmp_path / "report", 1440)
    if not shown.evaluate(
        "document.createElement('video').canPlayType('video/mp4; codecs=avc1.64001f')"
    ):
        pytest.skip("needs a Chromium that plays H.264")
    assert shown.locator(".missing-metric").inner_text().endswith(f"{fabricated.SKIPPED['vmaf']}.")

    advice, winners = shown.locator(".column:not(.off)"), set()
    for button, metric, sign in ("PSNR", "psnr", 1), ("LPIPS", "lpips_alex", -1):
        shown.get_by_role("button", name=button).click()
        for degradation in fabricated.DEGRADATIONS:
            shown.locator(".summary:visible th", has_text=degradation).click()
            rivals = [c for c in cells if c.degradation == degradation and c.network != "bicubic"]
            best = max(rivals, key=lambda cell: sign * cell.lead.metrics[metric]).method
            assert played(advice) == pytest.approx(
                np.array([colours[best, degradation], TRUTH]), abs=16
            )
            winners.add(best)
            again = f'.pair[data-degradation="{degradation}"] [data-method="{best}"] video'
            source = advice.locator("video").get_attribute("src")
            assert shown.locator(again).get_attribute("src") == source
    assert len(winners) == 2

    advice.get_by_role("button", name="Enlarge").click()
    assert played(advice)[1:] == pytest.approx(np.array([TRUTH, BICUBIC]), abs=16)
    reached = []
    for key in "Tab", "Tab", "Shift+Tab", "Shift+Tab":
        shown.keyboard.press(key)
        reached.append(shown.get_by_role("dialog").locator(":focus").inner_text())
    assert reached == ["Pause", "Close", "Pause", "Close"]
    shown.keyboard.press("Escape")
    assert shown.locator(":focus").inner_text() == "Enlarge"
    advice.get_by_role("button", name="Pause").click()
    assert advice.locator("video").evaluate("video => video.paused") and heard == []
    shown.context.close()


def test_a_metric_that_only_some_results_lack_is_counted(cells):
    lacking = cells[0].lead.model_copy(update={"skipped": {"ssim": "needs larger frames"}})
    changed = [cells[0].model_copy(update={"protocols": {"y": lacking}}), *cells[1:]]
    assert missing_metrics.sentences(workspace(), cells) == []
    assert missing_metrics.sentences(workspace(), changed) == [
        "Not scored for 1 of 8 results: SSIM needs larger frames."
    ]


@pytest.mark.slow
def test_forty_methods_fit_a_phone_and_a_desktop(browser, cells, tmp_path):
    tiny = next(cell for cell in cells if (cell.method, cell.degradation) == ("tiny", "bi_x4"))
    names = [f"a_rather_long_name_of_a_method_of_mine_{index}" for index in range(37)]
    # Copies without sample images or frame scores keep the page quick to write.
    copies = [tiny.model_copy(update={"method": name, "folder": tmp_path / name}) for name in names]
    params = workspace(ENTRIES | dict.fromkeys(names, ENTRIES["tiny"]))
    on_one_pair = [cell for cell in cells if cell.degradation == "bi_x4"]
    page.write(params, on_one_pair + copies, tmp_path / "report", {})
    shown, heard = open_page(browser, tmp_path / "report", 1440)
    dots = shown.locator(".summary .dot").evaluate_all(
        "all => all.map((one) => one.style.background)"
    )
    assert len(set(dots)) == 40
    for width in 1440, 768, 360:
        shown.set_viewport_size({"width": width, "height": 900})
        assert shown.evaluate("document.documentElement.scrollWidth") == width
        box = shown.locator(".summary .best").bounding_box()
        assert box["x"] + box["width"] <= width
        table = shown.locator(".glance .scroll")  # no row is hidden in an inner scroll
        assert table.evaluate("box => box.scrollHeight <= box.clientHeight")
    assert heard == []
    shown.context.close()


def test_a_suite_labels_miniatures_and_has_no_column_for_an_unscored_metric(cells):
    params = workspace()
    suite = Suite(
        title="All",
        methods=["bicubic", "tiny"],
        corpora=["parallax"],
        degradations=["crf25_x4"],
        metrics=["psnr", "niqe"],
    )
    table = tables.suite(params.model_copy(update={"suites": {"all": suite}}), "all", cells)
    console = Console(file=io.StringIO(), width=80)
    console.print(formats.terminal(table, 80))
    for_paper = latex.latex(table)
    assert r"BasicVSR$^\mathrm{m}$ &" in for_paper and r"$^\mathrm{m}$~miniature" in for_paper
    assert "NIQE" not in for_paper
    for text in formats.markdown(table), console.file.getvalue():
        assert "BasicVSR (miniature)" in text and "x264 at CRF" in text and "NIQE" not in text
    assert "Not scored: niqe." in console.file.getvalue()
