"""A tuned comparison through `dvc repro`: what its search chooses, and what an edit repeats."""

import re

import pytest

from pipelines.training import saved_network
from tests.e2e.test_comparison import MINE
from tests.support import choices
from tests.support.comparisons import collage, study
from tests.support.project import workspace

pytestmark = pytest.mark.slow

GOOD, HARMFUL, DIVERGING = 1e-3, 2.0, 1e30


def write(project, rates, test_clips=1, methods=("mine",)):
    tree = study(
        methods=list(methods),
        degradations=["bd_x4"],
        training={"iterations": 8, "crop": 12, "clip_length": 2},
        tune={"rate": rates, "iterations": 6},
        validations=1,
        references=[],
    )
    # Without a validation split, an ordinary training draws its curve on the test clips.
    tree["corpora"] = {"own": collage(1, side=64, frames=2, train=3, test=test_clips)}
    tree["methods"] = {"bicubic": tree["methods"]["bicubic"]}
    tree["recipes"] = {"bd_x4": tree["recipes"]["bd_x4"]}
    choices.put(project.root, tree)


def test_a_search_chooses_on_validation_clips_and_is_repeated_only_where_it_is_new(tmp_path):
    project = workspace(tmp_path / "study", {"networks/mine.py": MINE})

    def repro():
        return project.run("dvc", "repro", "train@papers_mine", VSR_IN_PROCESS="1")

    def record(name="papers_mine"):
        return saved_network.read(project.root / "data/trained" / name)

    write(project, [GOOD, DIVERGING])
    assert "diverged, and so has lost its search" in repro()
    first, point = record(), record("papers_mine_rate_0p001")
    assert first["search"] == {
        "steps": 6,
        "points": [
            {"values": {"rate": GOOD}, "psnr": point["validation_psnr"]},
            {"values": {"rate": DIVERGING}, "psnr": None},
        ],
        "chosen": {"rate": GOOD},
        "at_edge": ["rate"],
    }
    assert (first["params"]["training.rate"], first["params"]["training.iterations"]) == (GOOD, 8)
    assert any(note.startswith("held out for validation: train") for note in point["notes"])

    write(project, [HARMFUL, GOOD, DIVERGING], methods=["mine", "dap"])
    plan = project.run("vsr", "repro", "--dry", "train")
    (new,) = re.findall(r"Will be trained for the first time: (.*)\.", plan)
    assert [name for name in new.split(", ") if "dap" not in name] == ["papers_mine_rate_2p0"]
    assert new.count("papers_dap_rate_") == 3
    assert "only if its search chooses other values: papers_mine." in plan

    write(project, [HARMFUL, GOOD, DIVERGING], test_clips=2)
    said = repro()
    assert said.count("reused the finished training") == 2  # the good point, and the full training
    wider = record()
    assert wider["sha256"] == first["sha256"] and wider["search"]["chosen"] == {"rate": GOOD}
    assert wider["search"]["points"][1:] == first["search"]["points"]

    # Reuse would hide it if the further test clip counted, so the point is trained again.
    project.run("dvc", "repro", "-f", "-s", "train@papers_mine_rate_0p001", VSR_IN_PROCESS="1")
    assert record("papers_mine_rate_0p001")["validation_psnr"] == point["validation_psnr"]
