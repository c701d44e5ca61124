"""No work begins with a secret inside an address of the params."""

from __future__ import annotations

import subprocess
import sys

import pytest

from pipelines.runtime import credentials
from pipelines.runtime.submission import submission
from pipelines.support.errors import VSRError
from tests.support import choices
from tests.support.project import workspace


@pytest.mark.parametrize(
    "address",
    [
        "https://me:hidden@host/a.pth",
        "s3://key:hid@den@bucket/clips",
        "redis://:hidden@host",
        "https://ghp_hidden0123456789abcdef@host/a.git",
        "curl 'https://host/a?X-Amz-Date=1&X-Amz-Signature=hidden'",
        "https://host/a?X-Goog-Signature=hidden",
        "https://host/a?sv=1&sig=hidden",
        "https://host/a?access_token=hidden",
    ],
)
def test_a_secret_is_refused_by_its_key_and_not_repeated(address):
    with pytest.raises(VSRError, match=r"^externals\.mine\.command has an address") as refused:
        credentials.refuse_in({"externals": {"mine": {"command": ["tool", address]}}})
    assert "hid" not in str(refused.value)


def test_ordinary_addresses_and_variables_pass():
    addresses = [
        "s3://bucket/cat@000000.mp4",
        "ssh://git@host:22/a.git",
        "https://host:8080/owner/name@revision?download=true&design=1",
        "https://me:$PASSWORD@host/a?token=${TOKEN}",
    ]
    credentials.refuse_in({"addresses": addresses})


@pytest.mark.slow
def test_no_stage_runs_and_no_job_is_sent(tmp_path):
    project = workspace(tmp_path / "study", {})
    tree = choices.shipped(project.root)
    tree["corpora"]["far"] = {"kind": "videos", "source": "s3://me:hidden@bucket", "split": "test"}
    choices.put(project.root, tree)
    command = [sys.executable, "-P", "-m", "stages.ingest", "--corpus", "parallax"]
    ended = subprocess.run(
        command, cwd=project.root, env=project.environment, capture_output=True, text=True
    )
    assert ended.returncode and "corpora.far.source has an address" in ended.stderr
    assert "hidden" not in ended.stderr
    with pytest.raises(VSRError, match="corpora.far.source has an address"):
        submission(project.root, (), None, {})
