"""`vsr migrate` finds the results that release 0.11 got wrong, and none of their neighbours."""

from __future__ import annotations

import json
import shutil

import numpy as np
import pytest
import torch
from safetensors.torch import save

from pipelines import params
from pipelines.clips.store import Store
from pipelines.graph.stage_name import StageName
from pipelines.runtime.dvc import lockfile
from pipelines.support.disk import atomic
from pipelines.tools.migration import corrections
from pipelines.tools.migration.stored import Stored
from tests.pipelines.tools.migration.workspaces import edit, unpack
from tests.support import moving

pytestmark = pytest.mark.slow

PLAIN = """from torch import nn


class Net(nn.Identity):
    def forward(self, clip, flow):
        return clip
"""


@pytest.fixture
def root(tmp_path, monkeypatch):
    monkeypatch.chdir(root := unpack("3723ba1a-readme", tmp_path) / "study")
    monkeypatch.setenv("VSR_NETWORKS", str(root / "networks"))  # as the command does
    return root


def is_wrong(root, stage, entry_of=None):
    """Judge a stage by its entry of dvc.lock, or by that of the same stage of another method."""
    method = StageName(stage).keys[0]
    entry = lockfile.read(root)[stage.replace(method, entry_of or method)]
    stored = Stored(root, params.load(root / "params.yaml"), StageName(stage), entry)
    return corrections.is_wrong(stored, "0.11")


def rewrite(file, change):
    content = json.loads(file.read_text())
    change(content)
    atomic.write(file, json.dumps(content).encode())


def note(root, text):
    file = root / "data/trained/papers_rdg/model.json"
    rewrite(file, lambda record: record["notes"].append(text))


def test_a_selection_on_other_frames(root):
    edit(root / "params.yaml", "[seem, rdg, edvr]", "[edvr, ada_vsr, dap]")
    rows = "papers_edvr", "papers_ada_vsr", "papers_dap"
    assert [is_wrong(root, f"train@{row}", "papers_edvr") for row in rows] == [True, True, False]
    edit(root / "params.yaml", "crop: 12}", "crop: 12, keep: last}")
    assert not is_wrong(root, "train@papers_edvr")


def test_a_selection_that_kept_the_last_weights_is_right(root):
    assert is_wrong(root, "train@papers_edvr")  # it kept the first of its two steps
    rewrite(root / "data/trained/papers_edvr/model.json", lambda card: card["kept"].update(step=2))
    assert not is_wrong(root, "train@papers_edvr")


@pytest.mark.parametrize(
    ("stated", "wrong"),
    [
        ("takes: window, frames: 3", ["restore"]),
        ("takes: clip, pad_to: 4", []),
        ("takes: clip, pad_to: 3", ["restore"]),  # the LR frames have 16 pixels, and a crop has 12
        ("takes: clip, pad_to: 8", ["train"]),
    ],
)
def test_flow_that_did_not_follow_the_padding(root, stated, wrong):
    (root / "networks/plain.py").write_text(PLAIN)
    with (root / "recipes/methods.yaml").open("a") as file:
        network = f"class: 'networks/plain.py:Net', scale: 4, priors: [flow], {stated}"
        file.write(f"mine:\n  small:\n    network: {{{network}}}\n")
    edit(root / "params.yaml", "[seem, rdg, edvr]", "[{method: mine, prior: raft}]")
    edit(root / "params.yaml", "crop: 12}", "crop: 12, keep: last}")
    stages = "train@papers_mine", "restore@papers_mine-footage-bi_x4"
    assert [StageName(each).kind for each in stages if is_wrong(root, each, "papers_rdg")] == wrong


def test_unused_clips_in_a_mix(root):
    more = "  more: {kind: videos, source: ../videos, split: train}\n"
    edit(root / "params.yaml", "\ncorpora:\n", f"\ncorpora:\n{more}")
    edit(root / "params.yaml", "corpus: footage", "corpus: [footage, more]")
    note(root, "left out of the training: 'a' repeats the held-out clip 'b' of footage")
    assert not is_wrong(root, "train@papers_rdg")
    note(root, "left out of the training: 'c' has no shot of `clip_length` 5 frames")
    assert is_wrong(root, "train@papers_rdg")
    edit(root / "params.yaml", "corpus: [footage, more]", "corpus: footage")
    assert not is_wrong(root, "train@papers_rdg")


def test_an_overlooked_last_layer(root):
    note(root, "its recipe has `initial: near_base`, but it has no layer `last`, so it began")
    for key, wrong in ("network.tail.weight", False), ("network.last.weight", True):
        atomic.write(root / "data/trained/papers_rdg/model.safetensors", save({key: torch.ones(1)}))
        assert is_wrong(root, "train@papers_rdg") == wrong


def test_empty_masks(root, tmp_path):
    folder = root / "data/priors/sam/lr/footage/bi_x4"
    store, clips = Store(folder), {}
    for name, clip in store.clips.items():
        masks = [np.array(each) for each in store.frames(name, "masks")]
        is_kept = clip.attributes.split != "test"
        clips[name] = clip.attributes.split, [{"masks": each & is_kept} for each in masks]
    moving.store(tmp_path / "new", clips)
    shutil.rmtree(folder)
    (tmp_path / "new").rename(folder)
    assert is_wrong(root, "restore@papers_seem-footage-bi_x4")
    assert not is_wrong(root, "train@papers_seem")


def test_a_sparse_metric_where_frames_are_dropped(root):
    for degradation, wrong in ("bi_x4", False), ("bi_x4_t2", True):
        stage = f"score@bicubic-footage-{degradation}"
        assert not is_wrong(root, stage)  # LPIPS was skipped
        file = root / f"results/bicubic/footage/{degradation}/metrics.json"
        rewrite(file, lambda result: result["protocols"]["y"]["metrics"].update(lpips_squeeze=0.3))
        assert is_wrong(root, stage) == wrong
