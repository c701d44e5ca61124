"""The manual's examples of depth from files and of a user's corpus, through the pipeline."""

import re
import shutil

import cv2
import numpy as np
import pytest

from pipelines.clips.store import Store
from pipelines.evaluation import results
from tests.support import side
from tests.support.project import smallest, workspace

pytestmark = [pytest.mark.slow, pytest.mark.long, pytest.mark.timeout(2400)]


@pytest.fixture
def project(tmp_path):
    project = workspace(tmp_path / "mine", side.PYTHON)
    project.environment["VSR_IN_PROCESS"] = "1"
    project.change(smallest)
    project.change(side.use_examples)
    side.write_footage(tmp_path)
    return project


def test_both_corpora_give_the_network_the_same_depth(project):
    project.run("dvc", "repro", "prior@metres-rgbd-bi_x4", "prior@metres-scans-bi_x4")
    depth = np.load(project.root / "../scans/test/beach.npz")["depth"]
    expected = depth.reshape(4, 16, 4, 24, 4).mean((2, 4)) / 1000
    for corpus in "rgbd", "scans":
        prior = Store(project.root / f"data/priors/metres/lr/{corpus}/bi_x4")
        np.testing.assert_allclose(prior.read("beach", column="depth"), expected, rtol=1e-5)


def with_others(tree):
    """Add a network without depth, a second prior in a list, and a corpus without depth."""
    trained = tree["experiments"]["with_depth"]
    tree["experiments"]["plain"] = trained | {"method": "basicvsr", "prior": "none"}
    tree["priors"]["segments"] = "felzenszwalb"
    trained["prior"] = ["segments", "metres"]
    tree["methods"]["with_depth"]["small"]["network"]["priors"] = ["depth", "masks"]
    tree["corpora"]["flat"] = {"kind": "frames", "source": "../rgbd/beach", "split": "test"}
    tree["tests"]["corpora"]["flat"] = dict(tree["tests"]["corpora"]["rgbd"])
    tree["corpora"]["scans"]["source"] = "scans"  # inside the workspace, where reads are observed
    tree["corpora"]["scans"]["captions"] = True  # a plain class ignores them
    tree["baselines"] = {}


def test_an_edit_renews_only_what_reads_it(project):
    root = project.root
    shutil.move(root / "../scans", root / "scans")
    network = root / "networks/with_depth.py"
    network.write_text(network.read_text().replace("frames, depth):", "frames, depth, masks):"))
    project.change(with_others)
    assert "the corpus flat has no depth under `side`" in project.run("vsr", "repro")
    cells = {(cell.method, cell.corpus): cell for cell in results.load(root / "results")}
    scores = [cells["with_depth", corpus].lead.metrics["psnr"] for corpus in ("rgbd", "scans")]
    assert scores[0] == scores[1] and "no depth" in cells["with_depth", "flat"].reason
    trained = ("--method", "with_depth", "--weights", "data/trained/with_depth/model.safetensors")
    restore = ("restore", "../rgbd/beach", "out.mp4", *trained)
    assert "from a corpus's files" in project.run("vsr", *restore, status=1)

    def weights():
        files = root.glob("data/trained/*/model.safetensors")
        return {file.parent.name: file.read_bytes() for file in files}

    first = weights()
    cv2.imwrite(str(root / "../rgbd/depth/park/2.png"), np.full((64, 96), 9000, np.uint16))
    plan = project.run("vsr", "repro", "--dry")
    assert "Will be reused: plain" in plan and "Will be retrained: with_depth" in plan
    log = project.run("dvc", "repro", "train")
    assert log.count("reused 2 of 3 clips") == 2  # by `ingest` and `prior`
    assert weights()["plain"] == first["plain"] and weights()["with_depth"] != first["with_depth"]

    shutil.copy(root / "scans/train/city.npz", root / "scans/train/copy.npz")
    assert "reused 3 of 4 clips" in project.run("dvc", "repro", "ingest@scans")
    before = Store(root / "data/hr/scans").read("beach")
    code = root / "networks/data.py"
    code.write_text(code.read_text().replace('data["rgb"]', '255 - data["rgb"]'))
    assert not re.search(r"reused \d", project.run("dvc", "repro", "ingest@scans"))
    assert np.array_equal(Store(root / "data/hr/scans").read("beach"), 255 - before)
