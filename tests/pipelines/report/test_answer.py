"""The answer, in words and in the width that there is: what is best, by how much, how sure, at what
cost.
"""

from __future__ import annotations

import io
import json
import re
from dataclasses import replace
from itertools import product
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from rich.console import Console
from scipy.stats import ttest_rel

from pipelines.evaluation import results as reading
from pipelines.params import Params
from pipelines.report.analysis import answer, facts, summary, tables, titles
from pipelines.report.analysis.lineup import Lineup
from pipelines.report.analysis.statistics import paired
from pipelines.report.render import formats, rankings
from tests.support import choices, fabricated
from tests.support.networks.tiny_networks import TINY

LONG = {
    "bicubic": "bicubic",
    "basicvsr_plusplus_metasr": "basicvsr_plusplus_metasr",
    "seem_basicvsr_only_bi": "seem_basicvsr",
    "basicvsr_bi": "basicvsr",
}
SCALES = ("bi_x2", "bi_x2_5", "bi_x3", "bi_x3_5", "bi_x4", "bi_x8", "bi_x12", "realworld_x4")


@pytest.fixture
def params() -> Params:
    """Those of the repository with one suite of everything.

    The methods with results are baselines, so that all are ranked, and by their clips alone.
    """
    tree: dict[str, Any] = choices.shipped()
    for name in list(LONG)[1:]:
        entry = tree["experiments"].pop(name)
        tree["baselines"][name] = {"method": entry["method"], "profile": entry["profile"]}
    tree["tests"]["degradations"] = list(SCALES)
    shown = {
        "title": "All",
        "methods": [*LONG, "edvr_m_bi"],
        "corpora": ["parallax"],
        "degradations": list(SCALES),
    }
    tree["suites"] = {"all": {**shown, "metrics": ["psnr", "ssim"]}}
    return Params.model_validate(tree)


@pytest.fixture
def cells(tmp_path: Path, params: Params) -> list[reading.Cell]:
    root = fabricated.results(tmp_path / "results", LONG, SCALES)
    psnr(root, "bicubic", "bi_x2", (20.0, 24.0, 22.0))
    psnr(root, "basicvsr_bi", "bi_x2", (21.0, 25.1, 23.0))
    psnr(root, "seem_basicvsr_only_bi", "bi_x2", (21.4, 24.8, 23.1))
    psnr(root, "basicvsr_plusplus_metasr", "bi_x2", (20.3, 24.4, 22.5))
    fabricated.change(
        root,
        "seem_basicvsr_only_bi",
        "bi_x8",
        applicable=False,
        reason="it enlarges 4 times",
        protocols={},
    )
    return reading.load(root)


def psnr(root: Path, method: str, degradation: str, values: tuple[float, ...]) -> None:
    protocols = json.loads((root / method / "parallax" / degradation / "metrics.json").read_text())[
        "protocols"
    ]
    protocols["y"]["metrics"]["psnr"] = float(np.mean(values))
    for clip, value in zip(protocols["y"]["clips"].values(), values, strict=True):
        clip["metrics"]["psnr"] = value
    fabricated.change(root, method, degradation, protocols=protocols)


def test_the_best_and_the_next_are_held_against_bicubic_and_each_other(
    params: Params, cells: list[reading.Cell]
) -> None:
    found = answer.answers(Lineup(params), tables.tested_pairs(params), list(params.tested), cells)
    assert [one.pair.degradation for one in found] == list(SCALES)
    one = found[0]
    assert (one.reference, one.best.method, one.second.method) == (
        "bicubic",
        "seem_basicvsr_only_bi",
        "basicvsr_bi",
    )
    # Bicubic is behind with p = 0.024, which does not suffice among six pairs of methods.
    assert one.level == ("basicvsr_bi", "basicvsr_plusplus_metasr", "bicubic")
    expected = ttest_rel((21.4, 24.8, 23.1), (20.0, 24.0, 22.0)).confidence_interval(0.95)
    assert one.best.gain is not None
    assert (one.best.gain.low, one.best.gain.high) == pytest.approx((expected.low, expected.high))
    half = (expected.high - expected.low) / 2
    timing = one.best.cell.timing
    assert timing is not None
    assert answer.sentence([one]) == (
        "BasicVSR with SEEM (miniature, reconstruction), run as seem_basicvsr_only_bi, "
        f"is best on parallax · bi_x2 with 23.10 dB, +1.10 ± {half:.2f} dB over bicubic, "
        f"at {facts.duration(timing.seconds_per_frame)} per frame; "
        "its lead over basicvsr_bi, basicvsr_plusplus_metasr and bicubic is not significant. "
        f"{one.outlook()}"
    )
    same = sum(each.best.method == one.best.method for each in found)
    assert f" It is best on {same} of 8 pairs." in answer.sentence(found)


def test_the_best_is_held_against_all_others_not_only_the_next(
    tmp_path: Path, params: Params, cells: list[reading.Cell]
) -> None:
    """The next method is 0.10 dB behind on every clip, the third one 0.12 dB, but better on one of
    them.
    """
    psnr(tmp_path / "results", "bicubic", "bi_x2", (20.4, 23.8, 22.1))
    psnr(tmp_path / "results", "basicvsr_bi", "bi_x2", (21.3, 24.7, 23.0))
    psnr(tmp_path / "results", "basicvsr_plusplus_metasr", "bi_x2", (20.8, 25.1, 23.04))
    (one,) = answer.answers(
        Lineup(params),
        tables.tested_pairs(params)[:1],
        list(params.tested),
        reading.load(tmp_path / "results"),
    )
    assert one.second.method == "basicvsr_bi" and one.second.behind is not None
    assert one.second.behind.verdict == "worse" and one.level == ("basicvsr_plusplus_metasr",)
    assert "; its lead over basicvsr_plusplus_metasr is not significant." in answer.sentence([one])
    console = Console(file=io.StringIO(), width=80)
    console.print(rankings.terminal([one], 80))
    table = console.file.getvalue().partition("The best methods")[2]
    rows = [line.split() for line in table.splitlines()]
    assert rows[4][:3] == ["worse", "basicvsr_bi", "23.00"]
    assert rows[5] == ["maybe", "equal", "basicvsr_plusplus_metasr"]
    near = replace(one, ranked=one.ranked[:1] + one.ranked[2:3] * 6)
    named = answer.sentence([near]).partition("is not significant")[0]
    assert named.count("basicvsr_plusplus_metasr") == 6


def test_a_large_gap_on_two_clips_says_why_it_is_not_significant(params, cells):
    for cell in cells:
        for scores in cell.protocols.values():
            scores.clips.popitem()
    (one,) = answer.answers(
        Lineup(params), tables.tested_pairs(params)[:1], ["bicubic", "basicvsr_bi"], cells
    )
    assert "not significant, as that takes at least 3 test clips" in answer.sentence([one])
    console = Console(file=io.StringIO(), width=80)
    console.print(rankings.terminal([one], 80))
    assert "as is every gap on fewer than 3 test clips" in console.file.getvalue()


def test_the_legend_names_a_machine_once_and_each_name_has_a_line(params, cells):
    def with_passes(found, window):
        timing = found.best.cell.timing.model_copy(update={"window": window})
        best = replace(found.best, cell=found.best.cell.model_copy(update={"timing": timing}))
        return replace(found, ranked=(best, *found.ranked[1:]))

    (one,) = answer.answers(
        Lineup(params), tables.tested_pairs(params)[:1], list(params.tested), cells
    )
    console = Console(file=io.StringIO(), width=400)
    found = [with_passes(one, 5), with_passes(one, 30)]
    console.print(rankings.terminal(found, 400, params.recipes))
    names, _, legend = console.file.getvalue().partition("The best methods")
    lines = [line.split(maxsplit=1) for line in map(str.strip, names.splitlines())]
    assert [one.second.method, one.second.title] in lines
    assert ["bi_x2", "Bicubic downscaling, ×2"] in lines
    assert legend.count(one.best.cell.timing.precision) == 1


def test_long_names_wrap_and_leave_the_figures_whole(params, cells):
    (one,) = answer.answers(
        Lineup(params), tables.tested_pairs(params)[:1], list(params.tested), cells
    )
    one = replace(one, ranked=(replace(one.best, method="Q" * 70), one.second))
    console = Console(file=io.StringIO(), width=80)
    console.print(rankings.terminal([one], 80))
    table = console.file.getvalue().partition("The best methods")[2].partition("\n\n")[0]
    assert "…" not in table and table.count("Q") == 70
    assert f"{one.best.value:.2f}" in table and answer.gained(one.metric, one.best.gain) in table


def test_the_fastest_method_that_is_as_good_is_recommended(
    params: Params, cells: list[reading.Cell]
) -> None:
    def timed(margin=1.0, **changes: dict[str, Any]) -> answer.Answer:
        same = {"seconds_per_frame": 1.0, "hardware": "one", "threads": 1}
        again = [
            cell.model_copy(
                update={
                    "timing": cell.timing.model_copy(update=same | changes.get(cell.method, {}))
                }
            )
            for cell in cells
            if cell.timing
        ]
        margins = {} if margin is None else {"psnr": margin}
        return answer.by_metric(params.model_copy(update={"margins": margins}), again)[0][0]

    fast = {"seconds_per_frame": 0.25}
    one = timed(basicvsr_bi=fast, bicubic={"seconds_per_frame": 0.01})
    assert (one.best.method, one.recommended.method) == ("seem_basicvsr_only_bi", "basicvsr_bi")
    assert answer.sentence([one]).endswith(
        "If time matters, use basicvsr_bi: it is 0.07 dB behind, within the margin of 1.00 dB, and "
        "takes 25% of the time."
    )
    column = summary.Column("", one, "bicubic")
    assert column.starred is column.featured is one.best
    assert re.fullmatch(r".*seem_basicvsr_only_bi.*If time matters.*basicvsr_bi.*", column.advice())
    for doubt in {"seconds_per_frame": 0.95}, {"hardware": "other"}, {"without_priors": True}:
        one = timed(basicvsr_bi=fast | doubt)
        assert one.recommended is one.best and not one.advice()

    # The loss is 0.067 with a deviation of 0.351, so t s / sqrt(n) <= 0.133 needs n = 30.
    one = timed(None, basicvsr_bi=fast)
    doubt = (
        "About 30 clips instead of 3 would show whether the faster basicvsr_bi is within 0.20 dB"
    )
    assert one.recommended is one.best and "basicvsr_bi" in one.level
    console = Console(file=io.StringIO(), width=200)
    console.print(rankings.terminal([one], 200))
    assert doubt in answer.sentence([one]) and doubt in console.file.getvalue()
    assert not timed(None, bicubic=fast).undecided() and not timed(0, basicvsr_bi=fast).undecided()


def share_recommended(one, clips, loss, deviation, studies):
    """The share of simulated studies that recommend a faster method which did not score best."""
    timing = one.best.cell.timing.model_copy(update={"seconds_per_frame": 1e-6})
    faster = replace(one.second, cell=one.best.cell.model_copy(update={"timing": timing}))
    chosen = []
    for scores in np.random.default_rng(clips).normal(-loss, deviation, (studies, clips)):
        behind = paired(dict(enumerate(scores.tolist())), dict.fromkeys(range(clips), 0.0))
        if behind.mean < 0:
            study = replace(one, ranked=(one.best, replace(faster, behind=behind)))
            chosen.append(study.recommended is not one.best)
    return np.mean(chosen)


def test_few_clips_do_not_recommend_a_worse_method(params, cells):
    one = answer.by_metric(params, cells)[0][0]
    for clips, deviation in product((3, 4, 10, 30), (0.1, 0.3, 1)):
        assert share_recommended(one, clips, 0.5, deviation, 200) < 0.05
    assert share_recommended(one, 30, 0.05, 0.1, 100) > 0.95


def test_methods_have_the_names_of_their_papers(cells: list[reading.Cell]) -> None:
    assert {*titles.NETWORKS, "bicubic"} == {*TINY, "image", "star"}
    cell = cells[0].model_copy(
        update={"network": "basicvsr_plusplus", "profile": "small", "weights": None}
    )
    assert titles.title(cell) == "BasicVSR++ (miniature)"
    assert (
        titles.title(cell.model_copy(update={"profile": "published", "weights": "file"}))
        == "BasicVSR++ (pretrained)"
    )
    assert titles.title(cell.model_copy(update={"network": "mine"})) == ""


def test_a_single_method_is_not_called_best(params: Params, cells: list[reading.Cell]) -> None:
    pairs = tables.tested_pairs(params)
    assert (
        answer.answers(Lineup(params), pairs, ["bicubic"], cells)
        == []
        == answer.answers(Lineup(params), pairs, list(LONG), cells, "vmaf")
    )
    (other, *_) = answer.answers(Lineup(params), pairs, list(LONG), cells, reference="basicvsr_bi")
    assert (
        other.reference == "basicvsr_bi"
        and other.second.gain is None
        and other.best.gain is not None
    )


@pytest.mark.slow
@pytest.mark.parametrize("width", [80, 200])
def test_the_table_fits_with_whole_names_and_only_finished_methods(
    params: Params, cells: list[reading.Cell], width: int
) -> None:
    console = Console(file=io.StringIO(), width=width)
    formats.show_tables(params, cells, console)
    formats.show_rankings(params, cells, console)
    formats.show_answers(params, cells, console)
    text = console.file.getvalue()  # type: ignore[attr-defined]
    lines = text.splitlines()
    assert max(map(len, lines)) <= width and "…" not in text
    for method in LONG:
        assert any(line.lstrip().startswith(method) for line in lines), method
    assert "edvr_m_bi" not in text and text.count("not run") == 0
    count = len(params.tested) - len(LONG) + sum(method not in params.tested for method in LONG)
    assert f"Not run: {count} methods of params.yaml" in text
    assert "– seem_basicvsr_only_bi (not applicable: it enlarges 4 times)" in text
    assert ("SSIM: in a wider terminal" in text) == (width == 80) and ("GMAC" in text) == (
        width == 200
    )
    first = next(line for line in lines if line.split()[:2] == ["bi_x2", "best"])
    assert "seem_basicvsr_only_bi" in first and "23.10" in first
    shown = tables.suite(params, "all", cells)
    for row in shown.rows[:-1]:
        for place in row.places:
            if place.entries:
                assert sum(place.entries[0].text in line for line in lines) >= 1


def test_numbers_read_as_a_person_writes_them() -> None:
    assert [facts.human(value) for value in (0.2312, 4.316, 9.96, 99.7, 376.7, 1234.5)] == [
        "0.23",
        "4.3",
        "10",
        "100",
        "377",
        "1,234",
    ]
    assert [facts.duration(value) for value in (0.2312, 0.0123, 2.25, 31.4, 0.0996)] == [
        "0.23 s",
        "12 ms",
        "2.2 s",
        "31 s",
        "0.10 s",
    ]
