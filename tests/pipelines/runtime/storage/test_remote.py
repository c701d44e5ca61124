"""Transfers from and to an S3 remote: their requests, and their faults."""

import hashlib
import shutil
import subprocess
import sys
from contextlib import chdir
from unittest.mock import patch

import pytest
import yaml
from dvc.repo import Repo
from moto.server import DomainDispatcherApplication as Server

from pipelines.runtime.storage import cache, remote
from pipelines.runtime.storage.uploads import upload as upload_finished
from pipelines.runtime.storage.uploads import uploading
from pipelines.support.errors import VSRError
from tests.support import damage
from tests.support.s3_faults import s3_faults

pytestmark = pytest.mark.slow

GRAPH = {f"s{number}": set() for number in range(4)}
MD5 = hashlib.md5(b"s0\n").hexdigest()


@pytest.fixture
def clones(s3, tmp_path, monkeypatch):
    """Two repositories with the same stages and remote, of which none has run."""
    monkeypatch.setattr(cache.retry, "sleep", lambda seconds: None)
    head, empty = tmp_path / "head", tmp_path / "empty"
    stages = {
        name: {"cmd": f"mkdir {name} && echo {name} > {name}/a", "deps": ["in"], "outs": [name]}
        for name in GRAPH
    }
    (head / "recipes").mkdir(parents=True)
    (head / "recipes/degradations.yaml").touch()  # by which `dvc` knows our workspaces
    (head / "in").touch()
    (head / "dvc.yaml").write_text(yaml.safe_dump({"stages": stages}))
    with Repo.init(str(head), no_scm=True) as repo, repo.config.edit() as config:
        config["remote"]["store"] = {"url": f"s3://bucket/{tmp_path.name}"}
        config["core"]["remote"] = "store"
    shutil.copytree(head, empty)
    return head, empty


def reproduce(root):
    with chdir(root), Repo() as repo:
        repo.reproduce("s0")


def push(root):
    with uploading(root) as upload:
        upload("s0")


def dvc(root, *words):
    return subprocess.run([sys.executable, "-m", "dvc", *words], cwd=root).returncode


def cached(root):
    return root / ".dvc/cache/files/md5" / MD5[:2] / MD5[2:]


def test_a_failed_download_is_retried_and_never_counts_as_absent(clones):
    head, empty = clones
    reproduce(head)
    push(head)
    for part in "/runs/", ".dir", MD5[2:]:
        with (
            s3_faults(lambda method, path, part=part: "refused" if part in path else None),
            pytest.raises(VSRError, match="remote"),
        ):
            remote.pull(empty, GRAPH, ["s0"], first=True)
    faults = iter(["refused", "cut"])
    with s3_faults(lambda method, path: next(faults, None) if MD5[2:] in path else None):
        assert remote.pull(empty, GRAPH, ["s0"]) == {"s0"}
    assert (empty / "s0/a").read_text() == "s0\n"


def test_wrong_bytes_from_the_remote_never_enter_the_cache(clones, s3, tmp_path):
    head, empty = clones
    reproduce(head)
    push(head)
    key = f"{tmp_path.name}/files/md5/{MD5[:2]}/{MD5[2:]}"
    s3.put_object(Bucket="bucket", Key=key, Body=bytes(3))
    shutil.copy(head / "dvc.lock", empty)
    with pytest.raises(VSRError, match=key):
        remote.pull(empty, GRAPH, ["s0"], first=True)
    assert dvc(empty, "pull", "s0")
    assert not cached(empty).exists()
    s3.delete_object(Bucket="bucket", Key=key)
    assert not remote.pull(empty, GRAPH, ["s0"])


@pytest.mark.parametrize("upload", [push, lambda root: dvc(root, "push", "s0")], ids=["vsr", "dvc"])
def test_a_damaged_cache_is_repaired_before_an_upload(clones, upload):
    head, empty = clones
    reproduce(head)
    damage.zero(cached(head))
    damage.truncate(next(head.glob(".dvc/cache/runs/*/*/*")), 0)
    upload(head)
    shutil.copy(head / "dvc.lock", empty)
    assert remote.pull(empty, GRAPH, ["s0"]) == {"s0"}
    assert (empty / "s0/a").read_text() == "s0\n"


def test_a_stage_takes_no_more_requests_than_the_one_before(clones):
    head, empty = clones
    uploads, downloads = [], []
    with patch.object(Server, "__call__", autospec=True, side_effect=Server.__call__) as served:
        for name in GRAPH:
            served.reset_mock()
            assert not remote.pull(head, GRAPH, [name], first=not uploads)
            with uploading(head) as upload, chdir(head), Repo() as repo:
                repo.reproduce(name)
                upload(name)
            uploads.append(served.call_count)
        for name in GRAPH:
            served.reset_mock()
            assert remote.pull(empty, GRAPH, [name], first=not downloads) == {name}
            downloads.append(served.call_count)
    print("requests", uploads, downloads)
    assert (empty / "s1/a").read_text() == "s1\n"
    assert 0 < uploads[-1] <= uploads[1] and 0 < downloads[-1] <= downloads[1]


def test_stages_of_earlier_runs_are_uploaded_and_a_refusal_is_one_message(
    clones, s3, tmp_path, caplog, capsys
):
    head, empty = clones
    with chdir(head), Repo() as repo:
        repo.reproduce(["s0", "s1"])
    caplog.clear()
    with (
        s3_faults(lambda method, path: "refused" if method == "PUT" else None),
        pytest.raises(VSRError, match="remote cannot be used .refused"),
    ):
        upload_finished(head, ["s0", "s1"])
    assert not [record for record in caplog.records if record.levelname in ("WARNING", "ERROR")]
    upload_finished(head, ["s0", "s1"])
    assert "uploaded 4 files of earlier runs" in capsys.readouterr().out
    s3.delete_object(Bucket="bucket", Key=f"{tmp_path.name}/files/md5/{MD5[:2]}/{MD5[2:]}")
    upload_finished(head, ["s0", "s1"])
    assert "uploaded 1 file of earlier runs" in capsys.readouterr().out
    with s3_faults(lambda method, path: "refused" if method == "PUT" else None):
        upload_finished(head, ["s0", "s1"])  # nothing is sent twice
    assert remote.pull(empty, GRAPH, ["s0", "s1"], first=True) == {"s0", "s1"}
