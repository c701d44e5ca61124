"""The alternatives to SDATC's modules in its Tables IV and V."""

import json

import pytest
import torch

import models
from models.checkpoints import identify
from models.diffusion.sdatc.ablations import CLEANERS, MutualLayer, sharpen
from models.diffusion.sdatc.prompts import CompressionPrompts
from pipelines.degradations.steps.sharpen import unsharp
from tests.support.networks.lively import liven
from tests.support.networks.tiny_networks import TINY, example, run, small

pytestmark = pytest.mark.usefixtures("one_thread")


@pytest.fixture(autouse=True)
def seeded():
    torch.manual_seed(0)


@pytest.mark.parametrize("size", [(12, 20), (60, 70)])
def test_usm_is_that_of_the_degradations(size):
    frames = torch.rand(2, 3, *size, dtype=torch.float64)
    torch.testing.assert_close(sharpen(frames), unsharp(255 * frames, 0.5, 51, 10) / 255)


@torch.no_grad()
def test_usm_changes_only_what_the_denoiser_learns_from():
    plain, usm = (small("sdatc_mini", stage="denoiser", modules=[], usm=on) for on in (False, True))
    clip, flow = example(plain, frames=1)
    truth = torch.rand(1, 1, 3, 32, 48, dtype=torch.float64)

    def loss(network, frames):
        torch.manual_seed(0)
        return network.learn(clip, truth=frames, flow=flow)["residual"].item()

    sharpened = unsharp(255 * truth[0], 0.5, 51, 10)[None] / 255
    assert loss(usm, truth) == pytest.approx(loss(plain, sharpened), rel=1e-9)
    assert loss(usm, truth) != pytest.approx(loss(plain, truth), rel=1e-6)


def test_diffbir_restores_the_upsampled_frame_at_an_eighth_of_its_size():
    module, shapes = CLEANERS["diffbir"]("sdatc", 4, 1, 2, 2, 2, 4, "none"), []
    for layer in module.conv_first[1], module.layers[0], module:
        layer.register_forward_hook(lambda layer, inputs, output: shapes.append(output.shape[1:]))
    module(torch.rand(1, 3, 8, 12))
    assert shapes == [(3, 32, 48), (4, 4, 6), (3, 32, 48)]


@pytest.mark.parametrize(("shifted", "partners"), [(False, [1, 0, 2]), (True, [0, 2, 1])])
def test_mutual_attention_by_its_definition(shifted, partners):
    layer = MutualLayer(4, 1, 2, shifted).double()
    layer.mutual.relative_position_bias_table.data.zero_()
    windows = torch.randn(3, 1, 4, 4, dtype=torch.float64)
    found = layer.attend(windows, None) - layer.attn(windows, None)
    for frame, partner in enumerate(partners):
        query = layer.mutual.qkv(windows[frame, 0])[:, :4]
        _, key, value = layer.mutual.qkv(windows[partner, 0]).chunk(3, dim=1)
        expected = layer.mutual.proj((query @ key.T / 2).softmax(1) @ value)
        torch.testing.assert_close(found[frame, 0], expected)


@torch.no_grad()
@pytest.mark.parametrize("cleaner", CLEANERS)
def test_only_tmsa_sees_other_frames_and_none_sees_other_clips(cleaner):
    network = small("sdatc_mini", stage="denoiser", cleaner=cleaner)
    clip, flow = example(network, 8, 8, count=2)
    other = clip.clone()
    other[0, 1] = 1 - other[0, 1]
    truth = torch.rand(2, 3, 3, 32, 32, dtype=torch.float64)
    one, two = (network.learn(each, truth=truth, flow=flow)["cleaned"] for each in (clip, other))
    changed = (one - two).abs().amax((2, 3, 4)) > 1e-12
    assert changed.tolist() == [[cleaner == "tmsa", True, cleaner == "tmsa"], [False] * 3]


@torch.no_grad()
def test_plain_prompts_and_the_softmax_are_capm_with_other_weights():
    capm, softmax, plain = (
        CompressionPrompts(8, 3, 4, form).double() for form in ("capm", "softmax", "plain")
    )
    liven(capm)
    features = torch.randn(2, 8, 6, 6, dtype=torch.float64)
    softmax.load_state_dict(capm.state_dict())
    first_prompt = capm.state_dict() | {"prompts": capm.prompts[:1]}
    assert not plain.load_state_dict(first_prompt, strict=False).missing_keys
    assert not torch.allclose(softmax(features), capm(features))
    for variant, weights in (
        (softmax, lambda logits: logits.exp() / logits.exp().sum(1, keepdim=True)),
        (plain, lambda logits: logits.new_tensor([[1, 0, 0], [1, 0, 0]])),
    ):
        with capm.weigh.register_forward_hook(lambda _, __, logits, to=weights: to(logits)):
            torch.testing.assert_close(variant(features), capm(features))


@pytest.mark.parametrize(
    ("options", "part"),
    [
        ({"stage": "denoiser", "modules": [], "usm": True}, "control"),
        ({"stage": "denoiser", "cleaner": "diffbir"}, "dcm"),
        ({"stage": "denoiser", "cleaner": "tmsa"}, "dcm"),
        ({"stage": "denoiser", "prompting": "plain"}, "unet_prompts"),
        ({"modules": ["capm"], "prompting": "softmax"}, "vae_prompts"),
    ],
)
def test_each_variant_trains_and_restores(options, part, tmp_path):
    network = small("sdatc_mini", **options).float().train()
    network.recomputes = True
    clip, flow = inputs = example(network, 7, 9, frames=2)
    truth, losses = torch.rand(1, 2, 3, 28, 36), []
    optimiser = torch.optim.Adam(network.get_submodule(part).parameters(), 1e-4)
    for _ in range(2):
        torch.manual_seed(0)
        optimiser.zero_grad()
        outputs = network.learn(clip, truth=truth, flow=flow)
        decodes = "restored" in outputs
        losses.append(
            (outputs["restored"] - truth).abs().mean() if decodes else outputs["residual"]
        )
        losses[-1].backward()
        optimiser.step()
    assert losses[1] < losses[0]
    assert all(each.grad is not None for each in network.get_submodule(part).parameters())
    models.save(network, tmp_path / "model.safetensors")
    loaded = models.load(tmp_path / "model.safetensors")
    restored = run(loaded, inputs)
    assert loaded.options == network.options
    assert restored.shape == truth.shape and restored.isfinite().all()


@pytest.mark.parametrize(
    "options",
    [{"modules": [], "cleaner": "tmsa"}, {"modules": [], "prompting": "plain"}, {"usm": True}],
)
def test_a_variant_without_effect_is_refused(options):
    with pytest.raises(ValueError, match=f"option '{list(options)[-1]}' of sdatc_mini"):
        models.create("sdatc_mini", **TINY["sdatc_mini"] | options)


def test_files_of_the_published_modules_name_no_variant():
    stored = json.loads(identify(small("sdatc_mini")))["options"]
    assert not stored.keys() & {"cleaner", "usm", "prompting"}
