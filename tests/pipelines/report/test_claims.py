"""Verdicts on claims: their interval, and how the report, the terminal and MLflow show them."""

import math
import shutil
import xml.etree.ElementTree as ET
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import scipy.stats
from mlflow import MlflowClient

from pipelines.evaluation import results
from pipelines.report import papers
from pipelines.report.analysis import claims
from pipelines.report.analysis.statistics import holm, paired, paired_over_seeds
from pipelines.runtime.tracking import claims as tracked
from pipelines.support import checkout
from pipelines.support.errors import VSRError
from pipelines.training.validation import long_clip
from pipelines.workspace import costs, creation, studies, yaml_editor
from tests.support import choices, fabricated
from tests.support.claims import NARROW, WIDE, checked, tree, write

CLIPS = np.array([20.0, 24.0, 22.0, 26.0])
GAINS = np.array([[0.5, 0.6, 0.4, 0.5], [0.6, 0.6, 0.5, 0.7], [0.4, 0.5, 0.4, 0.3]])
"""By seed and clip; the mean is 0.5."""


def by_clip(table):
    return [dict(enumerate(row.tolist())) for row in table]


def score(root, gains, **options):
    """Write results in which the seeds of `WIDE` lead by these gains."""
    for seed, (wide, narrow) in enumerate(zip(WIDE, NARROW, strict=True)):
        write(root, narrow, list(CLIPS + seed), **options)
        write(root, wide, list(CLIPS + seed + gains[seed]), **options)


def judged(root, made):
    (finding,) = claims.findings(checked(made), results.load(root / "results"))
    return finding


def test_the_interval_adds_those_over_clips_and_over_seeds():
    effect = paired_over_seeds(by_clip(GAINS), by_clip(0 * GAINS))
    halves = [
        scipy.stats.ttest_1samp(GAINS.mean(axis), 0).confidence_interval().high - 0.5
        for axis in (0, 1)
    ]
    half = math.hypot(*halves)
    assert (effect.low, effect.mean, effect.high) == pytest.approx((0.5 - half, 0.5, 0.5 + half))


def coverage(seeds, clips, of_seeds, of_clips, residual, interval, trials=1500):
    """The share of simulated studies whose interval has the true effect, 0."""
    rng = np.random.default_rng(0)
    sides = (
        rng.normal(0, of_seeds, (2, trials, seeds, 1))
        + rng.normal(0, of_clips, (2, trials, 1, clips))
        + rng.normal(0, residual, (2, trials, seeds, clips))
        + rng.normal(28, 4, (trials, 1, clips))
    )
    effects = (interval(one, other) for one, other in zip(*sides, strict=True))
    return np.mean([effect.low <= 0 <= effect.high for effect in effects])


@pytest.mark.parametrize(
    ("seeds", "clips", "of_seeds", "of_clips", "residual", "most"),
    [
        (3, 16, 0.1, 0, 0.01, 0.97),
        (3, 4, 0, 0.1, 0.01, 0.97),
        (3, 16, 0.03, 0.07, 0.03, 0.995),
        (2, 4, 0.1, 0.1, 0.1, 1),
        (3, 4, 0, 0, 0.1, 1),
    ],
)
def test_the_interval_covers_the_effect(seeds, clips, of_seeds, of_clips, residual, most):
    """With one source of variation it is exact; with several it is conservative."""

    def interval(one, other):
        return paired_over_seeds(by_clip(one), by_clip(other))

    assert 0.935 <= coverage(seeds, clips, of_seeds, of_clips, residual, interval) <= most


def test_an_interval_over_clips_alone_mistakes_seeds_for_an_effect():
    def interval(one, other):
        return paired(*by_clip([one.mean(0), other.mean(0)]))

    assert coverage(3, 16, 0.1, 0, 0.01, interval, trials=200) < 0.2


@pytest.mark.parametrize(
    ("gains", "metric", "verdict"),
    [
        (GAINS, "psnr", "confirmed"),
        (-GAINS, "psnr", "contradicted"),
        (-GAINS, "niqe", "confirmed"),
        (GAINS - [[0], [0], [0.6]], "psnr", "not significant"),
        (GAINS - [0, 0, 0, 0.9], "psnr", "not significant"),
    ],
)
def test_verdicts(tmp_path, gains, metric, verdict):
    made = tree(metric=metric)
    made["tests"]["corpora"]["parallax"]["metrics"] = [metric]
    score(tmp_path, gains, metric=metric)
    finding = judged(tmp_path, made)
    assert finding.verdict == verdict and finding.effect.mean == pytest.approx(gains.mean())


def test_seeds_are_paired_in_whatever_order_they_are_listed(tmp_path):
    score(tmp_path, GAINS)
    assert judged(tmp_path, tree(without=NARROW[::-1])).effect == judged(tmp_path, tree()).effect


def two_corpora(**claim):
    made = tree(**claim)
    made["corpora"]["mine"] = {"kind": "videos", "source": "mine", "split": "test"}
    made["tests"]["corpora"]["mine"] = made["tests"]["corpora"]["parallax"]
    return made


def test_all_corpora_count_and_no_verdict_rests_on_a_part_of_them(tmp_path):
    score(tmp_path, GAINS)
    early = judged(tmp_path, two_corpora())
    assert early.verdict == "no result" and "wide_1 on mine is not run" in early.conditions
    score(tmp_path, GAINS + 0.2, corpus="mine")
    both, one = (judged(tmp_path, two_corpora(corpus=corpus)).effect for corpus in (None, "mine"))
    assert (both.clips, both.mean, one.clips, one.mean) == pytest.approx((8, 0.6, 4, 0.7))


def test_corpora_that_are_not_pooled_have_their_own_verdicts(tmp_path):
    score(tmp_path, GAINS)
    score(tmp_path, -GAINS, corpus="mine")
    assert judged(tmp_path, two_corpora()).verdict == "not significant"
    found = claims.findings(
        checked(two_corpora(by_corpus=True)), results.load(tmp_path / "results")
    )
    assert [(each.key, each.title, each.verdict) for each in found] == [
        ("width@parallax", "width, on parallax", "confirmed"),
        ("width@mine", "width, on mine", "contradicted"),
    ]


@pytest.mark.parametrize(
    ("gains", "margin", "verdict"),
    [
        (-GAINS, 0.8, "negligible"),
        (-GAINS, 0.7, "contradicted"),
        (GAINS - 0.5, 0.3, "negligible"),
        (GAINS - 0.5, 0.2, "not significant"),
    ],
)
def test_an_effect_is_negligible_only_with_its_whole_interval(tmp_path, gains, margin, verdict):
    score(tmp_path, gains)  # the interval's half width is 0.26
    finding = judged(tmp_path, tree(margin=margin))
    assert finding.verdict == verdict and claims.count([finding]) == f"1 claim: 1 {verdict}."


def test_a_margin_of_an_untested_metric_is_refused():
    with pytest.raises(VSRError, match="margins.*psrn"):
        checked(tree() | {"margins": {"psrn": 0.1}})


def test_holm_agrees_with_adjusted_p_values():
    for values in np.random.default_rng(0).uniform(0, 0.06, (200, 4)):
        adjusted = np.maximum.accumulate(np.sort(values) * [4, 3, 2, 1])[values.argsort().argsort()]
        assert holm([lambda level, p=p: p < 1 - level for p in values]) == list(adjusted < 0.05)


def test_a_narrow_verdict_does_not_survive_beside_an_undecided_one(tmp_path):
    score(tmp_path, GAINS - 0.2)
    assert judged(tmp_path, tree()).survives
    score(tmp_path, GAINS - 0.5, corpus="mine")
    found = claims.findings(
        checked(two_corpora(by_corpus=True)), results.load(tmp_path / "results")
    )
    assert [each.verdict + each.mark for each in found] == ["confirmed", "not significant"]


def test_a_verdict_has_the_cost_of_both_sides(tmp_path):
    score(tmp_path, GAINS)
    cells = []
    for cell in results.load(tmp_path / "results"):
        gmacs = 400 if cell.method in WIDE else 100
        cost = results.Cost(parameters=1, gmacs=gmacs, gmacs_without_deform=0, lr=(8, 8))
        cells.append(cell.model_copy(update={"cost": cost}))
    (finding,) = claims.findings(checked(tree()), cells)
    assert "parallax takes 400 GMAC, against the control's 100." in finding.conditions


def test_a_corpus_that_neither_side_restores_is_left_out(tmp_path):
    score(tmp_path, GAINS)
    for name in (*WIDE, *NARROW):
        write(tmp_path, name, None, corpus="mine")
    assert judged(tmp_path, two_corpora()).corpora == ("parallax",)
    assert "it needs buffers" in judged(tmp_path, two_corpora(corpus="mine")).why


def test_a_claim_names_its_missing_scores(tmp_path):
    score(tmp_path, GAINS)
    write(tmp_path, "wide_3", [1.0, 2.0])
    assert "different clips" in judged(tmp_path, tree()).why
    write(tmp_path, "wide_3", list(CLIPS), metric="ssim", skipped={"psnr": "too small"})
    assert "no psnr of single clips (too small)" in judged(tmp_path, tree()).why


@pytest.mark.parametrize(("gains", "margin"), [(GAINS, None), (-GAINS, None), (GAINS, 5)])
def test_one_seed_decides_nothing(tmp_path, gains, margin):
    score(tmp_path, gains)
    finding = judged(tmp_path, tree(**{"with": "wide_1", "without": "narrow_1"}, margin=margin))
    assert finding.verdict + finding.mark == "not significant"
    assert finding.effect.mean == pytest.approx(gains[0].mean()) and finding.effect.low is None
    assert "at least 2 seeds" in finding.conditions


def test_a_network_that_diverges_within_a_pass_gives_no_verdict(tmp_path):
    score(tmp_path, GAINS)
    write(tmp_path, "narrow_2", list(CLIPS + 1), notes=long_clip.describe(5.0))
    finding = judged(tmp_path, made := tree())
    assert finding.verdict == "no result" and "narrow_2 diverges on long" in finding.conditions
    trained = made["methods"]["basicvsr"]["narrow"]["training"]["clip_length"]
    made["tests"]["corpora"]["parallax"]["passes"] = {"window": trained, "overlap": 0}
    assert judged(tmp_path, made).verdict == "confirmed"


PUBLISHED = {"with": 30.3, "without": 30.1, "source": fabricated.HOSTILE}


@pytest.mark.slow
def test_every_format_has_both_effects_and_keeps_text_as_text(tmp_path):
    score(tmp_path, GAINS)
    params = checked(tree(title=f"={fabricated.HOSTILE}", published=PUBLISHED, note="a <b> 5%"))
    out = tmp_path / "report"
    root, _ = fabricated.page(params, tmp_path / "results", out)
    (row,) = root.iterfind(".//tr[@data-claim='width']")
    texts = [cell.text for cell in row]
    assert texts[:5] == [
        f"={fabricated.HOSTILE}",
        "PSNR (dB) ↑",
        "+0.20",
        "+0.50",
        "+0.24 to +0.76",
    ]
    assert row.get("data-verdict") == "confirmed" and not root.findall(".//img[@onerror]")
    assert "1,000 steps, 3 seeds; 4 clips of parallax under bi_x4. a <b> 5%." in row.itertext()
    (record,) = pd.read_csv(out / "claims.csv").to_dict("records")
    assert (record["effect"], record["published"]) == pytest.approx((0.5, 0.2))
    assert record["title"].startswith("'=") and record["differences"].startswith("options.channels")
    assert "| +0.20 | +0.50 | +0.24 to +0.76 | confirmed†" in (out / "report.md").read_text()
    latex = (out / "claims.tex").read_text()
    assert (
        r"& +0.20 & +0.50 & +0.24 to +0.76 & confirmed\dag{}$^{1}$ \\" in latex and r"5\%" in latex
    )
    drawing = (out / "claims.svg").read_text()
    assert {"confirmed", "published"} <= set(ET.fromstring(drawing).itertext())
    assert "var(" not in drawing and "currentColor" not in drawing


@pytest.mark.slow
def test_the_commands_print_the_verdict(vsr, tmp_path, monkeypatch):
    choices.put(tmp_path, tree(published=PUBLISHED))
    (tmp_path / "dvc.yaml").write_text("stages: {}\n")
    monkeypatch.chdir(tmp_path)
    assert "1 claim: 1 without a result." in vsr("report").out
    score(tmp_path, GAINS)
    words = " ".join(vsr("report").out.split())
    assert "width [1] PSNR (dB) ↑ +0.20 +0.50 +0.24 to +0.76 confirmed" in words
    assert vsr("report", "--latex", "claims").out == (tmp_path / "report/claims.tex").read_text()


@pytest.mark.slow
def test_mlflow_has_one_current_run_per_claim(empty, tmp_path, monkeypatch):
    shutil.copyfile(empty, tmp_path / "mlflow.db")
    monkeypatch.setenv("MLFLOW_TRACKING_URI", f"sqlite:///{tmp_path / 'mlflow.db'}")
    client = MlflowClient(f"sqlite:///{tmp_path / 'mlflow.db'}")
    for gains in (-GAINS, GAINS, GAINS):
        score(tmp_path, gains)
        tracked.log([judged(tmp_path, tree(published=PUBLISHED))])
    runs = client.search_runs([client.get_experiment_by_name(tracked.CLAIMS).experiment_id])
    by_verdict = {run.data.tags["vsr.verdict"]: run.data for run in runs}
    assert len(runs) == 2 and by_verdict["contradicted"].tags["vsr.current"] == "false"
    current = by_verdict["confirmed"]
    assert current.tags["vsr.current"] == "true"
    assert [current.metrics[key] for key in ("published", "effect", "low")] == pytest.approx(
        [0.2, 0.5, 0.237], abs=0.005
    )


@pytest.mark.slow
@pytest.mark.parametrize("paper", ["dcgu", "dap", "ada_vsr", "rdg", "seem", "sdatc", "star"])
def test_the_studies_of_a_paper_have_its_claims_with_its_figures(paper):
    table = pd.read_csv(Path(papers.__file__).with_name("published.csv"))
    rows = table[table.source.str.removeprefix("slides_") == paper.replace("_", "")]
    printed = set(zip(rows.table, rows.metric, rows.value, strict=True))
    for study in studies.shipped().keys() & {paper, f"claims_{paper}", f"claims_{paper}_v2"}:
        text = creation.params_of([study]).text
        loaded = yaml_editor.check(checkout.SHIPPED, {Path("params.yaml"): text})
        assert loaded.claims and (study == paper or costs.stages(loaded) <= 350)
        for claim in loaded.claims.values():
            stated = claim.published
            values = (stated.with_, stated.without) if stated else ()
            assert {(stated.source, claim.metric, value) for value in values} <= printed
