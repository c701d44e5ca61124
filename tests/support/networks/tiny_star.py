"""A STAR with the classes and the file layouts of the published one, small enough for tests."""

import json

import torch

from models.common.frozen import Frozen, Source
from tests.support.networks.tiny_pipelines import CONTEXT, save_text

PARTS = ("vae", "text_encoder", "tokenizer")

OPTIONS = {
    **{
        "channels": [32, 64],
        "attention": [False, True],
        "blocks": 1,
        "first_heads": 1,
        "context": CONTEXT,
    },
    **{"learns": "control", "steps": 2, "canvas": [16, 16], "chunk": 4, "overlap": 1},
}
"""Of a STAR that fits `save_parts`. Heads and groups are the published ones, which a file in the
released layout cannot state.
"""


def save_parts(folder):
    """Write `vae/`, `text_encoder/` and `tokenizer/` into a folder, with the index that makes it a
    pipeline.
    """
    from diffusers import AutoencoderKLTemporalDecoder

    save_text(folder)
    torch.manual_seed(0)
    # Its normalisations always have 32 groups.
    vae = AutoencoderKLTemporalDecoder(
        down_block_types=("DownEncoderBlock2D",) * 3, block_out_channels=(32,) * 3
    )
    vae.save_pretrained(folder / "vae")
    index = {
        "_class_name": "DiffusionPipeline",
        "vae": ["diffusers", "AutoencoderKLTemporalDecoder"],
        "text_encoder": ["transformers", "CLIPTextModel"],
        "tokenizer": ["transformers", "CLIPTokenizer"],
    }
    (folder / "model_index.json").write_text(json.dumps(index))


def handles(folder):
    """The parts that `save_parts` wrote, for `Network.attach`."""
    return {part: Frozen(part, Source(str(folder / part))) for part in PARTS}


def lively(folder=None, **options):
    """A tiny STAR none of whose layers is zero, with the parts in a folder if one is given."""
    import models

    torch.manual_seed(0)
    network = models.create("star", **{**OPTIONS, **options})
    for parameter in network.parameters():
        parameter.data.add_(0.03 * torch.randn_like(parameter))
    if folder:
        network.attach(handles(folder))
    return network.eval()
