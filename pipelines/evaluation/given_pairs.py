"""Reads the LR clips of user-supplied pairs, and checks that they align with their HR clips."""

from __future__ import annotations

from collections.abc import Generator, Iterator, Sequence
from contextlib import closing
from dataclasses import replace
from typing import cast

import cv2
import numpy as np

from pipelines.clips.corpora.source_clips import Frames, SourceClip, frame_count
from pipelines.clips.ingest import Ingest
from pipelines.clips.readers import open_clip
from pipelines.clips.store import ClipAttributes, Frame
from pipelines.evaluation import misalignment
from pipelines.evaluation.shifts import Search


class IngestGiven:
    """A worker that ingests an LR clip like `Ingest`, and checks its alignment with the HR clip.

    It compares the LR clip with a few HR frames and records any shift or mismatch in the clip's
    parameters. Without an HR clip, it only ingests.
    """

    def __call__(
        self, pair: tuple[SourceClip, SourceClip | None]
    ) -> Iterator[list[Frame] | ClipAttributes]:
        """Take the sources of an (LR, HR) clip; yield the LR frames in batches, then attributes."""
        lr, hr = pair
        if hr is None:
            yield from Ingest()(lr)
            return
        height, width = cast("list[int]", lr.parameters["crop"])
        count = frame_count(lr.location)
        search = Search(count, (height, width))
        with closing(_sampled_frames(hr, search.samples, count)) as truth:
            for part in Ingest()(lr):
                if isinstance(part, ClipAttributes):
                    found = misalignment.found(search, swapped=True, scale=height / part.height)
                    part = replace(part, parameters=part.parameters | found)
                else:
                    for frame, true in zip(part, truth, strict=False):
                        upscaled = cv2.resize(
                            frame["rgb"], (width, height), interpolation=cv2.INTER_CUBIC
                        )
                        # The roles are swapped, so that only the sampled HR frames have to be read.
                        search.add(None if true is None else true[:height, :width], upscaled)
                yield part


def _sampled_frames(
    clip: SourceClip, samples: Sequence[int], count: int
) -> Generator[np.ndarray | None]:
    """Yield one item per frame of a clip: the frame if its index is in `samples`, else None."""
    if isinstance(clip.location, Frames):
        names = tuple(clip.location.names[index] for index in samples)
        with open_clip(replace(clip, location=replace(clip.location, names=names))) as opened:
            for index in range(count):  # only the files of the samples were opened
                yield next(opened.frames)["rgb"] if index in samples else None
    else:
        with open_clip(clip) as opened:
            for index, frame in enumerate(opened.frames):
                yield frame["rgb"] if index in samples else None
