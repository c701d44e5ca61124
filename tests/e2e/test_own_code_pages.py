"""The examples of a user's own code in the manual, all in one workspace."""

import json
import re

import pytest
import yaml

from pipelines import params
from pipelines.workspace import yaml_editor
from tests.support.project import workspace

PAGES = ("own-code.md", "training.md", "priors.md")


def examples(language):
    """The (file, content) of the pages' blocks whose first line names a file.

    Files in subfolders, such as DOVER's, belong to a repository that the reader has to clone.
    """
    text = "".join((params.ROOT / "docs" / page).read_text() for page in PAGES)
    return re.findall(rf"(?ms)^```{language}\n# (\w+/?[\w.]+)\n(.*?)^```", text)


def add(file, entries):
    """Put entries under the top-level keys of a YAML file, as the pages tell their reader."""
    values = yaml_editor.values_of(file.read_text())
    for key, value in entries.items():
        values[key] = values.get(key, {}) | value if isinstance(value, dict) else value
    file.write_text(yaml_editor.with_values(file.read_text(), values))


@pytest.mark.slow
@pytest.mark.long
def test_every_piece_runs_in_the_stage_check(tmp_path):
    """That stage gives each piece random frames, and trains each network for a step."""
    project = workspace(tmp_path / "mine", dict(examples("python")))
    trained = {}
    for name, content in examples("yaml"):
        entries = yaml.safe_load(content)
        add(project.root / name, entries)
        if name == "recipes/methods.yaml":
            for method in entries.keys() & {"espcn", "recurrent"}:
                trained |= dict.fromkeys(entries[method], method)
    assert len(trained) >= 9 and {"distilled", "with_losses"} <= trained.keys()

    # The pages leave it to their reader to use the profiles, the degradation and the metric.
    common = {"corpus": "parallax", "degradation": "vignette_x4", "prior": "none"}
    experiments = {
        profile: common | {"method": method, "profile": profile, "start": "scratch"}
        for profile, method in trained.items()
    }
    file = project.root / "params.yaml"
    tests = yaml.safe_load(file.read_text())["tests"]
    tests["corpora"]["parallax"]["metrics"].append("worst")
    degradations = ["bi_x4", "vignette_x4"]
    add(file, {"experiments": experiments, "tests": tests, "degradations": degradations})

    assert "warning" not in project.run("dvc", "repro", "check", VSR_IN_PROCESS="1")

    # That stage only trains, so the self-ensemble is run here.
    card = project.run("vsr", "card", "ensemble", "--profile", "four_flips", "--json")
    ensemble = json.loads(card.splitlines()[-1])
    kernels = 3 * 16 * 5 * 5 + 16 * 48 * 3 * 3
    assert ensemble["parameters"] == kernels + 16 + 48
    assert ensemble["gmacs"] == pytest.approx(4 * kernels * 180 * 320 / 1e9)

    # The same command fails for a broken piece, so it has really run them.
    (project.root / "networks/vignette.py").write_text("def vignette(frames, strength): 1 / 0")
    assert "vignette.py" in project.run("dvc", "repro", "check", status=255, VSR_IN_PROCESS="1")
