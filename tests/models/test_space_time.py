"""Space-time super-resolution: LR clips with a lower frame rate, and networks that interpolate
frames.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import torch
from torch import Tensor

import models
from models.ada_tsr import ReplicatedConv3d
from models.common.interpolation import interpolate_along_flow, interpolate_frames
from pipelines import params
from pipelines.clips import fit, video
from pipelines.clips.store import ClipAttributes, ClipWriter, Store, assemble
from pipelines.degradations import recipes
from pipelines.evaluation import protocols
from pipelines.evaluation.pair_scores import Score
from pipelines.params import Passes
from pipelines.restoring.live import lookahead
from pipelines.restoring.pair_worker import Restore
from pipelines.restoring.restore import restore
from pipelines.support.errors import VSRError
from pipelines.training.batches.samplers import Degraded, MetaTasks
from pipelines.training.tasks import restoration_task
from tests.support import choices
from tests.support.front_door import NTSC, Vsr, film, pngs, put, run_ffmpeg, tree
from tests.support.moving import MOTION, picture, training
from tests.support.networks.space_time import (
    BLUR,
    CHOICE,
    LOSSES,
    SECOND,
    TINY,
    hr_clips,
    in_step,
    lively,
    lr_clips,
    meta,
)

pytestmark = pytest.mark.usefixtures("one_thread")


@pytest.fixture(scope="module")
def hr(tmp_path_factory: pytest.TempPathFactory) -> Store:
    return hr_clips(tmp_path_factory.mktemp("hr"))


@pytest.fixture(scope="module")
def pairs(hr: Store, tmp_path_factory: pytest.TempPathFactory) -> dict[str, Store]:
    return lr_clips(hr, tmp_path_factory.mktemp("lr"))


# ---------------------------------------------------------------- in closed form


def test_frames_in_between_by_the_definition() -> None:
    """Exact for cubic functions of time away from the ends, and for linear ones except next to a
    repeated end frame. Given frames are unchanged.
    """
    times = torch.arange(6, dtype=torch.float64)
    halves = torch.arange(11, dtype=torch.float64) / 2

    def clip(t: Tensor, power: int) -> Tensor:
        return (t**power).view(1, -1, 1, 1, 1)

    made = interpolate_frames(clip(times, 2))
    assert torch.allclose(made[:, 2:-2], clip(halves, 2)[:, 2:-2]) and torch.equal(
        made[:, ::2], clip(times, 2)
    )
    assert torch.allclose(interpolate_frames(clip(times, 1), "linear"), clip(halves, 1))
    assert torch.equal(interpolate_frames(clip(times[:1], 1)), clip(times[:1], 1))


def shift(one: np.ndarray, other: np.ndarray) -> np.ndarray:
    """The shift (right, down) of a smooth image by less than two pixels: least squares on its
    gradients, iterated from the previous estimate.
    """
    first, second = (frame.mean(-1) for frame in (one.astype(float), other.astype(float)))
    down, right = np.gradient(first)
    inner = (slice(8, -8), slice(8, -8))
    slopes = np.stack([right[inner].ravel(), down[inner].ravel()], 1)
    moved: np.ndarray = -np.linalg.lstsq(slopes, (second - first)[inner].ravel(), rcond=None)[0]
    return moved


def test_a_pan_is_interpolated_half_way() -> None:
    """For motion-compensated cascades, to a tenth of an LR pixel; interpolation without flow shows
    no motion.
    """
    frames = [picture(t, 3) for t in range(3)]
    clip = torch.from_numpy(np.stack(frames)).permute(0, 3, 1, 2)[None].float() / 255
    flow = (
        torch.from_numpy(np.concatenate([MOTION, -MOTION]))
        .float()
        .view(1, 1, 4, 1, 1)
        .expand(1, 3, 4, *clip.shape[-2:])
    )
    made = (255 * interpolate_along_flow(clip, flow)[0]).permute(0, 2, 3, 1).numpy()
    truth = picture(0.5, 3)  # type: ignore[arg-type]
    assert np.abs(made[1] - truth)[8:-8, 8:-8].mean() < 1.0
    assert np.abs(shift(truth, made[1])).max() < 0.1
    assert np.abs(shift(made[0], made[1]) - MOTION / 2).max() < 0.1
    clip, flow = clip[..., :16, :20], flow[..., :16, :20]
    restored = models.create("cascade", interpolate="flow")(clip, flow=flow)
    assert restored.shape == (1, 5, 3, 64, 80) and torch.equal(
        restored, models.create("bicubic")(interpolate_along_flow(clip, flow))
    )


@pytest.mark.parametrize("options", [{}, {"tsr": "profile2d"}])
@pytest.mark.parametrize("name", ["ada_vsr", "temporal_profile"])
def test_a_still_clip_stays_still(name: str, options: dict[str, Any]) -> None:
    network = lively(name, **(options if name == "ada_vsr" else {})).double()
    clip = torch.rand(1, 1, 3, 9, 10, dtype=torch.float64).expand(1, 4, 3, 9, 10)
    restored = network(clip)
    assert restored.shape[1] == 7 and torch.allclose(
        restored, restored[:, :1].expand_as(restored), atol=1e-12
    )


def test_parameters_are_those_of_their_layers() -> None:
    """By the closed form of each layer. The paper of Zooming Slow-Mo reports 11.10 million."""

    def conv(inputs: int, outputs: int, taps: int = 9) -> int:
        return inputs * outputs * taps + outputs

    tsr = conv(3, 64, 27) + conv(64, 64, 27) + 5 * conv(64, 64) + conv(64, 3, 27)
    ssr = conv(3, 64) + 32 * conv(64, 64) + conv(64, 64) + 2 * conv(64, 256) + conv(64, 3)
    with torch.device("meta"):
        found = {
            name: sum(p.numel() for p in models.create(name).parameters())
            for name in ("ada_tsr", "ada_ssr", "ada_vsr")
        }
        slowmo = sum(p.numel() for p in models.create("zooming_slowmo").parameters())
    assert found == {"ada_tsr": tsr, "ada_ssr": ssr, "ada_vsr": tsr + ssr} and ssr == 1_517_571
    assert slowmo == 11_102_771 and abs(slowmo / 11.10e6 - 1) < 0.005


@pytest.mark.parametrize("name", TINY)
def test_a_clip_of_one_frame(name: str) -> None:
    network = lively(name)
    with pytest.raises(
        ValueError,
        match=f"^{name} restores clips of at least 2 frames but got 1: give a longer clip.$",
    ):
        network(torch.rand(1, 1, 3, 8, 8))
    with pytest.raises(
        VSRError, match=f"the clip has 1 frames but {name} needs 2: give a longer clip"
    ):
        list(restore(network, [picture(0, 0)[:16, :16]], window=10, overlap=1))


# ---------------------------------------------------------------- restoring and scoring


def test_passes_tiles_and_streams_give_the_frames_of_the_whole_clip() -> None:
    network = lively("ada_vsr")
    frames = [picture(t, 1)[:32, :36] for t in range(11)]
    whole = list(restore(network, frames, window=20, overlap=0))
    assert len(whole) == 21 and network.lookahead == 3
    around = network.lookahead
    for window, overlap in ((2 * around + 1, around), (9, around)):
        passes = list(restore(network, frames, window=window, overlap=overlap))
        assert all(np.array_equal(one, other) for one, other in zip(passes, whole, strict=True))
    assert (
        len(list(restore(network, frames, window=5, overlap=0))) == 21
    )  # a frame is dropped, or those in between would lack
    tiled = list(restore(network, frames, window=20, overlap=0, tile=28, tile_overlap=12))
    differences = [
        np.abs(one.astype(int) - other).max() for one, other in zip(tiled, whole, strict=True)
    ]
    assert len(tiled) == 21 and max(differences) <= 1
    passes = lookahead(network, 30, 5)
    assert (passes.window, passes.overlap) == (2 * around + 1, around)
    mirrored = list(restore(network, frames[:4], window=20, overlap=0, mirrored=True))
    with torch.no_grad():
        clip = torch.from_numpy(np.stack(frames[:4])).permute(0, 3, 1, 2)[None].float() / 255
        both = network(torch.cat([clip, clip.flip(1)], dim=1))[0]
    expected = [(both[t] + both[14 - t]) / 2 for t in range(7)]
    assert (
        np.abs(
            mirrored[3].astype(float) - 255 * expected[3].clamp(0, 1).permute(1, 2, 0).numpy()
        ).max()
        <= 0.51
    )


def test_frames_are_matched_by_the_time_of_the_manifest(hr: Store, pairs: dict[str, Store]) -> None:
    """HR clips of 12 to 15 frames: every second frame from the first on, or means of three frames
    around every second one from the second on.
    """
    for name, first in (("second", 0), ("mean", 1)):
        for clip in pairs[name].clips.values():
            of = hr.clip(clip.name)
            last = first + 2 * (clip.frames - 1)
            assert fit.spanned(clip) == range(first, last + 1) and fit.spanned(
                clip, range(1, 3)
            ) == range(first + 2, first + 5)
            assert fit.misfit(of, clip, 4, 2) is None
            assert "the network does not interpolate frames" in str(fit.misfit(of, clip, 4))
            short = replace(of, frames=last)
            assert fit.differs_in_time(short, clip) and fit.differs_in_time(
                replace(of, frames=last + 4 + first), clip
            )
    every = pairs["all"].clip("a")
    assert fit.misfit(hr.clip("a"), every, 4) is None
    assert (
        fit.misfit(hr.clip("a"), every, 4, 2)
        == "the network raises the frame rate 2 times, and the LR clips have one of 1 HR frames"
    )


@pytest.mark.parametrize("name", ["second", "mean"])
def test_restored_frames_are_scored_beside_theirs(
    hr: Store, pairs: dict[str, Store], tmp_path: Path, name: str
) -> None:
    """All frames, given and interpolated, are compared with the HR frame of the same time."""
    models.save(models.create("cascade"), tmp_path / "cascade.safetensors")
    work = Restore(
        tmp_path / "cascade.safetensors", pairs[name].path, Passes(window=100, overlap=1)
    )
    with ClipWriter(tmp_path / "parts", "z") as writer:
        for batch in work("z"):
            if isinstance(batch, ClipAttributes):
                assert batch.fps == 25
                writer.finish(batch)
            else:
                for frame in batch:
                    writer.append(frame)
    assemble(tmp_path / "parts", ["z"], tmp_path / "restored")
    (found,) = Score(tmp_path / "restored", hr.path, pairs[name].path, ["y"], ["psnr"])("z")
    scores = {score.protocol: score for score in found.scores}
    assert list(scores) == ["y", "y_given", "y_made"]
    seen = fit.spanned(pairs[name].clip("z"))
    values = {}
    for index, t in enumerate(seen):
        restored, truth = (
            protocols.get("y").select(frame)
            for frame in (Store(tmp_path / "restored").frame("z", index), hr.frame("z", t))
        )
        values[index] = 10 * np.log10(255**2 / ((restored - truth) ** 2).mean())
    for part, chosen in (
        ("y", range(len(seen))),
        ("y_given", range(0, len(seen), 2)),
        ("y_made", range(1, len(seen), 2)),
    ):
        assert scores[part].values["psnr"] == pytest.approx(
            np.mean([values[index] for index in chosen])
        )
        assert scores[part].frames == len(chosen)
    assert {"lr.png", "profile.png", "clip.mp4"} <= set(found.pictures)
    assert [one.name for one in protocols.with_parts([protocols.get("y")], 1)] == [
        "y"
    ] and protocols.get("rgb_made").frames == "made"
    with pytest.raises(VSRError, match="unknown protocol 'y_mad'"):
        protocols.get("y_mad")


# ---------------------------------------------------------------- training


def test_pairs_to_learn_from_are_aligned_in_time(hr: Store, pairs: dict[str, Store]) -> None:
    """For crops of a store and for frames degraded in the training step, LR frames match every
    second HR frame.
    """
    recipe = training(groups=[], losses=LOSSES, clip_length=3)
    task = restoration_task("ada_vsr", TINY["ada_vsr"], recipe, hr.path, pairs["second"].path)
    batch = task.batch(0, range(2))
    assert batch["lr"].shape == (2, 3, 3, 8, 8) and batch["hr"].shape == (2, 5, 3, 32, 32)
    blurred = [
        recipes.spatial_steps(
            {"scale": [4, 4], "steps": [{"op": "bicubic", "scale": [4, 4]}]}, (32, 32)
        )
    ]
    like = recipes.apply(blurred[0], 255 * batch["hr"][0].double())[::2] / 255
    beside, off = ((frames - batch["lr"][0]).abs().mean() for frames in (like, like.roll(1, 0)))
    assert 2 * beside < off
    loss = task.loss("restorer", batch)
    assert set(loss) == {"l1", "l1_between"} and all(
        torch.isfinite(value) for value in loss.values()
    )
    scale, compared = task.validate(task.network, task.views[0], torch.device("cpu"))
    assert scale == 4 and np.isfinite([compared.restored, compared.bicubic]).all()

    source = Degraded(in_step(CHOICE, BLUR), hr)
    assert source.time_scale == 2
    firsts = set()
    for index in range(6):
        sample, drawn = source.sample(0, index)
        firsts.add(drawn["time"]["first"])
        assert [len(sample[name]) for name in ("lr", "hr", "between")] == [5, 9, 9]
        if drawn["time"]["first"] == 0:
            assert torch.equal(sample["between"][::2], sample["lr"])
        else:  # the mean of three is not the frame in their middle, which is what is to be made
            assert torch.allclose(
                sample["between"][:3].mean(0), sample["lr"][0], atol=1
            ) and not torch.equal(sample["between"][0], sample["lr"][0])
    assert firsts == {0, 1}


def test_pairs_that_do_not_fit_in_time(hr: Store, pairs: dict[str, Store]) -> None:
    recipe = training(groups=[], losses=LOSSES[:1], clip_length=3)
    with pytest.raises(
        VSRError,
        match="multiplies the frame rate by 2 and the LR clips keep all frames: train it on a degradation with a temporal step",
    ):
        restoration_task("ada_vsr", TINY["ada_vsr"], recipe, hr.path, pairs["all"].path)
    with pytest.raises(
        VSRError, match="LR clips keep one of 2 frames and the network does not interpolate frames"
    ):
        restoration_task(
            "ada_ssr", {"channels": 4, "blocks": 1}, recipe, hr.path, pairs["second"].path
        )
    with pytest.raises(VSRError, match="a mirrored clip has none to interpolate"):
        restoration_task(
            "ada_vsr",
            TINY["ada_vsr"],
            recipe.model_copy(update={"mirror": True}),
            hr.path,
            pairs["second"].path,
        )
    with pytest.raises(VSRError, match="`crop` 10 a second time"):
        MetaTasks(in_step(CHOICE, BLUR, crop=10, meta={"steps": 1, "rate": 0.1, "order": 1}), hr)
    with pytest.raises(VSRError, match="needs at least 2: raise `clip_length` from 4 to 5"):
        restoration_task("ada_vsr", TINY["ada_vsr"], meta(1, 1, clip_length=4), hr.path)
    with pytest.raises(VSRError, match="give their temporal steps the same factor"):
        Degraded(
            in_step(
                {
                    "op": "choice",
                    "of": [{"share": 0.5, "steps": [SECOND]}, {"share": 0.5, "steps": []}],
                },
                BLUR,
            ),
            hr,
        )
    with pytest.raises(VSRError, match="the step jpeg cannot be applied again"):
        Degraded(in_step(SECOND, BLUR, {"op": "jpeg", "quality": 50}), hr)


# ---------------------------------------------------------------- the command


def test_a_video_has_twice_the_rate_and_its_sound_stays_in_time(vsr: Vsr, tmp_path: Path) -> None:
    source, target = film(tmp_path / "in.mp4", 8, sound=True), tmp_path / "out.mp4"
    done = vsr("restore", source, target, "--method", "cascade")
    assert done.code == 0, done.err
    assert (
        "in: 8 frames became 15, 29.97 per second became 59.9401, and its audio stays in sync"
        in done.err
    )
    info = video.probe(target)
    assert (info.width, info.height, info.frames, info.fps, info.has_audio) == (
        192,
        128,
        15,
        2 * NTSC,
        True,
    )
    tracks = [
        run_ffmpeg("-i", path, "-map", "0:a", "-f", "s16le", "pipe:").stdout
        for path in (source, target)
    ]
    assert tracks[0] == tracks[1] and len(tracks[0]) > 8000
    header = video.raw_header("48x32:yuv420p@30000/1001")
    assert header.faster(2).fps == 2 * NTSC and header.faster(1) is header


def test_frames_are_numbered_anew_and_too_small_to_tell_their_blur(
    vsr: Vsr, tmp_path: Path
) -> None:
    models.save(lively("ada_vsr"), tmp_path / "net.safetensors")
    source = put(tmp_path / "in", [picture(t, 0)[:16, :20] for t in range(4)])
    for steps in (0, 2):
        done = vsr(
            "restore",
            source,
            tmp_path / f"out{steps}",
            "--weights",
            tmp_path / "net.safetensors",
            "--adapt",
            steps,
        )
        assert done.code == 0 and "in: 4 frames became 7" in done.err
        assert tree(tmp_path / f"out{steps}") == {f"{index:08d}.png" for index in range(7)}
    plain, learnt = pngs(tmp_path / "out0"), pngs(tmp_path / "out2")
    assert plain[0].shape == (64, 80, 3) and np.array_equal(plain, learnt)
    assert "No blur was found to adapt to" in done.err
    alone = put(tmp_path / "alone", [picture(0, 0)[:16, :20]])
    done = vsr("restore", alone, tmp_path / "none", "--weights", tmp_path / "net.safetensors")
    assert (
        done.code == 1
        and "the clip has 1 frames but ada_vsr needs 2" in done.err
        and not (tmp_path / "none").exists()
    )


@pytest.mark.parametrize(
    ("change", "words"),
    [
        ({"degradation": "bi_x4"}, "set its degradation to in_step"),
        ({"start": "scratch"}, "has no `training`: add it, or set `start` to a trained network"),
    ],
)
def test_an_untrained_experiment_refuses_other_settings(
    tmp_path: Path, change: dict[str, str], words: str
) -> None:
    tree = choices.shipped()
    tree["experiments"]["ada_vsr_meta_internal"] |= change
    with pytest.raises(VSRError, match=words):
        params.load(choices.put(tmp_path, tree))


@pytest.mark.parametrize("taps", [1, 3, 5])
def test_a_replicated_convolution_equals_pytorchs_on_a_padded_clip(taps):
    torch.manual_seed(0)
    layer, clip = ReplicatedConv3d(4, 6, taps), torch.randn(2, 4, 3, 7, 9)
    padded = torch.nn.functional.pad(clip, (0, 0, 0, 0, taps // 2, taps // 2), mode="replicate")
    torch.testing.assert_close(layer(clip), torch.nn.Conv3d.forward(layer, padded))
