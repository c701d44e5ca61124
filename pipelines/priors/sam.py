"""Automatic mask generation by Segment Anything 1 or 2, with the networks of transformers."""

from __future__ import annotations

import copy
from collections.abc import Callable
from typing import Any

import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor

from pipelines import params, weights
from pipelines.priors.sam_decoder import Decoder
from pipelines.priors.sam_encoder import Encoder
from pipelines.support.errors import VSRError


def segmenter(
    model: params.Sam, device: str
) -> Callable[[np.ndarray], tuple[np.ndarray, np.ndarray]]:
    """Load SAM as a `masks.Segmenter` that works like the authors' generator without crops.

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
    from torchvision.ops import masks_to_boxes, nms

    network, processor = _load(model)
    network.to(device)
    encode = _encoder(network, model)
    side = network.config.prompt_encoder_config.image_size
    cells = (torch.arange(model.points_per_side) + 0.5) / model.points_per_side
    grid = torch.stack(torch.meshgrid(cells, cells, indexing="xy"), -1).reshape(-1, 1, 2)

    def candidates(
        decoder: Decoder, points: Tensor, sizes: dict[str, Tensor]
    ) -> tuple[Tensor, Tensor]:
        """Return the masks (K, H, W) for points (P, 1, 2) that pass both thresholds, with IoU."""
        predict = decoder.three_each if model.masks_per_point > 1 else decoder.one_each
        logits, scores = predict(points[None].to(device), model.pred_iou_threshold)
        if not len(scores):
            return torch.zeros(
                0, *sizes["original_sizes"][0].tolist(), dtype=torch.bool
            ), torch.zeros(0)
        logits = processor.post_process_masks([logits[None]], **sizes, binarize=False)[0][0]
        stable = (logits > 1).sum((1, 2)) / (logits > -1).sum((1, 2)) >= model.stability_threshold
        return (logits[stable] > 0).cpu(), scores[stable.cpu()]

    @torch.inference_mode()
    def segment(frame: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        inputs = processor(
            images=torch.tensor(frame).permute(2, 0, 1),
            input_data_format="channels_first",
            return_tensors="pt",
        )
        pixels = inputs.pop("pixel_values")
        # SAM pads the frame to a square, SAM 2 stretches it.
        height, width = (
            inputs["reshaped_input_sizes"][0].tolist()
            if "reshaped_input_sizes" in inputs
            else (side, side)
        )
        # With TensorFloat-32 the edges of masks would differ from those computed on a CPU.
        with torch.backends.cudnn.flags(enabled=True, deterministic=True, allow_tf32=False):
            decoder = Decoder(network, encode(pixels.to(device)))
            points = (grid * torch.tensor([width, height])).split(model.batch)
            masks, scores = map(
                torch.cat,
                zip(*(candidates(decoder, batch, inputs) for batch in points), strict=True),
            )
        kept = nms(masks_to_boxes(masks), scores, model.nms_threshold)
        return masks[kept].numpy(), scores[kept].numpy()

    return segment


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
    from transformers.utils import logging

    logging.disable_progress_bar()
    # SAM 2 is published as a video model, and single frames do not use its memory weights: silence
    # the warning about them.
    logging.set_verbosity_error()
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
