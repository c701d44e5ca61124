"""How the authors of the networks in the study `rivals` test them, according to their scripts."""

from __future__ import annotations

from pathlib import PurePosixPath

from pipelines.evaluation.results import Cell
from pipelines.params import Params
from pipelines.report.papers.citations import test_set

CHECKPOINTS = {
    "vrt": {"reds4": "002_VRT_videosr_bi_REDS_16frames.pth"},
    "psrt": {"reds4": "PSRT_REDS.pth"},
    "iart": {"reds4": "IART_REDS_BI_N16.pth"},
    "mia_vsr": {"reds4": "MIAVSR_REDS_x4.pth"},
    "nanovsr": {"reds4": "nanovsr_644k.pth", "vid4": "nanovsr_644k.pth"},
}
"""The file behind each figure under BI ×4, by network and test set. No checksums are published."""

_TILES = {"vrt": {"size": [40, 128], "overlap": [2, 20]}}


def differences(params: Params, cell: Cell) -> list[str]:
    """List how a result's weights, passes and tiles differ from the test in the network's paper.

    The list is empty if they agree. The result's network must be a key of `CHECKPOINTS`.
    """
    file = CHECKPOINTS[cell.network].get(test_set(cell.corpus) or "")
    reasons = []
    if PurePosixPath(cell.weights or "").name != file or cell.degradation != "bi_x4":
        reasons.append(f"the figure is that of other weights than {cell.weights}")
    passes = params.tests.corpora[cell.corpus].passes
    if passes.mirrored or any(clip.frames > passes.window for clip in cell.lead.clips.values()):
        reasons.append("its paper passes each clip whole, and once")
    profile = params.methods.get(cell.network, {}).get(cell.profile or "")
    tiles = _TILES.get(cell.network)
    if profile is None or profile.arguments.get("tiles") != tiles:
        reasons.append(f"its paper has the tiles {tiles}" if tiles else "its paper has no tiles")
    return reasons
