"""SDATC and STAR through `dvc repro`, from tiny random pipelines with the classes and the folder
layout of the published ones.

The short forms, without DVC, are in test_latent_training.py and test_star_commands.py.
"""

import json
import os
import re
import signal
from unittest.mock import patch

import numpy as np
import pytest
import safetensors.torch
import torch

from pipelines import networks, params
from pipelines.clips.store import Store
from pipelines.evaluation import results
from pipelines.runtime.shortcuts.fork_server import preload
from pipelines.support.disk import digests
from pipelines.training import state
from pipelines.training.batches.latents import LATENTS, WithLatents
from pipelines.training.experiment import Setup
from pipelines.weights import pretrained
from tests.support import choices, forking
from tests.support.comparisons import collage, study
from tests.support.networks import tiny_star
from tests.support.networks.tiny_pipelines import SDATC_OPTIONS, save_stable_diffusion
from tests.support.project import clone, one_cluster, smallest, stage_process, wait_for, workspace

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]

PAIR = {"corpus": "parallax", "degradation": "bitrate_x4"}
STEPS = 12


def tiny(profile, options, **training):
    """A shipped profile with small layers and a short training, without the loss that needs VGG."""
    losses = [loss for loss in profile["training"]["losses"] if loss["kind"] != "perceptual"]
    short = {
        "iterations": 2,
        "validate_every": 2,
        "batch": 1,
        "crop": 8,
        "clip_length": 2,
        "losses": losses,
        "precision": "float32",
    }
    return {
        "options": {**profile.get("options", {}), **options},
        "training": {**profile["training"], **short, **training},
    }


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    """After `dvc repro`, whose first training was killed once. `output` is what the run after that
    printed.
    """
    given = tmp_path_factory.mktemp("given")
    save_stable_diffusion(given / "sd")
    tiny_star.save_parts(given / "svd")
    torch.save(tiny_star.lively().state_dict(), given / "denoiser.pt")

    def pipeline(name):
        sha256 = pretrained.checksum(pretrained.resolve(str(given / name)))
        return {
            "network": "pipeline",
            "corpus": "parallax",
            "weights": str(given / name),
            "sha256": sha256,
        }

    def edit(tree):
        sdatc, star = tree["methods"]["sdatc"], tree["methods"]["star"]
        smallest(tree)
        tree["methods"]["sdatc"] = {
            "denoiser": tiny(sdatc["denoiser"], SDATC_OPTIONS, iterations=STEPS),
            "published": tiny(sdatc["published"], SDATC_OPTIONS),
        }
        tree["methods"]["star"] = {
            "published": tiny(star["published"], tiny_star.OPTIONS, degradation=None)
        }
        tree["corpora"]["parallax"] |= {"prompt": "a wall", "rendered": None}
        tree["degradations"] = tree["tests"]["degradations"] = ["bitrate_x4"]
        tree["flows"] = {"flow": {"prior": "motion", "frames": "lr/parallax/bitrate_x4"}}
        denoiser = {
            "weights": str(given / "denoiser.pt"),
            "sha256": digests.sha256(given / "denoiser.pt"),
        }
        tree["starts"] = {"sd": pipeline("sd"), "svd": pipeline("svd")}
        tree["starts"]["released"] = {
            "network": "star",
            "options": tiny_star.OPTIONS,
            "corpus": "parallax",
            **denoiser,
        }
        tree["joins"] = {"whole": {"first": "svd", "second": "released"}}
        tree["latents"] = {"sampled": {"start": "denoiser", **PAIR}}
        tree["baselines"] = {}
        tree["experiments"] = {
            "denoiser": {
                "method": "sdatc",
                "profile": "denoiser",
                **PAIR,
                "prior": "motion",
                "start": "sd",
            },
            "decoder": {
                "method": "sdatc",
                "profile": "published",
                **PAIR,
                "prior": "motion",
                "start": "sampled",
            },
            "star": {
                "method": "star",
                "profile": "published",
                **PAIR,
                "prior": "none",
                "start": "whole",
            },
        }

    project = clone(tmp_path_factory.mktemp("project"), edit)
    scores = [f"score@{name}-parallax-bitrate_x4" for name in ("decoder", "star")]
    project.environment |= forking.variables()
    with patch.dict(os.environ, forking.variables()):
        preload(
            [
                "diffusers.models.autoencoders.autoencoder_kl",
                "diffusers.models.unets.unet_2d_condition",
            ]
        )
    with one_cluster(project):
        project.run("dvc", "repro", "check", "start@sd", "flows@flow")
        process = project.start(
            "dvc", "repro", "--single-item", "train@denoiser", RAY_ADDRESS=""
        )  # a cluster that ends with it
        wait_for(lambda: bool(list((project.root / ".vsr/work").glob("*/last.pt"))), process)
        stage_process(process, "stages.train").send_signal(signal.SIGKILL)
        process.communicate(timeout=120)
        project.checkpoint = state.load(sorted((project.root / ".vsr/work").glob("*/*last.pt"))[-1])
        project.output = project.run("dvc", "repro", *scores)
    return project


def trained(project, name):
    folder = project.root / "data/trained" / name
    return json.loads((folder / "model.json").read_text()), safetensors.torch.load_file(
        folder / "model.safetensors"
    )


def changed(project, before, after):
    old, new = trained(project, before)[1], trained(project, after)[1]
    return {name for name in old.keys() & new.keys() if not torch.equal(old[name], new[name])}


def test_a_killed_training_resumes_from_a_checkpoint_without_frozen_parts(project):
    assert re.search(rf"resuming at step \d+/{STEPS}", project.output), project.output
    names = project.checkpoint["learners"]["restorer"]["network"]
    assert {name.partition(".")[0] for name in names} == {
        "prompt",
        "dcm",
        "control",
        "unet_prompts",
    }
    assert project.checkpoint["frozen"].keys() == {"unet", "vae"}


def test_records_say_where_the_frozen_parts_are(project):
    start, nothing = trained(project, "sd")
    record, tensors = trained(project, "decoder")
    assert not nothing and not [name for name in tensors if name.startswith(("unet.", "vae."))]
    assert record["pretrained"] == {part: start["pretrained"][part] for part in ("unet", "vae")}
    assert record["pretrained"]["unet"]["licence"] == "openrail++" and not record["random"]
    assert record["params"]["pretrained.vae.sha256"] == start["pretrained"]["vae"]["sha256"]
    assert trained(project, "star")[0]["pretrained"] == trained(project, "svd")[0]["pretrained"]


def test_each_training_changes_only_its_modules(project):
    decoder = trained(project, "decoder")[1]
    assert not changed(project, "denoiser", "decoder") and decoder["prompt"].any()
    assert decoder["stam.0.0.alpha"] != 0 and decoder["cfw.1.correct.4.weight"].any()
    learnt = changed(project, "released", "star")
    assert {name.startswith("VideoControlNet.") for name in learnt} == {True, False}
    assert all(name.startswith("VideoControlNet.") or "local" in name for name in learnt)


def test_both_are_restored_and_scored(project):
    for name in ("decoder", "star"):
        (cell,) = [cell for cell in results.load(project.root / "results") if cell.method == name]
        (clip,) = Store(
            project.root / "data/restored" / name / "parallax/bitrate_x4"
        ).clips.values()
        assert cell.applicable and (clip.frames, clip.attributes.height, clip.attributes.width) == (
            4,
            64,
            96,
        )


def test_crops_of_stored_latents_lie_where_their_frames_do(project):
    data = project.root / "data"
    hr, lr, flow = (
        Store(data / path)
        for path in (
            "hr/parallax",
            "lr/parallax/bitrate_x4",
            "priors/motion/lr/parallax/bitrate_x4",
        )
    )
    latents, network = (
        Store(data / "trained/sampled" / LATENTS),
        networks.load(data / "trained/decoder/model.safetensors"),
    )
    assert list(latents.clips) == [clip.name for clip in lr.split("train")]
    training = params.load(project.root / "params.yaml").methods["sdatc"]["published"].training
    batch = WithLatents(training, hr, lr, {"flow": flow}, latents, network).batch(0, range(6))
    for frames, crop in zip(batch["hr"], batch[LATENTS], strict=True):
        pixels = (frames[0] * 255).round().byte().permute(1, 2, 0).numpy()
        ((name, t, y, x),) = [
            (name, t, y, x)
            for name in latents.clips
            for t, y, x in np.ndindex(4, 5, 9)
            if np.array_equal(hr.frame(name, t)[8 * y : 8 * y + 32, 8 * x : 8 * x + 32], pixels)
        ]
        assert np.array_equal(latents.frame(name, t, LATENTS)[:, y : y + 4, x : x + 4], crop[0])


def test_a_comparison_stores_the_latents_of_each_corpus_and_degradation(tmp_path):
    save_stable_diffusion(folder := tmp_path / "sd")
    tree = study(methods=[{"method": "sdatc", "prior": "dis"}], size="published", references=[])
    tree["corpora"] = {
        "own": collage(1, side=64, frames=3, train=1, validation=1, test=1),
        "other": collage(2, side=96, frames=3, train=1),
    }
    degradations = ["bd_x4", "bi_x4"]
    budget = {"iterations": 12, "batch": 4, "crop": 8, "clip_length": 2}
    keys = {"corpus": ["own", "other"], "degradations": degradations, "training": budget}
    tree["comparisons"]["papers"] |= keys
    tree["priors"] = {"dis": "dis"}
    start = {"network": "pipeline", "corpus": "own", "weights": str(folder)}
    start["sha256"] = pretrained.checksum(pretrained.resolve(str(folder)))
    tree["starts"] = {"stable_diffusion": start}
    sdatc = tree["methods"]["sdatc"]
    profiles = {
        name: tiny(sdatc[name], SDATC_OPTIONS, iterations=50_000, batch=4)
        for name in ("denoiser", "published")
    }
    tree["methods"] = {"sdatc": profiles}
    project = workspace(tmp_path / "study", {})
    project.environment["VSR_IN_PROCESS"] = "1"
    loaded = params.load(choices.put(project.root, tree))
    project.run("vsr", "repro", "-j", "1", "score@papers_sdatc-own-bi_x4")
    assert trained(project, "papers_sdatc")[1]["stam.0.0.alpha"] != 0
    assert [cell.applicable for cell in results.load(project.root / "results")] == [True]

    # Each sample of the decoder has the latents of its own corpus and degradation.
    setup = Setup(loaded, "papers_sdatc", project.root)
    task = setup.plan(setup.profile.training, None, [])[0]()
    stored = project.root / "data/trained/papers_sdatc_stage1_latents" / LATENTS
    drawn = set()
    for step in range(40):
        batch = task.batch(step, [0])
        (pair,) = [pair for pair in setup.entry.pairs if has_crop(project, pair, stored, batch)]
        drawn.add(pair)
    assert drawn == set(setup.entry.pairs) and len(drawn) == 4


def has_crop(project, pair, stored, batch):
    """Whether a pair has a sample's first LR frame at some place, and its latents at the same."""
    lr, latents = Store(project.root.joinpath("data/lr", *pair)), Store(stored.joinpath(*pair))
    pixels = (batch["lr"][0, 0] * 255).round().byte().permute(1, 2, 0).numpy()
    (name,) = latents.clips
    return any(
        np.array_equal(lr.frame(name, t)[2 * y : 2 * y + 8, 2 * x : 2 * x + 8], pixels)
        and np.array_equal(
            latents.frame(name, t, LATENTS)[:, y : y + 4, x : x + 4], batch[LATENTS][0, 0]
        )
        for t, y, x in np.ndindex(2, 9, 9)
    )
