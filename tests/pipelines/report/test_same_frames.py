"""Methods are ranked only on the same frames: a missing value is never an advantage."""

import io
import json
import re

import numpy as np
import pandas as pd
import pytest
from rich.console import Console

from pipelines.evaluation import results, same_frames
from pipelines.evaluation.pair_scores import ClipResult, combine
from pipelines.evaluation.score import ClipScore, LeftOut
from pipelines.report.analysis import answer, claims, compare, statistics, tables
from pipelines.report.analysis.lineup import Lineup
from pipelines.report.render import formats
from pipelines.runtime.tracking import model_registry
from tests.support import fabricated
from tests.support.claims import NARROW, WIDE, checked, tree

PARAMS = fabricated.params(["bi_x4"], metrics=["psnr"])
STEADY, FAILS = "basicvsr_bi", "basicvsr_crf25"
NAN = float("nan")
WHOLE = {"a": [30, 30], "b": [31, 31], "hard": [20, 10]}
RUINED = {"a": [29, 29], "b": [30, 30], "hard": [19, NAN]}
"""Worse on every frame, but its mean over the frames with a value is the higher one."""


def write(root, method, psnr_by_clip, **about):
    """Store a result as the stage `score` does, which leaves out the frames that are NaN."""
    clips, all_rows = [], []
    for clip, values in psnr_by_clip.items():
        rows = [
            {"clip": clip, "frame": frame, "protocol": "y", "metric": "psnr", "value": value}
            for frame, value in enumerate(values)
            if value is not NAN
        ]
        means = {"psnr": np.nanmean(values)} if rows else {}
        left_out = {"psnr": LeftOut(values.count(NAN), "it is nan")} if NAN in values else {}
        score = ClipScore(clip, "y", rows, means, {}, len(values), 0, {}, left_out)
        clips.append(ClipResult(clip, [score], len(values), {}))
        all_rows += rows
    cell = {"method": method, "corpus": "parallax", "degradation": "bi_x4"}
    restored = results.Restored(**cell, network="mine", split="test", applicable=True, **about)
    folder = root.joinpath("results", *cell.values())
    results.write(folder, combine(restored, clips, {"y": {}}, {}), all_rows, {})


def current(root):
    return same_frames.current(results.load(root / "results"))


@pytest.mark.parametrize(
    ("fails", "about"),
    [
        (RUINED, {}),
        (RUINED | {"hard": [NAN, NAN]}, {}),
        ({"a": [29], "b": [30], "hard": [19]}, {"partial": True}),
    ],
)
def test_a_method_that_lacks_frames_wins_nowhere(tmp_path, fails, about):
    write(tmp_path, "bicubic", {clip: [9, 9] for clip in WHOLE})
    write(tmp_path, STEADY, WHOLE)
    write(tmp_path, FAILS, fails, **about)
    stored = {cell.method: cell.lead.metrics["psnr"] for cell in results.load(tmp_path / "results")}
    assert max(stored, key=stored.get) == FAILS
    cells = current(tmp_path)
    assert same_frames.current(cells) == cells

    page, _ = fabricated.page(PARAMS, tmp_path / "results", out := tmp_path / "report")
    rows = page.findall(".//table[@class='answer summary']/tbody/tr[@data-method]")
    assert [row.get("data-method") for row in rows] == [STEADY, "bicubic"]
    assert page.find(".//*[@class='unranked']").text.startswith(f"{FAILS} is not ranked")
    # Without a rival, the other trained method is not marked as the best either.
    assert re.search(rf"\| [^|]*{STEADY}[^|]* \| 25.33", (out / "report.md").read_text())
    assert not re.search(r"\| \*\*\d", (out / "report.md").read_text())
    assert r"\textbf" not in (out / "latex/first_look.tex").read_text()
    table = pd.read_csv(out / "results.csv")
    mean = table[(table.method == FAILS) & table["clip"].isna()].iloc[0]
    assert pd.isna(mean.difference) and pd.isna(mean.value) == (not about)
    rows = json.loads((out / "dvc/scores.json").read_text())
    assert [row["method"].split()[0] for row in rows if "psnr" in row] == ["bicubic", STEADY]
    assert model_registry.best(PARAMS, "first_look", cells) == STEADY
    (compared,) = compare.compare(PARAMS, cells, [STEADY, FAILS], ["psnr"])
    assert compared.rows[1].values[0].difference is None
    console = Console(file=io.StringIO(), width=200)
    formats.show_answers(PARAMS, cells, console)
    said = rf"{STEADY}\)? is the only method trained here.*{FAILS} is not ranked"
    assert re.search(said, console.file.getvalue(), re.DOTALL)


def test_frames_that_no_method_has_a_value_on_harm_none(tmp_path):
    write(tmp_path, STEADY, WHOLE | {"hard": [20, NAN]})
    write(tmp_path, FAILS, RUINED)
    ((ranking,),) = answer.by_metric(PARAMS, current(tmp_path))
    assert [(each.method, each.value) for each in ranking.ranked] == [(STEADY, 27), (FAILS, 26)]


def test_as_many_missing_frames_are_not_the_same_frames(tmp_path):
    write(tmp_path, STEADY, WHOLE | {"hard": [NAN, 10]})
    write(tmp_path, FAILS, RUINED)
    for cell in current(tmp_path):
        assert not cell.lead.metrics and "has no value on some frames" in cell.lead.skipped["psnr"]
        assert [clip for clip, scores in cell.lead.clips.items() if scores.metrics] == ["a", "b"]


def test_an_outdated_result_takes_no_mean_from_a_current_one(tmp_path):
    write(tmp_path, STEADY, WHOLE)
    write(tmp_path, FAILS, RUINED)
    steady, fails = results.load(tmp_path / "results")
    cells = [steady.model_copy(update={"outdated": "an edit"}), fails]
    assert same_frames.on_same_frames(cells) == cells


def test_a_seed_that_ruins_a_clip_is_not_averaged_away(tmp_path):
    params = checked(tree())
    for name in *WIDE, *NARROW:
        write(tmp_path, name, RUINED if name == WIDE[1] else WHOLE)
    cells = current(tmp_path)
    (finding,) = claims.findings(params, cells)
    assert finding.verdict == claims.NO_RESULT and f"{WIDE[1]} has no value on some" in finding.why
    assert statistics.over_seeds([cell for cell in cells if cell.method in WIDE], "y") == {}
    pairs = [tables.Pair("parallax", "bi_x4", "y")]
    (ranking,) = answer.answers(Lineup(params), pairs, [*WIDE, *NARROW], cells, fewest=1)
    assert {each.method for each in ranking.ranked} == {NARROW[0]} and ranking.best.seeds.n == 3
