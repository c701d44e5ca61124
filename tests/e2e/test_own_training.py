"""The manual's training recipes in a workspace, and a training with all their pieces that is killed."""

import re
import shutil

import psutil
import pytest
import yaml

from pipelines import params
from tests.support.edited_workspace import State, put
from tests.support.project import Project
from tests.support.project import workspace as new_workspace
from tests.support.shots import film, shot

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]

PAGE = "".join((params.ROOT / "docs" / page).read_text() for page in ("training.md", "own-code.md"))
PIECES = """
import os
import signal

import numpy as np


def grain(frames):
    strength = float(np.loadtxt("tables/" + "grain.txt"))
    return frames + strength * np.random.rand()


def killing(restored):
    os.environ["CALLS"] = str(int(os.environ.get("CALLS", 0)) + 1)
    if os.environ["CALLS"] == os.environ.get("KILL_AT"):
        os.kill(os.getpid(), signal.SIGKILL)
    return restored.mean()
"""
PARAMS = """
version: 3
corpora: {own: {kind: videos, source: ../clips, split: train, splits: {b: validation, c: test}}}
degradations: [bi_x4]
baselines: {}
tests:
  corpora:
    own: {split: test, passes: {window: 100, overlap: 10}, protocols: [y], metrics: [psnr]}
  degradations: [bi_x4]
suites: {}
"""
WEIGHTS = "data/trained/everything/model.safetensors"


def profiles_of_the_page():
    profiles = {}
    for block in re.findall(r"(?ms)^```yaml\n# recipes/methods.yaml\n(.*?)^```", PAGE):
        profiles |= yaml.safe_load(block).get("recurrent", {})
    profiles["base"]["training"] |= {"iterations": 12, "batch": 2, "crop": 8, "clip_length": 3}
    profiles["base"]["training"]["validate_every"] = 4
    return profiles


def everything(profiles):
    """A recipe with a piece of every kind."""
    recipe = {}
    for name in "with_losses", "augmented", "lion", "one_cycle":
        recipe |= profiles[name]["training"]
    killing = {"kind": "own", "code": "networks/pieces.py:killing", "weight": 0}
    killing["reference"] = False
    grain = {"op": "own", "code": "networks/pieces.py:grain", "takes": "clip"}
    return recipe | {
        "losses": [*recipe["losses"], profiles["gan"]["training"]["losses"][1], killing],
        "degradation": [grain, {"op": "bicubic", "scale": 4}],
        "groups": [{"prefix": "cell.", "rate": 2, "frozen": 2}],
        "intervals": [1, 2],
        "ema": 0.9,
    }


@pytest.fixture(scope="module")
def workspace(tmp_path_factory):
    folder = tmp_path_factory.mktemp("training")
    for number, name in enumerate("abc"):
        film(folder / "clips" / f"{name}.mp4", shot(number, 6, (64, 96)))
    Project(folder).run("vsr", "init", "first")
    root = folder / "first"
    for name, code in re.findall(r"(?ms)^```python\n# (networks/\w+\.py)\n(.*?)^```", PAGE):
        (root / name).write_text(code)
    (root / "networks/pieces.py").write_text(PIECES)
    (root / "tables").mkdir()
    (root / "tables/grain.txt").write_text("0.05")
    profiles = profiles_of_the_page()
    profiles["everything"] = {"training": everything(profiles)}
    lookahead = {"code": "networks/optimisers.py:lookahead"}
    profiles["lookahead"] = {"training": {"inherits": "recurrent.steps", "optimiser": lookahead}}
    with (root / "recipes/methods.yaml").open("a") as file:
        file.write(yaml.safe_dump({"recurrent": profiles}))
    common = {"method": "recurrent", "corpus": "own", "prior": "none", "start": "scratch"}
    experiments = {name: common | {"profile": name, "degradation": "bi_x4"} for name in profiles}
    experiments["everything"] |= {"degradation": "in_step", "start": "base"}  # it freezes a part
    (root / "params.yaml").write_text(PARAMS + yaml.safe_dump({"experiments": experiments}))
    return root


def project(root):
    made = Project(root)
    made.environment["VSR_TRAIN_CPUS"] = "1"
    return made


def test_every_example_passes_the_check(workspace):
    said = project(workspace).run("dvc", "repro", "check", VSR_IN_PROCESS="1")
    assert "warning" not in said


def test_a_killed_training_ends_with_the_bytes_of_an_undisturbed_one(workspace):
    second = shutil.copytree(workspace, workspace.with_name("second"), symlinks=True)
    project(workspace).run("vsr", "repro", "train@everything")

    killed = project(second).start(
        "vsr", "repro", "train@everything", VSR_IN_PROCESS="1", KILL_AT="11"
    )
    killed.communicate()
    assert not (second / WEIGHTS).exists()
    for process in psutil.process_iter(["cwd", "cmdline"]):
        assert process.info["cwd"] != str(second) or "stages.train" not in process.info["cmdline"]
    said = project(second).run("vsr", "repro", "train@everything", VSR_IN_PROCESS="1")
    assert "resuming at step" in said
    assert (second / WEIGHTS).read_bytes() == (workspace / WEIGHTS).read_bytes()

    record = (workspace / WEIGHTS).with_name("model.json").read_text()
    assert "the optimiser pytorch_optimizer.Lion" in record
    project(workspace).run("vsr", "sources")
    assert "up to date" in project(workspace).run("dvc", "status", "train@everything")
    (workspace / "tables/grain.txt").write_text("0.1")
    project(workspace).run("vsr", "sources")
    assert "recurrent.everything" in project(workspace).run("dvc", "status", "train@everything")


def test_so_does_one_on_stored_clips_with_an_own_prior(tmp_path):
    """A prior needs stored LR clips, so it cannot be in a recipe that degrades in every step."""

    def prepared(name):
        (tmp_path / name).mkdir()
        made = new_workspace(tmp_path / name / "ws", {"networks/pieces.py": PIECES})
        made.environment["VSR_IN_PROCESS"] = "1"
        put(made.root, State(iterations=12))
        methods = yaml.safe_load((made.root / "recipes/methods.yaml").read_text())
        killing = {"kind": "own", "code": "networks/pieces.py:killing", "weight": 0}
        methods["tiny"]["base"]["training"]["losses"].append(killing | {"reference": False})
        (made.root / "recipes/methods.yaml").write_text(yaml.safe_dump(methods))
        return made

    weights = "data/trained/net/model.safetensors"
    undisturbed, killed = prepared("undisturbed"), prepared("killed")
    undisturbed.run("dvc", "repro", "train@net")
    killed.run("dvc", "repro", "train@net", status=255, KILL_AT="8")
    assert not (killed.root / weights).exists()
    assert "resuming at step" in killed.run("dvc", "repro", "train@net")
    assert (killed.root / weights).read_bytes() == (undisturbed.root / weights).read_bytes()
