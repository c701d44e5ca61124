"""RDG's data set, on small files in the layout that the authors' loaders read."""

import numpy as np
import OpenEXR
import pytest
from PIL import Image

from pipelines import params
from pipelines.clips import readers
from pipelines.priors import kinds
from pipelines.support.errors import VSRError

CORPUS = params.Rdg(kind="rdg", source=".")
RNG = np.random.default_rng(0)
RANGES = {"Depth": (1, 50), "Normal": (-1, 1), "Motion": (-5, 5), "BRDF": (0.1, 1.6)}
BUFFERS = {name: RNG.uniform(*ends, (4, 6, 4)).astype("f") for name, ends in RANGES.items()}
BAR = "Testdata/X4LR/Bar"


def write_exr(path, channels):
    path.parent.mkdir(exist_ok=True)
    OpenEXR.File({}, channels).write(str(path))


@pytest.fixture
def root(tmp_path):
    tiles = [("Testdata", "Bar", ""), *(("TrainData_sub", "007", t) for t in ("_s000", "_s001"))]
    for number, (split, scene, tile) in enumerate(tiles):
        for t in range(4):
            for size, shape in ("GT", (24, 16)), ("X4LR", (6, 4)):
                folder = tmp_path / split / size / scene
                (folder / "Image").mkdir(parents=True, exist_ok=True)
                Image.new("RGBA", shape, (number, t, 0)).save(folder / f"Image/00{t}{tile}.png")
            for name, values in BUFFERS.items():
                write_exr(folder / name / f"00{t}{tile}.exr", {"RGBA": values})
    return tmp_path


def read(clip):
    with readers.open_clip(clip) as opened:
        return list(opened.frames)


@pytest.mark.parametrize(
    ("listing", "width"), [(readers.list_clips, 24), (readers.list_rendered, 6)]
)
def test_each_tile_is_a_clip(root, listing, width):
    clips = listing(CORPUS, root)
    splits = {clip.name: clip.split for clip in clips}
    assert splits == {"007_s000": "train", "007_s001": "train", "Bar": "test"}
    rows = [frame["rgb"][0].tolist() for frame in read(clips[1])]
    assert rows == [[[2, t, 0]] * width for t in range(4)]


def test_the_network_gets_the_buffers_as_the_authors_prepare_them(root):
    def scaled(values):
        return (values - values.min()) / (values.max() - values.min())

    write_exr(root / BAR / "Depth/001.exr", {"V": BUFFERS["Depth"][..., 0].copy()})
    expected = {
        "normalised_depth": scaled(BUFFERS["Depth"][..., :1]),
        "normalised_albedo": scaled(BUFFERS["BRDF"][..., :3]),
        "normals": BUFFERS["Normal"][..., :3],
        "motion": BUFFERS["Motion"][..., :2] * [1, -1],
    }
    for frame in read(readers.list_rendered(CORPUS, root)[-1]):
        for kind, values in expected.items():
            planes = kinds.planes(kinds.get(kind), frame)
            assert planes == pytest.approx(values.transpose(2, 0, 1), abs=0.51 / 255)


@pytest.mark.parametrize(
    ("lost", "message"),
    [
        (f"{BAR}/BRDF/002.exr", "Bar lacks BRDF/002.exr"),
        (f"{BAR}/Image/000.png", "Bar lacks Image/000.png"),
        ("TrainData_sub/GT/007/Image/001_s001.png", "007/Image lacks"),
        ("Testdata/GT/Bar/Image/*", "Bar/Image has no"),
    ],
)
def test_a_missing_file_is_named_before_any_work(root, lost, message):
    for file in root.glob(lost):
        file.unlink()
    with pytest.raises(VSRError, match=message):
        readers.list_rendered(CORPUS, root)


def test_a_wrong_folder_and_a_wrong_buffer_are_named(root):
    with pytest.raises(VSRError, match="neither TrainData_sub nor Testdata"):
        readers.list_clips(CORPUS, root / "Testdata")
    write_exr(root / BAR / "Normal/001.exr", {"RGB": np.zeros((2, 2, 3), "f")})
    with pytest.raises(VSRError, match="Normal/001.exr is not an RGB image of 6x4"):
        read(readers.list_rendered(CORPUS, root)[-1])
