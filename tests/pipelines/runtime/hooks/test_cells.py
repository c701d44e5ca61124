"""The stages that a params.yaml asks for, and the checksum of footage."""

from __future__ import annotations

import json
import os
import shutil

import pytest
import yaml

from pipelines import params
from pipelines.params.cells import select
from pipelines.runtime.dvc import cells_file, folder_hash, sources
from pipelines.support.errors import VSRError
from pipelines.workspace import costs, creation, studies
from tests.support import choices
from tests.support.project import ROOT


@pytest.fixture
def root(tmp_path):
    return choices.put_systems(tmp_path).parent


def edited(root, edit=lambda tree: None):
    tree = yaml.safe_load((root / "params.yaml").read_text())
    edit(tree)
    (root / "params.yaml").write_text(yaml.safe_dump(tree, sort_keys=False))
    return params.load(root / "params.yaml")


def study(root, name):
    (root / "params.yaml").write_text(creation.params_of([name]).text)
    return params.load(root / "params.yaml")


def graph(root):
    return json.loads((root / "cells.json").read_text())["graph"]


def test_the_committed_file_is_that_of_the_committed_params(root):
    shutil.copy(ROOT / "params.yaml", root)
    cells_file.refresh(root, edited(root))
    assert (root / "cells.json").read_text() == (ROOT / "cells.json").read_text()


def test_all_studies_name_their_cells():
    for each in studies.shipped().values():
        cells = each.tree.get("cells") or creation.load_studies([], each.text).cells
        assert cells == "named", each.name


@pytest.mark.parametrize(
    ("name", "most"), [("papers", 175), ("systems", 160), ("dcgu", 300), ("seven", 200)]
)
def test_the_stages_of_large_studies(root, name, most):
    assert costs.stages(study(root, name)) <= most


def test_dcgu_restores_vimeo_five_times_and_keeps_no_frames(root):
    cells_file.refresh(root, study(root, "dcgu"))
    cells = graph(root)["restore"]
    options = [cell["options"] for cell in cells.values() if cell["corpus"] == "vimeo90k"]
    assert options == [" --frames discard"] * 5
    assert [key for key in graph(root)["degrade"] if "vimeo" in key] == ["vimeo90k-bi_x4"]


def test_unnamed_methods_and_files_without_the_key_get_every_pair(root):
    loaded = edited(root, lambda tree: tree["suites"].pop("buffers"))
    assert [
        cell[2] for cell in select(loaded).cells if cell[0] == "rdg_lite"
    ] == loaded.tests.degradations
    loaded = edited(root, lambda tree: tree.pop("cells"))
    assert len(select(loaded).cells) == len(loaded.tested) * len(loaded.tests.degradations)


@pytest.mark.parametrize("split", ["test", "validation"])
def test_only_what_no_training_reads_follows_the_tested_split(root, split):
    loaded = edited(root, lambda tree: tree["tests"]["corpora"]["parallax"].update(split=split))
    stores = select(loaded).stores
    assert stores["masks@sam_parallax_bi_x4"] == stores["degrade@parallax-crf25_x4"] == split
    assert stores["degrade@parallax-bi_x4"] is stores["degrade@parallax-bd_x4"] is None


def test_a_target_stays_until_its_method_is_removed(root):
    key, loaded = "star_lite-parallax-bd_x4", edited(root)
    cells_file.refresh(root, loaded, [f"dvc.yaml:score@{key}", "score@no-such-cell"])
    assert not cells_file.refresh(root, loaded) and key in graph(root)["score"]
    loaded = edited(root, lambda tree: (tree["baselines"].pop("star_lite"), tree.pop("suites")))
    assert cells_file.refresh(root, loaded) and "star_lite" not in (root / "cells.json").read_text()


@pytest.mark.parametrize("text", ["<<<<<<< HEAD", "[]", '{"targets": 3}'])
def test_a_damaged_file_is_named(root, text):
    (root / "cells.json").write_text(text)
    with pytest.raises(
        VSRError, match="cells.json has the conflict" if "<<<" in text else "cells.json is damaged"
    ):
        cells_file.refresh(root, edited(root))


def test_folders_that_dvc_provides_stay_its_dependencies(root):
    (root / "added.dvc").touch()
    with (root / "dvc.yaml").open("a") as file:
        file.write("  download:\n    cmd: get\n    outs: [made/clips]\n")
    paths = ["added/a", "made", "s3://bucket/a", "made2", "data/mine", "../outside"]
    corpora = {f"c{n}": {"kind": "vid4", "source": path} for n, path in enumerate(paths)}
    loaded = edited(root, lambda tree: tree["corpora"].update(corpora))
    assert list(sources.local(root, loaded).values()) == paths[3:]


def test_the_checksum_is_that_of_dvc_and_reads_each_file_once(tmp_path, monkeypatch):
    from dvc_data.hashfile.build import build
    from dvc_data.hashfile.db import HashFileDB
    from dvc_objects.fs.local import localfs

    folder, read, plain = tmp_path / "clips", [], folder_hash._hash_file
    for name in "a/1.png", "a/2.png", "a b/é.png", "a.txt", "z/y/1.png":
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(name)
    monkeypatch.setattr(folder_hash, "_hash_file", lambda path: read.append(path) or plain(path))

    def checksum():
        ours = folder_hash.folder_hash(folder, tmp_path / "memory", "clips")
        store = HashFileDB(localfs, str(tmp_path / "store"))
        assert ours == build(store, str(folder), localfs, "md5", dry_run=True)[2].oid
        return ours

    seen = {checksum(), checksum()}
    before = (folder / "a/1.png").stat()
    (folder / "a/1.png").write_text("changed")  # with the same size and time, as by `cp -p`
    os.utime(folder / "a/1.png", ns=(before.st_atime_ns, before.st_mtime_ns))
    seen.add(checksum())
    (folder / "a/3.png").touch()
    seen.add(checksum())
    (folder / "a/2.png").unlink()
    (folder / "a/loop").symlink_to(folder)
    seen.add(checksum())
    assert (len(seen), len(read)) == (4, 7)
