"""A comparison's tables and curves as a paper prints them."""

import re
import shutil
import subprocess

import numpy as np
import pytest

from pipelines.report.analysis import progress, summary, tables
from pipelines.report.analysis.lineup import Lineup
from pipelines.report.analysis.titles import Label, told_apart
from pipelines.report.render import charts, latex, learning_curves, robustness
from tests.pipelines.report.test_lineup import BASE, LPIPS, comparison, score
from tests.pipelines.report.test_progress import RISING, SEARCH, write_record

CRFS = ["crf15_x4", "crf25_x4", "crf35_x4"]
DEGRADATIONS = ["bi_x4", "bd_x4", "aniso_x4", "crf25_x4", "crf15_x4", "crf35_x4", "bi_x4_t2"]
METHODS = ["basicvsr", "ada_vsr", {"method": "edvr", "title": "Ours & co"}]


def scored(root, seeds):
    """A comparison's params and results. Each degradation adds its index to every gain in PSNR."""
    params = comparison(root, methods=METHODS, degradations=DEGRADATIONS, seeds=seeds)
    for index, degradation in enumerate(DEGRADATIONS):
        gains = {"bicubic": index, "lite_clean": index + 0.5}
        for name, compared in params.compared.items():
            lead = {"basicvsr": 0.1, "ada_vsr": 0.2, "edvr": 0.3}[compared.method]
            gains[name] = index + lead + 0.02 * compared.seed
        cells = score(root, params, gains, degradation, lpips=dict.fromkeys(gains, 0.25))
    return params, cells


@pytest.fixture(scope="module")
def one_seed(tmp_path_factory):
    return scored(tmp_path_factory.mktemp("paper"), [0])


def test_each_metric_has_one_table_with_all_of_its_values(one_seed):
    text = latex.latex(tables.suite(one_seed[0], "papers", one_seed[1]))
    labels = re.findall(r"\\label\{(.*)\}", text)
    assert labels[0] == "tab:papers" and len(set(labels)) == len(labels) == 3
    by_metric = {"PSNR": [], "SSIM": [], "LPIPS": []}
    for table in text.split(r"\begin{table*}")[1:]:
        (metric,) = (name for name in by_metric if name in table)
        (ours,) = (line for line in table.splitlines() if r"Ours \& co$^\mathrm{m}$ &" in line)
        by_metric[metric] += map(float, re.findall(r"\d+\.\d+", ours))
    assert by_metric["PSNR"] == pytest.approx(BASE.mean() + 0.3 + np.arange(7))
    assert by_metric["LPIPS"] == [0.25] * 7 and len(by_metric["SSIM"]) == 7
    assert text.count("With one seed of a method, no lead") == 3
    assert r"papers\_" not in text and r"\_x4" not in text


@pytest.mark.parametrize(
    ("second", "said"), [(0.5, "leads all other ranked ones significantly"), (2.0, "marks the")]
)
def test_the_caption_says_what_is_significant(tmp_path, second, said):
    params = comparison(tmp_path, degradations=["bi_x4"], seeds=[0, 1, 2])
    params.suites["papers"] = params.suites["papers"].model_copy(update={"metrics": ["psnr"]})
    leads = {"basicvsr": 2.05, "edvr": second, "rdg": 0}
    given = {name: leads[each.method] + 0.02 * each.seed for name, each in params.compared.items()}
    text = latex.latex(tables.suite(params, "papers", score(tmp_path, params, given)))
    assert said in text and "Bonferroni" in text
    tied = re.findall(r"^ +(\w+)[^&]*&[^&]*\\approx", text, re.MULTILINE)
    assert tied == ["EDVR"] * (second == 2.0)


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("pdflatex"), reason="needs pdflatex with booktabs")
def test_tables_and_curves_fit_a_page_of_two_columns(tmp_path):
    params, cells = scored(tmp_path, [0, 1])
    for name in params.compared:
        write_record(tmp_path, name, RISING, neighbours_gain=0.0, search=SEARCH)
    cells = progress.marked(cells, params)
    table = tables.suite(params, "papers", cells)
    trained = summary.how_trained(params, cells, summary.summaries(params, cells))
    body = latex.latex(table) + latex.how_trained(table, trained)
    trainings, _ = learning_curves.read(params, cells)
    styles = charts.series_of(params, cells)
    (curve,) = learning_curves.of_results(Lineup(params), cells, trainings, styles)
    (tmp_path / "curve.pdf").write_bytes(curve.pdf())
    body += r"\begin{figure}\includegraphics[width=\linewidth]{curve}\end{figure}"
    # No table may need to shrink.
    preamble = r"\documentclass[twocolumn]{article}\usepackage{booktabs,graphicx}"
    preamble += r"\renewcommand{\resizebox}[3]{#3}\begin{document}"
    (tmp_path / "paper.tex").write_text(f"{preamble}\n{body}\\end{{document}}\n")
    command = ["pdflatex", "-halt-on-error", "-no-shell-escape", "paper.tex"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)
    assert not re.search("Overfull|multiply defined|Float too large", done.stdout)


def test_a_title_changes_no_stage(tmp_path):
    plain = comparison(tmp_path, methods=["edvr"])
    titled = comparison(tmp_path, methods=[{"method": "edvr", "title": "Ours"}])
    assert titled.compared["papers_edvr"].title == "Ours"
    assert (titled.experiments, titled.methods) == (plain.experiments, plain.methods)


def test_a_key_is_shown_only_where_the_name_does_not_tell_the_method():
    labels = {"a": Label("DAP"), "b": Label("DAP", ("miniature",)), "c": Label("RDG")}
    labels |= {"mine": Label(), "other": Label("mine")}
    expected = ["DAP · a", "DAP · b", "RDG", "mine", "mine · other"]
    assert list(told_apart(labels).values()) == expected


def test_the_curves_of_a_suite_have_only_its_methods_and_metrics(one_seed):
    params, cells = one_seed
    keys = {
        "methods": ["papers_basicvsr", "papers_edvr"],
        "degradations": CRFS,
        "metrics": ["psnr", LPIPS],
    }
    suites = {"short": params.suites["papers"].model_copy(update=keys)}
    _, gain, lpips = robustness.of_suite(
        params.model_copy(update={"suites": suites}), "short", cells
    )
    assert (gain.shows, lpips.metric.name) == ("Gain in PSNR against CRF", LPIPS)
    lines = {series.label: (crfs, gains) for crfs, gains, series in gain.lines}
    assert lines == {
        "BasicVSR": ([15, 25, 35], pytest.approx([0.1] * 3)),
        "Ours & co": ([15, 25, 35], pytest.approx([0.3] * 3)),
    }
    pdf = gain.pdf()
    assert pdf.startswith(b"%PDF") and b"/Type3" not in pdf and pdf == gain.pdf()
