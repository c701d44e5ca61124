"""A copy of a test clip is not trained on, whenever that test clip arrives."""

import json

import cv2
import pytest
import yaml
from skimage import data

from pipelines.runtime.reuse import freshness
from tests.e2e.test_continued_training import NETWORK
from tests.support.project import workspace

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]

STEPS = 3
PARAMS = """
version: 3
corpora:
  own: {kind: frames, source: ../own, split: train}
  first: {kind: frames, source: ../first, split: test}
  late: {kind: frames, source: ../late, split: test}
degradations: [bi_x4]
experiments:
  net: {method: tiny, profile: base, corpus: own, degradation: bi_x4}
tests:
  corpora:
    first: &test {split: test, passes: {window: 100, overlap: 10}, protocols: [y], metrics: [psnr]}
    late: *test
  degradations: [bi_x4]
"""
PROFILE = yaml.safe_load(f"""
network: {{class: "networks/tiny.py:Tiny", scale: 4, takes: image}}
training: {{iterations: {STEPS}, batch: 8, rate: 1.0e-2, validate_every: {STEPS}, crop: 8,
  clip_length: 1, precision: float32, initial: default, ema: null, clip_gradients: 1, seed: 0,
  mirror: false, recompute: false, final_rate: 0, losses: [{{kind: l1, weight: 1}}],
  optimiser: {{kind: adam, betas: [0.9, 0.99], decay: 0}}}}
""")


def add_clip(folder, place):
    folder.mkdir(parents=True)
    for t in range(2):
        cv2.imwrite(str(folder / f"{t}.png"), data.coffee()[60 * place :][:48, 200 + t : 248 + t])


def test_one_plain_run_keeps_every_score_honest(tmp_path):
    for place, name in enumerate("abc"):
        add_clip(tmp_path / "own" / name, place)
    add_clip(tmp_path / "first/like_a", 0)
    root = tmp_path / "study"
    methods = yaml.safe_dump({"tiny": {"base": PROFILE}})
    files = {"params.yaml": PARAMS, "networks/tiny.py": NETWORK, "recipes/methods.yaml": methods}
    project = workspace(root, files)
    project.environment |= {"VSR_IN_PROCESS": "1", "STEPS": str(tmp_path / "steps")}

    def record(name="net"):
        return json.loads((root / "data/trained" / name / "model.json").read_text())

    def run(*command):
        """Returns what it printed, and whether it has trained."""
        said = project.run(*command)
        return said, f"step {STEPS}/{STEPS}" in said

    # The footage of `late` is missing, and the training does not wait for it.
    said, trained = run("vsr", "repro", "--skip-missing")
    assert trained and "clip 'a' repeats the held-out clip 'like_a' of first" in said
    first = record()["sha256"]

    add_clip(tmp_path / "late/new", 4)
    assert not any(cell.outdated for cell in freshness.load_results(root))
    _, trained = run("dvc", "repro")
    assert not trained and record()["sha256"] == first

    add_clip(tmp_path / "late/like_b", 1)
    run("dvc", "repro", "ingest@late")
    on_first, _ = freshness.load_results(root)
    assert on_first.outdated == "its clips changed: b"
    _, trained = run("dvc", "repro")
    assert trained and [each["clip"] for each in record()["left_out"]] == ["a", "b"]
    assert not any(cell.outdated for cell in freshness.load_results(root))

    # The weights are those of a corpus that never had the copies.
    tree = yaml.safe_load(PARAMS)
    tree["corpora"]["clean"] = tree["corpora"]["own"] | {"exclude": ["a", "b"]}
    tree["experiments"]["control"] = tree["experiments"]["net"] | {"corpus": "clean"}
    (root / "params.yaml").write_text(yaml.safe_dump(tree))
    run("dvc", "repro", "degrade@clean-bi_x4")
    _, trained = run("dvc", "repro", "--force", "--single-item", "train@control")
    assert trained and record("control")["sha256"] == record()["sha256"] != first
