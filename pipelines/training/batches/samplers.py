"""Sources of training clips: stored LR clips, or HR clips that are degraded anew in every step."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import cache
from typing import Protocol

import numpy as np
import torch
from torch import Tensor

from models.common.threads import use_one_core
from pipelines.clips import fit
from pipelines.clips.store import Clip, Store
from pipelines.degradations import recipes
from pipelines.degradations.draw import (
    all_steps,
    draw,
    hr_frames_needed,
    rng,
    scale_of,
    time_scale_of,
)
from pipelines.degradations.steps.bicubic import Bicubic
from pipelines.degradations.steps.sharpen import unsharp
from pipelines.params import Range, Recipe, Training
from pipelines.params.own_code import entries_in
from pipelines.priors.kinds import KINDS, mirror_in_time
from pipelines.support.console.notes import Note
from pipelines.support.errors import VSRError
from pipelines.support.machine.uploads import to_device
from pipelines.training import validation
from pipelines.training.batches.augmentation import Augmentations
from pipelines.training.batches.batch import CPU, Batch, as_tensor, stack
from pipelines.training.batches.clip_sets import Cuts
from pipelines.training.batches.crops import HRCrops, Origin, PairCrops, to_tensor
from pipelines.training.batches.pair_checks import check_prior, common_scale
from pipelines.training.batches.prefetch import send
from pipelines.training.batches.processes import SampleProcesses
from pipelines.training.batches.registration import CENTRED
from pipelines.training.batches.windows import Window, generator

SHARPENED = "sharpened"
"""The name of the sharpened HR frames in a batch."""


@dataclass(frozen=True)
class View:
    """A clip to validate on at a scale. `shown` says whether to log its frames."""

    clip: Clip
    scale: float
    shown: bool


class Source(Protocol):
    """Provides aligned LR and HR clips.

    `scale` is the ratio of the HR to the LR size, None if it changes from step to step.
    `time_scale` is the number of HR frames from one LR frame to the next. `views` are the clips to
    validate on, ordered by scale. A source may also have `notes`, which name the training clips
    that it does not draw from, `processes`, the `SampleProcesses` that run a user's code, and
    `clip_of(step, index)`, which returns the name of the clip that a sample is cropped from.
    """

    scale: float | None
    time_scale: int
    views: list[View]

    def batch(self, step: int, indices: Iterable[int], device: torch.device) -> Batch:
        """Return the samples of a step, see `task_protocol.Task.batch`.

        Returns:
            `lr` (N, T, 3, h, w) and `hr` (N, time_scale (T - 1) + 1, 3, H, W), float32 RGB in
            [0, 1]; the priors (N, T, C, h, w) by name; `sharpened`, shaped like `hr`, if the
            recipe's losses compare with sharpened HR frames; `between`, the LR frames before every
            `time_scale`-th was selected, if frames are dropped in the training step. With
            `mirror`, clips are followed by their reverse, (N, 2T, ...).
        """
        ...

    def middle(self, view: View, device: torch.device) -> Batch:
        """Return a view's centre crop in space and time, with the keys of `batch` but no N axis."""
        ...


class Stored:
    """A training source that crops stored LR clips with their HR clips and priors.

    Args:
        training: the recipe.
        hr, lr, priors, cuts, held_frames: as `PairCrops`. The split `train` must have clips.
            Validation uses the held-out clips if there are any, else those of `validation.clips`.

    Raises:
        VSRError: the stores do not belong together, or do not fit the recipe.
    """

    def __init__(
        self,
        training: Training,
        hr: Store,
        lr: Store,
        priors: Mapping[str, Store] | None = None,
        cuts: Cuts | None = None,
        held_frames: int | None = None,
    ) -> None:
        self._hr = hr
        self._lr = lr
        self._priors = priors or {}
        self._training = training
        self._crops = PairCrops(
            hr,
            lr,
            split="train",
            crop=training.crop,
            clip_length=training.clip_length,
            seed=training.seed,
            priors=self._priors,
            flips=training.allowed_flips,
            reverse=bool(training.reverse),
            intervals=training.intervals or (1,),
            hold_out=training.selects,
            cuts=cuts,
            keep_misregistration=bool(training.keep_misregistration),
            held_frames=held_frames,
        )
        self.clip_set = self._crops.clip_set
        self.notes = self._crops.notes
        if set(self._crops.offsets.found.values()) != {CENTRED}:
            self.notes += _off_centre_notes(training)
        self.moved_by_flips = self._crops.moved_by_flips
        clips = self._crops.clip_set.held_out or validation.clips(lr)
        self.scale: float | None = self._crops.scale
        self.time_scale = self._crops.time_scale
        if common_scale(hr, clips, str(lr.path)) != (self.scale, self.time_scale):
            raise VSRError(
                f"the clips of {lr.path} have several scales: training needs a degradation with "
                "one integer scale."
            )
        for clip in clips:
            for name, prior in self._priors.items():
                check_prior(name, prior, lr, clip)
        self.views = [
            View(clip, self._crops.scale, index < validation.SHOWN)
            for index, clip in enumerate(clips)
        ]
        self._augmentations = Augmentations(training.augment or ())
        self._augmentations.load()
        self.processes = SampleProcesses(self._augment) if training.augment else None

    def batch(self, step: int, indices: Iterable[int], device: torch.device = CPU) -> Batch:
        if self.processes is None:
            samples = [self._crops.compact(step, index) for index in indices]
        else:
            jobs = ((self._crops.compact(step, index), step, index) for index in indices)
            samples = [sample for sample, _ in self.processes.map(jobs)]
        batch = send(stack(samples), device)
        return mirrored(batch) if self._training.mirror else batch

    def clip_of(self, step: int, index: int) -> str:
        return self._crops.clip_of(step, index)

    def origin_of(self, step: int, index: int) -> Origin:
        return self._crops.origin_of(step, index)

    def _augment(self, crop: Batch, step: int, index: int) -> tuple[Batch, None]:
        seed = _augmentation_seed(self._training, step, index)
        return self._augmentations.after(crop, seed), None

    def middle(self, view: View, device: torch.device = CPU) -> Batch:
        validate_on = self._training.validate_on
        window = Window.middle(
            view.clip,
            self._training.validated_frames,
            validate_on.crop if validate_on else validation.SIDE,
        ).on_grid(self._crops.stride)
        hr_frames = fit.spanned(view.clip, window.frames)
        clip = {
            "lr": to_tensor(window.read(self._lr)),
            "hr": to_tensor(window.read(self._hr, self._crops.scale, hr_frames)),
        }
        clip |= {
            name: as_tensor(window.read_prior(name, store)) for name, store in self._priors.items()
        }
        return to_device(clip, device)


class Degraded:
    """A training source that degrades HR crops on the fly, with new random parameters for each.

    The recipe's `degradation` runs on the CPU, whatever the device: on a GPU, its steps would make
    the host wait hundreds of times for every sample.

    If its bicubic step has a range of scales, one is drawn uniformly for all clips of a step. LR
    crops have the side `crop` at every scale.

    Sources: Hu et al., "Meta-SR", CVPR 2019, Sec. 4.1, for one scale per batch; Chen et al.,
    "Learning Continuous Image Representation with Local Implicit Image Function", CVPR 2021, Sec.
    4.1, for LR crops of one size.

    Args:
        training: the recipe, with a `degradation`.
        hr: store with clips in the split `train`. Validation clips are chosen as in `Stored`.
        cuts: the scene cuts that no crop may span.

    Raises:
        VSRError: this machine lacks a program that the degradation needs, the degradation does not
            fit the clips, or it drops frames and has a step that cannot be repeated on the dropped
            ones.
    """

    def __init__(self, training: Training, hr: Store, cuts: Cuts | None = None) -> None:
        assert training.degradation is not None
        self._steps, self._training, self._hr = training.degradation, training, hr
        self._range = training.scales
        self._cores = torch.get_num_threads()
        recipes.check(self._steps)
        low, high = (
            (self._range.low, self._range.high) if self._range else (_scale(self._steps),) * 2
        )
        self.scale = None if self._range else low
        self.time_scale = time_scale_of(self._steps)
        side = self._hr_side(high)
        frames = hr_frames_needed(self._steps, training.clip_length)
        self._crops = HRCrops(
            hr,
            split="train",
            clip_length=frames,
            seed=training.seed,
            side=self.side,
            flips=training.allowed_flips,
            reverse=bool(training.reverse),
            intervals=training.intervals or (1,),
            hold_out=training.selects,
            cuts=cuts,
            largest=(side, f"`crop` {training.crop} at scale {high:g}"),
        )
        # Degrade one black clip now, to see whether the steps give LR crops of the right size.
        black = torch.zeros(frames, 3, side, side, dtype=torch.uint8)
        trial, _ = self._pair(np.random.default_rng(0), black, side / training.crop, 25)
        if trial["lr"].shape[-1] != training.crop:
            raise VSRError(
                "a `degradation` with a range of scales may have no other step that resizes "
                "frames: remove that step."
            )
        self.clip_set = self._crops.clip_set
        self.notes = list(self.clip_set.notes)
        if any(getattr(step, "convention", None) == "duf" for step in all_steps(self._steps)):
            self.notes += _off_centre_notes(training)
        clips = self._crops.clip_set.held_out or validation.clips(hr)
        scales = _integer_scales(self._range) if self._range else [low]
        self.views: list[View] = []
        for scale in scales:
            for index, clip in enumerate(clips):
                shown = scale == scales[-1] and index < validation.SHOWN
                self.views.append(View(clip, scale, shown))
        self._augmentations = Augmentations(training.augment or ())
        self._augmentations.load()
        has_own_code = training.augment or any(entries_in(self._steps))
        self.processes = SampleProcesses(self._degrade) if has_own_code else None

    def side(self, step: int) -> int:
        """Return the side of the HR crops at a step, in pixels: `crop` times that step's scale."""
        if self._range is None:
            assert self.scale is not None
            return self._hr_side(self.scale)
        # The fourth number separates this draw from those of the crops, which use three.
        drawn = generator(self._training.seed, step, 0, 1).uniform(
            self._range.low, self._range.high
        )
        return round(self._training.crop * drawn)

    def batch(self, step: int, indices: Iterable[int], device: torch.device = CPU) -> Batch:
        return send(stack(pair for pair, _ in self._compacts(step, indices, device)), device)

    def clip_of(self, step: int, index: int) -> str:
        return self._crops.clip_of(step, index)

    def sample(
        self, step: int, index: int, device: torch.device = CPU
    ) -> tuple[Batch, recipes.DrawnRecipe]:
        """Return one sample of a step, without the N axis, and its drawn degradation parameters."""
        ((pair, drawn),) = self._compacts(step, [index], CPU)
        return send(pair, device), drawn

    def _compacts(
        self, step: int, indices: Iterable[int], device: torch.device
    ) -> Iterable[tuple[Batch, recipes.DrawnRecipe]]:
        """Crop and degrade the samples `indices` of a step; return each with its drawn parameters.

        The samples stay on the CPU, with uint8 frames. If the recipe has a user's code, they are
        made in other processes. Otherwise they are made in a pool of threads if the training's
        `device` is a GPU, and in the calling thread if the training needs the CPU for itself.
        """
        if self.processes is not None:
            return self.processes.map(self._crop(step, index) for index in indices)

        def compact(index: int) -> tuple[Batch, recipes.DrawnRecipe]:
            return self._degrade(*self._crop(step, index))

        if device.type == "cpu":
            return map(compact, indices)
        return _threads(self._cores).map(compact, indices)

    def _crop(self, step: int, index: int) -> tuple[Batch, int, int, float]:
        """Read the HR crop of a sample, and return the arguments of `_degrade`."""
        clip, hr = self._crops.sample(step, index)
        return {"hr": hr}, step, index, self._hr.clips[clip].attributes.fps

    def _degrade(
        self, crop: Batch, step: int, index: int, fps: float
    ) -> tuple[Batch, recipes.DrawnRecipe]:
        """Augment and degrade an HR crop; return the sample and the drawn parameters."""
        seed = _augmentation_seed(self._training, step, index)
        hr = self._augmentations.before(crop["hr"], seed)
        random = generator(self._training.seed, step, index, 2)
        scale = hr.shape[-1] / self._training.crop
        # Mirror before degrading, so that the degradation's parameters keep changing over the
        # reversed half (RealBasicVSR, Sec. 5).
        if self._training.mirror:
            hr = torch.cat([hr, hr.flip(0)])
        pair, drawn = self._pair(random, hr, scale, fps)
        return self._augmentations.after(pair, seed), drawn

    def middle(self, view: View, device: torch.device = CPU) -> Batch:
        multiple = int(view.scale) if view.scale.is_integer() else 1
        frames = hr_frames_needed(self._steps, self._training.validated_frames)
        validate_on = self._training.validate_on
        window = Window.middle(
            view.clip,
            frames,
            round(validate_on.crop * view.scale) if validate_on else validation.SIDE,
            multiple,
        )
        hr = torch.from_numpy(window.read(self._hr)).permute(0, 3, 1, 2)
        random = rng("validation", view.clip.name)
        fps = view.clip.attributes.fps
        return send(
            self._pair(random, hr, view.scale, fps, self._training.validated_frames)[0], device
        )

    def _hr_side(self, scale: float) -> int:
        """Return the side of the HR crops at a scale, in pixels.

        It is rounded up so that the HR crop covers the LR crop, or to the nearest pixel if scales
        are drawn from a range.
        """
        side = self._training.crop * scale
        return round(side) if self._range else math.ceil(side - 1e-9)

    def _pair(
        self,
        random: np.random.Generator,
        hr: Tensor,
        scale: float,
        fps: float,
        frames: int | None = None,
    ) -> tuple[Batch, recipes.DrawnRecipe]:
        """Degrade an HR clip (T, 3, H, W) uint8 RGB; return the sample and the drawn parameters.

        The sample is ready for `send`. It has at most `frames` LR frames, by default as many as a
        training crop.

        LR frames are computed in double precision and rounded to uint8. The sharpened HR frames are
        the output of the degradation's first step, which is not rounded: they are float32 in
        [0, 1].
        """
        height, width = hr.shape[-2:]
        drawn = draw(_with_scale(self._steps, scale), random, len(hr), (height, width), fps)
        kept = recipes.hr_indices(drawn)[
            : frames or self._training.clip_length * (1 + self._training.mirror)
        ]
        spanned = hr[kept[0] : kept[-1] + 1]
        height, width = drawn["crop"]
        pair = {"hr": spanned[..., :height, :width]}
        if self._training.sharpened:
            sharpen, *rest = drawn["steps"]
            sharp = unsharp(
                hr[..., :height, :width].double(),
                sharpen["weight"],
                sharpen["radius"],
                sharpen["threshold"],
            )
            pair[SHARPENED] = sharp[kept[0] : kept[-1] + 1].float() / 255
            pair["lr"] = _levels({**drawn, "steps": rest}, sharp)[: len(kept)]
        else:
            pair["lr"] = _levels(drawn, hr)[: len(kept)]
        if self.time_scale > 1:
            pair["between"] = _levels(
                recipes.spatial_steps(drawn, (hr.shape[-2], hr.shape[-1])), spanned
            )
        return pair, drawn


@cache
def _threads(cores: int) -> ThreadPoolExecutor:
    """Return a shared pool of `cores` threads, in each of which torch uses one core.

    Most steps of a degradation are too small to gain from several cores.
    """
    return ThreadPoolExecutor(cores, "degrading", initializer=use_one_core)


def _off_centre_notes(training: Training) -> list[Note]:
    """Return a note on each augmentation that could move off-centre LR frames against HR."""
    notes = []
    for entry in training.augment or ():
        if entry.when != "before" and {"lr", "hr"} <= entry.parts:
            notes.append(
                Note(
                    f"its LR pixels are not centred on their HR blocks, so {entry.code} must not "
                    "mirror or rotate: use `flips` or `when: before` for that"
                )
            )
    return notes


def _augmentation_seed(training: Training, step: int, index: int) -> list[int]:
    """Return the seed of the augmentations of sample `index` in the batch of `step`.

    The fourth number separates these draws from those of crops, scales and degradations.
    """
    return [training.seed, step, index, 3]


def _levels(drawn: recipes.DrawnRecipe, clip: Tensor) -> Tensor:
    """Apply a drawn degradation to a clip in double precision, and return uint8 frames."""
    return recipes.apply(drawn, clip.double()).byte()


def mirrored(batch: Batch) -> Batch:
    """Append the time-reversed copy to every clip and prior: (N, T, ...) becomes (N, 2T, ...)."""
    doubled = {}
    for name, clips in batch.items():
        if name in KINDS:
            doubled[name] = mirror_in_time(name, clips)
        else:
            doubled[name] = torch.cat([clips, clips.flip(1)], dim=1)
    return doubled


class MetaTasks(Degraded):
    """A source of tasks for meta-learning (Ada-VSR, ACM MM 2021, Sec. 3.1).

    Each task is a clip with its own degradation, plus its LR clip degraded once more, on which the
    network adapts.

    Args:
        training, hr, cuts: as `Degraded`.

    Raises:
        VSRError: as `Degraded` and `check_meta_crop`.
    """

    def __init__(self, training: Training, hr: Store, cuts: Cuts | None = None) -> None:
        super().__init__(training, hr, cuts)
        check_meta_crop(training, self.scale)

    def batch(self, step: int, indices: Iterable[int], device: torch.device = CPU) -> Batch:
        """Return the samples of `Degraded`, with the tensors for the inner loop; see `task_batch`."""
        tasks = []
        for sample, drawn in self._compacts(step, indices, device):
            clip = sample["lr"]
            inner = _levels(recipes.spatial_steps(drawn, (clip.shape[-2], clip.shape[-1])), clip)
            side = inner.shape[-2], inner.shape[-1]
            inner_lr = _levels(recipes.temporal_steps(drawn, side), inner)
            sample = send(sample | {"inner": inner, "inner_lr": inner_lr}, device)
            tasks.append((sample, drawn["time"]["first"]))
        return task_batch(tasks)


def check_meta_crop(training: Training, scale: float | None) -> int:
    """Check that a recipe's LR crops can be downscaled a second time, and return the scale.

    Raises:
        VSRError: the clips have no single integer scale that divides the LR crops.
    """
    if scale is None or scale != round(scale) or training.crop % round(scale):
        raise VSRError(
            f"meta-learning downscales LR crops of `crop` {training.crop} a second time: set "
            "`crop` to a multiple of the scale of the `degradation`, which must be a single "
            "integer."
        )
    return round(scale)


def task_batch(tasks: Iterable[tuple[Batch, int]]) -> Batch:
    """Join the tasks of a step of meta-learning.

    Args:
        tasks: pairs of a sample and a number. Besides the keys of a `Source`, the sample has
            `inner`, its LR clip downscaled again by the same kernel (t, 3, h / scale, w / scale),
            and `inner_lr`, the frames of `inner` that are left when frames are dropped again. The
            number is the index in `inner` of the first of these.

    Returns:
        The keys of each sample, and its number as `inner_first`, on the CPU. Samples keep different
        numbers of frames, so they are not stacked: each key is prefixed with the position of its
        sample and a dot, as in `0.inner`.
    """
    batch: Batch = {}
    for place, (sample, first) in enumerate(tasks):
        batch |= {f"{place}.{name}": value for name, value in sample.items()}
        batch[f"{place}.inner_first"] = torch.tensor([first])
    return batch


def source(
    training: Training,
    hr: Store,
    lr: Store | None,
    priors: Mapping[str, Store],
    cuts: Cuts | None = None,
    held_frames: int | None = None,
) -> Stored | Degraded:
    """Create the source of training clips for a recipe.

    A recipe without a `degradation` gets `Stored`, which crops the store `lr` and the `priors`. One
    with a `degradation` gets `Degraded`, or `MetaTasks` if it also has `meta`; `lr` must then be
    None and `priors` empty. `cuts` are the scene cuts that no crop may span, and `held_frames` is
    that of `Stored`.

    Raises:
        VSRError: as `Stored` and `Degraded`, or the stores do not fit the recipe.
    """
    if training.degradation is not None:
        if lr is not None or priors:
            raise VSRError(
                "the recipe degrades HR clips in every step and cannot use stored LR clips or "
                "priors: train without them, or remove `degradation` from the recipe."
            )
        return MetaTasks(training, hr, cuts) if training.meta else Degraded(training, hr, cuts)
    if lr is None:
        raise VSRError(
            "there are no LR clips and the recipe has no `degradation`: add one, or train on a "
            "pair."
        )
    return Stored(training, hr, lr, priors, cuts, held_frames)


def _with_scale(steps: Recipe, scale: float) -> Recipe:
    """Return a copy of the degradation with `scale` in place of its range of scales."""
    fixed = []
    for step in steps:
        if isinstance(step, Bicubic) and isinstance(step.scale, Range):
            step = step.model_copy(update={"scale": scale})
        fixed.append(step)
    return fixed


def _scale(steps: Recipe) -> float:
    """Return the scale of a degradation, which must be the same for both axes."""
    vertical, horizontal = scale_of(steps)
    if vertical != horizontal:
        raise VSRError(
            f"the recipe's `degradation` has the scales {vertical:g} and {horizontal:g}: train "
            "with one scale for both axes."
        )
    return vertical


def _integer_scales(scales: Range) -> list[float]:
    """Return the scales to validate at: the integers in the range, from 2 upwards."""
    integers = [
        float(scale) for scale in range(max(2, math.ceil(scales.low)), math.floor(scales.high) + 1)
    ]
    if not integers:
        raise VSRError(
            f"the range of scales from {scales.low:g} to {scales.high:g} has no integer to "
            "validate at: include one of at least 2."
        )
    return integers
