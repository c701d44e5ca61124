"""The requests that a job makes to S3."""

import shutil
from contextlib import chdir
from unittest.mock import patch

import pytest
import yaml
from dvc.repo import Repo
from moto.server import DomainDispatcherApplication as Server

from pipelines.runtime.dvc import remote


@pytest.mark.slow
def test_a_stage_takes_no_more_requests_than_the_one_before(s3, tmp_path):
    head, empty = tmp_path / "head", tmp_path / "empty"
    graph = {f"s{number}": set() for number in range(4)}
    stages = {
        name: {"cmd": f"mkdir {name} && echo {name} > {name}/a", "deps": ["in"], "outs": [name]}
        for name in graph
    }
    head.mkdir()
    (head / "in").touch()
    (head / "dvc.yaml").write_text(yaml.safe_dump({"stages": stages}))
    with Repo.init(str(head), no_scm=True) as repo, repo.config.edit() as config:
        config["remote"]["store"] = {"url": "s3://bucket/dvc"}
        config["core"]["remote"] = "store"
    shutil.copytree(head, empty)
    uploads, downloads = [], []
    with patch.object(Server, "__call__", autospec=True, side_effect=Server.__call__) as served:
        for name in graph:
            served.reset_mock()
            assert not remote.pull(head, graph, [name], first=not uploads)
            with remote.uploading(head) as upload, chdir(head), Repo() as repo:
                repo.reproduce(name)
                upload(name)
            uploads.append(served.call_count)
        for name in graph:
            served.reset_mock()
            assert remote.pull(empty, graph, [name], first=not downloads) == {name}
            downloads.append(served.call_count)
    print("requests", uploads, downloads)
    assert (empty / "s1/a").read_text() == "s1\n"
    assert 0 < uploads[-1] <= uploads[1] and 0 < downloads[-1] <= downloads[1]
