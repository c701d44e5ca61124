"""Clips and results that mix versions of an encoder or of a metric's package."""

from importlib import metadata

from pipelines.clips.encoders import mixed_encoders
from pipelines.clips.store import Clip, ClipAttributes
from pipelines.evaluation import packages, versions
from pipelines.evaluation.collected_scores import KnownScores
from pipelines.evaluation.results import Result
from tests.support import fabricated


def compressed(ffmpeg):
    steps = [
        {"op": "bicubic"},
        {"op": "x264", "measured": {"ffmpeg": ffmpeg, "encoder": "core 164"}},
    ]
    return Clip("a", 1, ClipAttributes("test", 25, 8, 8, parameters={"steps": steps}), "")


def scored(tools):
    about = {"method": "m", "network": "n", "corpus": "c", "degradation": "d", "split": "test"}
    return Result(**about, applicable=False, reason="none", measured_with=tools)


def test_clips_of_two_encoders_are_named():
    assert not mixed_encoders([compressed("7.0"), compressed("7.0")])
    assert mixed_encoders([compressed("7.0"), compressed("6.1")]) == [
        "the LR clips mix versions of x264: core 164 in ffmpeg 6.1 and core 164 in ffmpeg 7.0"
    ]


def test_a_mixture_shows_within_a_result_and_between_results():
    old, new = ({"dists": {"package": f"torchmetrics {number}"}} for number in ("1.8", "1.9"))
    said = ["dists mixes the values of torchmetrics 1.8 and torchmetrics 1.9"]
    assert not versions.mixed_metrics([scored(new), scored(new), scored({})])
    assert versions.mixed_metrics([scored(old), scored(new)]) == said
    assert (
        versions.mixed_metrics([scored(versions.merge([versions.merge([old, new]), new]))]) == said
    )


def test_only_scores_of_the_installed_version_are_reused(tmp_path):
    folder = tmp_path / "one/parallax/bi_x4"
    fabricated.result(folder, "one", "bicubic", 0, ["lpips_alex"])
    older = {"lpips_alex": {"package": "torchmetrics 0.1"}}
    clip = fabricated.CLIPS[0]
    for tools, is_reused in (packages.of_packages(["lpips_alex"]), True), (older, False):
        fabricated.change(tmp_path, "one", "bi_x4", measured_with=tools)
        known = KnownScores(["y", "rgb"], ["psnr", "lpips_alex"], [])
        known.add_earlier(folder, [clip])
        assert ("lpips_alex" not in known.missing(clip)) == is_reused


def test_only_metrics_of_other_packages_record_a_version():
    assert packages.of_packages(["psnr", "lpips_alex"]) == {
        "lpips_alex": {"package": f"torchmetrics {metadata.version('torchmetrics')}"}
    }
