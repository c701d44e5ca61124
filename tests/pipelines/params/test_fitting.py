"""Priors are not computed for cells that can have no score."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest
import torch

import models
from models.common.registry import network_class
from pipelines import params
from pipelines.params import fitting
from pipelines.params.cells import select
from tests.support.project import ROOT

PARAMS = """
version: 3
corpora:
  drawn: {kind: collage, source: data/code/parallax.json, seed: 0, height: 64, width: 64, frames: 9, clips: {test: 1}}
degradations: [bi_x4, bi_x2, bi_x4_t2]
priors: {segments: felzenszwalb, motion: dis}
baselines:
  guided: {method: seem_lite, profile: shipped, prior: segments, weights: seem_lite}
  doubling: {method: cascade, profile: published, prior: motion}
tests:
  corpora:
    drawn: {split: test, passes: {window: 100, overlap: 10}, protocols: [y], metrics: [psnr]}
  degradations: [bi_x4, bi_x2, bi_x4_t2]
"""
AT_ANY_RATE = """
suites:
  all: {title: All, methods: [guided], corpora: [drawn], degradations: [bi_x2, bi_x4_t2], metrics: [psnr], any_rate: true}
"""


def prior_stages(root: Path, text: str) -> set[str]:
    shutil.copytree(ROOT / "recipes", root / "recipes", dirs_exist_ok=True)
    (root / "params.yaml").write_text(text)
    stores = select(params.load(root / "params.yaml")).stores
    return {stage for stage in stores if stage.startswith(("masks@", "flows@"))}


def test_a_prior_is_computed_only_where_its_method_fits(tmp_path: Path) -> None:
    fitting_stages = {"masks@segments-drawn-bi_x4", "flows@motion-drawn-bi_x4_t2"}
    assert prior_stages(tmp_path, PARAMS) == fitting_stages
    with_suite = prior_stages(tmp_path, PARAMS + AT_ANY_RATE)
    assert with_suite == {*fitting_stages, "masks@segments-drawn-bi_x4_t2"}


@pytest.mark.slow
def test_the_tables_describe_our_networks() -> None:
    doubling = {name for name in models.names() if network_class(name).time_scale > 1}
    assert doubling == set(fitting.DOUBLING)
    for name in fitting.FOURFOLD:
        with torch.device("meta"):
            network = models.create(name)
        assert (network.scale, network.any_scale) == (4, False) and "scale" not in network.options
