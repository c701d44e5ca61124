"""What params.yaml shows to be wrong with an experiment is refused by the stage `check`."""

from __future__ import annotations

import shutil
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import torch
import yaml

from pipelines import networks, params
from pipelines.support.errors import VSRError
from pipelines.training import preflight
from pipelines.training.preflight import frozen_parts, samples
from pipelines.workspace import creation, studies
from tests.support.project import ROOT

Check = Callable[..., None]

BICUBIC = {"op": "bicubic", "scale": 4}
SECOND = {"op": "temporal", "factor": 2, "window": 1}
FROZEN_FLOW = {"profile": "published", "corpus": "whole"}
PARAMS = """
version: 3
corpora:
  drawn: {kind: collage, source: data/code/parallax.json, seed: 0, height: 216, width: 160, frames: 20, clips: {train: 2, test: 1}}
  own: {kind: videos, source: videos, split: train, excerpts: {frames: 9, per_video: 2, height: 256}}
  whole: {kind: videos, source: videos, split: train}
degradations: [bi_x4, bi_x4_t2, mixed]
priors: {motion: dis}
starts:
  flow: {network: spynet, weights: spynet_sintel, corpus: drawn}
  coder: {network: autoencoder, weights: ./coder.safetensors, sha256: "01234567", corpus: drawn}
baselines:
  lite: {method: lite, profile: shipped, weights: lite_clean}
joins:
  both: {first: lite, second: flow}
tests:
  corpora:
    drawn: {split: test, passes: {window: 100, overlap: 10}, protocols: [y], metrics: [psnr]}
  degradations: [bi_x4]
"""
OWN_CLASS = """
import torch
from torch import nn

class Net(nn.Module):
    def __init__(self, file=None):
        super().__init__()
        self.features = nn.Conv2d(3, 4, 3, padding=1)
        self.head = nn.Sequential(nn.Conv2d(4, 48, 1), nn.PixelShuffle(4))
        if file:
            self.features.load_state_dict(torch.load(file))

    def forward(self, frames):
        return self.head(self.features(frames))
"""


def choice(*options: list[dict[str, Any]]) -> list[dict[str, Any]]:
    return [{"op": "choice", "of": [{"share": 0.5, "steps": steps} for steps in options]}]


@pytest.fixture
def check(tmp_path: Path) -> Check:
    """Checks an experiment with these keys. `mixed` is the recipe of that name."""
    shutil.copytree(ROOT / "recipes", tmp_path / "recipes")

    def run(mixed: object = (BICUBIC,), **keys: object) -> None:
        tree = yaml.safe_load(PARAMS)
        usual = {"method": "basicvsr", "profile": "small", "corpus": "own", "degradation": "bi_x4"}
        tree["experiments"] = {"one": usual | keys}
        (tmp_path / "params.yaml").write_text(yaml.safe_dump(tree))
        shipped = (ROOT / "recipes/degradations.yaml").read_text()
        (tmp_path / "recipes/degradations.yaml").write_text(
            shipped + yaml.safe_dump({"mixed": mixed})
        )
        preflight.check(params.load(tmp_path / "params.yaml"), "one")

    return run


def in_step(steps: list[dict[str, Any]], **keys: object) -> dict[str, object]:
    return {"degradation": "in_step", "training": {"degradation": steps, **keys}}


ADA = {"method": "ada_vsr", "profile": "small_supervised"}
STORED_ADA = {"degradation": None, "clip_length": 6}


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ({"training": {"clip_length": 30}}, "takes 30 HR frames .* corpora.own.excerpts.frames"),
        ({"training": {"clip_length": 5, "intervals": [1, 3]}}, "`intervals` takes 13 HR frames"),
        ({"corpus": "drawn", "training": {"clip_length": 21}}, "raise corpora.drawn.frames"),
        (ADA | {"degradation": "bi_x4_t2", "training": STORED_ADA}, "takes 11 HR frames"),
        (ADA | {"degradation": "in_step"}, "takes 11 HR frames under the recipe's `degradation`"),
        ({"training": {"crop": 65}}, "takes 260x260 HR pixels .* corpora.own.excerpts.height"),
        ({"corpus": ["own", "drawn"], "training": {"crop": 41}}, "raise corpora.drawn.width"),
        (
            {"degradation": "mixed", "mixed": choice([BICUBIC], [SECOND, BICUBIC])},
            "under mixed cannot be in one batch, as the options of a choice drop different frames",
        ),
        (
            in_step(choice([BICUBIC], [{"op": "bicubic", "scale": 2}])),
            "cannot be in one batch, as the options of a choice have different scales",
        ),
    ],
)
def test_samples_that_the_clips_cannot_give(
    check: Check, keys: dict[str, object], message: str
) -> None:
    with pytest.raises(VSRError, match=f"^params.yaml: experiments.one: .*{message}"):
        check(**keys)


def test_the_word_of_a_paper_leads_to_its_network(check: Check) -> None:
    with pytest.raises(VSRError, match="network is 'basicvsr_plusplus_dcgu', or list dcgu under"):
        check(method="dcgu")


def test_samples_that_just_fit_or_whose_clips_are_unknown(check: Check) -> None:
    check(training={"clip_length": 9, "crop": 64})
    check(corpus="whole", training={"clip_length": 90, "crop": 640})


@pytest.mark.slow
@pytest.mark.parametrize(
    ("keys", "message"),
    [
        (
            FROZEN_FLOW,
            "spynet would have random weights, as it has",
        ),
        (FROZEN_FLOW | {"start": "lite"}, "spynet .* its start lite has none of it"),
        (
            {"method": "star_mini", "training": {"groups": []}},
            "part vae would have random weights, as it has no `start`",
        ),
    ],
)
def test_a_frozen_part_with_random_weights(
    check: Check, keys: dict[str, object], message: str
) -> None:
    with pytest.raises(VSRError, match=message):
        check(**keys)


@pytest.mark.slow
def test_a_frozen_part_that_the_start_supplies(check: Check) -> None:
    check(**FROZEN_FLOW, start="flow")
    check(**FROZEN_FLOW, start="both")
    check(method="star_mini", start="coder")


@pytest.mark.slow
def test_a_users_class_may_load_its_frozen_part(
    check: Check, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "dvc.yaml").touch()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("VSR_NETWORKS", str(tmp_path / "networks"))  # as the stage does
    monkeypatch.setattr(sys, "meta_path", list(sys.meta_path))
    (code := tmp_path / "net.py").write_text(OWN_CLASS)
    torch.save(torch.nn.Conv2d(3, 4, 3).state_dict(), file := tmp_path / "features.pt")
    network = {"class": f"{code}:Net", "scale": 4, "takes": "image"}
    recipe = {
        "inherits": "basicvsr.small",
        "groups": [{"prefix": "features.", "rate": 0, "frozen": 0}],
    }
    profiles = {
        name: {"network": network, "options": options, "training": recipe}
        for name, options in (("random", {}), ("loaded", {"file": str(file)}))
    }
    with (tmp_path / "recipes/methods.yaml").open("a") as methods:
        yaml.safe_dump({"mine": profiles}, methods)
    with pytest.raises(VSRError, match="part features would .* or load it in the constructor"):
        check(method="mine", profile="random")
    check(method="mine", profile="loaded")


@pytest.mark.long
@pytest.mark.parametrize("study", sorted(studies.shipped().keys() - {"own_method"}))
def test_the_shipped_studies_pass(tmp_path: Path, study: str) -> None:
    shutil.copytree(ROOT / "recipes", tmp_path / "recipes")
    (tmp_path / "params.yaml").write_text(creation.params_of([study]).text)
    for file, text in studies.recipes(tmp_path, [study]).items():
        (tmp_path / file).write_text(text)
    loaded = params.load(tmp_path / "params.yaml")
    for name, experiment in loaded.experiments.items():
        profile = loaded.profile_of(name)
        if profile.training:
            with torch.device("meta"):
                network = networks.create(experiment.method, **profile.arguments)
            for pair in experiment.pairs:
                samples.check(loaded, *pair, profile.training)
            frozen_parts.check(loaded, name, network, profile.training)


RDG = {"method": "rdg_s", "profile": "compared", "prior": "motion"}


@pytest.mark.parametrize(
    ("keys", "training", "advice"),
    [
        (RDG, {"reverse": True}, "leave `reverse` out"),
        (RDG, {"intervals": [1, 2]}, "leave `intervals` out"),
        (RDG, {"mirror": True}, "set `mirror` to false"),
        ({"method": "edvr_m", "profile": "compared"}, {"mirror": True}, "set `mirror` to false"),
    ],
)
def test_an_order_of_frames_that_the_network_cannot_take(
    check: Check, keys: dict[str, str], training: dict[str, object], advice: str
) -> None:
    with pytest.raises(VSRError, match=f"^params.yaml: experiments.one: .*{advice}"):
        check(**keys, training=training)
    check(**keys)
