"""What the keys of an option file become, and how the others are named."""

from __future__ import annotations

import hashlib
import re
import shutil

import pytest
import yaml

from pipelines import networks
from pipelines.support.errors import VSRError
from pipelines.tools.basicsr.translation import translate
from tests.pipelines.tools.basicsr.miniature import REMOVED, TRAINING, options


@pytest.fixture
def imported(fork, workspace):
    return lambda changes, **keys: translate(options(fork, changes), workspace, **keys)


def recipe(result):
    return result.loaded.methods["mini_tiny"][result.name].training


def groups(result):
    return [(group.prefix, group.rate, group.frozen) for group in recipe(result).groups]


def differences(result):
    return {line.key: line.detail for line in result.account.differences()}


def leaves(values, above=""):
    for key, value in values.items():
        yield from leaves(value, f"{above}{key}.") if isinstance(value, dict) else [above + key]


def test_a_training_becomes_a_profile_corpora_an_experiment_and_a_test(imported):
    result = imported({})
    loaded, training = result.loaded, recipe(result)
    assert not differences(result)
    assert [line.key for line in result.account.lines()] == list(leaves(yaml.safe_load(TRAINING)))
    profile = loaded.methods["mini_tiny"]["tiny"]
    assert profile.network.class_ == "../Mini/basicsr/archs/tiny_arch.py:Tiny"
    assert (profile.network.takes, profile.options) == ("clip", {"width": 4})
    assert (training.batch, training.crop, training.clip_length, training.seed) == (6, 8, 3, 7)
    assert (training.rate, training.ema, training.within_shots) == (0.01, None, False)
    assert profile.as_published and training.as_published
    assert groups(result) == [("*spynet", 0.25, 2)]
    assert training.losses[0].code == "../Mini/basicsr/losses/cubic_loss.py:Cubic"
    assert training.schedule.code == "../Mini/basicsr/models/lr_scheduler.py:MultiStepRestartLR"
    corpus = loaded.corpora[loaded.experiments["tiny"].corpus]
    assert corpus.trust_alignment and not loaded.corpora["held_out_x2"].trust_alignment
    assert (corpus.source, corpus.hr, corpus.lr) == ("../Mini/datasets/REDS", "sharp", "small/X2")
    assert (corpus.listed_in, corpus.exclude) == ("../Mini/clips.txt", ["000", "011", "015", "020"])
    assert loaded.tests.corpora["held_out_x2"].protocols == ["y_border2"]
    assert loaded.suites["tiny"].corpora == ["held_out_x2"]
    assert "../Mini/clips.txt does not exist" in " ".join(result.account.to_do)


@pytest.mark.parametrize(
    ("stated", "gpus", "batch"), [("auto", None, 3), (0, None, 3), (8, None, 24), (8, 4, 12)]
)
def test_the_batch_is_that_of_all_gpus(imported, stated, gpus, batch):
    result = imported({"num_gpu": stated, "train.pixel_opt.reduction": "sum"}, gpus=gpus)
    assert recipe(result).batch == batch
    assert recipe(result).losses[0].weight == 3 / batch  # gradients are averaged over the GPUs
    assert f"3 on each of {batch // 3} GPU" in " ".join(result.account.notes)


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"train.fix_flow": -1}, [("*spynet", 0, 0)]),
        ({"train.fix_flow": None, "train.flow_lr_mul": 1}, []),
        (
            {"model_type": "EDVRModel", "train.tsa_iter": 4, "train.dcn_lr_mul": 0.5}
            | {"datasets.val": None},
            [("", 1, 3), ("*fusion", 1, 0), ("*dcn", 0.5, 3)],
        ),
    ],
)
def test_groups_follow_the_model_class(imported, changes, expected):
    assert groups(imported(changes)) == expected


def test_samples_are_drawn_as_the_data_set_class_does(imported):
    changes = {"use_rot": False, "random_reverse": True, "interval_list": [1, 2]}
    changes = {f"datasets.train.{key}": value for key, value in changes.items()}
    training = recipe(imported(changes))
    assert (training.flips, training.reverse, training.intervals) == (["horizontal"], True, [1, 2])
    vimeo = {"type": "Vimeo90KRecurrentDataset", "flip_sequence": True, "num_frame": -1}
    training = recipe(imported(changes | {f"datasets.train.{k}": v for k, v in vimeo.items()}))
    assert (training.clip_length, training.mirror, training.intervals) == (7, True, None)


def test_an_adversarial_training_gets_the_forks_discriminator(imported):
    result = imported(
        {
            "model_type": "VideoRecurrentGANModel",
            "network_d": {"type": "Judge", "in_channels": 3, "out_channels": 1, "kernel_size": 1},
            "train.optim_d": {"type": "SGD", "lr": 0.5, "momentum": 0.9},
            "train.gan_opt": {"type": "GANLoss", "gan_type": "lsgan", "loss_weight": 0.1},
            "train.net_d_iters": 2,
            "train.lr_flow": 0.005,
        }
    )
    loss = recipe(result).adversarial
    assert (loss.form, loss.weight, loss.discriminator.code_name) == ("lsgan", 0.1, "Judge")
    assert loss.discriminator.optimiser.options == {"momentum": 0.9}
    assert groups(result) == [("*spynet", 0.5, 2)]
    assert list(differences(result)) == ["train.net_d_iters"]


def test_pretrained_weights_are_a_start_or_a_baseline(imported, fork):
    (fork / "net.pth").write_bytes(b"weights")
    changes = {"path.pretrain_network_g": "net.pth", "path.strict_load_g": False}
    result = imported(changes)
    start = result.loaded.starts[result.loaded.experiments["tiny"].start]
    assert (start.weights, start.key, start.strict) == ("../Mini/net.pth", "params", False)
    assert hashlib.sha256(b"weights").hexdigest().startswith(start.sha256)
    averaged = imported(changes | {"model_type": "VideoBaseModel"})
    assert list(differences(averaged)) == ["train.ema_decay"]  # five steps do not forget its start
    test = imported(changes | {"datasets.train": REMOVED, "train": REMOVED, "val.flip_seq": True})
    assert test.loaded.baselines["tiny_pretrained"].weights == start.weights
    assert test.loaded.tests.corpora["held_out_x2"].passes.mirrored and not differences(test)


@pytest.mark.parametrize(
    ("key", "value", "words"),
    [
        ("train.mixup", {"beta": 1.2}, "unknown"),
        ("datasets.train.geometric_augs", True, "unknown"),
        ("network_g.ema_decay", 0.9, "Tiny has no such argument"),
        ("datasets.train.mean", [0.5] * 3, "not normalised"),
        ("train.fft_opt", {"type": "Cubic"}, "docs/basicsr.md"),
        ("val.metrics.lpips", {"type": "calculate_lpips"}, "docs/metrics.md"),
        ("path.resume_state", "5000.state", "first step"),
        ("model_type", "TwiceModel", "base class VideoRecurrentModel.*optimize_parameters.*docs/"),
        ("datasets.val.type", "MyClips", "custom data set class"),
    ],
)
def test_what_is_not_carried_over_is_named(imported, key, value, words):

    found = differences(imported({key: value}))
    assert list(found) == [key] and re.search(words, found[key])


def test_without_basicsr_our_equal_loss_and_schedule_are_taken(imported, fork, monkeypatch):
    monkeypatch.setattr("pipelines.tools.basicsr.fork._installed_package", lambda: None)
    shutil.move(fork / "basicsr/archs", fork / "archs")
    shutil.rmtree(fork / "basicsr")
    cosine = {"type": "CosineAnnealingRestartLR", "periods": [5], "eta_min": 1e-7}
    changes = {"train.pixel_opt.type": "CharbonnierLoss", "train.scheduler": cosine}
    result = imported(changes)
    assert (recipe(result).losses[0].kind, recipe(result).final_rate) == ("charbonnier", 1e-7)
    assert not differences(result) and "pip install" in result.account.to_do[0]
    cosine |= {"periods": [2, 3], "restart_weights": [1, 0.5]}
    assert list(differences(imported(changes))) == ["train.scheduler.periods"]


@pytest.mark.parametrize(
    ("key", "value", "message"),
    [
        ("network_g.type", "Tinny", "`network_g.type`.*did you mean 'Tiny'"),
        ("datasets.train.dataroot_lq", "datasets/REDS/sharp", "same as `dataroot_gt`"),
        ("datasets.train.color", "y", "RGB"),
        ("datasets.train.dataroot_gt", "D:\\REDS", "Windows path"),
        ("datasets.train.dataroot_gt", "data\train", "double quotes"),
        ("datasets.train.gt_size", 15, "multiple of the scale"),
        ("train.total_iter", "many", "`train.total_iter` is 'many'"),
        ("train.optim_g", REMOVED, "`train.optim_g.lr` is missing"),
        ("train", [1], "`train` is"),
        ("train.optim_g.betas", [2, 2], "invalid entries.*betas"),
        ("datasets.val.io_backend", {"type": "hdf5"}, "hdf5, which only the fork's own code reads"),
    ],
)
def test_a_refusal_names_its_cause(imported, key, value, message):
    with pytest.raises(VSRError, match=message):
        imported({key: value})


@pytest.mark.parametrize(
    "saved",
    [
        TRAINING.encode("utf-8-sig"),
        TRAINING.replace("\n", "\r\n").encode("utf-16"),
        TRAINING.replace("a comment", "注释").encode("gbk"),
        TRAINING.replace("REDS/", "REDS\\").encode(),
        TRAINING.replace("scale: 2", "scale:\t2").replace("width: ", "width:\xa0").encode(),
        TRAINING.replace("!!float ", "").replace("[3]", "!!python/tuple [3]").encode(),
    ],
    ids=["bom", "utf16", "gbk", "backslashes", "spaces", "tags"],
)
def test_a_file_as_people_save_it_gives_the_same_entries(fork, workspace, saved):
    file = fork / "options/train_Tiny.yml"
    clean = translate(file, workspace).draft.added
    file.write_bytes(saved)
    assert translate(file, workspace).draft.added == clean


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (TRAINING.replace("  type: Tiny", "\ttype: Tiny"), "indent line 27 with spaces"),
        (TRAINING.replace("clips.txt", '"data\\clips.txt"'), "Windows path in line 12"),
        (TRAINING + "x: !!python/object/apply:os.mkdir [ran]", "runs no code"),
        (TRAINING + "x: &x [*x]", "aliases"),
        ("", "no keys"),
    ],
    ids=["tab", "escape", "code", "cycle", "empty"],
)
def test_an_unreadable_file_gets_its_cause(fork, workspace, text, message):
    (fork / "options/bad.yml").write_text(text)
    with pytest.raises(VSRError, match=message):
        translate(fork / "options/bad.yml", workspace)


def test_a_quoted_number_is_read_as_one_or_noted(imported):
    result = imported({"train.total_iter": "5", "train.scheduler.milestones": ["3"]})
    assert recipe(result).iterations == 5
    assert "`train.scheduler.milestones` has a number in quotes" in " ".join(result.account.notes)


def test_the_named_classes_load_from_the_untouched_fork(imported, workspace):
    profile = imported({}).loaded.methods["mini_tiny"]["tiny"]
    training = profile.training
    for reference in profile.network.class_, training.losses[0].code, training.schedule.code:
        with networks.imported(reference, workspace) as found:
            assert reference.endswith(f":{found.__name__}")


def test_a_repeated_key_is_noted(fork, workspace):
    (fork / "options/twice.yml").write_text(TRAINING + "manual_seed: 8\n")
    result = translate(fork / "options/twice.yml", workspace)
    assert recipe(result).seed == 8 and "line 5 has no effect" in result.account.notes[0]
