"""Priors, and the models that compute them."""

from __future__ import annotations

import re
from typing import Annotated, Literal

from pydantic import AfterValidator, BeforeValidator, ConfigDict, Field, PositiveFloat, PositiveInt

from pipelines.params import prior_presets
from pipelines.params.base import Name, Names, Strict, optional
from pipelines.params.own_code import OwnCode
from pipelines.params.side import GivenPrior

MAX_MASKS = 64
"""The channels that networks have for masks, see `MASK_CHANNELS` in `models.common.priors`."""

Masks = Annotated[int, Field(ge=1, le=MAX_MASKS)]
"""Maximum number of masks per frame."""

Threshold = Annotated[float, Field(gt=0, le=1)]
"""A threshold on a ratio of areas, such as an IoU. transformers treats 0 as no filter."""

NO_PRIOR = "none"
"""The prior of methods that use none."""

MAX_PRIORS = 4
"""The most priors of one method. dvc.yaml has a dependency for each."""


def _check_priors(names: list[str]) -> list[str]:
    if NO_PRIOR in names and len(names) > 1:
        raise ValueError(f"{NO_PRIOR!r} means that there is no prior: remove it")
    if len(names) > MAX_PRIORS:
        raise ValueError(f"a method has at most {MAX_PRIORS} priors: join some of your own in one")
    return names


def _shortest(names: str | list[str]) -> str | list[str]:
    """Spell a list of one prior like its name, and an empty list like `none`."""
    if isinstance(names, str) or len(names) > 1:
        return names
    return names[0] if names else NO_PRIOR


PriorNames = Annotated[
    Name | Annotated[Names, AfterValidator(_check_priors)], AfterValidator(_shortest)
]
"""The `prior` of a method: one name, or several as in `[sam, raft]`."""


def names_in(prior: str | list[str]) -> list[str]:
    """The `prior` of a method as a list, which is empty for `none`."""
    if isinstance(prior, list):
        return prior
    return [] if prior == NO_PRIOR else [prior]


class Sam(Strict):
    """Masks by Segment Anything (SAM) or SAM 2, through transformers.

    The network is prompted with a grid of points. Of the masks that pass the thresholds, the
    `max_masks` largest are kept. `weights` is the name of published weights, or a local folder in
    the format of transformers. `masks_per_point` is 3, parts of different size as in the authors'
    generator, or 1, the mask for an unambiguous prompt. `batch` is the number of points per pass of
    the mask decoder. `side` is the side of the square that frames are resized to, by default the
    published 1024; SAM 2 also works on smaller ones, faster.

    The backend `sam` has `sam_vit_b`, `sam_vit_l` and `sam_vit_h`. `sam2` has `sam2.1_hiera_tiny`,
    and the same with `_small`, `_base_plus` and `_large`. Without downloads, put `config.json` and
    `model.safetensors` into a folder of that name in `VSR_WEIGHTS`.
    """

    backend: Literal["sam", "sam2"]
    weights: str
    points_per_side: PositiveInt
    """The number of points along each side of the grid of prompts."""
    masks_per_point: Literal[1, 3]
    pred_iou_threshold: Threshold
    stability_threshold: Threshold
    """The lowest stability of a mask that is kept. The stability is the mask's area at logits above
    1, divided by its area at logits above −1."""
    nms_threshold: Threshold
    """If the bounding boxes of two masks have a higher IoU than this, the worse mask is dropped."""
    max_masks: Masks
    batch: PositiveInt
    side: Annotated[int, Field(ge=128, le=2048, multiple_of=32)] | None = None


class Felzenszwalb(Strict):
    """Masks by Felzenszwalb's graph-based segmentation (scikit-image). It needs no weights.

    `scale`, `sigma` and `min_size` are the arguments of `skimage.segmentation.felzenszwalb`.
    `max_masks` is the highest number of masks per frame.
    """

    backend: Literal["felzenszwalb"]
    scale: PositiveFloat
    sigma: PositiveFloat
    min_size: PositiveInt
    max_masks: Masks


Enlarge = Annotated[int, Field(ge=1, le=8)]
"""The factor by which frames are upsampled before flow is computed. The flow is scaled back to the
size of the frames."""


class Raft(Strict):
    """Optical flow by RAFT, through torchvision.

    RAFT computes features at 1/8 resolution, which is too coarse for small frames: upsample them by
    `enlarge`. `updates` is the number of iterations, `batch` the number of frame pairs per pass of
    the network.

    Use `enlarge: 4` for LR frames of about 96×54 pixels, and 2 for frames of 384×216. The
    correlation volumes take 2 · `batch` · (H · W · `enlarge`² / 64)² · 5.3 bytes.
    """

    backend: Literal["raft"]
    weights: Literal["raft_small", "raft_large"]
    updates: PositiveInt
    enlarge: Enlarge
    batch: PositiveInt


class Dis(Strict):
    """Optical flow by dense inverse search (OpenCV). It needs no weights."""

    backend: Literal["dis"]
    preset: Literal["ultrafast", "fast", "medium"]
    enlarge: Enlarge


class OwnPrior(OwnCode):
    """A prior that your own function or class computes from LR frames, float32 RGB in [0, 1].

    It returns floating-point or boolean values. float16 and booleans are stored in half the space,
    and the network always gets float32. Frames are padded by reflection to multiples of `stride`,
    and crops start at such multiples. The prior is flipped with its frames, but its values do not
    change. If they are vectors, use the keyword and the channels of one of our kinds, such as
    `flow`.

    `vsr restore` computes the prior too, if it runs inside the workspace. The prior's time counts
    in the method's time per frame, but its parameters and operations do not.
    """

    model_config = ConfigDict(serialize_by_alias=True)

    backend: Literal["own"]
    takes: Literal["frame", "clip"]
    """With `frame`, the code maps (N, 3, h, w) to (N, C, h / stride, w / stride). With `clip`, it
    maps (1, T, 3, h, w) to (1, T, C, h / stride, w / stride)."""
    stride_: PositiveInt | None = Field(default=None, alias="stride")
    """For a prior that is smaller than its frames: the side of the square of LR pixels that one
    value describes. Frames are padded to multiples of it before the code gets them."""
    batch: PositiveInt | None = optional()
    """The most frames that your code gets in one call. The default is 1 with `takes: frame`, and
    the whole clip with `takes: clip`."""

    @property
    def stride(self) -> int:
        """The key `stride`, or 1 for a prior of its frames' size."""
        return self.stride_ or 1

    @property
    def frames_per_call(self) -> int | None:
        """The most frames that the code gets in one call; None for the whole clip."""
        return self.batch or (1 if self.takes == "frame" else None)


class PriorShape(Strict):
    """The shape in which a network takes a prior of your own."""

    channels: PositiveInt
    stride: PositiveInt | None = optional()
    """The prior is (channels, h / stride, w / stride) for an LR frame of h × w pixels, or of the
    frame's size without this key. Frames are padded to multiples of the stride."""


_RESERVED = ("lr", "hr", "between", "sharpened", "latents", "size", "kept", "truth", "frames")
"""Names that a training's batch or a network's call already uses for something else."""


def _check_keyword(keyword: str) -> str:
    if not keyword.isidentifier():
        raise ValueError("it must be the name of an argument of the network's `forward`")
    if keyword in _RESERVED:
        raise ValueError("this name is reserved: choose another keyword for the prior")
    return keyword


def _list_to_mapping(priors: object) -> object:
    if isinstance(priors, list) and all(isinstance(name, str) for name in priors):
        return dict.fromkeys(priors)
    return priors


TakenPriors = Annotated[
    dict[Annotated[str, AfterValidator(_check_keyword)], PriorShape | None],
    BeforeValidator(
        _list_to_mapping, json_schema_input_type=dict[str, PriorShape | None] | list[str]
    ),
]
"""The priors that a network takes, by keyword. Our own kinds need no shape."""


def _check_frames(frames: str) -> str:
    if not re.fullmatch(r"hr/[a-z0-9][a-z0-9_]*|lr/[a-z0-9][a-z0-9_]*/[a-z0-9][a-z0-9_]*", frames):
        raise ValueError("it must be 'hr/<corpus>' or 'lr/<corpus>/<degradation>'")
    return frames


class FramesPrior(Strict):
    """A prior to compute: the name of a model in `priors`, and the frames to run it on.

    `frames` is `lr/<corpus>/<degradation>` or `hr/<corpus>`.
    """

    prior: Name
    frames: Annotated[str, AfterValidator(_check_frames)]

    @property
    def corpus(self) -> str:
        return self.frames.split("/")[1]

    @property
    def degradation(self) -> str | None:
        """The degradation of LR frames, None for HR."""
        return (self.frames.split("/") + [None])[2]


MaskModel = Sam | Felzenszwalb
FlowModel = Raft | Dis
Prior = Annotated[
    Sam | Felzenszwalb | Raft | Dis | OwnPrior | GivenPrior,
    Field(discriminator="backend"),
    BeforeValidator(prior_presets.expand),
]
"""A model that computes a prior: masks (SAM, Felzenszwalb), flow (RAFT, DIS), or your own. With
`backend: given`, the prior comes with the corpus instead. The name of a preset, such as `sam2_tiny`,
stands for a whole entry. `{preset: sam2_tiny, batch: 8}` changes single values of it."""
