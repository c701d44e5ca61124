"""The contact sheet of a corpus of excerpts: what was kept, and a sample of what was dropped."""

from __future__ import annotations

import base64
import io
import logging
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from matplotlib import font_manager
from PIL import Image, ImageDraw, ImageFont, ImageOps

from pipelines.clips.excerpts import store_record
from pipelines.clips.excerpts.record import REASONS
from pipelines.clips.store import MANIFEST, Clip, Store
from pipelines.params import Footage, Params
from pipelines.report.render import fonts
from pipelines.report.render.pictures import few
from pipelines.support import layout
from pipelines.support.console.notes import counted
from pipelines.support.errors import VSRError

log = logging.getLogger(__name__)

FOLDER = "excerpts"
"""The report's folder with an image of each sheet."""

_MOST = 24
"""The most excerpts that are shown of each split."""
_TILE = (192, store_record.STILL_HEIGHT)
_COLUMNS, _GAP, _LINE = 8, 8, 16


@dataclass(frozen=True)
class Tile:
    """A frame as a small `jpeg`, with its split or the reason to drop it, and where it is from."""

    jpeg: bytes
    title: str
    file: str
    seconds: float

    @property
    def source(self) -> str:
        """The frame as a data URI."""
        return f"data:image/jpeg;base64,{base64.b64encode(self.jpeg).decode()}"

    @property
    def time(self) -> str:
        """The frame's time in its video, such as `12:03.5`."""
        minutes, tenths = divmod(round(10 * max(0, self.seconds)), 600)
        return f"{minutes}:{tenths / 10:04.1f}"


@dataclass(frozen=True)
class ContactSheet:
    """The tiles of a corpus, with `facts` about them and `warnings`, in sentences."""

    corpus: str
    kept: list[Tile]
    dropped: list[Tile]
    facts: list[str]
    warnings: list[str]


def of_corpora(params: Params, root: Path) -> list[ContactSheet]:
    """Make the sheet of each corpus of excerpts whose clips are in the workspace `root`.

    Damaged clips give a warning and no sheet.
    """
    sheets = []
    for name, corpus in params.corpora.items():
        path = root / layout.HR / name
        if isinstance(corpus, Footage) and corpus.excerpts and (path / MANIFEST).is_file():
            try:
                store = Store(path)
                if chosen := store_record.of_store(store):
                    sheets.append(_of_store(name, store, chosen))
            except VSRError as error:
                log.warning("The report shows no excerpts of %s: %s", name, error)
    return sheets


def _of_store(name: str, store: Store, chosen: store_record.Summary) -> ContactSheet:
    kept, counts = [], []
    for split in "train", "validation", "test":
        if clips := [clip for clip in store.clips.values() if clip.attributes.split == split]:
            videos = counted(len({clip.attributes.source for clip in clips}), "video")
            counts.append(f"{len(clips):,} from {videos} in the split {split}")
            shown = few([clip.name for clip in clips], _MOST)
            kept += [_tile(store, store.clip(each)) for each in shown]
    facts = [
        f"{counted(chosen.videos, 'video')} with {counted(chosen.frames, 'frame')} gave "
        f"{counted(len(store.clips), 'excerpt')}: {', '.join(counts)}."
    ]
    if len(kept) < len(store.clips):
        facts.append(f"At most {_MOST} of each split are shown.")
    used = sum(clip.frames for clip in store.clips.values())
    shares = {"in excerpts": used}
    shares |= {REASONS[reason]: frames for reason, frames in chosen.dropped.items()}
    shares["usable, but not needed"] = chosen.frames - sum(shares.values())
    listed = [f"{frames:,} ({what})" for what, frames in shares.items() if frames]
    facts.append(f"The frames are: {', '.join(listed)}.")
    warnings = [f"{file} gave no excerpt: {why}." for file, why in chosen.unused.items()]
    warnings += [f"{risk[0].upper()}{risk[1:]}." for risk in chosen.risks]
    dropped = [
        Tile(base64.b64decode(each.jpeg), REASONS[each.reason], each.file, each.seconds)
        for each in chosen.examples
    ]
    return ContactSheet(name, kept, dropped, facts, warnings)


def _tile(store: Store, clip: Clip) -> Tile:
    jpeg = io.BytesIO()
    ImageOps.contain(Image.fromarray(store.frame(clip.name, 0)), _TILE).save(
        jpeg, "JPEG", quality=80
    )
    about = clip.attributes
    return Tile(jpeg.getvalue(), about.split, about.source, about.parameters["seconds"])


def write(sheet: ContactSheet, folder: Path) -> None:
    """Write a sheet as the image `excerpts/<corpus>.jpg` in a report's folder."""
    font_file = font_manager.findfont(fonts.DEFAULT)
    parts = [
        _draw(heading, tiles, font_file)
        for heading, tiles in (("Kept", sheet.kept), ("Dropped (a sample)", sheet.dropped))
        if tiles
    ]
    image = Image.new("RGB", (parts[0].width, sum(part.height for part in parts)))
    top = 0
    for part in parts:
        image.paste(part, (0, top))
        top += part.height
    (folder / FOLDER).mkdir(exist_ok=True)
    image.save(folder / FOLDER / f"{sheet.corpus}.jpg", quality=88)


def _draw(heading: str, tiles: Sequence[Tile], font_file: str) -> Image.Image:
    """Draw rows of tiles with their captions, under a heading."""
    width, height = _TILE[0] + _GAP, _TILE[1] + 2 * _LINE + 2 * _GAP
    rows = -(-len(tiles) // _COLUMNS)
    image = Image.new("RGB", (_COLUMNS * width + _GAP, 3 * _LINE + rows * height), "white")
    draw, font = ImageDraw.Draw(image), ImageFont.truetype(font_file, 12)
    draw.text((_GAP, _LINE), heading, "black", ImageFont.truetype(font_file, 20))
    for place, tile in enumerate(tiles):
        left, top = _GAP + place % _COLUMNS * width, 3 * _LINE + place // _COLUMNS * height
        frame = ImageOps.pad(Image.open(io.BytesIO(tile.jpeg)), _TILE, color="#e8eaed")
        image.paste(frame, (left, top))
        file = " ".join(tile.file.split())
        while font.getlength(f"{file} {tile.time}") > _TILE[0]:
            file = f"…{file[2:]}"
        draw.text((left, top + _TILE[1] + 2), tile.title, "black", font)
        draw.text((left, top + _TILE[1] + 2 + _LINE), f"{file} {tile.time}", "#5c646c", font)
    return image
