"""Outdates the results that an earlier release got wrong, and no others.

To add a fault, write a function that recognises its results, and list it in `_FAULTS`.
docs/upgrading.md lists the faults that the releases 0.11 and 0.12 correct. The migration also
outdates these results, if they are older than the release in front:

- 0.10: Scores of a corpus with frames without detail, and trainings that selected their weights on
  such frames.
- 0.10: A training with a scheduler of timm that has `t_in_epochs: false`, whose learning rate never
  moved.
- 0.10: Tests of a network with a prior that it does not read. The entry gets `prior: none`, and its
  training is kept.
- 0.10: A corpus with names such as `Kimono_1920x1080_100.yuv`, whose count of frames was taken for
  the frame rate.
- 0.9: A training in which a group's learning rate rose towards `final_rate`. No shipped recipe is
  among them.
- 0.9: Tests of a network or metric of your own that keeps a state on `self`. A network is kept if a
  short trial shows that the state changes no frame.
- 0.8: The timings of networks.
- 0.6: A corpus with EXR frames in other primaries than those of Rec. 709.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from pathlib import Path

from pipelines.graph.run import STAGE_CODE, hashes
from pipelines.graph.stage_name import StageName
from pipelines.params import Params
from pipelines.runtime.dvc import lockfile, releases
from pipelines.runtime.dvc.lockfile import Entries, Entry
from pipelines.support.disk import digests
from pipelines.support.errors import VSRError
from pipelines.tools.migration import unfair_results, wrong_clips, wrong_results, wrong_trainings
from pipelines.tools.migration.stored import Stored

log = logging.getLogger(__name__)

_FAULTS: tuple[tuple[str, Callable[[Stored], bool]], ...] = (
    ("0.9", wrong_trainings.had_rising_rate),
    ("0.9", wrong_results.leaked_state),
    ("0.10", wrong_trainings.had_still_scheduler),
    ("0.10", wrong_trainings.had_other_samples),
    ("0.10", wrong_results.counted_flat_frames),
    ("0.11", wrong_trainings.kept_initial_weights),
    ("0.11", wrong_trainings.saw_held_out_clips),
    ("0.11", wrong_trainings.turned_the_blur),
    ("0.11", wrong_trainings.spanned_cuts),
    ("0.11", wrong_trainings.lacks_attributes),
    ("0.11", wrong_clips.has_misaligned_pairs),
    ("0.11", wrong_clips.has_other_videos),
    ("0.11", wrong_clips.has_other_colours),
    ("0.11", wrong_clips.has_combing_or_wrong_motion),
    ("0.11", wrong_clips.has_other_rate_or_primaries),
    ("0.11", wrong_results.has_other_weights),
    ("0.11", wrong_results.was_mistimed),
    ("0.12", unfair_results.selected_on_other_frames),
    ("0.12", unfair_results.weighed_unused_clips),
    ("0.12", unfair_results.missed_last_layer),
    ("0.12", unfair_results.padded_priors_wrongly),
    ("0.12", unfair_results.had_no_masks),
    ("0.12", unfair_results.scored_one_kind_of_frame),
)
"""The release whose migration first looked for each fault, and the function that recognises it."""

_MARKS = {releases.WRONG, digests.md5(b"a learning rate that rose towards final_rate")}
"""The migrations of 0.9 to 0.11 also wrote the second."""


def outdate(
    root: Path, loaded: Params, recorded: Entries, converted: Entries, release: str | None
) -> None:
    """Mark those `converted` entries of dvc.lock whose results are wrong, in place.

    `recorded` are the entries before the conversion. `release` has written them, see
    `releases.of_lock`.
    """
    for name, entry in converted.items():
        # An earlier migration may have found a fault, and the stage has not run since.
        was_marked = _MARKS.intersection(hashes(recorded.get(name, {}), "deps").values())
        if was_marked or is_wrong(Stored(root, loaded, StageName(name), entry), release):
            mark(entry)


def is_wrong(stored: Stored, release: str | None) -> bool:
    """Whether what `release` has stored has a fault that a later release corrected."""
    obstacle = None
    for corrected, has_fault in _FAULTS:
        try:
            if releases.precedes(release, corrected) and has_fault(stored):
                return True
        except VSRError as error:  # missing footage or a damaged output must not strand the others
            obstacle = error
    if obstacle:
        log.warning("%s cannot be checked for an earlier fault: %s", stored.name, obstacle)
    return False


def mark(entry: Entry) -> None:
    """Outdate an entry of dvc.lock in place, so that no later run reuses its result."""
    for path, dependency in lockfile.by_path(entry, "deps").items():
        if path.startswith(STAGE_CODE):
            dependency["md5"] = releases.WRONG
