"""What `vsr diagnose` reads and estimates, against what was done; and the recipe that it writes."""

from __future__ import annotations

import difflib
import json
import math
import re
from dataclasses import replace
from fractions import Fraction
from pathlib import Path

import ffmpeg
import numpy as np
import pytest
import skimage.data
import torch

from pipelines import params
from pipelines.clips import media, video
from pipelines.clips.video import quantisers
from pipelines.clips.video.images import to_uint8
from pipelines.clips.video.process import find_binary
from pipelines.degradations import filtering, recipes
from pipelines.degradations.estimation import estimator
from pipelines.degradations.estimation.estimate import Estimate, Unknown
from pipelines.degradations.estimation.spectra import luma, mirrored, spectra, transposed
from pipelines.degradations.steps.anisotropic import Anisotropic
from pipelines.degradations.steps.jpeg import jpeg
from pipelines.degradations.steps.x264 import X264
from pipelines.params.cells import select
from pipelines.support.errors import VSRError
from pipelines.tools.diagnosis import codec_estimate, frames, recipe
from pipelines.tools.diagnosis import noise as kinds
from pipelines.tools.diagnosis.diagnose import Diagnosis, diagnose
from pipelines.tools.diagnosis.halos import halos
from pipelines.tools.diagnosis.look import look
from pipelines.workspace import studies
from tests.support import choices
from tests.support.front_door import Vsr, error, moving, put, tree

RATE = Fraction(25)


@pytest.fixture(scope="module")
def clip() -> list[np.ndarray]:
    """A window that moves over a picture which nothing was fitted to: (216, 384, 3) uint8 frames
    that all differ.
    """
    picture = skimage.data.immunohistochemistry()
    return [
        np.ascontiguousarray(picture[40 + 2 * t : 256 + 2 * t, 20 + 3 * t : 404 + 3 * t])
        for t in range(16)
    ]


def tensor(clip: list[np.ndarray]) -> torch.Tensor:
    return torch.from_numpy(np.stack(clip)).permute(0, 3, 1, 2).double()


def pixels(clip: torch.Tensor) -> list[np.ndarray]:
    return list(clip.add(0.5).floor().clamp(0, 255).byte().permute(0, 2, 3, 1).contiguous().numpy())


def test_white_noise_has_its_variance_at_every_frequency() -> None:
    generator = np.random.default_rng(0)
    measured = spectra([128 + 7 * generator.standard_normal((256, 256))])
    assert measured is not None
    inside = np.abs(np.fft.fftfreq(16)) > 0.1
    assert np.exp(measured[1, 0][inside][:, inside]).mean() == pytest.approx(49, rel=0.2)
    assert (
        measured[:, 0] >= measured[:, 1]
    ).all()  # the mean of a logarithm is below that of the mean


def test_spectra_turn_as_frames_do(clip: list[np.ndarray]) -> None:
    light = luma(clip[0])[:208, :208]
    measured = spectra([light])
    assert measured is not None
    np.testing.assert_allclose(spectra([light.T]), transposed(measured), atol=1e-3)
    mirror = spectra(
        [light[:, ::-1]]
    )  # the window's middle is a pixel's, so that it lies a little otherwise on a mirrored patch
    assert mirror is not None
    away = [np.abs(mirror - other)[1:].mean() for other in (mirrored(measured), measured)]
    assert away[0] < 0.1 and away[0] < away[1] / 2


def test_too_small_a_clip_says_nothing() -> None:
    assert spectra([np.zeros((64, 64))]) is None and spectra([np.full((8, 8), 9.0)]) is None


def test_the_axes_of_a_kernel_and_back() -> None:
    from benchmarks.quality.train_estimator import log_covariance

    for sigma_x, sigma_y, theta in ((2.0, 0.7, 0.3), (1.5, 1.4, -1.2), (3.0, 0.5, math.pi / 2)):
        assert estimator.axes(np.array(log_covariance(sigma_x, sigma_y, theta))) == pytest.approx(
            (sigma_x, sigma_y, theta)
        )


def test_blur_and_noise_of_a_clip_that_was_not_learnt_from(clip: list[np.ndarray]) -> None:
    sigmas = (2.4, 1.0, 0.6)
    shape = filtering.block_kernel(19, *sigmas, 1)
    blurred = pixels(filtering.anisotropic(tensor(clip[:3]), shape[None], 1))
    found = estimator.estimate(spectra(map(luma, blurred)), None)
    blur = estimator.blur(found)
    for name, truth in (("sigma_x", 2.4), ("sigma_y", 1.0)):
        assert blur[name].value == pytest.approx(truth, rel=0.35)
        assert blur[name].low < blur[name].value < blur[name].high
    assert blur["theta"].value == pytest.approx(0.6, abs=math.radians(15))
    assert estimator.noise(found).value < 1.5
    loud = [
        np.clip(
            each + np.random.default_rng(1).normal(0, 12, each.shape[:2])[..., None], 0, 255
        ).astype(np.uint8)
        for each in blurred
    ]
    assert estimator.noise(
        estimator.estimate(spectra(map(luma, loud)), None)
    ).value == pytest.approx(12, rel=0.25)


def kind(frames: list[np.ndarray], sigma: float) -> str | Unknown:
    return kinds.kind(kinds.of_luma(frames), sigma)


def grey(frames: list[np.ndarray]) -> bool:
    return kinds.grey(kinds.of_luma(frames), frames)


def test_kinds_of_noise(clip: list[np.ndarray]) -> None:
    generator = np.random.default_rng(2)
    ramp = np.broadcast_to(np.linspace(20, 220, 384)[None, :, None], (216, 384, 3))
    own = [
        np.clip(ramp + generator.normal(0, 8, ramp.shape), 0, 255).astype(np.uint8)
        for _ in range(3)
    ]
    same = [
        np.clip(ramp + generator.normal(0, 8, ramp.shape[:2])[..., None], 0, 255).astype(np.uint8)
        for _ in range(3)
    ]
    shot = [np.clip(generator.poisson(ramp), 0, 255).astype(np.uint8) for _ in range(3)]
    assert kind(own, 8) == kind(same, 8) == "gaussian" and kind(shot, 10) == "shot"
    assert isinstance(kind(own, 0.2), Unknown)
    assert grey(same) and not grey(own)


def test_shot_noise_is_told_at_the_mean_level(clip: list[np.ndarray]) -> None:
    """Its variance is half the level."""
    generator = np.random.default_rng(0)
    noisy = [
        frame + (np.sqrt(luma(frame) / 2) * generator.normal(size=frame.shape[:2]))[..., None]
        for frame in clip[:3]
    ]
    expected = math.sqrt(np.mean([luma(frame) for frame in clip[:3]]) / 2)
    assert kinds.shot_sigma(kinds.of_luma(noisy)) == pytest.approx(expected, rel=0.15)


@pytest.mark.slow
@pytest.mark.parametrize("quality", [35, 80])
def test_the_quality_of_jpeg(clip: list[np.ndarray], quality: int) -> None:
    assert isinstance(codec_estimate.jpeg(clip[:2]), Unknown)
    found = codec_estimate.jpeg(pixels(jpeg(tensor(clip[:2]), [quality] * 2)))
    assert isinstance(found, Estimate) and found.value == quality


def test_frames_that_are_there_twice_and_cuts(clip: list[np.ndarray]) -> None:
    order = [0, 1, 1, 2, 3, 4, 4, 4, 5, 6, 7]
    seen = look([clip[index] for index in order], len(order), "clip")
    assert frames.doubled(seen) == [2, 6, 7]
    other = [255 - frame[::-1] for frame in clip[:8]]
    assert frames.cuts(look([*clip[:8], *other], 16, "clip")) == [8]


@pytest.mark.parametrize(
    ("steps", "doubled"),
    [
        ([6, 5, 4, 3, 2.1, 1.5, 0.8, 1.8, 3.2, 4.8, 6, 7], []),  # a pan that turns round
        ([6, 5.5, 0.4, 5, 5, 0.3, 0.2, 0.4, 0.3, 5, 5, 6], [3, 6, 7, 8, 9]),
        ([0.3, 6, 5, 5, 6, 5, 0.5], [1, 7]),
    ],
)
def test_motion_stops_abruptly_at_doubled_frames(
    clip: list[np.ndarray], steps: list[float], doubled: list[int]
) -> None:
    assert (
        frames.doubled(replace(look(clip[:2], 2, "clip"), steps=np.array([-1, *steps]))) == doubled
    )


@pytest.mark.parametrize(("amount", "sigma"), [(0, 1), (1, 1), (1, 2), (2, 1.5)])
def test_halos_are_those_of_a_sharpened_edge(amount: float, sigma: float) -> None:
    """An edge blurred by σ 0.5, in closed form: a sharpened one adds its difference from the same
    edge blurred again.
    """

    def edge(across: float) -> np.ndarray:
        return np.array([math.erf((x + 0.5) / across / math.sqrt(2)) for x in range(-20, 20)])

    once, twice = edge(0.5), edge(math.hypot(0.5, sigma))
    sharp = once + amount * (once - twice)
    light = np.tile(127 + 50 * sharp, (300, 1)).astype(np.float32)
    expected = (sharp.max() - 1) if amount else 0
    assert halos([light]) == pytest.approx(expected / 2, abs=0.005) == halos([light.T[::-1]])
    assert isinstance(halos([light[:20]]), Unknown) and isinstance(
        halos([np.full((300, 10), 9, np.float32)]), Unknown
    )


def test_more_bits_are_rounded_to_eight() -> None:
    levels = np.arange(256, dtype=np.uint16)
    np.testing.assert_array_equal(to_uint8(257 * levels), levels)
    assert (
        to_uint8(np.array([128, 129], np.uint16)).tolist() == [0, 1]
        and to_uint8(levels.astype(np.uint8)) is not None
    )


def test_fields(clip: list[np.ndarray]) -> None:
    woven = [
        np.where(np.arange(216)[:, None, None] % 2, after, now)
        for now, after in zip(clip[:-4:2], clip[3::2], strict=False)
    ]
    said = [frames.fields(look(made, len(made), "clip")) for made in (woven, clip)]
    assert [each["kind"] for each in said if isinstance(each, dict)] == [
        "interlaced",
        "progressive",
    ]
    still = look([clip[0]] * 4, 4, "clip")
    assert isinstance(frames.fields(still), Unknown)


def test_borders_and_levels(clip: list[np.ndarray]) -> None:
    boxed = [np.pad(frame // 2 + 30, ((12, 10), (6, 0), (0, 0))) for frame in clip[:3]]
    seen = look(boxed, 3, "clip")
    assert frames.letterbox(seen) == {"top": 12, "bottom": 10, "left": 6, "right": 0}
    said = frames.levels(seen)
    lines = 1 - 216 * 384 / (238 * 390)
    assert (
        said["black"] == pytest.approx(lines, abs=1e-3)
        and said["white"] == 0
        and said["high"] <= 158
    )
    sky = np.zeros((216, 384, 3), np.uint8)
    sky[np.arange(216), np.arange(216)] = 40
    assert frames.letterbox(look([sky, sky], 2, "sky")) == {
        "top": 0,
        "bottom": 0,
        "left": 0,
        "right": 0,
    }


@pytest.mark.parametrize("factor", [17, 33])
def test_the_rate_factor_from_the_message_and_without(
    clip: list[np.ndarray], tmp_path: Path, factor: int
) -> None:

    path, silent = tmp_path / "clip.mp4", tmp_path / "silent.mp4"
    video.encode(clip, path, RATE, video.coding(path, None, "h264", factor))
    ffmpeg.input(str(path)).output(
        str(silent), codec="copy", **{"bsf:v": "filter_units=remove_types=6"}
    ).run(find_binary(), quiet=True)
    told, mute = quantisers.stream(path, RATE), quantisers.stream(silent, RATE)
    assert codec_estimate.crf(told) == Estimate.exact(factor) and mute.settings is None
    alone = codec_estimate.crf(mute)
    assert isinstance(alone, Estimate) and abs(alone.value - factor) <= 2
    assert told.bit_rate > mute.bit_rate and told.kinds[0] == "I" and told.keys[0] == 0
    quantiser = codec_estimate.quantiser(told)
    assert isinstance(quantiser, Estimate) and quantiser.low <= quantiser.value <= quantiser.high
    assert isinstance(codec_estimate.crf(None), Unknown)


def test_quantisers_of_interlaced_coding(clip: list[np.ndarray], tmp_path: Path) -> None:
    """It pads frames to more rows of blocks than their height has."""
    found = {}
    for name, flags in (("progressive", "0"), ("interlaced", "+ilme+ildct")):
        source = ffmpeg.input("testsrc2=size=352x240:rate=25:duration=0.2", format="lavfi")
        source.output(
            str(tmp_path / f"{name}.mpg"), vcodec="mpeg2video", flags=flags, **{"q:v": 4}
        ).run(find_binary(), quiet=True)
        found[name] = quantisers.stream(tmp_path / f"{name}.mpg", RATE).quantisers
    assert found["interlaced"] == found["progressive"] and None not in found["progressive"][:-1]


def test_the_rate_factor_of_x265_is_not_one_of_x264(clip: list[np.ndarray], tmp_path: Path) -> None:
    video.encode(
        clip[:4], tmp_path / "clip.mp4", RATE, video.coding(tmp_path / "clip.mp4", None, "hevc", 28)
    )
    stream = quantisers.stream(tmp_path / "clip.mp4", RATE)
    assert stream.setting("crf") == "28.0" and codec_estimate.crf(stream) != Estimate.exact(28)


@pytest.fixture(scope="module")
def found(clip: list[np.ndarray], tmp_path_factory: pytest.TempPathFactory) -> Diagnosis:
    path = tmp_path_factory.mktemp("found") / "tape.mp4"
    video.encode(clip, path, RATE, video.coding(path, None, "h264", 24))
    return diagnose(next(iter(media.open_source(path).values())))


@pytest.mark.slow
def test_the_diagnosis_as_json_and_text(found: Diagnosis) -> None:
    said = json.loads(json.dumps(found.as_json(), allow_nan=False))
    assert (said["codec"], said["fps"], said["variable_rate"], said["size"], said["frames"]) == (
        "h264",
        25,
        False,
        [216, 384],
        16,
    )
    assert said["crf"] == {"value": 24, "low": 24, "high": 24} and set(said["blur"]) == {
        "sigma_x",
        "sigma_y",
        "theta",
    }
    assert said["jpeg"] is None and "jpeg" in said["unknown"]
    assert all(said[name] is None for name in said["unknown"] if name in said)


def test_a_recipe_is_added_and_the_rest_stays(
    found: Diagnosis, clip: list[np.ndarray], tmp_path: Path
) -> None:
    path = choices.put_systems(tmp_path)
    before = path.read_text()
    assert "mine" in recipe.add(path, "mine", [found], 4)
    gone = [
        line
        for line in difflib.ndiff(before.splitlines(), path.read_text().splitlines())
        if line.startswith("- ")
    ]
    assert len(gone) == 2 and all(
        ", " in line and "degradations:" in line for line in gone
    )  # two lists have grown
    known = params.load(path)
    assert known.degradations[-1] == known.tests.degradations[-1] == "mine" and known.suites[
        "mine"
    ].degradations == ["mine"]
    kept = known.suites["mine"].footage[found.name]
    severity = found.severity
    assert severity is not None and kept.size == (216, 384) and kept.crf == 24
    assert (kept.blur, kept.noise) == pytest.approx((severity.blur, severity.noise), abs=1e-3)
    made = known.recipes["mine"]
    blur = found.found["blur"]
    assert isinstance(made[0], Anisotropic) and made[0].sigma_x == pytest.approx(
        4 * blur["sigma_x"].value, abs=1e-3
    )
    assert isinstance(made[-1], X264) and made[-1].crf == 24
    lr, _ = recipes.degrade(
        made, clip[:3], degradation="mine", clip="c", count=3, size=(216, 384), fps=RATE
    )
    assert [frame.shape for frame in lr] == [(54, 96, 3)] * 3
    for name in ("mine", "bi_x4"):
        with pytest.raises(VSRError, match="choose another name"):
            recipe.add(path, name, [found], 4)
    whole = {file: file.read_bytes() for file in tmp_path.rglob("*.yaml")}
    with pytest.raises(VSRError, match="lower-case"):
        recipe.add(path, "My own", [found], 4)
    assert whole == {file: file.read_bytes() for file in tmp_path.rglob("*") if file.is_file()}


@pytest.mark.parametrize("train", ["mixed", "each"])
def test_every_method_of_a_comparison_in_the_new_suite_is_tested(
    found: Diagnosis, tmp_path: Path, train: str
) -> None:
    path = choices.put_systems(tmp_path)
    path.write_text(f"{studies.named('papers').text}    train: {train}\n")
    before = select(params.load(path)).cells
    recipe.add(path, "mine", [found], 4)
    loaded = params.load(path)
    methods = loaded.suites["mine"].methods
    assert {*select(loaded).cells} == {*before, *((name, "parallax", "mine") for name in methods)}
    assert len(methods) == (11 if train == "mixed" else 2)


def test_several_clips_give_ranges(found: Diagnosis, tmp_path: Path) -> None:
    other = dict(
        found.found,
        crf=Estimate.exact(31),
        blur={**found.found["blur"], "sigma_x": Estimate(2.0, 1.5, 2.5)},
    )
    two = [found, Diagnosis("other", found.facts, other, found.seen, found.measured, found.stream)]
    path = choices.put_systems(tmp_path)
    recipe.add(path, "ours", two, 4)
    first, *_, last = params.load(path).recipes["ours"]
    assert (
        isinstance(first, Anisotropic)
        and isinstance(first.sigma_x, params.Range)
        and first.sigma_x.high == 8
    )
    assert isinstance(last, params.Choice) and [option.steps[0].crf for option in last.of] == [
        24,
        31,
    ]  # type: ignore[union-attr]


def test_angles_are_those_of_axes(found: Diagnosis) -> None:
    """A kernel turned by half a turn is the same one."""

    def turned(*angles: float) -> params.Range:
        blurs = [{**found.found["blur"], "theta": Estimate.exact(angle)} for angle in angles]
        clips = [
            Diagnosis("c", found.facts, {**found.found, "blur": blur}, found.seen, None, None)
            for blur in blurs
        ]
        return params.Range.model_validate(recipe.steps(clips, 4)[0][0]["theta"])

    for angles, low, high in (
        ((1.5, -1.5), 1.5, math.pi - 1.5),
        ((0.0, 1.4, -1.4), 0.0, math.pi - 1.4),
        ((0.3, 0.1), 0.1, 0.3),
    ):
        assert (turned(*angles).low, turned(*angles).high) == pytest.approx((low, high), abs=1e-3)


@pytest.mark.parametrize(
    ("kind", "said"), [("interlaced", True), ("telecine", True), ("progressive", False)]
)
def test_fields_are_not_reproduced(found: Diagnosis, kind: str, said: bool) -> None:
    woven = {**found.found, "interlaced": {"kind": kind, "share": 1.0}}
    _, left = recipe.steps(
        [Diagnosis("tape", found.facts, woven, found.seen, found.measured, found.stream)], 4
    )
    assert any("tape has interlaced frames" in sentence for sentence in left) == said


@pytest.mark.parametrize(
    ("share", "said"), [(0.15, True), (0.02, False), (Unknown("too few"), False)]
)
def test_sharpening_is_not_reproduced(found: Diagnosis, share: float | Unknown, said: bool) -> None:
    sharp = {**found.found, "halos": share}
    _, left = recipe.steps(
        [Diagnosis("tape", found.facts, sharp, found.seen, found.measured, found.stream)], 4
    )
    assert ("tape was sharpened, which the recipe leaves out" in left) == said


def test_a_list_in_block_style_grows_too(found: Diagnosis, tmp_path: Path) -> None:
    path = choices.put_systems(tmp_path)
    text = path.read_text()
    names = params.load(path).degradations
    line = next(line for line in text.splitlines() if line.startswith("degradations:"))
    path.write_text(
        text.replace(line, "degradations:\n" + "\n".join(f"  - {name}" for name in names))
    )
    recipe.add(path, "mine", [found], 4)
    assert params.load(path).degradations == [*names, "mine"]


@pytest.mark.slow
def test_the_command(vsr: Vsr, found: Diagnosis, clip: list[np.ndarray], tmp_path: Path) -> None:
    put(tmp_path / "scans", clip[:4])
    done = vsr("diagnose", tmp_path / "scans", "--json", "--picture", tmp_path / "look.png")
    assert done.code == 0
    said = json.loads(done.out)["clips"]["scans"]
    assert (
        said["codec"] is None and "crf" in said["unknown"] and said["blur"]["sigma_x"]["value"] > 0
    )
    assert (tmp_path / "look.png").read_bytes()[:4] == b"\x89PNG"
    shown = vsr("diagnose", tmp_path / "scans")
    assert shown.code == 0 and "blur" in shown.out and "unknown: " in shown.out


def test_bad_input_is_one_sentence(vsr: Vsr, tmp_path: Path) -> None:
    put(tmp_path / "one", moving(1, 64, 96))
    put(tmp_path / "black", [np.zeros((64, 96, 3), np.uint8)] * 3)
    (tmp_path / "empty.mp4").touch()
    (tmp_path / "noise.mp4").write_bytes(np.random.default_rng(0).bytes(5000))
    picture = next((tmp_path / "one").iterdir())
    before = tree(tmp_path)
    for name, words in (
        (picture, "is an image"),
        (tmp_path / "one", "a single frame"),
        (tmp_path / "black", "is black"),
        (tmp_path / "empty.mp4", "is empty"),
        (tmp_path / "noise.mp4", "noise.mp4"),
    ):
        assert words in error(vsr("diagnose", name, "--recipe", "mine"))
    assert tree(tmp_path) == before


def test_options_are_checked_before_the_clips(vsr: Vsr, tmp_path: Path) -> None:
    for name in "ab":
        put(tmp_path / name, moving(1))  # too short, which is found when it is decoded
    for words, told in (
        (
            ("--recipe", "Tape"),
            "a recipe cannot be called 'Tape': choose a word of lower-case letters",
        ),
        (("--recipe", "1999"), "a recipe cannot be called '1999'"),
        (("--recipe", "no"), "a recipe cannot be called 'no'"),
        (("--recipe", "bi_x4"), "already has a recipe or suite 'bi_x4'"),
        (("--recipe", "mine", "--scale", 7), "no suite of .* has a degradation of scale 7"),
        (("--picture", tmp_path / "a.png"), "--picture takes a single clip, not 2"),
    ):
        assert re.search(told, error(vsr("diagnose", tmp_path, *words)))


def test_blur_of_real_frames(shared_data: Path) -> None:
    """A few of the draws that benchmarks/README.md has the table of."""
    (walk,) = media.open_source(shared_data / "Vid4" / "GT" / "walk").values()
    real = [frame for frame, _ in zip(walk.frames(), range(3), strict=False)]
    away, turned = [], []
    for sigmas in ((3.5, 1.8, 0.5), (2.6, 2.0, -1.0), (3.8, 2.6, 1.3)):
        small = filtering.anisotropic(tensor(real), filtering.block_kernel(27, *sigmas, 4)[None], 4)
        blur = estimator.blur(estimator.estimate(spectra(map(luma, pixels(small))), None))
        away += [
            abs(4 * blur[name].value / truth - 1)
            for name, truth in zip(("sigma_x", "sigma_y"), sigmas, strict=False)
        ]
        if isinstance(blur["theta"], Estimate) and sigmas[0] > 1.4 * sigmas[1]:
            off = abs(blur["theta"].value - sigmas[2]) % math.pi
            turned.append(math.degrees(min(off, math.pi - off)))
    assert np.median(away) < 0.15 and np.median(turned) < 15
