"""DVC alone runs no stage in a folder that Ray will delete."""

import os
import sys

import pytest

from pipelines.runtime.hooks import hook


@pytest.fixture(autouse=True)
def only_the_refusal(monkeypatch):
    monkeypatch.setattr(os, "_exit", sys.exit)
    monkeypatch.setattr(hook.shortcuts, "enabled", lambda name: False)
    for name in "_settle", "_guard_user_files":
        monkeypatch.setattr(hook, name, lambda *_, **__: None)


@pytest.mark.parametrize("command", ["repro", "repro -s report", "exp run"])
def test_a_command_that_computes_is_refused_only_in_a_job(command, tmp_path, capsys):
    words = ["python", "dvc", *command.split()]
    hook.guard_results(tmp_path / "study", words)
    with pytest.raises(SystemExit, match="1"):
        hook.guard_results(tmp_path / "working_dir_files/job", words)
    (said,) = capsys.readouterr().err.splitlines()
    assert said.startswith("error: Ray deletes") and "submit `vsr repro` instead" in said


@pytest.mark.parametrize("command", ["repro --dry", "pull", "push", "status", "exp show"])
def test_other_commands_run_in_a_job(command, tmp_path):
    hook.guard_results(tmp_path / "working_dir_files/job", ["python", "dvc", *command.split()])
