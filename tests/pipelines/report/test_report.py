"""The report's tables, costs and differences are those of the results, and it names what is missing
or damaged.
"""

from __future__ import annotations

import io
import json
import re
import shutil
import subprocess
import sys
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pytest
from hypothesis import given
from hypothesis import strategies as st
from PIL import Image
from rich.console import Console

from pipelines.evaluation import results as reading
from pipelines.evaluation import same_frames
from pipelines.params import ROOT, Params
from pipelines.report.analysis import facts, overview, tables
from pipelines.report.analysis.lineup import Lineup
from pipelines.report.render import charts, formats, latex, learning_curves, page
from pipelines.report.render.markdown_text import escape
from pipelines.report.render.versions import versions
from pipelines.support.errors import VSRError
from pipelines.training.monitoring import curves as kept_curves
from tests.support import choices, fabricated
from tests.support.fabricated import CLIPS, HOSTILE, METHODS, NOTE, SKIPPED, VERSIONS


@pytest.fixture
def params() -> Params:
    return fabricated.params()


@pytest.fixture
def results(tmp_path: Path) -> Path:
    """Three methods on two pairs."""
    return fabricated.results(tmp_path / "results")


# ---------------------------------------------------------------- tables


@given(
    st.lists(
        st.none() | st.sampled_from([20.0, 20.001, 20.004, 20.006, 21.0, 22.5, float("inf")]),
        max_size=8,
    )
)
def test_ranks_are_dense_ranks_of_what_is_shown(values: list[float | None]) -> None:
    shown = pd.Series(values, dtype=float).round(2)
    expected = (
        shown.rank(method="dense", ascending=False)
        .map({1.0: "best", 2.0: "second"})
        .fillna("")
        .tolist()
    )
    assert tables.rank(values, tables.heading("psnr")) == (
        expected if shown.notna().sum() > 1 else [""] * len(values)
    )


def test_ties_share_a_mark_and_a_lower_metric_is_ranked_upwards() -> None:
    assert tables.rank([30.004, 29.996, 28.0, None, 27.0], tables.heading("psnr")) == [
        "best",
        "best",
        "second",
        "",
        "",
    ]
    lower = tables.Heading("lpips", "LPIPS", "", 3, higher=False)
    assert tables.rank([0.3, 0.1, 0.2], lower) == ["", "best", "second"]
    assert tables.rank([0.3], lower) == [""]
    assert tables.rank([0.3, 0.1], tables.heading("no_such_metric")) == ["", ""]


def test_the_suite_is_the_lead_protocols_means(params: Params, results: Path) -> None:
    cells = reading.load(results)
    frames = pd.concat(
        cell.frames().assign(method=cell.method, corpus=cell.corpus, degradation=cell.degradation)
        for cell in cells
    )
    clips = (
        frames[frames["protocol"] == "y"]
        .groupby(["method", "corpus", "degradation", "metric", "clip"])["value"]
        .mean()
    )
    means = (
        clips.groupby(["method", "corpus", "degradation", "metric"])
        .mean()
        .unstack(["corpus", "degradation", "metric"])
    )
    best = tables.suite(params, "first_look", cells)
    for column, (pair, metric) in enumerate(
        (pair, metric) for pair in best.pairs for metric in best.metrics
    ):
        entries = [
            [entry for place in row.places for entry in place.entries][column] for row in best.rows
        ]
        expected = means.loc[:, (pair.corpus, pair.degradation, metric.name)].sort_values(
            ascending=False
        )
        found = {row.name: entry.value for row, entry in zip(best.rows, entries, strict=True)}
        assert found == pytest.approx(expected.to_dict())
        order = [*expected.drop("bicubic").index, "bicubic"]  # a reference is not ranked
        marks = {row.name: entry.mark for row, entry in zip(best.rows, entries, strict=True)}
        assert (marks[order[0]], marks[order[1]], marks[order[2]]) == ("best", "second", "")


@pytest.mark.slow
def test_a_cell_without_values_says_why(params: Params, results: Path, tmp_path: Path) -> None:
    shutil.rmtree(results / "basicvsr_bi" / "parallax" / "bi_x4")
    fabricated.change(
        results,
        "basicvsr_crf25",
        "crf25_x4",
        applicable=False,
        reason="needs 5 frames",
        protocols={},
        cost=None,
    )
    rows = {row.name: row for row in tables.suite(params, "first_look", reading.load(results)).rows}
    assert [place.missing for place in rows["basicvsr_bi"].places] == ["not run", None]
    assert [place.missing for place in rows["basicvsr_crf25"].places] == [
        None,
        "not applicable: needs 5 frames",
    ]
    _, text = fabricated.page(params, results, tmp_path / "out")
    markdown = (tmp_path / "out" / "report.md").read_text()
    for said in ("not run", "not applicable: needs 5 frames"):
        assert said in text
        assert said in markdown


def test_a_report_of_nothing_says_so(params: Params, tmp_path: Path) -> None:
    _, text = fabricated.page(params, tmp_path / "results", tmp_path / "out")
    assert (
        "Not run: 3 methods of params.yaml" in text
        and "No method of this table was run" in text
        and "<tr data-method" not in text
    )
    assert len(pd.read_csv(tmp_path / "out" / "results.csv")) == 0


@pytest.mark.slow
def test_methods_of_every_kind_are_shown_where_they_are_tested(tmp_path: Path) -> None:
    tree = fabricated.params(["bi_x4", "bi_x2"]).model_dump()
    made = {"profile": "small", "corpus": "parallax", "start": "basicvsr_bi"}
    tree["experiments"]["seem"] = {
        **made,
        "method": "seem_basicvsr",
        "degradation": "bi_x4",
        "prior": "segments",
    }
    free = {**made, "method": "basicvsr_dcgu", "degradation": "in_step", "prior": "none"}
    tree["experiments"] |= {name: free for name in ("dcgu", "later")}
    tree["suites"]["first_look"]["methods"] = ["bicubic", "basicvsr_bi", "seem", "dcgu", "later"]
    chosen = Params.model_validate(tree)
    root = fabricated.results(
        tmp_path / "results", {"bicubic": "bicubic", "dcgu": "basicvsr_dcgu"}, ["bi_x4", "bi_x2"]
    )
    fabricated.results(root, {"basicvsr_bi": "basicvsr", "seem": "seem_basicvsr"}, ["bi_x4"])
    fabricated.change(
        root,
        "seem",
        "bi_x4",
        prior={"kind": "masks", "name": "segments", "model": {"backend": "felzenszwalb"}},
    )
    fabricated.results(root, {"basicvsr_bi": "basicvsr"}, ["bi_x2"])
    fabricated.change(root, "basicvsr_bi", "bi_x2", applicable=False, reason="it enlarges 4 times")
    rows = {row.name: row for row in tables.suite(chosen, "first_look", reading.load(root)).rows}
    assert {name: [place.missing for place in row.places] for name, row in rows.items()} == {
        "bicubic": [None, None],
        "basicvsr_bi": [None, "not applicable: it enlarges 4 times"],
        "seem": [None, "not run"],
        "dcgu": [None, None],
        "later": ["not run", "not run"],
    }
    assert (
        rows["seem"].tag
        == "profile small; masks by felzenszwalb, not by SAM; other budget: steps, samples after"
    )
    _, text = fabricated.page(chosen, root, tmp_path / "out")
    for said in (
        "Not run: 2 methods of params.yaml",
        "Without results: later (not run).",
        "Without results: basicvsr_bi (not applicable: it enlarges 4 times); seem (not run).",
        "guides seem",
        "parallax · bi_x4 · guided by segments",
        "parallax · one network for all scales of 1 to 4",
    ):
        assert said in text, said
    shown = pd.read_csv(tmp_path / "out" / "results.csv")
    assert set(shown[shown["method"] == "seem"]["degradation"]) == {"bi_x4"}
    assert set(shown[shown["method"] == "dcgu"]["degradation"]) == {"bi_x4", "bi_x2"}


def test_training_data_are_those_of_the_recipe() -> None:
    rows = {
        row.name: (row.pair, row.recipe[:11])
        for row in facts.trained(Params.model_validate(choices.shipped()))
    }
    assert rows["basicvsr_bi"] == ("parallax · bi_x4", "1,000 steps")
    assert rows["basicvsr_dcgu"][0] == "parallax · one network for all scales of 1 to 4"
    assert rows["ada_vsr_first"][0] == "parallax · degraded during training"
    assert rows["ada_vsr_first_internal"] == ("–", "not trained")  # it adapts to each clip


def test_only_the_work_behind_the_results_counts_as_run(tmp_path: Path) -> None:
    methods = {"seem_basicvsr_bi": "seem_basicvsr", "basicvsr_spynet_bi": "basicvsr"}
    fabricated.results(tmp_path, methods, ["bi_x4"])
    fabricated.results(tmp_path, {"cascade_flow": "cascade"}, ["bi_x4_t2"])
    run = facts.behind(Params.model_validate(choices.shipped()), reading.load(tmp_path))
    assert {row.name for row in facts.trained(run)} == {*methods, "basicvsr_bi"}  # SEEM's start
    assert [start.name for start in facts.starts(run)] == ["spynet_parallax"]
    assert [(prior.kind, prior.pair, prior.experiments) for prior in facts.priors(run)] == [
        ("masks", "lr/parallax/bi_x4", ("seem_basicvsr_bi",)),
        ("flows", "lr/parallax/bi_x4_t2", ()),
    ]
    assert list(facts.outlines(run)) == ["bi_x4", "bi_x4_t2"]


@pytest.mark.slow
def test_results_that_params_no_longer_name_are_passed_over(
    params: Params, results: Path, tmp_path: Path
) -> None:
    fabricated.page(params, results, tmp_path / "a")
    fabricated.result(results / "retired" / "parallax" / "bi_x4", "retired", "edvr_m", 99)
    fabricated.page(params, results, tmp_path / "b")
    for name in ("index.html", "report.md", "results.csv"):
        assert (tmp_path / "a" / name).read_bytes() == (tmp_path / "b" / name).read_bytes()


def test_notes_stand_at_their_method_or_their_value(params: Params, results: Path) -> None:
    fabricated.change(
        results, "basicvsr_bi", "crf25_x4", notes=[NOTE, "restored in windows of 30 frames"]
    )
    table = tables.suite(params, "first_look", reading.load(results))
    assert table.notes == (NOTE, "restored in windows of 30 frames")
    assert [row.notes for row in table.rows] == [(), (1,), (1,)]
    assert [place.notes for place in table.rows[1].places] == [(), (2,)]


def test_frames_that_equal_the_truth_are_owned_up(params: Params, results: Path) -> None:
    protocols = json.loads((results / "bicubic/parallax/bi_x4/metrics.json").read_text())[
        "protocols"
    ]
    protocols["y"]["lossless"] = 3
    fabricated.change(results, "bicubic", "bi_x4", protocols=protocols)
    table = tables.suite(params, "first_look", reading.load(results))
    assert table.notes[table.rows[0].places[0].notes[0] - 1].startswith(
        "3 of 21 frames are identical to the ground truth"
    )


@pytest.mark.slow
def test_csv_has_each_value_once(params: Params, results: Path, tmp_path: Path) -> None:
    page.write(params, reading.load(results), tmp_path, VERSIONS)
    found = pd.read_csv(tmp_path / "results.csv", keep_default_na=False)
    key = ["method", "corpus", "degradation", "protocol", "metric", "clip"]
    assert not found.duplicated(key).any()
    costs = ["parameters", "gmacs", "gmacs_without_deform", "seconds_per_frame"]
    assert len(found) == 3 * 2 * (2 * 2 * (1 + len(CLIPS)) + len(costs))
    assert set(found["metric"]) == {"psnr", "ssim", *costs}
    source = json.loads((results / "bicubic/parallax/bi_x4/metrics.json").read_text())["protocols"][
        "rgb"
    ]["clips"][HOSTILE]
    row = found.set_index(key).loc[("bicubic", "parallax", "bi_x4", "rgb", "ssim", HOSTILE)]
    assert (float(row["value"]), int(row["frames"])) == (source["metrics"]["ssim"], 7)


def test_markdown_and_terminal_show_the_same_values(params: Params, results: Path) -> None:
    table = tables.suite(params, "first_look", reading.load(results))
    written = formats.markdown(table)
    lines = [line for line in written.splitlines() if line.startswith("|")]
    assert {line.count("|") for line in lines} == {6}
    console = Console(file=io.StringIO(), width=200, force_terminal=True, color_system=None)
    console.print(formats.terminal(table, 200))
    printed = console.file.getvalue()  # type: ignore[attr-defined]
    of_methods = [line for line in lines[2:] if not line.startswith("| *")]
    for line, row in zip(of_methods, table.rows, strict=True):
        for entry in (entry for place in row.places for entry in place.entries):
            assert {
                "best": f"**{entry.text}**",
                "second": f"<ins>{entry.text}</ins>",
                "": f"| {entry.text}",
            }[entry.mark] in line
            assert entry.text in printed
    assert NOTE in written


def test_markdown_keeps_text_as_text() -> None:
    assert escape("a_b") == "a_b"
    assert escape("_a_ | <b>\n`c`") == r"\_a\_ \| &lt;b&gt; \`c\`"


# ---------------------------------------------------------------- cost


def test_cost_has_a_row_for_each_method(params: Params, results: Path) -> None:
    cells = reading.load(results)
    rows = facts.costs(list(METHODS), cells)
    assert [row.method for row in rows] == list(METHODS)
    for row in rows:
        assert {cell.timing for cell in cells if cell.method == row.method} == {row.timing}
        assert row.cost.parameters == (0 if row.method == "bicubic" else 1234567 + len(row.method))


def test_which_methods_hold_which_frame_rate(results: Path) -> None:
    """A rate is held by what restores 99 of 100 frames in its time; other frames and other machines
    are told apart.
    """
    (row, *_) = facts.costs(list(METHODS), reading.load(results))

    def measured(method: str, p99: float, **other: Any) -> facts.CostRow:
        return replace(
            row, method=method, timing=row.timing.model_copy(update={"seconds_p99": p99, **other})
        )

    rows = [
        measured("slow", 0.1),
        measured("film", 1 / 24),
        measured("fast", 0.001),
        measured("elsewhere", 0.03, hardware="GPU"),
    ]
    rows += [
        replace(measured(method, p99), corpus="another")
        for method, p99 in (("slow", 0.001), ("film", 0.001), ("fast", 0.002))
    ]
    here, there = facts.real_time(rows)
    assert (
        here.endswith(": 60 frames/s by fast; 30 frames/s by fast; 24 frames/s by film, fast.")
        and row.timing.place in here
    )
    assert "GPU, 2 threads" in there and there.endswith(
        ": 60 frames/s by no method; 30 frames/s by elsewhere; 24 frames/s by elsewhere."
    )


@pytest.mark.parametrize(
    ("value", "digits", "text"),
    [
        (376.74, 4, "376.7"),
        (0.012345, 3, "0.0123"),
        (1234.5, 4, "1,234"),
        (0.0, 3, "0"),
        (9.996, 3, "10.0"),
        (52987, 3, "52,987"),
    ],
)
def test_significant(value: float, digits: int, text: str) -> None:
    assert facts.significant(value, digits) == text


# ---------------------------------------------------------------- metrics, differences and published figures


@pytest.mark.slow
def test_a_skipped_metric_says_why_everywhere(tmp_path: Path) -> None:
    chosen = fabricated.params(metrics=["psnr", "lpips_squeeze", "vmaf"])
    root = fabricated.results(tmp_path / "results", extra=["lpips_squeeze", "of_old"])
    table = tables.suite(chosen, "first_look", reading.load(root))
    assert [metric.name for metric in table.metrics] == ["psnr", "lpips_squeeze", "vmaf"]
    said = f"VMAF was skipped: {SKIPPED['vmaf']}"
    for row in table.rows:
        for place in row.places:
            vmaf = place.entries[2]
            assert vmaf.value is None and table.notes[vmaf.notes[0] - 1] == said
    tree, _ = fabricated.page(chosen, root, tmp_path / "out")
    notes = ["".join(item.itertext()) for item in tree.iter("li")]
    assert notes.count(said) == 1 + 2 * 2  # the suite; of each pair all metrics, and the clips
    found = pd.read_csv(tmp_path / "out" / "results.csv", keep_default_na=False)
    skipped = found[found["metric"] == "vmaf"]
    assert (
        len(skipped) == 3 * 2
        and set(skipped["value"]) == {""}
        and set(skipped["missing"]) == {said}
    )
    assert "of_old" in {"".join(head.itertext()) for head in tree.iter("th")}
    assert said.replace("&", "&amp;") in (tmp_path / "out" / "report.md").read_text()
    with pytest.raises(VSRError, match="psnr"):
        tables.suite(fabricated.params(metrics=["psrn"]), "first_look", reading.load(root))


@pytest.mark.slow
def test_differences_are_paired_over_clips(params: Params, results: Path, tmp_path: Path) -> None:
    from scipy.stats import ttest_rel

    cells = {cell.method: cell for cell in reading.load(results) if cell.degradation == "bi_x4"}
    pair = tables.tested_pairs(params)[0]
    lead = overview.overviews(Lineup(params), pair, list(METHODS), cells.values())[0]
    assert lead.reference == "bicubic"
    assert all(entry.difference is None for entry in lead.rows[0].places[0].entries)
    for row in lead.rows[1:]:
        for entry in row.places[0].entries:
            ours, other = (
                [
                    scores.metrics[entry.metric.name]
                    for _, scores in sorted(cells[name].protocols["y"].clips.items())
                ]
                for name in (row.name, "bicubic")
            )
            expected = ttest_rel(ours, other)
            interval = expected.confidence_interval(0.95)
            assert entry.difference is not None
            assert entry.difference.mean == pytest.approx(np.mean(ours) - np.mean(other))
            assert (entry.difference.low, entry.difference.high) == pytest.approx(
                (interval.low, interval.high)
            )
            assert (entry.difference.verdict == "not distinguishable") == (expected.pvalue > 0.05)
    page.write(params, reading.load(results), tmp_path, VERSIONS)
    rows = pd.read_csv(tmp_path / "results.csv", keep_default_na=False).set_index(
        ["method", "degradation", "protocol", "metric", "clip"]
    )
    row = rows.loc[("basicvsr_bi", "bi_x4", "y", "psnr", "")]
    assert row["reference"] == "bicubic"
    assert float(row["difference"]) == lead.rows[1].places[0].entries[0].difference.mean  # type: ignore[union-attr]


@pytest.mark.slow
def test_published_figures_stand_beside_and_say_whether_they_compare(tmp_path: Path) -> None:
    chosen = fabricated.params(vid4=True)
    root = fabricated.results(tmp_path / "results", corpora=("parallax", "vid4"))
    cells = reading.load(root)
    table = tables.suite(chosen, "vid4", cells)
    assert table.published and not tables.suite(chosen, "first_look", cells).published
    psnr = table.rows[1].places[0].entries[0]
    # BasicVSR on Vid4, BI x4, Y (Chan et al., CVPR 2021), which later papers repeat.
    assert psnr.published is not None and psnr.published.value == 27.24
    assert psnr.published.difference == pytest.approx((psnr.value or 0) - 27.24)
    assert not psnr.published.comparable
    said = "not comparable: not the published network and recipe (profile small, not published)"
    assert said in table.notes[psnr.published.notes[0] - 1]
    assert table.rows[1].tag.startswith("profile small;") and table.rows[0].tag == ""
    path = root / "basicvsr_bi" / "vid4" / "bi_x4" / "metrics.json"
    same = {
        **json.loads(path.read_text()),
        "profile": "published",
        "weights": "basicvsr_vimeo90k_bi_basicsr",
        "trained_on": None,
    }
    path.write_text(json.dumps(same))
    again = tables.suite(chosen, "vid4", reading.load(root)).rows[1]
    beside = again.places[0].entries[0].published
    assert beside is not None and beside.comparable and "profile" not in again.tag
    tree, text = fabricated.page(chosen, root, tmp_path / "out")
    signs = {
        name: [small for small in tree.iter("small") if small.get("class") == name]
        for name in ("like", "unlike")
    }
    assert all("=" in "".join(small.itertext()) for small in signs["like"]) and signs["like"]
    assert all("≠" in "".join(small.itertext()) for small in signs["unlike"]) and signs["unlike"]
    assert "What the papers report for these networks on other test sets" in text
    markdown = (tmp_path / "out" / "report.md").read_text()
    assert (
        f"27.24 {tables.heading('psnr').write_difference(beside.difference or 0)} = <sup>"
        in markdown
        and "≠ <sup>" in markdown
    )
    found = pd.read_csv(tmp_path / "out" / "results.csv", keep_default_na=False)
    row = found.set_index(["method", "corpus", "degradation", "protocol", "metric", "clip"]).loc[
        ("basicvsr_bi", "vid4", "bi_x4", "vid4", "psnr", "")
    ]
    assert (float(row["published"]), row["comparable"]) == (27.24, "yes")


def test_figures_on_other_test_sets_say_what_differs(tmp_path: Path) -> None:
    """Whatever the first pair is, the reasons are those against the figure that is shown, of REDS4
    under bicubic reduction.
    """
    chosen = fabricated.params(["crf25_x4", "bi_x4"])
    root = fabricated.results(tmp_path / "results")
    prior = {"kind": "masks", "name": "segments", "model": {"backend": "felzenszwalb"}}
    fabricated.change(root, "basicvsr_crf25", "bi_x4", prior=prior)
    rows = {row.method: row for row in facts.elsewhere(chosen, list(METHODS), reading.load(root))}
    assert rows["basicvsr_bi"].figures[0].setting == "REDS4, bi_x4, RGB"
    assert {method: row.why for method, row in rows.items()} == {
        "bicubic": "measured on parallax, not on REDS4",
        "basicvsr_bi": "profile small; measured on parallax, not on REDS4",
        "basicvsr_crf25": "profile small; masks by felzenszwalb, not by SAM; measured on parallax, not on REDS4",
    }
    there = [cell.model_copy(update={"corpus": "reds4"}) for cell in reading.load(root)]
    assert (
        facts.elsewhere(chosen, list(METHODS), there) == []
    )  # the suites show the figure beside the result


def test_differences_read_as_signs() -> None:
    psnr = tables.heading("psnr")
    assert [psnr.write_difference(value) for value in (0.314, -0.314, 0.001, -0.001)] == [
        "+0.31",
        "−0.31",
        "0.00",
        "0.00",
    ]


# ---------------------------------------------------------------- damage and versions


def test_damaged_results_are_named(results: Path, params: Params, tmp_path: Path) -> None:
    path = results / "bicubic" / "parallax" / "bi_x4" / "metrics.json"
    whole = path.read_text()
    path.write_text(whole[:50])
    with pytest.raises(VSRError, match=r"bi_x4 is damaged .*run `vsr repro`"):
        reading.load(results)
    path.write_text(whole.replace('"lead_protocol": "y"', '"lead_protocol": "lab"'))
    with pytest.raises(VSRError, match="lead protocol 'lab' has no scores"):
        reading.load(results)
    path.write_text(whole.replace('"bi_x4"', '"bd_x4"'))
    with pytest.raises(VSRError, match="it is the result of bicubic on parallax/bd_x4"):
        reading.load(results)
    path.write_text(whole)
    sample = path.parent / "samples" / "city" / "restored.png"
    sample.write_bytes(sample.read_bytes()[:60])
    with pytest.raises(VSRError, match=r"restored.png is missing or damaged"):
        page.write(params, reading.load(results), tmp_path / "out", VERSIONS)
    assert not (tmp_path / "out").exists()
    Image.new("RGB", (9, 9)).save(sample)
    with pytest.raises(VSRError, match="is 9x9 but its ground truth is 96x72"):
        page.write(params, reading.load(results), tmp_path / "out", VERSIONS)


def test_versions_are_found_without_importing_what_they_are_of() -> None:
    program = (
        "import sys; from pipelines.report.render.versions import versions; found = versions(); "
        "assert not {'ray', 'mlflow', 'torch', 'dvc'} & set(sys.modules); print(','.join(found))"
    )
    made = subprocess.run(
        [sys.executable, "-c", program], cwd=ROOT, check=True, capture_output=True, text=True
    )
    assert made.stdout.strip() == "python,vsr,torch,torchvision,ray,dvc,mlflow,numpy,opencv,ffmpeg"
    assert re.match(r"\d+\.\d+", versions()["torch"])


def test_a_long_degradation_is_a_list_and_own_code_is_named(tmp_path: Path) -> None:
    tree = choices.shipped()
    tree["recipes"]["ringing_x4"] = [
        {"op": "own", "code": "ring.py:ring", "takes": "clip", "scale": 4}
        | {"options": {"strength": {"low": 1, "high": 3}}}
    ]
    tree["tests"]["degradations"] = ["realworld_x4", "ringing_x4"]
    tree["priors"]["dino"] = {"backend": "own", "code": "dino.py:Dino", "takes": "frame"}
    training = {"inherits": "basicvsr.small", "iterations": 1, "batch": 1, "periods": None}
    training["degradation"] = tree["recipes"]["ringing_x4"]
    training["optimiser"] = {"code": "torch.optim.SGD", "options": {"momentum": 0.9}}
    training["schedule"] = {"code": "steps.py:Steps", "options": {"milestones": [2, 4]}}
    training["losses"] = [{"kind": "own", "code": "edge.py:edge", "takes": "frame", "weight": 1}]
    training["augment"] = [{"code": "cut.py:cut"}]
    tree["methods"]["mine"] = {"quick": {"training": training}}
    tree["experiments"] = {
        "mine": {"method": "mine", "profile": "quick", "corpus": "parallax", "start": "scratch"}
        | {"degradation": "in_step", "prior": "dino"}
    }
    chosen = Params.model_validate(tree)
    outlines = facts.outlines(chosen)
    assert len(outlines["realworld_x4"]) == len(chosen.recipes["realworld_x4"])
    assert outlines["ringing_x4"][0].text == "ring.py:ring (strength 1 to 3), downscaling by 4"
    (row,) = facts.trained(chosen)
    assert row.recipe.startswith("1 step of 1 crop of")
    assert set(row.recipe.split("; ")[1:]) == {
        "augmentation cut.py:cut",
        "degradation step ring.py:ring (strength 1 to 3)",
        "loss edge.py:edge",
        "optimiser torch.optim.SGD (momentum 0.9)",
        "schedule steps.py:Steps (milestones 2 4)",
    }
    own = facts.priors(chosen)[-1]
    assert (own.kind, own.model, own.experiments) == ("prior dino", "dino.py:Dino", ("mine",))


def test_a_curve_on_test_clips_is_not_called_validation(tmp_path: Path) -> None:
    curves = {"basicvsr_bi": {1: {"test/psnr": 20.0}, 2: {"test/psnr": 21.0}}}
    cells = reading.load(fabricated.results(tmp_path, {"basicvsr_bi": "basicvsr"}, ["bi_x4"]))
    styles = charts.series(["basicvsr_bi"], set())
    (chart,) = learning_curves.of_results(Lineup(fabricated.params()), cells, curves, styles)
    assert chart.shows == "test PSNR"


def test_a_clone_keeps_the_curves_of_the_report_that_it_has_pulled(tmp_path: Path) -> None:
    chosen = fabricated.params(["bi_x4"])
    fabricated.results(tmp_path / "results", {"basicvsr_bi": "basicvsr"}, ["bi_x4"])
    points = {step: {"validation/psnr": 20.0 + step, "seconds": 0.1} for step in (2, 10)}
    kept_curves.write(tmp_path, "key of basicvsr_bi", points)

    def published():
        page.publish(chosen, tmp_path)
        return {file.name: file.read_bytes() for file in (tmp_path / "report").rglob("*.*")}

    first = published()
    assert any(name.endswith("validation-psnr.svg") for name in first)
    assert b"seconds" not in first["curves.json"]
    shutil.rmtree(tmp_path / ".vsr")
    assert published() == first


def test_scores_of_an_older_version_of_a_package_are_left_out(tmp_path: Path) -> None:
    def scored_with(**by_method: str) -> tables.Table:
        for method, version in by_method.items():
            tools = {"ssim": {"package": f"tool {version}"}}
            fabricated.change(tmp_path, method, "bi_x4", measured_with=tools)
        cells = same_frames.current(reading.load(tmp_path))
        return tables.suite(fabricated.params(["bi_x4"]), "first_look", cells)

    fabricated.results(tmp_path, degradations=["bi_x4"])
    table = scored_with(bicubic="1.9", basicvsr_bi="1.10")
    missing = [
        (row.name, each.metric.name)
        for row in table.rows
        for each in row.entries
        if each.value is None
    ]
    assert missing == [("bicubic", "ssim")]
    for text in formats.markdown(table), latex.latex(table):
        assert "it comes from tool 1.9, and other scores from tool 1.10" in text
    assert all(each.value for row in scored_with(bicubic="1.10").rows for each in row.entries)
