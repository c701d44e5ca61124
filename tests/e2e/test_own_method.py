"""The study `own_method`, whose pieces are all in the workspace's own code."""

import csv
import re
import shutil

import pytest
from PIL import Image

from pipelines.evaluation import results
from pipelines.workspace import creation, studies
from tests.support import moving
from tests.support.own_method import shrink
from tests.support.project import ROOT, Project

CODE = studies.code(["own_method"])


def test_its_code_is_as_short_and_plain_as_the_manual_says():
    assert len(CODE) == 6 and sum(text.count("\n") for text in CODE.values()) < 150
    for text in CODE.values():
        assert not re.search(r"(import|from) (vsr|pipelines|models)", text)


def test_adding_it_copies_its_code_but_replaces_no_file(initialised, tmp_path):
    shutil.copytree(initialised, tmp_path, dirs_exist_ok=True)
    creation.create(tmp_path, creation.params_of([]).text)
    mine = tmp_path / "networks/own_method/loss.py"
    mine.parent.mkdir()
    mine.write_text("# mine")
    merged = studies.add(tmp_path, ["own_method"])
    assert merged.kept == ["networks/own_method/loss.py"] and mine.read_text() == "# mine"
    assert len(merged.copied) == 5 and all((tmp_path / file).is_file() for file in CODE)
    assert "ringing_x4" in (tmp_path / "recipes/degradations.yaml").read_text()


@pytest.mark.long
@pytest.mark.slow
@pytest.mark.timeout(1800)
def test_it_runs_to_a_verdict_and_an_edit_reruns_only_what_uses_it(tmp_path):
    project = Project(tmp_path)
    project.environment["PYTHONPATH"] = str(ROOT)
    project.run("vsr", "init", "study", "--study", "own_method")
    root = project.root = tmp_path / "study"
    assert project.run("git", "ls-files", "networks/own_method").split() == list(map(str, CODE))
    project.share_forks().change(shrink)

    project.run("vsr", "repro")
    with (root / "report/claims.csv").open() as file:
        (claim,) = csv.DictReader(file)
    assert claim["verdict"] != "no result"
    report = (root / "report/index.html").read_text()
    assert "degradation.py:ring" in report and "torch.nn.Conv2d" in report
    assert all(cell.timing.prior_seconds > 0 for cell in results.load(root / "results"))

    (tmp_path / "small").mkdir()
    for index in range(3):
        Image.fromarray(moving.picture(index, 0, 22, 30)).save(tmp_path / f"small/{index}.png")
    weights = "data/trained/dino_1/model.safetensors"
    project.run("vsr", "restore", "../small", "../large", "--weights", weights)
    assert [Image.open(file).size for file in tmp_path.glob("large/*.png")] == [(120, 88)] * 3

    before = project.locked()
    prior = root / "networks/own_method/prior.py"
    prior.write_text(prior.read_text().replace("new_zeros", "new_ones"))
    project.run("vsr", "repro", "train@dino_1", "train@blank_1")
    changed = {name for name, outputs in project.locked().items() if outputs != before[name]}
    assert changed == {"code", "prior@blank-photos-ringing_x4", "train@blank_1"}
