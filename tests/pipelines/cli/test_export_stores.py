"""`vsr export` of priors and compressed clips, read back by other libraries."""

import shutil
from itertools import pairwise

import av
import cv2
import numpy as np
import pandas as pd
import pytest
from PIL import Image

from pipelines import params
from pipelines.clips.store import ClipAttributes, ClipWriter, Store, assemble
from pipelines.clips.video.frames import SWSCALE
from pipelines.degradations import recipes
from pipelines.priors import flows
from pipelines.runtime.dvc import lockfile
from tests.support import front_door
from tests.support.front_door import error, moving, run_ffmpeg, stored


def write(path, frames, split="test", scales=None, attributes=None):
    """A store with the one clip `a`."""
    with ClipWriter(path.with_name("parts"), "a", scales) as writer:
        for frame in frames:
            writer.append(frame)
        writer.finish(attributes or ClipAttributes(split, 25.0, 6, 10))
    assemble(path.with_name("parts"), ["a"], path)
    return Store(path)


def degraded(root, recipe, count=12, width=256):
    """The store `data/lr/own/coded` of a workspace, beside its HR clips."""
    hr = stored(root / "data/hr/own", {"a": moving(count, 128, width)})
    *batches, attributes = recipes.Degrade(params.load().recipes[recipe], recipe)(
        recipes.ClipJob(hr, "a")
    )
    frames = [frame for batch in batches for frame in batch]
    return write(root / "data/lr/own/coded", frames, attributes=attributes)


def test_opencv_and_pillow_read_the_stored_flow_and_masks(vsr, tmp_path):
    random = np.random.default_rng(0)
    frames = [
        {
            "flow_forward": random.normal(0, 9, (6, 10, 2)),
            "occlusion_forward": random.random((6, 10)) < 0.5,
            "masks": random.random((count, 6, 10)) < 0.5,  # they overlap
            "scores": random.random(count, np.float32),
        }
        for count in (3, 0, 12)
    ]
    store = write(tmp_path / "prior", frames, scales={"flow_forward": flows.SCALES["flow_forward"]})
    assert vsr("export", store.path, tmp_path / "out").code == 0
    assert vsr("export", store.path, tmp_path / "arrays", "--npy").code == 0
    out = tmp_path / "out/a"
    for index, frame in enumerate(frames):
        name = f"{index:08d}"
        flow = cv2.readOpticalFlow(str(out / f"flow_forward/{name}.flo"))
        assert np.array_equal(flow, store.frame("a", index, "flow_forward"))
        occlusion = Image.open(out / f"occlusion_forward/{name}.png")
        assert np.array_equal(occlusion, 255 * frame["occlusion_forward"])
        masks = [np.asarray(Image.open(file)) for file in sorted((out / "masks" / name).iterdir())]
        assert np.array_equal(np.reshape(masks, (-1, 6, 10)), 255 * frame["masks"])
        assert np.array_equal(np.load(out / f"scores/{name}.npy"), frame["scores"])
        for column in frame:
            array = np.load(tmp_path / f"arrays/a/{column}/{name}.npy")
            assert np.array_equal(array, store.frame("a", index, column))
    assert "no frames for a video" in error(vsr("export", store.path, tmp_path / "no", "--video"))
    assert not (tmp_path / "no").exists()


@pytest.mark.parametrize(
    "recipe",
    ["crf25_x4", "mpeg2_x4"]
    + [pytest.param(name, marks=pytest.mark.slow) for name in ("hevc_x4", "vp9_x4", "av1_x4")],
)
def test_a_compressed_clip_is_written_as_its_own_stream(vsr, tmp_path, recipe):
    store = degraded(tmp_path, recipe)
    done = vsr("export", store.path, tmp_path / "out", "--video")
    assert done.code == 0 and "own streams" in done.err
    file = tmp_path / "out/a.mp4"
    to_rgb = f"scale=in_color_matrix=smpte170m:in_range=tv:flags={SWSCALE},format=rgb24"
    decoded = run_ffmpeg("-i", file, "-vf", to_rgb, "-f", "rawvideo", "-").stdout
    assert decoded == store.read("a").tobytes()
    with av.open(str(file)) as container:
        times = [frame.time for frame in container.decode(video=0)]
    assert times[0] == 0
    assert [b - a for a, b in pairwise(times)] == pytest.approx([1001 / 24000] * 11)


def test_the_padding_of_an_odd_size_is_named(vsr, tmp_path):
    store = degraded(tmp_path, "crf25_x4", count=3, width=252)
    said = vsr("export", store.path, tmp_path / "out", "--video").err
    assert "a.mp4 is 64x32" in said and "top left 63x32" in said


def test_a_stream_that_cannot_be_recovered_is_not_passed_off_as_it(vsr, tmp_path):
    store = degraded(tmp_path, "crf25_x4", count=3)
    shutil.rmtree(tmp_path / "data/hr")
    done = vsr("export", store.path, tmp_path / "out", "--video")
    assert done.code == 0 and "compressed a second time" in done.err
    stored(tmp_path / "data/hr/own", {"a": moving(3, 128, 256, seed=1)})
    assert "cannot be made again" in error(vsr("export", store.path, tmp_path / "no", "--video"))
    assert not (tmp_path / "no").exists()


def test_the_written_splits_are_named_with_the_way_to_the_others(vsr, tmp_path):
    frames = [{"rgb": moving(1, 6, 10)[0]}]
    write(tmp_path / "data/hr/own", frames, split="train")
    store = write(tmp_path / "data/lr/own/bi_x4", frames)
    outs = [lockfile.item("data/lr/own/bi_x4", "0")]
    lockfile.write(tmp_path, {"degrade@own-bi_x4": {"outs": outs}})
    said = vsr("export", store.path, tmp_path / "out").err
    assert "wrote 1 clip to" in said and "(1 test)" in said
    assert "no train clips" in said and 'add "degrade@own-bi_x4" to `targets`' in said


def test_excerpts_have_names_for_ffmpegs_patterns_and_their_splits(vsr, tmp_path):
    splits = {"100% fun@000010": "train", "Tom & Jerry's@000000": "train", "cat@000005": "test"}
    frames = [{"rgb": frame} for frame in moving(2)]
    path = front_door.store(
        tmp_path / "hr", {name: (split, frames) for name, split in splits.items()}
    ).path
    assert vsr("export", path, tmp_path / "all").code == 0
    listed = pd.read_csv(tmp_path / "all/splits.csv", index_col="clip")["split"].to_dict()
    assert listed == {name.replace("%", "=25"): split for name, split in splits.items()}
    for name in listed:
        run_ffmpeg("-i", tmp_path / "all" / name / "%08d.png", "-f", "null", "-")
    assert vsr("export", path, tmp_path / "test", "--split", "test").code == 0
    assert sorted(file.name for file in (tmp_path / "test").iterdir()) == [
        "cat@000005",
        "splits.csv",
    ]
    assert "did you mean 'test'" in error(vsr("export", path, tmp_path / "no", "--split", "tset"))
    assert "train clip" in error(
        vsr("export", path, tmp_path / "no", "--split", "train", "--clip", "cat@000005")
    )
