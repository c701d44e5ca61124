"""The report shows the stored frame under each degradation, with its masks and its flow."""

from __future__ import annotations

import numpy as np

from pipelines.priors.picture import masks_overlay
from pipelines.report.render import gallery
from tests.support import choices, moving
from tests.support.front_door import stored


def test_every_panel_shows_the_same_moment(tmp_path, monkeypatch):
    params = choices.systems()
    data = tmp_path / "data"
    frames = [np.full((32, 48, 3), 10 * index, np.uint8) for index in range(7)]
    small = [frame[::4, ::4] for frame in frames]
    stored(data / "hr/mine", {"walk": frames})
    stored(data / "lr/mine/crf25_x4", {"walk": small})
    stored(data / "lr/mine/bi_x4_t2", {"walk": small[::2]})
    monkeypatch.setattr(gallery, "LARGEST", (16, 48))

    made = gallery.of_corpus(params, tmp_path, "mine", "walk", ["crf25_x4", "bd_x4", "bi_x4_t2"])
    assert [(panel.title, panel.picture.shape[:2]) for panel in made.frames] == [
        ("Ground truth", (16, 48)),
        ("x264 at CRF 25, ×4", (4, 12)),
        ("Half the frames, ×4", (4, 12)),
    ]
    assert made.index == 2 and all((panel.picture == 20).all() for panel in made.frames)
    assert gallery.of_corpus(params, tmp_path, "elsewhere", "walk", ["crf25_x4"]) is None


def test_masks_and_flow_are_those_of_the_stores(tmp_path):
    params = choices.systems()
    data = tmp_path / "data"
    hr = moving.hr_store(data / "hr/mine")
    lr = moving.lr_store(hr, data / "lr/mine/bi_x4")
    masks = moving.masks_store(lr, data / "priors/segments/lr/mine/bi_x4")
    moving.truth_store(hr, data / "priors/motion/hr/mine")
    clip = hr.names()[0]

    made = gallery.of_corpus(params, tmp_path, "mine", clip, ["bi_x4"])
    (masked,), (flow,) = made.masks, made.flows
    expected = masks_overlay(lr.frame(clip, made.index), masks.frame(clip, made.index, "masks"))
    np.testing.assert_array_equal(masked.picture, expected)
    assert (flow.title, flow.picture.shape) == ("Ground truth", hr.frame(clip, 0).shape)
