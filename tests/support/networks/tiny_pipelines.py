"""Random pipelines with the classes and the folder layout of Stable Diffusion, small enough for
tests.
"""

import json
import string

import torch

CONTEXT, TOKENS = 16, 8
SDATC_OPTIONS = {
    "pretrained": ["unet", "vae"],
    **{
        "dcm_channels": 8,
        "dcm_blocks": 1,
        "dcm_layers": 1,
        "dcm_heads": 2,
        "window": 4,
        "dcm_hidden": 4,
    },
    **{
        "control_channels": 8,
        "control_multiples": [1, 1],
        "channels": [8, 16],
        "attention": [True, False],
        "layers": 1,
        "head": 4,
    },
    **{
        "context": CONTEXT,
        "tokens": TOKENS,
        "vae_channels": [8, 8, 8, 8],
        "vae_layers": 1,
        "groups": 4,
        "steps": 2,
    },
}
"""Of an SDATC that fits `save_stable_diffusion`."""


def save_text(folder, context=CONTEXT, tokens=TOKENS):
    """Write `text_encoder/` and `tokenizer/` into a folder; returns both objects. The tokenizer
    knows single letters.
    """
    from transformers import CLIPTextConfig, CLIPTextModel, CLIPTokenizer

    letters = "!" + string.ascii_lowercase + string.digits + ",.-"
    words = [*letters, *(f"{letter}</w>" for letter in letters), "<|startoftext|>", "<|endoftext|>"]
    vocabulary = folder / "tokenizer"
    vocabulary.mkdir(parents=True, exist_ok=True)
    special = {
        "bos_token": "<|startoftext|>",
        "eos_token": "<|endoftext|>",
        "unk_token": "<|endoftext|>",
    }
    (vocabulary / "vocab.json").write_text(
        json.dumps({word: index for index, word in enumerate(words)})
    )
    (vocabulary / "merges.txt").write_text("#version: 0.2\n")
    # As in Stable Diffusion 2, the two files disagree on the padding, and the map wins.
    (vocabulary / "special_tokens_map.json").write_text(json.dumps({**special, "pad_token": "!"}))
    config = {
        **special,
        "pad_token": "<|endoftext|>",
        "model_max_length": tokens,
        "tokenizer_class": "CLIPTokenizer",
    }
    (vocabulary / "tokenizer_config.json").write_text(json.dumps(config))
    sizes = {
        "hidden_size": context,
        "intermediate_size": 2 * context,
        "num_hidden_layers": 2,
        "num_attention_heads": 2,
    }
    ids = {"bos_token_id": len(words) - 2, "eos_token_id": len(words) - 1}
    torch.manual_seed(0)
    encoder = CLIPTextModel(
        CLIPTextConfig(vocab_size=len(words), max_position_embeddings=tokens, **sizes, **ids)
    )
    encoder.save_pretrained(folder / "text_encoder")
    return encoder.eval(), CLIPTokenizer.from_pretrained(vocabulary)


def save_stable_diffusion(folder, prediction="epsilon"):
    """Write a whole pipeline, as diffusers does, with a model card; returns it."""
    import diffusers

    encoder, tokenizer = save_text(folder)
    unet = diffusers.UNet2DConditionModel(
        block_out_channels=(8, 16),
        down_block_types=("CrossAttnDownBlock2D", "DownBlock2D"),
        up_block_types=("UpBlock2D", "CrossAttnUpBlock2D"),
        layers_per_block=1,
        cross_attention_dim=CONTEXT,
        attention_head_dim=(2, 4),
        norm_num_groups=4,
        use_linear_projection=True,
        sample_size=64,
    )
    blocks = {
        "down_block_types": ("DownEncoderBlock2D",) * 4,
        "up_block_types": ("UpDecoderBlock2D",) * 4,
    }
    vae = diffusers.AutoencoderKL(block_out_channels=(8,) * 4, norm_num_groups=4, **blocks)
    scheduler = diffusers.DDPMScheduler(
        beta_start=0.00085,
        beta_end=0.012,
        beta_schedule="scaled_linear",
        prediction_type=prediction,
        clip_sample=False,
        steps_offset=1,
    )
    pipeline = diffusers.StableDiffusionPipeline(
        vae.eval(), encoder, tokenizer, unet.eval(), scheduler, None, None, None, False
    )
    pipeline.save_pretrained(folder)
    (folder / "README.md").write_text(
        "---\nlicense: openrail++\ntags:\n- stable-diffusion\n---\n# Random weights\n"
    )
    return pipeline
