"""Checkpoints of this project and of others: saved, recognised, or refused in one sentence."""

from __future__ import annotations

import enum
import gzip
import os
import pickle
import zipfile
from argparse import Namespace
from collections import defaultdict
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import safetensors.torch
import torch
from torch import Tensor

import models
from models import Network
from tests.support.checkpoint_files import in_mmagic, same
from tests.support.networks.small_basicvsr import small


@pytest.mark.parametrize(
    "network", [small(base="bicubic"), models.create("spynet"), models.create("bicubic", scale=2)]
)
def test_saved_networks_come_back(network: Network, tmp_path: Path) -> None:
    models.save(network, tmp_path / "new" / "model.safetensors")
    loaded = models.load(tmp_path / "new" / "model.safetensors")
    assert (loaded.name, loaded.options) == (network.name, network.options) and same(
        network, loaded
    )
    assert not loaded.training
    models.save(loaded, tmp_path / "again.safetensors")
    assert (tmp_path / "again.safetensors").read_bytes() == (
        tmp_path / "new" / "model.safetensors"
    ).read_bytes()
    assert {path.name for path in tmp_path.rglob("*")} == {
        "new",
        "model.safetensors",
        "again.safetensors",
    }
    (tmp_path / "other").touch()  # whoever shares the folder reads both
    assert (tmp_path / "again.safetensors").stat().st_mode == (tmp_path / "other").stat().st_mode


@pytest.mark.parametrize("wrapper", ["params", "params_ema", None])
def test_checkpoints_of_basicsr(wrapper: str | None, tmp_path: Path) -> None:
    network = small()
    state = network.state_dict()
    content = {wrapper: state} if wrapper else state
    if wrapper == "params_ema":  # the averaged ones win
        content["params"] = small(seed=1).state_dict()
    torch.save(content, tmp_path / "net.pth")
    loaded = models.load(tmp_path / "net.pth", expect="basicvsr")
    assert same(network, loaded)
    assert loaded.options == {
        "channels": 4,
        "blocks": 2,
        "upsample_channels": 3,
        "base": "bilinear",
        "flow": "own",
        "scale": 4,
    }


def before(prefix: str, state: Mapping[str, Tensor]) -> dict[str, Tensor]:
    return {prefix + key: value for key, value in state.items()}


class Mode(enum.Enum):
    TRAIN = 1


class History(list[int]):
    pass


WRAPPED: dict[str, Callable[[dict[str, Tensor], dict[str, Tensor]], object]] = {
    "training": lambda state, other: {
        "model": state,
        "optimizer": {"state": {0: {"exp_avg": torch.zeros(3)}}},
        "epoch": 7,
    },
    "averaged": lambda state, other: {"ema": state, "model": other},
    "averaged_in_names": lambda state, other: {
        **before("params.", other),
        **before("params_ema.", state),
    },
    "mmagic_averaged": lambda state, other: {
        "state_dict": {**before("generator.", other), **before("generator_ema.", state)}
    },
    "adversarial": lambda state, other: {
        "state_dict": {
            **before("generator.", state),
            "discriminator.conv.weight": torch.zeros(2),
            "loss.vgg.weight": torch.zeros(2),
        }
    },
    "compiled": lambda state, other: before("_orig_mod.", state),
    "distributed": lambda state, other: {"params": before("module._orig_mod.", state)},
    "lightning": lambda state, other: {
        "state_dict": before("model.", state),
        "hyper_parameters": {"rate": 1e-4},
    },
    "net_g": lambda state, other: {"state_dict": before("net_g.", state)},
    "own_key": lambda state, other: {
        "checkpoint": {"vsr_net": state},
        "D": {"conv.weight": torch.zeros(2)},
        "model": {"depth": 2},
    },
    "own_prefix": lambda state, other: {
        "state_dict": {**before("vsr.", state), "lpips.net.weight": torch.zeros(2)}
    },
    "own_averaged": lambda state, other: {"G": other, "G_ema": state},
    "list": lambda state, other: [state, 7],
    "numbers": lambda state, other: {
        "model": state,
        "best": np.float64(31.2),
        "history": np.arange(3),
        "folder": Path("runs"),
    },
    "objects": lambda state, other: {
        "state_dict": state,
        "args": Namespace(mode=Mode.TRAIN),
        Mode.TRAIN: defaultdict(list, a=[1]),
    },
    "attribute": lambda state, other: Namespace(model=state, history=History([1, 2])),
    "netG": lambda state, other: {"netG": state, "netD": {"conv.weight": torch.zeros(2)}},
}
"""Parameters as nested in published files; `other` must be ignored."""


@pytest.mark.parametrize("form", WRAPPED)
def test_checkpoints_as_people_have_them(form: str, tmp_path: Path) -> None:
    network, other = small(), small(seed=1)
    torch.save(WRAPPED[form](network.state_dict(), other.state_dict()), tmp_path / "net.ckpt")
    assert same(network, models.load(tmp_path / "net.ckpt"))


def test_a_checkpoint_is_what_its_bytes_say(tmp_path: Path) -> None:
    """safetensors are recognised under any file name, and half precision is accepted."""
    network = small()
    halves = {key: value.half() for key, value in network.state_dict().items()}
    for name in ("net.SAFETENSORS", "net.pth"):
        safetensors.torch.save_file(before("params_ema.", halves), tmp_path / name)
        assert same(network.half().float(), models.load(tmp_path / name))


def test_checkpoints_of_mmagic(tmp_path: Path) -> None:
    network = small()
    state = {f"generator.{in_mmagic(key)}": value for key, value in network.state_dict().items()}
    assert "generator.spynet.basic_module.5.basic_module.4.conv.weight" in state
    assert "generator.backward_resblocks.main.2.1.conv2.bias" in state
    torch.save(
        {"meta": {"iter": 3}, "state_dict": {**state, "generator.step_counter": torch.zeros(1)}},
        tmp_path / "net.pth",
    )
    assert same(network, models.load(tmp_path / "net.pth"))
    flow = {in_mmagic(key): value for key, value in network.spynet.state_dict().items()}
    torch.save(flow, tmp_path / "spynet.pth")
    assert same(network.spynet, models.load(tmp_path / "spynet.pth", expect="spynet"))


def test_a_flow_network_without_its_constants(tmp_path: Path) -> None:
    """As in BasicSR's released file of SPyNet."""
    network = models.create("spynet")
    torch.save(
        {"params": {name: value.detach() for name, value in network.named_parameters()}},
        tmp_path / "spynet.pth",
    )
    assert same(network, models.load(tmp_path / "spynet.pth", expect="spynet"))


def test_checkpoint_of_another_network(tmp_path: Path) -> None:
    models.save(models.create("spynet"), tmp_path / "flow.safetensors")
    with pytest.raises(
        ValueError,
        match=r"looks like a checkpoint of spynet, not of basicvsr: it lacks .* and has unexpected",
    ):
        models.load(tmp_path / "flow.safetensors", expect="basicvsr")
    iconvsr = {
        **small().state_dict(),
        "edvr.conv_first.weight": torch.zeros(1),
        "forward_fusion.weight": torch.zeros(1),
    }
    del iconvsr["fusion.weight"]
    torch.save({"params": iconvsr}, tmp_path / "icon.pth")
    with pytest.raises(
        ValueError,
        match=r"looks like a checkpoint of iconvsr; compared with iconvsr, it lacks .* and has unexpected 'fusion.bias'",
    ):
        models.load(tmp_path / "icon.pth")
    torch.save({"params": {"strange": torch.zeros(1)}}, tmp_path / "strange.pth")
    with pytest.raises(
        ValueError,
        match=r"no known network: it holds 1 tensors, 'strange' \(1,\); give a checkpoint of a network of docs/methods.md, or",
    ):
        models.load(tmp_path / "strange.pth")


def test_published_checkpoints_of_others(shared_weights: Path) -> None:
    found = [path for path in shared_weights.glob("*.pth")]
    for path in found:
        with pytest.raises(
            ValueError, match="lacks .* and has unexpected .*; give a checkpoint of basicvsr"
        ):
            models.load(path, expect="basicvsr")


def test_damaged_checkpoints(tmp_path: Path) -> None:
    network = small()
    with pytest.raises(ValueError, match="does not exist"):
        models.load(tmp_path / "none.pth")
    with pytest.raises(ValueError, match="did you mean 'basicvsr'"):
        models.load(tmp_path / "none.pth", expect="basicvsrr")
    torch.save(network.state_dict(), tmp_path / "whole.pth")
    models.save(network, tmp_path / "whole.safetensors")
    for name in ("whole.pth", "whole.safetensors"):
        cut = tmp_path / f"cut-{name}"
        cut.write_bytes((tmp_path / name).read_bytes()[:-5000])
        with pytest.raises(ValueError, match="cannot be read"):
            models.load(cut)
    (tmp_path / "text.pth").write_text("not a checkpoint")
    with pytest.raises(ValueError, match="not a PyTorch checkpoint"):
        models.load(tmp_path / "text.pth")
    for content, told in (
        (
            {"epoch": 3, "optimizers": []},
            "contains no parameters but a mapping of 'epoch' and 1 more",
        ),
        ([1, 2], "contains no parameters but a list"),
        (Namespace(rate=1), "contains no parameters but a pickled argparse.Namespace"),
        (
            {"iter": 9, "optimizers": [{"state": {0: {"exp_avg": torch.zeros(3)}}}]},
            "saved with this training state",
        ),
    ):
        torch.save(content, tmp_path / "other.pth")
        with pytest.raises(ValueError, match=told):
            models.load(tmp_path / "other.pth")
    for text, told in (
        ("", "is empty"),
        (
            "version https://git-lfs.github.com/spec/v1\noid sha256:0\nsize 25\n",
            "a Git LFS pointer",
        ),
        ("\n<!DOCTYPE html><html><body>Quota exceeded</body></html>", "a web page"),
    ):
        (tmp_path / "other.pth").write_text(text)
        with pytest.raises(ValueError, match=told):
            models.load(tmp_path / "other.pth")
    state = network.state_dict()
    del state["conv_last.bias"]
    torch.save({"params": state}, tmp_path / "partial.pth")
    with pytest.raises(
        ValueError, match="looks like a checkpoint of basicvsr, but it lacks 'conv_last.bias'"
    ):
        models.load(tmp_path / "partial.pth")
    state = {**network.state_dict(), "fusion.weight": torch.zeros(4, 9, 1, 1)}
    torch.save({"params": state}, tmp_path / "shape.pth")
    with pytest.raises(
        ValueError, match=r"has 'fusion.weight' of shape \(4, 9, 1, 1\) instead of \(4, 8, 1, 1\)"
    ):
        models.load(tmp_path / "shape.pth")


@pytest.mark.parametrize(
    "how", [{}, {"pickle_protocol": 4}, {"_use_new_zipfile_serialization": False}]
)
def test_no_object_of_a_checkpoint_is_run(tmp_path: Path, how: dict[str, Any]) -> None:
    class MakesFolder:
        def __reduce__(self) -> tuple[object, tuple[str]]:
            return os.mkdir, (str(tmp_path / "ran"),)

    network = small()
    for content in (
        {"params": network.state_dict(), "hook": MakesFolder()},
        {"model": network, "hook": MakesFolder()},
        network,
    ):
        torch.save(content, tmp_path / "net.pth", **how)
        assert same(network, models.load(tmp_path / "net.pth"))
    assert [path.name for path in tmp_path.iterdir()] == ["net.pth"]


def test_neither_a_part_nor_one_of_two_networks_is_taken_for_the_whole(tmp_path: Path) -> None:
    state = small().state_dict()
    torch.save({"student": state, "teacher": small(seed=1).state_dict()}, tmp_path / "two.pth")
    with pytest.raises(ValueError, match="holds several networks, under student and teacher"):
        models.load(tmp_path / "two.pth")
    torch.save(
        {**before("backbone.", state), "refine.weight": torch.zeros(1)}, tmp_path / "larger.pth"
    )
    with pytest.raises(ValueError, match="no known network"):
        models.load(tmp_path / "larger.pth")


@pytest.mark.filterwarnings("ignore")
def test_sound_files_of_other_kinds_are_named(tmp_path: Path) -> None:
    layer = torch.nn.Conv2d(3, 3, 1)
    torch.save(layer.state_dict(), tmp_path / "script.pth")
    with zipfile.ZipFile(tmp_path / "script.pth", "a") as archive:  # PyTorch no longer writes one
        archive.writestr("script/constants.pkl", pickle.dumps(()))
    torch.onnx.export(layer, (torch.rand(1, 3, 2, 2),), tmp_path / "graph.pth")
    np.savez(tmp_path / "arrays.npz", weight=np.zeros(1))
    (tmp_path / "plain.pth").write_bytes(pickle.dumps({"weight": [1]}))
    (tmp_path / "packed.pth").write_bytes(gzip.compress(b"x"))
    (tmp_path / "model.param").write_text("7767517\n2 2\n")
    with zipfile.ZipFile(tmp_path / "models.zip", "w") as archive:
        archive.write(tmp_path / "script.pth", "models/net.pth")
    kinds = {"script.pth": "a TorchScript program", "graph.pth": "an ONNX model", "arrays.npz": "a set of NumPy arrays",
             "plain.pth": "a pickle that", "packed.pth": "an archive", "model.param": "an ncnn model", "models.zip": "a ZIP archive"}  # fmt: skip
    for name, kind in kinds.items():
        with pytest.raises(ValueError, match=f"{name} is {kind}"):
            models.load(tmp_path / name)


def test_a_misspelt_network_gets_the_nearest_names() -> None:
    with pytest.raises(
        ValueError, match=r"did you mean 'basicvsr'\? Known: (\w+, ){3}and \d\d others\.$"
    ):
        models.create("basicvrs")
