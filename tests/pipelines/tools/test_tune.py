"""`vsr tune` and `vsr preview` through the front door, and their page in a browser."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
from functools import partial
from pathlib import Path

import numpy as np
import pytest
import skimage.data
import yaml
from PIL import Image

import models
from pipelines import api, params
from pipelines.degradations.estimation.estimate import Estimate
from pipelines.evaluation import metrics, results
from pipelines.support.errors import VSRError, check_version
from pipelines.tools.diagnosis.diagnose import diagnose
from pipelines.tools.diagnosis.recipe import HIDDEN, blur_discount, over_intervals
from pipelines.tools.footage.side_by_side import open_sample
from pipelines.tools.tuning import candidates, excerpts, isolated, machine, tune, workspace
from pipelines.tools.tuning.ranking import Ranking
from pipelines.training.costs import pace
from pipelines.weights.default import DEFAULT
from pipelines.workspace import yaml_editor
from tests.support import forking
from tests.support.front_door import VSR, error, moving, put, run_ffmpeg

NAME = '<b>&"'


def photographed(count, height=64, width=96):
    image = skimage.data.chelsea()[::2, ::2]
    return [
        np.ascontiguousarray(image[t : t + height, 2 * t : 2 * t + width]) for t in range(count)
    ]


def compressed(path, frames, *options):
    put(path.with_name("frames"), frames)
    run_ffmpeg(
        "-i",
        path.with_name("frames") / "%03d.png",
        *options,
        "-c:v",
        "libx264",
        "-crf",
        28,
        "-pix_fmt",
        "yuv420p",
        f"file:{path}",
    )
    return path


@pytest.fixture(scope="module")
def clip(tmp_path_factory):
    return compressed(tmp_path_factory.mktemp("clip") / f"{NAME}.mp4", photographed(6))


@pytest.fixture(autouse=True)
def _only_shipped_weights(monkeypatch, tmp_path):
    monkeypatch.delenv("VSR_WEIGHTS", raising=False)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(1200)
def test_from_a_clip_to_its_best_network_with_an_interruption(clip, empty, tmp_path):
    command, root = [VSR, "tune", clip, "out", "--minutes", "0.03"], tmp_path / "out"
    command += ["--weights", "lite_clean"]  # has never seen compression, so that tuning must gain
    environment = {
        name: value
        for name, value in os.environ.items()
        if name not in ("MLFLOW_TRACKING_URI", "RAY_ADDRESS", "OMP_NUM_THREADS")
    } | {"VSR_WORKERS": "1"}
    environment |= forking.variables()
    smaller = (  # three clips and one candidate; other tests cover their choice
        f"import {workspace.__name__} as w, pipelines.cli as c; w._HELD_OUT = 3\n"
        f"import {candidates.__name__} as k; choose = k.choose\n"
        "k.choose = lambda *words: (choose(*words)[0][:1], []); c.main()"
    )
    with subprocess.Popen(
        [sys.executable, "-c", smaller, *command[1:]],
        cwd=tmp_path,
        env=environment,
        stderr=subprocess.PIPE,
        text=True,
    ) as first:
        assert "This takes about" in first.stderr.readline()
        next(line for line in first.stderr if line.startswith("[ingest@clean] done"))
        first.send_signal(signal.SIGINT)
        assert "run the same command again" in first.stderr.read() and first.wait() == 130
    methods = yaml_editor.values_of((root / "recipes/methods.yaml").read_text())
    lite = {name: methods["lite"][name] for name in ("tuned", "lite_clean")}
    lite["tuned"]["training"] |= {"iterations": 30, "validate_every": 30}  # on any machine
    recipes = yaml.safe_dump({"bicubic": methods["bicubic"], "lite": lite}).encode()
    (root / "recipes/methods.yaml").write_bytes(recipes)
    shutil.copy(empty, root)

    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True)
    assert done.returncode == 0 and "[ingest@clean]" not in done.stderr, done.stderr
    assert (root / "recipes/methods.yaml").read_bytes() == recipes
    psnr = {cell.method: cell.lead.metrics["psnr"] for cell in results.load(root / "results")}
    best = max(psnr, key=psnr.get)
    assert (
        psnr.keys() == {"tuned", "lite_clean", "bicubic"}
        and f"{best} is best by PSNR" in done.stdout
    )
    assert (root / "best.safetensors").read_bytes() == (
        root / "data/trained" / best / "model.safetensors"
    ).read_bytes()
    page = (root / "report/index.html").read_text()
    assert page.index('class="player"') < page.index("For your footage") and NAME not in page
    assert psnr["tuned"] > psnr["lite_clean"] + 0.05 and "nothing was gained" not in page
    doubt = r"Its lead over .*? is not significant"
    assert set(re.findall(doubt, done.stdout)) == set(re.findall(doubt, page))
    assert all(
        (root / "report" / source).is_file() for source in re.findall(r'src="(\.\./[^"]+)"', page)
    )

    subprocess.run([VSR, *shlex.split(done.stdout.splitlines()[-1])[1:]], cwd=tmp_path, check=True)
    assert api.read(tmp_path / f"{NAME}_restored.mp4").shape == (6, 256, 384, 3)
    left = subprocess.run(
        [VSR, "repro", "--dry"], cwd=root, env=environment, capture_output=True, text=True
    )
    assert "up to date" in left.stdout or left.stdout.startswith("1 stage to run: 1 code"), (
        left.stdout
    )


def made(folder, source, **options):
    """The params of the workspace that `vsr tune` makes, without running it."""
    request = workspace.Request(
        **{"footage": None, "minutes": 0.5, "scale": 4, "weights": [], **options}
    )
    tune._begin(folder, {}, open_sample(source), request, gpu=False)
    return params.load(folder / "params.yaml")


@pytest.mark.slow
def test_another_scale_own_footage_and_weights_from_a_file(clip, tmp_path):
    weights = shutil.copyfile(
        candidates.weights_file("lite_clean"), tmp_path / "My Net.safetensors"
    )
    footage = put(tmp_path / "clean", moving(16, 200, 200))
    loaded = made(tmp_path / "out", clip, scale=2, weights=[str(weights)], footage=str(footage))
    tuned = loaded.experiments["tuned"]
    assert (
        tuned.start == "file_my_net"
        and (tmp_path / "out" / loaded.baselines[tuned.start].weights).is_file()
    )
    assert (
        loaded.methods["lite"]["tuned"].options["scale"] == 2
        and loaded.corpora["clean"].source == "footage"
    )
    assert loaded.suites["mine"].methods == [
        "tuned",
        "file_my_net_resized",
        "lite_video_v2",
        "lite_blind_resized",
        "lite_clean_resized",
        "bicubic",
    ]
    assert workspace.training_of(loaded).keep == "best"
    assert not subprocess.run(
        ["git", "status", "--porcelain"], cwd=tmp_path / "out", capture_output=True
    ).stdout


@pytest.mark.slow
def test_the_default_is_tuned_with_its_last_layer_and_is_not_resized(clip, tmp_path):
    loaded = made(tmp_path / "out", clip, scale=2)
    assert loaded.experiments["tuned"].start == DEFAULT
    assert "scale" not in loaded.methods[DEFAULT]["tuned"].options
    assert workspace.training_of(loaded).initial == "default"
    assert loaded.suites["mine"].methods[:2] == ["tuned", DEFAULT]


def test_training_covers_the_intervals_of_the_estimates(clip):
    diagnosis = diagnose(open_sample(clip).part)
    (blur, noise, codec), _ = over_intervals(diagnosis, 4)
    blur, sigma = (
        blur["of"][0]["steps"][0] if "of" in blur else blur,
        diagnosis.estimate("blur", "sigma_x"),
    )
    low, high = blur["sigma_x"]["low"], blur["sigma_x"]["high"]
    assert high / low == pytest.approx(sigma.high / sigma.low, rel=1e-2)
    assert low < 4 * sigma.low and 4 * sigma.low < high < 4 * sigma.high
    assert noise["sigma"]["high"] >= HIDDEN and codec["crf"] == 28


def test_only_uncertain_blur_is_discounted_and_a_large_one_more():
    assert blur_discount(Estimate.exact(2.0)) == 1
    error = 0.35  # equal to the prior's, so the estimate moves half way, from 2 to 1

    def estimate(value):
        return Estimate(value, value * np.exp(-1.645 * error), value * np.exp(1.645 * error))

    assert blur_discount(estimate(0.3)) == pytest.approx(np.exp(-error))
    assert blur_discount(estimate(2.0)) == pytest.approx(np.exp(-error) / 2)


def test_an_interlaced_clip_is_deinterlaced(tmp_path):
    source = compressed(
        tmp_path / "tape.mp4",
        photographed(40),
        "-vf",
        "interlace=lowpass=0",
        "-flags",
        "+ildct+ilme",
    )
    sample = open_sample(source)
    assert sample.part.fields
    assert tune.restore_command(source, sample, Path("out"), 2).endswith(
        "--weights out/best.safetensors --scale 2"
    )


def test_excerpts_share_no_pixel(tmp_path):
    frames = [
        np.stack([*np.mgrid[:20, :30], np.full((20, 30), t)], -1).astype(np.uint8) for t in range(9)
    ]
    splits = excerpts.cut(put(tmp_path / "clean", frames), tmp_path / "out", 100, 4, 10)
    pixels = np.stack([api.read(folder) for folder in (tmp_path / "out").iterdir()])
    assert (
        pixels.shape == (12, 4, 10, 10, 3)
        and len(np.unique(pixels.reshape(-1, 3), axis=0)) == 12 * 400
    )
    assert sorted(splits.values()) == ["test", "validation"]
    with pytest.raises(VSRError, match="yields 0 excerpts"):
        excerpts.cut(tmp_path / "clean", tmp_path / "none", 100, 4, 40)
    assert not (tmp_path / "none").exists()


def test_the_verdict_says_where_the_metrics_disagree():
    used = metrics.get("psnr"), metrics.get("lpips_squeeze")
    said = Ranking(used, {"smooth": (25.5, 0.3), "sharp": (25.0, 0.2)}).verdict()
    assert (
        said.startswith("smooth is best by PSNR, 0.50 dB ahead of sharp.")
        and "disagrees and prefers sharp" in said
    )
    assert (
        Ranking(used, {"smooth": (25.5, 0.1), "sharp": (25.0, 0.2)}).verdict().endswith(" agrees.")
    )


@pytest.mark.slow
def test_bad_requests_get_one_sentence_and_leave_nothing(vsr, clip, tmp_path):
    out = tmp_path / "out"
    assert "give 1, 2 or 4" in error(vsr("tune", clip, out, "--scale", 3))
    assert "above 0" in error(vsr("tune", clip, out, "--minutes", 0))
    assert "does not exist" in error(vsr("tune", tmp_path / "none.mp4", out))
    assert "single frame" in error(vsr("tune", put(tmp_path / "one", photographed(1)), out))
    assert "does not exist" in error(
        vsr("tune", clip, out, "--minutes", 0.01, "--footage", tmp_path / "none")
    )
    assert not out.exists()
    assert "was not made by `vsr tune`" in error(vsr("tune", clip, tmp_path / "one"))
    (out / ".vsr").mkdir(parents=True)
    (out / ".vsr/tune.json").write_text('{"minutes": 5}')
    assert "minutes 5" in error(vsr("tune", clip, out))


@pytest.mark.slow
def test_the_player_works_by_pointer_and_keyboard_on_a_phone(vsr, browser, clip, tmp_path):
    done = vsr("preview", clip, tmp_path / "page", "--weights", "lite_blind")
    assert done.code == 0 and "lite_blind" in done.out
    expected = api.restore(api.load(method="bicubic"), api.read(clip))[3]
    assert (
        np.abs(np.asarray(Image.open(tmp_path / "page/1/3.jpg")).astype(int) - expected).mean()
        < 1.5
    )

    page, heard = browser.new_page(viewport={"width": 360, "height": 740}), []
    page.on("console", lambda message: heard.append(message.text))
    page.on("pageerror", lambda problem: heard.append(str(problem)))
    page.goto((tmp_path / "page/index.html").as_uri())
    stage, images = page.locator(".stage"), page.locator(".stage img")
    assert (
        page.locator("h2").inner_text() == f"Your clip: {NAME}"
        and page.evaluate("document.documentElement.scrollWidth") <= 360
    )
    box = stage.bounding_box()

    def divider():
        return (page.locator(".stage span").bounding_box()["x"] + 1 - box["x"]) / box["width"]

    page.mouse.click(box["x"] + box["width"] / 4, box["y"] + 20)
    assert divider() == pytest.approx(0.25, abs=0.01)
    stage.press("ArrowRight")
    assert divider() == pytest.approx(0.27, abs=0.01)
    for key in ("+", "+", "ArrowRight"):
        stage.press(key)
    right, left = (image.bounding_box() for image in images.all())
    assert right == left and right["width"] == pytest.approx(2 * box["width"], abs=1)
    assert (box["x"] - right["x"]) / box["width"] == pytest.approx(0.6, abs=0.01)

    stage.press(" ")
    sync = pytest.importorskip("playwright.sync_api")
    sync.expect(images.first).not_to_have_attribute("src", re.compile(r"/0\.jpg"))
    page.get_by_role("button", name="Pause").press("Enter")
    page.locator("input.frame").fill("4")
    page.locator("select.left").select_option(label="lite_blind")
    for image in images.all():
        sync.expect(image).to_have_attribute("src", re.compile(r"\./0/4\.jpg"))
        sync.expect(image).to_have_js_property("naturalWidth", 384)
    assert not heard


def test_blank_excerpts_are_replaced(tmp_path):
    frames = np.random.default_rng(0).integers(0, 256, (12, 30, 40, 3), np.uint8)
    frames[:2] = frames[:, :10] = (0, 0, 255)
    excerpts.cut(put(tmp_path / "clean", list(frames)), tmp_path / "out", 6, 4, 10)
    pixels = np.stack([api.read(folder) for folder in (tmp_path / "out").iterdir()])
    assert len(pixels) == 6 and pixels.std((2, 3)).min() > 30


def test_the_settings_limit_gpus_and_cores(monkeypatch):
    monkeypatch.setattr(machine.devices, "choose", lambda name: "cuda")
    monkeypatch.setenv("OMP_NUM_THREADS", "8")
    monkeypatch.setenv("VSR_GPUS", "2")
    assert (machine.device(), workspace.workers(True), workspace.workers(False)) == ("cuda", 2, 4)
    monkeypatch.setenv("VSR_GPUS", "0")
    monkeypatch.setenv("VSR_WORKERS", "1")
    assert (machine.device(), machine.cores(), workspace.workers(False)) == ("cpu", 1, 1)


def test_a_batch_that_exceeds_the_gpu_is_timed_in_parts(monkeypatch):
    def seconds(network, training, device, samples, threads):
        if samples > 2:
            raise pace.torch.OutOfMemoryError
        return 0.5

    monkeypatch.setattr(pace, "_step_seconds", seconds)
    assert pace.steps_in(1.2, None, params.Training.model_construct(batch=8), "cuda", 1, 1) == 30


def test_an_isolated_call_returns_and_raises():
    assert isolated.call(os.getppid) == os.getpid()
    with pytest.raises(VSRError, match="upgrade vsr"):
        isolated.call(partial(check_version, "file", "a", 2, 1))


@pytest.mark.slow
def test_the_parent_leaves_the_gpu_to_other_processes(clip, tmp_path, monkeypatch):
    """The calls that are sent away run on the CPU instead; any other use of CUDA would fail."""
    call = isolated.call

    def on_cpu(work):
        *arguments, gpu = work.args
        return call(partial(work.func, *arguments, {True: False, "cuda": "cpu"}[gpu]))

    monkeypatch.setattr(isolated, "call", on_cpu)
    root, sample = tmp_path / "out", open_sample(clip)
    tune._begin(root, {}, sample, workspace.Request(None, 0.5, 4, []), gpu=True)
    models.save(models.create("bicubic"), tune._weights_file(root, "bicubic"))
    (root / "results").mkdir(exist_ok=True)
    ranking = Ranking((metrics.get("psnr"),), {"bicubic": (25.0,)})
    assert tune._preview(root, sample, ranking, 4, "cuda").tracks[0].scores
