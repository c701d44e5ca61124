"""A viewer study, from the page to the report, and a paper's figure. All votes are simulated."""

import csv
import itertools
import shutil
from collections import Counter

import numpy as np
import pandas as pd
import pytest
from PIL import Image
from scipy.special import expit

from pipelines import results
from pipelines.clips.store import ClipAttributes, ClipWriter, assemble
from pipelines.report.analysis import answer, tables
from pipelines.report.render import page as report
from pipelines.report.render import strip
from pipelines.report.viewers import page, preferences, scaling, votes
from pipelines.support.errors import VSRError
from tests.support import fabricated

PARAMS = fabricated.params()
SUITE = next(iter(PARAMS.suites))
GREYS = dict(zip(fabricated.METHODS, (40, 120, 200), strict=True))


def store(path, grey):
    """Three frames per clip: red tells the method, and green the time."""
    for clip in fabricated.CLIPS:
        with ClipWriter(path.with_name("parts"), clip) as writer:
            for t in range(3):
                writer.append({"rgb": np.full((48, 64, 3), (grey, t, 0), np.uint8)})
            writer.finish(ClipAttributes("test", 50, 48, 64))
    assemble(path.with_name("parts"), fabricated.CLIPS, path)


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


def simulate(rng, viewers, clips, spread):
    """Votes on four methods, whose quality differs from viewer to viewer and from clip to clip."""
    quality = np.array([-0.8, -0.1, 0.2, 0.7])
    quality = quality + rng.normal(0, spread, (viewers, 1, 4)) + rng.normal(0, spread, (clips, 4))
    return pd.DataFrame(
        [
            (
                v,
                c,
                *((a, b) if rng.random() < expit(quality[v, c, a] - quality[v, c, b]) else (b, a)),
            )
            for v, c in np.ndindex(viewers, clips)
            for a, b in itertools.combinations(range(4), 2)
        ],
        columns=["viewer", "clip", "winner", "loser"],
    )


@pytest.mark.slow
@pytest.mark.sampled(2)
@pytest.mark.parametrize("spread", [0.3, 0.15])
def test_intervals_cover_the_true_scores(spread):
    rng, covered = np.random.default_rng(0), []
    for _ in range(500):
        found = scaling.scores(simulate(rng, 15, 8, spread)).values()
        covered += [
            low <= true <= high
            for true, (_, low, high) in zip([-0.8, -0.1, 0.2, 0.7], found, strict=True)
        ]
    assert 0.92 <= np.mean(covered) <= 0.98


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
    assert strip._wrap_name("realesr_animevideo_v3") == "realesr_animevideo_\nv3"
    assert strip._wrap_name("lite_clean") == "lite_clean"
