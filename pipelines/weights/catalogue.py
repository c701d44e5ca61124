"""What pretrained weights are for, and what trains those that come with the package.

To add weights to the package, copy them to `models/shipped/` under a new name. Then enter them in
`WEIGHTS` of the network's file in `models/`, and in `SHIPPED` here.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass

from pipelines.params.comparisons.table import table

FOR_COMPARISONS = "comparisons of the small size to start from"
"""The purpose of the weights that each method of a comparison has."""


@dataclass(frozen=True)
class Shipped:
    """Weights of this project: their purpose, and the `experiment` of the `study` that trains them.

    `exact` says that `dvc repro` has given the bytes of the file. The others came from the same
    recipe, but from an earlier release or a run outside DVC. `release` is the last one whose study
    trains them, if today's trains others.
    """

    purpose: str
    study: str
    experiment: str
    exact: bool = False
    release: str | None = None

    @property
    def command(self) -> str:
        """The shell command that trains them, into `data/trained/<experiment>` of a new workspace."""
        start = f"vsr init {self.study} --study {self.study} && cd {self.study}"
        remark = f"  # with release {self.release}" if self.release else ""
        return f"{start} && dvc repro train@{self.experiment}{remark}"


SHIPPED = {
    "lite_video_v2": Shipped(
        "most video: compressed, noisy or blurred", "lite_video_v2", "lite_video_v2_1", exact=True
    ),
    "lite_video": Shipped("the same, as earlier releases restored it", "shipped", "lite_video_1"),
    "lite_fast_v2": Shipped(
        "×2 of long videos and streams", "lite_fast_v2", "lite_fast_v2_1", exact=True
    ),
    "lite_fast": Shipped(
        "the same, from single frames; the fastest", "shipped", "lite_fast_1", exact=True
    ),
    "lite_clean": Shipped("clean video", "lite", "lite_clean_1"),
    "lite_blind": Shipped("short clips of unknown degradation", "lite", "lite_blind_2"),
    "dcgu_lite": Shipped("clean video at any scale", "shipped", "dcgu_lite_2"),
    "basicvsr_plusplus_dcgu_collage_v2": Shipped(
        "any scale, by DCGU's own network", "claims_dcgu_v2", "dcgu2_full_1", exact=True
    ),
    "basicvsr_plusplus_dcgu_collage": Shipped(
        "the same, up to ×4 and in short passes", "claims_dcgu", "dcgu_full_1", exact=True
    ),
    "dap_lite": Shipped("clean streams, without delay", "shipped", "dap_lite_1"),
    "dap_64_collage": Shipped(
        "clean streams, by DAP's own network", "claims_dap", "dap_full_1", exact=True
    ),
    "ada_lite": Shipped("twice the frame rate", "shipped", "ada_lite_2"),
    "ada_vsr_collage": Shipped(
        "twice the frame rate, by Ada-VSR's own network", "claims_ada_vsr", "ada_meta_1", exact=True
    ),
    "seem_lite": Shipped("clean video with SAM's masks", "shipped", "seem_lite_1"),
    "rdg_lite": Shipped("rendered frames with G-buffers", "shipped", "rdg_lite_1"),
    "rdg_s_parallax": Shipped(
        "the same, by RDG's own network", "claims_rdg", "rdg_full_1", exact=True
    ),
    "sdatc_lite": Shipped("compressed video, with added grain", "shipped", "sdatc_lite_1"),
    "star_lite": Shipped("real-world video, with added grain", "shipped", "star_lite_2"),
    **{
        name: Shipped(FOR_COMPARISONS, "initial_checkpoints", f"initial_{word}", release=release)
        for generation, release in ((2, None), (1, "0.11"))
        for word, method in table().methods.items()
        if (name := method.small.of_generation(generation).weights)
    },
}
"""The shipped weights by name, the most useful first."""

PURPOSES = {
    "basicvsr": "clean video",
    "basicvsr_plusplus": "clean video; the successor of BasicVSR",
    "edvr_l": "clean video, from five or seven frames",
    "edvr_m": "clean video, from five or seven frames",
    "iconvsr": "clean video",
    "rdg_s": "rendered frames with G-buffers",
    "realbasicvsr": "real-world video, with invented detail",
    "realesr_animevideo": "animation, frame by frame",
    "realesr_general": "real-world images, with invented detail",
    "realesrgan": "the same, larger",
    "safmn": "clean images",
    "smfanet": "clean images",
    "spynet": "optical flow, to start trainings from",
}
"""What the weights that others have published are for, by network."""


def newest(names: Iterable[str]) -> list[str]:
    """Return the names that no later version replaces: `lite_v2` replaces `lite`."""
    families: dict[str, tuple[int, str]] = {}
    for name in names:
        match = re.fullmatch(r"(.+)_v(\d+)", name)
        family, version = (match[1], int(match[2])) if match else (name, 1)
        families[family] = max(families.get(family, (0, "")), (version, name))
    return [name for _, name in families.values()]
