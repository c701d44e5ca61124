"""Segmentation masks as a prior, by Segment Anything 1 or 2, or by a classical algorithm.

Columns of the store: `masks` (K, H, W) bool, with K up to `max_masks`, and `scores` (K,) float32, the mask quality (IoU) that SAM
predicts, or NaN. Masks are in descending order of area, because methods that stack them as channels need a fixed order.
"""

from __future__ import annotations

import copy
from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import lru_cache
from pathlib import Path
from typing import Any, Protocol

import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor

from pipelines import params, weights
from pipelines.clips.store import ClipAttributes, Frame, Store
from pipelines.clips.streaming import batches
from pipelines.support.errors import VSRError

Model = params.Sam | params.Felzenszwalb


class Segmenter(Protocol):
    """Segments a frame (H, W, 3) uint8. Returns masks (K, H, W) bool in any order, and their scores (K,) float32."""

    def __call__(self, frame: np.ndarray) -> tuple[np.ndarray, np.ndarray]: ...


class Masks:
    """A worker that computes the masks of clips. It loads its weights once.

    Args:
        model: the segmentation model.
        device: where its network runs, e.g. `cpu` or `cuda`.
    """

    def __init__(self, model: Model, device: str) -> None:
        self._model = model
        self._provenance = weights.provenance(model)
        self._segment: Segmenter = _sam(model, device) if isinstance(model, params.Sam) else _felzenszwalb(model)
        self._store = lru_cache(maxsize=1)(Store)  # opened once for all its clips

    def __call__(self, job: tuple[Path | str, str]) -> Iterator[list[Frame] | ClipAttributes]:
        """Yield the masks of all frames of a clip, then its attributes. `job` is the path of the store and the name of the clip."""
        path, clip = job
        store = self._store(path)
        source = store.clips[clip].attributes
        yield from batches(self.stream(store.frames(clip), (source.height, source.width)))
        yield replace(source, parameters=self._provenance)

    def stream(self, frames: Iterable[np.ndarray], size: tuple[int, int]) -> Iterator[Frame]:
        """The columns of every frame of a clip, from frames (H, W, 3) uint8."""
        return map(self.frame, frames)

    def frame(self, frame: np.ndarray) -> Frame:
        """The columns of one frame (H, W, 3) uint8."""
        masks, scores = largest(*self._segment(frame), self._model.max_masks)
        return {"masks": masks, "scores": scores}


def largest(masks: np.ndarray, scores: np.ndarray, count: int) -> tuple[np.ndarray, np.ndarray]:
    """The `count` largest masks (K, H, W) with their scores, in descending order of area, without empty masks.

    Of two masks with equal area, the one that contains the first pixel, row by row, in which they differ comes first. The score only
    decides between identical masks: its last digits depend on the device, but the order of the masks must not.
    """
    areas = masks.sum((1, 2))
    # Inverted masks, packed to bytes, sort in that order.
    outside = [np.packbits(~mask).tobytes() for mask in masks]
    order = sorted(np.flatnonzero(areas), key=lambda index: (-areas[index], outside[index], -scores[index]))[:count]
    return np.ascontiguousarray(masks[order]), scores[order].astype(np.float32)


def summary(store: Store) -> dict[str, float]:
    """Statistics over all frames of a store, 0 if there are none.

    They are the number of masks (`masks_mean`, `masks_min`, `masks_max`), the mean share of pixels covered by masks (`coverage`), and
    the share of frames with fewer than five masks (`few`).
    """
    counts, covered = [], []
    for clip in store.clips:
        for masks in store.frames(clip, "masks"):
            counts.append(len(masks))
            covered.append(float(masks.any(0).mean()) if len(masks) else 0.0)
    if not counts:
        return dict.fromkeys(("masks_mean", "masks_min", "masks_max", "coverage", "few"), 0.0)
    return {
        "masks_mean": float(np.mean(counts)),
        "masks_min": float(min(counts)),
        "masks_max": float(max(counts)),
        "coverage": float(np.mean(covered)),
        "few": float(np.mean([count < 5 for count in counts])),
    }


def _felzenszwalb(model: params.Felzenszwalb) -> Segmenter:
    """Source: Felzenszwalb and Huttenlocher, "Efficient Graph-Based Image Segmentation", IJCV 2004."""
    from skimage.segmentation import felzenszwalb

    def segment(frame: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        labels = felzenszwalb(frame, scale=model.scale, sigma=model.sigma, min_size=model.min_size, channel_axis=-1)
        areas = np.bincount(labels.ravel())
        # A textured frame has many segments, of which only the largest are needed. `largest` decides between ties.
        smallest = np.sort(areas)[::-1][: model.max_masks][-1]
        kept = np.flatnonzero(areas >= smallest)
        return labels[None] == kept[:, None, None], np.full(len(kept), np.nan, np.float32)

    return segment


def _sam(model: params.Sam, device: str) -> Segmenter:
    """Automatic mask generation by SAM or SAM 2, as in the authors' generator without crops.

    The network is prompted with a grid of points and predicts one or three masks for each. A mask is kept if its predicted IoU is
    above `pred_iou_threshold` and its stability, |logits > 1| / |logits > -1|, is at least `stability_threshold`. Non-maximum suppression
    of the bounding boxes, by predicted IoU, removes duplicates.

    The `mask-generation` pipeline of transformers differs: it needs a stability strictly above the threshold, and for SAM 2, which
    stretches frames to a square, it places the points as if the aspect ratio were kept.

    Sources: Kirillov et al., "Segment Anything", ICCV 2023, Sec. 5 and App. B; Ravi et al., "SAM 2: Segment Anything in Images and
    Videos", 2024.
    """
    from torchvision.ops import masks_to_boxes, nms

    network, processor = _load(model)
    network.to(device)
    side = network.config.prompt_encoder_config.image_size
    cells = (torch.arange(model.points_per_side) + 0.5) / model.points_per_side
    grid = torch.stack(torch.meshgrid(cells, cells, indexing="xy"), -1).reshape(-1, 1, 2)

    def candidates(embedding: Any, points: Tensor, sizes: dict[str, Tensor]) -> tuple[Tensor, Tensor]:
        """The masks (K, H, W) bool of points (P, 1, 2) that pass both thresholds, and their predicted IoU."""
        labels = torch.ones(1, *points.shape[:2], dtype=torch.int64, device=device)
        out = network(
            image_embeddings=embedding,
            input_points=points[None].to(device),
            input_labels=labels,
            multimask_output=model.masks_per_point > 1,
        )
        likely = out.iou_scores.flatten() > model.pred_iou_threshold
        height, width = sizes["original_sizes"][0].tolist()
        if not likely.any():
            return torch.zeros(0, height, width, dtype=torch.bool), torch.zeros(0)
        # Only these masks are resized to the frame, which is expensive.
        logits = out.pred_masks.flatten(0, 2)[likely][None]
        logits = processor.post_process_masks([logits], **sizes, binarize=False)[0][0]
        stable = (logits > 1).sum((1, 2)) / (logits > -1).sum((1, 2)) >= model.stability_threshold
        return (logits[stable] > 0).cpu(), out.iou_scores.flatten()[likely][stable].cpu()

    @torch.inference_mode()
    def segment(frame: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        inputs = processor(images=torch.tensor(frame).permute(2, 0, 1), input_data_format="channels_first", return_tensors="pt")
        pixels = inputs.pop("pixel_values")
        # SAM pads the frame to a square, SAM 2 stretches it.
        height, width = inputs["reshaped_input_sizes"][0].tolist() if "reshaped_input_sizes" in inputs else (side, side)
        # With TensorFloat-32 the edges of masks would differ from those computed on a CPU.
        with torch.backends.cudnn.flags(enabled=True, deterministic=True, allow_tf32=False):
            embedding = network.get_image_embeddings(pixels.to(device))
            points = (grid * torch.tensor([width, height])).split(model.batch)
            masks, scores = map(torch.cat, zip(*(candidates(embedding, batch, inputs) for batch in points), strict=True))
        kept = nms(masks_to_boxes(masks), scores, model.nms_threshold)
        return masks[kept].numpy(), scores[kept].numpy()

    return segment


def _load(model: params.Sam) -> tuple[Any, Any]:
    """The network in single precision, and its image processor.

    Raises:
        VSRError: the weights cannot be read, or are incomplete.
    """
    from safetensors import SafetensorError
    from transformers import Sam2ImageProcessor, Sam2Model, SamImageProcessor, SamModel
    from transformers.utils import logging

    logging.disable_progress_bar()
    logging.set_verbosity_error()  # SAM 2 is published as a video model; single frames do not need its memory weights
    folder = weights.resolve(model.weights)
    kind: Any = SamModel if model.backend == "sam" else Sam2Model
    options: dict[str, Any] = {
        "local_files_only": True,
        "use_safetensors": True,
        "dtype": torch.float32,
        "output_loading_info": True,
    }
    try:
        network, loaded = kind.from_pretrained(folder, **options)
    except (OSError, ValueError, RuntimeError, SafetensorError) as error:
        reason = " ".join(str(error).split())[:200]
        raise VSRError(f"the weights in {folder} cannot be read as {kind.__name__} ({reason}): download them again.") from error
    if missing := sorted(loaded["missing_keys"]):
        raise VSRError(
            f"{folder / 'model.safetensors'} lacks {len(missing)} of the parameters of {kind.__name__}, first {missing[0]}: "
            "download it again, or use a folder with all parameters."
        )
    if model.side not in (None, network.config.prompt_encoder_config.image_size):
        network = _for_side(network, model)
    side = network.config.prompt_encoder_config.image_size
    square = {"height": side, "width": side}
    if model.backend == "sam":
        return network.eval(), SamImageProcessor(size={"longest_edge": side}, pad_size=square)
    return network.eval(), Sam2ImageProcessor(size=square)


def _for_side(network: Any, model: params.Sam) -> Any:
    """The network for frames that are resized to `model.side`. SAM's learnt positions are interpolated, as for any vision transformer
    (Dosovitskiy et al., ICLR 2021, Sec. 3.2); SAM 2 interpolates its own."""
    config, side = copy.deepcopy(network.config), model.side
    assert side
    vision, prompts = config.vision_config, config.prompt_encoder_config
    if model.backend == "sam":
        vision.image_size, prompts.image_embedding_size = side, side // prompts.patch_size
    else:
        vision.backbone_feature_sizes = [
            [length * side // prompts.image_size for length in size] for size in vision.backbone_feature_sizes
        ]
    prompts.image_size = side
    resized, state = type(network)(config), network.state_dict()
    for name, wanted in resized.state_dict().items():
        if wanted.shape == state[name].shape:
            continue
        if wanted.dim() == 4:  # absolute positions, (1, H, W, C)
            state[name] = F.interpolate(state[name].movedim(3, 1), wanted.shape[1:3], mode="bicubic", antialias=True).movedim(
                1, 3
            )
        else:  # relative ones, (2 H - 1, C)
            state[name] = F.interpolate(state[name].T[None], len(wanted), mode="linear", align_corners=True)[0].T
    resized.load_state_dict(state)
    return resized
