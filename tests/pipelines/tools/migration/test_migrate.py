"""`vsr migrate` on workspaces that the releases made (tests/released/workspaces)."""

from __future__ import annotations

import copy
import json
import os
import re
import shutil
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import cv2
import pytest
import yaml

from pipelines import networks, params
from pipelines.clips.store import Store
from pipelines.evaluation import results
from pipelines.graph.key import run_key
from pipelines.graph.run import Run, hashes
from pipelines.runtime import tracking
from pipelines.runtime.dvc import cells_file, lineage, lockfile, releases
from pipelines.runtime.dvc.run_cache import Records
from pipelines.runtime.dvc.stage_graph import StageGraph
from pipelines.runtime.reuse import freshness, held_out, training_plan
from pipelines.runtime.reuse.workspace import FinishedWork
from pipelines.runtime.tracking import mirror
from pipelines.support import checkout
from pipelines.support.errors import VSRError
from pipelines.tools.migration import (
    corrections,
    finished_runs,
    lock_update,
    own_imports,
    params1,
    params2,
    plan,
    recorded,
    stage_names,
)
from pipelines.training import saved_network, state
from pipelines.training.monitoring import curves
from pipelines.workspace import creation, yaml_editor
from tests.pipelines.tools.migration.workspaces import changed, contents, edit, migrate, unpack
from tests.support import moving

FIRST, SECOND = "8a6e9fb", "d887e7c"
PARAMS = Path("params.yaml")
FILES = (PARAMS, *params.FILES.values())


@pytest.fixture(autouse=True)
def _averages_count_as_right(monkeypatch):
    """The stored trainings have a few steps, so those with a moving average would all be outdated."""
    monkeypatch.setattr(params.BaseTraining, "warms_up_average", False)


def pull(root: Path) -> None:
    """Replace the files that `git pull` replaces."""
    (root / "recipes").mkdir(exist_ok=True)
    for file in FILES:
        shutil.copyfile(checkout.SHIPPED / file, root / file)


PLACEHOLDERS = {"guides", "scratch", "none", "in_step"}


def remaining(stages):
    """Today's names of a release's stages, without its placeholders."""
    real = (name for name in stages if not name.startswith(("guide", "scratch", "in_step")))
    return {re.sub("_baseline@|_external@", "@", name) for name in real}


def planned(root: Path) -> params.Params:
    return yaml_editor.check(
        root, {Path(file): text for file, text in plan.make(root).files.items()}
    )


@pytest.mark.slow
def test_second_release_keeps_its_stages_files_and_unfinished_training(tmp_path, empty):
    shutil.copy(empty, tmp_path)
    root = unpack(SECOND, tmp_path)
    edit(root / "dvc.yaml", "\nstages:\n", "\nstages:\n  upload: # my stage\n    cmd: echo\n\n")
    edit(root / PARAMS, "preset: medium", "preset: fast")
    before, stages = contents(root), set(lockfile.read(root))
    (work,) = (root / ".vsr" / "work").iterdir()
    run = tracking.Run.find_or_create(
        name="interrupted", run_key=work.name, params={}, tags={}, inputs=[]
    )

    assert "dvc.yaml: rewritten" in migrate(root, dry=True)
    assert contents(root) == before

    said = migrate(root)
    assert "No finished training is outdated" in said and ".vsr/before-migration/1" in said
    mistimed = {"measure@bicubic-tiny", "measure@mine-tiny"}
    assert changed(root) == {"flows@motion_tiny", *mistimed}
    with closing(StageGraph(root)) as graph:
        assert remaining(stages) | {"start@my_flow", "upload"} <= graph.needs.keys()
    for file in (PARAMS, Path("dvc.yaml"), Path("dvc.lock")):
        assert (root / ".vsr/before-migration/1" / file).read_bytes() == before[file]
    assert all(
        (root / file).read_bytes() == old
        for file, old in before.items()
        if file.parts[0] in ("data", "results") and not PLACEHOLDERS.intersection(file.parts)
    )
    assert yaml_editor.comments((root / PARAMS).read_text()) == yaml_editor.comments(
        before[PARAMS].decode()
    )
    assert (root / "networks/own.py").read_bytes() == before[Path("models/own.py")].replace(
        b"models.parts.registry", b"models.common.registry"
    )
    subprocess.run([sys.executable, "networks/own.py"], cwd=root, check=True)

    stage = lineage.stage("train@interrupted", root)
    assert stage.work != work and state.load(stage.work / "last.pt")
    assert tracking.find_runs("vsr/methods")[run][tracking.RUN_KEY] == stage.run_key

    after = contents(root)
    assert migrate(root).startswith("Nothing to do")
    assert contents(root) == after


@pytest.mark.slow
@pytest.mark.parametrize("release", ["ec9a12a", "655a035", "b7dab1b"])
def test_later_releases_retrain_nothing_and_resume(release, tmp_path, empty):
    shutil.copy(empty, tmp_path)
    root = unpack(release, tmp_path)
    for file in (root / "dvc.yaml", root / "dvc.lock"):  # as in a clone of the release
        file.write_text(file.read_text().replace(checkout.SAFE, checkout.PLAIN))
    before, (work,) = contents(root), (root / ".vsr" / "work").iterdir()
    tracking.Run.find_or_create(
        name="interrupted", run_key=work.name, params={}, tags={}, inputs=[]
    )
    with pytest.raises(
        VSRError, match="dvc.lock was written by an earlier release: run `vsr migrate`"
    ):
        releases.check_migrated(root)

    said = migrate(root)
    assert (
        "No finished training is outdated" in said
        and "train@interrupted: the interrupted training will resume" in said
    )
    assert not changed(root) and "train@mine" in lockfile.read(root)
    assert (root / "data/trained/mine/model.safetensors").read_bytes() == before[
        Path("data/trained/mine/model.safetensors")
    ]
    last = lineage.stage("train@interrupted", root).work / "last.pt"
    assert not work.exists() and state.load(last)["step"]
    if release == "ec9a12a":
        with pytest.raises(VSRError, match="does not name its network: resume"):
            networks.load(last)
    assert params.load(root / PARAMS).methods.keys() >= params.load().methods.keys()
    releases.check_migrated(root)
    assert migrate(root).startswith("Nothing to do")


@pytest.mark.slow
@pytest.mark.parametrize("footage", ["here", "elsewhere"])
def test_a_finished_workspace_keeps_its_footage_splits_and_unnamed_cells(footage, tmp_path):
    root = unpack("ec3646d", tmp_path)
    if footage == "elsewhere":
        shutil.rmtree(root / "clips")
        edit(root / PARAMS, "\nsuites:", "\ncells: named\nsuites:")  # as after `git pull`
    before, stages = contents(root / "results"), set(lockfile.read(root))
    with pytest.raises(VSRError, match="run `vsr migrate`"):
        releases.check_migrated(root)
    assert "No finished training is outdated" in migrate(root)
    # That release timed networks with the native kernels.
    assert changed(root) - {"check"} == {"measure@mine-tiny"}
    assert contents(root / "results") == before
    with closing(StageGraph(root)) as graph:
        assert remaining(stages) <= graph.needs.keys()
    assert [cell.degradation for cell in results.load(root / "results")] == ["bd_x4", "bi_x4"]
    assert migrate(root).startswith("Nothing to do")


def plan_after_renaming(root, old, new):
    (root / PARAMS).write_text(re.sub(rf"\b{old}\b", new, (root / PARAMS).read_text()))
    return training_plan.make(root, params.load(root / PARAMS), [f"train@{new}"]).lines


@pytest.mark.slow
@pytest.mark.parametrize("edited", [False, True])
def test_results_stay_current_unless_their_network_was_edited(edited, tmp_path):
    root = unpack("be99a7e", tmp_path)
    if edited:
        edit(root / "networks/tiny.py", "bicubic", "bilinear")
    assert ("train@try2" in migrate(root)) == edited
    assert [bool(cell.outdated) for cell in freshness.load_results(root)] == [edited]
    reused = plan_after_renaming(root, "try2", "final") == [
        "Will be reused: final (the training of try2)."
    ]
    assert reused != edited


@pytest.mark.slow
def test_only_a_training_whose_learning_rate_rose_is_outdated(tmp_path):
    root = unpack("8eaa72e", tmp_path)
    splits = held_out.read(root, "own")
    (root / "splits/own.json").write_text('{"hold_out": {"test": 1}, "clips": {"a": "test"}}')
    keys = [saved_network.read(root / "data/trained" / name)["run_key"] for name in ("net", "rose")]
    for key in keys:
        curves.write(root, key, {2: {"validation/psnr": 20.0, "loss": 0.1}})
    assert "have changed: train@rose." in migrate(root)
    assert [curves.read(root, key)[2] for key in keys] == [
        {"test/psnr": 20.0, "loss": 0.1},  # the corpus has no validation clips
        {"validation/psnr": 20.0, "loss": 0.1},
    ]
    assert held_out.read(root, "own") == splits  # 0.8 ignored that edit
    assert held_out.read_record(root, "own").contents.keys() == splits[0].clips.keys()
    assert changed(root) == {"check", "train@rose"}
    cells = freshness.load_results(root)
    assert {cell.method: bool(cell.outdated or not cell.timing) for cell in cells} == {
        "bright": False,
        "net": False,
        "rose": True,
    }
    assert migrate(root).startswith("Nothing to do")
    shutil.copytree(root / "clips/a", root / "clips/d")
    edit(root / PARAMS, "split: train", "split: train, splits: {d: test}")
    assert plan_after_renaming(root, "net", "final") == [
        "Will be reused: final (the training of net)."
    ]
    assert "reused" not in " ".join(plan_after_renaming(root, "rose", "again"))


def test_curves_that_only_a_pulled_report_has_are_named_after_their_split(tmp_path):
    root = unpack("8eaa72e", tmp_path)
    key = saved_network.read(root / "data/trained/net")["run_key"]
    (root / "report").mkdir(exist_ok=True)
    (root / "report/curves.json").write_text(json.dumps({key: {"2": {"validation/psnr": 20.0}}}))
    edit(root / PARAMS, "hold_out: {test: 1}", "hold_out: {validation: 1, test: 1}")
    finished_runs.rename_curves(root, [])
    assert not curves.read(root, key)
    edit(root / PARAMS, "validation: 1, ", "")
    finished_runs.rename_curves(root, [])
    assert curves.read(root, key) == {2: {"test/psnr": 20.0}}


def test_a_users_file_among_the_fingerprints_stops_the_migration_before_it_begins(tmp_path):
    root = unpack("948ef3a", tmp_path)
    (root / "data/code/notes.txt").write_text("mine")
    before = contents(root)
    with pytest.raises(VSRError, match="notes.txt"):
        migrate(root)
    assert before.items() <= contents(root).items()
    assert not (root / ".vsr/before-migration").exists()


@pytest.mark.slow
def test_a_workspace_with_own_code_keeps_its_trainings_results_and_runs(tmp_path, empty):
    shutil.copy(empty, tmp_path)
    root = unpack("61e6132", tmp_path)
    released = saved_network.read(root / "data/trained/blurred")["run_key"]
    for key in released, "of a colleague":
        tracking.Run.find_or_create(
            name="blurred", run_key=key, params={}, tags={"vsr.name": "blurred"}, inputs=[]
        )
    with pytest.raises(VSRError, match="run `vsr migrate` first"):
        releases.check_migrated(root)
    said = migrate(root)
    releases.check_migrated(root)
    assert "experiments.unread gets `prior: none`" in said
    assert params.load(root / PARAMS).experiments["unread"].prior == "none"
    assert not {"train@net", "train@unread", "degrade@own-dim_x4", "ingest@own"} & changed(root)
    assert "prior" not in saved_network.read(root / "data/trained/unread")
    cells = [cell for cell in freshness.load_results(root) if cell.method in ("net", "bright")]
    assert [cell.outdated for cell in cells] == [None] * 4
    assert migrate(root).startswith("Nothing to do")

    # A run leaves the views for a newer one only if its run key follows from DVC's records.
    runs = tracking.find_runs("vsr/methods").values()
    assert {
        tags[tracking.RUN_KEY]: mirror._is_known(Records(root), "vsr/methods", tags)
        for tags in runs
    } == {released: True, "of a colleague": False}


@pytest.mark.slow
def test_release_0_10_runs_nothing_again_and_keeps_its_runs(tmp_path):
    root = unpack("948ef3a", tmp_path)
    shutil.move(root / "mlflow.db", tmp_path)
    stages = set(lockfile.read(root))
    kinds = ("methods", "evaluations", "measurements", "priors")
    runs = {kind: tracking.find_runs(f"vsr/{kind}") for kind in kinds}
    assert {cell.outdated for cell in freshness.load_results(root)} == {
        "an earlier release made it, and `vsr migrate` has not run"
    }

    said = migrate(root, in_processes=True)
    assert "No finished training is outdated" in said and "training will resume" in said
    (resumed,) = training_plan.make(root, params.load(root / PARAMS), ["train@interrupted"]).lines
    assert resumed == "Will be resumed: interrupted (from its last checkpoint)."
    entries = lockfile.read(root)
    assert entries.keys() == remaining(stages) | {"tool@theirs"} and "archive" in entries
    assert changed(root) == {"check"}
    assert "score@bicubic-own-bd_x4" in cells_file.targets(root)
    assert not any(PLACEHOLDERS.intersection(file.parts) for file in (root / "data").rglob("*"))
    cells = freshness.load_results(root)
    assert [cell.outdated for cell in cells] == [None] * 6
    assert all(cell.timing for cell in cells if cell.method != "theirs")

    # The report looks for the runs under today's keys, and would log those that it misses again.
    keys = {run_key(name, Run.from_entry(entry)) for name, entry in entries.items()}
    for kind in kinds[1:]:
        now = tracking.find_runs(f"vsr/{kind}")
        assert now.keys() == runs[kind].keys() and now
        assert {tags[tracking.RUN_KEY] for tags in now.values()} <= keys
    trained = {tags[tracking.RUN_KEY] for tags in tracking.find_runs("vsr/methods").values()}
    assert {cell.run_key for cell in cells if cell.trained_on} < trained

    edit(
        root / "recipes/methods.yaml",
        "iterations: 2, batch: 2, crop: 8",
        "iterations: 5, batch: 2, crop: 8",
    )
    lines = training_plan.make(
        root, params.load(root / PARAMS), ["train@net", "train@guided"]
    ).lines
    assert lines == [
        f"Will be continued: {name} (2 of its 5 steps are done)." for name in ("guided", "net")
    ]


@pytest.mark.slow
def test_a_training_whose_masks_were_made_anew_stays_outdated(tmp_path):
    root = unpack("948ef3a", tmp_path)
    entries = lockfile.read(root)
    (masks,) = entries["masks@segments-own-bi_x4"]["outs"]
    (other,) = entries["degrade@own-bd_x4"]["outs"]
    masks["md5"] = other["md5"]
    creation.ensure_repository(root)
    work = FinishedWork(root)
    converted = stage_names.convert(entries, root, params.load(root / PARAMS), work.contents)
    read = hashes(converted["train@guided"], "deps")[masks["path"]]
    assert read != masks["md5"] and converted["train@guided"]["cmd"].endswith(" --priors segments")


def test_a_stage_of_the_user_with_a_name_that_we_need_is_refused(tmp_path):
    root = unpack("948ef3a", tmp_path)
    edit(root / "dvc.yaml", "  archive:", "  tool:")
    with pytest.raises(VSRError, match="has a stage `tool` of your own.*rename it"):
        plan.make(root)


def test_imports_of_the_former_package_of_parts_are_rewritten():
    source = "from models.parts import (\n    warp as w,\n    rdg,\n)\nimport models.parts.swin\n"
    assert own_imports.rewritten(source).splitlines() == [
        "from models.common import warp as w",
        "from models.backbones import rdg",
        "import models.diffusion.sdatc.swin",
    ]


def test_only_what_a_correction_changes_is_outdated(tmp_path):
    root = unpack("61e6132", tmp_path)
    recorded = {stage_names.renamed(name): each for name, each in lockfile.read(root).items()}

    def outdated(recorded=recorded):
        entries = {name: copy.deepcopy(entry) | {"new": 1} for name, entry in recorded.items()}
        corrections.outdate(root, params.load(root / PARAMS), recorded, entries, "0.9")
        return {name: each for name, each in entries.items() if releases.WRONG in str(each)}

    def replace_store(path, frame_of):
        clips = {}
        for name, clip in Store(root / path).clips.items():
            own = frame_of(moving.picture(0, seed=len(clips)))  # or they would repeat each other
            clips[name] = clip.attributes.split, [{"rgb": own.copy()}] * clip.frames
        moving.store(tmp_path / "new", clips)
        shutil.rmtree(root / path)
        (tmp_path / "new").rename(root / path)

    assert not outdated()
    replace_store("data/hr/own", lambda picture: picture)
    replace_store("data/lr/own/bi_x4", lambda picture: cv2.resize(picture, None, fx=0.25, fy=0.25))
    replace_store("data/lr/own/bd_x4", lambda picture: picture[::4, ::4])
    marked = outdated()
    assert set(marked) == {"train@blurred"}
    replace_store("data/hr/own", lambda picture: picture * 0)
    scores = {name for name in recorded if name.startswith("score")}
    assert set(outdated()) == scores
    assert set(outdated(recorded | marked)) == scores | {"train@blurred"}  # it stays outdated


@pytest.mark.parametrize("file", ["dvc.yaml", "dvc.lock"])
def test_the_files_of_a_later_release_are_refused(file, tmp_path):
    assert f"--release {releases.CURRENT}\n" in (checkout.SHIPPED / "dvc.yaml").read_text()
    (tmp_path / file).write_text("code:\n  cmd: python -m stages.preflight.code --release 0.99\n")
    for refusing in releases.check_migrated, plan.make:
        with pytest.raises(VSRError, match=f"{file} was written by vsr 0.99.*upgrade vsr"):
            refusing(tmp_path)


def test_a_graph_without_dependencies_on_steps_is_refused_and_replaced(tmp_path):
    root = unpack("ec9a12a", tmp_path)
    (root / "dvc.lock").unlink()
    with pytest.raises(VSRError, match="dvc.yaml is that of an earlier release: run `vsr migrate`"):
        releases.check_migrated(root)
    (root / "dvc.yaml").write_text(plan.make(root).files["dvc.yaml"])
    releases.check_migrated(root)


@pytest.mark.slow
def test_outdated_trainings_stay_outdated(tmp_path):
    root = unpack(SECOND, tmp_path)
    edit(root / "recipes/methods.yaml", "iterations: 2, crop: 16", "iterations: 2, crop: 12")
    (work,) = (root / ".vsr" / "work").iterdir()
    said = migrate(root)
    assert "have changed: join@both, train@mine, train@mine_guided." in said
    assert "will start anew" in said and work.is_dir()


@pytest.mark.slow
def test_first_release_is_continued_after_an_interruption_and_trains_nothing(tmp_path, monkeypatch):
    root = unpack(FIRST, tmp_path)
    old, masks = (root / PARAMS).read_text(), contents(root / "data/masks/lr/tiny/bi_x4/tiny_bi_x4")

    def interrupt(*arguments):
        raise KeyboardInterrupt

    with monkeypatch.context() as patched, pytest.raises(KeyboardInterrupt):
        patched.setattr(lock_update, "_reproduce", interrupt)
        migrate(root, in_processes=True)
    edit(root / PARAMS, "title: Mine", "title: Edited meanwhile")
    assert "No finished training is outdated" in migrate(root)

    assert changed(root) == set()
    assert {
        "train@mine",
        "train@mine_guided",
        "join@both",
        "masks@tiny_bi_x4",
        "ingest@tiny",
    } <= lockfile.read(root).keys()
    assert (root / ".vsr/before-migration/1/params.yaml").read_text() == old
    assert params.load(root / PARAMS).suites["my_table"].title == "Edited meanwhile"
    assert contents(root / "data/priors/felzenszwalb/lr/tiny/bi_x4") == masks
    assert not Store(root / "data/lr/tiny/rendered").clips
    methods = (root / "recipes/methods.yaml").read_text()
    assert "<<: *short" in methods and any(
        "iterations: 2" in line and "# enough for me" in line for line in methods.splitlines()
    )


def test_edited_training_of_the_first_release_is_not_kept(tmp_path):
    root = unpack(FIRST, tmp_path)
    edit(root / PARAMS, "prefix: seem., rate: 1", "prefix: seem., rate: 0.5")
    found = plan.make(root)
    assert found.edited == ["train@mine_guided"] and "train@mine" in found.kept


@pytest.mark.slow
@pytest.mark.parametrize("release", [FIRST, SECOND])
def test_entries_removed_by_git_pull_are_added_back(release, tmp_path):
    root = unpack(release, tmp_path)
    own = planned(root)
    pull(root)
    shipped, loaded = params.load(root / PARAMS), planned(root)
    for name in ("mine", "mine_guided"):
        was, now = own.experiments[name], loaded.experiments[name]
        assert now.model_copy(update={"profile": was.profile}) == was
        assert loaded.methods[now.method][now.profile] == own.methods[was.method][was.profile]
    assert (loaded.corpora["tiny"], loaded.tests.corpora["tiny"]) == (
        own.corpora["tiny"],
        own.tests.corpora["tiny"],
    )
    assert any({*suite.methods} == {"bicubic", "mine"} for suite in loaded.suites.values())
    assert "interrupted" not in loaded.experiments
    assert shipped.experiments.items() <= loaded.experiments.items()
    assert all(
        profiles.items() <= loaded.methods[name].items()
        for name, profiles in shipped.methods.items()
    )


@pytest.mark.slow
def test_values_of_the_first_release_replace_shipped_ones_of_the_same_name(tmp_path):
    root = unpack(FIRST, tmp_path)
    edit(root / "dvc.lock", "tiny", "parallax")
    edit(root / "dvc.lock", "mine_guided", "seem_basicvsr_bi")
    pull(root)
    loaded = planned(root)
    assert (loaded.corpora["parallax"].height, loaded.corpora["parallax"].rendered) == (64, None)
    assert loaded.experiments["seem_basicvsr_bi"].method == "seem_edvr"


@pytest.mark.slow
def test_shipped_params_of_the_first_release_keep_their_meaning_and_comments(tmp_path):
    root = unpack(FIRST, tmp_path)
    text = (root / "shipped/params.yaml").read_text()
    (root / PARAMS).write_text(text)
    old, loaded = yaml.safe_load(text), planned(root)
    files = plan.make(root).files
    assert all(
        comment in "".join(files[str(file)] for file in FILES)
        for comment in yaml_editor.comments(text)
    )
    assert list(loaded.experiments) == [*old["experiments"], *old["guided"], *old["any_scale"]]
    assert (
        loaded.priors[loaded.experiments["seem_edvr_bi"].prior].model_dump()
        == old["masks"]["parallax_bi_x4"]["model"]
    )
    assert loaded.tests.corpora["parallax"].passes == params.Passes(window=100, overlap=10)
    for method, profiles in old["methods"].items():
        for name, profile in profiles.items():
            new, training = loaded.methods[method][name], dict(profile.get("training", {}))
            assert new.options.get("clip_cell") is (False if method.endswith("_lte") else None)
            if training:
                assert [loss.reduction for loss in new.training.losses] == [
                    training.pop("reduction")
                ]
                assert new.training.scales == (
                    params.Range(**training.pop("scales")) if "scales" in training else None
                )
                values = new.training.model_dump()
                assert (
                    values["groups"] == training.pop("parts", [])
                    and {key: values[key] for key in training} == training
                )
    for name in ("square", "spatial_filter"):
        options = {
            **loaded.methods["basicvsr_plusplus_dcgu"][name].options,
            "channels": 16,
            "blocks": 1,
            "groups": 2,
        }
        assert (
            options["range_filter"] == "none"
            and networks.create("basicvsr_plusplus_dcgu", **options).any_scale
        )


@pytest.mark.slow
@pytest.mark.parametrize("anchor", ["shared", "id001"])
def test_methods_that_share_their_profiles_get_their_own_shipped_ones(anchor):
    shipped = (params.ROOT / params.FILES["methods"]).read_text()
    text = yaml_editor.with_shipped(
        f"edvr_m: &{anchor}\n  tiny: {{}}\nseem_edvr: *{anchor}\n", shipped
    )
    wanted = yaml.safe_load(shipped)
    assert yaml.safe_load(text) == wanted | {
        name: wanted[name] | {"tiny": {}} for name in ("edvr_m", "seem_edvr")
    }


@pytest.mark.slow
def test_shipped_params_of_the_second_release_keep_every_key(tmp_path):
    root = unpack(SECOND, tmp_path)
    shutil.copyfile(root / "shipped/params.yaml", root / PARAMS)
    old = recorded.tree_of({file: (root / file).read_text() for file in FILES})
    loaded = planned(root).model_dump(exclude_unset=True, mode="json")
    for key, value in params2.convert_values(old).items():
        if key not in params.FILES:
            assert loaded[key] == value
    assert all(
        profiles.items() <= loaded["methods"][name].items()
        for name, profiles in old["methods"].items()
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("release", "file", "old", "new", "message"),
    [
        (
            FIRST,
            "params.yaml",
            "masks: tiny_bi_x4, start",
            "masks: other, start",
            "not valid in version 1",
        ),
        (SECOND, "params.yaml", "corpora:  ", "version: 4\ncorpora:  ", "upgrade vsr"),
        (SECOND, "params.yaml", "profile: short", "profile: shrot", "did you mean 'short'"),
        (SECOND, "dvc.lock", "stages:\n", "stages: [\n", "is damaged"),
    ],
)
def test_invalid_files_change_nothing(release, file, old, new, message, tmp_path):
    root = unpack(release, tmp_path)
    edit(root / file, old, new)
    before = contents(root)
    with pytest.raises(VSRError, match=message):
        migrate(root)
    assert {
        file: data for file, data in contents(root).items() if file.name != "command.lock"
    } == before


@pytest.mark.slow
def test_command_runs_in_an_old_clone(tmp_path):
    root = unpack(FIRST, tmp_path)
    (root / "pipelines/clips").mkdir(parents=True)
    (root / "pipelines/clips/store.py").touch()
    command = [sys.executable, "-P", "-m", "pipelines.cli", "migrate", "--dry"]
    done = subprocess.run(
        command, cwd=root / "data", env=os.environ, capture_output=True, text=True
    )
    assert "recipes/methods.yaml: new" in done.stdout, done.stderr
    assert params1.is_version_1(yaml.safe_load((root / PARAMS).read_text()))
