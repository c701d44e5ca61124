"""Protocols that a workspace defines: their names, and the pixels and frames that they score."""

from __future__ import annotations

import itertools

import numpy as np
import pytest

from pipelines.evaluation import protocols
from pipelines.evaluation.score import score_clip
from pipelines.params.protocols import OwnProtocol
from pipelines.support.errors import VSRError


def test_every_definition_has_its_own_name_which_gives_it_back():
    names = set()
    choices = itertools.product(
        ("y", "rgb"), (0, 4, 42), ((0, "all"), (2, "all"), (0, "centre")), (False, True)
    )
    for channel, border, (skip, frames), mirrored in choices:
        keys = dict(channel=channel, border=border, skip=skip, frames=frames, mirrored=mirrored)
        name = OwnProtocol(**keys).name
        found = protocols.get(name)
        assert {key: getattr(found, key) for key in keys} == keys
        names.add(name)
    assert len(names) == 36


@pytest.mark.parametrize("name", ["y_border0", "y_border04", "y_skip2_centre", "y_border", "yuv"])
def test_an_unknown_name_shows_how_to_define_a_protocol(name):
    with pytest.raises(VSRError, match="unknown protocol .*{channel: y, border: 4}"):
        protocols.get(name)


def test_an_own_protocol_scores_given_and_interpolated_frames_apart():
    made = protocols.get("y_border4_made")
    assert (made.border, made.scored_frames(5)) == (4, [1, 3])


def test_only_the_chosen_pixels_and_frames_count():
    truth = np.full((5, 24, 24, 3), 100, np.uint8)
    restored = np.zeros_like(truth)
    restored[1:-1, 4:-4, 4:-4] = 110
    protocol = protocols.get("rgb_border4_skip1")
    score = score_clip(restored, truth, protocol, ["psnr"], clip="flat", frames=5)
    assert score.values["psnr"] == pytest.approx(20 * np.log10(255 / 10))
    assert score.frames == 3
