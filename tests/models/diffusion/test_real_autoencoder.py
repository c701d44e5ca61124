"""Stable Diffusion's autoencoder with its published weights, which are downloaded, on frames of
Vid4.
"""

import diffusers
import numpy as np
import pytest
import torch
from PIL import Image

from models.common.frozen import Frozen
from models.common.resize import imresize
from models.diffusion.tiling import InTiles
from pipelines import networks, weights
from pipelines.weights import pretrained
from tests.support.networks.tiny_pipelines import SDATC_OPTIONS

torch.set_num_threads(1)

NAME, SHA256 = (
    "stabilityai/sd-vae-ft-mse@main",
    "a1d993488569e928462932c8c38a0760b874d166399b14414135bd9c42df5815",
)
PUBLISHED = {
    "pretrained": ["vae"],
    "vae_channels": [128, 256, 512, 512],
    "vae_layers": 2,
    "groups": 8,
}


@pytest.fixture
def network(monkeypatch):
    """SDATC's decoder modules of published size in the real autoencoder. Its denoiser is tiny, and
    not used.
    """
    monkeypatch.delenv("VSR_OFFLINE")
    try:
        sources = pretrained.resolve(NAME)
    except weights.Missing:
        pytest.skip(f"needs {NAME} from huggingface.co")
    assert (sources["vae"].sha256, sources["vae"].licence) == (SHA256, "mit")
    torch.manual_seed(0)
    created = networks.create(
        "sdatc", **{**SDATC_OPTIONS, **PUBLISHED, "modules": ["capm", "stam", "cfw"]}
    ).eval()
    created.attach({"vae": Frozen("vae", sources["vae"])})
    yield created
    created.frozen["vae"].release()


def frames_of(shared_data, clip, first=0, count=1):
    """(count, 3, H, W) in [0, 1]."""
    paths = sorted((shared_data / "Vid4/GT" / clip).glob("*.png"))[first : first + count]
    return (
        torch.from_numpy(np.stack([Image.open(path).convert("RGB") for path in paths])).permute(
            0, 3, 1, 2
        )
        / 255
    )


def levels(frames):
    return (frames.clamp(0, 1) * 255).round()


def psnr(one, other):
    return float(10 * torch.log10(255**2 / (levels(one) - levels(other)).square().mean()))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("height", "width", "tile"), [(32, 96, 48), pytest.param(256, 384, 128, marks=pytest.mark.long)]
)
@torch.no_grad()
def test_frames_equal_those_of_diffusers_whole_and_in_tiles(
    network, shared_data, height, width, tile
):
    frame = frames_of(shared_data, "walk")[..., 120 : 120 + height, 200 : 200 + width]
    theirs = diffusers.AutoencoderKL.from_pretrained(
        network.frozen["vae"].folder(), low_cpu_mem_usage=False
    )
    expected = (theirs.decode(theirs.encode(2 * frame - 1).latent_dist.mode()).sample + 1) / 2
    whole = network.vae.decode(network.vae.encode(frame)[0])
    run = InTiles(tile, width, frame.device)
    in_tiles = network.vae.decode(network.vae.encode(frame, run)[0], run=run)
    differences = [int((levels(ours) - levels(expected)).abs().max()) for ours in (whole, in_tiles)]
    print(
        f"levels {differences}, in tiles {psnr(in_tiles, expected):.1f} dB, round trip {psnr(expected, frame):.2f} dB"
    )
    assert max(differences) <= 1 and psnr(in_tiles, expected) > 40 and psnr(expected, frame) > 20


@pytest.mark.slow
@torch.no_grad()
def test_the_decoders_modules_start_as_the_identity(network, shared_data):
    latents, features = network.vae.encode(
        frames_of(shared_data, "walk", count=2)[..., 120:152, 200:232]
    )
    torch.testing.assert_close(
        network.decode(latents, features, 2, 1.0), network.vae.decode(latents), rtol=0, atol=1e-4
    )


@pytest.mark.long
@pytest.mark.timeout(3000)
def test_a_short_training_of_the_decoders_modules_lowers_the_error_of_another_clip(
    network, shared_data
):
    """The latents are those of the HR frames, which a perfect denoiser would sample."""

    def error(truth):
        lr = imresize(truth, 1 / 4)[None]
        with torch.no_grad():
            latents = network.vae.encode(truth)[0][None]
        restored = network.learn(
            lr, truth=truth[None], flow=lr.new_zeros(1, len(truth), 4, 16, 16), latents=latents
        )["restored"]
        return (restored[0] - truth).abs().mean()

    @torch.no_grad()
    def held_out():
        walk = frames_of(shared_data, "walk", 10, 2)
        return np.array(
            [
                float(error(walk[..., top : top + 64, left : left + 64]))
                for top in (100, 300)
                for left in (100, 300, 500)
            ]
        )

    before, calendar, random = (
        held_out(),
        frames_of(shared_data, "calendar", count=8),
        np.random.default_rng(0),
    )
    modules = torch.nn.ModuleList([network.vae_prompts, network.stam, network.cfw])
    optimiser = torch.optim.Adam(modules.parameters(), 1e-4)
    for _ in range(40):
        first, top, left = random.integers([7, 512, 656])
        optimiser.zero_grad()
        error(calendar[first : first + 2, :, top : top + 64, left : left + 64]).backward()
        optimiser.step()
    after = held_out()
    print(
        f"mean absolute error in levels: {255 * before.mean():.3f} to {255 * after.mean():.3f}, lower in {(after < before).sum()} of 6"
    )
    assert after.mean() < before.mean()
