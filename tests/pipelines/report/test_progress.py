"""The report says whether the trainings sufficed, from their records alone."""

import json
import shutil

import numpy as np
import pandas as pd
import pytest

from pipelines.report.analysis import (
    answer,
    budgets,
    facts,
    gains,
    progress,
    records,
    summary,
    tables,
    trainings,
)
from pipelines.report.analysis.lineup import Lineup
from pipelines.report.analysis.progress import AT_EDGE, IGNORES_NEIGHBOURS, IMPROVING, NOT_BEGUN
from pipelines.report.render import charts, learning_curves, page
from pipelines.training import history, loop
from pipelines.training.batches.samplers import Degraded
from pipelines.training.monitoring import curves
from pipelines.training.optimisation import schedules
from pipelines.training.restoration import Restoration
from tests.pipelines.report.test_lineup import comparison, experiment, printed, score, written
from tests.pipelines.training.test_failures import BLURRED, Sharpener, clips
from tests.support import moving

RISING = [0, 0.1, 0.4, 0.6, 0.75, 0.85, 0.9, 0.92, 0.92]
FLAT = [1.0] * 9
SEARCH = {
    "steps": 30,
    "points": [{"values": {"rate": rate}, "psnr": 20 + rate} for rate in (0.001, 0.003, 0.01)],
    "chosen": {"rate": 0.01},
    "at_edge": ["rate"],
}
SETTINGS = {"rate": 0.01, "optimiser.kind": "adamw", "precision": "bfloat16"}


def write_record(root, name, over_bicubic, steps=120, aims_at_psnr=True, **fields):
    """Write the record of a cosine training whose even validations have these gains."""
    history = {
        "steps": np.linspace(0, steps, len(over_bicubic)).astype(int).tolist(),
        "psnr": [20 + gain for gain in over_bicubic],
        "bicubic": 20,
        "halfway": round(0.27 * steps),
        "aims_at_psnr": aims_at_psnr,
    }
    settings = {f"training.{key}": value for key, value in SETTINGS.items()}
    record = {"run_key": f"key of {name}", "version": 2, "history": history, "params": settings}
    (root / "data/trained" / name).mkdir(parents=True, exist_ok=True)
    (root / "data/trained" / name / "model.json").write_text(json.dumps(record | fields))


@pytest.mark.slow
@pytest.mark.usefixtures("one_thread")
def test_real_trainings_are_marked_if_more_steps_help(tmp_path):
    hr = clips(tmp_path)

    def train(network, steps, rate, is_from_scratch=True):
        keys = {"iterations": steps, "validate_every": steps // 8, "rate": rate, "keep": "best"}
        keys |= {"batch": 1, "clip_length": 1, "groups": [], "ema": None, "degradation": BLURRED}
        recipe = moving.training(**keys)
        state = loop.fit(Restoration(network, recipe, Degraded(recipe, hr)), recipe)
        record = history.of_state(state, recipe)
        run = records.StageRun(budgets.Stage("", None, recipe), record, 0, steps)
        return progress.state_of([[run]], is_from_scratch), max(record["history"]["psnr"])

    assert train(Sharpener(), 8, 1e-5)[0] == NOT_BEGUN
    state, stopped_early = train(Sharpener(), 8, 0.05)
    assert state == IMPROVING and train(Sharpener(), 16, 0.05)[1] > stopped_early + 0.1
    state, finished = train(network := Sharpener(), 48, 0.5)
    assert state == progress.LEVELLED_OFF and train(Sharpener(), 96, 0.5)[1] < finished + 0.1
    assert train(network, 8, 1e-5, is_from_scratch=False)[0] == progress.LEVELLED_OFF


def test_a_cosine_spends_half_of_its_rate_in_about_a_quarter_of_the_steps():
    """The integral of 1 + cos(πx) is x + sin(πx) / π, which is one half at 0.2647."""
    cosine = moving.training(final_rate=0)
    assert schedules.halfway(cosine, 10_000, 10_000) == pytest.approx(2647, abs=1)
    assert schedules.halfway(moving.training(schedule="constant", rate=1), 100, 40) == 20


@pytest.mark.parametrize(
    ("start", "over_bicubic", "aims_at_psnr", "state"),
    [
        ("scratch", [0.12] * 9, True, NOT_BEGUN),  # PyTorch's bicubic, untrained
        ("lite", [0.12] * 9, True, progress.LEVELLED_OFF),
        ("scratch", RISING, True, IMPROVING),
        ("scratch", [-18, -11, -7, -5, -4, -3.5, -3.2, -3, -3], True, IMPROVING),  # no skip
        ("scratch", [-18, -3], True, progress.TOO_FEW),
        ("scratch", RISING[::4], True, progress.TOO_FEW),
        ("scratch", [0, 0.01], True, NOT_BEGUN),
        ("scratch", [0] + [-1] * 8, False, progress.OTHER_AIM),
        ("scratch", None, True, progress.UNRECORDED),
    ],
)
def test_the_state_of_a_curve(tmp_path, start, over_bicubic, aims_at_psnr, state):
    params = written(tmp_path, {"one": experiment(start=start)})
    if over_bicubic:
        write_record(tmp_path, "one", over_bicubic, 100, aims_at_psnr)
    assert progress.of_results(params, score(tmp_path, params, {"one": 1})).state == state


@pytest.mark.parametrize(
    ("rival", "said"),
    [
        (FLAT, "the ranking held"),
        ([0.8] * 9, "changed in the last half of the training: BasicVSR overtook EDVR."),
        ([0.5] * 9, "the ranking held"),  # it was overtaken in the first half
        (FLAT[:3], "not known, as there are too few validations"),
    ],
)
def test_whether_the_ranking_held(tmp_path, rival, said):
    params = comparison(tmp_path, degradations=["bi_x4"], training={"iterations": 120})
    write_record(tmp_path, "papers_basicvsr", RISING)
    write_record(tmp_path, "papers_edvr", rival)
    cells = score(tmp_path, params, {"papers_basicvsr": 1, "papers_edvr": 2})
    assert said in answer.sentence(answer.by_metric(params, cells)[0])


@pytest.mark.slow
def test_the_marks_are_in_every_format_take_no_rank_and_survive_a_pull(tmp_path):
    params = comparison(tmp_path, degradations=["bi_x4"], training={"iterations": 120})
    write_record(tmp_path, "papers_basicvsr", RISING, neighbours_gain=0.01, search=SEARCH)
    write_record(tmp_path, "papers_edvr", [0, *FLAT[1:]], neighbours_gain=0.42)
    write_record(tmp_path, "papers_rdg", [0.0] * 9)
    score(tmp_path, params, {"papers_basicvsr": 3, "papers_edvr": 2, "papers_rdg": 1})

    def published():
        cells = page.publish(params, tmp_path)
        return cells, {file.name: file.read_bytes() for file in (tmp_path / "report").rglob("*.*")}

    cells, files = published()
    of_basicvsr = IMPROVING, IGNORES_NEIGHBOURS, AT_EDGE
    assert [cell.caveats for cell in cells] == [of_basicvsr, (), (NOT_BEGUN,)]
    assert [gain.rank for gain in gains.of_cells(params, cells).values()] == [1, 2, 3]
    names = "index.html", "report.md", "papers.tex", "results.csv", "scores.json"
    for text in *(files[name].decode() for name in names), printed(params, cells).lower():
        assert all(mark in text for mark in progress.MARKS)
    for name in "index.html", "report.md", "papers-training.tex":
        for part in "AdamW", "bfloat16", "+0.42 dB", "no gain", "levelled off":
            assert part in files[name].decode()
    first = pd.read_csv(tmp_path / "report/training.csv").iloc[0]
    assert (first.rate, first.neighbours_gain) == (0.01, 0.01)
    assert first.search == "rate 0.01 of 0.001 to 0.01, at the edge (3 × 30 steps)"
    assert files["parallax-bi_x4-validation-psnr.pdf"].startswith(b"%PDF")
    shutil.rmtree(tmp_path / "data")
    assert published()[1] == files


def test_a_second_stage_continues_the_steps_and_the_time_of_the_first(tmp_path):
    first = experiment(iterations=40) | {"tested_under": []}
    params = written(tmp_path, {"first": first, "second": experiment(start="first", iterations=10)})
    for name, steps, speed in ("first", 40, 4.0), ("second", 10, 0.5):
        write_record(tmp_path, name, [0, 1, 2], steps)
        curves.write(tmp_path, f"key of {name}", {steps: {"steps_per_second": speed}})
    notes = ["trained for 10 steps on parallax/bi_x4", "kept step 5: 22.00 dB in validation"]
    cells = score(tmp_path, params, {"second": 1}, notes=notes)
    read, _ = learning_curves.read(params, cells)
    styles = charts.series_of(params, cells)
    by_step, by_time = learning_curves.of_results(Lineup(params), cells, read, styles)
    assert by_step.lines[0][0] == [0, 20, 40, 45, 50] and by_time.lines[0][0] == [0, 5, 10, 20, 30]
    marked_twice = progress.marked(progress.marked(cells, params), params)
    table = tables.suite(params, "all", marked_twice)
    assert table.notes == (
        "trained for 50 steps in 2 stages, the last 10 on parallax/bi_x4",
        "kept step 5 of the last stage: 22.00 dB in validation",
    )


def test_the_tables_give_the_values_that_a_search_chose(tmp_path):
    tune = {"batch": [3, 7], "crop": [16, 20]}
    params = comparison(tmp_path, degradations=["bi_x4"], training={"iterations": 120}, tune=tune)
    points = [{"values": {"batch": batch, "crop": 16}, "psnr": 20 + batch} for batch in (3, 7)]
    search = {"steps": 24, "points": points, "chosen": points[1]["values"], "at_edge": ["batch"]}
    write_record(tmp_path, "papers_basicvsr", RISING, search=search)
    cells = score(tmp_path, params, {"papers_basicvsr": 1, "papers_edvr": 2})
    tuned, not_pulled = rows = summary.how_trained(params, cells, [])
    assert tuned.samples == 7 * 120 and tuned.sample_size.endswith("× 16²")
    recipes = {
        each.name: each.recipe for each in facts.trained(params, trainings.tuned_recipes(rows))
    }
    assert recipes["papers_basicvsr"].startswith("120 steps of 7 crops")
    assert "not recorded" in not_pulled.tuning_cells()
