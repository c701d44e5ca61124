"""The cells that the plan names as having no score."""

from __future__ import annotations

import shutil

import numpy as np
from PIL import Image

from pipelines import params
from pipelines.graph.kinds.restore import RESTORE
from pipelines.graph.study import Study
from pipelines.runtime.scheduler import traits, unscored
from tests.support.project import ROOT

PARAMS = """
version: 3
corpora: {own: {kind: pairs, source: clips, hr: hr, lr: lr}}
degradations: [bi_x4, bi_x4_t2]
priors: {segments: felzenszwalb}
baselines:
  bicubic: {method: bicubic, profile: published}
  guided: {method: seem_lite, profile: shipped, prior: segments, weights: seem_lite}
  unguided: {method: seem_lite, profile: shipped, weights: seem_lite}
  buffers: {method: rdg_lite, profile: shipped, prior: rendered, weights: rdg_lite}
tests:
  corpora:
    own: {split: test, passes: {window: 100, overlap: 10}, protocols: [y], metrics: [psnr]}
  degradations: [bi_x4, bi_x4_t2, given, rendered]
suites:
  all: {title: All, methods: [bicubic, guided], corpora: [own], degradations: [bi_x4, bi_x4_t2, given, rendered], metrics: [psnr]}
  few: {title: Few, methods: [unguided, buffers], corpora: [own], degradations: [bi_x4], metrics: [psnr]}
"""


def test_a_suite_at_any_rate_has_scores_under_fewer_frames(tmp_path):
    shutil.copytree(ROOT / "recipes", tmp_path / "recipes")
    (tmp_path / "params.yaml").write_text(
        PARAMS.replace("title: All", "title: All, any_rate: true")
    )
    loaded = params.load(tmp_path / "params.yaml")
    cells = [(method, "own", "bi_x4_t2") for method in ("bicubic", "unguided")]
    networks = {method: traits.Traits(4, 1, ()) for method, _, _ in cells}
    assert list(unscored.reasons(tmp_path, loaded, cells, networks)) == cells[1:]
    options = {entry.key: entry.values["options"] for entry in RESTORE.list_entries(Study(loaded))}
    assert options["guided-own-bi_x4_t2"] == " --rate any --priors segments"
    assert options["unguided-own-bi_x4_t2"] == ""


def test_each_cell_without_a_score_is_named_with_its_reason(tmp_path):
    shutil.copytree(ROOT / "recipes", tmp_path / "recipes")
    (tmp_path / "params.yaml").write_text(PARAMS)
    for folder, side in ("hr", 32), ("lr", 16):
        (tmp_path / "clips" / folder / "cup").mkdir(parents=True)
        frame = Image.fromarray(np.zeros((side, side, 3), np.uint8))
        frame.save(tmp_path / "clips" / folder / "cup" / "0.png")
    loaded = params.load(tmp_path / "params.yaml")
    networks = traits.of_new_networks(loaded, loaded.baselines)
    found = unscored.reasons(tmp_path, loaded, unscored.shown_cells(loaded), networks)
    assert unscored.lines(found) == [
        "7 cells will have no score:",
        "  bicubic, guided on own · bi_x4_t2: the network does not interpolate frames, and the LR "
        "clips have one of 2 HR frames.",
        "  bicubic, guided on own · rendered: the corpus has no rendered LR clips.",
        "  guided on own · given: the network upscales 4 times, and the LR clips need 2.",
        "  unguided on own · bi_x4: the network takes masks, and its entry has no `prior`.",
        "  buffers on own · bi_x4: the prior `rendered` exists only for rendered LR clips.",
    ]
