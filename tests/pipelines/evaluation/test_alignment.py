"""External results and supplied pairs are matched with their ground truth as `vsr score` does it."""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import cv2
import imageio.v2 as imageio
import numpy as np
import pytest
import skimage.data
import yaml
from PIL import Image, ImageFilter
from skimage.metrics import peak_signal_noise_ratio

from pipelines import params
from pipelines.clips import matching, media, readers
from pipelines.clips.store import Clip, Store
from pipelines.evaluation import misalignment, results, shifts
from pipelines.evaluation.given_pairs import IngestGiven
from pipelines.restoring.external import checksums, conformance, lossy_codecs
from pipelines.restoring.external.folder import Results
from pipelines.support.disk import digests
from pipelines.support.errors import VSRError
from tests.pipelines.restoring.test_external import workspace
from tests.support import stand_in
from tests.support.front_door import film, nonsense, put, run_ffmpeg, stored


def scenes(count, height=48, width=64, seed=0):
    """(T, H, W, 3) uint8: smooth frames, each like no other and like itself at no shift."""
    coarse = np.random.default_rng(seed).integers(
        0, 256, (count, height // 8 + 1, width // 8 + 1, 3), np.uint8
    )
    return np.stack(
        [cv2.resize(frame, (width, height), interpolation=cv2.INTER_CUBIC) for frame in coarse]
    )


def quartered(frames):
    return [
        cv2.resize(frame, None, fx=0.25, fy=0.25, interpolation=cv2.INTER_AREA) for frame in frames
    ]


def save(path, frame, **options):
    path.parent.mkdir(parents=True, exist_ok=True)
    Image.fromarray(frame).save(path, **options)
    return path


def searched(restored, truth):
    search = shifts.Search(len(truth), truth[0].shape[:2])
    for frames in zip(restored, truth, strict=True):
        search.add(*frames)
    return misalignment.found(search)


def pairs(root, **keys):
    return readers.list_given_with_truth(
        params.Pairs(kind="pairs", source=".", hr="HR", lr="LR", **keys), root
    )


def ingested(pair):
    """The LR frames of a pair, and the clip that is stored."""
    *batches, attributes = IngestGiven()(pair)
    frames = [frame["rgb"] for batch in batches for frame in batch]
    return frames, Clip(pair[0].name, len(frames), attributes, "", 0)


@pytest.mark.parametrize("shift", [(5, 0, 0), (-7, 0, 0), (0, 16, -8), (4, -9, 0), (1, 0, 1)])
def test_large_shifts_are_found(shift):
    truth = scenes(20, 80, 96)
    found = searched(np.roll(truth, shift, (0, 1, 2)), truth)["shift"]
    assert (found["frames"], found["down"], found["right"]) == shift


@pytest.mark.parametrize("repeated", [4, 8, 12])
def test_a_repeated_frame_is_found(repeated):
    truth = scenes(16)
    assert searched([*truth[:repeated], *truth[repeated - 1 : -1]], truth) == {
        "fault": shifts.DRIFT
    }


def test_other_content_is_found_and_a_network_that_improves_is_not_late():
    assert (
        searched(scenes(6, seed=1), scenes(6))
        == searched(0 * scenes(6), scenes(6))
        == {"fault": shifts.OTHER_CONTENT}
    )
    assert searched(scenes(6) // 2, scenes(6)).keys() <= {
        "shift"
    }  # darker, as pairs of two cameras may be
    still = [scenes(1)[0]] * 12
    assert (
        searched(
            [cv2.GaussianBlur(frame, (0, 0), 3 - index / 4) for index, frame in enumerate(still)],
            still,
        )
        == {}
    )


@pytest.mark.parametrize(
    "expected",
    [
        {"walk": "FlashVSR_v1.1_Full_walk_seed0", "city": "FlashVSR_v1.1_Full_city_seed0"},
        {"a": "x_a_out", "a_b": "x_a_b_out"},
        {"0": "0_1", "1": "1(2)"},
        {"0801": "0801x4", "0802": "0802x4"},
        {"baby_GT": "baby_LR", "Canon_001_HR": "Canon_001_LR4"},
    ],
)
def test_names_of_tools_and_data_sets(expected):
    assert matching.by_name(expected.values(), expected) == expected


def test_an_ambiguous_name_has_no_match():
    assert (
        matching.by_name(["Full_walk", "Tiny_walk", "x_city_or_park"], ["walk", "city", "park"])
        == {}
    )


@pytest.mark.parametrize(
    ("made", "keys", "true"),
    [
        (np.s_[2:, 4:, 4:], {"offset": {"frames": -2}, "size": "top_left"}, np.s_[2:]),
        (
            np.s_[:, 4:44, 4:68],
            {
                "offsets": {"a": {"right": 0, "down": 0}},
                "offset": {"frames": 1},
                "size": "top_left",
            },
            np.s_[:, :40],
        ),
        (
            np.s_[:6, :48, 7:],
            {"offset": {"down": 4, "right": -3}, "frames": "first"},
            np.s_[:6, :44, 3:],
        ),
        (np.s_[1:7, 2:54, 2:70], {"frames": "middle", "size": "centre"}, np.s_[1:7]),
    ],
)
def test_a_stated_alignment_is_scored_without_loss(tmp_path, made, keys, true):
    scene = scenes(8, 56, 72)
    truth = scene[:, 4:52, 4:68]
    (clip,) = media.open_source(put(tmp_path / "a", scene[made])).values()
    how = conformance.fit("x", params.External(results="x", **keys), clip, "a", 8, (48, 64), "a")
    frames = np.stack(list(conformance.fitted(clip, how)))
    assert np.array_equal(frames, truth[true])
    part = truth[how.part["first"] :, how.part["top"] :, how.part["left"] :]
    assert np.array_equal(frames, part[: how.count, : how.scored[0], : how.scored[1]])
    with pytest.raises(VSRError, match="nothing in common"):
        conformance.fit(
            "x",
            params.External(results="x", size="centre", offset={"frames": 9}),
            clip,
            "a",
            8,
            (48, 64),
        )


@pytest.mark.parametrize(
    ("options", "said"),
    [
        ("-c:v ffv1 -pix_fmt bgr0", None),
        ("-c:v libx264 -pix_fmt yuv444p -crf 0", None),
        ("-c:v libx264 -pix_fmt yuv420p -crf 0", "h264 in yuv420p"),
        ("-c:v libx264 -pix_fmt yuv444p -crf 10", "h264"),
        ("-c:v libx265 -pix_fmt yuv444p -preset ultrafast -x265-params lossless=1", None),
        ("-c:v libx265 -pix_fmt yuv444p -preset ultrafast", "hevc"),
        ("-c:v mpeg4", "mpeg4"),
    ],
)
def test_lossy_videos(tmp_path, options, said):
    run_ffmpeg(
        "-f",
        "lavfi",
        "-i",
        "testsrc2=s=64x48",
        "-frames:v",
        2,
        *options.split(),
        tmp_path / "a.mkv",
    )
    assert lossy_codecs.lossy_codec(media.open_source(tmp_path / "a.mkv")["a"]) == said


@pytest.mark.parametrize(
    ("name", "options", "said"),
    [
        ("a.png", {}, None),
        ("a.jpg", {}, "JPEG"),
        ("a.webp", {}, "WebP"),
        ("a.webp", {"lossless": True}, None),
        ("a.tif", {"compression": "jpeg"}, "JPEG in TIFF"),
        ("a.tif", {}, None),
    ],
)
def test_lossy_images(tmp_path, name, options, said):
    assert (
        lossy_codecs.lossy_codec(
            media.open_source(save(tmp_path / name, scenes(1)[0], **options))["a"]
        )
        == said
    )


def test_the_writer_that_the_docs_give_for_flashvsr_is_lossless(tmp_path):
    with imageio.get_writer(
        tmp_path / "a.mp4",
        fps=30,
        codec="libx264rgb",
        pixelformat="rgb24",
        output_params=["-crf", "0"],
    ) as writer:
        for frame in scenes(2):
            writer.append_data(frame)
    clip = media.open_source(tmp_path / "a.mp4")["a"]
    assert lossy_codecs.lossy_codec(clip) is None and np.array_equal(list(clip.frames()), scenes(2))


@pytest.mark.parametrize("heights", [(48, 48, 48), (48, 64, 40)])
def test_flat_folders_of_images(vsr, tmp_path, heights):
    truth = {
        name: scenes(1, height, seed=int(name))
        for name, height in zip(("0001", "0002", "0005"), heights, strict=True)
    }
    for name, (image,) in truth.items():
        save(tmp_path / "HR" / f"{name}.png", image)
        save(tmp_path / "LR" / f"{name}x4.png", quartered([image])[0])
        save(tmp_path / "SR" / f"{name}_out.png", image)
    for lr, hr in pairs(tmp_path, split="train", splits={"0005": "test"}):
        frames, clip = ingested((lr, hr))
        assert lr.split == hr.split == ("test" if lr.name == "0005" else "train")
        assert np.array_equal(
            frames, quartered(truth[hr.name])
        ) and clip.attributes.parameters.keys() == {"crop"}
    store = Store(
        stored(tmp_path / "store", {name: list(frames) for name, frames in truth.items()})
    )
    found = Results(
        tmp_path / "SR", params.External(results="SR"), store.split("test"), store.clips
    )
    assert all(
        np.array_equal(list(found.made(store.clip(name))[0].frames()), truth[name])
        for name in truth
    )
    if len(set(heights)) > 1:
        assert (
            json.loads(vsr("score", tmp_path / "SR", tmp_path / "HR", "--json").out)["lossless"]
            == 3
        )


@pytest.mark.parametrize("form", ["frames", "video"])
def test_a_shifted_pair_is_refused_with_its_offset(tmp_path, form):
    truth = scenes(8)
    for folder, frames in (("HR", truth), ("LR", quartered(np.roll(truth, (2, -4), (0, 2))))):
        clip = put(tmp_path / folder / "a", frames)
        if form == "video":
            run_ffmpeg("-i", clip / "%03d.png", "-c:v", "ffv1", clip.with_suffix(".mkv"))
            shutil.rmtree(clip)
    _, clip = ingested(*pairs(tmp_path))
    corpus = params.Pairs(kind="pairs", source=".", hr="HR", lr="LR")
    with pytest.raises(VSRError) as refusal:
        misalignment.check_pairs([clip], corpus, "mine")
    assert str(refusal.value).startswith(
        "corpora.mine: the LR frames of a seem to be 2 frames late and 4 pixels too far left: "
        "set `offset: {frames: 2, right: -4}`, or add `trust_alignment: true`"
    )
    (aligned,) = pairs(tmp_path, offset={"frames": 2, "right": -4})
    _, clip = ingested(aligned)
    misalignment.check_pairs([clip], corpus, "mine")
    assert clip.frames == 6


@pytest.mark.parametrize("late", [0, 1])
def test_sampling_at_the_first_pixel_is_no_shift_and_no_delay(tmp_path, late):
    """In this pan, the frame before is nearer to the upscaled LR frame than any whole shift."""
    canvas = skimage.data.astronaut()[60:, 120:]
    pan = [canvas[3 * t : 3 * t + 192, 3 * t : 3 * t + 192] for t in range(9)]
    truth = [cv2.resize(frame, (96, 96), interpolation=cv2.INTER_AREA) for frame in pan]
    if late:  # in a pan, a delay would be a shift
        truth = scenes(9, 96, 96)
    blurred = [cv2.GaussianBlur(frame, (13, 13), 1.6)[::4, ::4] for frame in truth]
    put(tmp_path / "HR/a", truth[late:][:8])
    put(tmp_path / "LR/a", blurred[:8])
    _, clip = ingested(*pairs(tmp_path))
    expected = ["the LR frames of a seem to be 1 frame late"] if late else []
    assert misalignment.notes([clip], "LR frames") == expected


def test_pairs_of_other_lengths_and_sizes_take_the_keys_that_their_errors_advise(tmp_path):
    truth = scenes(4, 64, 80)
    put(tmp_path / "HR" / "a", truth)
    put(tmp_path / "LR" / "a", quartered([frame[:, :72] for frame in truth[:3]]))
    with pytest.raises(VSRError, match="`frames: first`"):
        pairs(tmp_path)
    with pytest.raises(VSRError, match="`size: top_left`"):
        pairs(tmp_path, frames="first")
    ((lr, hr),) = pairs(tmp_path, frames="first", size="top_left")
    assert hr.region == (0, 0, 64, 72) and len(hr.location.names) == 3
    assert ingested((lr, hr))[1].attributes.parameters["crop"] == [64, 72]


def test_guesses_about_the_colours_of_pairs_are_announced(tmp_path, caplog):
    film(tmp_path / "HR" / "a.mp4", 2, "64x48", rate=25)
    film(tmp_path / "LR" / "a_x4.mp4", 2, "16x12", rate=30)
    pairs(tmp_path)
    assert "read as bt601, by its size (set it with `matrix`)" in caplog.text


def test_all_bad_clips_of_a_corpus_are_named_at_once(tmp_path):
    for name in "abc":
        put(tmp_path / "HR" / name, scenes(4))
        put(tmp_path / "LR" / name, quartered(scenes(4 if name == "b" else 3)))
    with pytest.raises(VSRError, match=r"(?s)2 of 3 clips .*LR/a has 3 frames.*LR/c has 3 frames"):
        pairs(tmp_path)
    corpus = params.Footage(kind="frames", source="HR", split="test")
    for damage, file, said in (
        (nonsense, "000.png", "000.png"),
        (Path.unlink, "001.png", "lacks frame 1"),
    ):
        for name in "ac":
            damage(tmp_path / "HR" / name / file)
        with pytest.raises(VSRError, match=rf"(?s)2 of 3 clips .*HR/a.*{said}.*HR/c.*{said}"):
            readers.list_clips(corpus, tmp_path)


def test_a_broken_result_of_another_name_stops_no_other_in_vsr_score(vsr, tmp_path):
    for name in ("city", "walk"):
        put(tmp_path / "gt" / name, scenes(2))
    put(tmp_path / "sr" / "city_x4", scenes(2))
    nonsense(tmp_path / "sr" / "walk_x4.mp4")
    done = vsr("score", tmp_path / "sr", tmp_path / "gt")
    assert done.code == 1 and "city: psnr 100" in done.out and "1 of 2 clips failed" in done.err


@pytest.mark.parametrize(
    "argument",
    ["model=x4", "x{scale}/kernel", "~/x4", "sr=model=x4/kernel:scale=2", "--models=other,x4"],
)
def test_a_model_counts_however_an_argument_names_it(tmp_path, monkeypatch, argument):
    monkeypatch.setenv("HOME", str(tmp_path))
    external = params.External(command=["true", argument, "{output}"])
    (tmp_path / "x4").mkdir()
    (tmp_path / "x4/kernel").write_text("lanczos")
    before = checksums._of_command(external, tmp_path, digests.sha256)
    (tmp_path / "x4/kernel").write_text("neighbor")
    assert checksums._of_command(external, tmp_path, digests.sha256) != before


@pytest.mark.slow
@pytest.mark.timeout(1200)
@pytest.mark.long
def test_the_four_tools_of_the_docs_and_a_late_one_are_ranked(tmp_path):
    page = (Path(__file__).parents[3] / "docs/external.md").read_text()
    (block,) = [
        block for block in re.findall(r"```yaml\n(.*?)```", page, re.DOTALL) if "seedvr2" in block
    ]
    externals = yaml.safe_load(block)["externals"]
    scripts = {
        "ComfyUI-SeedVR2_VideoUpscaler": "inference_cli.py",
        "SwiftVR": "scripts/inference.py",
        "DOVE": "inference_script.py",
        "FlashVSR/examples/WanVSR": "infer_flashvsr_full.py",
    }
    for folder, script in scripts.items():
        (tmp_path / folder / script).parent.mkdir(parents=True)
        shutil.copy(stand_in.__file__, tmp_path / folder / script)
        (tmp_path / folder / ".venv").symlink_to(sys.prefix)
    for folder in ("SwiftVR/checkpoints", "DOVE/pretrained_models/DOVE", "ws"):
        (tmp_path / folder).mkdir(parents=True)
    truth = scenes(7, 176, 144)  # upright; every tool that cuts or crops does so here
    put(tmp_path / "clips" / "walk", truth)
    put(tmp_path / "late" / "walk", [*truth[:1], *truth[:-1]])
    externals["late"] = {"results": "../late"}
    project = workspace(
        tmp_path / "ws",
        {"vid4": {"kind": "frames", "source": "../clips", "split": "test"}},
        externals,
        ["bi_x4"],
    )
    project.share_forks()
    project.run("vsr", "repro", "degrade@vid4-bi_x4")
    project.run("vsr", "export", "data/lr/vid4/bi_x4", "../lr", "--lossless")
    flash = [sys.executable, "infer_flashvsr_full.py", tmp_path / "lr/walk.mkv"]
    subprocess.run(flash, cwd=tmp_path / "FlashVSR/examples/WanVSR", check=True)
    assert "set `offset: {frames: 1}` in externals.late" in project.run("vsr", "repro")

    cells = {cell.method: cell for cell in results.load(project.root / "results")}
    lr = Store(project.root / "data/lr/vid4/bi_x4").read("walk")

    def psnr(frames, height, width):
        made = [
            np.asarray(
                Image.fromarray(frame[: height // 4, : width // 4]).resize(
                    (width, height), Image.LANCZOS
                )
            )
            for frame in lr
        ]
        return np.mean(
            [
                peak_signal_noise_ratio(truth[index, :height, :width], made[index])
                for index in range(frames)
            ]
        )

    scores = {name: cell.lead.metrics["psnr"] for name, cell in cells.items()}
    assert scores["seedvr2"] == scores["dove"] == pytest.approx(psnr(7, 176, 144))
    assert scores["swiftvr"] == pytest.approx(psnr(5, 160, 128))
    assert (
        scores["late"] < scores["dove"]
        and scores["flashvsr"] < scores["dove"]
        and cells["flashvsr"].lead.frames == 5
    )
    marked = {name: cell.caveats for name, cell in cells.items() if cell.caveats}
    assert marked == {"flashvsr": (results.LOSSY,), "late": (results.MISALIGNED,)}
    report = (project.root / "report/report.md").read_text()
    assert (
        re.search(r"\| flashvsr.*lossy codec", report)
        and "the results of walk seem to be 1 frame late" in report
    )
    assert (
        r"flashvsr$^\dagger$$^,$$^\ddagger$ &"
        in (project.root / "report/latex/all.tex").read_text()
    )


def test_a_blurred_sky_is_not_shifted_to_a_flatter_part_of_it():
    search = shifts.Search(3, (64, 80))
    for left in 150, 153, 156:
        truth = skimage.data.rocket()[100:164, left : left + 80]
        search.add(np.asarray(Image.fromarray(truth).filter(ImageFilter.GaussianBlur(2))), truth)
    assert search.best() is None
