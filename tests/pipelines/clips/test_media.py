"""Reading SRC and writing DST."""

from __future__ import annotations

import errno
import os
import zlib
from collections.abc import Callable, Iterable, Iterator
from fractions import Fraction
from pathlib import Path

import numpy as np
import pytest
from PIL import Image

from pipelines.clips import video
from pipelines.clips.media import Writing, check_destination, open_source, write_like
from pipelines.clips.media import destination as module
from pipelines.clips.video.images import read_picture, write_png
from pipelines.support.errors import VSRError

PNG = Writing(lossless=True)


def drift(count: int = 5, height: int = 32, width: int = 48) -> list[np.ndarray]:
    y, x = np.mgrid[:height, :width]
    return [
        np.stack([(3 * x + 9 * t) % 256, (5 * y) % 256, 0 * x + 20 * t], -1).astype(np.uint8)
        for t in range(count)
    ]


@pytest.fixture
def many(tmp_path: Path) -> Path:
    """A folder with a video and a frame folder."""
    video.encode(drift(), tmp_path / "many/film.mkv", Fraction(24000, 1001))
    (tmp_path / "many/photos").mkdir()
    for index, frame in enumerate(drift(3)):
        write_png(tmp_path / f"many/photos/im{index + 8}.png", frame)
    return tmp_path / "many"


def test_a_folder_of_clips(many: Path) -> None:
    clips = open_source(many)
    film, photos = clips["film"], clips["photos"]
    assert (film.kind, film.size, film.count, film.fps, film.alone) == (
        "video",
        (32, 48),
        5,
        Fraction(24000, 1001),
        False,
    )
    assert (photos.kind, photos.size, photos.count, photos.fps, photos.rate) == (
        "frames",
        (32, 48),
        3,
        None,
        25,
    )
    assert all((a == b).all() for a, b in zip(photos.frames(), drift(3), strict=True))
    assert sum(1 for _ in film.frames()) == 5


def test_a_clip_alone(many: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert open_source(many / "film.mkv")["film"].alone
    assert list(open_source(many / "photos")) == ["photos"]
    monkeypatch.chdir(many / "photos")
    assert list(open_source(Path("."))) == ["photos"]


def test_frames_keep_their_names(many: Path, tmp_path: Path) -> None:
    photos = open_source(many / "photos")["photos"]
    written, _ = write_like(
        tmp_path / "new/out", photos, (frame[::2, ::2] for frame in photos.frames())
    )
    assert written == tmp_path / "new/out"
    assert sorted(path.name for path in written.iterdir()) == ["im10.png", "im8.png", "im9.png"]
    assert (read_picture(written / "im10.png") == drift(3)[2][::2, ::2]).all()


def test_folders_and_videos_keep_their_kind(many: Path, tmp_path: Path) -> None:
    clips = open_source(many)
    check_destination(tmp_path / "out", clips)
    for clip in clips.values():
        write_like(tmp_path / "out", clip, clip.frames())
    again = open_source(tmp_path / "out")
    assert {name: (clip.kind, clip.count, clip.fps) for name, clip in again.items()} == {
        name: (clip.kind, clip.count, clip.fps) for name, clip in clips.items()
    }
    assert (tmp_path / "out/film.mkv").is_file()


def test_lossless_writes_png_frames(many: Path, tmp_path: Path) -> None:
    film = open_source(many / "film.mkv")["film"]
    frames = list(film.frames())
    write_like(tmp_path / "out", film, frames, writing=PNG)
    assert sorted(path.name for path in (tmp_path / "out").iterdir()) == [
        f"{i:08d}.png" for i in range(5)
    ]
    assert (read_picture(tmp_path / "out/00000004.png") == frames[4]).all()
    write_like(tmp_path / "named.mp4", film, frames, writing=PNG)
    assert video.probe(tmp_path / "named.mp4").frames == 5


def test_a_video_into_a_folder_stays_a_video(many: Path, tmp_path: Path) -> None:
    film = open_source(many / "film.mkv")["film"]
    assert write_like(tmp_path / "out", film, film.frames())[0] == tmp_path / "out/film.mkv"


def test_frames_into_a_named_video(many: Path, tmp_path: Path) -> None:
    photos = open_source(many / "photos")["photos"]
    write_like(tmp_path / "out.mp4", photos, photos.frames())
    info = video.probe(tmp_path / "out.mp4")
    assert (info.frames, info.fps) == (3, 25)


def test_existing_files_are_not_overwritten(many: Path, tmp_path: Path) -> None:
    clips = open_source(many)
    for target in ("out/film.mkv", "other/photos/x.png"):
        (tmp_path / target).parent.mkdir(parents=True)
        (tmp_path / target).write_text("mine")
        with pytest.raises(VSRError, match="already exists: choose another name"):
            check_destination((tmp_path / target.split("/")[0]), clips)
    with pytest.raises(VSRError, match="already exists"):
        write_like(many, clips["film"], [])
    with pytest.raises(VSRError, match="names one video but the source is a folder"):
        check_destination(tmp_path / "all.mp4", clips)
    with pytest.raises(VSRError, match="names one image"):
        check_destination(tmp_path / "all.png", clips)


def test_no_partial_output_stays(
    many: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    photos = open_source(many / "photos")["photos"]

    def failing():  # type: ignore[no-untyped-def]
        yield drift()[0]
        raise RuntimeError("network failed")

    (tmp_path / "new").mkdir()
    with pytest.raises(RuntimeError, match="network failed"):
        write_like(tmp_path / "new/out", photos, failing())
    with pytest.raises(VSRError, match="2 frames came out, not 3"):
        write_like(tmp_path / "new/out", photos, drift(2))
    with pytest.raises(VSRError, match="4 frames came out, not 3"):
        write_like(tmp_path / "new/out", photos, drift(4))

    def full(path: Path, frame: np.ndarray, profile: bytes | None) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(module, "write_png", full)
    with pytest.raises(VSRError, match="No space left on device.*free some space"):
        write_like(tmp_path / "new/out", photos, drift(3))
    assert not list((tmp_path / "new").iterdir())


def test_interrupted_frames_resume(many: Path, tmp_path: Path) -> None:
    photos, target = open_source(many / "photos")["photos"], tmp_path / "new/out"
    asked: list[int] = []

    def until(stop: int) -> Callable[[int], Iterator[np.ndarray]]:
        def frames(first: int) -> Iterator[np.ndarray]:
            asked.append(first)
            yield from drift(3)[first:stop]
            if stop < 3:
                raise KeyboardInterrupt

        return frames

    for stop, identity in ((0, "a"), (2, "a"), (2, "b")):
        with pytest.raises(KeyboardInterrupt):
            write_like(target, photos, until(stop), identity=identity)
        assert [path.name for path in target.parent.iterdir()] == ([".out.partial"] if stop else [])
    write_like(target, photos, until(3), identity="b")
    assert asked == [0, 0, 0, 1]  # the last frame before an interruption may be incomplete
    assert [path.name for path in target.parent.iterdir()] == ["out"]
    assert sorted(path.name for path in target.iterdir()) == ["im10.png", "im8.png", "im9.png"]
    assert all(
        (read_picture(target / f"im{index + 8}.png") == frame).all()
        for index, frame in enumerate(drift(3))
    )


def test_bad_sources(many: Path, tmp_path: Path) -> None:
    def fault(path: Path, message: str) -> None:
        with pytest.raises(VSRError, match=message):
            open_source(path)

    fault(tmp_path / "nope", "nope does not exist")
    os.mkfifo(tmp_path / "pipe")
    fault(tmp_path / "pipe", "pipe is neither a file nor a folder: restore a pipe as a stream")
    (tmp_path / "empty").mkdir()
    fault(tmp_path / "empty", "empty has neither")
    (many / "notes.txt").write_text("x")
    fault(many / "notes.txt", "does not have the suffix of a video")
    for name in ("stray1.png", "stray2.png"):
        write_png(many / name, drift()[0])
    fault(many, "stray1.png, beside videos or folders")
    (many / "stray1.png").unlink()
    data = (many / "film.mkv").read_bytes()
    (many / "film.mkv").write_bytes(data[: len(data) // 2])
    fault(many, r"film\.mkv is damaged or cut short")
    (many / "film.mkv").unlink()
    write_png(many / "photos/im9.png", drift(1, 20, 20)[0])
    fault(many, r"im9\.png is 20x20 but im8\.png is 48x32")


@pytest.mark.slow
def test_sound_is_kept(tmp_path: Path, shared_data: Path) -> None:
    source = open_source(shared_data / "video/01_dog.mp4")["01_dog"]
    assert source.has_audio
    few = (frame for _, frame in zip(range(6), source.frames(), strict=False))
    write_like(tmp_path / "out.mp4", source, (frame[::4, ::4] for frame in few), range(6))
    out = open_source(tmp_path / "out.mp4")["out"]
    assert out.has_audio and out.fps == source.fps and out.size == (180, 320)


# ---------------------------------------------------------------- folders of frames as people have them


def image(index: int, height: int = 12, width: int = 20) -> Image.Image:
    y, x = np.mgrid[:height, :width]
    return Image.fromarray(
        np.stack(
            [(x * 5 + index * 9) % 256, (y * 7) % 256, np.full_like(x, 40 * index % 256)], -1
        ).astype(np.uint8)
    )


def names_of(folder: Path) -> list[str]:
    (clip,) = open_source(folder).values()
    written, _ = write_like(folder.parent / "out", clip, clip.frames())
    return sorted(path.name for path in written.iterdir())


def test_folders_of_frames_are_read_as_a_person_would(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    def made(name: str, files: Iterable[str]) -> Path:
        (tmp_path / name / "in").mkdir(parents=True)
        for index, file in enumerate(files):
            image(index).save(tmp_path / name / "in" / file)
        return tmp_path / name / "in"

    assert names_of(
        made("mixed", ["0001.png", "0002.jpg", "0003.webp", "0004.TIF", "0005.bmp"])
    ) == [f"000{i}.png" for i in range(1, 6)]
    assert len(names_of(made("times", [f"{t}.png" for t in (0, 33, 67, 100, 133)]))) == 5
    assert names_of(made("stray", ["0001.png", "0002.png", "cover.png", "preview.jpg"])) == [
        "0001.png",
        "0002.png",
    ]
    assert "other images are left out: cover.png, preview.jpg" in caplog.text
    with pytest.raises(VSRError, match="lacks frame 3, after 0002.png"):
        open_source(made("gap", ["0001.png", "0002.png", "0004.png", "cover.png"]))
    (clip,) = open_source(made("natural", [f"frame_{i}.png" for i in (10, 9, 8, 11)])).values()
    assert [frame[0, 0, 2] for frame in clip.frames()] == [80, 40, 0, 120]
    assert len(names_of(made("long", ["n" * 245 + f"{i}.png" for i in range(2)]))) == 2


def test_opaque_alpha_and_exif_orientation(tmp_path: Path) -> None:
    opaque = image(1).convert("RGBA")
    opaque.save(tmp_path / "opaque.png")
    assert (read_picture(tmp_path / "opaque.png") == np.array(image(1))).all()
    opaque.putpixel((3, 3), (1, 2, 3, 200))
    opaque.save(tmp_path / "clear.png")
    with pytest.raises(VSRError, match=r"clear\.png has transparency"):
        read_picture(tmp_path / "clear.png")
    for orientation, turned in (
        (3, np.array(image(1))[::-1, ::-1]),
        (6, np.rot90(np.array(image(1)), -1)),
    ):
        exif = Image.Exif()
        exif[0x0112] = orientation
        image(1).save(tmp_path / f"{orientation}.png", exif=exif)
        assert (read_picture(tmp_path / f"{orientation}.png") == turned).all()
        data = (tmp_path / f"{orientation}.png").read_bytes()
        assert b"eXIf" in data and zlib.crc32(b"") == 0
