"""Captions from tables and text files, as people save them."""

import logging
import unicodedata

import numpy as np
import pytest

from pipelines import params
from pipelines.clips import readers
from pipelines.clips.captions import sources, stored
from pipelines.clips.excerpts import reading
from pipelines.clips.excerpts.record import Excerpt
from pipelines.clips.video.images import encode_png
from pipelines.runtime.dvc import sources as checksums
from pipelines.support.errors import VSRError

FILES = ["a.mp4", "café.v2.MOV", "trips/beach.mkv"]
CAPTIONS = {"a": 'A cat, "Tom"; it sleeps.', "café.v2": "Crème brûlée", "trips_beach": "=1+1 <b>"}
TABLE = (
    "video,caption,aesthetic score\n"
    'a.mp4,"A cat, ""Tom""; it sleeps.",5.1\n'
    "other.mp4,Not in the corpus,4\n"
    "café.v2.MOV,Crème brûlée,\n"
    "trips/beach.mkv,=1+1 <b>,3\n"
)
SEMICOLONS = (
    'caption;video;;\r\n"A cat, ""Tom""; it sleeps.";a.mp4;;\r\n;;;\r\n'
    "Crème brûlée;café.v2.MOV;;\r\n=1+1 <b>;trips\\beach.mkv;;\r\n"
)


@pytest.fixture
def root(tmp_path):
    for file in FILES:  # videos are not opened to be listed
        (tmp_path / "films" / file).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "films" / file).write_bytes(b"video")
    return tmp_path


def corpus(**keys):
    excerpts = {"frames": 2, "per_video": 1}  # so that subfolders count
    given = {"kind": "videos", "source": "films", "split": "train", "excerpts": excerpts}
    return params.Footage(**given | {"captions": "table.csv"} | keys)


def read(root, table=None, **keys):
    if table is not None:
        (root / "table.csv").write_bytes(table.encode() if isinstance(table, str) else table)
    return {clip.name: clip.caption for clip in readers.list_clips(corpus(**keys), root)}


SAME = {
    "clean": TABLE,
    "bom": TABLE.encode("utf-8-sig"),
    "bom_before_quotes": TABLE.replace("video,", '"video",').encode("utf-8-sig"),
    "utf16": TABLE.encode("utf-16"),
    "utf16_without_bom": TABLE.encode("utf-16-be"),
    "semicolons": SEMICOLONS,
    "sep_line": f"sep=;\r\n{SEMICOLONS}",
    "tabs": TABLE.replace("t, ", "t# ").replace(",", "\t").replace("#", ","),
    "carriage_returns": TABLE.replace("\n", "\r"),
    "quoted_line_break": TABLE.replace("; it", ";\r\nit"),
    "title": f"My captions\n\n{TABLE}\n\n",
    "other_headings": TABLE.replace("video,caption", " File_Name , TEXT "),
    "without_suffix": TABLE.replace(".mp4", "").replace(".MOV", "").replace(".mkv", ""),
    "clip_names": TABLE.replace("trips/beach.mkv", "trips_beach"),
    "absolute_paths": TABLE.replace("\na.mp4", "\nC:\\data\\films\\a.mp4"),
    "decomposed": unicodedata.normalize("NFD", TABLE),
    "twice": TABLE + TABLE,
    "same_file_elsewhere": TABLE + "elsewhere/a.mp4,Another clip,1\n",
}


@pytest.mark.parametrize("table", SAME.values(), ids=SAME)
def test_a_table_gives_the_same_captions_however_it_is_saved(root, table):
    assert read(root, table) == CAPTIONS


REFUSED = {
    "windows_1252": (TABLE.encode("cp1252"), "line 4 of .*table.csv is not in UTF-8"),
    "workbook": (b"PK\x03\x04...", "not a text file: save the table as CSV"),
    "no_header": (TABLE.partition("\n")[2], "begins with 'a.mp4,.*no header"),
    "empty": ("", "no header"),
    "no_rows": ("video,caption\n", "it has no rows"),
    "other_clips": ("video,caption\nx.mp4,A\n", "none of the clips, such as 'a' .*'x.mp4'"),
    "unquoted_comma": ("video,caption\n\na.mp4,A cat, asleep\n", "line 3 .* 3 cells"),
    "open_quote": ('video,caption\nx,"1\n2"\na.mp4,"A\nb.mp4,B\n', "line 4 .* quotation mark"),
    "two_captions": (TABLE + "a,A dog,1\n", "lines 2 and 6 .* 'a' different captions"),
    "two_columns": ("video,caption,Caption\na,A,B\n", "two columns 'caption'"),
}


@pytest.mark.parametrize(("table", "message"), REFUSED.values(), ids=REFUSED)
def test_a_doubtful_table_is_refused_with_the_cause(root, table, message):
    with pytest.raises(VSRError, match=message):
        read(root, table)


def test_a_missing_table_is_named(root):
    with pytest.raises(VSRError, match="table.csv cannot be read"):
        read(root)


def test_columns_can_be_named(root):
    table = "video,caption,id,Name\nx,y,a,A cat\n"
    assert read(root, table, caption_columns={"clip": "id", "caption": "name"})["a"] == "A cat"
    with pytest.raises(ValueError, match="needs a table"):
        corpus(captions="beside", caption_columns={"clip": "id", "caption": "name"})


def test_text_files_beside_videos(root):
    with pytest.raises(VSRError, match="no clip .* such as a.txt"):
        read(root, captions="beside")
    (root / "films/a.txt").write_text('A cat, "Tom";\r\nit sleeps.\r\n', "utf-16")
    (root / "films/café.v2.MOV.TXT").write_text("Crème brûlée\n", "utf-8-sig")
    (root / "films/trips/beach.txt").write_text("=1+1 <b>")
    assert read(root, captions="beside") == CAPTIONS
    (root / "films/a.txt").write_text("Crème", "cp1252")
    with pytest.raises(VSRError, match="a.txt is not in UTF-8"):
        read(root, captions="beside")


def test_text_files_beside_the_folders_of_pairs(tmp_path):
    for name in "hr/walk", "hr/city", "lr/walk", "lr/city":
        (tmp_path / name).mkdir(parents=True)
        (tmp_path / name / "0.png").write_bytes(encode_png(np.zeros((4, 4, 3), np.uint8)))
    (tmp_path / "hr/walk.txt").write_text("People")
    pairs = params.Pairs(kind="pairs", source=".", hr="hr", lr="lr", captions="beside")
    assert [clip.caption for clip in readers.list_clips(pairs, tmp_path)] == ["", "People"]


def test_an_excerpt_has_the_caption_of_its_video(root):
    read(root, TABLE)
    video = readers.list_clips(corpus(), root)[0]
    excerpt = reading.source_clip(video, Excerpt(frame=7), corpus().excerpts, "test")
    assert (excerpt.name, excerpt.caption) == ("a@000007", CAPTIONS["a"])


def test_clips_without_a_caption_are_counted(root, caplog):
    read(root, "video,caption\na,A cat\ntrips_beach, \n")
    with caplog.at_level(logging.INFO):
        sources.report("films", corpus(captions=None), [])
        sources.report("films", corpus(), readers.list_clips(corpus(), root))
    assert caplog.messages == [
        "films has no caption for 2 of its 3 clips, which get no text: café.v2, trips_beach."
    ]


def test_a_store_gets_a_file_only_for_captions(tmp_path):
    stored.write(tmp_path, {})
    assert not list(tmp_path.iterdir()) and stored.read(tmp_path) == {}
    stored.write(tmp_path, CAPTIONS)
    assert stored.read(tmp_path) == CAPTIONS
    (tmp_path / stored.FILE).write_text('{"a": ')
    with pytest.raises(VSRError, match="captions.json cannot be read"):
        stored.read(tmp_path)


def test_an_edited_table_is_noticed_or_the_corpus_is_refused(root):
    def loaded(**keys):
        return params.Params.model_construct(corpora={"films": corpus(**keys)})

    found = set()
    for table in TABLE, SEMICOLONS:
        (root / "table.csv").write_text(table)
        found.add(checksums.checksums(root, loaded(), ["films"])["films"])
    assert len(found) == 2
    checksums.check_caption_table(root, loaded(), "films")
    in_bucket = loaded(source="s3://b/films", captions="s3://b/films/table.csv")
    checksums.check_caption_table(root, in_bucket, "films")
    for keys in {"source": "s3://b/films"}, {"captions": "s3://b/table.csv"}:
        with pytest.raises(VSRError, match="would go unnoticed"):
            checksums.check_caption_table(root, loaded(**keys), "films")
