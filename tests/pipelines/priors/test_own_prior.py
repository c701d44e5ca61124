"""A user's prior stays aligned with its frames on every way to a network.

The prior is the mean of each square of pixels, which can be computed again from the frames that
arrive. The networks return their prior, so a shift shows in the restored frames.
"""

import numpy as np
import pytest
import torch
from torch.nn import functional as F

from pipelines import networks, params
from pipelines.clips.storage.writer import ClipWriter
from pipelines.clips.store import Store, assemble
from pipelines.params.cells import select
from pipelines.priors import kinds, own_prior
from pipelines.restoring.cost import cost
from pipelines.restoring.restore import restore
from pipelines.support.errors import VSRError
from pipelines.tools.footage.guidance import InMemory, guiding
from pipelines.training.batches.samplers import Stored
from tests.support import moving
from tests.support.own_inputs import enter_workspace

SOURCE = """
    import torch
    from torch.nn import functional as F

    def means(frames):
        return F.avg_pool2d(frames, 3)

    def of_clip(clip):
        return clip[:, :, :1] - clip.mean()

    class Counts:
        calls = 0
        def __call__(self, frames):
            self.calls += 1
            return frames[:, :1] * 0 + self.calls + torch.rand(()) / 2

    class Shows(torch.nn.Module):
        def forward(self, frames, colours):
            assert colours.shape[-1] * 3 == frames.shape[-1]
            return colours.repeat_interleave(6, -1).repeat_interleave(6, -2)
"""
MEANS = {"backend": "own", "code": "networks/mine.py:means", "takes": "frame", "stride": 3}
CLIP = np.random.default_rng(0).integers(0, 256, (5, 31, 38, 3), np.uint8)


def edit(tree):
    tree["priors"] = {"means": MEANS}
    network = {"class": "networks/mine.py:Shows", "scale": 2}
    network["priors"] = {"colours": {"channels": 3, "stride": 3}}
    for takes in ("clip", "image"):
        tree["methods"][f"of_{takes}"] = {"only": {"network": network | {"takes": takes}}}
    tree["baselines"]["shows"] = {"method": "of_clip", "profile": "only", "prior": "means"}
    tree["degradations"] = tree["tests"]["degradations"] = ["bi_x4", "bi_x2"]


@pytest.fixture(scope="module", autouse=True)
def loaded(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        yield enter_workspace(tmp_path_factory.mktemp("workspace"), patch, SOURCE, edit)


def compute(frames=CLIP, worker=None, **keys):
    worker = worker or own_prior.Own(params.OwnPrior(**MEANS | keys), "cpu")
    return np.stack([frame[kinds.OWN] for frame in worker.stream(frames, frames.shape[1:3])])


@pytest.fixture(scope="module")
def stored(lr):
    worker = own_prior.Own(params.OwnPrior(**MEANS), "cpu")
    parts, out = lr.path.with_name("parts"), lr.path.with_name("means")
    for clip in lr.clips:
        *batches, attributes = worker((lr.path, clip))
        with ClipWriter(parts, clip) as writer:
            for frame in sum(batches, []):
                writer.append(frame)
            writer.finish(attributes)
    assemble(parts, list(lr.clips), out)
    return Store(out)


def test_frames_are_padded_to_the_stride_whatever_the_batch():
    padded = np.pad(CLIP / 255, ((0, 0), (0, 2), (0, 1), (0, 0)), "reflect")
    expected = padded.reshape(5, 11, 3, 13, 3, 3).mean((2, 4)).transpose(0, 3, 1, 2)
    assert np.allclose(compute(), expected, atol=1e-6)
    assert np.array_equal(compute(batch=2), compute())


def test_a_clip_comes_whole():
    prior = compute(code="networks/mine.py:of_clip", takes="clip", stride=1)
    assert np.allclose(prior[:, 0], (CLIP[..., 0] - CLIP.mean()) / 255, atol=1e-6)


def test_a_clip_does_not_depend_on_those_before_it():
    model = params.OwnPrior(**MEANS | {"code": "networks/mine.py:Counts", "stride": 1})
    worker = own_prior.Own(model, "cpu")
    first, other, again = (compute(clip, worker) for clip in (CLIP, CLIP[::-1], CLIP))
    assert np.floor(first[:, 0, 0, 0]).tolist() == [1, 2, 3, 4, 5]
    assert np.array_equal(first, again) and not np.array_equal(first, other)


def test_training_and_validation_crops_stay_aligned(hr, lr, stored):
    training = moving.training(crop=6, mirror=True, validate_on={"frames": 2, "crop": 6})
    source = Stored(training, hr, lr, {"colours": stored})
    for sample in source.batch(0, range(32)), source.middle(source.views[0]):
        frames, prior = sample["lr"].flatten(0, -4), sample["colours"].flatten(0, -4)
        assert torch.allclose(F.avg_pool2d(frames, 3), prior, atol=1e-6)
    with pytest.raises(VSRError, match="`crop` is 8, but the prior has a stride of 3.*such as 9"):
        Stored(moving.training(crop=8), hr, lr, {"colours": stored})


@pytest.mark.parametrize("method", ["of_clip", "of_image"])
@pytest.mark.parametrize("options", [{}, {"tile": 16, "tile_overlap": 2}, {"mirrored": True}])
def test_a_plain_class_gets_it_from_footage(method, options):
    network = networks.create(method)
    frames, priors = guiding(network, None, "means", "cpu")(InMemory(CLIP))
    restored = list(restore(network, frames, window=3, overlap=0, priors=priors, **options))
    expected = compute().repeat(6, -1).repeat(6, -2)[..., :62, :76].transpose(0, 2, 3, 1)
    assert np.abs(np.stack(restored) - 255 * expected).max() <= 0.501


def test_the_cost_of_its_network_can_be_counted():
    assert cost(networks.create("of_clip"), 31, 38)


def test_under_the_keyword_flow_it_turns_like_flow():
    flow = np.arange(1, 5, dtype=np.float32).reshape(4, 1, 1)
    kind = kinds.own_kind("flow", 4, 1)
    flipped = kinds.flip(kind, flow, horizontal=True, vertical=False, transpose=False)
    assert flipped.ravel().tolist() == [-1, 2, -3, 4]
    with pytest.raises(VSRError, match="has 4 channels, not 2"):
        kinds.own_kind("flow", 2, 1)


@pytest.mark.parametrize(
    "change, message",
    [
        ({"stride": 1}, "takes 'colours' at stride 3, but means has stride 1"),
        (
            {"code": "networks/mine.py:Counts"},
            r"\(1, 1, 48, 66\) instead of \(1, 1, 16, 22\) \(.*mine.py, line 14\).*`stride`",
        ),
        (
            {"code": "torch.nn.PixelUnshuffle", "options": {"downscale_factor": 3}},
            r"\(1, 27, 16, 22\) instead of a tensor of shape \(1, 3, 16, 22\)",
        ),
    ],
)
def test_check_compares_it_with_the_network(loaded, change, message):
    own_prior.check(loaded, "means", "cpu")
    changed = loaded.model_copy(update={"priors": {"means": params.OwnPrior(**MEANS | change)}})
    with pytest.raises(VSRError, match=f"for the method shows, .*{message}"):
        own_prior.check(changed, "means", "cpu")


def test_it_is_computed_where_a_method_reads_it(loaded):
    stores = select(loaded).stores
    assert {name: split for name, split in stores.items() if name.startswith("prior@")} == {
        "prior@means-parallax-bi_x2": "test"  # the network has no score at another scale
    }
