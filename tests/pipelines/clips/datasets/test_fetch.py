"""`vsr fetch` against a publisher on loopback, whose archives are laid out as the real ones."""

import hashlib
import http.server
import io
import shutil
import threading
from dataclasses import replace
from urllib.parse import parse_qs, urlsplit

import numpy as np
import pytest
from PIL import Image

from pipelines import params, weights
from pipelines.clips import readers
from pipelines.clips.corpora.testsets import RELEASES
from pipelines.clips.datasets import locations, motion
from pipelines.clips.datasets.registry import DATASETS, Archive
from pipelines.runtime.scheduler import data_checks
from pipelines.support.errors import VSRError
from pipelines.workspace import creation
from tests.papers.archives import tarred, zipped
from tests.support.front_door import tree
from tests.support.project import lend_analyses

DRIVE = """<!DOCTYPE html><html><head><title>Google Drive - Virus scan warning</title></head><body>
<form id="download-form" action="{action}" method="get"><input type="submit" value="Download anyway"/>
<input type="hidden" name="id" value="{name}"><input type="hidden" name="confirm" value="t"></form></body></html>"""


def png(height, width):
    file = io.BytesIO()
    Image.new("RGB", (width, height)).save(file, "PNG")
    return file.getvalue()


def frames(pattern, clips):
    """Files by path, for clips of (frames, height, width) by name."""
    pictures = {shape[1:]: png(*shape[1:]) for shape in set(clips.values())}
    return {
        pattern.format(clip, index): pictures[shape[1:]]
        for clip, shape in clips.items()
        for index in range(shape[0])
    }


SHAPES = {
    name: (shape.frames, shape.height, shape.width)
    for name, shape in RELEASES["vid4"].clips.items()
}
NOISE = {"Vid4/BIx4/calendar/00000000.png": np.random.default_rng(0).bytes(400_000)}
VID4 = frames("Vid4/GT/{}/{:08d}.png", SHAPES) | NOISE
WHOLE = tarred(VID4)


class Publisher(http.server.BaseHTTPRequestHandler):
    """Serves `files` with ranges. `/drive/NAME` asks for confirmation, and no byte from `cut` on is
    sent.
    """

    def do_GET(self):
        server, url = self.server, urlsplit(self.path)
        name = (
            parse_qs(url.query)["id"][0]
            if url.path == "/confirmed"
            else url.path.rpartition("/")[2]
        )
        if name not in server.files:
            return self.send_error(404)
        content, kind = server.files[name], "application/octet-stream"
        if url.path.startswith("/drive/"):
            content, kind = DRIVE.format(name=name, action=server.action).encode(), "text/html"
        asked = self.headers.get("Range") if server.ranges and kind != "text/html" else None
        start = int(asked[6:-1]) if asked else 0
        server.starts.append(start)
        self.send_response(416 if start >= len(content) else 206 if asked else 200)
        if asked:
            self.send_header(
                "Content-Range",
                f"bytes {'*' if start >= len(content) else f'{start}-{len(content) - 1}'}/{len(content)}",
            )
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(max(0, len(content) - start)))
        self.end_headers()
        self.wfile.write(content[start : server.cut])

    def log_message(self, *arguments):
        pass


@pytest.fixture
def server(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    monkeypatch.delenv("VSR_DATA", raising=False)
    monkeypatch.chdir(tmp_path)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Publisher) as server:
        server.files, server.starts, server.cut, server.ranges, server.action = (
            {},
            [],
            None,
            True,
            "/confirmed",
        )
        server.url, server.home = (
            f"http://127.0.0.1:{server.server_address[1]}",
            tmp_path / "cache" / "vsr" / "datasets",
        )

        def publish(name, *contents, folder="", sha256=None):
            files = [archive.file for archive in DATASETS[name].archives]
            server.files |= dict(zip(files, contents, strict=True))
            archives = tuple(
                Archive(f"{server.url}{folder}/{file}", file, sha256) for file in files
            )
            monkeypatch.setitem(DATASETS, name, replace(DATASETS[name], archives=archives))

        server.publish = publish
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield server
        server.shutdown()
        thread.join()


def refusal(done):
    assert done.code == 1 and "Traceback" not in done.err
    return done.err.splitlines()[-1]


def test_a_whole_archive_once(vsr, server):
    server.publish("vid4", WHOLE, sha256=hashlib.sha256(WHOLE).hexdigest())
    done = vsr("fetch", "Vid4")
    assert (
        done.code == 0
        and "about 0.1 GB; licence: no licence is stated" in done.out
        and "with all 4 clips" in done.out
    )
    assert {
        str(path.relative_to(server.home)): path.read_bytes()
        for path in server.home.rglob("*")
        if path.is_file()
    } == VID4
    assert vsr("fetch", "vid4").code == 0 and server.starts == [0]
    assert f"in {server.home / 'Vid4'}" in vsr("fetch").out


@pytest.mark.parametrize(
    ("name", "pattern", "clips", "pack"),
    [
        (
            "reds4",
            "REDS4/GT/{}/{:08d}.png",
            dict.fromkeys(("000", "011", "015", "020"), (100, 720, 1280)),
            tarred,
        ),
        (
            "udm10",
            "udm10/{}/truth/{:04d}.png",
            dict.fromkeys("abcdefghij", (32, 720, 1272)),
            zipped,
        ),
        ("spmcs", "SPMCS/GT/{}/{:03d}.png", dict.fromkeys(range(30), (31, 540, 960)), zipped),
        ("youhq40", "YouHQ40-Test/{:03d}/{:03d}.png", dict.fromkeys(range(40), (2, 8, 8)), zipped),
        ("videolq", "VideoLQ/LQ/{:03d}/{:03d}.png", dict.fromkeys(range(50), (2, 8, 8)), zipped),
    ],
)
def test_other_layouts_behind_a_confirmation(vsr, server, name, pattern, clips, pack):
    beside = {"__MACOSX/._x": b"x"} | (
        {"VideoLQ/LQ-Video/000.mkv": b""} if name == "videolq" else {}
    )
    server.publish(name, pack(frames(pattern, clips) | beside), folder="/drive")
    assert vsr("fetch", name).code == 0
    folder = server.home / DATASETS[name].folder
    assert len(readers.list_clips(DATASETS[name].corpus(str(folder)), folder)) == len(clips)
    assert [path.name for path in server.home.iterdir()] == [folder.name]


@pytest.mark.long
def test_two_archives_make_one_folder(vsr, server):
    parts = (("train", 240), ("val", 30))
    server.publish(
        "reds",
        *(
            zipped(
                frames(
                    f"{part}/{part}_sharp/{{:03d}}/{{:08d}}.png",
                    dict.fromkeys(range(n), (100, 720, 1280)),
                )
            )
            for part, n in parts
        ),
    )
    assert "with all 270 clips" in vsr("fetch", "reds").out


@pytest.mark.parametrize("ranges", [True, False])
def test_a_download_that_is_cut_off_resumes(vsr, server, ranges):
    server.publish("vid4", WHOLE)
    server.cut, server.ranges = 300_000, ranges
    said = refusal(vsr("fetch", "vid4"))
    assert (
        "run the command again to resume" in said
        and "$VSR_DATA/Vid4" in said
        and not (server.home / "Vid4").exists()
    )
    server.cut, server.starts[:] = None, []
    assert vsr("fetch", "vid4").code == 0
    assert len(server.starts) == 1 and (server.starts[0] > 200_000) == ranges
    assert all((server.home / name).read_bytes() == content for name, content in VID4.items())


def test_a_download_that_had_just_finished(vsr, server):
    server.publish("vid4", WHOLE)
    (server.home / ".Vid4.fetching").mkdir(parents=True)
    (server.home / ".Vid4.fetching" / "testset_Vid4.tar.gz.partial").write_bytes(WHOLE)
    assert vsr("fetch", "vid4").code == 0 and server.starts == [len(WHOLE)]


@pytest.mark.parametrize(
    ("content", "sha256", "said"),
    [
        (WHOLE, "0" * 64, "is not the published archive (its sha256 starts with"),
        (WHOLE[:-9000], None, "is not a whole ZIP or TAR file"),
        (WHOLE[:-8] + bytes(8), None, "is not a whole ZIP or TAR file"),
        (
            b"<html><title>Quota exceeded</title></html>",
            None,
            "a web page with the title 'Quota exceeded', not a file",
        ),
    ],
    ids=["checksum", "short", "altered", "page"],
)
def test_a_wrong_download_leaves_nothing(vsr, server, content, sha256, said):
    server.publish("vid4", content, sha256=sha256)
    assert said in refusal(vsr("fetch", "vid4")) and not tree(server.home)


def test_a_confirmation_is_not_sent_to_another_server(vsr, server):
    server.publish("vid4", WHOLE, folder="/drive")
    server.action = f"http://localhost:{server.server_address[1]}/confirmed"
    assert "a web page" in refusal(vsr("fetch", "vid4")) and len(server.starts) == 1


@pytest.mark.parametrize(
    ("pack", "name", "content"),
    [
        (tarred, "../../escaped", b"x"),
        (zipped, "../../escaped", b"x"),
        (zipped, "..\\..\\escaped", b"x"),
        (tarred, "Vid4/up", "../.."),
    ],
)
def test_a_member_does_not_leave_its_folder(vsr, server, tmp_path, pack, name, content):
    server.publish("vid4", pack({"Vid4/first": b"x", name: content}))
    assert f"its member {name!r}" in refusal(vsr("fetch", "vid4"))
    assert [
        path.name for path in tmp_path.rglob("*") if path.is_file() and path.stat().st_size
    ] == ["testset_Vid4.tar.gz"]


def test_missing_frames_are_named(vsr, server):
    server.publish(
        "vid4",
        tarred({name: content for name, content in VID4.items() if "walk/00000046" not in name}),
    )
    assert (
        "walk has 46 frames instead of 47" in refusal(vsr("fetch", "vid4"))
        and not (server.home / "Vid4").exists()
    )


@pytest.mark.parametrize("pack", [tarred, zipped])
def test_the_limit_of_the_unpacked_size(vsr, server, monkeypatch, pack):
    server.publish("vid4", pack(VID4))
    size = sum(map(len, VID4.values()))
    monkeypatch.setenv("VSR_MAX_UNPACKED_GB", str((size - 1) / 1e9))
    assert "raise VSR_MAX_UNPACKED_GB" in refusal(vsr("fetch", "vid4"))
    monkeypatch.setenv("VSR_MAX_UNPACKED_GB", str((size + 1) / 1e9))
    assert vsr("fetch", "vid4").code == 0 and server.starts == [0]


@pytest.mark.parametrize(
    "extra",
    [np.random.default_rng(0).bytes(3_000_000), bytes(3_000_000)],
    ids=["download", "unpacking"],
)
def test_a_full_disk(vsr, server, small_disk, extra):
    server.publish("vid4", tarred(VID4 | {"Vid4/large": extra}))
    assert "space" in refusal(vsr("fetch", "vid4", "--to", small_disk))
    assert not list(small_disk.rglob("*.png"))


@pytest.mark.slow
def test_vsr_data_comes_first_and_is_linked(vsr, server, tmp_path, monkeypatch):
    server.publish("vid4", WHOLE)
    (tmp_path / "mine").mkdir()
    (tmp_path / "mine" / "testset_Vid4.tar.gz").write_bytes(WHOLE)  # downloaded in a browser
    assert (
        vsr("fetch", "vid4", "--to", "mine").code == 0
        and (tmp_path / "mine" / "testset_Vid4.tar.gz").exists()
    )
    lend_analyses(tmp_path / "cache")
    creation.create(tmp_path / "work", creation.params_of(["benchmark"]).text)
    monkeypatch.chdir(tmp_path / "work")
    assert "needs datasets/Vid4, which does not exist: run `vsr fetch vid4`" in refusal(
        vsr("repro")
    )
    plan = vsr("repro", "--dry").out
    assert "missing: datasets/Vid4 does not exist: run `vsr fetch vid4`" in plan
    assert "1 ingest" in plan and "HR clips 191.9 MB" in plan  # by the published shapes
    monkeypatch.setenv("VSR_DATA", str(tmp_path / "mine"))
    assert vsr("repro", "--dry").code == 0 and not server.starts
    assert (tmp_path / "work" / params.load().corpora["vid4"].source).samefile(
        tmp_path / "mine" / "Vid4"
    )


def test_a_source_inside_a_data_set_is_linked(tmp_path, monkeypatch):
    source = "datasets/REDS/val/val_sharp"
    corpus = params.Footage(kind="frames", source=source, split="test")
    (tmp_path / "mine/REDS/val/val_sharp").mkdir(parents=True)
    monkeypatch.setenv("VSR_DATA", str(tmp_path / "mine"))
    locations.link_all(tmp_path, params.Params.model_construct(corpora={"reds30": corpus}))
    assert (tmp_path / source).samefile(tmp_path / "mine/REDS/val/val_sharp")
    assert "vsr fetch reds`" in locations.how_to_get(source)
    assert locations.named_by("datasets/REDS_mine") is None


def test_weights_behind_a_confirmation_and_under_another_name(vsr, server, tmp_path, monkeypatch):
    server.files["toy.pth"] = WHOLE
    monkeypatch.setitem(
        weights.REGISTRY,
        "toy",
        weights.Weights(
            f"{server.url}/drive/", {"toy.pth": hashlib.sha256(WHOLE).hexdigest()}, "MIT"
        ),
    )
    monkeypatch.setenv("VSR_WEIGHTS", str(tmp_path / "zoo"))
    (tmp_path / "zoo" / "deep").mkdir(parents=True)
    assert "not on this machine" in vsr("weights", "toy").out
    (tmp_path / "zoo" / "deep" / "best (1).bin").write_bytes(WHOLE)
    assert "best (1).bin" in vsr("weights", "toy", "--download").out and not server.starts
    (tmp_path / "zoo" / "deep" / "best (1).bin").write_bytes(WHOLE[::-1])
    assert "1 of 1 are on this machine" in vsr("weights", "toy", "--download").out
    assert weights.resolve("toy").read_bytes() == WHOLE


def test_the_list_of_weights(vsr, server, monkeypatch):
    monkeypatch.delenv("VSR_WEIGHTS", raising=False)
    assert 'options: {"frames": 7}' in vsr("weights", "edvr_l_vimeo90k_bi").out
    shown = vsr("weights", "basicvsr_vimeo90k_bi_basicsr", "basicvsr_reds4").out
    for part in (
        "Apache-2.0, about 25.2 MB, 6,291,311 parameters",
        "vid4/bi_x4 27.24 / 0.8251",
        "reds4/bi_x4 31.417 / 0.8909",
        "0 of 2",
    ):
        assert part in shown


def test_lists_by_motion_are_needed_before_any_work_and_stay_out_of_the_footage(
    server, tmp_path, monkeypatch
):
    shutil.copytree(params.ROOT / "recipes", tmp_path / "recipes")
    (tmp_path / "params.yaml").write_text(creation.params_of(["dcgu"]).text)
    loaded = params.load(tmp_path / "params.yaml")
    monkeypatch.setattr(motion, "_ADDRESS", server.url)
    with pytest.raises(
        VSRError, match="tests.corpora.vimeo90k: protocols by motion need .*fast_GT.txt"
    ):
        data_checks.check(tmp_path, loaded, ["score@bicubic-vimeo90k-bi_x4"])
    for video, (kind, count) in enumerate({"fast": 1225, "medium": 4977, "slow": 1613}.items()):
        lines = (f"{video:05d}/{clip:04d} 7 (256,448,3)\n" for clip in range(count))
        server.files[f"meta_info_Vimeo90K_test_{kind}_GT.txt"] = "".join(lines).encode()
    motions = data_checks.motions(tmp_path, loaded, "vimeo90k")
    assert (len(motions), motions["00002_0007"]) == (7815, "slow")
    assert not (tmp_path / "datasets").exists()
