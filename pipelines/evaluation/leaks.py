"""Marks the results of networks that may have been trained on their test clips."""

from __future__ import annotations

import json
from collections.abc import Iterable
from functools import cache, partial
from pathlib import Path

from pipelines.evaluation.results import LEAKED, Cell
from pipelines.params import Params, overlaps
from pipelines.support import layout
from pipelines.support.errors import VSRError
from pipelines.support.excerpt_names import video_and_frame


def marked(cells: Iterable[Cell], loaded: Params, root: Path) -> list[Cell]:
    """Return the results of the workspace `root`, with the caveat `LEAKED` where it applies.

    It does where `overlaps.may_have_seen` holds, and where a network was trained on the beginning
    of a video whose end it is tested on.
    """
    divided_splits = cache(partial(_divided_splits, root))
    results = []
    for cell in cells:
        trainings = overlaps.trainings_behind(loaded, cell.method)
        is_trained_on = any(cell.corpus in each.corpora for each in trainings)
        shares_video = is_trained_on and cell.split in divided_splits(cell.corpus)
        is_leaked = shares_video or overlaps.may_have_seen(loaded, cell.method, cell.corpus)
        if is_leaked and LEAKED not in cell.caveats:
            cell = cell.model_copy(update={"caveats": (*cell.caveats, LEAKED)})
        results.append(cell)
    return results


def _divided_splits(root: Path, corpus: str) -> set[str]:
    """The splits of a corpus that have only the end of a video, by its file in `splits/`."""
    file = root / layout.SPLITS / f"{corpus}.json"
    try:
        record = json.loads(file.read_bytes())
    except FileNotFoundError:
        return set()
    except ValueError as error:
        raise VSRError(f"{file} is damaged ({error}): restore it from git.") from error
    videos = {video["name"] for video in record.get("videos", ())}
    divided = set()
    for name, split in record.get("clips", {}).items():
        # A whole video may itself be named like an excerpt.
        if name not in videos and video_and_frame(name)[0] in videos:
            divided.add(split)
    return divided
