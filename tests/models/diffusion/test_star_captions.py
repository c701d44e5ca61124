"""STAR trains, validates and restores with the caption of each clip."""

import numpy as np
import pytest
import torch

import models
from models import star
from pipelines import params
from pipelines.clips.captions import stored
from pipelines.clips.store import ClipAttributes, ClipWriter, Store, assemble
from pipelines.restoring.pair_worker import Restore
from pipelines.training.batches import captions
from pipelines.training.batches.samplers import Degraded
from pipelines.training.restoration import Restoration
from tests.support.networks import tiny_star
from tests.support.paper_pipeline import TRAINING

pytestmark = pytest.mark.slow

LEVELS = {"black": 0, "grey": 100, "white": 255, "dim": 50}
TEXTS = {0: "cat", 100: "a wall", 255: "dog", 50: "owl"}
"""The text of the clip with each grey level. That of `grey` is the corpus's prompt."""


@pytest.fixture(scope="module")
def parts(tmp_path_factory):
    tiny_star.save_parts(folder := tmp_path_factory.mktemp("parts"))
    return folder


@pytest.fixture
def store(tmp_path):
    for name, level in LEVELS.items():
        with ClipWriter(tmp_path / "work", name) as writer:
            for _ in range(2):
                writer.append({"rgb": np.full((8, 8, 3), level, np.uint8)})
            writer.finish(ClipAttributes("validation" if name == "dim" else "train", 25, 8, 8))
    assemble(tmp_path / "work", list(LEVELS), tmp_path / "store")
    stored.write(tmp_path / "store", {"black": "cat", "white": "dog", "dim": "owl"})
    return Store(tmp_path / "store")


def test_each_sample_is_learnt_with_the_text_of_its_clip(parts, store, monkeypatch):
    recipe = {"crop": 2, "batch": 12, "degradation": [{"op": "bicubic", "scale": 4}]}
    recipe["losses"] = [{"kind": "own", "weight": 1, "of": "velocity"}]
    training = params.Training.model_validate(TRAINING | recipe)
    network = tiny_star.lively(parts, frequency="none")
    task = Restoration(network, training, Degraded(training, store))
    task.captions = captions.Captions(store.path, "a wall", training)
    batch = task.batch(0, range(12))
    shown = [TEXTS[round(float(clip.mean()) * 255)] for clip in batch["hr"]]
    assert set(shown) == {"cat", "a wall", "dog"}
    got, predict = [], network.predict
    network.predict = lambda *inputs: got.append(inputs[3]) or predict(*inputs)
    for share, texts in (0, shown), (1, [""] * 12):
        monkeypatch.setattr(star, "WITHOUT_PROMPT", share)
        assert all(term.isfinite() for term in task.loss("restorer", batch).values())
        one_by_one = torch.cat([network._embed((text,), batch["lr"]) for text in texts])
        assert torch.allclose(got[-1], one_by_one, atol=1e-5)

    (view,) = task.views
    with torch.no_grad():
        task.validate(network, view, torch.device("cpu"))
    wanted = network._embed((f"owl {star.star_release.POSITIVE}",), batch["lr"])
    assert torch.allclose(got[-2], wanted, atol=1e-5)  # the last call has the negative prompt
    assert captions.notes(store.path) == ["trained with captions of 2 of 3 clips"]


def test_a_clip_is_restored_as_if_its_caption_were_the_prompt(parts, store, tmp_path):
    models.save(tiny_star.lively(parts), checkpoint := tmp_path / "model.safetensors")

    def restorer(**texts):
        return Restore(checkpoint, store.path, params.Passes(window=4, overlap=1), **texts)

    def frame(restore, clip):
        return next(restore(clip))[0]["rgb"]

    captioned = restorer(prompt="a wall", captions=store.path)
    noise = np.random.default_rng(0).integers(256, size=(2, 8, 8, 3), dtype=np.uint8)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Store, "frames", lambda *_: iter(noise))  # flat clips stay flat
        cat, wall = frame(captioned, "black"), frame(captioned, "grey")
        assert (cat == frame(restorer(prompt="cat"), "grey")).all()
        assert (wall == frame(restorer(prompt="a wall"), "black")).all()
    assert (cat != wall).any()
