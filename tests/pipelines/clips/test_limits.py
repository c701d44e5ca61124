"""What is too large is refused from its header, with the way to raise the limit."""

from __future__ import annotations

import struct
import zlib
from pathlib import Path

import pytest
from PIL import Image

from pipelines.clips.lists import numbered_clips
from pipelines.clips.media import open_source
from pipelines.clips.places import Folder
from pipelines.support.errors import VSRError
from tests.support.front_door import Vsr, error, film, moving, put


def header_only(path: Path, width: int, height: int) -> Path:
    """A file that states a size and has no pixels, so that it can only be judged by its header."""
    if path.suffix == ".png":
        header = b"IHDR" + struct.pack(">IIBBBBB", width, height, 8, 2, 0, 0, 0)
        path.write_bytes(
            b"\x89PNG\r\n\x1a\n"
            + struct.pack(">I", 13)
            + header
            + struct.pack(">I", zlib.crc32(header))
        )
    elif path.suffix == ".y4m":
        path.write_bytes(f"YUV4MPEG2 W{width} H{height} F25:1 C420jpeg\nFRAME\n".encode())
    else:
        Image.new("RGB", (8, 8)).save(path)
        data = path.read_bytes()
        at = data.index(b"\xff\xc0") + 5
        path.write_bytes(data[:at] + struct.pack(">HH", height, width) + data[at + 4 :])
    return path


@pytest.mark.parametrize("name", ["a.png", "a.jpg", "a.y4m"])
@pytest.mark.parametrize("side", [12_000, 30_000])
def test_frames_far_above_the_limit(vsr: Vsr, tmp_path: Path, name: str, side: int) -> None:
    told = error(
        vsr(
            "restore",
            header_only(tmp_path / name, side, side),
            tmp_path / "out",
            "--method",
            "bicubic",
        )
    )
    assert (
        f"is {side}x{side}, above the limit of 134,217,728 pixels: if that is intended, raise VSR_MAX_PIXELS"
        in told
    )


@pytest.mark.parametrize("name", ["a.png", "a.jpg"])
def test_16k_is_accepted(tmp_path: Path, name: str) -> None:
    assert open_source(header_only(tmp_path / name, 16384, 8192))["a"].size == (8192, 16384)


def test_the_limit_of_pixels_is_exact_and_can_be_set(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for source in (
        put(tmp_path / "frames", moving(1, 32, 48)),
        film(tmp_path / "a.mp4", 2, "48x32"),
    ):
        monkeypatch.setenv("VSR_MAX_PIXELS", str(48 * 32))
        assert len(open_source(source)) == 1
        for value, told in (
            (48 * 32 - 1, "is 48x32, above the limit of 1,535 pixels"),
            ("many", "set it to a number of pixels"),
        ):
            monkeypatch.setenv("VSR_MAX_PIXELS", str(value))
            with pytest.raises(VSRError, match=told):
                open_source(source)


def test_depth_of_folders(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    put(tmp_path.joinpath("above", *"d" * 32), moving(1, 8, 8))
    assert list(open_source(tmp_path / "above")) == ["/".join("d" * 32)]
    with pytest.raises(
        VSRError, match="nested 33 deep, in above, above the limit of 32 levels: .* VSR_MAX_DEPTH"
    ):
        open_source(tmp_path)
    monkeypatch.setenv("VSR_MAX_DEPTH", "33")
    assert len(open_source(tmp_path)) == 1


def test_length_of_lists(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with (tmp_path / "list.txt").open("wb") as file:
        file.truncate(2**36)  # sparse
    with pytest.raises(
        VSRError,
        match="list.txt is too long, above the limit of 33,554,432 bytes: .* VSR_MAX_LIST_BYTES",
    ):
        numbered_clips(Folder(tmp_path), "list.txt")
    (tmp_path / "list.txt").write_text("1/2\n3/4\n")
    monkeypatch.setenv("VSR_MAX_LIST_BYTES", "8")
    assert numbered_clips(Folder(tmp_path), "list.txt") == ["1/2", "3/4"]
