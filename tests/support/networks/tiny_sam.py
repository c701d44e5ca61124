"""SAM in a tiny form."""

from __future__ import annotations

from collections.abc import Callable

import torch

# ---------------------------------------------------------------- Segment Anything

PROMPT = {"hidden_size": 32, "image_size": 64, "mask_input_channels": 4}
DECODER = {
    "hidden_size": 32,
    "mlp_dim": 64,
    "num_attention_heads": 2,
    "attention_downsample_rate": 2,
    "iou_head_hidden_dim": 32,
}


def restless(network: torch.nn.Module, sharpness: float) -> torch.nn.Module:
    """Random weights for which different points give different, stable masks."""
    with torch.no_grad():
        for name, parameter in network.named_parameters():
            if "layer_norm" not in name:
                parameter.normal_(0, 0.5)
        for layers in network.mask_decoder.output_hypernetworks_mlps:  # type: ignore[union-attr]
            layers.proj_out.weight.mul_(sharpness)
            layers.proj_out.bias.zero_()
    return network


def sam_network() -> torch.nn.Module:
    from transformers import SamConfig, SamModel

    torch.manual_seed(2)
    vision = {
        "hidden_size": 16,
        "output_channels": 32,
        "num_hidden_layers": 2,
        "num_attention_heads": 2,
        "image_size": 64,
        "patch_size": 8,
        "window_size": 4,
        "global_attn_indexes": [1],
        "num_pos_feats": 16,
        "mlp_dim": 32,
    }
    prompt = {**PROMPT, "patch_size": 8}
    return restless(
        SamModel(
            SamConfig(
                vision_config=vision, prompt_encoder_config=prompt, mask_decoder_config=DECODER
            )
        ),
        20,
    )


def sam2_parts() -> dict[str, dict]:
    """The configuration shared by the image and the video model of SAM 2."""
    backbone = {
        "hidden_size": 8,
        "image_size": [64, 64],
        "window_positional_embedding_background_size": [2, 2],
        "blocks_per_stage": [1, 1, 2, 1],
        "embed_dim_per_stage": [8, 16, 24, 32],
        "num_attention_heads_per_stage": [1, 1, 2, 2],
        "window_size_per_stage": [4, 4, 4, 2],
        "global_attention_blocks": [3],
    }
    vision = {
        "backbone_config": {"model_type": "sam2_hiera_det_model", **backbone},
        "backbone_channel_list": [32, 24, 16, 8],
        "backbone_feature_sizes": [[16, 16], [8, 8], [4, 4]],
        "fpn_hidden_size": 32,
    }
    return {
        "vision_config": vision,
        "prompt_encoder_config": {**PROMPT, "patch_size": 16},
        "mask_decoder_config": DECODER,
    }


def sam2_network() -> torch.nn.Module:
    from transformers import Sam2Config, Sam2Model

    torch.manual_seed(0)
    return restless(Sam2Model(Sam2Config(**sam2_parts())), 0.3)


NETWORKS: dict[str, Callable[[], torch.nn.Module]] = {"sam": sam_network, "sam2": sam2_network}


THRESHOLDS = {"sam": (0.1, 0.9), "sam2": (0.01, 0.9)}
"""Thresholds of predicted IoU and stability that some of the random masks pass."""
