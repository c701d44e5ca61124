"""The base of the workers that compute masks, flow or a user's prior, one stored clip at a time."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from pipelines.clips.frame_batches import batches
from pipelines.clips.store import ClipAttributes, Frame, Store

if TYPE_CHECKING:
    from pipelines.priors.precision import HalfPrecision


class PriorWorker(ABC):
    """Reads a clip from a store and yields its prior. A subclass computes that in `stream`.

    Args:
        provenance: the model and weights behind the prior, which each clip's attributes record.

    Attributes:
        precision: that of the worker's network, if it has a choice. Unless it is float32, each
            clip's attributes record it.
    """

    precision: HalfPrecision | None = None

    def __init__(self, provenance: dict[str, Any]) -> None:
        self._provenance = provenance
        self._store = lru_cache(maxsize=1)(Store)  # opened once for all its clips

    def __call__(self, job: tuple[Path | str, str]) -> Iterator[list[Frame] | ClipAttributes]:
        """Yield the prior of all frames of a clip in batches, then the clip's attributes.

        `job` is the path of the store and the name of the clip.

        Raises:
            VSRError: `stream` cannot compute the prior.
        """
        path, clip = job
        store = self._store(path)
        source = store.clips[clip].attributes
        yield from batches(self.stream(store.frames(clip), (source.height, source.width)))
        precision = self.precision.name if self.precision else "float32"
        used = {} if precision == "float32" else {"precision": precision}
        yield replace(source, parameters=self._provenance | used)

    @abstractmethod
    def stream(self, frames: Iterable[np.ndarray], size: tuple[int, int]) -> Iterator[Frame]:
        """Yield the prior of each frame (H, W, 3) uint8 of one clip; `size` is (H, W)."""
