"""Each study of paper size reaches its report as a trial, from `vsr init` and `vsr fetch` on.

Its stages, protocols, metrics and losses are the real ones, and so are its networks except SAM and
the diffusion models. Data sets are miniatures, weights are random, and a training takes three steps
on one small sample each. Networks are timed on clips as short as the miniatures'.
The study `rivals` is left out, because it needs its authors' repositories.
"""

import os
import re
import subprocess

import pytest
import torch
import yaml

from models.diffusion.star import star_release
from pipelines import params
from pipelines.clips.datasets import locations
from pipelines.clips.datasets.registry import DATASETS
from pipelines.params.comparisons.table import table
from pipelines.support.disk import digests
from pipelines.workspace import studies
from tests.papers import archives
from tests.papers.publishers import Publishers
from tests.support import choices
from tests.support.networks import tiny_pipelines, tiny_star
from tests.support.project import Project
from tests.support.shots import film, shot

pytestmark = [pytest.mark.long, pytest.mark.timeout(3 * 3600)]

OF_METRICS = {
    "sdatc": ["alexnet", "vgg16", "inception_v3_fid", "niqe"],
    "star": ["alexnet", "raft_large", "niqe"],
}
SIZES = {"sdatc": (96, 192), "star": (64, 96), "ada_vsr": (128, 128), "dcgu": (96, 96)}
SIZES["data_sets"] = (96, 96)
"""NIQE needs two blocks, Ada-VSR downscales twice, and DCGU by 12. The others take 64×64."""
LENGTHS = {"sdatc": 3}
"""FID runs Inception on every frame of a hundred cells. The others take septuplets."""


def shrink_batches(tree):
    for method, profiles in tree["methods"].items():
        for profile in profiles.values():
            if training := profile.get("training"):
                frames = training["clip_length"]
                shorter = frames if "edvr" in method or frames < 5 else 3
                profile["training"] = training | {"batch": 1, "crop": 16, "clip_length": shorter}


def with_tiny_sdatc(tree, publishers, root):
    tiny_pipelines.save_stable_diffusion(folder := root.with_name("sd"))
    publishers.publish_pipeline(tree["starts"]["stable_diffusion"]["weights"], folder)
    publishers.publish_weights("vgg19")
    for profile in tree["methods"]["sdatc"].values():
        profile["options"] = profile["options"] | tiny_pipelines.SDATC_OPTIONS


def with_tiny_star(tree, publishers, root):
    tiny_star.save_parts(folder := root.with_name("svd"))
    for source in star_release.SOURCES.values():
        publishers.publish_pipeline(source.location, folder)
    publishers.rewrite("models/diffusion/star/star_release.py", "self.part in CONFIGS", "False")
    for profile in tree["methods"]["star"].values():
        profile["options"] = profile["options"] | tiny_star.OPTIONS
        profile["training"]["precision"] = "float32"  # a CPU emulates float16, for hours
    start, state = tree["starts"]["venhancer"], dict(tiny_star.lively().state_dict())
    start["options"] = tiny_star.OPTIONS
    venhancer = {key: value for key, value in state.items() if not star_release.is_gate(key)}
    venhancer["VideoControlNet.scale_cond.0.weight"] = torch.zeros(1)
    (root / "weights").mkdir()
    baselines = [each for each in tree.get("baselines", {}).values() if each["method"] == "star"]
    for entry in start, *baselines:
        torch.save({"state_dict": venhancer} if entry is start else state, root / entry["weights"])
        entry["sha256"] = digests.sha256(root / entry["weights"])


@pytest.fixture
def publishers(study, tmp_path):
    size, length = SIZES.get(study, (64, 64)), LENGTHS.get(study, archives.FRAMES)
    with Publishers(tmp_path, size, length) as server:
        server.rewrite("pipelines/restoring/measure/timing.py", '"cpu": 30', f'"cpu": {length}')
        server.rewrite("pipelines/runtime/trial/scratch.py", r"STEPS = \d+", "STEPS = 3")
        yield server
        server.shutdown()


@pytest.fixture
def vsr(publishers, tmp_path):
    """Runs the installed command in the workspace `study`, and returns what it printed."""
    root, log = tmp_path / "study", tmp_path / "log"
    environment = Project(root).environment | {"XDG_CACHE_HOME": str(tmp_path / "cache")}
    environment["PATH"] = f"{publishers.python.parent}{os.pathsep}{environment['PATH']}"
    environment["HF_ENDPOINT"] = f"http://127.0.0.1:{publishers.server_port}"
    environment.pop("PYTHONPATH", None)

    def run(*words, cwd=root):
        with log.open("w") as out:
            ended = subprocess.run(
                ["vsr", *words], cwd=cwd, env=environment, stdout=out, stderr=out
            )
        assert not ended.returncode, log.read_text()
        return log.read_text()

    return run


@pytest.mark.parametrize("study", ["comparison"])
def test_a_trial_of_the_published_size_fills_the_table(study, publishers, vsr, tmp_path):
    root = tmp_path / "study"
    for number in range(3):
        film(tmp_path / f"videos/{number}.mp4", shot(number))
    vsr("init", root.name, "--footage", "videos", "--size", "published", cwd=tmp_path)
    tree = choices.shipped(root)
    tree["corpora"]["footage"]["excerpts"] |= {"frames": archives.FRAMES, "per_video": 1}
    comparison = tree["comparisons"]["papers"]
    comparison["degradations"] = ["crf25_x4", "bi_x4_t2"]
    comparison["training"] |= {"batch": 1, "crop": 16, "clip_length": 5}
    parts = table().parts
    tree["starts"] = {
        name: parts[name] | {"corpus": "footage"} for name in ("stable_diffusion", "venhancer")
    }
    with_tiny_sdatc(tree, publishers, root)
    with_tiny_star(tree, publishers, root)
    choices.put(root, tree)
    for name in "sam_vit_h", "raft_large", "spynet_sintel":
        publishers.publish_weights(name)
    said = vsr("repro", "--trial", "-j", "2")
    assert "[report] done" in said and "The trial passed" in said
    assert "not applicable" not in said and len(re.findall(r"\[score@.*\] done", said)) == 22


@pytest.mark.parametrize("study", ["data_sets"])
def test_a_comparison_on_published_data_sets_has_their_protocols(study, publishers, vsr, tmp_path):
    root = tmp_path / "study"
    vsr("init", root.name, cwd=tmp_path)
    budget = {"batch": 1, "crop": 16}
    large = {"methods": ["basicvsr_plusplus"], "size": "published", "degradations": ["bi_x4"]}
    tree = {
        "version": params.VERSION,
        "corpora": {
            "reds": {"kind": "reds", "source": "datasets/REDS", "partition": "reds4"},
            "vimeo90k": {"kind": "vimeo90k", "source": "datasets/vimeo_septuplet"},
        },
        "comparisons": {
            "on_reds": large | {"corpus": "reds", "training": budget | {"clip_length": 3}},
            "on_vimeo": large | {"corpus": "vimeo90k", "training": budget},
            # The septuplets are restored forwards and backwards even where frames are interpolated.
            "small": {
                "methods": ["ada_vsr"],
                "corpus": "vimeo90k",
                "degradations": ["bi_x4", "bi_x4_t2"],
                "training": budget,
            },
        },
    }
    (root / "params.yaml").write_text(yaml.safe_dump(tree))
    publishers.publish_weights("spynet_sintel")
    for name in tree["corpora"]:
        publishers.publish_dataset(DATASETS[name])
        vsr("fetch", name)
    said = vsr("repro", "--trial", "-j", "2")
    assert "[report] done" in said and "The trial passed" in said
    assert "not applicable" not in said and len(re.findall(r"\[score@.*\] done", said)) == 7
    for corpus, protocol in ("reds", "reds4"), ("vimeo90k", "vimeo90k_t"):
        assert re.search(rf"\[score@\w+_plusplus-{corpus}-bi_x4\] done.*\({protocol},", said)


@pytest.mark.parametrize("study", sorted(studies.OF_PAPER_SIZE - {"rivals"}))
def test_a_trial_reaches_the_report(study, publishers, vsr, tmp_path):
    root = tmp_path / "study"
    assert "--trial" in vsr("init", root.name, "--study", study, cwd=tmp_path)
    tree = choices.shipped(root)
    shrink_batches(tree)
    if study == "rdg":
        archives.unpack_rdg(tmp_path / "RDG", publishers.size)
    elif substitute := {"sdatc": with_tiny_sdatc, "star": with_tiny_star}.get(study):
        substitute(tree, publishers, root)
    if study == "star":
        archives.unpack_openvid(tmp_path / "OpenVid-1M", publishers.size)
    choices.put(root, tree)
    entries = [entry for key in ("baselines", "starts", "priors") for entry in tree[key].values()]
    named = {entry["weights"] for entry in entries if "/" not in entry.get("weights", "/")}
    for name in named.union(OF_METRICS.get(study, ())):
        publishers.publish_weights(name)
    for name, dataset in DATASETS.items():
        if name in (locations.named_by(corpus["source"]) for corpus in tree["corpora"].values()):
            publishers.publish_dataset(dataset)
            vsr("fetch", name)
    for name in OF_METRICS.get(study, ()):
        vsr("weights", "--download", name)

    said = vsr("repro", "--trial")
    assert "[report] done" in said and "The trial passed" in said
    assert study != "star" or "openvid has no caption for 1 of its 8 clips" in said
    # A first stage that nothing names is tried on every pair, also on those that it cannot restore.
    shown = {method for suite in tree["suites"].values() for method in suite["methods"]}
    for claim in params.load(root / "params.yaml").claims.values():
        shown.update(claim.experiments)
    assert shown.isdisjoint(re.findall(r"@(\w+)-.*not applicable", said))
