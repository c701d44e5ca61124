"""Validates a recurrent network on a long clip, on which its state may diverge.

Trainings and their validations see only a few frames at a time, but users restore hundreds.
"""

from __future__ import annotations

import math
from dataclasses import dataclass

import torch

from models import Network
from models.backbones.chunked import ChunkedNetwork
from models.backbones.framewise import FramewiseNetwork
from models.common import foreign
from models.common.registry import is_foreign
from pipelines.clips.levels import to_frame
from pipelines.priors import kinds
from pipelines.support.console.notes import Note, show
from pipelines.support.detail import is_flat
from pipelines.training.batches.batch import CPU, Batch
from pipelines.training.batches.samplers import mirrored
from pipelines.training.restoration import Restoration
from pipelines.training.validation import luma_psnr

FRAMES = 100
"""The minimum length of the long clip."""
TOLERANCE = 0.5
"""A loss of more dB than this on the long clip is reported as divergence."""
_EXCERPT = 5
_SIDE = 32
"""The largest side of the LR excerpt, in pixels."""


@dataclass(frozen=True)
class LongClip:
    """Tests whether a recurrent network gets worse on a long clip, made by repeating an excerpt.

    `excerpt` has `lr` (T, 3, h, w), its priors (T, C, h, w) and its `hr` frames.
    """

    excerpt: Batch

    @staticmethod
    def of(task: object) -> LongClip | None:
        """Return the test for a task, with an excerpt of its last validation clip.

        Returns None unless the task trains a recurrent network to restore clips, and the excerpt
        has detail.
        """
        if not isinstance(task, Restoration) or not _is_recurrent(task.network):
            return None
        view, network = task.views[-1], task.network
        clip = task.source.middle(view, CPU)
        frames = min(len(clip["lr"]), max(_EXCERPT, network.min_frames))
        side = round(_SIDE * view.scale)
        excerpt = {
            "lr": clip["lr"][:frames, :, :_SIDE, :_SIDE],
            "hr": clip["hr"][: network.output_frames(frames), :, :side, :side],
        }
        if all(is_flat(to_frame(frame)) for frame in excerpt["hr"]):
            return None
        for name, kind in kinds.of_network(network).items():
            _, rows, columns = kind.shape(_SIDE, _SIDE)
            excerpt[name] = clip[name][:frames, :, :rows, :columns]
        return LongClip(excerpt)

    def loss(self, network: Network) -> float:
        """Return how many dB of PSNR on Y a network loses on a long clip, against a short one.

        The long clip repeats the excerpt for at least `FRAMES` frames, and the short clip has it
        twice. Each is scored by its worst repetition. The excerpt is played back and forth, or in a
        loop if a prior cannot be reversed. The network must be on the CPU.
        """
        cycles = math.ceil(FRAMES / (2 * len(self.excerpt["lr"])))
        return self._worst_psnr(network, 1) - self._worst_psnr(network, cycles)

    def try_loss(self, network: Network) -> float | None:
        """Return the result of `loss`, the PSNR that the network loses on a long clip.

        If a user's network needs larger frames or a GPU, this warns and returns None.
        """
        try:
            return self.loss(network)
        except Exception as error:
            if not is_foreign(network):
                raise
            skipped = (
                "the training succeeded, but its extra check for drift on a long clip is skipped, "
                f"as the network does not run on a CPU with frames of up to {_SIDE}×{_SIDE} pixels"
            )
            show([Note(f"{skipped}: {foreign.explain(error)}", "warning")])
            return None

    @torch.no_grad()
    def _worst_psnr(self, network: Network, cycles: int) -> float:
        """Restore `2 * cycles` repetitions in one pass; return the lowest PSNR of any of them."""
        hr = self.excerpt["hr"]
        inputs = {name: self.excerpt[name][None] for name in ("lr", *network.priors)}
        taken = kinds.of_network(network).values()
        turns = all(len(kind.to_next) == len(kind.to_previous) for kind in taken)
        if turns:
            inputs = mirrored(inputs)
        repeats = cycles if turns else 2 * cycles
        inputs = {name: clip.repeat(1, repeats, 1, 1, 1) for name, clip in inputs.items()}
        size = {"size": tuple(hr.shape[-2:])} if network.any_scale else {}
        restored = network.eval()(inputs.pop("lr"), **inputs, **size)[0]
        truth = [to_frame(frame) for frame in hr]
        psnrs = []
        repetitions = restored.split(len(self.excerpt["lr"]) * network.time_scale)
        for index, repetition in enumerate(repetitions):
            frames = [to_frame(frame) for frame in repetition[: len(truth)]]
            is_backwards = turns and index % 2
            psnrs.append(luma_psnr(frames, truth[::-1] if is_backwards else truth))
        return min(psnrs)


def describe(loss: float) -> list[Note]:
    """Return a model-card note if a result of `LongClip.loss` exceeds `TOLERANCE`."""
    note = (
        f"the network diverges on long clips, losing {loss:.1f} dB within {FRAMES} frames: raise "
        "`clip_length`, or restore with a short `--window`"
    )
    return [Note(note, "warning")] if loss > TOLERANCE else []


def _is_recurrent(network: Network) -> bool:
    """Whether a restored frame may depend on all earlier ones."""
    if network.window or isinstance(network, FramewiseNetwork):
        return False
    if is_foreign(network):
        return True  # nothing that it declares rules out a state
    if network.needs_truth:
        return False  # of our networks, these are the diffusion models, which work in chunks
    return not network.lookahead or isinstance(network, ChunkedNetwork)
