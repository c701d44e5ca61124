"""A lead among many methods is significant only after allowing for their number."""

from dataclasses import replace

import numpy as np
import pytest
from scipy.stats import ttest_rel

from pipelines.report.analysis import answer, summary
from pipelines.report.analysis.statistics import between_methods, pairs_among, size_to_tell
from tests.pipelines.report.test_lineup import comparison, score

NINE = ["dcgu", "seem", "dap", "rdg", "ada_vsr", "sdatc", "star", "basicvsr", "edvr"]


def by_seed(scores):
    """Scores (seeds, clips) as `between_methods` takes them."""
    return [dict(enumerate(seed)) for seed in scores.tolist()]


def shares_of_false_leads(studies, clips, seeds, over_seeds, comparisons):
    """How often the best of nine equal methods beats all others, and how often any other."""
    draw = np.random.default_rng(0)
    beats_all = beats_any = 0
    for _ in range(studies):
        scores = draw.normal(0, 0.1, (9, 1, clips)) + draw.normal(0, over_seeds, (9, seeds, 1))
        best, *others = map(by_seed, sorted(scores, key=lambda each: -each.mean()))
        gaps = [between_methods(other, best).among(comparisons) for other in others]
        beats_all += all(gap.verdict == "worse" for gap in gaps)
        beats_any += any(gap.verdict == "worse" for gap in gaps)
    return beats_all / studies, beats_any / studies


@pytest.mark.slow
@pytest.mark.parametrize(("seeds", "over_seeds"), [(1, 0), (3, 0.02)])
def test_none_of_nine_equal_methods_wins(seeds, over_seeds):
    assert max(shares_of_false_leads(200, 8, seeds, over_seeds, pairs_among(9))) <= 0.05
    assert shares_of_false_leads(50, 8, seeds, over_seeds, comparisons=1)[1] > 0.1


def test_the_correction_is_bonferronis():
    verdicts = set()
    for one in np.random.default_rng(0).normal(0.15, 0.1, (30, 1, 8)):
        gap = between_methods(by_seed(one), by_seed(0 * one)).among(36)
        assert (gap.verdict == "better") == (ttest_rel(one[0], 0 * one[0]).pvalue < 0.05 / 36)
        verdicts.add(gap.verdict)
    assert len(verdicts) == 2


def study(clips, seeds, over_clips, over_seeds):
    """The gap of 0.1 between two of three methods, whose sample deviations are exactly these."""

    def standard(count):
        values = np.arange(count) - (count - 1) / 2
        return values / values.std(ddof=1)

    other = over_seeds * standard(seeds)[:, None] + np.zeros(clips)
    return between_methods(by_seed(other + 0.1 + over_clips * standard(clips)), by_seed(other))


@pytest.mark.parametrize(
    ("deviations", "grows"),
    [((0.2, 0.001), (True, False)), ((0.01, 0.1), (False, True)), ((0.2, 0.1), (True, True))],
)
def test_the_suggested_study_is_just_large_enough(deviations, grows):
    videos, seeds = size_to_tell(study(4, 3, *deviations).among(3))
    assert (videos > 4, seeds > 3) == grows
    assert study(videos, max(3, seeds), *deviations).among(3).verdict == "better"
    smaller = (videos - 1, max(3, seeds)) if videos > 4 else (4, seeds - 1)
    assert study(*smaller, *deviations).among(3).verdict != "better"
    assert size_to_tell(replace(study(4, 3, *deviations), mean=1e-5)) is None


@pytest.mark.slow
def test_the_answer_names_every_method_that_may_be_the_best(tmp_path):
    params = comparison(tmp_path, methods=NINE, degradations=["bi_x4"], seeds=[0, 1, 2])
    leads = dict(zip(NINE, [9.6, 9.5, 9.45, 9.4, 9.35, 9.3, 1, 1, 1], strict=True))
    given = {name: leads[each.method] + 0.02 * each.seed for name, each in params.compared.items()}
    cells = score(tmp_path, params, {"bicubic": 0} | given)
    ((ranking,),) = answer.by_metric(params, cells)
    assert ranking.second.behind.comparisons == 36 and ranking.best.gain.comparisons == 9
    advice = summary.summaries(params, cells)[0].columns[0].advice()
    assert "Its lead over SEEM, DAP, RDG, Ada-VSR and SDATC is not significant." in advice
    assert "Use" not in advice and "A significant lead over all others would take about" in advice
