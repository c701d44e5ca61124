"""A study goes from a laptop to a cluster of separate hosts, and comes back as a report."""

from __future__ import annotations

import re

import cv2
import pytest
from skimage import data

from pipelines import results
from tests.cluster.hosts import hosts
from tests.cluster.lab import S3, Lab, lacking
from tests.support import choices
from tests.support.project import ROOT, recall_analyses, smallest

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3000)]

STUDY = "home/study"


@pytest.fixture
def lab():
    if reason := lacking():
        pytest.skip(reason)
    with hosts() as made:
        lab = Lab(made)
        made.environment |= {
            "VSR_WEIGHTS": str(made.folder),
            "VSR_TRAIN_WORKERS": "2",
            "VSR_CHECKPOINTS": "s3://lab/checkpoints",
            "VSR_CHECKPOINT_SECONDS": "3",
        }
        lab.start_ray()
        lab.start_services()
        yield lab


def prepare(lab, corpus, edit=lambda tree: None):
    """Make the laptop's workspace for a corpus in ../clips, ingest and push it; return its folder."""
    lab.hosts.run("laptop", "vsr", "init", "study")
    root = lab.hosts.folder / "laptop" / STUDY
    recall_analyses(root)
    tree = choices.shipped(root)
    smallest(tree)
    tree["corpora"] = {"mine": {"source": "../clips", "split": "train", **corpus}}
    tree["experiments"]["basicvsr_bi"]["corpus"] = "mine"
    tree["tests"]["corpora"] = {"mine": tree["tests"]["corpora"]["parallax"]}
    tree["baselines"] = {}
    edit(tree)
    choices.put(root, tree)
    (typed,) = re.findall(r"^vsr repro ingest.*", (ROOT / "infra/README.md").read_text(), re.M)
    remote = (
        f"dvc remote add --default store s3://lab/vsr; dvc remote modify store endpointurl {S3}"
    )
    lab.hosts.run("laptop", "sh", "-ec", f"{remote}; {typed}", cwd=STUDY)
    return root


def stages(log, state):
    return set(re.findall(rf"\[(\S+)\] {state}", log))


def test_local_footage_is_trained_on_two_hosts_and_reported_on_the_laptop(lab):
    for row, clip in enumerate("abc"):
        folder = lab.hosts.folder / "laptop/home/clips" / clip
        folder.mkdir(parents=True)
        for t in range(4):
            cv2.imwrite(str(folder / f"{t}.png"), data.coffee()[99 * row :][:64, t : t + 96])
    root = prepare(lab, {"kind": "frames", "splits": {"c": "test"}})
    log = lab.hosts.run("laptop", "vsr", "submit", cwd=STUDY)
    assert "ingest@mine" in stages(log, "downloaded") and "failed" not in log, log
    assert stages(log, "uploaded") == stages(log, "done") > {"train@basicvsr_bi", "report"}
    assert log.index("[train@basicvsr_bi] uploaded") < log.index("[report] done")
    (cell,) = results.load(root / "results")
    assert cell.lead.metrics["psnr"] > 15 and (root / "report/index.html").is_file()
    assert (root / "data/trained/basicvsr_bi/model.safetensors").is_file()
    assert not (root / "data/restored").exists() and not (root / "data/lr/mine/bi_x4").exists()
    runs = "import mlflow; print(mlflow.search_runs(experiment_names=['vsr/methods']).status)"
    assert "FINISHED" in lab.python(runs)
    assert lab.hosts.environment["AWS_SECRET_ACCESS_KEY"] not in log
