"""`vsr repro --trial`: its recipes, its arithmetic, and a whole trial."""

from __future__ import annotations

import re
import shutil
import subprocess

import pytest
import yaml
from dvc.repo import Repo

from pipelines import params
from pipelines.runtime.ledger import Work
from pipelines.runtime.storage.cache_copies import copies
from pipelines.runtime.trial import forecast, scratch
from pipelines.workspace import costs, creation, studies
from tests.support.project import ROOT, clone, smallest


@pytest.mark.slow
@pytest.mark.sampled(4)
@pytest.mark.parametrize("name", sorted(studies.OF_PAPER_SIZE))
def test_a_trial_keeps_the_stages_and_sizes_of_a_study(name, tmp_path):
    shutil.copytree(ROOT / "recipes", tmp_path / "recipes")
    (tmp_path / "params.yaml").write_text(creation.params_of([name]).text)
    for file, text in studies.recipes(tmp_path, [name]).items():
        (tmp_path / file).write_text(text)
    whole = params.load(tmp_path / "params.yaml")
    for file, tree in scratch.reduced(tmp_path, whole).items():
        (tmp_path / file).write_text(yaml.dump(tree, Dumper=yaml.CSafeDumper, sort_keys=False))
    tried = params.load(tmp_path / "params.yaml")
    assert costs.stages(tried) == costs.stages(whole)
    assert "lite" not in tried.methods  # each stage would parse the unused recipes
    for short, long in zip(costs.trainings(tried), costs.trainings(whole), strict=True):
        assert (short.iterations, short.batch, short.crop) == (13, long.batch, long.crop)


@pytest.mark.parametrize("links", ["copy", "hardlink,copy", "symlink", "reflink,hardlink,copy"])
def test_the_copies_of_an_output_are_those_that_dvc_makes(links, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with Repo.init(str(tmp_path), no_scm=True) as repo, repo.config.edit() as config:
        config["cache"]["type"] = links
    (tmp_path / "dvc.yaml").write_text(
        "stages: {a: {cmd: [mkdir out, echo 1 > out/a], outs: [out]}}"
    )
    expected = copies(tmp_path)
    with Repo(str(tmp_path)) as repo:
        repo.reproduce("a")
    [cached] = (file for file in tmp_path.glob(".dvc/cache/files/*/*/*") if not file.suffix)
    clone_it = ["cp", "--reflink=always", "out/a", "clone"]
    cloned = links.startswith("reflink") and not subprocess.run(clone_it).returncode
    assert expected == (1 if cloned or cached.samefile("out/a") else 2)


def test_only_the_work_on_clips_grows_and_spreads():
    cluster, work = forecast.Cluster(64, 8, 1, {}), Work(seconds=4, clips=2, gpu=True)
    assert forecast.of_clips(10, [work], 100, cluster) == forecast.Estimate(6 + 400 / 8, 6, 400)
    assert forecast.of_clips(10, [work], 2, cluster).seconds == 6 + 2  # four clips, on a GPU each


def test_a_training_grows_with_its_steps_and_validations():
    schedule = params.BaseTraining.model_construct(iterations=1000, validate_every=300)
    work = Work(seconds=0.5, devices=8, gpu=True, validation=2)
    busy = 1000 * 0.5 + 5 * 3 * 2  # validated at 0, 300, 600, 900 and 1000
    assert forecast.of_training(30, work, 12, schedule, 3) == forecast.Estimate(
        20 + busy, 20, 8 * busy
    )


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(1200)
def test_a_trial_reaches_the_report_forecasts_and_leaves_nothing(tmp_path):
    def large(tree):
        smallest(tree)
        tree["baselines"] = {}
        tree["corpora"]["parallax"] = {
            "kind": "collage",
            "source": "data/code/parallax.json",
            "seed": 0,
            "height": 64,
            "width": 96,
            "frames": 4,
            "clips": {"train": 900, "test": 100},
        }
        tree["methods"]["basicvsr"]["small"]["training"]["iterations"] = 100_000

    project = clone(tmp_path, large).share_forks()
    said = project.run("vsr", "repro", "--trial")
    print(said)
    assert "[report] done" in said and "step 13/13" in said and "Report:" not in said
    assert re.findall(r"\[(\S+)\] done", said)[:2] == ["code", "check"]
    megabytes = float(re.search(r"^ingest .* (\S+) MB$", said, re.MULTILINE)[1])
    assert megabytes == pytest.approx(1000 * 4 * 64 * 96 * 3 / 1e6, rel=0.1)
    left = "data", "results", "report", "ml*", "dvc.lock", ".dvc/cache", ".dvc/tmp/exps/*"
    assert not [path for pattern in left for path in tmp_path.glob(pattern)]
