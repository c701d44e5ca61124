"""Matches clips that were made elsewhere with their ground truth, by name, length and size.

`vsr score`, supplied pairs and external methods share these rules. `evaluation/shifts.py` compares
the content.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from fractions import Fraction
from typing import NamedTuple

from pipelines.clips import video
from pipelines.clips.corpora.source_clips import listed
from pipelines.params.alignment import Aligned

_SIDE_WORD = re.compile(r"gt|hr|hq|l[rq]\d?|sr|x\d|bicubic")
"""Words that datasets use to mark versions of one image: `baby_HR`, `baby_LR`, `0801x4`."""


def by_name(ours: Iterable[str], truth: Iterable[str]) -> dict[str, str]:
    """Map each ground-truth clip name to the matching name in `ours`, omitting unmatched ones.

    Names match if they are equal, if one contains the other (`walk_x4` or `results/walk` for
    `walk`), or if they differ only in words such as `HR` and `LR`. An ambiguous name has no match.
    """
    ours, truth = set(ours), set(truth)
    matches = {name: name for name in ours & truth}
    ours -= matches.keys()
    truth -= matches.keys()
    matches |= _within(truth, ours) or {true: name for name, true in _within(ours, truth).items()}
    our_stems = _by_stem(ours - set(matches.values()))
    true_stems = _by_stem(truth - matches.keys())
    return matches | {
        true_stems[stem]: our_stems[stem] for stem in our_stems.keys() & true_stems.keys()
    }


def name_notes(found: Mapping[str, str]) -> list[str]:
    """A note that lists the matches of `by_name` whose names differ; empty if there are none."""
    guessed = [f"{ours} with {true}" for true, ours in sorted(found.items()) if ours != true]
    return [f"clips are paired by similar names: {listed(guessed, 3)}"] if guessed else []


def rate_notes(ours: Fraction | float | None, truth: Fraction | float | None) -> list[str]:
    """A note if two clips' frame rates differ by more than 0.2%; otherwise an empty list.

    A rate of None stands for a folder of frames, which has no rate and gets no note.
    """
    if not (ours and truth) or abs(float(ours) / float(truth) - 1) <= 0.002:
        return []
    return [
        f"frames are paired in order, "
        f"although they have {float(ours):g} and {float(truth):g} per second"
    ]


def numbers_text(ours: Sequence[int], truth: Sequence[int]) -> str:
    """Describe the ranges of frame numbers in a clip and its ground truth, to start a note."""
    return (
        f"restored frames have the numbers {ours[0]} to {ours[-1]} "
        f"and true ones {truth[0]} to {truth[-1]}"
    )


def colour_notes(info: video.VideoInfo, entry: Aligned) -> list[str]:
    """The notes of `video.colour_notes`, naming keys of params.yaml instead of `--options`."""
    return [
        re.sub(r"--(\w+)", r"`\1`", note)
        for note in video.colour_notes(info, entry.matrix, entry.range)
    ]


class Overlap(NamedTuple):
    """A run of `length` frames or pixels that a clip shares with its ground truth.

    It starts at index `ours` in the clip and at index `truth` in the ground truth.
    """

    ours: int
    truth: int
    length: int


def overlap(ours: int, truth: int, centred: bool, offset: int = 0) -> Overlap:
    """Compute the part that a clip shares with its ground truth along one axis (time, y or x).

    Its length is zero or negative if they share nothing.

    Args:
        ours, truth: their lengths along the axis.
        centred: align their centres instead of their starts.
        offset: how much later, lower or further right the content is in our clip after that
            alignment.
    """
    if centred:
        shorter = min(ours, truth)
        offset += (ours - shorter) // 2 - (truth - shorter) // 2
    our_start, true_start = max(0, offset), max(0, -offset)
    return Overlap(our_start, true_start, min(ours - our_start, truth - true_start))


def _within(short: set[str], long: set[str]) -> dict[str, str]:
    """Map each short name to the one long name that contains its words consecutively.

    Of several such long names, the only one that begins with these words is taken. Short names
    without an unambiguous match are omitted.
    """
    by_words: dict[tuple[str, ...], list[str]] = {}
    for name in short:
        by_words.setdefault(_words(name), []).append(name)
    candidates: dict[str, list[tuple[int, str]]] = {}
    for name in long:
        words = _words(name)
        spans = [
            (start, stop) for start in range(len(words)) for stop in range(len(words), start, -1)
        ]
        spans = [(start, stop) for start, stop in spans if words[start:stop] in by_words]
        if not spans:
            continue
        # The longest of the earliest spans: `a_b_out` belongs to `a_b`, not to `a`.
        start, stop = spans[0]
        short_names = by_words[words[start:stop]]
        rivals = {words[begin:end] for begin, end in spans if end > stop} - {words[start:stop]}
        if len(short_names) == 1 and (start == 0 or not rivals):
            candidates.setdefault(short_names[0], []).append((start, name))
    best = {
        short_name: [name for start, name in names if start == 0 or len(names) == 1]
        for short_name, names in candidates.items()
    }
    return {short_name: names[0] for short_name, names in best.items() if len(names) == 1}


def _by_stem(names: set[str]) -> dict[tuple[str, ...], str]:
    """Key names by their stem: their words without markers such as `HR` or `x4`.

    Names whose stem is empty or shared with another name are omitted.
    """
    groups: dict[tuple[str, ...], list[str]] = {}
    for name in names:
        groups.setdefault(
            tuple(word for word in _words(name) if not _SIDE_WORD.fullmatch(word)), []
        ).append(name)
    return {stem: group[0] for stem, group in groups.items() if stem and len(group) == 1}


def _words(name: str) -> tuple[str, ...]:
    """Split a name into lower-case words; a final scale, as in DIV2K's `0801x4`, is split off."""
    return tuple(re.findall(r"[^\W_]+", re.sub(r"(x\d)$", r" \1", name.lower())))
