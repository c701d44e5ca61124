"""Statistics: intervals are Student's, hold what they promise, and noise is not called a gain."""

from __future__ import annotations

import math
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import scipy.stats
from hypothesis import given
from hypothesis import strategies as st

from pipelines.evaluation.results import Cell
from pipelines.params import Params
from pipelines.report.analysis.statistics import Difference, over_seeds, paired, replicates, spread
from pipelines.support.errors import VSRError
from pipelines.training.starts.warm_start import Beginning
from stages import train as stage
from tests.support import choices
from tests.support.stage_stubs import job

VALUES = st.lists(
    st.tuples(
        st.floats(-100, 100, allow_subnormal=False), st.floats(-100, 100, allow_subnormal=False)
    ),
    min_size=2,
    max_size=30,
)


def _clips(values: list[float]) -> dict[str, float]:
    return {f"{index:03d}": value for index, value in enumerate(values)}


@given(VALUES)
def test_the_interval_is_that_of_the_paired_t_test(values: list[tuple[float, float]]) -> None:
    one, other = map(list, zip(*values, strict=True))
    differences = np.subtract(one, other)
    found = paired(_clips(one), _clips(other))
    assert found.clips == len(values)
    assert found.mean == pytest.approx(differences.mean(), abs=1e-9)
    if np.ptp(differences) > 1e-6:  # scipy has no interval of differences that are all the same
        interval = scipy.stats.ttest_rel(one, other).confidence_interval(0.95)
        assert (found.low, found.high) == pytest.approx(tuple(interval), rel=1e-6, abs=1e-6)


def test_the_interval_in_closed_form() -> None:
    # Differences 1, 2, 3: mean 2, deviation 1, and t(0.975, 2 degrees of freedom) = 4.302653.
    found = paired({"a": 11, "b": 22, "c": 33}, {"a": 10, "b": 20, "c": 30})
    half = 4.302652729911275 / math.sqrt(3)
    assert (found.mean, found.low, found.high) == pytest.approx((2, 2 - half, 2 + half))


@given(VALUES, st.floats(-50, 50))
def test_differences_turn_and_shift_with_the_sides(
    values: list[tuple[float, float]], gain: float
) -> None:
    one, other = (_clips(list(side)) for side in zip(*values, strict=True))
    forth, back = paired(one, other), paired(other, one)
    assert (forth.mean, forth.low, forth.high) == pytest.approx(
        (-back.mean, -back.high, -back.low), abs=1e-9
    )
    shifted = paired({clip: value + gain for clip, value in one.items()}, other)
    assert (shifted.mean, shifted.low, shifted.high) == pytest.approx(
        (forth.mean + gain, forth.low + gain, forth.high + gain), abs=1e-6
    )
    assert forth.low <= forth.mean <= forth.high


@given(VALUES)
def test_a_method_is_not_distinguishable_from_itself(values: list[tuple[float, float]]) -> None:
    same = _clips([value for value, _ in values])
    assert paired(same, same) == Difference(
        0, 0, 0, len(values), len(values), "not distinguishable"
    )


def test_only_clips_of_both_count() -> None:
    found = paired({"a": 2, "b": 5, "c": 9}, {"b": 4, "a": 1, "d": 7})
    assert found == Difference(1, 1, 1, 2, 2, "not distinguishable")


def test_a_single_clip_tells_nothing() -> None:
    assert paired({"a": 30}, {"a": 20}) == Difference(10, None, None, 1, 1, "not distinguishable")


@pytest.mark.parametrize("videos", [1, 2, 3])
def test_excerpts_count_as_their_videos(videos: int) -> None:
    means = [0.50, 0.52, 0.54][:videos]
    gains = {}
    for video, mean in enumerate(means):
        for frame, offset in enumerate([-0.01, 0, 0, 0.01]):
            gains[f"film_{video}@{frame:06d}"] = mean + offset
    found = paired(gains, dict.fromkeys(gains, 0.0))
    assert (found.clips, found.videos, found.sample) == (4 * videos, videos, "video")
    assert (found.verdict == "better") == found.within(1) == found.beyond(0.1) == (videos == 3)
    if videos == 1:
        assert found.low is None
    else:
        interval = scipy.stats.ttest_1samp(means, 0).confidence_interval()
        assert (found.low, found.high) == pytest.approx(tuple(interval))


@pytest.mark.parametrize(
    ("differences", "higher", "expected"),
    [
        ([0.4, 0.5, 0.6], True, "better"),  # +-0.25
        ([0.4, 0.5, 0.6], False, "worse"),
        ([-0.4, -0.5, -0.6], True, "worse"),
        ([-0.4, -0.5, -0.6], False, "better"),
        ([0.1, 0.5, 0.9], True, "not distinguishable"),  # +-0.99
        ([0.5, 0.5], True, "not distinguishable"),
        ([0.5, 0.5, 0.5], True, "better"),
        ([0.004] * 10, True, "not distinguishable"),
        ([0.006] * 10, True, "better"),
    ],
)
def test_the_verdict_follows_the_interval(
    differences: list[float], higher: bool, expected: str
) -> None:
    found = paired(_clips(differences), _clips([0.0] * len(differences)), higher, resolution=0.005)
    assert found.verdict == expected


@pytest.mark.slow
@pytest.mark.parametrize("clips", [3, 4, 10])
def test_intervals_cover_the_truth_as_often_as_they_say(clips: int) -> None:
    """Clips differ much more from each other than the methods do on each of them, as they do in
    practice.
    """
    draw = np.random.default_rng(clips)
    gain, rounds = 0.3, 2000
    held = wrong = 0
    for _ in range(rounds):
        base = draw.normal(28, 3, clips)
        one, other = base + draw.normal(gain, 0.2, clips), base
        found = paired(_clips(one.tolist()), _clips(other.tolist()))
        held += found.low <= gain <= found.high
        null = paired(_clips((base + draw.normal(0, 0.2, clips)).tolist()), _clips(base.tolist()))
        wrong += null.verdict != "not distinguishable"
    # Four standard deviations of a share of 2000.
    slack = 4 * math.sqrt(0.95 * 0.05 / rounds)
    assert abs(held / rounds - 0.95) < slack
    assert abs(wrong / rounds - 0.05) < slack


# ---------------------------------------------------------------- seeds


@given(st.lists(st.floats(-1e3, 1e3), min_size=2, max_size=20))
def test_the_spread_is_that_of_a_sample(values: list[float]) -> None:
    found = spread(values)
    assert found.n == len(values)
    assert found.mean == pytest.approx(np.mean(values), abs=1e-9)
    assert found.deviation == pytest.approx(np.std(values, ddof=1), abs=1e-9)


def test_one_value_has_no_deviation_and_none_no_mean() -> None:
    assert (spread([3.5]).mean, spread([3.5]).deviation, spread([3.5]).n) == (3.5, None, 1)
    with pytest.raises(VSRError, match="no values"):
        spread([])


def _params(**experiments: dict[str, object]) -> Params:
    tree = choices.shipped()
    first = tree["experiments"]["basicvsr_bi"]
    tree["experiments"] |= {name: {**first, **changes} for name, changes in experiments.items()}
    return Params.model_validate(tree)


def test_experiments_that_differ_by_their_seed_alone_are_replicates() -> None:
    params = _params(
        basicvsr_bi_s1={"seed": 1},
        basicvsr_bi_again={"seed": 0},  # the recipe's own: the same training, not another draw
        basicvsr_bi_s2={"seed": 2},
        basicvsr_bd={"degradation": "bd_x4", "seed": 1},
        basicvsr_whole={"profile": "published", "seed": 3},
    )
    assert replicates(params) == {
        "basicvsr_bi": ("basicvsr_bi", "basicvsr_bi_s1", "basicvsr_bi_s2")
    }
    assert replicates(_params()) == {}


def test_experiments_that_start_from_replicates_are_replicates() -> None:
    params = _params(
        second={"seed": 1},
        blurred={"degradation": "bd_x4", "seed": 2},
        from_first={"start": "basicvsr_bi"},
        from_second={"start": "second"},
        from_blurred={"start": "blurred"},
    )
    assert replicates(params) == {
        "basicvsr_bi": ("basicvsr_bi", "second"),
        "from_first": ("from_first", "from_second"),
    }


def _cell(psnr: float, **changes: object) -> Cell:
    scores = {"metrics": {"psnr": psnr}, "frames": 1, "clips": {}}
    values = {
        **{
            "method": "m",
            "network": "basicvsr",
            "corpus": "parallax",
            "degradation": "bi_x4",
            "split": "test",
            "folder": ".",
        },
        **{"applicable": True, "lead_protocol": "y", "protocols": {"y": scores}},
    }
    return Cell.model_validate({**values, **changes})


def test_a_pair_is_summarised_over_seeds() -> None:
    cells = [
        _cell(30),
        _cell(32),
        _cell(0, applicable=False, reason="another scale", protocols={}, lead_protocol=None),
    ]
    (found,) = over_seeds(cells, "y").values()
    assert (found.mean, found.deviation, found.n) == (31, pytest.approx(math.sqrt(2)), 2)
    assert over_seeds(cells, "rgb") == {}


@pytest.mark.parametrize(("name", "seed"), [("basicvsr_bi", 0), ("basicvsr_bi_s1", 1)])
def test_an_experiment_is_trained_with_its_own_seed(
    name: str, seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    params = _params(basicvsr_bi_s1={"seed": 1})
    calls: list[tuple[Any, ...]] = []
    monkeypatch.setattr(
        "pipelines.training.experiment.begin_with", lambda *arguments: Beginning("", ())
    )
    monkeypatch.setattr(stage, "begin", lambda job: job.name)
    monkeypatch.setattr(stage, "end", lambda name: None)
    monkeypatch.setattr(stage, "train", lambda *arguments: calls.append(arguments))
    stage.run(job(f"train@{name}", tmp_path, params))
    ((_, _, build, schedule, _, record, *_),) = calls
    ((_, recipe),) = build.args[0]
    assert schedule.seed == recipe.seed == record["params"]["training.seed"] == seed
    assert schedule.iterations == record["params"]["training.iterations"]


def test_excerpts_of_one_video_count_as_one_draw():
    import statsmodels.api as sm

    rng = np.random.default_rng(0)
    video_of = np.repeat(np.arange(5), [1, 2, 3, 6, 4])
    gains = 0.3 + rng.normal(size=5)[video_of] + 0.1 * rng.normal(size=16)
    names = [f"video {video}@{frame:06d}" for frame, video in enumerate(video_of)]
    found = paired(dict(zip(names, gains, strict=True)), dict.fromkeys(names, 0.0))
    fit = sm.OLS(gains, np.ones(16)).fit(
        cov_type="cluster", cov_kwds={"groups": video_of}, use_t=True
    )
    assert (found.low, found.high) == pytest.approx(tuple(fit.conf_int()[0]))
