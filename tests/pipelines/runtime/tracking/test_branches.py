"""Git branches on one MLflow store."""

import logging
import shutil
import subprocess

import pytest
from mlflow import MlflowClient

from pipelines import params
from pipelines.runtime import branches, tracking
from pipelines.runtime.branches import Branch
from pipelines.runtime.hooks import report_state
from pipelines.runtime.tracking import membership, models
from pipelines.runtime.tracking.aliases import SuiteAlias


@pytest.fixture
def git(tmp_path, monkeypatch):
    """Runs git in a workspace that has one commit, on the branch `main`."""
    monkeypatch.setattr(params, "find", lambda: tmp_path / "params.yaml")
    monkeypatch.delenv("VSR_BRANCH", raising=False)

    def run(words):
        identity = ["-c", "user.name=a", "-c", "user.email=a@example.org"]
        subprocess.run(
            ["git", *identity, *words.split()], cwd=tmp_path, check=True, capture_output=True
        )

    run("init --initial-branch main")
    run("commit --allow-empty -m first")
    return run


@pytest.fixture
def client(empty, tmp_path, monkeypatch):
    monkeypatch.setenv("MLFLOW_TRACKING_URI", f"sqlite:///{shutil.copy(empty, tmp_path)}")
    return MlflowClient(tracking.uri())


def training(name):
    run = tracking.Run.find_or_create(name=name, run_key=name, params={}, tags={}, inputs=[])
    tracking.register_model(run, name, "absent", name, registered="vsr")
    return run


def alias():
    return SuiteAlias.find("vsr", "s", branches.current())


def aliases(client):
    """The name of the network behind each alias."""
    return {
        name: client.get_model_version_by_alias("vsr", name).tags["vsr.model.name"]
        for name in client.get_registered_model("vsr").aliases
    }


def test_an_alias_stays_with_its_branch(git, client, caplog):
    caplog.set_level(logging.INFO)
    released, draft = training("released"), training("draft")
    alias().point_at(released)
    git("checkout -b idea")
    alias().point_at(draft)
    git("checkout --detach")
    alias().point_at(draft)
    assert aliases(client) == {"best-s": "released", "best-s-idea": "draft", "best-s-HEAD": "draft"}
    alias().remove("it is outdated")
    git("checkout idea")
    git("branch --move better")
    alias().point_at(draft)
    assert aliases(client) == {"best-s": "released", "best-s-better": "draft"}
    assert "@best-s-HEAD is removed from version 2 (draft): it is outdated." in caplog.text

    git("checkout main")
    caplog.clear()
    alias().point_at(released)
    assert not caplog.messages
    alias().point_at(draft)
    assert caplog.messages == [
        "MLflow: models:/vsr@best-s moves from version 1 (released) to version 2 (draft)."
    ]


def test_the_default_branch_inherits_from_a_deleted_one(git, client):
    released, draft = training("released"), training("draft")
    git("checkout -b idea")
    alias().point_at(draft)
    git("branch --move better")
    assert alias().name == "best-s"
    git("checkout main")
    assert alias().name == "best-s-main"  # `idea` is renamed, not deleted
    alias().point_at(released)
    git("branch --delete better")
    alias().point_at(released)
    assert aliases(client) == {"best-s": "released"}


def test_a_colleagues_unknown_branch_keeps_its_alias(git, client, monkeypatch):
    with monkeypatch.context() as job:
        job.setenv("VSR_BRANCH", Branch("theirs", "main").to_json())
        alias().point_at(training("draft"))
    assert alias().name == "best-s-main"
    client.set_registered_model_tag("vsr", "vsr.owner.best-s", "main")  # as the manual says
    assert alias().name == "best-s"


def test_an_alias_of_release_0_8_belongs_to_the_default_branch(git, client):
    models.set_alias("vsr", "best-s", training("released"))
    git("checkout -b idea")
    assert alias().name == "best-s-idea"
    git("checkout main")
    alias().remove("it is outdated")
    git("checkout idea")
    assert alias().name == "best-s-idea"
    git("branch --delete main")  # one branch is left
    assert alias().name == "best-s"


def test_every_name_of_a_branch_gives_its_own_valid_alias(git, client):
    run = training("released")
    alias().point_at(run)
    names = ["fix/blur", "fix-blur", "fix.blur", "模糊", "a'b`c|d", "x" * 240]
    for name in names:
        git(f"checkout -b {name}")
        alias().point_at(run)
        training("released")
    assert len(aliases(client)) == 1 + len(names)
    assert "best-s-fix-blur" in aliases(client)


def changed(tags, changes):
    return {key: value for key, value in (tags | changes).items() if value is not None}


def test_a_run_is_superseded_when_its_last_branch_leaves():
    main, idea = Branch("main", "main"), Branch("idea", "main")
    tags = {"vsr.run_key": "k", "vsr.suite": "|a|"}  # of release 0.8
    assert membership.leave(tags, idea) == {}
    tags = changed(tags, membership.join(tags, idea, "|b|"))
    assert tags["vsr.suite"] == "|b|a|"
    assert membership.join(tags, idea, "|b|") == {}
    tags = changed(tags, membership.leave(tags, idea))
    assert tags == {"vsr.run_key": "k", "vsr.suite": "|a|", "vsr.branch.main": "|a|"}
    tags = changed(tags, membership.leave(tags, main))
    assert tags == {"vsr.run_key": "k", "vsr.suite": "none", "vsr.superseded": "true"}
    tags = changed(tags, membership.join(tags, idea))
    assert tags["vsr.superseded"] == "false"
    assert not membership.is_member(tags, main)


def test_the_report_runs_again_for_another_branch_or_other_scores(git, tmp_path, monkeypatch):
    monkeypatch.delenv("MLFLOW_TRACKING_URI", raising=False)
    scores, stale = tmp_path / "report/dvc/scores.json", tmp_path / "report/stale"
    scores.parent.mkdir(parents=True)
    (tmp_path / ".vsr").mkdir()
    for change in (lambda: git("checkout -b idea"), lambda: scores.write_text("[1]")):
        report_state.note(tmp_path, report_state.inputs(tmp_path), [])
        report_state.refresh(tmp_path)
        assert not stale.exists()
        change()
        report_state.refresh(tmp_path)
        stale.unlink()
