"""Files that users of other tools reported as failing, recreated in miniature: how they are read,
and their colours.
"""

from __future__ import annotations

import itertools
import struct
from collections.abc import Iterable
from fractions import Fraction
from pathlib import Path

import av
import numpy as np
import pytest

from pipelines.clips import video
from pipelines.clips.media import open_source
from pipelines.clips.video.frames import SWSCALE
from pipelines.support.disk.atomic import atomic_folder
from pipelines.support.errors import VSRError
from tests.support.films import picture, remade, run, same_times, told

# ---------------------------------------------------------------- reading


@pytest.mark.slow
@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    ("name", "options", "count"),
    [
        ("xvid.avi", ["-c:v", "mpeg4", "-vtag", "XVID", "-bf", "2", "-c:a", "libmp3lame"], 24),
        (
            "div3.avi",
            ["-c:v", "msmpeg4v3", "-c:a", "libmp3lame"],
            25,
        ),  # whose second chunk is empty
        ("h264.avi", ["-c:v", "copy", "-bsf:v", "h264_mp4toannexb", "-c:a", "libmp3lame"], 24),
        ("dvd.mpg", ["-r", "25", "-c:v", "mpeg2video", "-bf", "2", "-c:a", "ac3", "-f", "vob"], 25),
        (
            "vcd.mpg",
            ["-r", "25", "-c:v", "mpeg1video", "-bf", "2", "-c:a", "mp2", "-f", "mpeg"],
            25,
        ),
        ("old.wmv", ["-c:v", "wmv2", "-c:a", "wmav2"], 24),
        ("free.ogv", ["-c:v", "libtheora", "-c:a", "libvorbis"], 24),
        ("HOLIDAY.DIVX", ["-c:v", "mpeg4", "-an", "-f", "avi"], 24),
        ("phone.3gp", ["-c:v", "h263", "-s", "128x96", "-r", "25", "-an"], 25),
        ("web.webm", ["-c:v", "libvpx-vp9", "-b:v", "1M", "-c:a", "libopus"], 24),
    ],
)
def test_common_containers_and_codecs(
    recording: Path, tmp_path: Path, name: str, options: list[str], count: int
) -> None:
    source = tmp_path / name
    run("-i", recording, *options, source)
    (clip,) = open_source(source).values()
    assert clip.count == count and clip.info and not clip.info.variable
    target = tmp_path / "out.mp4"
    assert (
        remade(source, tmp_path / "out.mkv")["frames"] == remade(source, target)["frames"] == count
    )
    if (
        name == "old.wmv"
    ):  # whose first sound is not decoded, so that the file begins with the picture
        assert video.probe(target).origin == pytest.approx(
            float(video.probe(source).start), abs=1e-3
        )
    elif name not in ("h264.avi", "div3.avi"):  # of which ffmpeg gives no steady times
        same_times(source, target)
    assert video.probe(target).has_audio == ("-an" not in options)


def null_avi(path: Path, count: int = 12, dropped: Iterable[int] = (4, 5, 8)) -> None:
    """An AVI of a capture program: MJPEG at 25 per second in full range, with empty chunks for
    dropped frames and a date.
    """
    stream = run(*picture(25), "-frames:v", count, "-c:v", "mjpeg", "-f", "mjpeg", "-").stdout
    frames = [part + b"\xff\xd9" for part in stream.split(b"\xff\xd9")[:count]]
    frames = [b"" if index in set(dropped) else frame for index, frame in enumerate(frames)]

    def chunk(kind: bytes, data: bytes) -> bytes:
        return kind + struct.pack("<I", len(data)) + data + b"\0" * (len(data) % 2)

    header = struct.pack("<14I", 40000, 0, 0, 0x10, count, 0, 1, 0, 96, 64, 0, 0, 0, 0)
    stream_header = b"vidsMJPG" + struct.pack(
        "<IHHIIIIIIIIhhhh", 0, 0, 0, 0, 1, 25, 0, count, 100000, 0xFFFFFFFF, 0, 0, 0, 96, 64
    )
    form = struct.pack(
        "<IiiHHIIiiII",
        40,
        96,
        64,
        1,
        24,
        int.from_bytes(b"MJPG", "little"),
        96 * 64 * 3,
        0,
        0,
        0,
        0,
    )
    streams = chunk(b"LIST", b"strl" + chunk(b"strh", stream_header) + chunk(b"strf", form))
    date = chunk(b"IDIT", b"Mon Mar 10 15:04:43 2003\n\0")
    lists = chunk(b"LIST", b"hdrl" + chunk(b"avih", header) + streams + date)
    movie, index, position = b"", b"", 4
    for frame in frames:
        made = chunk(b"00dc", frame)
        index += b"00dc" + struct.pack("<III", 0x10 if frame else 0, position, len(frame))
        movie, position = movie + made, position + len(made)
    path.write_bytes(
        chunk(b"RIFF", b"AVI " + lists + chunk(b"LIST", b"movi" + movie) + chunk(b"idx1", index))
    )


def test_dropped_frames_of_avi_repeat_the_frame_before(tmp_path: Path) -> None:
    null_avi(tmp_path / "null.avi")
    info = video.probe(tmp_path / "null.avi")
    assert (info.frames, info.fps, info.variable) == (12, 25, False)
    frames = list(video.decode(tmp_path / "null.avi", info))
    same = [index for index in range(1, 12) if (frames[index] == frames[index - 1]).all()]
    assert same == [4, 5, 8]
    report = remade(tmp_path / "null.avi", tmp_path / "out.mp4")
    assert "dropped frames, which repeat the frame before: 3" in report["on_purpose"]
    assert told(tmp_path / "out.mp4")[0] == pytest.approx(
        [index / 25 for index in range(12)], abs=1e-3
    )


@pytest.mark.parametrize(
    ("target", "codec"), [("out.mp4", "h264"), ("out.mkv", "h264"), ("out.mov", "prores")]
)
def test_the_date_and_the_full_range_of_an_avi(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, target: str, codec: str
) -> None:
    monkeypatch.setenv("TZ", "America/New_York")  # an AVI has no time zone
    null_avi(tmp_path / "camera.avi")
    report = remade(tmp_path / "camera.avi", tmp_path / target, codec=codec)
    found = video.probe(tmp_path / target)
    assert dict(found.extras.tags)["creation_time"] == "2003-03-10T15:04:43.000000Z"
    assert found.range == ("tv" if codec == "prores" else "pc")
    assert ("its full range becomes limited, the only one of ProRes" in report["on_purpose"]) == (
        codec == "prores"
    )
    ours, theirs = (
        next(video.decode(tmp_path / name, deep=True)) for name in (target, "camera.avi")
    )
    assert np.abs(ours[::2, ::2] / np.iinfo(ours.dtype).max - theirs / 255).mean() < 0.02


def test_fractions_of_a_second_in_a_date(recording: Path, tmp_path: Path) -> None:
    run(
        "-i",
        recording,
        "-c",
        "copy",
        "-metadata",
        "creation_time=2019-07-01T12:00:00.5Z",
        tmp_path / "in.mkv",
    )
    remade(tmp_path / "in.mkv", tmp_path / "out.mp4")
    assert (
        dict(video.probe(tmp_path / "out.mp4").extras.tags)["creation_time"]
        == "2019-07-01T12:00:00.000000Z"
    )


def test_a_recording_that_begins_within_a_group_of_pictures(tmp_path: Path) -> None:
    run(
        *picture(25, 3),
        "-f",
        "lavfi",
        "-i",
        "sine=d=3",
        "-c:v",
        "mpeg2video",
        "-g",
        12,
        "-bf",
        2,
        "-q:v",
        3,
        "-c:a",
        "mp2",
        tmp_path / "whole.ts",
    )
    data = (tmp_path / "whole.ts").read_bytes()
    packets = len(data) // 188
    (tmp_path / "cut.ts").write_bytes(data[188 * (packets // 4) :])
    info = video.probe(tmp_path / "cut.ts")
    assert info.lost[0] > 0 and info.frames + info.lost[0] < 75
    report = remade(tmp_path / "cut.ts", tmp_path / "out.mp4")
    assert "frames left out at its start" in report["on_purpose"][0]
    assert told(tmp_path / "out.mp4")[0][0] == pytest.approx(
        float(info.start), abs=1e-3
    )  # the sound begins before


@pytest.mark.parametrize("suffix", [".mp4", ".ts", ".mov"])
def test_times_rounded_to_milliseconds_are_a_steady_rate(tmp_path: Path, suffix: str) -> None:
    run(*picture(30), "-bf", 0, tmp_path / "a.mkv")
    run("-i", tmp_path / "a.mkv", "-c", "copy", tmp_path / f"b{suffix}")
    info = video.probe(tmp_path / f"b{suffix}")
    assert (info.fps, info.variable, info.frames) == (30, False, 30)


def test_jitter_is_not_a_variable_rate(tmp_path: Path) -> None:
    run(*picture(30), "-vf", "settb=1/90000,setpts='round(N*3000+40*random(1))'", "-fps_mode", "passthrough", "-enc_time_base", "1/90000",
        "-bf", 0, "-video_track_timescale", 90000, tmp_path / "jitter.mp4")  # fmt: skip
    info = video.probe(tmp_path / "jitter.mp4")
    assert (info.fps, info.variable) == (30, False)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("suffix", "target"), [(".mp4", ".mp4"), (".mkv", ".mkv"), (".mkv", ".mp4"), (".mp4", ".mkv")]
)
def test_frames_of_a_variable_rate_keep_their_times(
    tmp_path: Path, suffix: str, target: str
) -> None:
    source, made = tmp_path / f"phone{suffix}", tmp_path / f"out{target}"
    run(
        *picture(30), "-vf", r"select='not(eq(mod(n\,5)\,3))'", "-fps_mode", "vfr", "-bf", 2, source
    )
    info = video.probe(source)
    assert info.variable and info.frames == 24
    assert "every frame keeps its own time" in remade(source, made)["on_purpose"][0]
    same_times(source, made)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "options"),
    [
        ("a.mkv", ["-c", "copy"]),
        ("b.mp4", ["-c", "copy"]),
        ("c.avi", ["-c:v", "mpeg4"]),
        ("d.webm", ["-c:v", "libvpx-vp9"]),
    ],
)
def test_the_containers_pixel_aspect_is_kept(
    recording: Path, tmp_path: Path, name: str, options: list[str]
) -> None:
    run("-i", recording, "-an", *options, "-aspect", "24:11", tmp_path / name)
    remade(tmp_path / name, tmp_path / "out.mkv")
    assert "DAR 24:11" in told(tmp_path / "out.mkv")[1] or abs(
        video.probe(tmp_path / "out.mkv").pixel_aspect - Fraction(16, 11)
    ) < Fraction(1, 100)


@pytest.mark.parametrize(
    ("size", "aspect"), [((88, 192), Fraction(1)), ((128, 280), Fraction(384, 385))]
)
def test_a_new_frame_shape_keeps_the_shape_of_the_picture(
    recording: Path, tmp_path: Path, size: tuple[int, int], aspect: Fraction
) -> None:
    run("-i", recording, "-an", "-c", "copy", "-aspect", "24:11", tmp_path / "wide.mp4")
    report = remade(tmp_path / "wide.mp4", tmp_path / "new.mp4", size=size)
    assert video.probe(tmp_path / "new.mp4").pixel_aspect == aspect
    assert any("so that the image keeps its shape" in line for line in report["on_purpose"])
    remade(tmp_path / "wide.mp4", tmp_path / "new.mkv", size=size)  # which rounds the aspect


@pytest.mark.parametrize("turn", [90, 180, 270, "h", "v"])
def test_rotation_matches_ffmpeg(recording: Path, tmp_path: Path, turn: int | str) -> None:
    run(
        *(["-display_rotation", turn] if isinstance(turn, int) else [f"-display_{turn}flip"]),
        "-i",
        recording,
        "-pix_fmt",
        "yuv444p",  # ffmpeg turns frames before it enlarges their chroma
        tmp_path / "a.mp4",
    )
    frames = np.stack(list(itertools.islice(video.decode(tmp_path / "a.mp4"), 3)))
    raw = run(
        "-i",
        tmp_path / "a.mp4",
        "-frames:v",
        3,
        "-vf",
        f"scale=flags={SWSCALE}",
        "-f",
        "rawvideo",
        "-pix_fmt",
        "rgb24",
        "-",
    ).stdout
    assert (
        np.abs(frames - np.frombuffer(raw, np.uint8).reshape(frames.shape).astype(int)).max() <= 1
    )


# ---------------------------------------------------------------- colours


@pytest.mark.parametrize(
    ("tags", "expected"),
    [
        (
            "colorspace=bt2020nc:color_primaries=bt2020:color_trc=arib-std-b67",
            ("bt2020nc", "bt2020", "arib-std-b67", None),
        ),
        (
            "colorspace=smpte170m:color_primaries=smpte170m:color_trc=smpte170m:range=tv",
            ("smpte170m", "smpte170m", "smpte170m", "tv"),
        ),
        (
            "colorspace=bt709:color_primaries=smpte432:color_trc=bt709:range=pc",
            ("bt709", "smpte432", "bt709", "pc"),
        ),
    ],
)
def test_colour_tags_are_kept(tmp_path: Path, tags: str, expected: tuple[str | None, ...]) -> None:
    run(
        *picture(24, 0.2),
        "-vf",
        f"scale=out_color_matrix=bt709,format=yuv420p,setparams={tags}",
        "-crf",
        5,
        tmp_path / "a.mp4",
    )
    remade(tmp_path / "a.mp4", tmp_path / "b.mp4")
    info = video.probe(tmp_path / "b.mp4")
    assert (info.matrix, info.primaries, info.transfer) == expected[:3] and (
        info.range or "tv"
    ) == (expected[3] or "tv")
    ours, theirs = (next(video.decode(tmp_path / name)).astype(int) for name in ("b.mp4", "a.mp4"))
    assert np.abs(ours[::2, ::2] - theirs).mean() < 5


@pytest.mark.parametrize(("size", "matrix"), [("64x48", "smpte170m"), ("1280x720", "bt709")])
def test_without_a_matrix_tag_the_size_decides(tmp_path: Path, size: str, matrix: str) -> None:
    by = {"smpte170m": "bt601", "bt709": "bt709"}[matrix]
    run("-f", "lavfi", "-i", f"color=0xC82828:s={size}:r=24:d=0.1", "-vf", f"scale=out_color_matrix={by}:out_range=tv,format=yuv420p",
        "-bsf:v", "h264_metadata=matrix_coefficients=2", "-crf", 5, tmp_path / "a.mp4")  # fmt: skip
    assert (
        np.abs(next(video.decode(tmp_path / "a.mp4")).astype(int) - (0xC8, 0x28, 0x28)).max() <= 5
    )
    report = remade(tmp_path / "a.mp4", tmp_path / "b.mp4", size=(48, 64))
    assert (
        f"read as {matrix}, by their size" in report["on_purpose"][0]
        and video.probe(tmp_path / "b.mp4").matrix == matrix
    )


def test_without_a_matrix_tag_rotation_does_not_change_colours(tmp_path: Path) -> None:
    run("-f", "lavfi", "-i", "color=0xC03020:s=720x480:d=0.1", "-vf", "scale=out_color_matrix=bt601,format=yuv420p,setparams=colorspace=unknown",
        tmp_path / "a.mp4")  # fmt: skip
    run("-display_rotation", 90, "-i", tmp_path / "a.mp4", "-c", "copy", tmp_path / "portrait.mp4")
    info = video.probe(tmp_path / "portrait.mp4")
    assert (info.width, info.height, info.matrix) == (480, 720, None)
    assert (
        np.abs(
            next(video.decode(tmp_path / "portrait.mp4", info)).astype(int) - (0xC0, 0x30, 0x20)
        ).max()
        <= 3
    )


def test_ten_bits_and_hdr_metadata_are_kept(tmp_path: Path) -> None:
    light = "master-display=G(13250,34500)B(7500,3000)R(34000,16000)WP(15635,16450)L(10000000,1):max-cll=1000,400"
    run(*picture(24, 0.2), "-vf", "format=yuv420p10le,setparams=colorspace=bt2020nc:color_primaries=bt2020:color_trc=smpte2084:range=tv",
        "-c:v", "libx265", "-x265-params", f"log-level=none:{light}", tmp_path / "hdr.mp4")  # fmt: skip
    info = video.probe(tmp_path / "hdr.mp4")
    assert info.depth == 10 and info.hdr.content == (1000, 400)
    frame = next(video.decode(tmp_path / "hdr.mp4", info, deep=True))
    assert frame.dtype == np.uint16 and frame.max() > 60000
    remade(tmp_path / "hdr.mp4", tmp_path / "out.mp4")
    found = video.probe(tmp_path / "out.mp4")
    assert (found.codec, found.depth, found.transfer, found.hdr.content) == (
        "hevc",
        10,
        "smpte2084",
        (1000, 400),
    )
    assert found.hdr.display and found.hdr.display[9] == 1000
    again = next(video.decode(tmp_path / "out.mp4", found, deep=True))
    assert np.abs(again[::2, ::2].astype(int) - frame).mean() < 5 * 257
    with pytest.raises(VSRError, match="10 bits per colour"):
        open_source(tmp_path / "hdr.mp4")


@pytest.mark.parametrize(
    ("pixels", "codec", "less"),
    [("yuv422p", "h264", True), ("yuv422p", "prores", False), ("gray", "h264", False)],
)
def test_fewer_chroma_samples_are_reported(
    tmp_path: Path, pixels: str, codec: str, less: bool
) -> None:
    run(*picture(24, 0.2), "-pix_fmt", pixels, tmp_path / "a.mov")
    info = video.probe(tmp_path / "a.mov")
    notes = video.plan(
        tmp_path / "a.mov",
        info,
        tmp_path / "b.mov",
        video.coding(tmp_path / "b.mov", info, codec),
        (64, 96),
    ).notes
    assert any(f"chroma of {pixels} becomes yuv420p" in note for note in notes) == less


def test_unknown_light_levels(tmp_path: Path) -> None:
    run(
        *picture(24, 0.2),
        "-c:v",
        "libx265",
        "-x265-params",
        "log-level=none:hdr10=1:max-cll=0,0",
        tmp_path / "a.mp4",
    )
    remade(tmp_path / "a.mp4", tmp_path / "out.mp4", codec="av1")
    same_times(tmp_path / "a.mp4", tmp_path / "out.mp4")
    with av.open(tmp_path / "out.mp4") as written:
        assert written.streams.video[0].codec_context.codec.canonical_name == "av1"


@pytest.mark.slow
@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("codec", "suffix"),
    [("h264", ".mov"), ("hevc", ".m4v"), ("av1", ".mp4"), ("ffv1", ".mkv"), ("prores", ".mov")],
)
def test_codecs(recording: Path, tmp_path: Path, codec: str, suffix: str) -> None:
    remade(recording, tmp_path / f"out{suffix}", codec=codec)
    same_times(recording, tmp_path / f"out{suffix}")
    assert video.probe(tmp_path / f"out{suffix}").codec == codec
    if codec == "ffv1":
        pairs = zip(video.decode(tmp_path / "out.mkv"), video.decode(recording), strict=True)
        assert all((ours[::2, ::2] == theirs).all() for ours, theirs in pairs)


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("codec", "suffix"), [("av1", ".mkv"), ("av1", ".mp4"), ("ffv1", ".mkv"), ("prores", ".mov")]
)
def test_all_codecs_keep_the_pixel_aspect(
    recording: Path, tmp_path: Path, codec: str, suffix: str
) -> None:
    run("-i", recording, "-an", "-vf", "setsar=64/45", "-c:v", "libx264", tmp_path / "pal.mp4")
    remade(tmp_path / "pal.mp4", tmp_path / f"out{suffix}", codec=codec)
    with av.open(tmp_path / f"out{suffix}") as written:
        assert written.streams.video[0].sample_aspect_ratio == Fraction(64, 45)


@pytest.mark.parametrize("suffix", [".mp4", ".mkv"])
def test_the_last_frame_stays_as_long(tmp_path: Path, suffix: str) -> None:
    run(*picture(10, 1), "-final_delay", 300, tmp_path / "a.gif")
    remade(tmp_path / "a.gif", tmp_path / f"out{suffix}")
    with av.open(str(tmp_path / f"out{suffix}")) as file:
        assert file.duration == 3_900_000


def test_impossible_codecs(recording: Path, tmp_path: Path) -> None:
    info = video.probe(recording)
    for target, how, message in (
        ("a.mp4", {"codec": "h265"}, "unknown codec 'h265'"),
        ("a.mp4", {"codec": "ffv1"}, "cannot hold ffv1"),
        ("a.mkv", {"codec": "ffv1", "crf": 3}, "--crf is 3, and ffv1 has none"),
        ("a.mkv", {"crf": 70}, "h264 has 0 to 51"),
        ("a.webm", {}, "cannot be written"),
    ):
        with pytest.raises(VSRError, match=message):
            video.coding(tmp_path / target, info, **how)
    with pytest.raises(VSRError, match="131x97.*must be even.*--codec ffv1"):
        remade(recording, tmp_path / "odd.mp4", size=(97, 131))
    assert not list(tmp_path.iterdir())


# ---------------------------------------------------------------- what cannot be, before the work


def test_problems_are_reported_before_the_work(recording: Path, tmp_path: Path) -> None:
    for name, size in (("a", "96x64"), ("b", "64x48")):
        run(*picture(25, 0.2, size), "-bf", 0, tmp_path / f"{name}.ts")
    (tmp_path / "changes.ts").write_bytes(
        (tmp_path / "a.ts").read_bytes() + (tmp_path / "b.ts").read_bytes()
    )
    with pytest.raises(VSRError, match=r"changes\.ts changes from 96x64 to 64x48"):
        video.probe(tmp_path / "changes.ts")
    data = recording.read_bytes()
    (tmp_path / "trailer.mp4").write_bytes(data + b"SEFHe\0\0\0what a phone adds")
    assert video.probe(tmp_path / "trailer.mp4").frames == 24
    run("-i", recording, "-c", "copy", "-movflags", "+faststart", tmp_path / "fast.mp4")
    (tmp_path / "half.mp4").write_bytes((tmp_path / "fast.mp4").read_bytes()[: len(data) * 7 // 10])
    with pytest.raises(VSRError, match="half.mp4 is damaged or cut short"):
        video.probe(tmp_path / "half.mp4")


def test_opaque_gifs(tmp_path: Path) -> None:
    run(*picture(24, 0.3), "-c:v", "gif", tmp_path / "a.gif")
    (clip,) = open_source(tmp_path / "a.gif").values()
    assert clip.count == 8 and clip.info and not clip.info.alpha
    remade(tmp_path / "a.gif", tmp_path / "out.mp4")
    same_times(tmp_path / "a.gif", tmp_path / "out.mp4", 0.01)  # its own unit


# ---------------------------------------------------------------- folders and places


def test_a_folder_of_mixed_files(
    recording: Path, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    folder = tmp_path / "holiday"
    folder.mkdir()
    (folder / "beach.mp4").write_bytes(recording.read_bytes())
    run("-i", recording, "-r", 25, "-c:v", "mpeg2video", "-f", "vob", folder / "VTS_01_1.VOB")
    (folder / "notes.txt").write_text("x")
    (folder / "cover.jpg").write_text("x")
    (folder / "beach.mp4.json").write_text("{}")  # as `vsr degrade` writes
    assert sorted(open_source(folder)) == ["VTS_01_1", "beach"]
    assert "not taken for clips or frames: cover.jpg, notes.txt" in caplog.text


def test_folders_that_cannot_be_replaced_are_filled(tmp_path: Path) -> None:
    (tmp_path / "real").mkdir()
    (tmp_path / "link").symlink_to(tmp_path / "real")
    inode = (tmp_path / "real").stat().st_ino
    with pytest.raises(RuntimeError), atomic_folder(tmp_path / "link") as folder:
        (folder / "a").write_text("x")
        raise RuntimeError
    assert not list((tmp_path / "real").iterdir())
    with atomic_folder(tmp_path / "link") as folder:
        (folder / "a").write_text("x")
    assert [path.name for path in (tmp_path / "real").iterdir()] == ["a"]
    assert (tmp_path / "real").stat().st_ino == inode and (tmp_path / "link").is_symlink()
