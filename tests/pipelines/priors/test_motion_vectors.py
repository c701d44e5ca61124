"""Motion vectors in other conventions, made from the exact ones of a pan."""

import numpy as np
import pytest
from PIL import Image
from skimage import data

from pipelines import params
from pipelines.clips import readers
from pipelines.priors.motion_vectors import misfit, refusal_of
from tests.support.front_door import error

FRAMES = [
    np.array(
        Image.fromarray(data.camera()[60 + 5 * t : 252 + 5 * t, 100 + 3 * t : 356 + 3 * t])
        .convert("RGB")
        .resize((64, 48), Image.BICUBIC)
    )
    for t in range(5)
]
FLOW = np.tile(np.float32([0.75, 1.25]), (48, 64, 1))


def pairs(flow):
    return [(FRAMES[t - 1], FRAMES[t], flow.astype(np.float32)) for t in range(1, 5)]


@pytest.mark.parametrize(
    ("factors", "said"),
    [
        ((1, -1), "have y down: multiply X by 1 and Y by -1"),
        ((-1, -1), "point forward in time: multiply X by -1 and Y by -1"),
        ((1 / 64, 1 / 48), "are fractions of the frame: multiply X by 64 and Y by 48"),
        ((-1 / 32, -1 / 24), "forward in time and are in normalised device coordinates"),
        ((4, 4), "four times as large: multiply X by 0.25"),
        ((0, 0), "are zero although the frames move"),
        ((9, 0), "do not fit the frames"),
    ],
)
def test_another_convention_is_named_with_its_remedy(factors, said):
    assert said in misfit(pairs(FLOW * factors))


def test_vectors_that_fit_are_not_reported_despite_a_cut_or_noise():
    assert misfit([*pairs(FLOW), (FRAMES[0], 255 - FRAMES[1], FLOW)]) is None
    noise = np.random.default_rng(0).normal(0, 12, (2, 48, 64, 3))
    before, frame = (FRAMES[0] + noise).clip(0, 255).astype(np.uint8)
    assert misfit([(before, frame, 0 * FLOW)]) is misfit([]) is None


def render(folder, flow):
    """Write `FRAMES` with G-buffers that have this `flow_backward`."""
    folder.mkdir(parents=True)
    for t, frame in enumerate(FRAMES):
        Image.fromarray(frame).save(folder / f"{t}.png")
        buffers = {"depth": FLOW[..., 0], "normals": 0 * frame, "albedo": frame}
        np.savez(folder / f"{t}.npz", motion=flow * np.float32([1, -1]), **buffers)
    return folder


@pytest.mark.parametrize(
    ("factors", "trusted", "said"),
    [
        ((1, 1), False, None),
        ((-1, -1), True, "point forward in time"),
        ((9, 0), False, "`trust_motion: true`"),
        ((9, 0), True, None),
    ],
)
def test_a_corpus_is_checked_in_its_files(tmp_path, factors, trusted, said):
    render(tmp_path / "in/first", FLOW)
    render(tmp_path / "in/second", FLOW * np.float32(factors))
    corpus = params.Footage(kind="gbuffers", source="in", split="test", trust_motion=trusted)
    refusal = refusal_of(corpus, readers.list_clips(corpus, tmp_path))
    assert refusal is None if said is None else said in refusal and "in/second: " in refusal


def test_restore_refuses_another_convention(vsr, tmp_path):
    source = render(tmp_path / "in", FLOW * np.float32([1, -1]))
    done = vsr("restore", source, tmp_path / "out", "--weights", "rdg_lite", "--trust-motion")
    assert done.code == 1 and done.err.count("in: its motion vectors") == 1
    assert "have y down" in done.err and not (tmp_path / "out").exists()


@pytest.mark.slow
def test_restore_takes_vectors_of_no_known_convention_only_on_request(vsr, tmp_path):
    source = render(tmp_path / "in", FLOW * np.float32([9, 0]))
    command = "restore", source, tmp_path / "out", "--weights", "rdg_lite"
    assert "--trust-motion" in error(vsr(*command)) and not (tmp_path / "out").exists()
    assert vsr(*command, "--trust-motion").code == 0
