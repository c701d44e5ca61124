"""Compression is judged for every codec, from the stream or the frames, and for recipes by all
their steps.
"""

from __future__ import annotations

from fractions import Fraction
from pathlib import Path

import numpy as np
import pytest
import skimage.data
from pydantic import TypeAdapter

from pipelines import params
from pipelines.clips import video
from pipelines.clips.media import open_source
from pipelines.clips.video import quantisers
from pipelines.degradations.estimation import compression
from pipelines.degradations.estimation.estimate import Estimate
from pipelines.degradations.estimation.severity import Severity, near, of_degraded
from pipelines.degradations.estimation.spectra import luma
from pipelines.degradations.steps import codec
from pipelines.degradations.steps.bicubic import Bicubic
from pipelines.degradations.steps.gaussian_noise import GaussianNoise
from pipelines.tools.diagnosis import codec_estimate, recipe
from pipelines.tools.diagnosis.diagnose import diagnose
from tests.support.front_door import put, run_ffmpeg

FRAMES = [skimage.data.astronaut()[::2, ::2][index:, 2 * index :][:192, :224] for index in range(8)]
X265 = "libx265 -x265-params log-level=none:pools=none:info=0 -crf"


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return put(tmp_path_factory.mktemp("compression") / "clean", FRAMES)


def encoded(folder: Path, path: Path, encoder: str) -> Path:
    run_ffmpeg(
        "-i",
        folder / "%03d.png",
        "-pix_fmt",
        "yuv420p",
        "-threads",
        1,
        "-c:v",
        *encoder.split(),
        path,
    )
    return path


def error(path: Path) -> float:
    return float(
        np.mean(
            [
                (luma(ours) - luma(true)) ** 2
                for ours, true in zip(video.decode(path), FRAMES, strict=True)
            ]
        )
    )


def severity(path: Path) -> Severity:
    (clip,) = open_source(path).values()
    found = diagnose(clip).severity
    assert found is not None
    return found


@pytest.mark.slow
@pytest.mark.parametrize(
    "encoder",
    [
        f"{X265} 24",
        f"{X265} 40",
        "libvpx-vp9 -cpu-used 5 -b:v 0 -crf 55",
        "libsvtav1 -preset 10 -crf 50",
        "mpeg2video -q:v 12",
    ],
)
def test_x264_loses_as_much_at_the_estimated_crf(
    folder: Path, tmp_path: Path, encoder: str
) -> None:
    path = encoded(folder, tmp_path / "other.mkv", encoder)
    found = codec_estimate.crf(quantisers.stream(path, Fraction(25)))
    assert isinstance(found, Estimate)
    finer, coarser = (
        error(encoded(folder, tmp_path / "x264.mkv", f"libx264 -crf {found.value + off}"))
        for off in (-5, 5)
    )
    assert finer < error(path) < coarser


@pytest.mark.slow
@pytest.mark.parametrize(
    ("encoder", "op"),
    [
        (f"{X265} 32", "x265"),
        ("libvpx-vp9 -cpu-used 4 -b:v 0 -crf 50", "vp9"),
        ("libaom-av1 -cpu-used 6 -b:v 0 -crf 50", "av1"),
        ("mpeg2video -q:v 12", "mpeg2"),
    ],
)
def test_a_diagnosed_recipe_has_the_codec_and_its_loss(
    folder: Path, tmp_path: Path, encoder: str, op: str
) -> None:
    path = encoded(folder, tmp_path / "clip.mkv", encoder)
    (clip,) = open_source(path).values()
    step = recipe.steps([diagnose(clip)], 2)[0][-1]
    assert step["op"] == op
    with codec.compress(step | {"fps": 25}, iter(FRAMES)) as (frames, _):
        again = np.mean([(luma(a) - luma(b)) ** 2 for a, b in zip(frames, FRAMES, strict=True)])
    assert abs(10 * np.log10(again / error(path))) < 3


@pytest.mark.slow
def test_unknown_is_not_clean(folder: Path, tmp_path: Path) -> None:
    def decoded(name: str, encoder: str) -> Severity:
        return severity(
            put(
                tmp_path / name,
                list(video.decode(encoded(folder, tmp_path / f"{name}.mkv", encoder))),
            )
        )

    clean = severity(folder)
    assert (clean.crf, clean.unknown) == (None, False)
    assert (
        near(severity(encoded(folder, tmp_path / "heavy.mkv", f"{X265} 42")).distance(clean))
        == "far"
    )
    assert decoded("blocks", "mpeg2video -q:v 20").crf == compression.WITH_GRID.value
    for unknown in (
        decoded("smooth", f"{X265} 24"),
        severity(encoded(folder, tmp_path / "vp8.mkv", "libvpx -crf 10 -b:v 2M")),
    ):
        assert (
            unknown.unknown
            and "unknown amount" in str(unknown)
            and near(unknown.distance(clean)) == "far"
        )
        assert near(unknown.distance(unknown)) != "near"


def test_recipes_count_by_all_their_steps() -> None:
    def crf(*steps: dict[str, object]) -> float | None:
        return compression.of_recipe(TypeAdapter(list[params.Step]).validate_python(steps))

    x264, down = {"op": "x264", "crf": 30, "preset": "medium"}, {"op": "bicubic", "scale": 2}
    assert (
        crf(down) is None
        and crf(down, x264)
        == crf(down, x264, {"op": "gaussian_noise", "sigma": 1, "grey": 0})
        == 30
    )
    assert crf(x264, x264) == 36 and crf(x264, down) == 18  # twice the error, and a quarter
    assert (
        crf({"op": "choice", "of": [{"share": 0.5, "steps": [x264]}, {"share": 0.5, "steps": []}]})
        == 20
    )
    factors = {name: compression.of_recipe(steps) for name, steps in params.load().recipes.items()}
    assert (
        factors["bi_x4"] is None
        and factors["crf25_x4"] == 25
        and (factors["realworld_x4"] or 0) > 20
    )


def test_a_recipe_without_noise_has_none() -> None:
    grainy = [
        (frame + np.random.default_rng(0).normal(0, 6, frame.shape)).clip(0, 255).astype(np.uint8)
        for frame in FRAMES[:2]
    ]
    clean = of_degraded(grainy, [Bicubic(op="bicubic", scale=4)])
    noisy = of_degraded(grainy, [GaussianNoise(op="gaussian_noise", sigma=6, grey=0)])
    assert clean and noisy and clean.noise == 0 < noisy.noise and clean.blur == noisy.blur
