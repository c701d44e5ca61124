"""Sound, subtitles and whatever else a film has beside its pictures stays in it."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import av
import pytest
from PIL import ExifTags, Image

from pipelines.clips import media, video
from pipelines.support.errors import VSRError
from tests.support.films import FFMPEG, picture, remade, run, same_times, told


@pytest.mark.slow
@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    ("name", "options", "target", "codec"),
    [
        ("a.mkv", ["-c:a", "flac"], ".mkv", "flac"),
        ("b.mkv", ["-c:a", "libopus"], ".mp4", "opus"),
        ("c.mov", ["-c:a", "pcm_s16le"], ".mov", "pcm_s16le"),
        ("d.mov", ["-c:a", "adpcm_ima_qt", "-ac", "1"], ".mov", "adpcm_ima_qt"),
        ("e.mkv", ["-c:a", "libvorbis"], ".mp4", "aac"),
        ("f.mp4", ["-c:a", "eac3"], ".m4v", "eac3"),
        ("h.ts", ["-c:a", "aac"], ".mkv", "aac"),
        (
            "g.mkv",
            ["-c:a", "wmav2"],
            ".mov",
            "aac",
        ),  # ffmpeg writes it into a .mov, but cannot read it there
    ],
)
def test_sound_is_copied_or_converted(
    recording: Path, tmp_path: Path, name: str, options: list[str], target: str, codec: str
) -> None:
    run("-i", recording, "-c:v", "copy", *options, tmp_path / name)
    report = remade(tmp_path / name, tmp_path / f"out{target}")
    assert video.probe(tmp_path / f"out{target}").audio == (codec,)
    assert any("becomes aac" in line for line in report["on_purpose"]) == (
        codec == "aac" != options[1]
    )
    same_times(tmp_path / name, tmp_path / f"out{target}")


def test_undecodable_sound_is_left_out_and_reported(recording: Path, tmp_path: Path) -> None:
    run("-i", recording, "-f", "lavfi", "-i", "sine=d=1", "-map", "0:v", "-map", "0:a", "-map", "1:a", "-c:v", "copy", "-c:a:0", "copy",
        "-c:a:1", "pcm_s16le", tmp_path / "a.mov")  # fmt: skip
    data = (tmp_path / "a.mov").read_bytes()
    at = data.rfind(b"sowt")
    (tmp_path / "phone.mov").write_bytes(data[:at] + b"apac" + data[at + 4 :])
    report = remade(tmp_path / "phone.mov", tmp_path / "out.mp4")
    assert report["sound"] == ["aac"] and any(
        "audio track 2 (unknown) is left out: .mp4 does not hold it, and ffmpeg cannot convert it"
        in line
        for line in report["on_purpose"]
    )


def test_sound_with_more_channels_than_aac_has(recording: Path, tmp_path: Path) -> None:
    run("-i", recording, "-f", "lavfi", "-i", "anullsrc=cl=hexadecagonal:d=1", "-map", "0:v", "-map", 1, "-c:v", "copy", "-c:a", "pcm_s16le",
        tmp_path / "in.mov")  # fmt: skip
    report = remade(tmp_path / "in.mov", tmp_path / "out.mp4")
    assert report["on_purpose"] == [
        "audio track 1 (pcm_s16le) is left out: .mp4 does not hold it, and ffmpeg cannot convert it to AAC"
    ]
    assert remade(tmp_path / "in.mov", tmp_path / "out.mov")["sound"] == ["pcm_s16le"]


def test_a_damaged_sound_packet_is_copied(tmp_path: Path) -> None:
    run(
        *picture(25, 2),
        "-f",
        "lavfi",
        "-i",
        "sine=d=2:r=48000",
        "-c:a",
        "mp2",
        "-b:a",
        "192k",
        tmp_path / "a.mkv",
    )
    data = bytearray((tmp_path / "a.mkv").read_bytes())
    marks = [found.start() for found in re.finditer(b"\xff\xfd", bytes(data))]
    at = marks[len(marks) * 2 // 3]
    data[at : at + 40] = bytes(40)
    (tmp_path / "bad.mkv").write_bytes(data)
    assert remade(tmp_path / "bad.mkv", tmp_path / "out.mkv")["sound"] == ["mp2"]


def test_no_sound(recording: Path, tmp_path: Path) -> None:
    assert remade(recording, tmp_path / "out.mp4", silent=True)["sound"] == []
    assert (
        "audio track 1 (aac) is left out"
        in remade(recording, tmp_path / "b.mp4", silent=True)["on_purpose"]
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("suffix", "target"), [(".mkv", ".mkv"), (".mkv", ".mp4"), (".mp4", ".mp4"), (".mp4", ".mkv")]
)
def test_subtitles_chapters_titles_and_fonts(
    recording: Path, tmp_path: Path, suffix: str, target: str
) -> None:
    (tmp_path / "s.srt").write_text("1\n00:00:00,100 --> 00:00:00,800\nHello\n")
    chapters = "".join(
        f"[CHAPTER]\nTIMEBASE=1/1000\nSTART={a}\nEND={a + 500}\ntitle=part {a}\n" for a in (0, 500)
    )
    (tmp_path / "m.txt").write_text(f";FFMETADATA1\ntitle=My Holiday\n{chapters}")
    (tmp_path / "f.ttf").write_text("font")
    font = (
        ["-attach", tmp_path / "f.ttf", "-metadata:s:t", "mimetype=application/x-truetype-font"]
        if suffix == ".mkv"
        else []
    )
    run("-i", recording, "-i", tmp_path / "s.srt", "-i", tmp_path / "m.txt", "-map", "0:v", "-map", "0:a", "-map", "1", "-map_metadata", 2,
        "-map_chapters", 2, "-metadata", "creation_time=2019-07-01T12:00:00Z", "-metadata:s:a:0", "language=deu", "-c", "copy",
        "-c:s", "srt" if suffix == ".mkv" else "mov_text", *font, tmp_path / f"in{suffix}")  # fmt: skip
    report = remade(tmp_path / f"in{suffix}", tmp_path / f"out{target}")
    said = subprocess.run(
        [FFMPEG, "-i", tmp_path / f"out{target}"], capture_output=True
    ).stderr.decode()
    for words in (
        "My Holiday",
        "part 500",
        "Subtitle: " + ("subrip" if target == ".mkv" else "mov_text"),
        "(deu): Audio",
        "2019-07-01",
    ):
        assert words in said, words
    assert ("Attachment" in said) == (suffix == target == ".mkv")
    assert any("attachments are left out" in line for line in report["on_purpose"]) == (
        suffix == ".mkv" and target == ".mp4"
    )


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("late", "target"), [("v", ".mp4"), ("v", ".mkv"), ("a", ".mp4"), ("a", ".mkv")]
)
def test_late_tracks_stay_late(recording: Path, tmp_path: Path, late: str, target: str) -> None:
    order = ["-itsoffset", 0.25, "-i", recording, "-i", recording, "-map", "0:v", "-map", "1:a"]
    if late == "a":
        order = ["-i", recording, "-itsoffset", 0.25, "-i", recording, "-map", "0:v", "-map", "1:a"]
    run(*order, "-c", "copy", tmp_path / f"in{target}")
    remade(tmp_path / f"in{target}", tmp_path / f"out{target}")
    same_times(tmp_path / f"in{target}", tmp_path / f"out{target}")
    starts = [told(tmp_path / f"{name}{target}", kind="a")[0][0] for name in ("in", "out")]
    assert starts[0] == pytest.approx(starts[1], abs=1e-3)


@pytest.mark.parametrize("length", [3, 1])
def test_tracks_that_begin_late_or_are_empty_are_copied(
    recording: Path, tmp_path: Path, length: int
) -> None:
    (tmp_path / "s.srt").write_text("1\n00:00:01,500 --> 00:00:01,800\nHello\n")
    run("-i", recording, "-i", tmp_path / "s.srt", "-itsoffset", 1.5, "-f", "lavfi", "-i", "sine=d=1", "-map", "0:v", "-map", "1", "-map", "2",
        "-c:v", "copy", "-c:s", "srt", "-c:a", "flac", tmp_path / "late.mkv")  # fmt: skip
    run("-i", tmp_path / "late.mkv", "-map", 0, "-c", "copy", "-t", length, tmp_path / "in.mkv")
    report = remade(tmp_path / "in.mkv", tmp_path / "out.mkv")
    assert (report["subtitles"], report["sound"], report["on_purpose"]) == (
        ["subrip"],
        ["flac"],
        [],
    )


def test_subtitles_that_are_off_stay_off(recording: Path, tmp_path: Path) -> None:
    (tmp_path / "a.srt").write_text("1\n00:00:00,000 --> 00:00:00,500\nHello\n")
    run(
        "-i",
        recording,
        "-i",
        tmp_path / "a.srt",
        "-c",
        "copy",
        "-disposition:s:0",
        0,
        tmp_path / "in.mkv",
    )
    remade(tmp_path / "in.mkv", tmp_path / "out.mkv")
    with av.open(str(tmp_path / "out.mkv")) as file:
        assert [int(stream.disposition) for stream in file.streams] == [1, 1, 0]


@pytest.mark.slow
@pytest.mark.parametrize("target", [".mp4", ".mov"])
def test_late_sound_of_matroska_stays_in_sync(recording: Path, tmp_path: Path, target: str) -> None:
    run(
        "-i",
        recording,
        "-itsoffset",
        0.37,
        "-i",
        recording,
        "-map",
        "0:v",
        "-map",
        "1:a",
        "-c",
        "copy",
        tmp_path / "late.mkv",
    )
    remade(tmp_path / "late.mkv", tmp_path / f"out{target}")
    late = [
        told(path, kind="a")[0][-1] - told(path)[0][0]
        for path in (tmp_path / f"out{target}", tmp_path / "late.mkv")
    ]
    assert late[0] == pytest.approx(late[1], abs=1e-3)


def test_cover_pictures(recording: Path, tmp_path: Path) -> None:
    run(
        "-i",
        recording,
        *picture(1, 1),
        "-map",
        0,
        "-map",
        1,
        "-c",
        "copy",
        "-c:v:1",
        "mjpeg",
        "-disposition:v:1",
        "attached_pic",
        tmp_path / "in.mp4",
    )
    assert remade(tmp_path / "in.mp4", tmp_path / "out.mp4")["on_purpose"] == []
    assert "attached pic" in told(tmp_path / "out.mp4")[1]
    assert remade(tmp_path / "in.mp4", tmp_path / "out.mkv")["on_purpose"] == [
        "its cover image is left out; .mp4 keeps it"
    ]


def test_further_tracks_are_reported(recording: Path, tmp_path: Path) -> None:
    run(
        "-i",
        recording,
        "-i",
        recording,
        "-map",
        "0:v",
        "-map",
        "1:v",
        "-c",
        "copy",
        "-timecode",
        "01:02:03:04",
        tmp_path / "in.mov",
    )
    assert remade(tmp_path / "in.mov", tmp_path / "out.mov")["on_purpose"] == [
        "its video track 2 is left out"
    ]


@pytest.mark.sampled(2)
@pytest.mark.parametrize("source", [".mov", ".mkv"])
@pytest.mark.parametrize("target", [".mov", ".mp4", ".mkv"])
def test_timecode_and_titles_of_tracks(tmp_path: Path, source: str, target: str) -> None:
    film, new = tmp_path / f"in{source}", tmp_path / f"out{target}"
    titles = ["-metadata:s:v", "title=Kamera für Søren", "-metadata:s:a:1", "title=麦克风"]
    sound = [
        "-f",
        "lavfi",
        "-i",
        "sine=d=0.4",
        "-map",
        "0:v",
        "-map",
        "1:a",
        "-map",
        "1:a",
        "-c:a",
        "aac",
    ]
    run(
        *picture("30000/1001", 0.4),
        *sound,
        *titles,
        "-timecode",
        "01:02:03;04",
        "-metadata",
        "timecode=01:02:03;04",
        film,
    )
    assert not any("left out" in line for line in remade(film, new)["on_purpose"])
    with av.open(str(new)) as file:
        tracks = [
            {key.lower(): value for key, value in stream.metadata.items()}
            for stream in (*file.streams.video, *file.streams.audio)
        ]
        written = {key.lower(): value for key, value in file.metadata.items()}
    assert [track.get("name", track.get("title")) for track in tracks] == [
        "Kamera für Søren",
        None,
        "麦克风",
    ]
    assert tracks[0].get("timecode", written.get("timecode")) == "01:02:03;04"


@pytest.mark.parametrize(
    ("rate", "timecode"), [(25, "01:02:03;04"), (25, "noon"), ("30000/1001", "01:02:03")]
)
def test_a_timecode_that_cannot_count_the_frames_is_left_out(
    tmp_path: Path, rate: object, timecode: str
) -> None:
    run(*picture(rate, 0.4), "-metadata", f"timecode={timecode}", tmp_path / "in.mkv")
    assert (
        "its timecode is left out"
        in remade(tmp_path / "in.mkv", tmp_path / "out.mov")["on_purpose"]
    )


def test_frames_at_another_rate_have_no_timecode(tmp_path: Path) -> None:
    run(*picture(25, 0.4), "-timecode", "01:02:03:04", tmp_path / "in.mov")
    clip = next(iter(media.open_source(tmp_path / "in.mov").values()))
    frames = list(clip.frames())
    _, made = media.write_like(tmp_path / "out.mov", clip, frames[::2], range(0, clip.count, 2))
    assert (
        "its timecode is left out" in made["on_purpose"]
        and video.probe(tmp_path / "out.mov").extras.timecode is None
    )


def test_metadata_within_frames_is_reported(tmp_path: Path) -> None:
    """As ITU-T T.35 messages of HEVC and, for Dolby Vision, as a unit of its own."""

    def message(data: str) -> bytes:
        given = bytes([4, len(bytes.fromhex(data))]) + bytes.fromhex(data) + b"\x80"
        return b"\0\0\1\x4e\1" + re.sub(b"\0\0(?=[\0-\3])", b"\0\0\3", given)

    captions, hdr = "b50031 47413934 03 41 ff fc9420 ff", "b5003c0001 04 01 40" + 14 * "00"
    run(
        *picture(24, 0.04), "-c:v", "libx265", "-x265-params", "log-level=none", tmp_path / "a.hevc"
    )
    data = (tmp_path / "a.hevc").read_bytes()
    at = next(found.start() for found in re.finditer(b"\0\0\1[\x26\x28]\1", data))  # the frame
    (tmp_path / "b.hevc").write_bytes(
        data[:at]
        + message(captions)
        + message(hdr)
        + data[at:]
        + b"\0\0\1\x7c\1"
        + b"\x19\4\1\1\1\1\x80"
    )
    assert video.probe(tmp_path / "b.hevc").extras.others == (
        "Dolby Vision metadata",
        "HDR10+ metadata",
        "closed captioning",
    )


def test_frames_with_exif_data_are_read_and_rotated(tmp_path: Path) -> None:
    exif = Image.Exif()
    exif[ExifTags.Base.Orientation] = 6
    Image.new("RGB", (96, 64)).save(tmp_path / "a.jpg", exif=exif)
    run("-i", tmp_path / "a.jpg", "-c", "copy", tmp_path / "a.avi")
    assert next(video.decode(tmp_path / "a.avi")).shape == (96, 64, 3)


def test_subtitles_stay_in_sync_without_sound(recording: Path, tmp_path: Path) -> None:
    (tmp_path / "s.srt").write_text("1\n00:00:00,500 --> 00:00:00,800\nHello\n")
    run("-itsoffset", 0.25, "-i", recording, "-i", recording, "-i", tmp_path / "s.srt", "-map", "0:v", "-map", "1:a", "-map", "2", "-c", "copy", "-c:s", "srt",
        tmp_path / "late.mkv")  # fmt: skip
    remade(tmp_path / "late.mkv", tmp_path / "out.mkv", silent=True)
    times = []
    for name in ("late.mkv", "out.mkv"):
        with av.open(str(tmp_path / name)) as file:
            title = next(packet.pts for packet in file.demux(subtitles=0) if packet.size)
        with av.open(str(tmp_path / name)) as file:
            times.append(title - min(packet.pts for packet in file.demux(video=0) if packet.size))
    assert times == [250, 250]  # milliseconds from the first frame


def test_a_late_picture_at_a_low_rate_stays_in_sync(tmp_path: Path) -> None:
    run(*picture(4, 2), "-bf", 0, tmp_path / "a.mkv")
    run("-itsoffset", 0.12, "-i", tmp_path / "a.mkv", "-f", "lavfi", "-i", "sine=d=2", "-map", "0:v", "-map", "1:a", "-c:v", "copy", "-c:a", "pcm_s16le",
        tmp_path / "late.mkv")  # fmt: skip
    remade(tmp_path / "late.mkv", tmp_path / "out.mkv")
    same_times(tmp_path / "late.mkv", tmp_path / "out.mkv")


def test_a_video_stream_without_a_decoder_is_named(tmp_path):
    file = tmp_path / "camera.avi"
    run("-f", "lavfi", "-i", "color=size=16x16:duration=0.1", "-c:v", "ffv1", file)
    file.write_bytes(file.read_bytes().replace(b"FFV1", b"QQQQ"))
    with pytest.raises(VSRError, match="camera.avi has a video stream for which ffmpeg has no dec"):
        video.probe(file)
