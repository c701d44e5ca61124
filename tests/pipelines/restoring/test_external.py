"""Other tools as methods, supplied pairs and footage without ground truth: their parts, and all of
it through `vsr repro`.
"""

import json
import os
import shutil
import sys
from contextlib import suppress

import imageio_ffmpeg
import numpy as np
import psutil
import pytest
import yaml
from skimage.metrics import peak_signal_noise_ratio

from pipelines import params
from pipelines.clips import media, readers
from pipelines.clips.export import export
from pipelines.clips.store import Store
from pipelines.evaluation import results
from pipelines.evaluation.pair_scores import Score, combine
from pipelines.restoring.external import checksums, conformance
from pipelines.restoring.external.command import Tool
from pipelines.support.disk import digests
from pipelines.support.errors import VSRError
from pipelines.workspace import creation, yaml_editor
from tests.support.front_door import error, film, moving, put, resized, stored
from tests.support.project import existing

LANCZOS = [
    imageio_ffmpeg.get_ffmpeg_exe(),
    "-i",
    "{input}/%08d.png",
    "-vf",
    "scale={width}:{height}:flags=lanczos",
    "{output}/%08d.png",
]
TRUTH = {"a": moving(6, 48, 64, 0), "a_b": moving(6, 48, 64, 1)}


def tool(folder, command, **options):
    return Tool("theirs", params.External(command=command, **options), folder, os.environ)


def run(folder, command, **options):
    return tool(folder, command, **options).restore(
        moving(3, 12, 16), 25, (48, 64), folder / "scratch", folder / "log"
    )[0]


def python(code, *words):
    return [sys.executable, "-S", "-c", code, *words, "{output}"]


@pytest.mark.parametrize("form", ["frames", "video"])
def test_a_tool_gets_every_pixel_and_no_shell(tmp_path, form):
    code = "import shutil, sys; print(sys.argv[2:-1]); shutil.copytree(sys.argv[1], sys.argv[-1] + '/deep/er')"
    made = run(
        tmp_path, python(code, "{input_folder}", "{scale}", 1080, "$(touch x); {other}"), input=form
    )
    assert np.array_equal(list(made.frames()), moving(3, 12, 16))
    assert (tmp_path / "log").read_text() == "['4', '1080', '$(touch x); {other}']\n"


@pytest.mark.parametrize(
    ("command", "said"),
    [
        (
            ["no-such-program", "{output}"],
            "no-such-program does not start in .*: correct `command`",
        ),
        (
            python("raise SystemExit('out of memory')"),
            r"ended with status 1 \(out of memory\): see .*log",
        ),
        (python("pass"), "left no video and no frames in {output}"),
        (
            python("import sys; [open(f'{sys.argv[1]}/{n}.mp4', 'w') for n in 'ab']"),
            r"several clips \(output/a.mp4, output/b.mp4\)",
        ),
    ],
)
def test_a_tool_that_fails(tmp_path, command, said):
    with pytest.raises(VSRError, match=said):
        run(tmp_path, command)


@pytest.mark.slow
def test_a_tool_is_stopped_with_its_children(tmp_path):
    with pytest.raises(
        VSRError, match="was stopped after 2 s: see .*, or raise `timeout` of externals.theirs"
    ):
        run(tmp_path, ["sh", "-c", "sleep 600 & echo $!; wait", "{output}"], timeout=2)
    child = int((tmp_path / "log").read_text())
    with suppress(psutil.NoSuchProcess):
        process = psutil.Process(child)
        assert psutil.wait_procs([process], 5)[0] or process.status() == "zombie"


def test_mismatched_results_are_refused_with_their_details(tmp_path):
    (clip,) = media.open_source(
        put(tmp_path / "a", [frame[4:44] for frame in TRUTH["a"][:4]])
    ).values()

    def fit(**options):
        return conformance.fit(
            "theirs", params.External(results="x", **options), clip, "a", 6, (48, 64)
        )

    with pytest.raises(
        VSRError,
        match="a has 4 frames instead of 6 and is 64x40 instead of 64x48: .* externals.theirs",
    ):
        fit()
    with pytest.raises(VSRError, match="another shape than 64x48"):
        fit(frames="first", size="resized")
    assert fit(frames="middle", size="centre").part == {"first": 1, "top": 4, "left": 0}


def test_surplus_is_cut_and_another_size_is_resized(tmp_path):
    (clip,) = media.open_source(put(tmp_path / "a", TRUTH["a"])).values()
    padded = conformance.fit(
        "x", params.External(results="x", frames="first", size="centre"), clip, "a", 4, (40, 60)
    )
    assert padded.part is None and np.array_equal(
        list(conformance.fitted(clip, padded)), np.stack(TRUTH["a"])[:4, 4:44, 2:62]
    )
    halved = conformance.fit(
        "x", params.External(results="x", size="resized"), clip, "a", 6, (24, 32)
    )
    assert (
        np.abs(
            next(conformance.fitted(clip, halved)).astype(int) - resized(TRUTH["a"][0], 0.5)
        ).max()
        <= 1
    )


@pytest.mark.parametrize(
    ("lr", "said"),
    [
        ({"b": moving(6, 12, 16)}, "GT has a and .*LQ has not"),
        ({"a": moving(5, 12, 16)}, "has 5 frames and .* has 6"),
        ({"a": moving(6, 12, 12)}, "has another shape"),
        ({"a": moving(6, 96, 128)}, "swap `hr` and `lr`"),
    ],
)
def test_pairs_that_are_none(tmp_path, lr, said):
    put(tmp_path / "GT" / "a", TRUTH["a"])
    for name, frames in lr.items():
        put(tmp_path / "LQ" / name, frames)
    with pytest.raises(VSRError, match=said):
        readers.list_given_with_truth(
            params.Pairs(kind="pairs", source=".", hr="GT", lr="LQ"), tmp_path
        )


def test_pairs_of_videos_at_scale_one(tmp_path):
    for folder in ("GT", "LQ"):
        film(tmp_path / folder / "a.mp4", 3)
    ((clip, _),) = readers.list_given_with_truth(
        params.Pairs(kind="pairs", source=".", hr="GT", lr="LQ"), tmp_path
    )
    assert (clip.source, clip.split, clip.parameters) == ("LQ/a.mp4", "test", {"crop": [32, 48]})


def workspace(root, corpora, externals, degradations, protocols=("rgb",), metrics=("psnr",)):
    test = {
        "split": "test",
        "passes": {"window": 50, "overlap": 10},
        "protocols": [*protocols],
        "metrics": [*metrics],
    }
    tree = yaml.safe_load(creation.params_of([]).text) | {
        "corpora": corpora,
        "externals": externals,
    }
    tree["degradations"] = [name for name in degradations if name != "given"]
    tree["baselines"] = {"bicubic": {"method": "bicubic", "profile": "published", "prior": "none"}}
    tree["tests"] = {"corpora": dict.fromkeys(corpora, test), "degradations": degradations}
    rows = {
        "methods": ["bicubic", *externals],
        "corpora": [*corpora],
        "degradations": [*degradations],
        "metrics": [*metrics],
    }
    tree["suites"] = {"all": {"title": "100% of them", **rows}}
    creation.create(root, json.dumps(tree, indent=1))
    return existing(root)


@pytest.mark.parametrize("argument", ["model", "--weights=model"])
def test_a_folder_among_the_arguments_counts_as_its_files_do(tmp_path, argument):
    def recorded():
        return checksums._of_command(
            params.External(command=["true", argument, ".", "{output}"]), tmp_path, digests.sha256
        )

    (tmp_path / "model").mkdir()
    (tmp_path / "model/kernel").write_text("lanczos")
    before = recorded()
    (tmp_path / "log").write_text("a file in the workspace")
    assert recorded() == before
    (tmp_path / "model/kernel").write_text("neighbor")
    assert recorded() != before


def test_mistakes_in_params(vsr, tmp_path, monkeypatch):
    corpora = {"mine": {"kind": "pairs", "source": "mine", "hr": "GT", "lr": "LQ"}}
    workspace(tmp_path, corpora, {"theirs": {"results": "theirs"}}, ["bi_x4", "given"])
    monkeypatch.chdir(tmp_path)
    assert "does not say which degradation its results belong to: add `degradation`" in error(
        vsr("repro")
    )
    text = yaml_editor.with_entry(
        creation.params_of(["starter"]).text,
        ["baselines"],
        "theirs: {method: external, results: x}",
    )
    (tmp_path / "params.yaml").write_text(text)
    assert "move its line under the key `externals`" in error(vsr("repro"))


@pytest.mark.slow
def test_clips_that_were_wrongly_paired_are_refused_unless_they_are_trusted(tmp_path):
    frames = TRUTH["a"]
    put(tmp_path / "mine/GT/a", frames)
    put(tmp_path / "mine/LQ/a_old", [resized(255 - frame, 0.25) for frame in frames])
    corpora = {"mine": {"kind": "pairs", "source": "mine", "hr": "GT", "lr": "LQ"}}
    project = workspace(tmp_path, corpora, {}, ["given"])
    said = project.run("vsr", "repro", "given@mine", status=1, VSR_IN_PROCESS="1")
    assert "corpora.mine: the LR frames of a " in said and "`trust_alignment: true`" in said
    assert not (tmp_path / "data/lr/mine/given").exists()
    file = tmp_path / "params.yaml"
    file.write_text(file.read_text().replace('"lr": "LQ"', '"lr": "LQ", "trust_alignment": true'))
    project.run("vsr", "repro", "given@mine", VSR_IN_PROCESS="1")
    assert Store(tmp_path / "data/lr/mine/given").clip("a").frames == len(frames)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(1200)
def test_pairs_results_and_a_command_in_one_table(tmp_path):
    rng = np.random.default_rng(0)
    theirs = {}
    for name, frames in TRUTH.items():
        put(tmp_path / "mine" / "GT" / name, frames)
        put(tmp_path / "mine" / "LQ" / name, [resized(frame, 0.25) for frame in frames])
        theirs[name] = [
            np.clip(frame[4:44] + rng.normal(0, 3, (40, 64, 3)), 0, 255).astype(np.uint8)
            for frame in frames[1:5]
        ]
        put(tmp_path / "theirs" / f"{name}_out", theirs[name])
    externals = {
        "lanczos": {"command": LANCZOS, "degradation": "given"},
        "theirs": {
            "method": "external",
            "results": "theirs",
            "degradation": "given",
            "frames": "middle",
            "size": "centre",
        },
    }
    corpora = {"mine": {"kind": "pairs", "source": "mine", "hr": "GT", "lr": "LQ"}}
    project = workspace(tmp_path, corpora, externals, ["bi_x4", "given"])
    project.share_forks()
    assert "theirs" in project.run("vsr", "repro", "-j", "2").partition("Which method is best")[2]
    cells = {(cell.method, cell.degradation): cell for cell in results.load(tmp_path / "results")}
    assert cells["bicubic", "given"].lead == cells["bicubic", "bi_x4"].lead
    assert not cells["lanczos", "bi_x4"].applicable
    lanczos, bicubic, other = (cells[name, "given"] for name in ("lanczos", "bicubic", "theirs"))
    assert (
        lanczos.lead.metrics["psnr"] == pytest.approx(bicubic.lead.metrics["psnr"], abs=1)
        and lanczos.lead != bicubic.lead
    )
    assert lanczos.timing.frames == 30 and lanczos.cost is None and other.timing is None
    assert "Output #0" in (tmp_path / ".vsr/logs/lanczos/mine/given/a.log").read_text()
    expected = [
        peak_signal_noise_ratio(TRUTH[name][1 + t][4:44], frame)
        for name in TRUTH
        for t, frame in enumerate(theirs[name])
    ]
    assert other.lead.metrics["psnr"] == pytest.approx(np.mean(expected))
    report = (tmp_path / "report" / "report.md").read_text()
    assert (
        "scored on 8 of 12 frames, the middle ones" in report
        and "common centre, e.g. 64x40 for 64x48" in report
    )
    table = (tmp_path / "report" / "latex" / "all.tex").read_text()
    assert rf"theirs$^\dagger$ & -- & {np.mean(expected):.2f} " in table  # shown, but not ranked
    assert "Everything is up to date" in project.run("vsr", "repro")

    checksum = tmp_path / "data" / "tools" / "theirs" / "mine" / "given.json"
    before = checksum.read_text()
    shutil.copy(
        tmp_path / "theirs" / "a_out" / "000.png", tmp_path / "theirs" / "a_out" / "001.png"
    )
    assert (
        "Methods to test: theirs." in project.run("vsr", "repro", "--dry")
        and checksum.read_text() != before
    )

    given = Store(tmp_path / "data" / "lr" / "mine" / "given")
    export(given, ["a"], tmp_path / "exported", True, lossless=True)
    assert np.array_equal(
        list(media.open_source(tmp_path / "exported")["a"].frames()), given.read("a")
    )


@pytest.mark.long
def test_footage_without_ground_truth(tmp_path, shared_data, shared_weights):
    from PIL import Image

    for clip in ("calendar", "walk"):
        files = sorted((shared_data / "Vid4" / "GT" / clip).glob("*.png"))[:2]
        put(
            tmp_path / "old" / clip,
            [np.asarray(Image.open(file).convert("RGB"))[:384:4, :384:4] for file in files],
        )
    corpora = {"old": {"kind": "unpaired", "source": "old", "scale": 4}}
    project = workspace(
        tmp_path, corpora, {"lanczos": {"command": LANCZOS}}, ["given"], ["y"], ["psnr", "niqe"]
    )
    said = project.run("vsr", "repro", "-j", "2", VSR_WEIGHTS=str(shared_weights))
    assert "NIQE" in said.partition("Which method is best on old")[2]
    for cell in results.load(tmp_path / "results"):
        assert (
            cell.lead.skipped == {"psnr": "needs ground truth"}
            and cell.lead.lossless == 0
            and cell.timing.lr == (96, 96)
        )
    page = (tmp_path / "report" / "index.html").read_text()
    assert 'data-method="LR"' in page and 'data-method="ground truth"' not in page


@pytest.mark.long
def test_the_published_frames_of_duf(tmp_path, shared_data):
    shutil.copytree(shared_data / "Vid4" / "GT" / "calendar", tmp_path / "truth" / "calendar")
    corpora = {"calendar": {"kind": "frames", "source": "truth", "split": "test"}}
    externals = {"duf": {"results": str(shared_data / "Vid4" / "published" / "DUF-52L_BDx4")}}
    workspace(tmp_path, corpora, externals, ["bd_duf_x4"], ["vid4_duf"], ["psnr", "ssim"]).run(
        "vsr", "repro", "duf"
    )
    (cell,) = results.load(tmp_path / "results")
    assert (round(cell.lead.metrics["psnr"], 3), round(cell.lead.metrics["ssim"], 4)) == (
        24.090,
        0.8130,
    )


def test_a_metric_that_cannot_score_a_clip_is_counted_in_the_result(tmp_path):
    frames = {"large": moving(2, 16, 16), "small": moving(2, 8, 8)}  # SSIM needs 11 pixels
    store = stored(tmp_path / "store", frames)
    worker = Score(store, store, store, ["y"], ["psnr", "ssim"], pictured=())
    about = results.Restored(
        method="m", network="n", corpus="c", degradation="d", split="test", applicable=True
    )
    result = combine(about, [next(worker(name)) for name in frames], {"y": {}}, {})
    assert result.lead.metrics["ssim"] == pytest.approx(1) and result.lead.clips[
        "small"
    ].metrics.keys() == {"psnr"}
    assert result.notes[0].startswith("ssim (y) leaves out 2 of 4 frames: clip 'small' frame 0")
