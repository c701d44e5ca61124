"""`vsr import` through the front door."""

from __future__ import annotations

import difflib
import os
import shutil
import subprocess
import sys

import pytest
import yaml

from pipelines import params
from pipelines.clips.video.images import encode_png
from pipelines.params.cells import select
from pipelines.workspace import studies
from tests.pipelines.tools.basicsr.miniature import options
from tests.support.shots import shot


@pytest.fixture
def run(vsr, workspace, monkeypatch):
    monkeypatch.chdir(workspace)
    return lambda *words: vsr("import", *words)


def texts(workspace):
    return [(workspace / name).read_text() for name in ("params.yaml", "recipes/methods.yaml")]


def test_dry_prints_the_entries_and_writes_nothing(run, fork, workspace):
    before = texts(workspace)
    done = run(fork / "options/train_Tiny.yml", "--dry", "--keys")
    assert done.code == 0 and texts(workspace) == before
    printed = yaml.safe_load(done.out.partition("\nname ")[0])
    assert printed["mini_tiny"]["tiny"]["training"]["batch"] == 6
    assert printed["experiments"]["tiny"]["corpus"] in printed["corpora"]
    assert "The import is exact" in done.out and "no effect: it only affects logs" in done.out


def test_comments_stay_and_a_second_import_adds_nothing(run, fork, workspace):
    before = texts(workspace)
    assert run(fork / "options/train_Tiny.yml").code == 0
    after = texts(workspace)
    for old, new in zip(before, after, strict=True):
        changes = difflib.ndiff(old.splitlines(), new.splitlines())
        assert all("{}" in line or "[]" in line for line in changes if line.startswith("-"))
        assert all(line.partition("#")[2] in new for line in old.splitlines())
    assert "already has" in run(fork / "options/train_Tiny.yml").out
    assert texts(workspace) == after


def test_params_with_only_a_comparison_get_the_sections_that_they_lack(run, fork, workspace):
    (workspace / "params.yaml").write_text(studies.named("papers").text)
    shutil.copy(params.ROOT / params.FILES["recipes"], workspace / "recipes")
    assert run(fork / "options/train_Tiny.yml").code == 0
    cells = select(params.load(workspace / "params.yaml")).cells
    assert [degradation for method, _, degradation in cells if method == "tiny"] == ["given"]
    assert len(cells) == 11 * 5 + 1


def test_a_taken_name_changes_nothing_and_another_shares_the_corpora(run, fork, workspace):
    run(fork / "options/train_Tiny.yml")
    before = texts(workspace)
    file = options(fork, {"train.optim_g.lr": 0.5, "val.metrics.psnr.crop_border": 0})
    done = run(file)
    assert done.code == 1 and "`training.rate`" in done.err and "--name" in done.err
    assert run(file, "--name", "Fast one").code == 1 and texts(workspace) == before
    assert run(file, "--name", "fast").code == 0
    loaded = params.load(workspace / "params.yaml")
    assert list(loaded.methods["mini_tiny"]) == ["tiny", "fast"]
    assert list(loaded.corpora) == ["reds_train", "held_out_x2", "held_out_x2_2"]


@pytest.mark.long
def test_an_imported_fork_trains_from_its_weights_and_is_scored(fork, tmp_path):
    import torch

    sides = {"REDS/sharp": 32, "REDS/small/X2": 16, "Val/GT": 32, "Val/LQ": 16}
    for folder, side in sides.items():
        for clip in "000", "001", "002":
            (fork / "datasets" / folder / clip).mkdir(parents=True)
            number = int(clip) + 3 * folder.startswith("Val")
            for index, frame in enumerate(shot(number, 4, (32, 32))):
                step = 32 // side
                file = fork / "datasets" / folder / clip / f"{index}.png"
                file.write_bytes(encode_png(frame[::step, ::step].copy()))
    (fork / "clips.txt").write_text("000 4\n001 4\n")
    torch.save({"params": {"spynet.bias": torch.full((4,), 0.25)}}, fork / "net.pth")
    changes = {"path.pretrain_network_g": "net.pth", "path.strict_load_g": False}
    file = options(fork, changes | {"train.fix_flow": -1})
    root = tmp_path / "study"

    def vsr(*words, cwd=root):
        command = [sys.executable, "-m", "vsr", *map(str, words)]
        subprocess.run(command, cwd=cwd, check=True, env=os.environ | {"VSR_IN_PROCESS": "1"})

    vsr("init", root, cwd=tmp_path)
    vsr("import", file)
    vsr("repro", "score@tiny-held_out_x2-given")
    from safetensors.torch import load_file

    from pipelines.clips.store import Store

    assert list(Store(root / "data/hr/reds_train").clips) == ["001"]
    weights = load_file(root / "data/trained/tiny/model.safetensors")
    assert weights["network.spynet.bias"].allclose(torch.tensor(0.25))
    assert (root / "results/tiny/held_out_x2/given").is_dir()
