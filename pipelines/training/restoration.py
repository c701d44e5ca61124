"""Supervised restoration: trains a network to turn LR clips into HR clips.

Source: BasicVSR, CVPR 2021, Sec. 4.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import nullcontext
from functools import partial
from itertools import pairwise
from typing import Any

import numpy as np
import torch
from torch import Tensor, nn

from models import Network
from models.common.padded_priors import repeated, window_of
from pipelines import networks
from pipelines.degradations.draw import hr_frames_needed
from pipelines.params import Training
from pipelines.params.optimisation import OwnLoss
from pipelines.restoring.compilation import compile_parts
from pipelines.restoring.speed import AUTOCAST
from pipelines.support.console.notes import Note, listed
from pipelines.support.errors import VSRError
from pipelines.training import validation
from pipelines.training.batches import host_flow
from pipelines.training.batches.batch import CPU, Batch
from pipelines.training.batches.captions import Captions
from pipelines.training.batches.dropped_frames import DroppedFrames, fed_frames, frames_to_feed
from pipelines.training.batches.latents import LATENTS
from pipelines.training.batches.pair_checks import check_order
from pipelines.training.batches.samplers import SHARPENED, Source, View, mirrored
from pipelines.training.learners import Learner
from pipelines.training.monitoring import Images, Metrics
from pipelines.training.objectives import objective
from pipelines.training.objectives.adversarial import Adversary
from pipelines.training.objectives.objective import RESTORED, float_outputs
from pipelines.training.objectives.own_loss import OwnLossFunction
from pipelines.training.optimisation import groups
from pipelines.training.recompute import recompute

DISCRIMINATOR = "discriminator"


class Restoration:
    """Trains a network to restore clips, see `task_protocol.Task`.

    An adversarial loss adds a discriminator as a second learner. As in BasicSR, each step updates
    the network first, then the discriminator on the frames that the network has just restored.

    Args:
        network: must have the scale of the clips or support any scale. The source provides the
            priors in `network.priors`.
        training: the recipe.
        source: the training and validation clips.

    Raises:
        VSRError: the recipe or the clips do not fit the network.
    """

    def __init__(self, network: Network, training: Training, source: Source) -> None:
        check_recipe(network, training)
        _check_source(network, source)
        self.network, self.training, self.source = network, training, source
        self.step = 0
        self.learners = [Learner("restorer", network, training, groups.groups(network, training))]
        self.learns_to_upscale = _learns_to_upscale(network, training)
        self.validated = _validated_source(source, self.learns_to_upscale)
        self.views, short_clip_notes = _long_enough(network, training, self.validated)
        self.notes = [*getattr(source, "notes", ()), *short_clip_notes]
        self.notes += groups.unmatched(network, training)
        self.processes = getattr(source, "processes", None)
        self.clip_of = getattr(source, "clip_of", None)
        self.captions: Captions | None = None
        parts = {name: source.sha256 for name, source in network.frozen_sources.items()}
        self.frozen = objective.backbones(training.losses) | parts
        self._terms = objective.terms(training.losses, network)
        self.own_losses = {
            term.name: term.loss.piece
            for term in self._terms
            if isinstance(term.loss, OwnLossFunction)
        }
        self.by_metric = None
        if training.validated_metric:
            from pipelines.training.validation.by_metric import ByMetric  # imports all metrics

            self.by_metric = ByMetric(training.validated_metric)
        self._adversary = None
        if training.adversarial:
            self._adversary = Adversary(training.adversarial, training.seed)
            settings = training.adversarial.discriminator
            self.learners.append(Learner(DISCRIMINATOR, self._adversary.discriminator, settings))
        if training.recompute:
            recompute(network)
        if training.compile:
            compile_parts(network)

    def batch(self, step: int, indices: Iterable[int], device: torch.device = CPU) -> Batch:
        step += self.training.samples_after or 0
        samples = list(indices)
        make = partial(self.source.batch, step, samples)
        batch = (
            make(device) if self.training.meta else host_flow.with_flow(self.network, make, device)
        )
        if self.captions is None or self.clip_of is None:
            return batch
        return batch | self.captions.numbers([self.clip_of(step, index) for index in samples])

    @property
    def reads_step(self) -> bool:
        """Whether the network's `learn` or a loss asks for the number of the step."""
        own = [term.loss for term in self._terms if isinstance(term.loss, OwnLossFunction)]
        return bool(networks.step_keyword(self.network, 0)) or any(loss.takes_step for loss in own)

    def begin_step(self, step: int) -> None:
        """Note the number of finished steps, for a `learn` or a loss that asks for it."""
        self.step = step

    def loss(self, learner: str, batch: Batch) -> dict[str, Tensor]:
        """Return the loss terms of the network or of the discriminator, whichever `learner` names.

        With an adversarial loss, the network's call adds its restored frames to `batch`. The
        discriminator's call reads them from there.
        """
        if learner == DISCRIMINATOR:
            assert self._adversary is not None
            real = self._target(batch["hr"])
            return self._adversary.discriminator_losses(batch[RESTORED], real, batch)
        outputs = self.outputs(batch)
        losses = self.terms(outputs, batch, batch.get(SHARPENED, batch["hr"]))
        if self._adversary:
            restored = objective.restored_frames(outputs)
            batch[RESTORED] = restored.detach()
            real = self._target(batch["hr"])
            losses["adversarial"] = self._adversary.generator_loss(restored, real, batch)
        return losses

    def outputs(self, batch: Batch) -> dict[str, Tensor]:
        """Return the outputs of the network's `learn` for a batch, in float32."""
        truth = batch.get(SHARPENED, batch["hr"])
        inputs = {name: batch[name] for name in self.network.priors} | self._size(truth)
        if self.network.needs_truth:
            inputs["truth"] = truth
        if LATENTS in batch:
            inputs[LATENTS] = batch[LATENTS]
        if self.captions:
            self.captions.tell_batch(self.network, batch)
        inputs |= networks.step_keyword(self.network, self.step)
        lr = batch["lr"]
        if any(isinstance(loss, OwnLoss) for loss in self.training.losses):
            lr = lr.clone()  # the network may change it in place, and such a loss may ask for it
        with host_flow.using(batch, lr):
            return float_outputs(self.network.learn(lr, **inputs))

    @property
    def needs_whole_batch(self) -> bool:
        """Whether the loss of a sample depends on the others, as a relativistic loss does."""
        return bool(self.training.adversarial and self.training.adversarial.relativistic)

    def preview(self, learner: str, batch: Batch) -> tuple[Tensor, Tensor]:
        """Return the logits of a micro-batch's restored and real frames, as `loss` will get them."""
        assert self._adversary is not None
        real = self._target(batch["hr"])
        if learner == DISCRIMINATOR:
            return self._adversary.judge(
                batch[RESTORED], real, bool(self._adversary.loss.real_first)
            )
        restored = objective.restored_frames(self.outputs(batch))
        return self._adversary.judge(restored, real, real_first=True)

    def of_whole_batch(self, previews: Sequence[tuple[Tensor, Tensor]]) -> Batch:
        """Return the tensors to add to each micro-batch, given the `preview` of each."""
        assert self._adversary is not None
        return self._adversary.of_whole_batch(previews)

    def terms(self, outputs: dict[str, Tensor], batch: Batch, truth: Tensor) -> dict[str, Tensor]:
        """Return the recipe's weighted loss terms by name, except the adversarial one.

        `outputs` are those of `Network.learn`. Each is compared with the tensor of the same name in
        `batch` if there is one, such as `between`, and otherwise with the HR clips `truth`.
        """
        targets = {name: batch[name] for name in outputs if name in batch}
        losses = {}
        for term in self._terms:
            target = targets.get(term.of, truth)
            losses[term.name] = term.value(
                outputs, target, self._target(truth), batch.get("lr"), self.step
            )
            # A summed loss is defined over the global batch, but the loop averages the losses of
            # its micro-batches. This factor turns that mean into the sum.
            if term.summed:
                losses[term.name] = losses[term.name] * (self.training.batch / len(truth))
        return losses

    def validate(
        self, network: nn.Module, view: View, device: torch.device
    ) -> tuple[float, validation.Compared]:
        """Restore a view's centre crop; return its scale and the comparison with the HR frames.

        Every network is compared on all frames of the crop, so that trainings with the same
        `validate_on` have comparable scores.
        """
        clip = self.validated.middle(view, device)
        lr, hr = clip["lr"], clip["hr"]
        restored = self.restore_view(network, view, clip)
        restored = restored[:: self.network.time_scale // self.validated.time_scale]
        shown = _cross_faded(lr, self.validated.time_scale)
        name = view.clip.name
        score = partial(self.by_metric.score, name, device=device) if self.by_metric else None
        return view.scale, validation.compare(name, shown, restored, hr, view.shown, score)

    def restore_view(
        self, network: nn.Module, view: View, clip: Batch, only: int | None = None
    ) -> Tensor:
        """Restore the crop `clip` of a view, in float32; see `restored` for `only` and the result."""
        if self.captions:
            self.captions.tell_clip(network, view.clip.name)
        lr = clip["lr"].clone()
        priors = {name: clip[name] for name in self.network.priors}
        # Frozen parts are loaded in the precision of the recipe. A second copy in float32 might not
        # fit.
        dtype = AUTOCAST.get(self.training.precision) if self.network.frozen else None
        with torch.autocast(lr.device.type, dtype) if dtype else nullcontext():
            restored = self.restored(network, lr, priors, only, **self._size(clip["hr"]))
        return restored.float() if dtype else restored

    def summary(
        self, found: list[tuple[float, validation.Compared]], step: int
    ) -> tuple[Metrics, Images]:
        """Return the validation's metrics and images.

        `psnr` is the mean PSNR on Y over all clips, and `gain` its advantage over bicubic. The
        metric of `validate_by` has its name, and that with `_bicubic` for bicubic's value.

        If the scale changes from step to step, these are means over the validated scales, and
        `psnr_x2`, … are the values at each scale. Images are those of the largest scale.
        `flat_frames` counts the frames that are left out for lack of detail, if there are any.

        Raises:
            VSRError: the validation has to select weights, but no frame has detail.
        """
        if self.training.selects and not any(compared.has_detail for _, compared in found):
            raise VSRError(
                "the validated frames have no detail, so they cannot decide `keep: best` or "
                "`patience`: add a validation clip with detail in its centre, or raise `validate_on`."
            )
        by_scale: dict[float, list[validation.Compared]] = {}
        for scale, compared in found:
            by_scale.setdefault(scale, []).append(compared)
        means = {scale: validation.metrics(compared) for scale, compared in by_scale.items()}
        metrics = {}
        for name in "psnr", "gain":
            metrics[name] = float(np.mean([mean[name] for mean in means.values()]))
        if self.by_metric:
            for part, suffix in ("restored", ""), ("bicubic", "_bicubic"):
                values = [
                    self.by_metric.mean([each.scores[part] for each in compared])
                    for compared in by_scale.values()
                ]
                metrics[self.by_metric.name + suffix] = float(np.mean(values))
        if self.source.scale is None:
            metrics |= {f"psnr_x{scale:g}": mean["psnr"] for scale, mean in means.items()}
        largest = by_scale[max(by_scale)]
        if flat := sum(compared.flat for compared in largest):
            metrics["flat_frames"] = flat
        return metrics, validation.images(largest, step)

    def restored(
        self,
        network: nn.Module,
        lr: Tensor,
        priors: Mapping[str, Tensor],
        only: int | None = None,
        **size: Any,
    ) -> Tensor:
        """Restore a clip (T, 3, h, w) as in training, mirrored in time if the recipe says so.

        A clip that is too short for the network gets its last frame repeated.

        Args:
            priors: (T, C, h, w) each, by name.
            only: the index of the one LR frame to restore; by default all.
            size: the keyword `size` of networks for any scale.

        Returns:
            (`network.output_frames(T)`, 3, H, W), or (1, 3, H, W) with `only`.
        """
        count, window = len(lr), self.network.window
        clip, of_clip = lr[None], {name: prior[None] for name, prior in priors.items()}
        if count < (needed := _fewest_frames(self.network, self.training)):
            order = [min(t, count - 1) for t in range(needed)]
            clip = clip[:, order]
            of_clip = {name: repeated(name, prior, order) for name, prior in of_clip.items()}
        if window is not None:
            centres = range(count) if only is None else [only]
            windows = (window_of(clip, of_clip, t, window) for t in centres)
            return torch.cat([network(frames, **given, **size) for frames, given in windows])
        inputs = {"lr": clip, **of_clip}
        if self.training.mirror:
            inputs = mirrored(inputs)
        output = network(inputs.pop("lr"), **inputs, **size)[0]
        frames = self.network.output_frames(count)
        restored = output[:frames]
        if self.training.mirror:
            restored = (restored + output[-frames:].flip(0)) / 2
        return restored if only is None else restored[only * self.network.time_scale][None]

    def _target(self, clip: Tensor) -> Tensor:
        """Return the target frames of HR clips (N, T, ...): all, or a window's middle (N, ...)."""
        return clip if self.network.window is None else clip[:, clip.shape[1] // 2]

    def _size(self, hr: Tensor) -> dict[str, object]:
        """Return the keyword argument `size` for an any-scale network; empty for other networks."""
        return {"size": tuple(hr.shape[-2:])} if self.network.any_scale else {}


def _cross_faded(clip: Tensor, time_scale: int) -> Tensor:
    """Interpolate a clip (T, 3, h, w) linearly in time, to `time_scale * (T - 1) + 1` frames."""
    frames = [clip[0]]
    for before, after in pairwise(clip):
        for position in range(1, time_scale):
            share = position / time_scale
            frames.append((1 - share) * before + share * after)
        frames.append(after)
    return torch.stack(frames) if time_scale > 1 else clip


def check_recipe(network: Network, training: Training) -> None:
    """Check that a recipe fits a network, which needs no clips and no weights.

    Raises:
        VSRError: the clip length, the order of the frames or the discriminator does not fit.
    """
    check_order(network, training)
    length = training.clip_length
    if network.window is not None and length != network.window:
        raise VSRError(
            f"the network takes windows of {network.window} frames: set `clip_length` to "
            f"{network.window} instead of {length}."
        )
    if network.window is not None and training.mirror:
        raise VSRError(
            "the network takes windows, which cannot be mirrored in time: set `mirror` to false."
        )
    if network.window is not None and training.adversarial and training.adversarial.judges_clips:
        raise VSRError(
            "the discriminator takes clips, but the network restores a single frame of each "
            "window: set the discriminator's `takes` to frame."
        )
    if fed_frames(network, training) * (2 if training.mirror else 1) < network.min_frames:
        needed = frames_to_feed(network, training, network.min_frames)
        raise VSRError(
            f"the network needs at least {needed} frames: raise `clip_length` from {length}."
        )
    if network.time_scale > 1 and training.mirror:
        raise VSRError(
            "the network interpolates frames, and a mirrored clip has none to interpolate where it "
            "turns back: set `mirror` to false."
        )


def _check_source(network: Network, source: Source) -> None:
    """Raise `VSRError` unless the clips have the network's scale and frame rate."""
    if not network.any_scale and source.scale != network.scale:
        clip_scale = (
            "a different scale in every step"
            if source.scale is None
            else f"the scale {source.scale:g}"
        )
        raise VSRError(
            f"the network has the scale {network.scale:g} and the LR clips have {clip_scale}: "
            "train it on clips of its scale, or correct `scale` in its class or profile."
        )
    if source.time_scale != network.time_scale:
        kept = "all frames" if source.time_scale == 1 else f"one of {source.time_scale} frames"
        if network.time_scale == 1:
            raise VSRError(
                f"the LR clips keep {kept} and the network does not interpolate frames: train it "
                "on a degradation that keeps all frames."
            )
        raise VSRError(
            f"the network multiplies the frame rate by {network.time_scale} and the LR clips keep "
            f"{kept}: train it on a degradation with a temporal step of factor "
            f"{network.time_scale}, or set `drop_frames` on one that keeps all frames."
        )


def _learns_to_upscale(network: Network, training: Training) -> bool:
    of_result = any(getattr(loss, "of", None) in (None, RESTORED) for loss in training.losses)
    return of_result and (network.any_scale or network.scale != 1)


def _validated_source(source: Source, learns_to_upscale: bool) -> Source:
    """Return the source of the clips to validate on.

    A network that is trained with `drop_frames` gets all frames, as the other networks and its
    tests do. That would show nothing if it learns only to interpolate, so then it does not.
    """
    return source.whole if isinstance(source, DroppedFrames) and learns_to_upscale else source


def _fewest_frames(network: Network, training: Training) -> int:
    """Return how many frames a clip needs, before the recipe mirrors it."""
    return max(network.window or 1, -(-network.min_frames // (2 if training.mirror else 1)))


def _long_enough(
    network: Network, training: Training, source: Source
) -> tuple[list[View], list[Note]]:
    """Return the views that can be validated on, and a note that names the others.

    Stored clips with all their frames always can, so that all networks get the same ones.

    Raises:
        VSRError: `validate_on` has too few frames, or no validation clip is long enough.
    """
    views = source.views
    if source.time_scale == 1 and not training.degradation:
        return views, []
    needed = frames_to_feed(network, training, _fewest_frames(network, training))
    if training.validated_frames < needed:
        raise VSRError(
            f"the network needs at least {needed} frames: raise `frames` of `validate_on` from "
            f"{training.validated_frames}."
        )
    if training.degradation:  # the views are then HR clips, from which it may drop frames
        needed = hr_frames_needed(training.degradation, needed)
    faults = {
        view.clip.name: f"has {view.clip.frames} frames"
        for view in views
        if view.clip.frames < needed
    }
    usable = [view for view in views if view.clip.name not in faults]
    short = f"{listed(faults)}, and the network needs at least {needed}"
    if faults and not usable:
        raise VSRError(f"no validation clip is long enough ({short}): add a longer one.")
    return usable, [Note(f"left out of the validation: {short}", "warning")] if faults else []
