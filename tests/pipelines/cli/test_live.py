"""Streams with `vsr restore - -`: restored frames, delay, memory and exit status."""

from __future__ import annotations

import io
import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import weakref
from collections.abc import Iterator, Sequence
from pathlib import Path

import imageio_ffmpeg
import numpy as np
import psutil
import pytest
import torch
from hypothesis import given, settings
from hypothesis import strategies as st

import models
from models.common.registry import network_class
from pipelines import cli
from pipelines.clips import video
from pipelines.clips.levels import to_tensor
from pipelines.clips.video.stream import CHROMA
from pipelines.restoring.live import live, lookahead
from pipelines.restoring.passes import windows
from pipelines.restoring.restore import restore
from pipelines.runtime.processes import descendants
from pipelines.support.errors import VSRError
from tests.pipelines.restoring.test_scenes import scene
from tests.support.front_door import VSR, Done, error, resized
from tests.support.networks.tiny_networks import RESTORING, small

torch.set_num_threads(1)  # tiny tensors; more threads only wait for each other
pytestmark = pytest.mark.usefixtures("narrow_flow_network")

STREAMED = [
    name
    for name in RESTORING
    if network_class(name).lookahead == 0 and not network_class(name).priors
] + [
    "edvr_m",
    "basicvsr",
]
"""Networks without priors: all without lookahead, and one of each kind with it."""


def planes(
    frames: int, width: int = 16, height: int = 12, tag: str = "420jpeg", seed: int = 0
) -> bytes:
    """The bytes of frames without headers, with drifting colours that exist in RGB."""
    y, x = np.mgrid[:height, :width]
    down, across = CHROMA[tag].subsampling or (height, width)
    chroma = (-(-height // down), -(-width // across)) if CHROMA[tag].subsampling else (0, 0)
    v, u = np.mgrid[: chroma[0], : chroma[1]]
    parts = []
    for t in range(frames):
        parts.append(128 + 40 * np.sin(0.5 * (x + t) + 0.3 * y + seed))
        parts += [
            128 + 20 * np.sin(0.4 * (u - t) + 0.2 * v + seed),
            128 + 20 * np.sin(0.3 * (v + t) + 0.1 * u + seed),
        ]
    return b"".join(np.round(part).astype(np.uint8).tobytes() for part in parts)


def stream(frames: int, header: str = "W16 H12 F24:1 Ip A1:1 C420jpeg", **how: int) -> bytes:
    """A y4m stream: a header line, and a line before every frame."""
    tag = next(word[1:] for word in header.split() if word[0] == "C")
    data = planes(frames, tag=tag, **how)
    size = len(data) // frames if frames else 0
    marked = (b"FRAME\n" + data[index * size : (index + 1) * size] for index in range(frames))
    return f"YUV4MPEG2 {header}\n".encode() + b"".join(marked)


def by_ffmpeg(given_: bytes, *options: object) -> bytes:
    """A stream through ffmpeg."""
    arguments = ["-f", "yuv4mpegpipe", "-i", "pipe:", *map(str, options), "pipe:"]
    return subprocess.run(
        [imageio_ffmpeg.get_ffmpeg_exe(), "-v", "error", *arguments],
        input=given_,
        check=True,
        capture_output=True,
    ).stdout


class Piped:
    """Runs the command in this process, between pipes."""

    def __init__(self, patch: pytest.MonkeyPatch, capture: pytest.CaptureFixture[str]) -> None:
        self._patch, self._capture = patch, capture

    def __call__(
        self, data: bytes, *words: object, out: io.TextIOWrapper | None = None
    ) -> tuple[Done, bytes]:
        target = out or io.TextIOWrapper(io.BytesIO())
        code: object = 0
        with self._patch.context() as patch, tempfile.TemporaryFile() as source:
            source.write(data)
            source.seek(0)
            patch.setattr(sys, "argv", ["vsr", "restore", *map(str, words)])
            patch.setattr(sys, "stdin", source)
            patch.setattr(sys, "stdout", target)
            try:
                cli.main()
            except SystemExit as ended:
                code = ended.code
        told = self._capture.readouterr().err + (f"{code}\n" if isinstance(code, str) else "")
        written = b"" if out else target.buffer.getvalue()  # type: ignore[attr-defined]
        return Done(1 if isinstance(code, str) else int(code or 0), "", told), written  # type: ignore[call-overload]


@pytest.fixture
def piped(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Iterator[Piped]:
    handler = signal.getsignal(signal.SIGTERM)
    yield Piped(monkeypatch, capsys)
    signal.signal(signal.SIGTERM, handler)


def noise(frames: int, height: int = 8, width: int = 12, seed: int = 0) -> list[np.ndarray]:
    return list(np.random.default_rng(seed).integers(0, 256, (frames, height, width, 3), np.uint8))


def levels(restored: torch.Tensor) -> np.ndarray:
    return np.floor(255 * restored.double().numpy() + 0.5).clip(0, 255)


def near(one: Sequence[np.ndarray], other: np.ndarray) -> bool:
    """Equal except for values that sums in another order round differently."""
    differ = np.abs(np.stack(one).astype(float) - other)
    return bool(differ.max() <= 1 and (differ > 0).mean() < 0.001)


# ---------------------------------------------------------------- frames


@pytest.mark.parametrize("name", STREAMED)
def test_a_stream_gives_the_frames_of_the_clip(name: str) -> None:
    """Compared with `forward` in one pass for online and single-frame networks, and with the same
    passes for others.
    """
    network, clip = small(name).float(), noise(9)
    passes = lookahead(network, window=6, overlap=2)
    restored = list(live(network, iter(clip), passes))
    if network.causal:
        with torch.no_grad():
            whole = levels(network(to_tensor(clip)[None])[0].movedim(1, -1))
    else:
        whole = np.stack(list(restore(network, clip, window=9 if network.window else 6, overlap=2)))
    assert len(restored) == 9 and near(restored, whole)


@pytest.mark.parametrize("name", ["bicubic", "dap_64", "edvr_m", "basicvsr"])
def test_frames_arrive_with_the_stated_delay_and_are_released(name: str) -> None:
    network, arrived = small(name).float(), 0
    given_: list[weakref.ref[np.ndarray]] = []
    passes = lookahead(network, window=6, overlap=2)
    assert (passes.first, passes.delay) == {"edvr_m": (2, 1), "basicvsr": (5, 3)}.get(name, (0, 0))

    def frames() -> Iterator[np.ndarray]:
        nonlocal arrived
        for seed in range(14):
            arrived += 1
            frame = noise(1, seed=seed)[0].copy()
            given_.append(weakref.ref(frame))
            yield frame

    waited, kept = [], []
    for t, _ in enumerate(live(network, frames(), passes)):
        waited.append(arrived - 1 - t)
        kept.append(sum(frame() is not None for frame in given_))
    assert max(kept) <= passes.window + 2
    assert waited[0] == passes.first and max(waited[passes.first + 1 :]) == passes.delay


@settings(max_examples=100)
@given(st.integers(1, 40), st.integers(1, 6), st.integers(0, 4))
def test_passes_of_a_stream_equal_those_of_a_clip(count: int, given_: int, overlap: int) -> None:
    window = given_ + 2 * overlap

    def seen(at_once: bool) -> list[tuple[int, tuple[int, ...]]]:
        passes = windows(range(count), window, overlap, at_once)
        return [
            (part[index], tuple(part))
            for part, first, last in passes
            for index in range(first, last)
        ]

    assert seen(True) == seen(False) and [frame for frame, _ in seen(True)] == list(range(count))


def test_passes_that_do_not_fit() -> None:
    with pytest.raises(VSRError, match="window of 4 frames with an overlap of 2"):
        lookahead(small("basicvsr"), window=4, overlap=2)
    assert lookahead(small("bicubic"), window=4, overlap=2).window == 1  # which needs no passes


# ---------------------------------------------------------------- colours


HEADERS = [
    *(f"W16 H12 F24:1 Ip A1:1 C{tag}" for tag in CHROMA if tag != "420" and not CHROMA[tag].deep),
    "W16 H12 F30000:1001 It A4:3 C420mpeg2 XCOLORRANGE=FULL",
    "W15 H11 F24:1 Ip A1:1 C420mpeg2",
    "W15 H11 F25:1 Ip A0:0 C444 XCOLORRANGE=LIMITED",
]


@pytest.mark.parametrize("header", HEADERS)
def test_colours_match_those_of_a_file_and_survive_a_round_trip(
    header: str, tmp_path: Path
) -> None:
    size = {"width": int(header[1:3]), "height": int(header[5:7])}
    data = stream(2, header, **size)
    source = video.Stream(io.BytesIO(data), "it")
    frames = list(source.frames())
    if not re.search("mono|jpeg|paldv|^W15 H11 F24", header):  # which H.264 has not
        by_ffmpeg(
            data,
            "-c:v",
            "libx264",
            "-qp",
            0,
            "-f",
            "matroska",
            "-y",
            tmp_path / "it.mkv",
            "-f",
            "null",
        )
        assert np.array_equal(frames, list(video.decode(tmp_path / "it.mkv")))
    written = io.BytesIO()
    assert video.write_stream(frames, written, source.header, "it") == 2
    back, begin = written.getvalue(), len(header) + 11
    assert back[:begin] == data[:begin] and len(back) == len(data)
    differ = np.abs(
        np.frombuffer(back, np.uint8)[begin:].astype(int) - np.frombuffer(data, np.uint8)[begin:]
    )
    assert np.mean(differ) < (
        0.5 if "444" in header or "mono" in header else 2
    )  # halved chroma is filtered twice


@pytest.mark.parametrize(
    ("matrix", "red", "blue"), [("bt601", 0.299, 0.114), ("bt709", 0.2126, 0.0722)]
)
@pytest.mark.parametrize("full", [True, False])
def test_colours_by_their_definition(
    matrix: video.Matrix, red: float, blue: float, full: bool
) -> None:
    """ITU-R BT.601 and BT.709, item 3 of their tables."""
    header = f"W16 H12 F24:1 Ip A1:1 C444 XCOLORRANGE={'FULL' if full else 'LIMITED'}"
    data = stream(1, header)
    y, b, r = np.frombuffer(planes(1, tag="444"), np.uint8).reshape(3, 12, 16).astype(float)
    y, b, r = (
        (y / 255, (b - 128) / 255, (r - 128) / 255)
        if full
        else ((y - 16) / 219, (b - 128) / 224, (r - 128) / 224)
    )
    rgb = [y + 2 * (1 - red) * r, None, y + 2 * (1 - blue) * b]
    rgb[1] = (y - red * rgb[0] - blue * rgb[2]) / (1 - red - blue)
    source = video.Stream(io.BytesIO(data), "it", matrix=matrix)
    (frame,) = source.frames()
    assert np.abs(frame - 255 * np.stack(rgb, -1).clip(0, 1)).max() < 1.2
    written = io.BytesIO()
    video.write_stream([frame], written, source.header, "it", matrix)
    assert (
        np.abs(
            np.frombuffer(written.getvalue()[-576:], np.uint8).astype(int)
            - np.frombuffer(data[-576:], np.uint8)
        ).max()
        <= 1
    )


# ---------------------------------------------------------------- the command


def test_the_command_between_pipes(piped: Piped) -> None:
    """Compared with ffmpeg and a second implementation."""
    header = "W16 H12 F30000:1001 Ip A4:3 C444 XCOLORRANGE=FULL"
    data = stream(3, header)
    done, written = piped(data, "-", "-", "--method", "bicubic", "--matrix", "bt709")
    assert (
        done.code == 0
        and "bicubic: 16x12 at 29.97 frames per second, no delay" in done.err
        and "3 frames in" in done.err
    )
    assert (
        written.startswith(f"YUV4MPEG2 W64 H48{header[7:]}\nFRAME\n".encode())
        and written.count(b"FRAME\n") == 3
    )
    rgb = "scale=in_color_matrix=bt709:out_range=pc:flags=bicubic+accurate_rnd,format=rgb24"
    low = np.frombuffer(by_ffmpeg(data, "-vf", rgb, "-f", "rawvideo"), np.uint8).reshape(
        3, 12, 16, 3
    )
    high = np.frombuffer(by_ffmpeg(written, "-vf", rgb, "-f", "rawvideo"), np.uint8).reshape(
        3, 48, 64, 3
    )
    for ours, frame in zip(high, low, strict=True):
        assert np.abs(ours.astype(int) - resized(frame, 4)).max() <= 3  # levels that YUV rounds


def test_weights_and_a_network_that_looks_ahead(piped: Piped, tmp_path: Path) -> None:
    network = small("basicvsr").float()
    models.save(network, tmp_path / "it.safetensors")
    data = stream(7)
    done, written = piped(
        data, "-", "-", "--weights", tmp_path / "it.safetensors", "--window", 4, "--overlap", 1
    )
    assert (
        done.code == 0
        and "delay 2 frames (0.0833 s), first frame after 3 frames (0.125 s)" in done.err
    )
    source = video.Stream(io.BytesIO(data), "it")
    expected = io.BytesIO()
    video.write_stream(
        restore(network, source.frames(), window=4, overlap=1), expected, source.header, "it"
    )
    assert written == expected.getvalue()


@pytest.mark.parametrize(("tag", "chroma"), [("420p10", 96), ("444p10", 384), ("mono10", 0)])
def test_ten_bits_pass_at_strength_zero(piped: Piped, tag: str, chroma: int) -> None:
    samples = np.r_[400:592, [512] * chroma].astype("<u2")
    start = f"YUV4MPEG2 W16 H12 F24:1 C{tag} XCOLORRANGE=LIMITED\nFRAME\n".encode()
    done, written = piped(start + samples.tobytes(), "-", "-", "--scale", 1, "--strength", 0)
    assert done.code == 0 and written.startswith(start)
    most = 0 if chroma else 2  # grey has full range, which ffmpeg's round trip brightens by 0.3 %
    assert np.abs(np.frombuffer(written[len(start) :], "<u2") - samples.astype(int)).max() <= most


@pytest.mark.parametrize("pixels", ["yuv420p", "yuv422p10le"])
def test_a_file_becomes_the_stream_that_a_pipe_gives(
    piped: Piped, tmp_path: Path, pixels: str
) -> None:
    given_ = stream(3, "W16 H12 F24:1 Ip A4:3 C420mpeg2")
    given_ = by_ffmpeg(given_, "-pix_fmt", pixels, "-strict", -1, "-f", "yuv4mpegpipe")
    (file := tmp_path / "in.y4m").write_bytes(given_)
    _, expected = piped(given_, "-", "-", "--method", "bicubic")
    done, written = piped(b"", file, "-", "--method", "bicubic")
    assert done.code == 0 and written.split()[:7] == expected.split()[:7]
    assert written.partition(b"\n")[2] == expected.partition(b"\n")[2]


@pytest.mark.parametrize("weights", ["ada_lite", "dap_lite", "lite_video"])
def test_a_stream_has_the_cuts_of_a_file(piped: Piped, tmp_path: Path, weights: str) -> None:
    header = video.raw_header("16x16:yuv444p@24")
    frames = [frame[:32:2, :32:2] for frame in (*scene(1, 5), *scene(2, 1), *scene(3, 4))]
    with (file := tmp_path / "in.y4m").open("wb") as target:
        video.write_stream(frames, target, header, "it")

    def restored(source: object, *options: str) -> bytes:
        _, written = piped(file.read_bytes(), source, "-", "--weights", weights, *options)
        return written.partition(b"\n")[2]

    assert restored("-") == restored(file) != restored("-", "--cuts", "off")


@pytest.mark.parametrize(("tag", "told"), [("It", True), ("Ib", True), ("Im", True), ("Ip", False)])
def test_enlarged_lines_are_no_fields(piped: Piped, tag: str, told: bool) -> None:
    given_ = stream(1, f"W16 H12 F24:1 {tag} C420jpeg")
    done, written = piped(given_, "-", "-", "--method", "bicubic")
    assert ("is interlaced" in done.err) == told
    assert written.startswith(b"YUV4MPEG2 W64 H48 F24:1 Ip C420jpeg\nFRAME")


@pytest.mark.parametrize(("tag", "first"), [("It", 0), ("Ib", 1)])
def test_an_interlaced_stream_shows_its_first_fields(piped: Piped, tag: str, first: int) -> None:
    levels = 40, 200  # of the two fields of every frame, which change places
    data = f"YUV4MPEG2 W16 H12 F24:1 {tag} Cmono XCOLORRANGE=FULL\n".encode()
    for index in range(4):
        frame = np.full((12, 16), levels[1 - index % 2], np.uint8)
        frame[first::2] = levels[index % 2]
        data += b"FRAME\n" + frame.tobytes()
    _, written = piped(data, "-", "-", "--method", "bicubic")
    frames = np.array(list(video.Stream(io.BytesIO(written), "it").frames()))
    assert np.abs(frames.mean((1, 2, 3)) - [*levels, *levels]).max() < 20  # woven, all are 120


@pytest.mark.parametrize(("size", "matrix"), [("W720 H576", "bt601"), ("W1280 H720", "bt709")])
def test_a_stream_has_the_matrix_that_players_assume(size: str, matrix: str) -> None:
    header = f"YUV4MPEG2 {size} F24:1 Ip C420jpeg\n".encode()
    assert video.Stream(io.BytesIO(header), "it").matrix == matrix


def test_frames_without_a_header(piped: Piped) -> None:
    words = ("-", "-", "--method", "bicubic", "--scale", 2)
    marked = piped(stream(2), *words)[1]
    done, written = piped(planes(2), *words, "--raw", "16x12:yuv420p@24")
    assert done.code == 0 and written == marked.replace(b"A1:1", b"A0:0")
    _, written = piped(planes(2, tag="mono"), *words, "--raw", "16x12:gray@30000/1001")
    assert written.startswith(b"YUV4MPEG2 W32 H24 F30000:1001 Ip A0:0 Cmono\n")


def test_the_first_example_of_the_docs_keeps_colours(piped: Piped, tmp_path: Path) -> None:
    """Without a matrix tag, players read the small video as BT.601 and the large one as BT.709."""
    ffmpeg = [imageio_ffmpeg.get_ffmpeg_exe(), "-v", "error"]
    matrix = "scale=out_color_matrix=bt601,format=yuv420p,setparams=colorspace=unknown"
    subprocess.run(
        [
            *ffmpeg,
            "-f",
            "lavfi",
            "-i",
            "color=0x20C040:s=320x180:d=0.1",
            "-vf",
            matrix,
            tmp_path / "old.mp4",
        ],
        check=True,
    )
    text = (Path(__file__).parents[3] / "docs/live.md").read_text()
    source, _, target = text.split("```sh\n")[1].split("new.mkv")[0].replace("\\\n", "").split("|")
    data = subprocess.run(
        [*ffmpeg, *shlex.split(source)[1:]], cwd=tmp_path, check=True, capture_output=True
    ).stdout
    _, written = piped(data, "-", "-", "--method", "bicubic")
    subprocess.run(
        [*ffmpeg, *shlex.split(target)[1:], "new.mkv"], cwd=tmp_path, check=True, input=written
    )
    new, old = (
        next(video.decode(tmp_path / name))[0, 0].astype(int) for name in ("new.mkv", "old.mp4")
    )
    assert np.abs(new - old).max() <= 2 and np.abs(old - (0x20, 0xC0, 0x40)).max() <= 3


def frames_of(written: bytes) -> int:
    """The number of complete frames in a stream."""
    return by_ffmpeg(written, "-f", "framecrc").count(b"\n0,")


@pytest.mark.parametrize(
    ("data", "options", "told"),
    [
        (stream(5)[:-1], (), r"standard input ends within frame 4, after 287 of 288 bytes"),
        (
            planes(5)[:-1],
            ("--raw", "16x12:yuv420p@24"),
            r"standard input ends within frame 4, after 287 of 288 bytes",
        ),
        (stream(4) + b"FRAME\n", (), r"ends within frame 4, after 0 of 288 bytes"),
        (
            stream(4) + stream(4, "W20 H12 F24:1 C420jpeg", width=20),
            (),
            r"after 4 frames, of 20x12 after 16x12",
        ),
        (
            stream(4) + b"FRAME\n" + planes(1, 20),
            (),
            r"damaged, or its frames are not all of 16x12: frame 5",
        ),
    ],
    ids=["cut", "cut-raw", "cut-marker", "another-stream", "another-size"],
)
@pytest.mark.parametrize("method", ["bicubic", "basicvsr"])
def test_complete_frames_of_a_damaged_stream_are_restored(
    piped: Piped, tmp_path: Path, method: str, data: bytes, options: tuple[str, ...], told: str
) -> None:
    """Before the error is reported, for any lookahead."""
    chosen: tuple[object, ...] = ("--method", method)
    if method == "basicvsr":
        models.save(small(method).float(), tmp_path / "it.safetensors")
        chosen = ("--weights", tmp_path / "it.safetensors", "--window", 3, "--overlap", 1)
    done, written = piped(data, "-", "-", *chosen, *options)
    assert re.search(told, error(done))
    assert frames_of(written) == (5 if "frame 5" in told else 4)


@pytest.mark.parametrize(
    ("data", "words", "told"),
    [
        (b"", "- -", "standard input is empty"),
        (stream(0), "- -", "has no frames"),
        (b"RIFF" + bytes(99), "- -", "standard input is not YUV4MPEG2"),
        (b"YUV4MPEG2 H12 F24:1\n", "- -", "does not declare the size"),
        (stream(1).replace(b"C420jpeg", b"C444alpha"), "- -", "has chroma 444alpha"),
        (stream(1)[:-9], "- -", "ends within frame 0"),
        (planes(1)[:-9], "- - --raw 16x12:yuv420p@24", "ends within frame 0"),
        (
            planes(1),
            "- - --raw 16x12:yuv420@24",
            "--raw is '16x12:yuv420@24': give WIDTHxHEIGHT:FORMAT@FPS",
        ),
        (planes(1), "- - --raw 16x12:yuv420p@24/0", "--raw is"),
        (planes(1), "- - --raw 0x12:yuv420p@24", "--raw is"),
        (stream(1), "- - --matrix bt790", "did you mean 'bt709'"),
        (
            stream(1),
            "- - --tile 8 --prior segments",
            "--prior and --tile cannot be applied to a stream",
        ),
        (
            stream(1),
            "- - --codec av1 --crf 9 --fps a",
            "--codec and --crf and --fps cannot be applied to a stream",
        ),
        (
            stream(1),
            "- - --no-alpha --report r.json",
            "--alpha and --report cannot be applied to a stream",
        ),
        (
            stream(1),
            "- - --tile 8 --no-sound",
            "--tile and --no-sound cannot be applied to a stream",
        ),
        (stream(1), "- out.mp4", "use - for both SRC and DST"),
        (stream(1), "in.mp4 -", "does not exist"),
        (stream(1), "in.mp4 - --crf 3 --cluster", "--crf and --cluster cannot be applied"),
    ],
)
def test_streams_that_cannot_be_restored(
    piped: Piped, tmp_path: Path, data: bytes, words: str, told: str
) -> None:
    done, written = piped(data, *words.split(), "--method", "bicubic")
    assert told in error(done) and written == b""


@pytest.mark.parametrize("name", ["rdg_s", "seem_basicvsr"])
def test_streams_have_no_priors(piped: Piped, tmp_path: Path, name: str) -> None:
    models.save(small(name).float(), tmp_path / "it.safetensors")
    done, written = piped(stream(2), "-", "-", "--weights", tmp_path / "it.safetensors")
    assert (
        "a pipe does not carry: restore a file or a folder of frames" in error(done)
        and written == b""
    )


def test_a_closed_pipe_ends_the_command_silently(piped: Piped) -> None:
    """With the status of SIGPIPE, as other tools."""
    read, written = os.pipe()
    os.close(read)
    with io.TextIOWrapper(os.fdopen(written, "wb")) as out:
        done, _ = piped(stream(9), "-", "-", "--method", "bicubic", out=out)
    assert done.code == 141 and "error" not in done.err and "Traceback" not in done.err


@pytest.mark.slow
def test_live_until_ctrl_c() -> None:
    """A frame is restored before the next one arrives. Ctrl-C, which all processes of a terminal
    receive, ends the command.
    """
    command = [VSR, "restore", "-", "-", "--method", "bicubic", "--scale", "2"]
    process = subprocess.Popen(
        command,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        start_new_session=True,
    )
    assert process.stdin and process.stdout and process.stderr
    try:
        data = stream(2)
        begin = data.index(b"FRAME")
        size = (len(data) - begin) // 2
        process.stdin.write(data[:begin])
        for index in range(2):
            process.stdin.write(data[begin + index * size : begin + (index + 1) * size])
            process.stdin.flush()
            if not index:
                assert process.stdout.readline() == b"YUV4MPEG2 W32 H24 F24:1 Ip A1:1 C420jpeg\n"
            assert (
                process.stdout.readline() == b"FRAME\n" and len(process.stdout.read(1152)) == 1152
            )
        os.killpg(process.pid, signal.SIGINT)
        shown = process.stderr.read().decode()
        assert (
            process.wait(timeout=60) == 130 and "interrupted" in shown and "Traceback" not in shown
        )
    finally:
        process.kill()
        process.wait()


def test_a_signal_that_does_not_end_the_read_is_noticed() -> None:
    """`interrupt_main` leaves Python as a signal just before the read does."""
    script = (
        "import _thread, io, threading; from pipelines.cli.live import _Interruptible\n"
        "threading.Timer(0.3, _thread.interrupt_main).start(); io.BufferedReader(_Interruptible(0)).readline()"
    )
    with subprocess.Popen(
        [sys.executable, "-c", script], stdin=subprocess.PIPE, stderr=subprocess.DEVNULL
    ) as process:
        assert process.wait(timeout=60) == -signal.SIGINT


# ---------------------------------------------------------------- memory


class Endless(io.RawIOBase):
    """A stream of any number of frames, generated while it is read."""

    def __init__(self, frames: int, width: int, height: int) -> None:
        whole = stream(1, f"W{width} H{height} F24:1 Ip A1:1 C420jpeg", width=width, height=height)
        begin = whole.index(b"FRAME")
        self._left, self._frame, self._rest = frames, whole[begin:], whole[:begin]

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: memoryview) -> int:  # type: ignore[override]
        if not self._rest and self._left:
            self._rest, self._left = self._frame, self._left - 1
        part, self._rest = self._rest[: len(buffer)], self._rest[len(buffer) :]
        buffer[: len(part)] = part
        return len(part)


class Gauge(io.RawIOBase):
    """Counts frames, and records the memory of this process and its children at some of them."""

    def __init__(self, *at: int) -> None:
        self.frames, self.bytes = 0, dict.fromkeys(at, 0)

    def writable(self) -> bool:
        return True

    def write(self, data: bytes) -> int:  # type: ignore[override]
        self.frames += data == b"FRAME\n"
        if self.frames in self.bytes and not self.bytes[self.frames]:
            memories = (
                psutil.Process().memory_info(),
                *descendants(psutil.Process.memory_info).values(),
            )
            self.bytes[self.frames] = sum(memory.rss for memory in memories)
        return len(data)


@pytest.mark.parametrize(
    ("name", "frames"),
    [
        ("bicubic", 200),
        *(
            pytest.param(name, 1000, marks=pytest.mark.long)
            for name in ("bicubic", "safmn", "edvr_m", "basicvsr")
        ),
    ],
)
def test_memory_does_not_grow_with_the_stream(name: str, frames: int) -> None:
    """Keeping a tenth of the restored frames of the long test would already exceed the limit."""
    network = small(name).float()
    gauge = Gauge(100, frames)
    source = video.Stream(io.BufferedReader(Endless(frames, 64, 48)), "it")
    restored = live(network, source.frames(), lookahead(network, window=6, overlap=2))
    assert video.write_stream(restored, gauge, source.header, "it") == frames == gauge.frames  # type: ignore[arg-type]
    assert (
        gauge.bytes[frames] / gauge.bytes[100] - 1 < 0.02
    )  # it may shrink, as what earlier tests left is given back
