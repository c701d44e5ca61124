"""A small profile for every super-resolution architecture of spandrel."""

import importlib

import torch
from torch.nn import functional as F

_SWIN = {"embed_dim": 12, "depths": [2], "num_heads": [2], "window_size": 8, "upscale": 4}
_SHUFFLED = {**_SWIN, "img_size": 16, "upsampler": "pixelshuffle"}
_DUAL = {"img_size": 16, "embed_dim": 64, "depth": [2], "num_heads": [2], "upscale": 4}
_RGB = {"num_in_ch": 3, "num_out_ch": 3}

OPTIONS = {
    "SwinIR": _SHUFFLED,
    "ATD": {**_SHUFFLED, "category_size": 16, "num_tokens": 8},
    "AuraSR": {
        "dim": 8,
        "image_size": 64,
        "input_image_size": 16,
        "self_attn_dim_head": 4,
        "mid_attn_depth": 1,
        "style_network": {"dim_in": 128, "dim_out": 512, "depth": 1},
    },
    "Compact": {"num_feat": 8, "num_conv": 2},
    "CRAFT": {"embed_dim": 48, "depths": [1], "num_heads": [2]},
    "DAT": _DUAL,
    "DCTLSA": {"nf": 20},
    "RCAN": {"n_resgroups": 1, "n_resblocks": 1, "n_feats": 16},
    "DITN": {"dim": 8, "ITL_blocks": 1, "SAL_blocks": 1},
    "DRCT": {**_SHUFFLED, "gc": 4},
    "ESRGAN": {"num_filters": 8, "num_blocks": 1},
    "FDAT": {"embed_dim": 16, "num_groups": 1, "depth_per_group": 1, "mid_dim": 8},
    "GRL": {
        "img_size": 16,
        "embed_dim": 12,
        "upscale": 4,
        "upsampler": "pixelshuffle",
        "depths": [2],
        "num_heads_window": [2],
        "num_heads_stripe": [2],
    },
    "IPT": {
        "patch_size": 24,
        "n_feats": 4,
        "rgb_range": 1,
        "scale": [4],
        "num_heads": 2,
        "num_layers": 1,
    },
    "HAT": {**_SHUFFLED, "squeeze_factor": 4, "num_feat": 8},
    "MMRealSR": {
        **_RGB,
        "num_feat": 8,
        "num_block": 1,
        "num_grow_ch": 4,
        "num_feats": [8] * 4,
        "num_blocks": [1] * 4,
    },
    "MoESR": {"dim": 16, "n_blocks": 1, "n_block": 1},
    "MoSR": {"dim": 16, "n_block": 1},
    "OmniSR": {"num_feat": 16},
    "PLKSR": {"dim": 16, "n_blocks": 1},
    "PLKSR.RealPLKSR": {"dim": 16, "n_blocks": 1, "dysample": True},
    "SPAN": {**_RGB, "feature_channels": 8},
    "RealCUGAN.UpCunet4x": {},
    "RGT": _DUAL,
    "SAFMN": {"dim": 8, "n_blocks": 1},
    "SeemoRe": {"num_experts": 3, "num_layers": 1, "embedding_dim": 16},
    "SwiftSRGAN": {"num_channels": 8, "num_blocks": 1},
    "Swin2SR": _SHUFFLED,
}
"""The options at ×4, by the name of the architecture and, if it differs, of its class."""

PAD_TO = {"AuraSR": 8, "CRAFT": 16, "DITN": 8, "DRCT": 8}


def _path(name):
    return f"spandrel.architectures.{name if '.' in name else f'{name}.{name}'}"


def profile(name):
    """The profile of an architecture, with two steps of the tutorial's recipe."""
    network = {"class": _path(name), "scale": 4, "takes": "image", "pad_to": PAD_TO.get(name, 1)}
    training = {"inherits": "basicvsr.small_muon", "iterations": 2, "warmup": None, "ema": 0.5}
    training |= {"batch": 2, "crop": 24, "clip_length": 1}
    return {"network": network, "options": OPTIONS[name], "training": training}


def module(name):
    """The plain module, with random weights."""
    place, _, attribute = _path(name).rpartition(".")
    return getattr(importlib.import_module(place), attribute)(**OPTIONS[name])


@torch.no_grad()
def restored(name, weights, frame):
    """What the plain module makes of a frame (h, w, 3) uint8 with an adapter's weights."""
    plain = module(name)
    plain.load_state_dict({key.removeprefix("network."): value for key, value in weights.items()})
    plain.eval()
    height, width, _ = frame.shape
    multiple = PAD_TO.get(name, 1)
    image = torch.tensor(frame).permute(2, 0, 1)[None].contiguous() / 255
    torch.manual_seed(0)
    output = plain(F.pad(image, (0, -width % multiple, 0, -height % multiple), "reflect"))
    output = output[0] if isinstance(output, tuple) else output
    return (
        (255 * output[0, :, : 4 * height, : 4 * width].clamp(0, 1)).round().permute(1, 2, 0).numpy()
    )
