"""`vsr migrate` outdates the corpora whose videos give other frames today, and no others."""

import pytest

from pipelines import params
from tests.pipelines.tools.migration.test_wrong_results import is_outdated, store
from tests.support import films

HLG = "-vf setparams=color_trc=arib-std-b67:color_primaries=bt2020:colorspace=bt2020nc"


@pytest.mark.parametrize(
    ("name", "options", "has_excerpts", "outdated"),
    [
        ("a.mp4", "", True, []),
        ("a.avi", "-c:v mjpeg", False, []),
        ("a.mp4", "-vf setparams=chroma_location=center", False, ["ingest"]),
        ("a.mp4", "-vf setparams=chroma_location=topleft", True, ["ingest"]),
        ("a.mp4", "-vf format=yuv422p,setparams=chroma_location=topleft", False, []),
        ("a.mkv", "-vf setparams=colorspace=bt2020c", False, ["ingest"]),
        ("a.mp4", HLG, True, ["ingest"]),
        ("a.mp4", HLG, False, []),
        ("a.mp4", "-map 0 -map 0 -s:v:1 48x32", True, []),
        (
            "a.mp4",
            "-map 0 -map 0 -disposition:0 0 -disposition:1 default",
            True,
            ["split", "ingest"],
        ),
        ("a.h264", "", True, ["split", "ingest"]),
    ],
)
def test_only_misread_videos_are_outdated(tmp_path, name, options, has_excerpts, outdated):
    (tmp_path / "clips").mkdir()
    films.run(*films.picture(length=0.1), *options.split(), tmp_path / "clips" / name)
    store(tmp_path, "data/hr/own", name)
    excerpts = {"frames": 2, "per_video": 1} if has_excerpts else None
    corpus = params.Footage(kind="videos", source="clips", split="test", excerpts=excerpts)
    kinds = "split", "ingest"
    assert [
        k for k in kinds if is_outdated(tmp_path, f"{k}@own", "data/hr/own", corpus)
    ] == outdated
