"""Ada-VSR: joint temporal and spatial super-resolution.

It consists of two networks that adapt quickly to a clip.

Source: Gupta et al., "Ada-VSR: Adaptive Video Super-Resolution with Meta-Learning", ACM MM 2021.
`pipelines/training/meta.py` implements the meta-training and `pipelines/restoring/adaptation.py`
the adaptation. The stages are these profiles of `recipes/methods.yaml`:

1. `ada_ssr` trains the spatial module on bicubic LR clips (Eq. 1). The profile `tsr` then trains
   the temporal module on frames of LR size, with the spatial one frozen (Eq. 2); the method
   `ada_tsr` trains it at full size instead.
2. `published` trains both, by a recipe with `meta` (Eqs. 3 to 9).
3. A profile with `adaptation` trains a copy on each clip before restoring it (Eq. 10).

The paper gives neither the number of iterations nor whether gradients pass through the inner steps.
It makes 2M frames of M, the last of which would lie after the clip; here there are 2M - 1. Where LR
frames are means of three, the targets are the sharp frames. Adaptation takes 5 steps of Adam at the
paper's learning rate of 1e-4.
"""

from __future__ import annotations

from torch import Tensor, nn

from models.ada_ssr import AdaSSR
from models.ada_tsr import AdaTSR
from models.common.priming import Primed, edge_filters
from models.common.registry import Network, check_positive, create, register
from models.common.weights import compared, shipped


@register("ada_vsr")
class AdaVSR(Network, Primed):
    """×4 spatial and ×2 temporal super-resolution of clips with at least two frames.

    Args:
        tsr: the option `module` of `ada_tsr`, which runs first.
        tsr_channels, tsr_blocks: the other options of `ada_tsr`.
        channels, blocks, base: the options of `ada_ssr`, which restores every frame.

    Raises:
        ValueError: an option has an invalid value.
    """

    scale = 4
    time_scale = 2
    min_frames = 2

    def __init__(
        self,
        tsr: str = "conv3d",
        tsr_channels: int = 64,
        tsr_blocks: int = 5,
        channels: int = 64,
        blocks: int = 16,
        base: str = "bicubic",
    ) -> None:
        super().__init__()
        check_positive("ada_vsr", tsr_channels=tsr_channels, tsr_blocks=tsr_blocks)
        self.tsr = create("ada_tsr", module=tsr, channels=tsr_channels, blocks=tsr_blocks)
        self.lookahead = self.tsr.lookahead
        self.ssr = create("ada_ssr", channels=channels, blocks=blocks, base=base)
        assert isinstance(self.tsr, AdaTSR) and isinstance(self.ssr, AdaSSR)

    @property
    def last(self) -> nn.Module:
        """The output layer."""
        last = self.ssr.last
        assert isinstance(last, nn.Module)
        return last

    def prime(self) -> None:
        first = self.ssr.get_parameter("conv_first.weight")
        first.copy_(edge_filters(len(first), gain=0.8))

    def forward(self, clip: Tensor) -> Tensor:
        """Restore a clip of at least two frames, at twice its frame rate.

        Takes (N, T, 3, h, w) RGB in [0, 1], and returns (N, 2T - 1, 3, 4h, 4w), not clamped.

        Raises:
            ValueError: the clip has a single frame.
        """
        return self.learn(clip)["restored"]

    def learn(self, clip: Tensor, **keywords: object) -> dict[str, Tensor]:
        """See `Network`. Also returns `between`, all frames at LR resolution, (N, 2T - 1, 3, h, w)."""
        self.check_length(clip)
        between = self.tsr(clip)
        return {"restored": self.ssr(between), "between": between}


_ADAPTATION = {"steps": 5, "rate": 1e-4, "optimiser": "adam", "kernel": "estimated"}
WEIGHTS = shipped(
    "ada_vsr_collage",
    "a232f39d0133ecce2fd13ae2eb1d945f319a43387c09b40ae7c6a7e0902fcdaf",
    "collage_short/aniso_x4_t2",
    "docs/systems.md",
    options={"tsr_channels": 16, "tsr_blocks": 2, "channels": 16, "blocks": 6},
    adaptation=_ADAPTATION,
) | compared(
    "ada_vsr_compared",
    "bd1f2091dec72f749b29a47f126d777243112edefbcb4ade154ad706efe5be07",
    options={"blocks": 10, "channels": 16, "tsr_blocks": 2, "tsr_channels": 16},
    adaptation=_ADAPTATION,
)
WEIGHTS |= compared(
    "ada_vsr_compared_v2",
    "aeab8c51d85c056f4caf21c692aaa10c34ada347060f6e1091fa244920e5d1ec",
    options={"blocks": 6, "channels": 24, "tsr_blocks": 2, "tsr_channels": 32},
    adaptation=_ADAPTATION,
)
