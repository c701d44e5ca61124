"""Automatic mask generation by Segment Anything 1 or 2, with the networks of transformers."""

from __future__ import annotations

import copy
import logging
import math
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager
from itertools import islice
from typing import Any

import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor

from pipelines import params, weights
from pipelines.priors.feeding import computed_on
from pipelines.priors.products import use_onednn
from pipelines.priors.sam_decoder import Decoder
from pipelines.priors.sam_encoder import Encoder
from pipelines.support.errors import VSRError
from pipelines.support.machine.uploads import gpu_module

log = logging.getLogger(__name__)

PIXELS_ON_GPU = 2 * 1024**2
"""A GPU encodes frames together until they have so many pixels at the network's size."""

MAX_FRAMES = 8
"""The most frames that are encoded together."""


class Segmenter:
    """Finds masks with SAM, like the authors' generator without crops.

    The network is prompted with a grid of points and predicts one or three masks for each. A mask
    is kept if its predicted IoU is above `pred_iou_threshold` and its stability, |logits > 1| /
    |logits > -1|, is at least `stability_threshold`. Non-maximum suppression of the bounding boxes,
    by predicted IoU, removes duplicates.

    The `mask-generation` pipeline of transformers differs: it needs a stability strictly above the
    threshold, and for SAM 2, which stretches frames to a square, it places the points as if the
    aspect ratio were kept.

    Sources: Kirillov et al., "Segment Anything", ICCV 2023, Sec. 5 and App. B; Ravi et al., "SAM 2:
    Segment Anything in Images and Videos", 2024.
    """

    def __init__(self, model: params.Sam, device: str) -> None:
        self._model, self._device = model, device
        self._network, self._processor = _load(model)
        use_onednn(self._network.to(device))
        self._encoder = _encoder(self._network, model)
        self._side = self._network.config.prompt_encoder_config.image_size
        on_gpu = gpu_module(torch.device(device)) is not None
        self._together = min(MAX_FRAMES, math.ceil(PIXELS_ON_GPU / self._side**2)) if on_gpu else 1
        cells = (torch.arange(model.points_per_side) + 0.5) / model.points_per_side
        self._grid = torch.stack(torch.meshgrid(cells, cells, indexing="xy"), -1).reshape(-1, 1, 2)

    def stream(self, frames: Iterable[np.ndarray]) -> Iterator[tuple[np.ndarray, np.ndarray]]:
        """Yield what a `masks.Segmenter` returns for each of the frames, which have one size."""
        source, sizes = iter(frames), dict[str, Tensor]()

        def batches() -> Iterator[Tensor]:
            while batch := list(islice(source, self._together)):
                inputs = self._processor(
                    images=[torch.tensor(frame).permute(2, 0, 1) for frame in batch],
                    input_data_format="channels_first",
                    return_tensors="pt",
                )
                pixels = inputs.pop("pixel_values")
                sizes.update({name: values[:1] for name, values in inputs.items()})
                yield pixels

        for embedded in computed_on(self._device, self._encode, batches()):
            for embeddings in embedded:
                yield self._segment(embeddings, sizes)

    @torch.inference_mode()
    def _encode(self, pixels: Tensor) -> list[list[Tensor]]:
        """Return the embeddings of each of the frames (N, 3, side, side)."""
        try:
            with _as_on_cpu():
                levels = self._encoder(pixels)
            return [[level[index, None] for level in levels] for index in range(len(pixels))]
        except torch.OutOfMemoryError:
            if len(pixels) == 1:
                raise
        log.warning(
            f"{self._device} lacks the memory for {len(pixels)} frames: SAM takes them singly"
        )
        self._together = 1
        return [self._encode(frame)[0] for frame in pixels.split(1)]

    @torch.inference_mode()
    def _segment(
        self, embeddings: list[Tensor], sizes: dict[str, Tensor]
    ) -> tuple[np.ndarray, np.ndarray]:
        """Return the masks and scores of one frame, whose `sizes` are the processor's."""
        from torchvision.ops import masks_to_boxes, nms

        # SAM pads the frame to a square, SAM 2 stretches it.
        height, width = sizes.get("reshaped_input_sizes", torch.full((1, 2), self._side))[0]
        points = (self._grid * torch.stack([width, height])).split(self._model.batch)
        with _as_on_cpu():
            decoder = Decoder(self._network, embeddings)
            found = [self._candidates(decoder, batch, sizes) for batch in points]
        masks, scores = map(torch.cat, zip(*found, strict=True))
        kept = nms(masks_to_boxes(masks), scores, self._model.nms_threshold)
        return masks[kept].numpy(), scores[kept].numpy()

    def _candidates(
        self, decoder: Decoder, points: Tensor, sizes: dict[str, Tensor]
    ) -> tuple[Tensor, Tensor]:
        """Return the masks (K, H, W) for points (P, 1, 2) that pass both thresholds, with IoU."""
        model = self._model
        predict = decoder.three_each if model.masks_per_point > 1 else decoder.one_each
        logits, scores = predict(points[None].to(self._device), model.pred_iou_threshold)
        if not len(scores):
            height, width = sizes["original_sizes"][0].tolist()
            return torch.zeros(0, height, width, dtype=torch.bool), torch.zeros(0)
        logits = self._processor.post_process_masks([logits[None]], **sizes, binarize=False)[0][0]
        stable = (logits > 1).sum((1, 2)) / (logits > -1).sum((1, 2)) >= model.stability_threshold
        return (logits[stable] > 0).cpu(), scores[stable.cpu()]


def _as_on_cpu() -> AbstractContextManager[object]:
    """Switch TensorFloat-32 off, with which the edges of masks would differ from a CPU's."""
    return torch.backends.cudnn.flags(enabled=True, deterministic=True, allow_tf32=False)


def _encoder(network: Any, model: params.Sam) -> Callable[[Tensor], list[Tensor]]:
    """Return a function from frames (N, 3, side, side) to their embeddings, the finest first."""
    if model.backend == "sam2":
        return Encoder(network)
    return lambda pixels: [network.get_image_embeddings(pixels)]


def _load(model: params.Sam) -> tuple[Any, Any]:
    """Load the SAM network in float32, and its image processor.

    Raises:
        VSRError: the weights cannot be read, or are incomplete.
    """
    from safetensors import SafetensorError
    from transformers import Sam2ImageProcessor, Sam2Model, SamImageProcessor, SamModel
    from transformers.utils import logging as library_log

    library_log.disable_progress_bar()
    # SAM 2 is published as a video model, and single frames do not use its memory weights: silence
    # the warning about them.
    library_log.set_verbosity_error()
    folder = weights.resolve(model.weights)
    kind: Any = SamModel if model.backend == "sam" else Sam2Model
    options: dict[str, object] = {
        "local_files_only": True,
        "use_safetensors": True,
        "dtype": torch.float32,
        "output_loading_info": True,
    }
    try:
        network, loaded = kind.from_pretrained(folder, **options)
    except (OSError, ValueError, RuntimeError, SafetensorError) as error:
        reason = " ".join(str(error).split())[:200]
        raise VSRError(
            f"the weights in {folder} cannot be read as {kind.__name__} ({reason}): download them "
            "again."
        ) from error
    if missing := sorted(loaded["missing_keys"]):
        raise VSRError(
            f"{folder / 'model.safetensors'} lacks {len(missing)} of the parameters of "
            f"{kind.__name__}, first {missing[0]}: download it again, or use a folder with all "
            "parameters."
        )
    if model.side not in (None, network.config.prompt_encoder_config.image_size):
        network = _for_side(network, model)
    side = network.config.prompt_encoder_config.image_size
    square = {"height": side, "width": side}
    if model.backend == "sam":
        return network.eval(), SamImageProcessor(size={"longest_edge": side}, pad_size=square)
    return network.eval(), Sam2ImageProcessor(size=square)


def _for_side(network: Any, model: params.Sam) -> Any:
    """Rebuild the network for input frames of `model.side` pixels per side.

    SAM's learned position embeddings are interpolated, as for any vision transformer (Dosovitskiy
    et al., ICLR 2021, Sec. 3.2); SAM 2 interpolates its own.
    """
    config = copy.deepcopy(network.config)
    side = model.side
    assert side
    vision, prompts = config.vision_config, config.prompt_encoder_config
    if model.backend == "sam":
        vision.image_size, prompts.image_embedding_size = side, side // prompts.patch_size
    else:
        vision.backbone_feature_sizes = [
            [length * side // prompts.image_size for length in size]
            for size in vision.backbone_feature_sizes
        ]
    prompts.image_size = side
    resized = type(network)(config)
    state = network.state_dict()
    for name, target in resized.state_dict().items():
        if target.shape == state[name].shape:
            continue
        if target.dim() == 4:  # absolute positions, (1, H, W, C)
            state[name] = F.interpolate(
                state[name].movedim(3, 1), target.shape[1:3], mode="bicubic", antialias=True
            ).movedim(1, 3)
        else:  # relative ones, (2 H - 1, C)
            state[name] = F.interpolate(
                state[name].T[None], len(target), mode="linear", align_corners=True
            )[0].T
    resized.load_state_dict(state)
    return resized
