"""SAM 2.1 tiny as the stage `masks` runs it, compared with the mask-generation pipeline of
transformers, on one thread.

The frame is square, because the pipeline places its points differently in others. Both take the
same batches of points.
"""

from __future__ import annotations

import time

import numpy as np
import torch
from PIL import Image

from benchmarks.support import restoring
from benchmarks.support.timing import best
from models.common.threads import limit_threads
from pipelines import params, weights
from pipelines.priors import masks
from pipelines.support.errors import VSRError

SIDE = 240
MODEL = params.Sam(
    backend="sam2",
    weights="sam2.1_hiera_tiny",
    points_per_side=8,
    masks_per_point=3,
    pred_iou_threshold=0.8,
    stability_threshold=0.95,
    nms_threshold=0.7,
    max_masks=64,
    batch=2,
)


def main() -> dict[str, float]:
    """Print the seconds per frame, and return ours relative to the pipeline's."""
    from transformers import Sam2ImageProcessor, Sam2Model
    from transformers.pipelines import MaskGenerationPipeline

    try:
        worker = masks.Masks(MODEL, "cpu")
    except VSRError as error:
        print(f"  skipped: {error}")
        return {}
    network = Sam2Model.from_pretrained(weights.resolve(MODEL.weights)).eval()
    generate = MaskGenerationPipeline(
        model=network, image_processor=Sam2ImageProcessor(), device=torch.device("cpu")
    )
    frame, found = restoring.clip(2, SIDE, SIDE)[0], {}

    def ours() -> None:
        found["ours"] = worker.frame(frame)["masks"]

    def theirs() -> None:
        made = generate(
            Image.fromarray(frame),
            points_per_crop=MODEL.points_per_side,
            points_per_batch=MODEL.batch,
            pred_iou_thresh=MODEL.pred_iou_threshold,
            stability_score_thresh=MODEL.stability_threshold,
            crops_nms_thresh=MODEL.nms_threshold,
        )
        found["theirs"], _ = masks.largest(
            np.stack(made["masks"]).astype(bool), made["scores"].numpy(), MODEL.max_masks
        )

    with limit_threads(1):
        seconds = best({"ours": ours, "transformers": theirs}, rounds=2, clock=time.process_time)
    for name, taken in seconds.items():
        print(f"  {name:<12} {taken:.1f} s per frame")
    assert found["ours"].shape == found["theirs"].shape, "the numbers of masks differ"
    differing = (found["ours"] != found["theirs"]).sum()
    print(
        f"  {seconds['transformers'] / seconds['ours']:.2f} times as fast; {len(found['ours'])} masks differ in {differing} pixels"
    )
    return {"SAM 2.1 tiny": seconds["ours"] / seconds["transformers"]}
