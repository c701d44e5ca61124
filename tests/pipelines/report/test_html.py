"""The report's page as a file: its values, its bytes and what it refers to. test_page.py opens it
in a browser.
"""

from __future__ import annotations

import re
import shutil
from pathlib import Path

import pandas as pd
import pytest

from pipelines.evaluation import results as reading
from pipelines.params import Params, Raft, Sam
from pipelines.report.analysis import answer, tables
from pipelines.report.render import charts, page
from tests.support import choices, fabricated
from tests.support.fabricated import CLIPS, HOSTILE, VERSIONS


@pytest.fixture
def params() -> Params:
    return fabricated.params()


@pytest.fixture
def results(tmp_path: Path) -> Path:
    """Three methods on two pairs."""
    return fabricated.results(tmp_path / "results")


@pytest.mark.slow
def test_the_pages_numbers_are_the_csvs(params: Params, results: Path, tmp_path: Path) -> None:
    root, _ = fabricated.page(params, results, tmp_path)
    rows = pd.read_csv(tmp_path / "results.csv", keep_default_na=False, dtype=str)
    key = ["method", "corpus", "degradation", "protocol", "metric", "clip"]
    value = rows[rows["value"] != ""].set_index(key)["value"].map(float)
    seen = 0
    for table in root.iter("table"):
        for row in table.iter("tr"):
            for cell in row.findall("td[@data-value]"):
                about = {**table.attrib, **row.attrib, **cell.attrib}
                expected = value[tuple(about[f"data-{name}"] for name in key)]
                shown = next(cell.iter("data"))
                assert float(about["data-value"]) == float(shown.get("value", "nan")) == expected
                assert shown.text == tables.heading(about["data-metric"]).write(expected)
                seen += 1
    assert seen == 2 * 2 + 3 * 2 * 2 + 2 * 2 * (len(CLIPS) + 1) * 3 * 2 + 2 * 2 * 3 * 2
    tiles = list(root.iterfind(".//div[@class='tiles']//data"))
    assert len(tiles) == 2 * len(CLIPS) * 3
    assert {float(found.get("value", "nan")) for found in tiles} <= set(value)


@pytest.mark.slow
def test_the_page_needs_nothing_else(params: Params, results: Path, tmp_path: Path) -> None:
    root, text = fabricated.page(params, results, tmp_path)
    for element in root.iter():
        assert (
            element.tag.rpartition("}")[2] not in {"iframe", "object", "embed", "link"}
            or element.get("href") == "data:,"
        )
        for name, link in element.attrib.items():
            assert not name.startswith("on"), element.tag
            if name.rpartition("}")[2] in {"src", "href", "srcset", "action"}:
                assert link.startswith(("#", "data:")), link
    assert not re.findall(r"url\((?!#)|@import", text)
    ids = [element.get("id") for element in root.iter() if element.get("id")]
    assert len(ids) == len(set(ids))
    targets = {
        link[1:]
        for element in root.iter()
        for link in element.attrib.values()
        if re.fullmatch(r"#[\w-]+", link)
    }
    assert {target for target in targets if not re.fullmatch(r"[0-9a-f]{3,8}", target)} <= set(ids)
    labelled = [
        element.get("aria-labelledby") for element in root.iter() if element.get("aria-labelledby")
    ]
    assert set(labelled) <= set(ids)
    assert all(image.get("alt") for image in root.iter("img"))


@pytest.mark.slow
def test_hostile_names_stay_text(params: Params, results: Path, tmp_path: Path) -> None:
    root, text = fabricated.page(params, results, tmp_path)
    assert "<img src=x" not in text
    assert HOSTILE in {(head.text or "").strip() for head in root.iter("th")}
    assert "<img" not in (tmp_path / "report.md").read_text()


@pytest.mark.slow
def test_the_same_results_give_the_same_bytes(
    params: Params, results: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    page.write(params, reading.load(results), tmp_path / "a", VERSIONS)
    moved = tmp_path / "elsewhere"
    shutil.copytree(results, moved / "results")
    monkeypatch.chdir(moved)
    page.write(params, reading.load(Path("results")), Path("b"), VERSIONS)
    for name in ("index.html", "report.md", "results.csv"):
        first = (tmp_path / "a" / name).read_bytes()
        assert first == (moved / "b" / name).read_bytes()
        assert str(tmp_path).encode() not in first


@pytest.mark.slow
def test_stand_ins_and_starts_are_said_openly(
    params: Params, results: Path, tmp_path: Path
) -> None:
    first, tuned = params.experiments.values()
    first = first.model_copy(update={"start": "spynet_parallax", "prior": "segments"})
    tuned = tuned.model_copy(update={"prior": "compressed_motion"})
    experiments = {"basicvsr_bi": first, "basicvsr_crf25": tuned}
    params = params.model_copy(update={"experiments": experiments})
    _, text = fabricated.page(params, results, tmp_path)
    for said in (
        "a classical method instead of Segment Anything",
        "a classical method instead of RAFT",
        "trained here on parallax",
    ):
        assert said in text
    sam = Sam(
        backend="sam",
        weights="sam_vit_b",
        points_per_side=8,
        masks_per_point=3,
        pred_iou_threshold=0.88,
        stability_threshold=0.95,
        nms_threshold=0.7,
        max_masks=64,
        batch=64,
    )
    raft = Raft(backend="raft", weights="raft_small", updates=12, enlarge=1, batch=8)
    priors = {name: sam if name == "segments" else raft for name in params.priors}
    starts = {
        key: value.model_copy(update={"training": None, "weights": "spynet_published"})
        for key, value in params.starts.items()
    }
    learned = params.model_copy(update={"priors": priors, "starts": starts})
    _, text = fabricated.page(learned, results, tmp_path)
    assert "a classical method instead" not in text
    assert "sam_vit_b" in text
    assert "pretrained weights spynet_published" in text


@pytest.mark.slow
def test_the_page_begins_with_the_answer(params: Params, results: Path, tmp_path: Path) -> None:
    root, text = fabricated.page(params, results, tmp_path)
    cells = reading.load(results)
    said = answer.sentence(answer.by_metric(params, cells)[0])
    assert "".join(root.find(".//p[@id='answer']").itertext()) == said  # type: ignore[union-attr]
    assert said in (tmp_path / "report.md").read_text()
    assert text.index('class="answer summary"') < text.index(said)
    assert text.index(said) < text.index('class="answer ranking"') < text.index('class="suite"')
    captions = root.findall(".//div[@class='crops']//span")
    labels = [caption.findtext("small") or caption.findtext("b") for caption in captions]
    assert "BasicVSR (miniature)" in [caption.findtext("b") for caption in captions]
    first = answer.by_metric(params, cells)[0][0]
    assert labels == ["bicubic", first.best.method, "ground truth"]


def test_every_method_has_a_look_of_its_own() -> None:
    known = Params.model_validate(choices.shipped())
    looks = [
        (one.colour, one.marker) for one in charts.series(list(known.tested), set(known.baselines))
    ]
    assert len(set(looks)) == len(looks)


@pytest.mark.slow
def test_legends_and_rows_are_of_what_was_run(
    params: Params, results: Path, tmp_path: Path
) -> None:
    shutil.rmtree(results / "basicvsr_crf25")
    shutil.rmtree(results / "basicvsr_bi" / "parallax" / "crf25_x4")
    root, text = fabricated.page(params, results, tmp_path)
    legends = [
        ["".join(item.itertext()).split()[-1] for item in found.iter("li")]
        for found in root.iterfind(".//ul[@class='legend']")
    ]
    assert legends == [["bicubic", "basicvsr_bi"]] * 3 + [["bicubic"]]
    assert (
        'data-method="basicvsr_crf25"' not in text
        and "Without results: basicvsr_crf25 (not run)." in text
    )
    assert "Not run: the method basicvsr_crf25 of params.yaml" in text


@pytest.mark.slow
def test_backticks_become_code(params: Params, results: Path, tmp_path: Path) -> None:
    fabricated.change(results, "basicvsr_bi", "bi_x4", notes=["run `make <demo>` again"])
    root, _ = fabricated.page(params, results, tmp_path)
    assert "make <demo>" in {found.text for found in root.iter("code")}
