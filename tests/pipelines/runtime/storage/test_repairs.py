"""`vsr doctor --verify` under every kind of cache, and the option `verify` of remotes."""

import os
import shutil
from contextlib import chdir

import pytest
from dvc.config import Config, ConfigError
from dvc.repo import Repo

from pipelines.runtime.shortcuts import dvc_verify
from pipelines.runtime.storage import integrity, remote_config
from pipelines.tools.migration import dvc_config
from tests.support import damage

FRAMES = b"frames" * 2000


def pushed(folder, cache_type):
    """A repository whose output `clips` is in the cache and on a remote."""
    root = folder / "workspace"
    (root / "clips").mkdir(parents=True)
    (root / "clips/a").write_bytes(FRAMES)
    (root / "clips/b").write_bytes(b"other")
    (root / "dvc.yaml").write_text("stages: {make: {cmd: 'false', outs: [clips]}}")
    with Repo.init(str(root), no_scm=True) as repo, repo.config.edit() as config:
        config["remote"]["store"] = {"url": str(folder / "remote")}
        config["core"]["remote"] = "store"
        config["cache"]["type"] = cache_type
    with chdir(root), Repo() as repo:
        repo.commit("make", force=True)
        repo.push()
    return root


def changed_outputs(root):
    with chdir(root), Repo() as repo, repo.lock:
        return repo.stage.get_target("make").changed_outs()


@pytest.mark.parametrize("cache_type", ["copy", "hardlink", "symlink"])
def test_a_damaged_file_is_restored_or_named_until_it_is_made_again(cache_type, tmp_path):
    root = pushed(tmp_path, cache_type)
    file = root / "clips/a"
    damage.zero(file)
    damage.zero(next(root.glob(".dvc/cache/files/md5/*/*.dir")))
    assert integrity.verify(root)[1] == {}
    assert file.read_bytes() == FRAMES and not changed_outputs(root)
    assert file.is_symlink() == (cache_type == "symlink")
    assert (file.stat().st_nlink == 2) == (cache_type == "hardlink")

    shutil.rmtree(tmp_path / "remote")
    for copy in file, *root.glob(".dvc/cache/files/md5/*/*"):
        if copy.read_bytes() == FRAMES:
            damage.zero(copy)
    assert list(integrity.verify(root)[1].values()) == ["make"]
    assert changed_outputs(root)


@pytest.mark.parametrize("cache_type", ["hardlink", "symlink"])
@pytest.mark.parametrize("is_deleted", [False, True])
def test_an_edit_of_a_linked_output_does_not_stay_in_the_cache(cache_type, is_deleted, tmp_path):
    root = pushed(tmp_path, cache_type)
    file = root / "clips/a"
    file.chmod(0o644)
    file.write_bytes(b"edited")
    file.chmod(0o444)
    if is_deleted:
        shutil.rmtree(root / "clips")
    integrity.discard_edited_links(root)
    cached = [each.read_bytes() for each in root.glob(".dvc/cache/files/md5/*/*")]
    assert b"edited" not in cached and b"other" in cached


def test_a_link_whose_target_was_deleted_is_restored(tmp_path):
    root = pushed(tmp_path, "symlink")
    os.unlink((root / "clips/a").resolve())
    assert integrity.verify(root)[1] == {}
    assert (root / "clips/a").read_bytes() == FRAMES


def test_a_global_remote_is_verified_without_a_line_in_any_file(tmp_path, monkeypatch):
    shared = tmp_path / "global/config"
    shared.parent.mkdir()
    shared.write_text(text := "['remote \"lab\"']\n    url = /lab\n")
    monkeypatch.setenv("DVC_GLOBAL_CONFIG_DIR", str(shared.parent))
    monkeypatch.setattr(Config, "load", Config.load)  # undoes `install` after the test
    Repo.init(str(tmp_path), no_scm=True).close()
    local = tmp_path / ".dvc/config.local"
    local.write_text("['remote \"mine\"']\n    url = /mine\n")

    assert remote_config.require_verification(tmp_path) == ["lab"]
    assert shared.read_text() == text and "lab" not in local.read_text()
    dvc_verify.install(["lab"])
    with Repo(str(tmp_path)) as repo:
        assert repo.cloud.get_remote_odb("lab").verify

    own = local.read_text()
    local.write_text(own + "['remote \"lab\"']\n    verify = true\n")
    shared.unlink()
    with pytest.raises(ConfigError, match="expected 'url'"):
        Config(str(tmp_path / ".dvc"))
    dvc_config.remove_stray_verify(tmp_path)
    assert local.read_text() == own and "verify = true" in own
