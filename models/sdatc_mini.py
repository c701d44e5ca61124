"""SDATC at a size that can be trained quickly, with a small denoiser and a small autoencoder.

Source: "Spatial Degradation-Aware and Temporal Consistent Diffusion Model for Compressed Video
Super-Resolution", arXiv:2502.07381.
"""

from __future__ import annotations

from collections.abc import Sequence

from models.common.registry import register
from models.common.weights import compared
from models.sdatc import MODULES, SDATC


@register("sdatc_mini")
class SDATCMini(SDATC):
    """`SDATC` with small defaults.

    Latents have the size of the LR clip and eight channels, and outputs are added to bicubically
    upsampled frames.

    The denoiser predicts a residual. If it predicts noise, its errors in the first steps are
    enlarged up to 15 times in the clean latents, and a short training leaves grain. An untrained
    residual leaves the condition as it is.
    """

    def __init__(
        self,
        stage: str = "decoder",
        predicts: str = "residual",
        modules: Sequence[str] = MODULES,
        dcm_channels: int = 24,
        dcm_blocks: int = 6,
        dcm_layers: int = 2,
        dcm_heads: int = 4,
        window: int = 8,
        dcm_hidden: int = 16,
        base: str = "bicubic",
        control_channels: int = 32,
        control_multiples: Sequence[int] = (1, 2),
        channels: Sequence[int] = (32, 64),
        attention: Sequence[bool] = (False, True),
        layers: int = 1,
        head: int = 16,
        context: int = 16,
        tokens: int = 1,
        vae_channels: Sequence[int] = (16, 32, 64),
        vae_layers: int = 1,
        vae_attention: bool = False,
        latents: int = 8,
        groups: int = 8,
        prompts: int = 5,
        steps: int = 4,
        guidance: float = 0.1,
        fidelity: float = 0.75,
        chunk: int = 5,
        overlap: int = 1,
        seed: int = 1,
        pretrained: Sequence[str] = (),
        tile: int = 512,
        cleaner: str = "dcm",
        usm: bool = False,
        prompting: str = "capm",
        cfw_growth: int = 32,
        trailing: bool = False,
        aided: bool = False,
    ) -> None:
        super().__init__(
            **{name: value for name, value in locals().items() if name not in ("self", "__class__")}
        )


WEIGHTS = compared(
    "sdatc_mini_compared",
    "31ac68b5dba85707799925a6021c7c46fa3f6761d7f105d35c50581dcd438ca2",
    options={
        "aided": True,
        "attention": [False, False],
        "cfw_growth": 8,
        "channels": [8, 8],
        "control_channels": 8,
        "control_multiples": [1, 1],
        "dcm_blocks": 2,
        "dcm_heads": 2,
        "dcm_hidden": 8,
        "groups": 4,
        "head": 8,
        "stage": "decoder",
        "steps": 2,
        "trailing": True,
        "vae_channels": [8, 8, 16],
    },
    prior="dis",
)
WEIGHTS |= compared(
    "sdatc_mini_compared_v2",
    "dee460e11c69dfeaa5de74749ed8c8f62488b2b15bab253ff3a62cb9e278de37",
    options=WEIGHTS["sdatc_mini_compared"].options,
    prior="dis",
)
