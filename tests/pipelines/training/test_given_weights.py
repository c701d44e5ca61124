"""`key` and `strict` of given weights."""

from __future__ import annotations

import pytest
import torch

from pipelines import networks
from pipelines.params.methods import GivenWeights
from pipelines.support.errors import VSRError
from pipelines.training.starts import given_weights

OPTIONS = {"channels": 4, "blocks": 1, "growth": 2}


def filled(value):
    state = networks.create("realesrgan", **OPTIONS).state_dict()
    return {f"module.{name}": torch.full_like(tensor, value) for name, tensor in state.items()}


def load(tmp_path, content, **keys):
    torch.save(content, tmp_path / "net_g.pth")
    entry = GivenWeights(**keys)
    return given_weights.load(entry, tmp_path / "net_g.pth", "realesrgan", OPTIONS).state_dict()


@pytest.mark.parametrize(("key", "value"), [("params", 1), ("params_ema", 2)])
def test_the_key_chooses_the_weights(tmp_path, key, value):
    state = load(tmp_path, {"params": filled(1), "params_ema": filled(2)}, key=key)
    assert all(tensor.eq(value).all() for tensor in state.values())


def test_no_other_weights_stand_in_for_a_missing_key(tmp_path):
    with pytest.raises(VSRError, match="`key` of .*net_g.pth.*params_ema.*params"):
        load(tmp_path, {"params": filled(1)}, key="params_ema")


def test_only_loose_loading_skips_tensors_that_do_not_fit(tmp_path):
    stored = filled(1)
    stored["module.conv_first.weight"] = torch.ones(1)
    del stored["module.conv_first.bias"]
    with pytest.raises(VSRError, match="conv_first.weight.*`strict: false`"):
        load(tmp_path, {"params": stored}, key="params")
    state, again = (load(tmp_path, {"params": stored}, strict=False) for _ in range(2))
    fresh = [name for name, tensor in state.items() if not tensor.eq(1).all()]
    assert fresh == ["conv_first.weight", "conv_first.bias"]
    assert all(state[name].equal(again[name]) for name in fresh)


def test_weights_of_another_network_are_refused(tmp_path):
    with pytest.raises(VSRError, match="no tensor"):
        load(tmp_path, {"params": {"x.weight": torch.ones(1)}}, strict=False)


@pytest.mark.parametrize("prefix", ["generator.", "_orig_mod.", "module._orig_mod."])
@pytest.mark.parametrize("entry", [None, "state_dict"])
def test_loose_loading_accepts_the_prefixes_of_other_trainers(tmp_path, prefix, entry):
    stored = {name.replace("module.", prefix, 1): value for name, value in filled(1).items()}
    del stored[f"{prefix}conv_first.bias"]
    stored["discriminator.conv_first.bias"] = torch.ones(4)
    state = load(tmp_path, {entry: stored} if entry else stored, strict=False)
    assert [name for name, tensor in state.items() if not tensor.eq(1).all()] == ["conv_first.bias"]
