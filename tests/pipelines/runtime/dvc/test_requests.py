"""The requests that a job makes to S3."""

import shutil
from contextlib import chdir
from unittest.mock import patch

import pytest
import yaml
from dvc.repo import Repo
from moto.server import DomainDispatcherApplication as Server

from pipelines.runtime.dvc import remote


def requests_of(folder, count):
    """Count the requests of a job with `count` stages, and of its repetition on an empty head."""
    head, empty = folder / f"head{count}", folder / f"empty{count}"
    graph = {f"s{number}": set() for number in range(count)}
    stages = {
        name: {"cmd": f"mkdir {name} && echo {name} > {name}/a", "deps": ["in"], "outs": [name]}
        for name in graph
    }
    head.mkdir()
    (head / "in").touch()
    (head / "dvc.yaml").write_text(yaml.safe_dump({"stages": stages}))
    with Repo.init(str(head), no_scm=True) as repo, repo.config.edit() as config:
        config["remote"]["store"] = {"url": f"s3://bucket/{count}"}
        config["core"]["remote"] = "store"
    shutil.copytree(head, empty)
    with patch.object(Server, "__call__", autospec=True, side_effect=Server.__call__) as served:
        assert not remote.pull(head, graph, graph, first=True)
        for name in graph:
            assert not remote.pull(head, graph, [name])
            with remote.uploading(head) as upload, chdir(head), Repo() as repo:
                repo.reproduce(name)
                upload(name)
        assert remote.pull(empty, graph, graph, first=True) == graph.keys()
    assert (empty / "s1/a").read_text() == "s1\n"
    return served.call_count


@pytest.mark.slow
def test_requests_grow_linearly_with_the_stages(s3, tmp_path):
    few, many = requests_of(tmp_path, 3), requests_of(tmp_path, 12)
    print(few, many)
    assert few < many <= 4 * few
