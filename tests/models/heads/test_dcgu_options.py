"""The options `search`, `clip_cell` and `damping`: each against the fault that it corrects."""

import json

import pytest
import torch
from skimage import data
from torch.nn import functional as F

import models
from benchmarks.quality.dcgu import match_percentile
from models import checkpoints
from models.common.resize import imresize_to
from models.heads import dcgu, dilation, search
from models.heads.metasr import MetaSR
from models.heads.patches import extract_patches
from pipelines import networks, params

STORED = params.ROOT / "models/shipped/basicvsr_plusplus_dcgu_collage.safetensors"


def stored(**options):
    network = networks.load(STORED)
    return networks.load_as(STORED, network.name, network.options | options).requires_grad_(False)


def cat(side):
    """A photograph that the stored weights have not seen, (1, 3, side, side)."""
    image = torch.from_numpy(data.chelsea()[:, 60:360]).permute(2, 0, 1)[None] / 255
    return imresize_to(image, (side, side))


def psnr(restored, truth):
    return -10 * F.mse_loss(restored, truth.expand_as(restored)).log10()


def test_a_planted_patch_is_found_among_features_with_a_common_part():
    """A copy is missed only if the border of a chunk falls between it and its original."""
    torch.manual_seed(0)
    patches = torch.randn(40, 400, 16, 8) + 5
    pairs = torch.stack([torch.randperm(400)[:2] for _ in patches])
    frames, (source, copy) = torch.arange(40), pairs.T
    patches[frames, copy] = patches[frames, source] + 0.02 * torch.randn(40, 16, 8)
    product = search.PatchSearch(8, 4)
    product.tie()
    cosine_hits, product_hits = (
        (layer(patches)[0][frames, source] == copy).sum()
        for layer in (search.CosineSearch(8), product)
    )
    assert cosine_hits >= 30 and product_hits <= 4


@pytest.mark.slow
def test_the_median_match_is_among_the_nearest_tenth_of_trained_features():
    torch.manual_seed(0)
    network, clip = stored(), cat(80)[None]
    features = next(network.features(clip, *network.flows(clip, None), range(1)))
    patches = extract_patches(features.permute(0, 2, 3, 1), 0, 4)
    ranks = torch.cdist(patches.flatten(2), patches.flatten(2))[0].argsort().argsort()
    cosine, product = (
        ranks.gather(1, layer(patches)[0].T).median()
        for layer in (search.CosineSearch(16), network.head.search)
    )
    assert cosine < len(ranks) / 10 < product


@pytest.mark.slow
def test_the_trained_cosine_search_finds_patches_of_the_nearest_tenth():
    network = networks.load(STORED.with_stem(f"{STORED.stem}_v2")).requires_grad_(False)
    assert match_percentile(network, cat(80)[None]) < 10


@pytest.mark.parametrize(("kind", "learns"), [("cosine", True), ("product", False)])
def test_the_search_has_a_gradient_from_the_first_step(kind, learns):
    torch.manual_seed(0)
    head = dcgu.DCGU(4, 4, 9, 2, "bicubic", "searched", True, True, "similarity", kind).double()
    features = torch.stack([torch.randn(4, 6, 6), torch.ones(4, 6, 6)])  # one frame is flat
    next(head.frames(iter([features]), torch.zeros(2, 0, 2, 6, 6), (12, 12))).sum().backward()
    gradient = head.search.embed.weight.grad
    assert gradient.isfinite().all() and gradient.any() == learns


def test_recomputing_the_filter_of_large_frames_changes_no_gradient(monkeypatch):
    torch.manual_seed(0)
    head = dcgu.DCGU(4, 8, 9, 2, "confidence", "searched", True, True, "similarity", "cosine")
    features = torch.randn(2, 2, 4, 6, 6, requires_grad=True)

    def gradients():
        frames = head.frames(iter(features), torch.zeros(2, 1, 2, 6, 6), (15, 15))
        return torch.autograd.grad(sum(frames).square().sum(), [features, *head.parameters()])

    kept = gradients()
    monkeypatch.setattr(dcgu, "SMALL_FRAME", 0)
    assert all(map(torch.equal, kept, gradients(), strict=True))


def test_the_cosine_search_is_trained_on_more_than_one_chunk():
    methods = params.load(params.ROOT / "params.yaml").methods
    for name in "claims_v2", "published", "vimeo", "context_bicubic":
        profile = methods["basicvsr_plusplus_dcgu"][name]
        assert profile.options["search"] == "cosine" and profile.options["clip_cell"]
        assert (profile.training.crop // 4) ** 2 > search.CHUNK


@pytest.mark.parametrize("clip_cell", [True, False])
@pytest.mark.parametrize("kind", ["metasr", "dcgu"])
def test_pixels_at_x12_are_those_at_x4_with_the_same_centres(kind, clip_cell, monkeypatch):
    monkeypatch.setattr(dcgu, "degrid", lambda x, spacing: x)
    torch.manual_seed(0)
    square = "bicubic", "square", False, False, "none", "cosine", clip_cell
    head = MetaSR(4, 8, 3, clip_cell) if kind == "metasr" else dcgu.DCGU(4, 8, 9, 4, *square)
    for parameter in head.double().parameters():
        parameter.data.normal_()
    features = torch.randn(1, 4, 4, 5).double()
    x4, x12, wide = (
        next(head.frames(iter([features]), torch.zeros(1, 0, 2, 4, 5), size))
        for size in ((16, 20), (48, 60), (16, 60))
    )
    assert torch.allclose(x12[..., 1::3, 1::3], x4) == clip_cell
    assert torch.allclose(wide[..., 1::3], x4) == clip_cell


@pytest.mark.parametrize("spacing", [(2, 3), (1, 2), (1.25, 2.5)])
def test_degridding_keeps_a_cubic_and_removes_the_period_of_the_taps(spacing):
    y, x = torch.meshgrid(torch.arange(9.0).double(), torch.arange(12.0).double(), indexing="ij")
    cubic = y**3 - y * x**2
    grid = sum(
        (2 * torch.pi * z / n).cos() for z, n in zip((y, x), spacing, strict=True) if n in (2, 3)
    )
    error = dilation.degrid((cubic + grid)[None, None], spacing)[0, 0] - cubic
    assert error[2:-2, 2:-2].abs().max() < 1e-9


def test_taps_between_pixels_sample_a_ramp_exactly():
    layer = torch.nn.Conv2d(1, 1, 3).double()
    y, x = torch.meshgrid(*[torch.arange(-3.0, 4).double()] * 2, indexing="ij")
    dilated = dilation.dilated(layer, (y + 3 * x)[None, None], (1.25, 2.5))[0, 0, 3, 3]
    assert torch.allclose(dilated, layer((1.25 * y + 7.5 * x)[None, None])[0, 0, 2, 2])


@pytest.mark.slow
def test_clipped_cells_recover_the_loss_at_x8():
    truth = cat(192)
    clip = imresize_to(truth, (24, 24))[None]
    resized = psnr(imresize_to(stored()(clip)[0], (192, 192)), truth)
    plain, clipped = (psnr(stored(clip_cell=on)(clip, (192, 192)), truth) for on in (False, True))
    assert plain + 0.1 < clipped and clipped > resized - 0.02


@pytest.mark.slow
def test_damping_recovers_most_of_a_long_pass_and_leaves_a_short_one():
    truth = cat(64)
    clip = imresize_to(truth, (16, 16)).expand(1, 30, -1, -1, -1)
    plain, damped = stored(), stored(damping=0.7)
    short = plain(clip[:, :5])
    assert torch.equal(damped(clip[:, :5]), short)
    lost, left = (psnr(short, truth) - psnr(network(clip), truth) for network in (plain, damped))
    assert lost > 0.5 and left < lost / 3


def test_a_file_names_added_options_only_if_they_are_set(tmp_path):
    checkpoints.save(stored(), tmp_path / "again.safetensors")
    assert (tmp_path / "again.safetensors").read_bytes() == STORED.read_bytes()
    assert json.loads(checkpoints.identify(stored(damping=0.7)))["options"]["damping"] == 0.7


@pytest.mark.parametrize(
    "options",
    [{"damping": 0}, {"damping": "0.7"}, {"search": "cos"}, {"clip_cell": True, "lps": True}],
)
def test_invalid_options_are_named(options):
    with pytest.raises(ValueError, match=next(iter(options))), torch.device("meta"):
        models.create("basicvsr_plusplus_dcgu", blocks=1, flow="dis", **options)
