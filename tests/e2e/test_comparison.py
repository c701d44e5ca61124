"""A comparison through the front door: what its methods are trained on, and what an edit repeats."""

import hashlib
import re

import pytest

from pipelines import params
from pipelines.evaluation import results
from pipelines.training.experiment import Setup
from tests.support import choices
from tests.support.comparisons import NINE, collage, study
from tests.support.project import workspace

pytestmark = pytest.mark.slow

MINE = """
from torch import nn
from torch.nn import functional as F

from vsr.models import Network, register


@register("mine")
class Mine(Network):
    scale = 4

    def __init__(self):
        super().__init__()
        self.body = nn.Conv2d(3, 8, 3, padding=1)
        self.last = nn.Conv2d(8, 48, 3, padding=1)

    def forward(self, clip):
        frames = clip.flatten(0, 1)
        detail = F.pixel_shuffle(self.last(F.relu(self.body(frames))), 4)
        base = F.interpolate(frames, scale_factor=4, mode="bicubic")
        return (base + detail).unflatten(0, clip.shape[:2])
"""
STEPS, BATCH = 10, 2


def write(project, **keys):
    budget = {"iterations": STEPS, "batch": BATCH, "crop": 16}
    common = {"corpus": ["own", "more"], "degradations": ["bd_x4", "bi_x4_t2"], "training": budget}
    tree = study(**(common | {"references": [], "tune": False} | keys))
    tree["corpora"] = {
        "own": collage(1, side=96, frames=7, train=2, validation=1, test=1),
        "more": collage(2, side=96, frames=7, train=2, validation=1),
    }
    tree["priors"] = {"sam": "felzenszwalb", "raft": "dis"}
    return params.load(choices.put(project.root, tree))


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    return workspace(tmp_path_factory.mktemp("comparison") / "study", {"networks/mine.py": MINE})


def samples_of(setup):
    """A digest of each sample's HR frames and of the LR frames that show them."""
    training = setup.entry.training(setup.profile)
    task = setup.plan(training, None, [])[0]()
    digests = []
    for step in range(training.iterations):
        batch = task.batch(step, range(BATCH))
        for place in range(BATCH):
            if training.meta:  # Ada-VSR is fed every second frame of `between`
                lr, hr = batch[f"{place}.between"], batch[f"{place}.hr"]
            else:
                lr, hr = batch["lr"][place], batch["hr"][place]
            digests.append(hashlib.sha256(lr.numpy().tobytes() + hr.numpy().tobytes()).hexdigest())
    return digests, task


def test_all_methods_get_the_same_samples_in_the_same_order(project, monkeypatch):
    loaded = write(project, start="scratch")
    project.run("vsr", "repro", "masks", "flows", VSR_IN_PROCESS="1")
    # The samples do not depend on the initial weights, so the autoencoder need not be trained.
    monkeypatch.setattr(Setup, "start", None)
    seen = {}
    for row in loaded.compared.values():
        seen[row.method] = []
        for stage in row.stages:
            digests, task = samples_of(Setup(loaded, stage, project.root))
            seen[row.method] += digests
    assert list(seen) == NINE and len(set(seen["dap"])) == STEPS * BATCH
    assert all(digests == seen["dap"] for digests in seen.values())
    drawn = [(step, index) for step in range(40) for index in range(BATCH)]
    assert len({id(task.source.part_of(*each)) for each in drawn}) == 4
    assert {task.clip_of(*each).partition("/")[0] for each in drawn} == {"own", "more"}


def trained(project):
    said = project.run("vsr", "repro", "-j", "2", "train")
    return set(re.findall(r"\[train@(\w+)\] done", said)), said


@pytest.mark.long
def test_an_edit_trains_only_what_it_adds(project):
    write(project, methods=["mine"])
    project.run("vsr", "repro", "-j", "2")
    cells = results.load(project.root / "results")
    scored = {(each.method, each.degradation) for each in cells if each.applicable}
    assert scored == {("papers_mine", "bd_x4"), ("papers_mine", "bi_x4_t2")}

    write(project, methods=["edvr", "mine"])
    assert trained(project)[0] == {"papers_edvr"}
    write(project, methods=["mine"], seeds=[0, 1])
    assert trained(project)[0] == {"papers_mine_seed1"}

    write(project, methods=["mine"], degradations=["bd_x4"])
    assert "Will be retrained: papers_mine" in project.run("vsr", "repro", "--dry")
    write(project, methods=["mine"], corpus="own")
    assert "Will be retrained: papers_mine" in project.run("vsr", "repro", "--dry")
    write(project, methods=["mine"], training={"iterations": 11, "batch": BATCH, "crop": 16})
    assert "training.iterations was 10 and now is 11" in project.run("vsr", "repro", "--dry")
    assert "train@papers_mine" in project.run("dvc", "status")
