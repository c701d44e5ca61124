"""Verdicts on published figures, tables as LaTeX, and the pretrained networks behind the answer for
one's own footage.
"""

import csv
import re
from pathlib import Path

import pytest
import torch
from rich.console import Console

import models
from models.common.resize import imresize_to
from pipelines import weights
from pipelines.evaluation import results
from pipelines.evaluation.results import Cell, ClipScores, Scores
from pipelines.report.papers import verdicts
from pipelines.report.render import formats
from pipelines.report.render.latex_text import escape
from pipelines.support import checkout
from pipelines.support.spreadsheets import as_text
from pipelines.tools.diagnosis.candidates import candidates
from pipelines.weights import catalogue, default
from pipelines.weights.registry import network_weights
from pipelines.workspace import creation, studies, yaml_editor
from tests.support import fabricated

BASICVSR = "basicvsr_vimeo90k_bi_basicsr"
BENCHMARK = yaml_editor.check(
    checkout.SHIPPED, {Path("params.yaml"): creation.params_of(["benchmark"]).text}
)


def cell(psnr=27.2383, ssim=0.82506, protocols=("vid4",), longest=49, **changes):
    metrics = {"psnr": psnr, "ssim": ssim}
    clips = {
        name: ClipScores(metrics=metrics, frames=min(frames, longest))
        for name, frames in fabricated.VID4.items()
    }
    scores = Scores(metrics=metrics, frames=171, clips=clips)
    values = {
        "method": BASICVSR,
        "network": "basicvsr",
        "profile": "vimeo",
        "weights": BASICVSR,
        "folder": Path(),
    }
    values |= {
        "corpus": "vid4",
        "degradation": "bi_x4",
        "split": "test",
        "applicable": True,
        "lead_protocol": protocols[0],
    }
    return Cell.model_validate(values | {"protocols": dict.fromkeys(protocols, scores)} | changes)


@pytest.mark.parametrize(
    ("changes", "psnr", "ssim"),
    [
        ({}, "reproduced", "reproduced"),
        ({"psnr": 27.26, "ssim": 0.8246}, "reproduced", "reproduced"),
        ({"psnr": 27.21, "ssim": 0.8257}, "differs by −0.03 dB", "differs by +0.0006"),
        (
            {
                "psnr": 23.784,
                "ssim": 0.6347,
                "network": "bicubic",
                "weights": None,
                "profile": "published",
            },
            "reproduced",
            "reproduced",
        ),
        ({"longest": 5}, "not comparable: its 20 frames are not the 171 of Vid4", "not comparable"),
        (
            {
                "psnr": 21.80,
                "ssim": 0.5246,
                "network": "bicubic",
                "weights": None,
                "profile": "published",
                "degradation": "bd_duf_x4",
            },
            "reproduced",
            "reproduced",
        ),
        (
            {"protocols": ("vid4_duf",)},
            "not comparable: protocol vid4_duf leaves out 8 pixels",
            "not comparable",
        ),
        ({"protocols": ("vid4_duf", "vid4")}, "reproduced", "reproduced"),
        (
            {"protocols": ("rgb",)},
            "not comparable: protocol rgb scores RGB, the figure is of Y",
            "not comparable",
        ),
        (
            {"weights": "./changed.pth"},
            "not comparable: the training data of the parameters ./changed.pth",
            "not comparable",
        ),
        # mmagic's files are held to mmagic's figures, also where the papers used other training
        # data.
        ({"weights": "basicvsr_vimeo90k_bi"}, "differs by −0.04 dB", "reproduced"),
        ({"weights": "basicvsr_reds4", "psnr": 27.27, "ssim": 0.8318}, "reproduced", "reproduced"),
    ],
)
def test_verdicts(changes, psnr, ssim):
    first, second = map(str, verdicts.of_result(BENCHMARK, cell(**changes)))
    assert first.startswith(psnr) and second.startswith(ssim)


def test_the_count_stands_on_top(tmp_path):
    console = Console(width=120, record=True)
    formats.show_verdicts(BENCHMARK, [cell(psnr=27.0)], console)
    count, *lines = console.export_text().splitlines()
    assert count == "Published figures: 1 reproduced, 1 differs, 0 not comparable."
    assert "PSNR 27.00, published 27.24" in lines[0] and "differs by −0.24 dB" in lines[0]
    fabricated.report.write(
        BENCHMARK, [cell(psnr=27.0, folder=tmp_path)], tmp_path, {"python": "3"}
    )
    assert (
        count in (tmp_path / "report.md").read_text().partition("##")[0]
        and count in (tmp_path / "index.html").read_text()
    )
    rows = csv.DictReader((tmp_path / "results.csv").read_text().splitlines())
    assert [row["verdict"] for row in rows if row["published"]] == ["differs", "reproduced"]


def test_a_report_without_results_has_no_empty_table(tmp_path):
    fabricated.report.write(BENCHMARK, [], tmp_path, {"python": "3"})
    text = (tmp_path / "report.md").read_text()
    assert "No method of this table was run" in text and not re.search(r"--:? \|\n(?!\|)", text)


def test_a_table_as_latex(tmp_path):
    cells = [
        cell(folder=tmp_path),
        cell(23.784, 0.6347, method="bicubic", network="bicubic", weights=None, folder=tmp_path),
    ]
    fabricated.report.write(BENCHMARK, cells, tmp_path, {})
    lines = [
        line.strip() for line in (tmp_path / "latex" / "benchmark.tex").read_text().splitlines()
    ]
    assert lines[lines.index(r"\midrule") + 1 : lines.index(r"\bottomrule")] == [
        r"bicubic & \underline{23.78} & \underline{0.6347} \\",
        r"BasicVSR$^\mathrm{p}$ & \textbf{27.24} & \textbf{0.8251} \\",
    ]
    assert escape("\\input{x} 5% & $y_1$\n#") == r"\textbackslash{}input\{x\} 5\% \& \$y\_1\$ \#"


def test_names_are_no_formulas():
    for name in ("=1+1", "+cmd", "-2+3", "@SUM(A1)", " =1", "\tx"):
        assert as_text(name) == f"'{name}"
    for value in ("walk", "a=b", "011", "-1.5", -1.5, "", None):
        assert as_text(value) == value


def test_an_answer_of_small_networks_says_so_first(tmp_path):
    console = Console(width=200, record=True)
    formats.show_answers(fabricated.params(), results.load(fabricated.results(tmp_path)), console)
    assert console.export_text().startswith("This answer rests on small networks")
    formats.show_answers(
        BENCHMARK,
        [cell(), cell(20, method="bicubic", network="bicubic", profile="published")],
        console,
    )
    shown = console.export_text()
    assert "Which method is best on vid4" in shown
    assert "small networks" not in shown


def test_the_study_has_every_pretrained_network():
    there = {
        entry.get("weights"): entry
        for entry in studies.shipped()["published"].tree["baselines"].values()
    }
    ours = catalogue.SHIPPED.keys()
    assert network_weights().keys() - there.keys() - ours == {
        "spynet_sintel",
        "spynet_mmagic",
        "rdg_s_rdg",
        "realesrgan_x2plus",
    }
    for name in there.keys() - {None}:
        assert (
            BENCHMARK.methods[there[name]["method"]][there[name]["profile"]].options
            == network_weights()[name].options
        )


def test_a_file_is_recognised_by_its_content(shared_weights, tmp_path):
    content = (shared_weights / "basicvsr" / "BasicVSR_Vimeo90K_BIx4.pth").read_bytes()
    for name, data, known in (
        ("mine.pth", content, BASICVSR),
        ("changed.pth", content + b"\0", "./changed.pth"),
    ):
        (tmp_path / name).write_bytes(data)
        assert weights.record(f"./{name}", tmp_path / name)["weights"] == known


@pytest.fixture
def here(monkeypatch):
    """The names of the weights that can be had."""
    names = set()

    def resolve(name):
        if name not in names:
            raise weights.Missing(f"no {name}")

    monkeypatch.setattr(weights, "resolve", resolve)
    return names


def test_the_default_is_our_own_whatever_else_is_available(here):
    here.add("realesr_general_x4v3")
    name, message = default.choose()
    assert name == default.DEFAULT
    assert f"using {name}, this project's own" in message and "Real-ESRGAN" in message


def test_the_best_pretrained_network_is_fine_tuned(here):
    assert not candidates(BENCHMARK, "mine", 4).methods
    here |= {BASICVSR, "safmn_ntire2023"}
    found = candidates(BENCHMARK, "mine", 4)
    assert (
        found.methods == ["bicubic", BASICVSR, "safmn_ntire2023", "mine_tuned"]
        and "smfanet_df2k" in found.notes[0]
    )
    assert (
        found.entries.keys() == {"corpora", "experiments"}
        and found.entries["experiments"]["mine_tuned"]["start"] == BASICVSR
    )
    found = candidates(fabricated.params(), "mine", 4, ["bicubic", "safmn_ntire2023"])
    tuned = {
        "method": "safmn",
        "profile": "fine_tuned",
        "corpus": "parallax",
        "degradation": "mine",
        "prior": "none",
    }
    assert found.entries["experiments"] == {"mine_tuned": tuned | {"start": "safmn_ntire2023"}}
    assert list(found.entries["baselines"]) == [BASICVSR, "safmn_ntire2023"]


def test_a_network_followed_by_a_resize():
    network = models.create("resized", network="safmn", options={"channels": 4, "blocks": 1}).eval()
    clip = torch.rand(1, 2, 3, 16, 16, generator=torch.Generator().manual_seed(0))
    with torch.no_grad():
        large = network.restorer(clip)
        assert torch.equal(network(clip, (64, 64)), large)
        assert torch.allclose(
            network(clip, (32, 48)), imresize_to(large.clamp(0, 1), (32, 48)), atol=1e-6
        )


def test_a_repacked_copy_is_used_and_named(shared_weights, monkeypatch):
    monkeypatch.setenv("VSR_WEIGHTS", str(shared_weights))
    name = "realesr_animevideo_v3"
    path = weights.resolve(name)
    assert ("repacked copy" in weights.describe(name, path)) == (
        weights.digest(path) != network_weights()[name].sha256
    )
