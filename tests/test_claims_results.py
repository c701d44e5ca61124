"""The manual's verdicts are those of the scores in `studies/results/`."""

import numpy as np
import pandas as pd
import pytest

import vsr
from benchmarks.quality import claims, excerpts
from pipelines.report.render import forest
from pipelines.workspace import creation
from tests.support.front_door import put

FILES = sorted(claims.RESULTS.glob("*.csv"))
SYSTEMS = ("DCGU", "DAP", "Ada-VSR", "RDG", "SEEM", "SDATC", "STAR")


def test_the_table_and_the_plot_are_drawn_from_the_scores():
    found = claims.kept()
    assert found and all(finding.effect and finding.seeds == 3 for finding in found)
    assert claims.TABLE.search(claims.PAGE.read_text())[0] == claims.table(found)
    assert claims.PLOT.read_text() == forest.standalone(forest.plot(found))


@pytest.mark.parametrize("file", FILES, ids=lambda file: file.stem)
def test_an_effect_is_the_difference_of_the_mean_scores(file):
    rows = pd.read_csv(file).query("protocol not in ['space_time_given', 'space_time_made']")
    for finding in claims.findings(file):
        claim = finding.claim
        tested = rows[(rows.metric == claim.metric) & (rows.degradation == claim.degradation)]
        tested = tested[tested.corpus.isin(finding.corpora)]
        sides = [tested[tested.method.isin(side)].value for side in (claim.with_, claim.without)]
        assert finding.effect.mean == pytest.approx(sides[0].mean() - sides[1].mean())


@pytest.mark.parametrize(("paper", "system"), list(zip(claims.PAPERS, SYSTEMS, strict=True)))
def test_the_overview_has_each_verdict(paper, system):
    lines = claims.PAGE.read_text().splitlines()
    (row,) = (line for line in lines if line.startswith(f"| {system} |"))
    file = claims._files()[claims.PAPERS.index(paper)]
    verdicts = {each.verdict for each in claims.findings(file)}
    assert all(verdict in row.split("|")[-2] for verdict in verdicts)


def test_the_effect_on_one_corpus_is_that_of_its_clips():
    file = claims.RESULTS / "claims_rdg.csv"
    rows = pd.read_csv(file).query("metric == 'psnr' and corpus == 'path_traced'")
    means = rows.groupby(rows.method.str[:-2]).value.mean()
    buffers, _ = claims.findings(file, "path_traced")
    assert buffers.effect.clips == 18
    assert buffers.effect.mean == pytest.approx(means["rdg_full"] - means["rdg_motion"])


def test_the_printed_baseline_is_scored_like_the_sides(capsys):
    file = claims.RESULTS / "claims_ada_vsr.csv"
    means = pd.read_csv(file).groupby(["method", "corpus", "protocol", "metric"]).value.mean()
    claims._print_by_corpus(file)
    assert f"| {means['blend', 'scenes', 'space_time', 'psnr']:.2f} |" in capsys.readouterr().out


def test_an_excerpt_is_the_centre_of_the_first_ten_frames(tmp_path):
    clip = np.random.default_rng(0).integers(0, 256, (11, 10, 500, 3), np.uint8)
    put(tmp_path / "footage/wide", clip)
    excerpts.main(tmp_path / "footage", tmp_path / "scenes")
    assert np.array_equal(vsr.read(tmp_path / "scenes/wide"), clip[:10, 1:9, 10:490])
    with pytest.raises(vsr.VSRError, match="exists"):
        excerpts.main(tmp_path / "footage", tmp_path / "scenes")


def test_a_new_workspace_is_the_study_until_it_is_edited(tmp_path):
    creation.create(tmp_path, creation.params_of(["claims_dcgu_v2"]).text)
    with pytest.raises(vsr.VSRError, match="run `dvc repro` there"):
        claims.keep(tmp_path)
    (tmp_path / "recipes/defaults.yaml").write_text("within_shots: false\n")
    with pytest.raises(vsr.VSRError, match="differs from the study"):
        claims.keep(tmp_path)
