"""Which method is best for the user's clip: by the nearest tested degradation, and by a recipe of
its own in the report.
"""

from __future__ import annotations

import io
import math
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest
import skimage.data
import torch
from PIL import Image
from pydantic import TypeAdapter
from rich.console import Console
from scipy.stats import ttest_rel

import models
from pipelines.clips import media
from pipelines.degradations import filtering, recipes
from pipelines.degradations.estimation.severity import Severity
from pipelines.evaluation import results
from pipelines.params import Diagnosed, Recipe
from pipelines.report.analysis import footage_ranking as own
from pipelines.report.render import formats
from pipelines.report.render.page import write
from pipelines.support.errors import VSRError
from pipelines.tools.diagnosis.diagnose import diagnose
from pipelines.tools.diagnosis.pick import pick
from pipelines.tools.diagnosis.recipe import steps as recipes_of
from pipelines.tools.footage import trial
from pipelines.training import saved_network
from tests.support import choices, fabricated
from tests.support.front_door import Vsr, error, put


def window(sigma: float, count: int = 4) -> list[np.ndarray]:
    """(144, 200, 3) uint8 frames of a window that moves over a blurred picture."""
    picture = (
        torch.from_numpy(skimage.data.immunohistochemistry()[:170, :230].copy())
        .permute(2, 0, 1)[None]
        .double()
    )
    blurred = (
        filtering.blur(picture, filtering.block_kernel(15, sigma, sigma, 0, 1)[None])[0]
        .round()
        .clamp(0, 255)
        .byte()
    )
    frames = blurred.permute(1, 2, 0).numpy()
    return [
        np.ascontiguousarray(frames[2 * t : 2 * t + 144, 3 * t : 3 * t + 200]) for t in range(count)
    ]


def seen(folder: Path, degradation: str, sigma: float) -> None:
    """Give the results under a degradation LR pictures that are blurred by `sigma`."""
    for place, path in enumerate(sorted(folder.glob(f"*/parallax/{degradation}/samples/*/lr.png"))):
        Image.fromarray(window(sigma)[place % 4]).save(path)


def test_distances_are_doublings() -> None:
    here = Severity(1.0, 3.0, 25)
    assert here.distance(here) == 0
    for other in (Severity(2.0, 3.0, 25), Severity(1.0, 7.0, 25), Severity(1.0, 3.0, 31)):
        assert here.distance(other) == pytest.approx(1)
    assert here.distance(Severity(0.5, 1.0, 25)) == pytest.approx(math.sqrt(2))
    assert Severity(1, 0, None).distance(Severity(1, 0, 16)) == pytest.approx(
        1
    )  # uncoded footage counts as finely coded


@pytest.mark.slow
def test_the_nearest_degradation_answers(tmp_path: Path) -> None:
    fabricated.results(tmp_path / "results")
    for name, sigma in (("bi_x4", 0.5), ("crf25_x4", 2.5)):
        seen(tmp_path / "results", name, sigma)
    known = fabricated.params()
    known.recipes["crf25_x4"].pop()  # the clips below are not coded
    cells = results.load(tmp_path / "results")
    for name, sigma in (("bi_x4", 0.6), ("crf25_x4", 2.2)):
        put(tmp_path / name, window(sigma, 3))
        (clip,) = media.open_source(tmp_path / name).values()
        found = pick(diagnose(clip), known, cells, "psnr", "my clip", 4)
        assert found.degradation == name and found.distance < 1.2
        said = found.as_json()
        released = (
            "clip degradation away method psnr gain next not_told_apart seconds_per_frame sure"
        )
        assert said.keys() >= set(released.split())
        scores = {
            cell.method: cell.lead.metrics["psnr"] for cell in cells if cell.degradation == name
        }
        assert said["method"] == max(scores, key=lambda method: scores[method]) and said[
            "psnr"
        ] == max(scores.values())
        near, far = (replace(found, distance=distance).text() for distance in (0.4, 0.6))
        assert (
            said["method"] in near
            and "vsr repro" in near
            and name in near
            and "vsr diagnose 'my clip' --recipe" in near
        )
        assert (
            said["method"] not in far
            and "No tested degradation is near" in far
            and "Its distance is 0.60, fairly far" in far
            and "vsr tune 'my clip'" in far
        )
    with pytest.raises(VSRError, match="scale 3"):
        pick(diagnose(clip), known, cells, "psnr", "my clip", 3)


@pytest.mark.slow
def test_the_report_answers_for_the_footage_first(tmp_path: Path) -> None:
    root = fabricated.results(tmp_path / "results")
    seen(root, "crf25_x4", 0.7)
    known = fabricated.params()
    tape = Diagnosed(size=(144, 200), blur=0.7, noise=0.2, crf=25)
    suite = known.suites["first_look"].model_copy(
        update={"degradations": ["crf25_x4"], "footage": {"tape": tape}}
    )
    known.suites["mine"] = suite
    cells = results.load(root)
    (one,) = own.answers(known, cells)
    scores = {cell.method: cell.lead for cell in cells if cell.degradation == "crf25_x4"}
    assert [each.method for each in one.found.ranked] == sorted(
        scores, key=lambda name: -scores[name].metrics["psnr"]
    )
    best, *others = one.found.ranked
    assert best.behind is None and best.method not in one.found.level
    for other in others:
        pairs = [
            [scores[name].clips[clip].metrics["psnr"] for clip in fabricated.CLIPS]
            for name in (other.method, best.method)
        ]
        expected = ttest_rel(*pairs).confidence_interval(0.95)
        assert other.behind is not None and other.cell.timing is not None
        assert (other.behind.low, other.behind.high) == pytest.approx((expected.low, expected.high))
        assert (other.method in one.found.level) == (expected.low <= 0 <= expected.high)
    assert (
        one.corpus is not None
        and one.corpus.crf == 25
        and one.corpus.blur == pytest.approx(0.7, rel=0.3)
    )
    assert one.clips[0].distance is not None and one.clips[0].distance < 0.5
    assert (
        "67 times as many pixels, and take about 67 times as long" in one.about_time()
    )  # measured on frames of 24 x 18

    write(known, cells, tmp_path / "report", fabricated.VERSIONS)
    page, text = ((tmp_path / "report" / name).read_text() for name in ("index.html", "report.md"))
    assert page.index("For your footage: mine") < page.index('class="glance"')
    assert text.index("For your footage: mine") < text.index("BasicVSR against bicubic")
    console = Console(file=io.StringIO(), width=80)
    formats.show_answers(known, cells, console)
    said = console.file.getvalue()  # type: ignore[attr-defined]
    assert (
        said.splitlines()[2] == "For your footage: mine" and max(map(len, said.splitlines())) <= 80
    )
    for shown in (page, text, said):
        assert (
            all(f"{each.value:.2f}" in shown for each in one.found.ranked) and "200 × 144" in shown
        )


def test_without_results_it_says_what_to_run(
    vsr: Vsr, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    choices.put(tmp_path, choices.shipped())
    (tmp_path / "dvc.yaml").touch()
    monkeypatch.chdir(tmp_path)
    put(tmp_path / "clip", window(1.0, 2))
    assert "--recipe mine` and `vsr repro --suite mine`" in error(vsr("pick", tmp_path / "clip"))


@pytest.mark.slow
def test_the_clip_restored_by_the_first_methods(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    choices.put(tmp_path, choices.shipped())
    (tmp_path / "dvc.yaml").touch()
    monkeypatch.chdir(tmp_path)
    for name, network in (
        ("bicubic", models.create("bicubic")),
        ("small", models.create("basicvsr", channels=4, blocks=1)),
    ):
        saved_network.write(tmp_path / "data" / "trained" / name, network, {})
    put(tmp_path / "clip", window(1.0, 5))
    (clip,) = media.open_source(tmp_path / "clip").values()
    path, ranked = tmp_path / "pictures" / "new.png", ["missing", "small", "bicubic"]
    found = diagnose(clip)
    small, bicubic = trial.compare(path, clip, found, ranked, 4)
    assert (small.method, bicubic.method) == (
        "small",
        "bicubic",
    ) and "missing is left out: " in capsys.readouterr().err
    assert Image.open(path).width > 3 * 300 and [entry.name for entry in path.parent.iterdir()] == [
        "new.png"
    ]
    # Frames that reduce to those of the clip are consistent with it.
    hr = [frame.repeat(4, 0).repeat(4, 1) for frame in window(1.0, 3)]
    recipe = TypeAdapter(Recipe).validate_python(recipes_of([found], 4)[0][:1])
    lr, _ = recipes.degrade(
        recipe, hr, degradation="", clip="", count=3, size=hr[0].shape[:2], fps=1
    )
    assert (
        trial._score_crop("truth", hr, trial.InMemory(list(lr)), found, 4).consistency
        == 100
        > bicubic.consistency
        > 30
    )
    with pytest.raises(VSRError, match="no method could restore"):
        trial.compare(path, clip, found, ["missing"], 4)
