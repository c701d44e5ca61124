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
from pipelines.clips.corpora.clips import listed
from pipelines.params.alignment import Aligned

_SIDE_WORD = re.compile(r"gt|hr|hq|l[rq]\d?|sr|x\d|bicubic")
"""Words by which data sets tell the versions of an image apart: `baby_HR`, `baby_LR`, `0801x4`."""


def by_name(ours: Iterable[str], truth: Iterable[str]) -> dict[str, str]:
    """For each true clip that has a match, the name of that match among `ours`.

    Names are equal, or one is within the other (`walk_x4` or `results/walk` for `walk`), or they
    differ only in words such as `HR` and `LR`. An ambiguous name has no match.
    """
    ours, truth = set(ours), set(truth)
    found = {name: name for name in ours & truth}
    ours -= found.keys()
    truth -= found.keys()
    found |= _within(truth, ours) or {true: name for name, true in _within(ours, truth).items()}
    our_stems = _by_stem(ours - set(found.values()))
    true_stems = _by_stem(truth - found.keys())
    return found | {
        true_stems[stem]: our_stems[stem] for stem in our_stems.keys() & true_stems.keys()
    }


def name_notes(found: Mapping[str, str]) -> list[str]:
    """A note on the matches of `by_name` whose names differ, if there are any."""
    guessed = [f"{ours} with {true}" for true, ours in sorted(found.items()) if ours != true]
    return [f"clips are paired by similar names: {listed(guessed, 3)}"] if guessed else []


def rate_notes(ours: Fraction | float | None, truth: Fraction | float | None) -> list[str]:
    """A note if two clips have different frame rates; None stands for frames, which have none."""
    if not (ours and truth) or abs(float(ours) / float(truth) - 1) <= 0.002:
        return []
    return [
        f"frames are paired in order, although they have {float(ours):g} and {float(truth):g} per second"
    ]


def numbers_text(side: str, ours: Sequence[int], truth: Sequence[int]) -> str:
    """The frame numbers of two clips, as the start of a note. `side` is `restored` or `LR`."""
    return f"{side} frames have the numbers {ours[0]} to {ours[-1]} and true ones {truth[0]} to {truth[-1]}"


def colour_notes(info: video.VideoInfo, entry: Aligned) -> list[str]:
    """`video.colour_notes` for an entry of params.yaml, which has keys instead of options."""
    return [
        re.sub(r"--(\w+)", r"`\1`", note)
        for note in video.colour_notes(info, entry.matrix, entry.range)
    ]


class Overlap(NamedTuple):
    """`length` frames or pixels that two clips share, from index `ours` in one and `truth` in the other."""

    ours: int
    truth: int
    length: int


def overlap(ours: int, truth: int, centred: bool, offset: int = 0) -> Overlap:
    """The part that two clips share along one axis; its length is not positive if there is none.

    Args:
        ours, truth: their lengths along the axis.
        centred: their centres coincide, instead of their starts.
        offset: by how much our clip shows everything later, lower or further right than that.
    """
    if centred:
        shorter = min(ours, truth)
        offset += (ours - shorter) // 2 - (truth - shorter) // 2
    our_start, true_start = max(0, offset), max(0, -offset)
    return Overlap(our_start, true_start, min(ours - our_start, truth - true_start))


def _within(short: set[str], long: set[str]) -> dict[str, str]:
    """For each short name, the only long name that has its words in a row, or that begins with them."""
    by_words: dict[tuple[str, ...], list[str]] = {}
    for name in short:
        by_words.setdefault(_words(name), []).append(name)
    hosts: dict[str, list[tuple[int, str]]] = {}
    for name in long:
        words = _words(name)
        spans = [
            (start, stop) for start in range(len(words)) for stop in range(len(words), start, -1)
        ]
        spans = [(start, stop) for start, stop in spans if words[start:stop] in by_words]
        if not spans:
            continue
        start, stop = spans[0]  # the longest of the first: `a_b_out` belongs to `a_b`, not to `a`
        guests = by_words[words[start:stop]]
        rivals = {words[begin:end] for begin, end in spans if end > stop} - {words[start:stop]}
        if len(guests) == 1 and (start == 0 or not rivals):
            hosts.setdefault(guests[0], []).append((start, name))
    best = {
        guest: [name for start, name in names if start == 0 or len(names) == 1]
        for guest, names in hosts.items()
    }
    return {guest: names[0] for guest, names in best.items() if len(names) == 1}


def _by_stem(names: set[str]) -> dict[tuple[str, ...], str]:
    """The names by their words without those of `_SIDE_WORD`, where that leaves them distinct."""
    groups: dict[tuple[str, ...], list[str]] = {}
    for name in names:
        groups.setdefault(
            tuple(word for word in _words(name) if not _SIDE_WORD.fullmatch(word)), []
        ).append(name)
    return {stem: group[0] for stem, group in groups.items() if stem and len(group) == 1}


def _words(name: str) -> tuple[str, ...]:
    """The words of a name. A scale at its end is a word of its own, as in DIV2K's `0801x4`."""
    return tuple(re.findall(r"[^\W_]+", re.sub(r"(x\d)$", r" \1", name.lower())))
