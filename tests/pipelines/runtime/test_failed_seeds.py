"""A training that diverged is shown as that, and its other seeds get no rank."""

import pytest
from torch import nn

from pipelines.report.analysis import gains, summary, tables
from pipelines.report.render import formats, latex, page
from pipelines.runtime import failed_seeds
from pipelines.runtime.tracking.model_registry import best
from pipelines.support.errors import Diverged, VSRError
from pipelines.training.batch_statistics import check_divisible
from tests.pipelines.report.test_lineup import comparison, experiment, printed, score, written

SURVIVORS = {"bicubic": 0, "papers_basicvsr": 1, "papers_basicvsr_seed1": 1.2, "papers_edvr": 3}


def two_seeds(root, **keys):
    usual = {"methods": ["basicvsr", "edvr"], "degradations": ["bi_x4"], "seeds": [0, 1]}
    return comparison(root, **usual | keys)


def fail(root, params, name, error=Diverged):
    with pytest.raises(error), failed_seeds.recording(root, params, name):
        raise error("the loss is nan")


def ranks(params, cells):
    return {key[0]: gain.rank for key, gain in gains.of_cells(params, cells).items() if gain.rank}


def test_the_survivor_of_a_diverged_seed_is_marked_and_not_ranked(tmp_path):
    params = two_seeds(tmp_path)
    fail(tmp_path, params, "papers_edvr_seed1")
    cells = failed_seeds.marked(score(tmp_path, params, SURVIVORS), params, tmp_path)

    assert ranks(params, cells) == {"papers_basicvsr": 1, "papers_basicvsr_seed1": 1}
    assert best(params, "papers", cells) == "papers_basicvsr"
    (table,) = summary.summaries(params, cells)
    assert table.columns[0].ranking.best.method == "papers_basicvsr"
    suite = tables.suite(params, "papers", cells)
    for text in formats.markdown(suite), latex.latex(suite):
        assert "25.00" in text and "scored without a seed that diverged" in text
        assert "**25.00" not in text and r"\textbf{25.00" not in text
    said = printed(params, cells)
    assert "papers_edvr_seed1 is not scored, as its training diverged." in said
    assert "papers_edvr is not ranked: another of its seeds diverged." in said


@pytest.mark.slow
def test_every_file_of_the_report_names_a_method_whose_seeds_all_diverged(tmp_path):
    params = two_seeds(tmp_path)
    for name in "papers_edvr", "papers_edvr_seed1":
        fail(tmp_path, params, name)
    scored = score(tmp_path, params, {key: 1 for key in SURVIVORS if key != "papers_edvr"})
    page.publish(params, tmp_path, failed_seeds.marked(scored, params, tmp_path))
    for name in "index.html", "report.md", "results.csv", "latex/papers.tex":
        assert "not scored, as its training diverged" in (tmp_path / "report" / name).read_text()


def test_a_clone_ranks_a_method_only_once_all_its_seeds_have_results(tmp_path):
    params = two_seeds(tmp_path)
    fail(tmp_path, params, "papers_edvr_seed1", VSRError)
    cells = failed_seeds.marked(score(tmp_path, params, SURVIVORS), params, tmp_path)
    assert "papers_edvr" not in ranks(params, cells)
    assert "diverged" not in printed(params, cells)
    assert "without a seed that has no result" in latex.latex(tables.suite(params, "papers", cells))

    cells = score(tmp_path, params, {"papers_edvr_seed1": 3})
    assert ranks(params, failed_seeds.marked(cells, params, tmp_path))["papers_edvr"] == 1
    stale = [
        each.model_copy(update={"outdated": "edited"}) if each.method.endswith("r_seed1") else each
        for each in cells
    ]
    assert not any(
        each.competes
        for each in failed_seeds.marked(stale, params, tmp_path)
        if each.method == "papers_edvr"
    )


def test_a_divergence_holds_for_later_stages_until_the_recipe_changes(tmp_path):
    def failures(params):
        return [cell.method for cell in failed_seeds.marked([], params, tmp_path)]

    params = two_seeds(tmp_path, methods=["sdatc"])
    fail(tmp_path, params, "papers_sdatc_seed1_stage1")
    assert failures(two_seeds(tmp_path, methods=["sdatc"], training={"rate": 1e-5})) == []
    assert failures(params) == ["papers_sdatc_seed1"]
    with failed_seeds.recording(tmp_path, params, "papers_sdatc_seed1_stage1"):
        pass
    assert failures(params) == []


def test_a_written_seed_that_diverged_takes_the_rank_of_its_twin(tmp_path):
    trained = {"one": experiment(), "again": experiment(seed=1), "other": experiment("small_muon")}
    params = written(tmp_path, trained)
    cells = score(tmp_path, params, {"one": 2, "other": 1})
    fail(tmp_path, params, "again")
    assert ranks(params, failed_seeds.marked(cells, params, tmp_path)) == {"other": 1}


def test_a_batch_is_not_divided_under_batch_normalisation_that_learns():
    network = nn.Sequential(nn.GroupNorm(1, 3), nn.BatchNorm2d(3))
    with pytest.raises(VSRError, match="batch normalisation in 1: .* lower `batch`"):
        check_divisible([network[0], network])
    check_divisible([network.eval()])
