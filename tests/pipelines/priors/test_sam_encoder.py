"""SAM 2's encoder against that of transformers."""

import pytest
import torch

from pipelines.priors import products, sam_encoder
from tests.support.networks.tiny_sam import restless, sam2_parts


@pytest.mark.parametrize("top_down", [[2, 3], [0, 1, 2, 3]])
@pytest.mark.parametrize("windows", [[4, 4, 4, 2], [4, 6, 6, 3]], ids=["whole", "padded"])
def test_the_embeddings_are_those_of_transformers(windows, top_down, monkeypatch):
    from transformers import Sam2Config, Sam2Model

    from models.common.threads import limit_threads

    monkeypatch.setattr(sam_encoder, "BAND_PIXELS", 16)
    parts = sam2_parts()
    parts["vision_config"]["fpn_top_down_levels"] = top_down
    parts["vision_config"]["backbone_config"] |= {
        "window_size_per_stage": windows,
        "blocks_per_stage": [1, 2, 3, 2],
        "global_attention_blocks": [4],
    }
    torch.manual_seed(0)
    network = restless(Sam2Model(Sam2Config(**parts)), 1).eval()
    pixels = torch.randn(2, 3, 64, 64)
    with torch.inference_mode(), limit_threads(1):
        expected = network.get_image_embeddings(pixels)
        products.use_onednn(network)
        found = sam_encoder.Encoder(network)(pixels)
    for ours, theirs in zip(found, expected, strict=True):
        torch.testing.assert_close(ours, theirs, rtol=0, atol=1e-4 * float(theirs.abs().max()))
