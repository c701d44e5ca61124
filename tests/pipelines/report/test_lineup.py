"""Who is ranked against whom: references, budgets and seeds, in every format of the report."""

from __future__ import annotations

import io
import json
import shutil

import numpy as np
import pandas as pd
import pytest
from rich.console import Console
from scipy import stats

from pipelines import params as schema
from pipelines.evaluation import results
from pipelines.params.comparisons.table import table as table_of_methods
from pipelines.report.analysis import answer, compare, gains, summary, tables
from pipelines.report.analysis.lineup import Lineup
from pipelines.report.analysis.statistics import between_methods
from pipelines.report.render import formats, latex, page
from pipelines.restoring.any_rate import RateChange
from pipelines.runtime.scheduler import readiness
from pipelines.runtime.tracking.model_registry import best
from pipelines.training.monitoring import curves
from tests.pipelines.report.test_summary import open_page
from tests.support import choices, fabricated

BASE = np.array([20.0, 24.0, 22.0])
JITTER = np.array([0.0, 0.01, -0.01])
LITE = {"method": "lite", "profile": "shipped", "weights": "lite_clean"}
BUDGET = {"iterations": 100, "batch": 2, "crop": 16, "clip_length": 5}
LPIPS = "lpips_squeeze"


def experiment(profile="small", start="scratch", seed=0, degradation="bi_x4", **training):
    entry = {"method": "basicvsr", "profile": profile, "start": start, "seed": seed}
    return entry | {"corpus": "parallax", "degradation": degradation, "training": BUDGET | training}


def load(root, **entries):
    """Write and load a params.yaml with the corpus `parallax` and these entries."""
    shipped = choices.shipped()
    tree = {name: shipped[name] for name in schema.FILES}
    tree |= {"version": schema.VERSION, "corpora": {"parallax": shipped["corpora"]["parallax"]}}
    return schema.load(choices.put(root, tree | entries))


def written(root, experiments, **suites):
    """Params with these experiments, bicubic and Lite, all in the suite `all`."""
    baselines = {"bicubic": {"method": "bicubic", "profile": "published"}, "lite": LITE}
    tested = [name for name, entry in experiments.items() if entry.get("tested_under") != []]
    on_pair = {"corpora": ["parallax"], "degradations": ["bi_x4"], "metrics": ["psnr"]}
    test = choices.shipped()["tests"]["corpora"]["parallax"]
    return load(
        root,
        degradations=["bi_x4", "bd_x4"],
        baselines=baselines,
        experiments=experiments,
        tests={"corpora": {"parallax": test}, "degradations": ["bi_x4"]},
        suites={
            key: {"title": key, "methods": methods, **on_pair}
            for key, methods in {"all": [*baselines, *tested], **suites}.items()
        },
    )


def score(root, params, gains_by_method, degradation="bi_x4", lpips=None, **changes):
    """Write results whose PSNR is `BASE` plus a gain, and return all results of the workspace."""
    for place, (method, gain) in enumerate(gains_by_method.items()):
        folder = root / "results" / method / "parallax" / degradation
        entry = params.tested[method]
        fabricated.result(folder, method, entry.method, place, [LPIPS] if lpips else [])
        scores = json.loads((folder / "metrics.json").read_text())["protocols"]["y"]
        values = {"psnr": BASE + gain + place * JITTER}
        if lpips:
            values[LPIPS] = lpips[method] + place * JITTER / 10
        for metric, by_clip in values.items():
            scores["metrics"][metric] = float(by_clip.mean())
            for clip, value in zip(scores["clips"].values(), by_clip, strict=True):
                clip["metrics"][metric] = value
        scores["skipped"] = changes.get("skipped", {})
        fields = {"protocols": {"y": scores}, "profile": entry.profile, "notes": []}
        fabricated.change(root / "results", method, degradation, **fields | changes)
    return results.load(root / "results")


def figures(table):
    rows = {}
    for row in table.rows:
        rows[row.key] = [
            "★" * each.is_best + each.text + table.spread(each) for each in row.entries
        ]
    return rows


def printed(params, cells, show=formats.show_answers):
    console = Console(file=io.StringIO(), width=100)
    show(params, cells, console)
    return " ".join(console.file.getvalue().split())


def test_a_better_reference_gets_no_star_rank_or_alias(tmp_path):
    trained = {"one": experiment(), "other": experiment("small_muon")}
    params = written(tmp_path, trained, given=["bicubic", "lite"])
    cells = score(tmp_path, params, {"bicubic": 0, "lite": 3, "one": 1, "other": 2})

    (table,) = summary.summaries(params, cells)
    assert figures(table) == {
        "other": ["★+2.00"],
        "one": ["+1.00"],
        "lite": ["+3.00"],
        "bicubic": ["22.00"],
    }
    (column,) = table.columns
    assert column.featured.method == "other"
    assert column.advice() == (
        "BasicVSR (miniature; other) leads and is 2.00 dB better than bicubic. With one seed, its "
        "lead over other trained methods is not significant. The reference Lite is 1.00 dB better."
    )
    ranks = {key[0]: gain.rank for key, gain in gains.of_cells(params, cells).items()}
    assert ranks == {"other": 1, "one": 2, "lite": None, "bicubic": None}
    assert "★+2.00" in printed(params, cells).partition("References, not ranked")[0]

    def marks(suite):
        return {row.name: row.entries[0].mark for row in tables.suite(params, suite, cells).rows}

    assert marks("all") == {"bicubic": "", "lite": "", "one": "second", "other": "best"}
    assert marks("given") == {"bicubic": "second", "lite": "best"}
    assert (best(params, "all", cells), best(params, "given", cells)) == ("other", "lite")


def test_one_trained_method_is_not_called_best(tmp_path):
    params = written(tmp_path, {"one": experiment()})
    cells = score(tmp_path, params, {"bicubic": 0, "lite": -1, "one": -0.5})
    (table,) = summary.summaries(params, cells)
    assert figures(table)["one"] == ["−0.50"]
    assert table.columns[0].advice().endswith("trained here, but is 0.50 dB worse than bicubic.")
    assert "reference bicubic 22.00" in printed(params, cells, formats.show_rankings)


def test_with_one_seed_no_lead_between_trainings_is_significant(tmp_path):
    params = written(tmp_path, {"one": experiment(), "other": experiment("small_muon")})
    cells = score(tmp_path, params, {"bicubic": 0, "one": 1, "other": 2})
    ((ranking,),) = answer.by_metric(params, cells)
    assert ranking.second.behind.high < -0.9 and ranking.level == ("one",)
    assert ranking.best.gain.verdict == "better"
    assert "as that takes at least 2 seeds of each method" in answer.sentence([ranking])

    def verdict(*methods):
        (found,) = compare.compare(params, cells, methods)
        return found.rows[1].values[0].difference.verdict

    assert verdict("one", "other") == "not distinguishable"
    assert verdict("bicubic", "other") == "better"


@pytest.mark.parametrize(("lucky", "is_significant"), [(2.02, True), (3.0, False)])
def test_seeds_are_one_row_with_their_spread(tmp_path, lucky, is_significant):
    trained = {"one": experiment(), "one_again": experiment(seed=1)}
    trained |= {"other": experiment("small_muon"), "other_again": experiment("small_muon", seed=1)}
    params = written(tmp_path, trained)
    given = {"bicubic": 0, "one": 1, "one_again": 1.02, "other": 2, "other_again": lucky}
    cells = score(tmp_path, params, given)
    mean, deviation = np.mean([2, lucky]), np.std([2, lucky], ddof=1)

    (table,) = summary.summaries(params, cells)
    assert list(figures(table)) == ["other (2 seeds)", "one (2 seeds)", "bicubic"]
    assert figures(table)["other (2 seeds)"] == [f"★+{mean:.2f} ± {deviation:.2f}"]
    assert (table.columns[0].ranking.level == ()) == is_significant
    suite = tables.suite(params, "all", cells)
    assert [row.key for row in suite.shown] == ["bicubic", "one (2 seeds)", "other (2 seeds)"]
    assert f"**{22 + mean:.2f}** ± {deviation:.2f}" in formats.markdown(suite)
    assert rf"\textbf{{{22 + mean:.2f}}} $\pm$ {deviation:.2f}" in latex.latex(suite)
    assert best(params, "all", cells) == "other"  # and not its luckier seed

    pairs, methods = tables.tested_pairs(params), list(params.tested)
    (ranking,) = answer.answers(Lineup(params), pairs, methods, cells, reference="other_again")
    assert ranking.best.gain is None and ranking.second.gain.mean == pytest.approx(1.01 - mean)
    assert answer.sentence([ranking]).startswith("BasicVSR (miniature), run as other (2 seeds),")


def test_the_interval_over_clips_and_unequal_numbers_of_seeds():
    draw = np.random.default_rng(0)
    one, other = draw.normal(1, 0.2, (3, 6)), draw.normal(0, 0.2, (2, 6))
    found = between_methods(*([dict(enumerate(seed)) for seed in side] for side in (one, other)))
    halves = []
    for sample in one.mean(0) - other.mean(0), one.mean(1), other.mean(1):
        halves.append(stats.ttest_1samp(sample, 0).confidence_interval().high - sample.mean())
    assert found.mean == pytest.approx(one.mean() - other.mean())
    assert found.high - found.mean == pytest.approx(np.linalg.norm(halves))


@pytest.mark.parametrize(
    ("third", "aspects"),
    [
        (experiment(rate=1e-3), ()),
        (experiment(iterations=200), ("steps",)),
        (experiment(batch=4, crop=24), ("batch", "crop")),
        (experiment(degradation="bd_x4"), ("data",)),
        (
            experiment(start="lite") | {"method": "lite", "profile": "small_tuned"},
            ("validate every", "initial", "keep", "validate on", "initial checkpoint"),
        ),
    ],
)
def test_a_row_with_another_budget_is_ranked_and_marked(tmp_path, third, aspects):
    trained = {"one": experiment(), "other": experiment("small_muon"), "third": third}
    params = written(tmp_path, trained, two=["one", "third"])
    cells = score(tmp_path, params, {"one": 1, "other": 2, "third": 3})
    (table,) = summary.summaries(params, cells)
    assert {row.method: row.other_budget for row in table.rows} == {
        "third": aspects,
        "other": (),
        "one": (),
    }
    assert table.rows[0].entries[0].is_best
    assert ("Not all were trained alike" in table.columns[0].advice()) == bool(aspects)
    # Between two rows, neither budget is the usual one.
    two = tables.suite(params, "two", cells)
    assert [row.other_budget for row in two.rows] == [aspects, aspects]
    for text in formats.markdown(two), printed(params, cells):
        assert ("other budget" in text) == bool(aspects)
    assert ("not trained like the other" in latex.latex(two)) == bool(aspects)


@pytest.mark.slow
def test_a_row_sums_its_stages_from_their_records_also_in_a_clone(tmp_path):
    first = experiment(iterations=40, losses=[{"kind": "mse", "weight": 1}]) | {"tested_under": []}
    losses = [{"kind": "l1", "weight": 1}, {"kind": "fft", "weight": 0.1}]
    second = experiment(start="first", iterations=60, batch=3, losses=losses)
    params = written(tmp_path, {"first": first, "second": second})
    cells = score(tmp_path, params, {"bicubic": 0, "second": 1})
    for name, steps, speed in ("first", 40, 4.0), ("second", 30, 2.0):  # the second stopped early
        record = {"run_key": f"key of {name}", "kept": {"steps": steps}, "version": 2}
        (tmp_path / "data/trained" / name).mkdir(parents=True)
        (tmp_path / "data/trained" / name / "model.json").write_text(json.dumps(record))
        points = {1: {"steps_per_second": 0.1}, steps: {"steps_per_second": speed}}
        curves.write(tmp_path, record["run_key"], points)

    page.publish(params, tmp_path)
    table = (tmp_path / "report/training.csv").read_text()
    (row,) = pd.read_csv(io.StringIO(table)).itertuples()
    assert (row.method, row.stages, row.steps, row.samples, row.seconds) == (
        "second",
        2,
        70,
        170,
        25,
    )
    assert row.parameters == cells[1].cost.parameters
    texts = [printed(params, cells)]
    texts += [
        (tmp_path / "report" / name).read_text()
        for name in ("index.html", "report.md", "latex/all-training.tex")
    ]
    for text in texts:
        for part in "scratch", "170 of 5", "MSE, then L1 + 0.1 FFT", "25 s":
            assert part in text
    for folder in "data", ".vsr":
        shutil.rmtree(tmp_path / folder)
    page.publish(params, tmp_path)
    assert (tmp_path / "report/training.csv").read_text() == table


def comparison(root, **keys):
    entry = {"methods": ["basicvsr", "edvr", "rdg"], "corpus": "parallax", "start": "scratch"}
    entry |= {"degradations": ["bi_x4", "bd_x4"], "references": ["bicubic", "lite_clean"]}
    return load(root, comparisons={"papers": entry | keys})


def test_a_method_of_a_comparison_is_one_row_over_degradations_and_seeds(tmp_path):
    params = comparison(tmp_path, train="each", seeds=[0, 1])
    for degradation, lead in ("bi_x4", 1), ("bd_x4", -1):
        given = {"bicubic": 0, "lite_clean": 5}
        for name, compared in params.compared.items():
            if degradation in compared.degradations:
                gain = {"basicvsr": 2 + lead, "edvr": 2, "rdg": 0.5}[compared.method]
                given[name] = gain + 0.2 * compared.seed
        cells = score(tmp_path, params, given, degradation)

    (table,) = summary.summaries(params, cells)
    assert figures(table) == {
        "papers_basicvsr_* (2 seeds)": ["★+3.10 ± 0.14", "+1.10 ± 0.14"],
        "papers_edvr_* (2 seeds)": ["+2.10 ± 0.14", "★+2.10 ± 0.14"],
        "papers_rdg_* (2 seeds)": ["+0.60 ± 0.14", "+0.60 ± 0.14"],
        "lite_clean": ["+5.00", "+5.00"],
        "bicubic": ["22.00", "22.00"],
    }
    assert [row.words.name for row in table.rows[:3]] == ["BasicVSR", "EDVR", "RDG"]
    assert not any(row.other_budget for row in table.rows)
    assert "EDVR" in table.columns[1].advice() and "papers_" not in table.columns[1].advice()
    suite = tables.suite(params, "papers", cells)
    assert len(suite.rows) == 5 and all(place.entries for row in suite.rows for place in row.places)
    for text in printed(params, cells), formats.markdown(suite), latex.latex(suite):
        assert "no G-buffers" in text
    assert best(params, "papers", cells) is None  # no network was trained for both degradations


def test_an_experiment_that_a_comparison_lists_as_a_reference_stands_apart(tmp_path):
    entry = {"methods": ["basicvsr", "edvr"], "corpus": "parallax", "degradations": ["bi_x4"]}
    entry |= {"references": ["long"], "start": "scratch"}
    experiments = {"long": experiment(iterations=5000)}
    params = load(
        tmp_path, degradations=["bi_x4"], experiments=experiments, comparisons={"papers": entry}
    )
    cells = score(tmp_path, params, {"long": 3, "papers_basicvsr": 2, "papers_edvr": 1})
    (table,) = summary.summaries(params, cells)
    assert [(row.method, row.is_apart, row.other_budget) for row in table.rows] == [
        ("papers_basicvsr", False, ()),
        ("papers_edvr", False, ()),
        ("long", True, ()),
    ]
    assert best(params, "papers", cells) == "papers_basicvsr"


def test_a_method_from_scratch_among_shipped_ones_is_ranked_and_marked(tmp_path, monkeypatch):
    known = table_of_methods().methods
    small = known["basicvsr"].small.model_copy(update={"weights": "lite_clean"})
    monkeypatch.setitem(known, "basicvsr", known["basicvsr"].model_copy(update={"small": small}))
    (tmp_path / "networks").mkdir()
    (tmp_path / "networks/mine.py").touch()
    params = comparison(tmp_path, methods=["basicvsr", "mine"], start="shipped")
    cells = score(tmp_path, params, {"papers_basicvsr": 1, "papers_mine": 2})
    (shown,) = summary.summaries(params, cells)
    assert [(row.method, row.other_budget, row.entries[0].is_best) for row in shown.rows] == [
        ("papers_mine", ("initial checkpoint",), True),
        ("papers_basicvsr", (), False),
    ]


@pytest.mark.slow
def test_without_the_weights_of_lpips_no_column_is_empty(tmp_path):
    params = comparison(tmp_path)
    given = {"bicubic": 0, "papers_basicvsr": 1, "papers_edvr": 2}
    score(tmp_path, params, given, skipped={LPIPS: "needs the weights"})
    root, text = fabricated.page(params, tmp_path / "results", tmp_path / "report")
    assert root.find(f".//*[@data-metric='{LPIPS}']") is None
    assert text.count("LPIPS") == 1 and "Not scored: LPIPS-Squeeze needs the weights." in text
    assert f"Not scored: {LPIPS} needs the weights." in text


@pytest.mark.slow
def test_the_table_switches_to_lpips_and_follows_the_selector_on_a_phone(browser, tmp_path):
    params = comparison(tmp_path, degradations=["bi_x4", "bd_x4", "aniso_x4", "crf25_x4"])
    given = {"bicubic": 0, "papers_basicvsr": 1, "papers_edvr": 2}
    lpips = {"bicubic": 0.5, "papers_basicvsr": 0.2, "papers_edvr": 0.3}
    for degradation in params.tests.degradations:
        cells = score(tmp_path, params, given, degradation, lpips)
    page.write(params, cells, tmp_path / "report", {})
    assert "best on parallax, by LPIPS-Squeeze" in (tmp_path / "report/report.md").read_text()

    shown, heard = open_page(browser, tmp_path / "report", 360)
    shown.locator(".advice select").select_option("0-3")
    chosen = shown.locator(".summary .chosen").bounding_box()
    assert 100 < chosen["x"] < 360 - chosen["width"]
    for button, method, title in (
        ("PSNR", "papers_edvr", "EDVR"),
        ("LPIPS-Squeeze", "papers_basicvsr", "BasicVSR"),
    ):
        shown.get_by_role("button", name=button).click()
        assert (
            shown.locator(".summary:visible tr:has(.best)").get_attribute("data-method") == method
        )
        assert "crf25_x4" in shown.locator(".summary .chosen").inner_text()
        advice = shown.locator(".column:not(.off)")
        assert advice.locator(".lede").inner_text().startswith(title)
        assert advice.locator(".panes span").first.inner_text().startswith(f"★ {title}")
    advice.get_by_role("button", name="Enlarge").click()
    assert advice.locator(".film").bounding_box() == {"x": 0, "y": 0, "width": 360, "height": 900}
    shown.keyboard.press("Escape")
    assert advice.locator(".film").bounding_box()["height"] < 450 and heard == []
    shown.context.close()


def test_the_shared_interpolator_is_named_once(tmp_path):
    params = comparison(tmp_path, methods=["ada_vsr", "dap", "edvr"], degradations=["bi_x4_t2"])
    given = {"bicubic": 0, "papers_dap": 1, "papers_edvr": 2}
    score(tmp_path, params, given, "bi_x4_t2", notes=RateChange(raised=2).notes)
    cells = score(tmp_path, params, {"papers_ada_vsr": 3}, "bi_x4_t2")
    suite = tables.suite(params, "papers", cells)
    for text in printed(params, cells), latex.latex(suite), formats.markdown(suite):
        assert text.count("shared interpolator") == 1
    assert "all methods but Ada-VSR follow" in printed(params, cells)
    assert "3.00 dB better than flow interpolation + bicubic" in printed(params, cells)


@pytest.mark.slow
def test_only_a_comparison_asks_for_the_weights_of_lpips(tmp_path, monkeypatch, caplog):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.delenv("VSR_WEIGHTS", raising=False)
    by_hand = written(tmp_path, {})
    compared = comparison(tmp_path)
    by_hand.tests.corpora["parallax"] = compared.tests.corpora["parallax"]
    readiness.check(by_hand, ["score@bicubic-parallax-bi_x4"])
    assert LPIPS not in caplog.text
    readiness.check(compared, ["score@bicubic-parallax-bi_x4"])  # tests may not download
    assert f"{LPIPS} is left out of the tables" in caplog.text


def test_the_best_is_not_said_to_beat_a_trained_method_that_stands_apart(tmp_path):
    keys = {"size": "published", "degradations": ["bi_x4"], "references": ["bicubic"]}
    entry = keys | {"methods": ["basicvsr", "edvr", "sdatc"], "corpus": "parallax", "seeds": [0, 1]}
    params = load(tmp_path, comparisons={"papers": entry})
    gain = {"basicvsr": 2, "edvr": 1, "sdatc": 3}
    given = {name: gain[each.method] for name, each in params.compared.items()}
    (table,) = summary.summaries(params, score(tmp_path, params, given | {"bicubic": 0}))
    advice = table.columns[0].advice()
    assert "beats every other ranked method" in advice and "SDATC is 1.00 dB better" in advice
    assert "trained here" not in advice + table.legend()[summary.BEST]
