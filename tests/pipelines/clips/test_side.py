"""Side information, from its files to the planes that a network gets."""

import logging
import shutil

import cv2
import numpy as np
import pytest
from pydantic import TypeAdapter, ValidationError

from pipelines import params
from pipelines.clips import readers, video
from pipelines.clips.corpora import official_lists, testsets
from pipelines.clips.export import export
from pipelines.clips.ingest import Ingest
from pipelines.clips.store import Store
from pipelines.degradations.recipes import ClipJob, Degrade
from pipelines.priors import computed, given, kinds
from pipelines.runtime.ray import store_builder
from pipelines.runtime.reuse import clip_sources
from pipelines.support.errors import VSRError
from pipelines.training.batches import crops

T, H, W = 4, 34, 50
"""LR frames of 8 × 12 show only the first 32 × 48 pixels."""
X4 = [{"op": "bicubic", "scale": 4}]
DEPTH = {"depth": "depth/{clip}/{frame}.png"}


def save(path, array):
    path.parent.mkdir(parents=True, exist_ok=True)
    if path.suffix == ".npy":
        np.save(path, array)
    elif path.suffix == ".flo":
        assert cv2.writeOpticalFlow(str(path), array.astype(np.float32))
    else:
        assert cv2.imwrite(str(path), array[..., ::-1] if array.shape[2:] == (3,) else array)


def save_all(root, pattern, arrays, first=1):
    for number, array in enumerate(arrays, first):
        save(root / "source" / pattern.format(number), array)


def random(*shape, high=256, dtype=np.uint8):
    return np.random.default_rng(shape).integers(0, high, shape).astype(dtype)


def block_means(arrays):
    return arrays[:, :32, :48].reshape(-1, 8, 4, 12, 4, *arrays.shape[3:]).mean((2, 4))


@pytest.fixture
def root(tmp_path):
    save_all(tmp_path, "a/{}.png", random(T, H, W, 3))
    return tmp_path


def build(root, name, jobs, factory, outputs=None):
    outputs = outputs or {name: None}
    for folder in "work", *outputs:
        shutil.rmtree(root / folder, ignore_errors=True)
    stores = {each: (root / each, columns) for each, columns in outputs.items()}
    store_builder.build(jobs, factory, stores, root / "work", label=name, here=True)
    return Store(root / name)


def corpus_of(side, **keys):
    entry = {"kind": "frames", "source": "source", "split": "train", "side": side}
    return TypeAdapter(params.Corpus).validate_python(entry | keys)


def degraded(root, side, steps=X4, **keys):
    """Do the work of `ingest` and `degrade`; return the jobs of a prior."""
    clips = {clip.name: clip for clip in readers.list_clips(corpus_of(side, **keys), root)}
    hr = build(root, "hr", clips, Ingest, {"hr": ["rgb"], "truth": None})
    recipe = TypeAdapter(params.Recipe).validate_python(steps)
    build(root, "lr", {c: ClipJob(hr.path, c) for c in clips}, lambda: Degrade(recipe, "x"))
    return {clip: (root / "lr", clip) for clip in clips}


def prior_of(root, jobs, side, **keys):
    model = params.GivenPrior(backend="given", side=side, **keys)
    return build(root, "prior", jobs, lambda: given.Given(model, root / "truth"))


def planes(root, side, name, steps=X4, corpus=None, **keys):
    """The (T, C, h, w) that a network gets of the first clip."""
    store = prior_of(root, degraded(root, side, steps, **corpus or {}), name, **keys)
    clip = store.names()[0]
    return np.stack(list(kinds.clip_planes(kinds.of_store(name, store, clip), store, clip)))


@pytest.mark.parametrize(
    ("pattern", "dtype"),
    [
        ("depth/{clip}/{frame}.png", np.uint8),
        ("depth/{clip}/{frame}.png", np.uint16),
        ("{clip}/depth/{frame}.png", np.uint16),
        ("{clip}/{frame}_depth.png", np.uint16),
        ("depth/{clip}_{frame}.npy", ">f8"),
    ],
)
def test_depth_at_hr_size_is_averaged_over_each_lr_pixel(root, pattern, dtype, caplog):
    depth = random(T, H, W, high=60000, dtype=dtype)
    save_all(root, pattern.format(clip="a", frame="{}"), depth)
    found = planes(root, {"depth": pattern}, "depth", factor=0.001)
    np.testing.assert_allclose(found[:, 0], block_means(depth) / 1000, rtol=1e-5)
    assert Store(root / "hr").names() == ["a"]
    assert not [record for record in caplog.records if record.levelno >= logging.WARNING]


@pytest.mark.parametrize("axes", [(0, 1, 2, 3), (0, 2, 3, 1)])
def test_arrays_at_lr_size_stay_as_they_are_with_channels_first_or_last(root, axes):
    events = random(T, 5, 8, 12, dtype=np.float32)
    save(root / "source/events/a.npy", events.transpose(axes))
    assert np.array_equal(planes(root, {"events": "events/{clip}.npy"}, "events"), events)


def test_a_shape_that_fits_both_ways_needs_axes(tmp_path):
    save_all(tmp_path, "a/{}.png", random(T, 32, 32, 3))
    cubes = random(T, 8, 8, 8)
    save(tmp_path / "source/a.npy", cubes)
    with pytest.raises(VSRError, match="set the prior's `axes`"):
        planes(tmp_path, {"cube": "{clip}.npy"}, "cube")
    found = planes(tmp_path, {"cube": "{clip}.npy"}, "cube", axes="HWC")
    assert np.array_equal(found, cubes.transpose(0, 3, 1, 2))


def test_features_at_a_stride_and_labels_are_not_averaged(root):
    features, labels = random(T, 7, 3, 4), random(T, H, W)
    save_all(root, "f/a/{}.npy", features)
    save_all(root, "l/a/{}.png", labels)
    side = {"features": "f/{clip}/{frame}.npy", "labels": "l/{clip}/{frame}.png"}
    assert np.array_equal(planes(root, side, "features", stride=3), features)
    assert kinds.of_store("features", Store(root / "prior"), "a").stride == 3
    found = planes(root, side, "labels", resize="nearest")
    assert np.array_equal(found[:, 0], labels[:, 2:32:4, 2:48:4])


def test_images_as_an_editor_saves_them(root):
    grey = random(T, 8, 12)
    save_all(root, "depth/a/{}.png", np.stack([grey, grey, grey, np.full_like(grey, 255)], -1))
    save_all(root, "n/a/{}.png", np.broadcast_to(np.uint8([255, 128, 128]), (T, H, W, 3)))
    (root / "source/depth/a/._1.png").write_text("of macOS")
    side = DEPTH | {"normals": "n/{clip}/{frame}.png", "albedo": "n/{clip}/{frame}.png"}
    assert np.array_equal(planes(root, side, "depth")[:, 0], grey)
    np.testing.assert_allclose(planes(root, side, "normals")[0, :, 0, 0], [1, 0, 0], atol=0.005)
    np.testing.assert_allclose(planes(root, side, "albedo")[0, :, 0, 0], [1, 0.502, 0.502], 1e-3)


def test_a_map_of_colours_gives_one_mask_for_each_with_the_largest_first(root):
    image = np.zeros((H, W, 3), np.uint8)
    image[:8, :8], image[16:] = (0, 0, 128), (128, 0, 0)
    save_all(root, "m/a/{}.png", [image] * T)
    masks = planes(root, {"masks": "m/{clip}/{frame}.png"}, "masks")
    assert masks[0].sum((1, 2)).tolist() == [4 * 12, 2 * 2] + [0] * 62 and masks[0, 1, :2, :2].all()


@pytest.mark.parametrize("size", [(H, W), (17, 25), (8, 12)])
def test_flow_is_scaled_to_lr_pixels_and_turns_with_its_crop(tmp_path, size):
    """A pattern moves by (8, 4) HR pixels, so each flipped crop must move by its flipped flow."""
    pattern = random(H, W, 3)
    save_all(tmp_path, "a/{}.png", [np.roll(pattern, (4 * t, 8 * t), (0, 1)) for t in range(T)])
    flow = np.broadcast_to(np.array([8.0, 4.0]) / (H // size[0]), (T - 1, *size, 2))
    save_all(tmp_path, "next/a/{}.flo", flow)  # the last frame has no file
    save_all(tmp_path, "previous/a/{}.flo", -flow, first=2)
    side = {
        "flow_forward": "next/{clip}/{frame}.flo",
        "flow_backward": "previous/{clip}/{frame}.flo",
    }
    found = planes(tmp_path, side, "flow")
    assert found[:, :, 3, 3].tolist() == [[2, 1, 0, 0], *[[2, 1, -2, -1]] * 2, [0, 0, -2, -1]]
    hr, lr, prior = (Store(tmp_path / name) for name in ("hr", "lr", "prior"))
    source = crops.PairCrops(
        hr, lr, split="train", crop=8, clip_length=T, seed=0, priors={"flow": prior}
    )
    seen = set()
    for step in range(60):
        sample = source.sample(step, 0)
        dx, dy = (4 * sample["flow"][0, :2, 3, 3]).int().tolist()
        first, second = sample["hr"][:2]
        assert first[:, 8:24, 8:24].equal(second[:, 8 + dy : 24 + dy, 8 + dx : 24 + dx])
        seen.add((dx, dy))
    assert len(seen) == 8


def test_nan_is_refused_or_left_out_of_the_mean_and_filled(root):
    depth = np.full((T, H, W), 3, np.float32)
    depth[:, :4, :6], depth[:, 4, 0], depth[:, 8, 0] = np.nan, np.inf, 0
    save_all(root, "d/a/{}.npy", depth)
    side = {"depth": "d/{clip}/{frame}.npy"}
    with pytest.raises(VSRError, match="depth of frame 0 of the clip a has 25 .* `fill`"):
        planes(root, side, "depth")
    expected = np.full((T, 1, 8, 12), 3.0)
    expected[:, :, 0, 0] = -1
    assert np.array_equal(planes(root, side, "depth", fill=-1, invalid=0), expected)


def test_a_degradation_that_drops_frames_takes_the_depth_of_those_it_keeps(root):
    save_all(root, "a/{}.png", random(7, H, W, 3))
    save_all(root, "depth/a/{}.png", [np.full((H, W), t, np.uint8) for t in range(7)])
    steps = [{"op": "temporal", "factor": 2, "window": 3}, *X4]
    assert planes(root, DEPTH, "depth", steps)[:, 0, 0, 0].tolist() == [1, 3, 5]


@pytest.mark.parametrize(
    ("names", "outcome"),
    [
        (["001", "002", "003", "004"], ""),
        (["d1", "d2", "d3", "d4"], ""),
        ([8, 9, 10, 11], "numbered unlike the frames of the clip a, from 8 to 11 against 1 to 4"),
        ([0, 1, 2, 3], "give each file of depth the name or the number of its frame"),
        ([1, 2, 4], "matches 3 files for the 4 frames of the clip a, with none for 3.png"),
        ([1, 2, 3], "with none for 4.png"),
        ([0, 1, 2, 3, 4], "with no frame for 0"),
        ([1, 2, 4, 5], "lacks frame 3, after 2"),
        ([], "has no depth/a/{frame}.png for the clip a"),
    ],
)
def test_files_are_paired_with_frames_or_the_fault_is_named(root, names, outcome):
    for value, name in enumerate(names):
        save(root / f"source/depth/a/{name}.png", np.full((8, 12), value, np.uint8))
    if not outcome:
        assert planes(root, DEPTH, "depth")[:, 0, 0, 0].tolist() == [0, 1, 2, 3]
    else:
        with pytest.raises(VSRError) as error:
            readers.list_clips(corpus_of(DEPTH), root)
        assert outcome in str(error.value)


def test_clip_stands_for_a_part_of_its_path_but_two_clips_never_share_files(tmp_path):
    save_all(tmp_path, "rgb/a/{}.png", random(T, H, W, 3))
    save_all(tmp_path, "depth/a/{}.png", random(T, 8, 12))
    assert np.array_equal(planes(tmp_path, DEPTH, "depth")[:, 0], random(T, 8, 12))
    save_all(tmp_path, "more/a/{}.png", random(T, H, W, 3))
    with pytest.raises(VSRError, match="more_a and rgb_a would both get"):
        readers.list_clips(corpus_of(DEPTH), tmp_path)


def test_pairs_and_single_images_find_their_files(tmp_path):
    save_all(tmp_path, "GT/{}.png", random(2, H, W, 3))
    save_all(tmp_path, "LQ/{}.png", random(2, 8, 12, 3))
    save_all(tmp_path, "GT/depth/{}.png", random(2, 8, 12))
    corpus = {"kind": "pairs", "hr": "GT", "lr": "LQ", "images": True}
    found = planes(tmp_path, {"depth": "GT/depth/{clip}.png"}, "depth", corpus=corpus)
    assert np.array_equal(found[0, 0], random(2, 8, 12)[0])


def test_a_published_data_set_finds_its_files(tmp_path, monkeypatch):
    release = official_lists.Release("Vid4", {"city": official_lists.Shape(T, H, W)})
    monkeypatch.setitem(testsets.RELEASES, "vid4", release)
    save_all(tmp_path, "GT/city/{}.png", random(T, H, W, 3))
    save_all(tmp_path, "depth/city/{}.png", random(T, 8, 12))
    corpus = params.TestSet(kind="vid4", source="source", side=DEPTH)
    (clip,) = readers.list_clips(corpus, tmp_path)
    assert clip.side[0].names == [f"depth/city/{number}.png" for number in range(1, T + 1)]


@pytest.mark.slow
def test_the_files_of_a_video_are_counted_when_it_is_read(tmp_path):
    save_all(tmp_path, "depth/a/{}.png", random(T, 8, 12))
    path = tmp_path / "source/a.mkv"
    video.encode(iter(random(T, H, W, 3)), path, 25, video.coding(path, codec="ffv1"))
    found = planes(tmp_path, DEPTH, "depth", corpus={"kind": "videos"})
    assert np.array_equal(found[:, 0], random(T, 8, 12))
    (tmp_path / "source/depth/a/4.png").unlink()
    with pytest.raises(VSRError, match="has depth for only 3 frames"):
        degraded(tmp_path, DEPTH, kind="videos")


@pytest.mark.parametrize(
    ("suffix", "spoil", "message"),
    [
        ("png", lambda path: path.write_bytes(path.read_bytes()[:60]), "2.png is truncated"),
        ("png", lambda path: save(path, np.ones((8, 12), np.uint16)), "save all frames alike"),
        ("npy", lambda path: path.write_bytes(b""), "2.npy is no complete NPY file"),
        ("npy", lambda path: np.save(path, np.array([{}])), "2.npy is no complete NPY file"),
        ("npy", lambda path: np.save(path, np.ones(3)), "supply numbers in the shape"),
        ("flo", lambda path: path.write_bytes(path.read_bytes()[:-1]), "no complete `.flo`"),
    ],
)
def test_a_faulty_file_is_named(root, suffix, spoil, message):
    save_all(root, f"m/a/{{}}.{suffix}", random(T, 8, 12, 3 if suffix == "png" else 2))
    spoil(root / f"source/m/a/2.{suffix}")
    with pytest.raises(VSRError, match=message):
        degraded(root, {"motion": f"m/{{clip}}/{{frame}}.{suffix}"})


@pytest.mark.parametrize(
    ("shape", "message"),
    [((20, 20), r"fits neither .* \(34, 50\) nor .* \(8, 12\)"), ((H, W, 3), "with 1 channel")],
)
def test_another_shape_is_refused(root, shape, message):
    save_all(root, "depth/a/{}.png", random(T, *shape))
    with pytest.raises(VSRError, match=message):
        planes(root, DEPTH, "depth")


@pytest.mark.parametrize(
    ("side", "message"),
    [
        ({"depth": "../depth/{clip}/{frame}.png"}, "lies outside `source`"),
        ({"depth": "{clip}/{frame}.h5"}, "`kind: own`"),
        ({"depth": "{clip}/{frame:04d}.png"}, "is not understood"),
        ({"depth": "{clip}/{frame}/depth.png"}, "is not understood"),
        ({"vectors": "{clip}/{frame}.flo"}, "rename vectors to one of"),
        ({"flow": "{clip}/{frame}.flo"}, "flow_forward and flow_backward"),
    ],
)
def test_a_wrong_pattern_is_refused(side, message):
    with pytest.raises(ValidationError, match=message):
        corpus_of(side)


@pytest.mark.parametrize("npy", [False, True])
@pytest.mark.parametrize(
    ("model", "names"),
    [("felzenszwalb", ["masks"]), ("dis", ["flow", "occlusion"])],
)
def test_what_export_writes_comes_back_unchanged(tmp_path, model, names, npy):
    from skimage import data

    from pipelines.priors.flows import SCALES

    save_all(tmp_path, "a/{}.png", [data.coffee()[99:227, 5 * t :][:, :160] for t in range(T)])
    jobs = degraded(tmp_path, None)
    worker = computed.worker(TypeAdapter(params.Prior).validate_python(model), "cpu")
    outputs = {"first": (tmp_path / "first", None)}
    store_builder.build(
        jobs, lambda: worker, outputs, tmp_path / "w", label="", here=True, scales=SCALES
    )
    first = Store(tmp_path / "first")
    export(first, ["a"], tmp_path / "source/back", as_video=False, npy=npy)
    ends = {"masks": "/*.png", "flow": ".flo", "occlusion": ".png"}
    side = {}
    for name in names:
        for column in kinds.KINDS[name].columns:
            side[column] = f"back/{{clip}}/{column}/{{frame}}{'.npy' if npy else ends[name]}"
    for name in names:
        expected = np.stack(list(kinds.clip_planes(kinds.KINDS[name], first, "a")))
        assert expected.any() and np.array_equal(planes(tmp_path, side, name), expected)


def test_an_edited_file_changes_only_the_side_information_of_its_clip(root):
    for clip in "ab":
        save_all(root, f"{clip}/{{}}.png", random(T, H, W, 3))
        save_all(root, f"depth/{clip}/{{}}.png", random(T, 8, 12))

    def listing(side=DEPTH):
        corpus = corpus_of(side, exclude=[] if side else ["depth"])
        return clip_sources.identify_ingested(root, corpus, readers.list_clips(corpus, root), [])

    before = listing()
    save(root / "source/depth/b/2.png", np.zeros((8, 12), np.uint8))
    assert listing()["data/hr"] == before["data/hr"] == listing(None)["data/hr"]
    assert [clip_sources.has_same_side(before, listing(), clip) for clip in "ab"] == [True, False]
    assert not clip_sources.has_same_side(before, listing(None), "a")
