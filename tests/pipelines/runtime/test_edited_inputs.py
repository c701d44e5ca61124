"""Footage, lists and weights that change are noticed, also while a stage reads them."""

import json

import pytest
import yaml
from dvc.repo import Repo

from pipelines import params
from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.dvc import lockfile, sources
from pipelines.runtime.dvc.footage_watch import FootageWatch
from pipelines.runtime.repository import repository
from pipelines.runtime.storage.cache import Cache
from pipelines.support.disk import digests
from pipelines.support.errors import VSRError
from pipelines.tools.footage import users_code
from tests.support import choices


@pytest.fixture
def root(tmp_path):
    root = tmp_path / "ws"
    (root / "clips").mkdir(parents=True)
    (root / "clips/a.mp4").write_text("first")
    (root / "recipes").mkdir()
    (root / "recipes/methods.yaml").write_text("{}")
    (root / "recipes/degradations.yaml").write_text("bi_x4: [{op: bicubic, scale: 4}]")
    return root


def load(root, priors=(), **keys):
    passes = {"window": 100, "overlap": 10}
    test = {"split": "test", "passes": passes, "protocols": ["y"], "metrics": ["psnr"]}
    tree = {
        "version": 3,
        "corpora": {"own": {"kind": "videos", "source": "clips", "split": "test", **keys}},
        "degradations": ["bi_x4"],
        "priors": dict(priors),
        "tests": {"corpora": {"own": test}, "degradations": ["bi_x4"]},
    }
    (root / "params.yaml").write_text(yaml.safe_dump(tree))
    return params.load(root / "params.yaml")


def test_a_video_that_was_replaced_after_its_checksum_is_refused(root):
    loaded = load(root)
    sources.record(root, loaded, ["own"])
    (root / "clips/a.mp4").write_text("other")
    with pytest.raises(VSRError, match="clips changed after it was hashed"):
        FootageWatch(root, loaded, "own")


def test_clips_of_a_video_that_was_replaced_and_put_back_are_discarded(root):
    loaded, work = load(root), root / "work"
    sources.record(root, loaded, ["own"])
    work.mkdir()
    watch = FootageWatch(root, loaded, "own")
    watch.discard_other_work(work)
    (work / "clips").mkdir()
    (root / "clips/new.mp4").write_text("new")
    watch.verify()
    (root / "clips/new.mp4").unlink()
    FootageWatch(root, loaded, "own").discard_other_work(work)
    assert (work / "clips").is_dir()

    for text in "other", "first":
        (root / "clips/a.mp4").write_text(text)
    with pytest.raises(VSRError, match="a.mp4 in clips changed while the footage was read"):
        watch.verify()
    FootageWatch(root, loaded, "own").discard_other_work(work)
    assert not (work / "clips").exists()


def test_a_linked_folder_counts_in_footage_that_was_added_to_dvc(root):
    loaded, linked = load(root), root.parent / "linked"
    (root / "clips.dvc").touch()
    assert not sources.local(root, loaded)
    linked.mkdir()
    (root / "clips/more").symlink_to(linked)
    before = sources.checksums(root, loaded, ["own"])["own"]
    (linked / "b.mp4").write_text("second")
    assert sources.checksums(root, loaded, ["own"])["own"] != before


def test_what_dvc_cannot_watch_in_the_output_of_a_stage_is_refused(root):
    (root / "dvc.yaml").write_text("stages: {download: {cmd: get, outs: [clips]}}")
    FootageWatch(root, load(root, listed_in="clips/list.txt"), "own")
    with pytest.raises(VSRError, match="put the list into clips"):
        FootageWatch(root, load(root, listed_in="list.txt"), "own")
    (root / "clips/more").symlink_to(root / "recipes")
    with pytest.raises(VSRError, match="more is a link to a folder"):
        FootageWatch(root, load(root), "own")


@pytest.mark.parametrize("stage", ["ingest", "given"])
def test_the_list_of_a_corpus_in_a_bucket_counts(root, stage):
    load(root, source="s3://bucket/clips", listed_in="list.txt")
    path = fingerprints.STAGES / f"{stage}@own.json"
    (root / "list.txt").write_text("a")
    before = fingerprints.of(path, root)
    (root / "list.txt").write_text("b")
    assert fingerprints.of(path, root) != before


@pytest.mark.parametrize("file", ["model.safetensors", "config.json"])
def test_a_folder_of_weights_counts_by_its_content_and_as_it_was_where_it_is_missing(root, file):
    published = next(
        each for each in choices.systems().priors.values() if isinstance(each, params.Sam)
    )
    load(root, priors={"mine": published.model_dump(exclude_none=True) | {"weights": "../sam"}})
    folder, path = root.parent / "sam", fingerprints.PRIORS / "mine.json"
    folder.mkdir()
    (folder / file).write_text("one")
    before = fingerprints.of(path, root)
    (folder / file).write_text("two")
    assert fingerprints.of(path, root) != before
    (root / path).parent.mkdir(parents=True)
    (root / path).write_text(json.dumps(before))
    folder.rename(root.parent / "elsewhere")
    assert fingerprints.of(path, root) == before


@pytest.mark.slow
def test_restoring_a_file_notices_an_edit_of_a_priors_code(root, monkeypatch):
    load(root, priors={"grey": {"backend": "own", "code": "grey.py:grey", "takes": "frame"}})
    (root / "grey.py").write_text("def grey(frame): return frame")
    Repo.init(str(root), no_scm=True).close()
    monkeypatch.setattr(params, "find", lambda: root / "params.yaml")
    path = fingerprints.PRIORS / "grey.json"
    content = fingerprints.content(path, root)
    Cache(repository(root)).add_bytes(content, digests.md5(content))
    code = lockfile.item(path.as_posix(), digests.md5(content))
    store = lockfile.item("data/priors/grey/lr/own/bi_x4", "1.dir")
    network = lockfile.item("data/trained/net", "2.dir")
    prior = {"cmd": "python -m stages.prior", "deps": [code], "outs": [store]}
    training = {"cmd": "python -m stages.train", "deps": [dict(store)], "outs": [network]}
    lockfile.write(root, {"prior@grey-own-bi_x4": prior, "train@net": training})
    weights = root / "data/trained/net/model.safetensors"
    users_code.check_prior_unedited(weights, "grey")
    resume_key = users_code.digests_of("bicubic", ["grey"])

    (root / "grey.py").write_text("def grey(frame): return 1 - frame")
    assert users_code.digests_of("bicubic", ["grey"]) != resume_key
    with pytest.raises(VSRError, match="grey.py changed after net was trained with the prior grey"):
        users_code.check_prior_unedited(weights, "grey")
