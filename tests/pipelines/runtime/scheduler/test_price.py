"""The price in the plan, through `vsr init` and `vsr repro --dry`, against closed forms."""

import re
import subprocess
from dataclasses import replace

import pytest
import yaml

from pipelines import params
from pipelines.graph import registry
from pipelines.graph.study import Study
from pipelines.runtime.scheduler.price import stages, tasks, text, trials
from pipelines.runtime.storage import corpus_sizes
from pipelines.tools import footage_study
from pipelines.workspace import costs, creation
from tests.support.front_door import film
from tests.support.project import lend_analyses

PLAIN = """
from torch import nn
from vsr.models import Network, register


@register("plain")
class Plain(Network):
    scale = 4
    lookahead = 0

    def __init__(self):
        super().__init__()
        self.first, self.last = nn.Conv2d(3, 512, 3, padding=1), nn.Conv2d(512, 48, 3, padding=1)

    def forward(self, clip):
        print("what a network prints is no part of the plan")
        frames = nn.functional.pixel_shuffle(self.last(self.first(clip.flatten(0, 1)).relu_()), 4)
        return frames.unflatten(0, clip.shape[:2])
"""
PICKY = PLAIN.replace("plain", "picky").replace("clip.flatten(0, 1)", "clip[0][clip.nonzero()[0]]")
FIRST, LAST = 2 * 9 * 3 * 512, 2 * 9 * 512 * 48
"""The FLOP of its layers for a pixel."""


def row(said, name):
    """The cells of a row of the table."""
    return re.split(r"\s{2,}", re.search(rf"^  {name}  +(.*)", said, re.MULTILINE)[1])


@pytest.mark.slow
def test_the_plan_has_a_price_without_gpu_data_sets_or_weights(vsr, tmp_path, monkeypatch):
    lend_analyses(tmp_path / "cache")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    make, root = footage_study.make, tmp_path / "study"

    def with_one_method(*arguments):
        study = make(*arguments)
        shorter = re.sub(r"methods: \[.*\]", "methods: [rdg]", study.text)
        return replace(study, text=re.sub(r"references: \[.*\]", "references: []", shorter))

    monkeypatch.setattr(footage_study, "make", with_one_method)
    (tmp_path / "videos").mkdir()
    for name in "abc":
        film(tmp_path / f"videos/{name}.mkv", 33, "64x64")
    made = vsr("init", root, "--footage", tmp_path / "videos", "--size", "published")
    assert made.code == 0 and "on one H200" in made.out and "--trial" in made.out
    assert re.search(r"Disk space: about .*, weights ", made.out), made.out
    assert all(row(made.out, name) for name in ("papers_rdg", "priors", "restoring", "total"))

    monkeypatch.chdir(root)
    (root / "networks/plain.py").write_text(PLAIN)
    (root / "networks/picky.py").write_text(PICKY)
    budget = {"iterations": 100_000, "batch": 10, "crop": 100, "clip_length": 5}
    comparison = {"methods": ["plain", "picky"], "size": "published", "corpus": "reds"}
    comparison |= {"degradations": ["bi_x4"], "training": budget | {"precision": "float32"}}
    tree = {
        "version": params.VERSION,
        "corpora": {"reds": {"kind": "reds", "source": "datasets/REDS", "partition": "reds4"}},
        "comparisons": {"own": comparison | {"references": []}},
    }
    (root / "params.yaml").write_text(yaml.safe_dump(tree))
    monkeypatch.setenv("VSR_DATA", str(tmp_path / "videos"))
    plan = vsr("repro", "--dry")
    assert plan.code == 0 and "missing: datasets/REDS does not exist" in plan.out, plan.err
    assert "HR clips 74.6 GB" in plan.out  # 27,000 frames of 1280×720
    assert re.search(r"Without a price: train@own_picky.*cannot run without data", plan.out)
    assert "Estimated time: more than" in plan.out and "what a network prints" not in plan.out
    assert row(plan.out, "own_plain")[:2] == ["100,000", "0.69"]

    def price():
        loaded = params.load(root / "params.yaml")
        plain = [stage for stage in registry.stages(Study(loaded)) if "picky" not in stage]
        found = stages.price(root, loaded, plain)
        return found, {cost.task.stage: cost for cost in found.costs}

    monkeypatch.delattr(subprocess, "Popen")  # from here on, all counts come from the cache
    whole, of = price()
    training, pixels = of["train@own_plain"], 10 * 5 * 100**2
    assert training.step.flop == pixels * (2 * FIRST + 3 * LAST)
    assert of["restore@own_plain-reds-bi_x4"].flop == pytest.approx(
        400 * 180 * 320 * (FIRST + LAST)
    )
    assert training.seconds > training.flop / whole.gpu.float32
    # The backward pass holds the 512 features, and their gradient before and after the ReLU.
    of_batch, of_one = training.memory
    assert of_batch - of_one == pytest.approx(0.9 * pixels * 3 * 4 * 512, rel=0.15)
    weights = 4 * ((FIRST + LAST) // 2 + 512 + 48)
    assert whole.networks.in_training == 3 * 4 * weights  # with two moments, and the best weights

    trials.keep(root, [training.task], {"train@own_plain": 3600})
    comparison["training"] |= {"iterations": 300_000, "rate": 1e-5}
    (root / "params.yaml").write_text(yaml.safe_dump(tree))
    hours, *_, basis = row("\n".join(text.lines(price()[0])), "own_plain")[2:]
    assert (hours, basis) == ("3", "trial")
    comparison["training"]["batch"] = 20
    (root / "params.yaml").write_text(yaml.safe_dump(tree))
    doubled = price()[1]["train@own_plain"]
    assert (doubled.basis, doubled.step.flop) == ("count", 2 * training.step.flop)

    (root / "networks/plain.py").write_text(PLAIN.replace("512", "256"))
    (edited,) = tasks.of_stages(root, params.load(root / "params.yaml"), ["train@own_plain"])
    assert edited.key != training.task.key


def test_a_comparison_for_a_cpu_is_not_priced():
    loaded = creation.load_studies(["papers"])
    assert not costs.are_for_gpus(loaded, registry.stages(Study(loaded)))


@pytest.mark.parametrize(
    ("corpus", "frames"),
    [
        (params.Reds(kind="reds", source="x", partition="reds4"), {"train": 26_600, "test": 400}),
        (params.TestSet(kind="vid4", source="x"), {"test": 171}),
        (params.TestSet(kind="spmcs", source="x"), {"test": 930}),
        (params.Vimeo90k(kind="vimeo90k", source="datasets/vimeo_test_clean"), {"test": 54_768}),
    ],
)
def test_a_published_data_set_has_its_size_without_its_files(corpus, frames):
    found = dict.fromkeys(frames, 0)
    for (split, shape), count in corpus_sizes.as_published(corpus).shapes.items():
        found[split] += count * shape.frames
    assert found == frames
