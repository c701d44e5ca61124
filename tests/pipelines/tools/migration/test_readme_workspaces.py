"""`vsr migrate` on the workspaces that 0.10 and 0.11 made by the commands of their READMEs."""

from __future__ import annotations

import json
import shutil

import pytest

from pipelines import params
from pipelines.graph.key import run_key
from pipelines.graph.run import Run
from pipelines.runtime import tracking
from pipelines.runtime.dvc import lockfile, releases
from pipelines.runtime.reuse import freshness, training_plan
from pipelines.support import checkout
from pipelines.support.errors import VSRError
from pipelines.tools.migration import finished_runs
from tests.pipelines.tools.migration.workspaces import changed, contents, edit, migrate, unpack

pytestmark = pytest.mark.slow


def plan_of(root, stage):
    return training_plan.make(root, params.load(root / "params.yaml"), [stage]).lines


def leave_work_folder(root, stage):
    """Add the folder that remains of a finished stage if no later one has run."""
    run = Run.from_entry(lockfile.read(root)[stage])
    (work := root / ".vsr/work/0123456789abcdef").mkdir(parents=True)
    (work / "stage").write_text(stage)
    receipt = {"stage": stage, "params": json.dumps(run.params), "deps": run.deps, "outs": run.outs}
    (work / "ended.json").write_text(json.dumps(receipt | {"forced": False, "in_copy": False}))
    return work


def test_only_the_wrong_results_of_a_comparison_are_outdated(tmp_path):
    root = unpack("3723ba1a-readme", tmp_path) / "study"
    shutil.move(root / "mlflow.db", tmp_path)
    with pytest.raises(VSRError, match="run `vsr migrate` first"):
        releases.check_migrated(root)

    assert "have changed: train@papers_edvr." in migrate(root, in_processes=True)
    assert changed(root) == {"check", "train@papers_edvr"}
    assert {(cell.method, cell.outdated) for cell in freshness.load_results(root)} == {
        ("bicubic", None),
        ("papers_seem", None),
        ("papers_rdg", None),
        ("papers_edvr", "an earlier release got it wrong"),
    }
    assert plan_of(root, "train@papers_edvr") == [
        "Will be retrained: papers_edvr (an earlier release got it wrong)."
    ]
    keys = {run_key(name, Run.from_entry(entry)) for name, entry in lockfile.read(root).items()}
    runs = tracking.find_runs("vsr/evaluations")
    assert len(runs) == 8 and {tags[tracking.RUN_KEY] for tags in runs.values()} <= keys
    assert migrate(root).startswith("Nothing to do")

    edit(root / "params.yaml", "[bi_x4, bi_x4_t2]", "[bi_x4, bd_x4, bi_x4_t2]")
    (line,) = plan_of(root, "train@papers_rdg")
    assert line.endswith("papers_rdg (its degradations were bi_x4 and now are bd_x4 and bi_x4).")


@pytest.mark.parametrize("name", ["study", "crashed"])
def test_a_study_with_presets_retrains_nothing_even_after_the_crash_of_0_11(
    name, tmp_path, monkeypatch
):
    # Cut to two steps, the moving average of BasicVSR's training would count as wrong.
    monkeypatch.setattr(params.BaseTraining, "warms_up_average", False)
    root = unpack("948ef3a-readme", tmp_path) / name
    shutil.move(root / "mlflow.db", tmp_path)
    assert (root / ".vsr/before-migration/1/plan.json").exists() == (name == "crashed")
    work = leave_work_folder(root, "train@seem_lite_bi")
    before = contents(root)
    migrate(root, dry=True)
    assert contents(root) == before

    said = migrate(root)
    assert "No finished training is outdated" in said and "train@" not in said
    assert not work.exists()
    releases.check_migrated(root)
    assert changed(root) == {"check"}
    assert {cell.outdated for cell in freshness.load_results(root)} == {None}
    assert migrate(root).startswith("Nothing to do")


def test_a_migration_that_fails_at_its_last_step_puts_all_files_back(tmp_path, monkeypatch):
    root = unpack("948ef3a-readme", tmp_path) / "study"

    def of_the_user():
        ours = ".dvc", ".git", ".vsr"  # caches and locks, to which it only adds
        return {file: data for file, data in contents(root).items() if file.parts[0] not in ours}

    def fail():
        code = json.dumps(lockfile.read(root)["code"])
        assert f"--release {checkout.RELEASE}" in code
        raise VSRError("no MLflow server answers")

    before = of_the_user()
    monkeypatch.setattr(finished_runs, "check_mlflow", fail)
    with pytest.raises(VSRError, match="no MLflow server answers"):
        migrate(root)
    assert of_the_user() == before
    assert not any((root / ".vsr/before-migration").iterdir())
