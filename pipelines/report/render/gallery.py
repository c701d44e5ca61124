"""Images of what the pipeline made: one frame under each degradation, with its masks and flow.

`of_corpus` gives them as arrays. The page embeds them one by one.
"""

from __future__ import annotations

import logging
import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import numpy as np

from pipelines.clips.store import MANIFEST, Store
from pipelines.evaluation.results import Cell
from pipelines.params import RENDERED, Params
from pipelines.priors.picture import colour_wheel, flow_colours, masks_overlay
from pipelines.report.analysis import titles
from pipelines.report.render.pictures import Picture, lossless
from pipelines.support import layout
from pipelines.support.console.notes import counted
from pipelines.support.errors import VSRError

log = logging.getLogger(__name__)

LARGEST = (360, 640)
"""The (height, width) in HR pixels of the central part that is shown of a larger frame."""

_BACKENDS = {
    "sam": "SAM",
    "sam2": "SAM 2",
    "given": "the corpus's files",
    "felzenszwalb": "Felzenszwalb's segmentation",
    "raft": "RAFT",
    "dis": "DIS",
}


@dataclass(frozen=True)
class Panel:
    """An image at its stored resolution, with a `title` in words and a `detail` below that.

    `degradation` is the key of the frames that it shows; None for the ground truth.
    """

    picture: Picture
    title: str
    detail: str
    degradation: str | None

    @property
    def source(self) -> str:
        """The image as a data URI."""
        return lossless(self.picture)


@dataclass(frozen=True)
class Gallery:
    """The images of one frame of a clip; `index` counts its frames from 0."""

    corpus: str
    clip: str
    index: int
    frames: tuple[Panel, ...]
    masks: tuple[Panel, ...]
    flows: tuple[Panel, ...]

    @property
    def wheel(self) -> str:
        """The legend of the flow's colours, as a data URI."""
        return lossless(colour_wheel(96))


def of_results(params: Params, root: Path, cells: Sequence[Cell]) -> list[Gallery]:
    """Return a gallery for each tested corpus, of the degradations that `cells` have scores under.

    A corpus whose clips are not in the workspace `root` has none, as in a clone that has pulled only
    the results. Damaged clips give a warning and no gallery.
    """
    galleries = []
    for corpus in params.tests.corpora:
        scored = [cell for cell in cells if cell.corpus == corpus and cell.applicable]
        tested = {cell.degradation for cell in scored}
        degradations = [name for name in params.tests.degradations if name in tested]
        clips = sorted(scored[0].lead.clips) if scored else []
        if not clips:
            continue
        try:
            gallery = of_corpus(params, root, corpus, clips[0], degradations)
        except VSRError as error:
            log.warning("The report shows no degraded frames of %s: %s", corpus, error)
            continue
        if gallery:
            galleries.append(gallery)
    return galleries


def of_corpus(
    params: Params, root: Path, corpus: str, clip: str, degradations: Sequence[str]
) -> Gallery | None:
    """Show a frame near the middle of a clip: its ground truth, LR frames, masks and flow.

    Only what `data/` of the workspace `root` has is shown. The result is None if that is nothing.

    Raises:
        VSRError: a store is damaged.
    """
    stores: dict[str | None, Store] = {}
    for degradation in (None, *degradations):
        store = _store_with(clip, root / layout.DATA / _frames(corpus, degradation))
        if store:
            stores[degradation] = store
    if not stores:
        return None
    first = next(iter(stores.values())).clip(clip)
    strides = {degradation: _stride(params, degradation) for degradation in stores}
    # The frame is one that every temporal subsampling keeps.
    common_stride = math.lcm(*strides.values())
    index = (first.frames - 1) // 2 // common_stride * common_stride
    height, width = next(iter(stores.values())).frame(clip, 0).shape[:2]
    shown_share = min(1, LARGEST[0] / height), min(1, LARGEST[1] / width)

    frames, masks, flows = [], [], []
    for degradation, store in stores.items():
        own_index = min(index // strides[degradation], store.clip(clip).frames - 1)
        frame = store.frame(clip, own_index)
        words = titles.of_degradation(params, degradation) if degradation else "Ground truth"
        detail = titles.with_key(degradation or "", f"{frame.shape[1]} × {frame.shape[0]}")
        frames.append(Panel(_centre(frame, shown_share), words, detail, degradation))
        for maker, prior in _priors(params, root, _frames(corpus, degradation), clip):
            if "masks" in prior.columns(clip):
                found = prior.frame(clip, own_index, "masks")
                picture = _centre(masks_overlay(frame, found), shown_share)
                detail = f"{counted(len(found), 'mask')} by {maker}"
                masks.append(Panel(picture, words, detail, degradation))
            if "flow_forward" in prior.columns(clip):
                flow = _centre(prior.frame(clip, own_index, "flow_forward"), shown_share)
                longest = float(np.percentile(np.linalg.norm(flow, axis=-1), 99))
                detail = f"flow by {maker}, full colour at {longest:.1f} px"
                flows.append(Panel(flow_colours(flow, longest), words, detail, degradation))
    return Gallery(corpus, clip, index, tuple(frames), tuple(masks), tuple(flows))


def _frames(corpus: str, degradation: str | None) -> str:
    """The path of a corpus's LR clips below `data/`; of its HR clips for None."""
    return f"lr/{corpus}/{degradation}" if degradation else f"hr/{corpus}"


def _store_with(clip: str, path: Path) -> Store | None:
    """Open a store, if it is on this machine and has the clip."""
    if not (path / MANIFEST).is_file():
        return None
    store = Store(path)
    return store if clip in store.clips else None


def _priors(params: Params, root: Path, frames: str, clip: str) -> Iterator[tuple[str, Store]]:
    """Yield the stores with priors of a clip's `frames`, each after the name of what made it."""
    for name in dict.fromkeys((*params.priors, RENDERED)):
        store = _store_with(clip, root / layout.PRIORS / name / frames)
        if store:
            backend = str(store.clip(clip).attributes.parameters.get("backend"))
            yield "the renderer" if name == RENDERED else _BACKENDS.get(backend, name), store


def _stride(params: Params, degradation: str | None) -> int:
    """The number of HR frames per LR frame."""
    steps = params.recipes.get(degradation or "", [])
    return math.prod(step.model_dump()["factor"] for step in steps if step.op == "temporal")


def _centre(image: np.ndarray, share: tuple[float, float]) -> np.ndarray:
    """Crop an array (H, W, ...) to the central `share` of its height and width."""
    height, width = image.shape[:2]
    top, left = round(height * (1 - share[0]) / 2), round(width * (1 - share[1]) / 2)
    return image[top : height - top, left : width - left]
