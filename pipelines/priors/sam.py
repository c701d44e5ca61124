"""Automatic mask generation by Segment Anything 1 or 2, with the networks of transformers."""

from __future__ import annotations

import copy
import logging
import math
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager
from functools import cache
from itertools import islice
from typing import Any

import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor
from torch.nn.attention import SDPBackend, sdpa_kernel

from pipelines import params, weights
from pipelines.priors.feeding import computed_on
from pipelines.priors.precision import HalfPrecision
from pipelines.priors.products import use_onednn
from pipelines.priors.sam_decoder import Decoder
from pipelines.priors.sam_encoder import Encoder
from pipelines.support.errors import VSRError
from pipelines.support.machine.memory import is_out_of_gpu_memory
from pipelines.support.machine.uploads import gpu_module

log = logging.getLogger(__name__)

PIXELS_ON_GPU = 4 * 1024**2
"""A GPU encodes frames together until they have so many pixels at the network's size."""

MAX_FRAMES = 16
"""The most frames that are encoded together."""

POINTS_ON_GPU = 64
"""A GPU decodes so many points together if they fit, even if the prior's `batch` is lower."""

_ATTENTION = [SDPBackend.FLASH_ATTENTION, SDPBackend.EFFICIENT_ATTENTION, SDPBackend.MATH]
"""Without cuDNN's, which builds a kernel for every new shape, and so for the end of most clips."""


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
        self.precision = HalfPrecision(device)
        """Of the image encoder. The decoder, whose scores choose among the masks, has float32."""
        self._network, self._processor = _load(model)
        use_onednn(self._network.to(device))
        self._encoder = _encoder(self._network, model)
        self._side = self._network.config.prompt_encoder_config.image_size
        self._frames, self._points = 1, model.batch
        if gpu_module(torch.device(device)) is not None:
            self._frames = min(MAX_FRAMES, math.ceil(PIXELS_ON_GPU / self._side**2))
            self._points = max(model.batch, POINTS_ON_GPU)
        statistics = torch.tensor([self._processor.image_mean, self._processor.image_std])
        self._mean, self._deviation = (statistics * 255).to(device)[..., None, None]
        cells = (torch.arange(model.points_per_side) + 0.5) / model.points_per_side
        self._grid = torch.stack(torch.meshgrid(cells, cells, indexing="xy"), -1).reshape(-1, 1, 2)

    def stream(self, frames: Iterable[np.ndarray]) -> Iterator[tuple[np.ndarray, np.ndarray]]:
        """Yield what a `masks.Segmenter` returns for each of the frames, which have one size."""
        source, sizes = iter(frames), dict[str, Tensor]()

        def batches() -> Iterator[Tensor]:
            while batch := list(islice(source, self._frames)):
                # The host resizes, because a GPU rounds bytes differently.
                inputs = self._processor(
                    images=[torch.tensor(frame).permute(2, 0, 1) for frame in batch],
                    input_data_format="channels_first",
                    return_tensors="pt",
                    do_rescale=False,
                    do_normalize=False,
                    do_pad=False,
                )
                resized = inputs.pop("pixel_values")
                sizes.update({name: values[:1] for name, values in inputs.items()})
                yield resized

        encoded = computed_on(self._device, lambda batch: (batch, self._encode(batch)), batches())
        for resized, levels in encoded:
            if self.precision.overflowed(levels):
                levels = self._encode(resized)
            for index in range(len(resized)):
                yield self._segment([level[index, None] for level in levels], sizes)

    @torch.inference_mode()
    def _encode(self, resized: Tensor) -> list[Tensor]:
        """Return the embeddings of frames (N, 3, h, w) uint8, whose longer side is the network's."""
        count, _, height, width = resized.shape
        if count <= self._frames:
            try:
                pixels = (resized.float() - self._mean) / self._deviation
                pixels = F.pad(pixels, (0, self._side - width, 0, self._side - height))
                with _as_on_cpu(), self.precision.autocast(), sdpa_kernel(_ATTENTION):
                    return [level.float() for level in self._encoder(pixels)]
            except RuntimeError as error:
                if count == 1 or not is_out_of_gpu_memory(error):
                    raise
            self._frames = count // 2
            log.warning(f"{self._device} lacks the memory for {count} frames: SAM takes fewer")
        parts = [self._encode(part) for part in resized.split(self._frames)]
        return [torch.cat(level) for level in zip(*parts, strict=True)]

    @torch.inference_mode()
    def _segment(
        self, embeddings: list[Tensor], sizes: dict[str, Tensor]
    ) -> tuple[np.ndarray, np.ndarray]:
        """Return the masks and scores of one frame, whose `sizes` are the processor's."""
        from torchvision.ops import masks_to_boxes, nms

        masks, scores = self._of_grid(embeddings, sizes)
        kept = nms(masks_to_boxes(masks).cpu(), scores, self._model.nms_threshold)
        return masks[kept].cpu().numpy(), scores[kept].numpy()

    def _of_grid(self, embeddings: list[Tensor], sizes: dict[str, Tensor]) -> tuple[Tensor, Tensor]:
        """Return the `_candidates` of all points of the grid."""
        # SAM pads the frame to a square, SAM 2 stretches it.
        height, width = sizes.get("reshaped_input_sizes", torch.full((1, 2), self._side))[0]
        points = (self._grid * torch.stack([width, height])).split(self._points)
        try:
            with _as_on_cpu():
                decoder = Decoder(self._network, embeddings)
                found = [self._candidates(decoder, batch, sizes) for batch in points]
            masks, scores = map(torch.cat, zip(*found, strict=True))
            return masks, scores
        except RuntimeError as error:
            if self._points == self._model.batch or not is_out_of_gpu_memory(error):
                raise
        log.warning(f"{self._device} lacks the memory for {self._points} points: SAM takes fewer")
        self._points = max(self._model.batch, self._points // 2)
        return self._of_grid(embeddings, sizes)

    def _candidates(
        self, decoder: Decoder, points: Tensor, sizes: dict[str, Tensor]
    ) -> tuple[Tensor, Tensor]:
        """Return the masks for points (P, 1, 2) that pass both thresholds, with their IoU.

        The masks (K, H, W) are on the device, and the IoU (K,) is on the CPU.
        """
        model = self._model
        predict = decoder.three_each if model.masks_per_point > 1 else decoder.one_each
        logits, scores = predict(points[None].to(self._device), model.pred_iou_threshold)
        if not len(scores):
            height, width = sizes["original_sizes"][0].tolist()
            return torch.zeros(0, height, width, dtype=torch.bool, device=self._device), scores
        logits = self._processor.post_process_masks([logits[None]], **sizes, binarize=False)[0][0]
        stability = (logits > 1).sum((1, 2)) / (logits > -1).sum((1, 2))
        stable = (stability.cpu() >= model.stability_threshold).nonzero()[:, 0]
        return logits[stable] > 0, scores[stable]


def _as_on_cpu() -> AbstractContextManager[object]:
    """Make cuDNN repeatable, and keep it from rounding float32 to TensorFloat-32."""
    return torch.backends.cudnn.flags(enabled=True, deterministic=True, allow_tf32=False)


def _encoder(network: Any, model: params.Sam) -> Callable[[Tensor], list[Tensor]]:
    """Return a function from frames (N, 3, side, side) to their embeddings, the finest first."""
    if model.backend == "sam2":
        return Encoder(network)
    for layer in network.vision_encoder.layers:
        # It indexes constants with a tensor of the host, which makes every layer wait for a GPU.
        layer.attn.get_rel_pos = cache(layer.attn.get_rel_pos)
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
