"""Writes the static page on which viewers compare a suite's methods blindly."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from pathlib import Path

from pipelines.clips.store import Store
from pipelines.clips.video.images import encode_png
from pipelines.evaluation.results import Cell
from pipelines.params import Params
from pipelines.report.analysis import restored
from pipelines.report.render import pictures, templates
from pipelines.report.viewers import votes
from pipelines.support.disk import digests, ownership
from pipelines.support.disk.atomic import atomic_folder
from pipelines.support.errors import VSRError

log = logging.getLogger(__name__)


def write(
    root: Path,
    params: Params,
    suite: str,
    cells: Sequence[Cell],
    *,
    clips: int,
    frames: int,
    trials: int,
) -> tuple[Path, Path]:
    """Write the voting page of a suite into `viewers/<suite>/`; return its path and its key's.

    The key is a file in `votes/keys/` that says which method made each video. The page itself knows
    the videos only by codes, so that the comparison is blind.

    Args:
        cells: the current results.
        clips: the most clips of each test pair, evenly spaced.
        frames: the most frames of each clip, from its middle.
        trials: the most comparisons for each viewer.

    Raises:
        VSRError: the suite has no two methods on one pair, or their frames are not here.
    """
    compared = [each for each in restored.by_pair(params, suite, cells).values() if len(each) > 1]
    if not compared:
        raise VSRError(
            f"no pair of the suite {suite} has results of two methods: add one, and run `vsr repro`."
        )
    groups = []
    videos: dict[votes.Stimulus, tuple[Store, range]] = {}
    for on_pair in compared:
        stores = [restored.frames(root, cell) for cell in on_pair]
        shared = set.intersection(*({*store.clips} for store in stores))
        for name in pictures.few(sorted(shared), clips):
            clip = stores[0].clip(name)
            shown = range(clip.frames)[max(0, (clip.frames - frames) // 2) :][:frames]
            stimuli = {
                votes.Stimulus(
                    suite=suite,
                    method=cell.method,
                    corpus=cell.corpus,
                    degradation=cell.degradation,
                    clip=name,
                    sha256=store.clip(name).sha256,
                    store=cell.inputs[cell.store],
                ): (store, shown)
                for cell, store in zip(on_pair, stores, strict=True)
            }
            videos |= stimuli
            groups.append(
                {
                    "videos": sorted(each.code for each in stimuli),
                    "frames": len(shown),
                    "fps": clip.attributes.fps,
                }
            )
    study = digests.of_text(repr([groups, trials]))[:12]
    out = root / "viewers" / suite
    ownership.reserve(root, out, _of_another_page)
    with atomic_folder(out) as building:
        for number, seen in enumerate(sorted(videos, key=lambda each: each.code), 1):
            log.info("writing video %d of %d", number, len(videos))
            store, shown = videos[seen]
            (building / seen.code).mkdir()
            for place, index in enumerate(shown):
                (building / seen.code / f"{place}.png").write_bytes(
                    encode_png(store.frame(seen.clip, index))
                )
        content = {"study": {"id": study, "groups": groups, "trials": trials}}
        (building / "index.html").write_text(
            templates.render("voting.html.j2", ["voting.js.j2"], content), "utf-8"
        )
        (building / ".gitignore").write_text("*\n")
        key = votes.write_key(root, f"{suite}-{study}", list(videos))
    return out / "index.html", key


def _of_another_page(names: set[str]) -> set[str]:
    """Those names in a folder that belong to a page of which this workspace has no record."""
    if not names >= {"index.html", ".gitignore"}:
        return set()
    return ownership.named_like(r"index\.html|\.gitignore|s[0-9a-f]{15}/\d+\.png", names)
