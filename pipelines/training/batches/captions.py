"""Gives a network that reads text the caption of each clip that it trains or validates on."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

import torch
from torch import nn

from models.diffusion.prompted import Prompted
from pipelines.clips.captions import stored
from pipelines.clips.store import Store
from pipelines.params import Training
from pipelines.support.errors import VSRError
from pipelines.training.batches.batch import CPU, Batch

_NUMBERS = "caption_numbers"
"""A batch holds only tensors, so it has the number of each sample's text under this name."""


class Captions:
    """The text of each clip of a corpus.

    Args:
        hr: the store of its HR clips, which has the captions. For several corpora, the store of
            each by the prefix of its clips' names.
        prompt: the text of the clips without a caption.
        training: the recipe.

    Raises:
        VSRError: the captions are damaged, or the recipe is one of meta-learning.
    """

    def __init__(self, hr: Path | Mapping[str, Path], prompt: str, training: Training) -> None:
        captions: dict[str, str] = {}
        for prefix, store in ({"": hr} if isinstance(hr, Path) else hr).items():
            captions |= {prefix + clip: text for clip, text in stored.read(store).items()}
        if captions and training.meta:
            raise VSRError(
                "meta-learning takes no captions: remove `meta` from the recipe, or `captions` "
                "from the corpus."
            )
        self._texts = [prompt, *captions.values()]
        self._number_of = {clip: number for number, clip in enumerate(captions, 1)}

    def numbers(self, clips: Sequence[str]) -> Batch:
        """What to add to a batch whose samples are cropped from these `clips`: (N,) on the CPU.

        It is nothing if none of them has a caption.
        """
        numbers = [self._number_of.get(clip, 0) for clip in clips]
        return {_NUMBERS: torch.tensor(numbers, device=CPU)} if any(numbers) else {}

    def tell_batch(self, network: nn.Module, batch: Batch) -> None:
        """Set a network's texts to those of a batch, which has its `numbers`."""
        assert isinstance(network, Prompted)
        numbers = batch[_NUMBERS].tolist() if _NUMBERS in batch else []
        network.prompt = self._texts[0]
        network.captions = tuple(self._texts[number] for number in numbers)

    def tell_clip(self, network: nn.Module, clip: str) -> None:
        """Set a network's prompt to the text of the clip that it is about to restore."""
        for module in network.modules():  # the training may have wrapped it
            if isinstance(module, Prompted):
                module.prompt = self._texts[self._number_of.get(clip, 0)]


def notes(hr: Path) -> list[str]:
    """A note for a network's record on how many training clips have a caption, if any has."""
    clips = Store(hr).names("train")
    captioned = len(stored.read(hr).keys() & clips)
    return [f"trained with captions of {captioned:,} of {len(clips):,} clips"] if captioned else []
