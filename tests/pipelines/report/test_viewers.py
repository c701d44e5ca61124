"""A viewer study, from the page to the report, and a paper's figure. All votes are simulated."""

import csv
import itertools
import shutil
import zipfile
from collections import Counter

import numpy as np
import pandas as pd
import pytest
from matplotlib import font_manager, style
from PIL import Image
from scipy.optimize import brentq
from scipy.special import expit, logit

from pipelines.clips.store import ClipAttributes, ClipWriter, assemble
from pipelines.evaluation import results
from pipelines.report.analysis import answer, tables
from pipelines.report.render import fonts, latex_layout, strip
from pipelines.report.render import page as report
from pipelines.report.render.latex_text import escape
from pipelines.report.viewers import page, preferences, scaling, votes
from pipelines.support.errors import VSRError
from tests.support import fabricated

PARAMS = fabricated.params()
SUITE = next(iter(PARAMS.suites))
GREYS = dict(zip(fabricated.METHODS, (40, 120, 200), strict=True))


def store(path, grey, size=(48, 64), clips=fabricated.CLIPS):
    """Three frames per clip: red tells the method, and green the time."""
    for clip in clips:
        with ClipWriter(path.with_name("parts"), clip) as writer:
            for t in range(3):
                writer.append({"rgb": np.full((*size, 3), (grey, t, 0), np.uint8)})
            writer.finish(ClipAttributes("test", 50, *size))
    assemble(path.with_name("parts"), clips, path)


@pytest.fixture
def cells(tmp_path):
    fabricated.results(tmp_path / "results")
    found = [cell for cell in results.load(tmp_path / "results") if cell.degradation == "bi_x4"]
    for cell in found:
        store(tmp_path / cell.store, GREYS[cell.method])
    return [cell.model_copy(update={"inputs": {cell.store: cell.method}}) for cell in found]


@pytest.fixture
def written(tmp_path, cells):
    return page.write(tmp_path, PARAMS, SUITE, cells, clips=2, frames=9, trials=60)


@pytest.fixture
def ballot(tmp_path, written):
    """A file in which two viewers always prefer the brighter video."""
    stimuli = votes._KEY.validate_json(written[1].read_bytes())
    lines = [
        f"{viewer},{a.code},{b.code},{'left' if GREYS[a.method] > GREYS[b.method] else 'right'}\n"
        for viewer in ("v1", "v2")
        for a, b in itertools.combinations(stimuli, 2)
        if a.clip == b.clip
    ]
    (file := tmp_path / "votes/a.csv").write_text("viewer,left,right,chosen\n" + "".join(lines))
    return file


@pytest.mark.slow
def test_votes_go_from_the_page_to_the_report(tmp_path, cells, written, browser):
    index, _ = written
    everything = index.read_text() + " ".join(path.name for path in index.parent.rglob("*"))
    assert not [method for method in GREYS if method in everything]
    tab = browser.new_page()
    tab.goto(index.as_uri())
    for number in range(6):
        if number == 3:
            tab.reload()
        tab.wait_for_selector("#left:enabled")
        assert f"{number + 1} of 6" in tab.inner_text("#status")
        tab.screenshot(path=tmp_path / "screen.png")
        boxes = [canvas.bounding_box() for canvas in tab.locator("canvas").all()]
        assert [(box["width"], box["height"]) for box in boxes] == [(64, 48)] * 2
        with Image.open(tmp_path / "screen.png") as screen:
            left, right = (screen.getpixel((box["x"] + 9, box["y"] + 9)) for box in boxes)
        assert left[1] == right[1]
        assert {left[0], right[0]} < {*GREYS.values()}
        tab.keyboard.press("f" if left > right else "j")
    with tab.expect_download() as download:
        tab.keyboard.press("s")
    download.value.save_as(file := tmp_path / "votes/mine.csv")
    rows = list(csv.DictReader(file.read_text().splitlines()))
    assert Counter(row["left"] for row in rows) == Counter(row["right"] for row in rows)
    report.publish(PARAMS, tmp_path, cells)
    tab.goto((tmp_path / "report/index.html").as_uri())
    shown = tab.locator("section[aria-labelledby=viewers-1] tbody tr").all_inner_texts()
    assert [row.split()[:2] for row in shown[:3]] == [
        ["basicvsr_crf25", "100%"],
        ["basicvsr_bi", "50%"],
        ["bicubic", "0%"],
    ]


@pytest.mark.parametrize(
    "save",
    [
        lambda text: text.replace(",", ";").replace("\n", ";\r\n").encode("utf-8-sig"),
        lambda text: text.replace(",", "\t").encode("utf-16"),
        lambda text: f"sep=,\n{text.upper()},,,\n".encode(),
        lambda text: (text + text).replace(",", " , ").encode(),
    ],
)
def test_a_file_of_a_spreadsheet_reads_the_same(tmp_path, ballot, save):
    before = votes.read(tmp_path)
    ballot.write_bytes(save(ballot.read_text()))
    assert votes.read(tmp_path) == before
    assert len(before) == 12


@pytest.mark.parametrize(("old", "new"), [("v1,s", "v1,x"), ("t\nv1", "\nv1"), ("chosen", "x")])
def test_a_damaged_file_is_named(tmp_path, ballot, old, new):
    ballot.write_text(ballot.read_text().replace(old, new, 1))
    with pytest.raises(VSRError, match="a.csv"):
        votes.read(tmp_path)


def test_votes_in_an_archive_count_and_other_files_are_named(tmp_path, cells, ballot, caplog):
    before = votes.read(tmp_path)
    with zipfile.ZipFile(tmp_path / "votes/lab.ZIP", "w", zipfile.ZIP_DEFLATED) as archive:
        archive.write(ballot, "day 1/a.csv")
        archive.writestr("__MACOSX/day 1/._a.csv", b"\0\5\26\7")
        archive.writestr("more.7z", b"")
    ballot.rename(tmp_path / "votes/a.csv.gz")
    assert votes.read(tmp_path) == before
    (study,) = preferences.studies(tmp_path, PARAMS, cells)
    for text in study.summary, caplog.text:
        assert "archives: votes/a.csv.gz and votes/lab.ZIP/more.7z." in text
    (tmp_path / "votes/cut.zip").write_bytes(b"PK")
    with pytest.raises(VSRError, match="cut.zip is damaged"):
        votes.read(tmp_path)


@pytest.mark.slow
def test_large_videos_leave_the_buttons_in_the_window(tmp_path, cells, browser):
    for cell in cells:
        store(tmp_path / cell.store, GREYS[cell.method], size=(720, 1280))
    index, _ = page.write(tmp_path, PARAMS, SUITE, cells, clips=2, frames=1, trials=1)
    tab = browser.new_page()
    tab.goto(index.as_uri())
    tab.wait_for_selector("#left:enabled")
    for width, height in (1536, 730), (1280, 600), (390, 660):
        tab.set_viewport_size({"width": width, "height": height})
        for button in "#left", "#right", "#save":
            box = tab.locator(button).bounding_box()
            assert box["y"] + box["height"] <= height and box["x"] + box["width"] <= width
    assert tab.locator("canvas").first.bounding_box()["width"] == 1280
    assert tab.is_visible("#cropped")
    panes = tab.locator("#videos > div")
    panes.first.evaluate("pane => pane.scrollTo(30, 40)")
    for _ in range(2):  # the other pane follows in the next frame
        tab.evaluate("new Promise(requestAnimationFrame)")
    assert panes.last.evaluate("pane => [pane.scrollLeft, pane.scrollTop]") == [30, 40]


def test_votes_count_while_their_frames_are_current(tmp_path, cells, ballot):
    def rated(**update):
        changed = [
            cell.model_copy(update=update) if cell.method == "bicubic" else cell for cell in cells
        ]
        (study,) = preferences.studies(tmp_path, PARAMS, changed)
        assert ("outdated" in study.summary) == ("bicubic" not in study.rates)
        return "bicubic" in study.rates

    assert rated(inputs={})  # another store, with the same frames
    assert not rated(outdated="an edit")
    store(tmp_path / next(cell.store for cell in cells if cell.method == "bicubic"), 41)
    assert not rated(inputs={})
    shutil.rmtree(tmp_path / "data")
    assert rated()


def test_two_methods_get_the_closed_form():
    table = pd.DataFrame({"viewer": "v", "clip": "c", "winner": [*"aaab"], "loser": [*"bbba"]})
    assert scaling.scores(table)["a"] == (pytest.approx(np.log(3.5 / 1.5) / 2), None, None)
    assert scaling.preference(table, "b").value == 0.25
    assert not scaling.scores(table.assign(winner=[*"aacc"], loser=[*"bbdd"]))


def test_unanimous_votes_are_more_certain_than_a_majority():
    table = pd.DataFrame(
        [(viewer, clip, "a", "b") for viewer, clip in np.ndindex(10, 4)],
        columns=["viewer", "clip", "winner", "loser"],
    )
    majority = table.copy()
    majority.loc[::5, ["winner", "loser"]] = ["b", "a"]
    assert 0.5 < scaling.preference(majority, "a").low < scaling.preference(table, "a").low
    assert 0 < scaling.scores(majority)["a"].low < scaling.scores(table)["a"].low
    # Four clips have three degrees of freedom; n wins in a row bound the rate by 0.025 ** (1 / n).
    worth = 40 * (1.959964 / 3.182446) ** 2
    assert scaling.preference(table, "a") == pytest.approx((1, 0.025 ** (1 / worth), 1))


QUALITY = np.array([-0.8, -0.1, 0.2, 0.7])


def simulate(rng, viewers, clips, spread, quality=QUALITY):
    """Votes on methods whose quality differs from viewer to viewer and from clip to clip."""
    count = len(quality)
    quality = quality + rng.normal(0, spread, (viewers, 1, count))
    quality = quality + rng.normal(0, spread, (clips, count))
    viewer, clip, pair = np.indices((viewers, clips, count * (count - 1) // 2)).reshape(3, -1)
    a, b = np.array(list(itertools.combinations(range(count), 2)))[pair].T
    a_wins = rng.random(len(a)) < expit(quality[viewer, clip, a] - quality[viewer, clip, b])
    winner, loser = np.where(a_wins, a, b), np.where(a_wins, b, a)
    return pd.DataFrame({"viewer": viewer, "clip": clip, "winner": winner, "loser": loser})


@pytest.mark.long
@pytest.mark.parametrize("spread", [0.15, 0.3, 0.5])
def test_intervals_cover_the_true_scores(spread):
    rng, covered = np.random.default_rng(0), []
    for _ in range(500):
        found = scaling.scores(simulate(rng, 15, 8, spread)).values()
        covered += [
            low <= true <= high for true, (_, low, high) in zip(QUALITY, found, strict=True)
        ]
    print(f"covered: {np.mean(covered):.1%}")
    assert 0.92 <= np.mean(covered) <= 0.98


def coverage(viewers, clips, spread, rate):
    """The shares of 500 studies of two methods whose intervals cover the true rate and score."""
    # The true rate is the mean over all viewers and clips, whose four terms add up to this spread.
    nodes, weights = np.polynomial.hermite_e.hermegauss(41)
    lead = brentq(
        lambda x: np.average(expit(x + 2 * spread * nodes), weights=weights) - rate, 0, 60
    )
    rng, covered = np.random.default_rng(0), []
    for _ in range(500):
        table = simulate(rng, viewers, clips, spread, np.array([lead, 0]))
        _, low, high = scaling.preference(table, 0)
        _, low_score, high_score = scaling.scores(table)[0]
        covered.append([low <= rate <= high, low_score <= logit(rate) / 2 <= high_score])
    return np.mean(covered, axis=0)


@pytest.mark.slow
@pytest.mark.long
def test_intervals_cover_the_truth_if_one_method_wins_nearly_always():
    assert min(coverage(10, 4, 0.3, 0.97)) >= 0.92


@pytest.mark.long
@pytest.mark.parametrize("rate", [0.6, 0.8, 0.95, 0.99, 0.999])
@pytest.mark.parametrize(("viewers", "clips", "spread"), [(10, 4, 0), (10, 4, 0.5), (15, 8, 0.5)])
def test_intervals_cover_the_true_preference(viewers, clips, spread, rate):
    of_rate, of_score = coverage(viewers, clips, spread, rate)
    print(f"covered: {of_rate:.1%} of rates, {of_score:.1%} of scores")
    assert min(of_rate, of_score) >= 0.92


def test_the_figure_shows_the_chosen_frame_of_each_method(tmp_path, cells):
    store(tmp_path / "data/hr" / cells[0].corpus, 250)
    store(tmp_path / "data/lr" / cells[0].corpus / "bi_x4", 0)
    arguments = tmp_path, cells, tables.heading("psnr"), fabricated.HOSTILE, 2
    files, _ = strip.draw(*arguments, (8, 8, 16, 16))
    (tmp_path / "strip.png").write_bytes(files["png"])
    with Image.open(tmp_path / "strip.png") as image:
        large = {colour[:2] for count, colour in image.getcolors(2**16) if count > 10_000}
    assert large >= {(grey, 2) for grey in (*GREYS.values(), 250)}
    assert files["pdf"].startswith(b"%PDF")
    with pytest.raises(VSRError, match="64x48"):
        strip.draw(*arguments, (60, 8, 16, 16))


def test_a_perceptual_metric_leads_its_suite_and_disagrees(cells):
    params = PARAMS.model_copy(deep=True)
    for entry in *params.suites.values(), *params.tests.corpora.values():
        entry.metrics.insert(0, "dists")
    for cell in cells:
        for scores in cell.lead, *cell.lead.clips.values():
            scores.metrics["dists"] = scores.metrics["psnr"] / 100
    worst = min(cells, key=lambda cell: cell.lead.metrics["psnr"]).method
    assert answer.by_metric(params, cells)[0][0].recommended.method == worst
    assert f"DISTS prefers {worst}" in answer.disagreements(params, cells)[0]


def test_a_long_name_in_a_figure_breaks_after_an_underscore():
    width = strip._inches("realesr_animevideo_v")
    assert strip._wrap("realesr_animevideo_v3", width) == ["realesr_animevideo_", "v3"]
    assert strip._wrap("lite_clean", width) == ["lite_clean"]


@pytest.mark.parametrize(("size", "box"), [((256, 96), (0, 0, 48, 48)), ((48, 64), (0, 0, 60, 6))])
def test_labels_stay_inside_the_figure_and_apart(size, box):
    image = np.zeros((*size, 3), np.uint8)
    whole = strip._Panel(image, "VID_20240612_181500_" + "W" * 60, "frame 100")
    tiles = [
        strip._Panel(image, "a_long_name_of_a_method_" * count, "27.24 dB") for count in (1, 3)
    ]
    with style.context(["default", strip._STYLE]):
        figure = strip._figure(whole, tiles * 3, box)
        figure.draw_without_rendering()
    labels = [axes.xaxis.label.get_window_extent() for axes in figure.axes]
    images = [axes.get_window_extent() for axes in figure.axes]
    for label in labels:
        assert figure.bbox.contains(*label.min) and figure.bbox.contains(*label.max)
        assert label.count_overlaps(labels + images) == 1  # only itself


@pytest.mark.filterwarnings("error")
def test_a_name_that_no_font_has_is_left_out_and_explained(monkeypatch, caplog):
    monkeypatch.setattr(font_manager, "findSystemFonts", list)
    image = np.zeros((8, 8, 3), np.uint8)
    families, (panel,) = strip._with_fonts([strip._Panel(image, "街道", "ΔE")])
    assert (families, panel.name, panel.detail) == (["DejaVu Sans"], "", "ΔE")
    assert "no installed font can draw '街道'" in caplog.text


def test_an_installed_font_supplies_what_the_default_lacks(monkeypatch):
    stix = str(font_manager.findfont("STIXGeneral"))  # it comes with matplotlib
    monkeypatch.setattr(font_manager, "findSystemFonts", lambda: ["/no/such/font.ttf", stix])
    assert fonts.families_for("の 街") == (["DejaVu Sans", "STIXGeneral"], {"街"})


def test_latex_spells_out_symbols_or_says_which_compiler_it_needs():
    assert escape("ΔE₀₀ ≤ 2°, µ² für Α") == (r"$\Delta$E$_0$$_0$ $\leq$ 2$^\circ$, $\mu$$^2$ für A")
    assert "xelatex" not in latex_layout.floating("a", escape("λ für Łódź"), [[]])
    assert (
        "xelatex or lualatex, and a font that has these characters: д街\n"
        in latex_layout.floating("a", escape("街"), [[escape("д")]])
    )
