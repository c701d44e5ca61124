"""Whatever really runs while a stage computes is covered by its fingerprints."""

import json

import pytest

from pipelines.graph.registry import all_kinds, kind_of
from tests.support.project import clone
from tests.support.tiny_workspace import add_files_of_every_kind, with_every_kind

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]

WITHOUT_RESULTS = ("code", "check")

BESIDE_THE_RESULT = {
    "pipelines/weights/": "finds files whose SHA-256 the result records",
    "pipelines/support/machine/cuda.py": "tells the runtime whether there is a GPU",
    "models/bicubic.py": "the reference beside a training's validation",
}
"""Code that a stage may run although it is not in its fingerprints, with the reason."""


@pytest.fixture(scope="module")
def traced(tmp_path_factory):
    """The project, and for each stage the files that `ran` and its `deps`."""
    root = tmp_path_factory.mktemp("traced")
    project = clone(root, with_every_kind)
    add_files_of_every_kind(root)
    project.run("vsr", "repro", "--dry", "prior@grey-parallax-bi_x4")
    project.run("python", "-m", "tests.support.traced_stages", VSR_IN_PROCESS="1")
    return root, json.loads((root / "traced.json").read_text())


def covered(root, stages, stage, of_network=False):
    """The files in a stage's fingerprints, and in those of the networks and profiles that it runs."""
    folders = ("data/code/networks/", "data/code/profiles/") if of_network else "data/code/"
    files = set()
    for path in stages[stage]["deps"]:
        if path.startswith(folders) and path.endswith(".json"):
            files |= json.loads((root / path).read_text()).keys()
        elif path.startswith("data/trained/"):
            name = path.rpartition("/")[2]
            kinds = "train", "adopt", "start", "join"
            for maker in stages.keys() & {f"{kind}@{name}" for kind in kinds}:
                files |= covered(root, stages, maker, of_network=True)
    return files


def test_every_kind_of_stage_is_traced(traced):
    _, stages = traced
    assert {kind_of(stage).name for stage in stages} == all_kinds().keys()
    # The trace reaches through the runtime into the workers.
    assert "pipelines/training/loop.py" in stages["train@seem"]["ran"]
    assert "models/seem_basicvsr.py" in stages["restore@seem-parallax-bi_x4"]["ran"]
    assert "pipelines/degradations/steps/bicubic.py" in stages["degrade@parallax-bi_x4"]["ran"]


def test_all_that_computes_is_in_a_fingerprint(traced):
    root, stages = traced
    missing = {}
    for stage in stages.keys() - WITHOUT_RESULTS:
        files = set(stages[stage]["ran"]) - covered(root, stages, stage)
        if files := sorted(file for file in files if not file.startswith(tuple(BESIDE_THE_RESULT))):
            missing[stage] = files
    assert not missing, json.dumps(missing, indent=1)
