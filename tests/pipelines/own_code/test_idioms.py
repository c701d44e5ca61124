"""Every idiom gives what plain PyTorch gives, or a message names the cause. None differs in silence."""

import logging
import os
import tempfile
import threading
from functools import partial
from pathlib import Path

import numpy as np
import pytest
import torch
from torch.nn import functional as F

import models
from models.common import registry
from models.common.foreign import attributes
from pipelines.own_code import OwnCodeError, Piece, forked, fresh
from pipelines.params.augmentation import Augmentation
from pipelines.params.own_code import OwnCode
from pipelines.restoring.measure.caches import fill_caches
from pipelines.support.disk import files
from pipelines.support.errors import VSRError
from pipelines.training import loop, saved_network
from pipelines.training.batches.augmentation import OwnAugmentation
from pipelines.training.batches.samplers import Stored
from pipelines.training.preflight import independence, rehearsal, trials
from pipelines.training.restoration import Restoration
from pipelines.training.starts.warm_start import begin_with
from pipelines.training.state import final_weights, load, save
from tests.support import idioms, moving
from tests.support.idioms import EQUAL, IDIOMS, ISOLATED, REFUSED, WARNED, plain_import, write

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("one_thread", "layered")]

STEPS = 4
RATE = 0.01
MOVING = torch.rand(3, 2, 2, 3, 8, 8, generator=torch.Generator().manual_seed(0))
CLIPS = [torch.full_like(MOVING[0], 0.5), *MOVING]
"""Each has the frames of two calls. The first is still."""


def rows(column):
    names = [name for name, idiom in IDIOMS.items() if getattr(idiom, column)]
    return pytest.mark.parametrize("idiom", names, indirect=True)


@pytest.fixture
def layered(monkeypatch):
    """Remove the network from the registry afterwards."""
    monkeypatch.setitem(registry._IMPORTED, "layered", idioms.Layered)


@pytest.fixture
def idiom(request, monkeypatch):
    idiom = IDIOMS[request.param]
    monkeypatch.setenv("NO_ALBUMENTATIONS_UPDATE", "1")  # or it asks PyPI for a newer version
    if idiom.needs:
        pytest.importorskip(idiom.needs)
    return idiom


@pytest.fixture
def warnings(caplog):
    """Return the warnings since the last call."""

    def take():
        text = " ".join(each.message for each in caplog.records if each.levelno >= logging.WARNING)
        caplog.clear()
        return text

    return take


@pytest.fixture(scope="module")
def stores(tmp_path_factory):
    folder = tmp_path_factory.mktemp("clips")
    hr = moving.hr_store(folder / "hr")
    return hr, moving.lr_store(hr, folder / "lr")


def test_the_table_needs_no_further_library():
    complete = [each for each in IDIOMS.values() if each.piece and each.network and each.resumed]
    assert sum(not each.needs for each in complete) >= 30


def piece_of(idiom, folder, **keywords):
    entry = OwnCode(code=f"networks/{write(idiom, folder).name}:Mine")
    return Piece(entry, "the step", root=folder, **keywords)


def run_clip(piece, clip, seed):
    piece.reset(seed)
    return torch.stack([piece(frames) for frames in clip])


@rows("piece")
@torch.no_grad()
def test_a_piece_treats_each_clip_like_a_new_program(idiom, tmp_path, warnings):
    piece = piece_of(idiom, tmp_path)
    if idiom.piece == REFUSED:
        with fresh.comparing(), pytest.raises(OwnCodeError, match=idiom.cause):
            run_clip(piece, CLIPS[0], 0)
        return
    with fresh.comparing():
        ours = [run_clip(piece, clip, seed) for seed, clip in enumerate(CLIPS)]
    said = warnings()
    if idiom.piece == ISOLATED:
        assert piece.isolation == "fork" and idiom.cause in said
    else:
        assert piece.isolation == "reset" and not said
    if idiom.is_random:
        assert torch.equal(run_clip(piece_of(idiom, tmp_path), CLIPS[2], 2), ours[2])
        assert not torch.equal(run_clip(piece, CLIPS[2], 7), ours[2])
    else:
        for clip, result in zip(CLIPS, ours, strict=True):
            module = plain_import(write(idiom, tmp_path)).Mine().eval()
            assert torch.equal(result, torch.stack([module(frames.clone()) for frames in clip]))
    piece.finish()


@pytest.mark.sampled(4)
@rows("network")
@torch.no_grad()
def test_a_network_restores_each_clip_like_a_new_program(idiom, tmp_path):
    create = partial(idioms.network_of, write(idiom, tmp_path))
    if idiom.network == REFUSED:
        with fresh.comparing(), pytest.raises(VSRError) as refusal:
            independence.check(create, 8)
        assert idiom.cause.removeprefix("self") in str(refusal.value)
        return
    with fresh.comparing():
        said = " ".join(independence.check(create, 8))
    if idiom.network == WARNED:
        assert idiom.cause in said
        return
    assert not said
    network = create().eval()
    for clip in CLIPS:
        new = idioms.network_of(write(idiom, tmp_path)).eval()
        plain = new if idiom.is_random else partial(idioms.Layered.forward, new)
        assert torch.equal(network(clip), plain(clip))


@pytest.mark.parametrize(
    ("idiom", "attribute", "is_kept"),
    [("lazy cache", "table", True), ("list", "seen", False)],
    indirect=["idiom"],
)
def test_a_timed_network_keeps_its_cache_but_no_state(idiom, attribute, is_kept, tmp_path):
    network = idioms.network_of(write(idiom, tmp_path)).eval()
    first = getattr(network.mine, attribute)
    fill_caches(network, lambda: iter([(2, partial(network, CLIPS[1]))]))
    filled = getattr(network.mine, attribute)
    network(CLIPS[1])
    assert getattr(network.mine, attribute) is filled
    assert isinstance(filled, torch.Tensor) if is_kept else filled == first == []


def recipe_with(file):
    loss = {"kind": "own", "weight": 1, "code": f"{file}:Loss", "takes": "frame"}
    return moving.training(
        iterations=STEPS,
        validate_every=2,
        rate=RATE,
        final_rate=RATE,
        ema=None,
        clip_gradients=None,
        groups=[],
        optimiser=moving.ADAM,
        losses=[loss],
    )


def train(idiom, folder, stores, **options):
    """Train new copies of an idiom as a layer and as a loss, with validations in between."""
    folder = Path(tempfile.mkdtemp(dir=folder))
    recipe = recipe_with(write(idiom, folder, "as_loss"))
    network = idioms.network_of(write(idiom, folder, "as_layer"))
    task = Restoration(network, recipe, Stored(recipe, *stores))
    weights = final_weights(loop.fit(task, recipe, on_validate=lambda *_: None, **options))
    return {name: value for name, value in weights.items() if name != attributes.KEY}


def train_plainly(idiom, folder, stores):
    file = write(idiom, folder)
    recipe = recipe_with(file)
    samples = Stored(recipe, *stores)
    torch.manual_seed(0)
    loss = plain_import(file).Loss().eval().requires_grad_(False)
    torch.manual_seed(0)
    network = idioms.Layered(write(idiom, folder))
    optimiser = torch.optim.Adam(network.parameters(), RATE, betas=(0.9, 0.99))
    for step in range(STEPS):
        batch = samples.batch(step, range(recipe.batch), torch.device("cpu"))
        seed = int(np.random.SeedSequence([recipe.seed, step, 0]).generate_state(1)[0])
        torch.manual_seed(seed)
        restored = network(batch["lr"])
        torch.manual_seed(int(np.random.SeedSequence([seed, 1]).generate_state(1, np.uint64)[0]))
        optimiser.zero_grad()
        loss(restored.flatten(0, 1), batch["hr"].flatten(0, 1)).backward()
        optimiser.step()
    return network.state_dict()


def saving_at(step, path):
    return lambda now, state: save(state, path) if now == step else None


@rows("resumed")
def test_a_training_equals_a_plain_loop_with_and_without_a_resume(
    idiom, tmp_path, stores, warnings
):
    file = tmp_path / "state.pt"
    whole = train(idiom, tmp_path, stores, on_checkpoint=saving_at(2, file))
    torch.testing.assert_close(whole, train_plainly(idiom, tmp_path, stores), rtol=0, atol=1e-6)
    announced = warnings()
    resumed = train(idiom, tmp_path, stores, resume=load(file))
    said = warnings()
    is_equal = all(torch.equal(whole[name], resumed[name]) for name in whole)
    assert is_equal == (idiom.resumed == EQUAL)
    if idiom.resumed == WARNED:
        assert "a checkpoint cannot hold" in announced and idiom.cause in announced
        assert "resumes without" in said and idiom.cause in said
    else:
        assert "checkpoint" not in announced + said and "validating" not in announced + said


def test_micro_batches_count_as_one_step(tmp_path, stores, warnings):
    parts = train(IDIOMS["counter"], tmp_path, stores, microbatch=1)
    torch.testing.assert_close(parts, train_plainly(IDIOMS["counter"], tmp_path, stores))
    assert "changes `self.mine.calls` while it sees only a part of each batch" in warnings()


def test_a_checkpoint_of_an_earlier_release_resumes_with_a_warning(tmp_path, stores, warnings):
    train(IDIOMS["counter"], tmp_path, stores, on_checkpoint=saving_at(2, tmp_path / "state.pt"))
    state = load(tmp_path / "state.pt")
    del state["variables"]
    train(IDIOMS["counter"], tmp_path, stores, resume=state)
    assert "the training resumed without `self.mine.calls`" in warnings()


MEASURED = "if self.training and not self.ready: self.spread, self.ready = 1 + x.std(), True\n"
LEARNT = {
    "counter": IDIOMS["counter"],
    "array": IDIOMS["array"],
    "unsaved buffer": IDIOMS["unsaved buffer"],
    "object": IDIOMS["object"],
    "measured once": idioms.Idiom(
        MEASURED + "n = self.spread", "self.spread, self.ready = 1, False"
    ),
    "measured in any mode": idioms.Idiom(
        "if self.spread is None: self.spread = x.max()\nn = self.spread", "self.spread = None"
    ),
    "initialised in any mode": idioms.Idiom(
        "if not self.ready: self.gain.data.fill_(0.5); self.ready = True\nn = self.gain",
        "self.gain = nn.Parameter(torch.ones(())); self.ready = False",
    ),
    "drawn": idioms.Idiom("n = self.gain", "self.gain = torch.rand(3, 1, 1) + random.random()"),
    "layer in a list": idioms.Idiom("x = self.all[0](x)", "self.all = [nn.Conv2d(3, 3, 1)]"),
}


def trained(idiom, folder, stores, **changes):
    """Return a network after its training, and the same network as it is saved and loaded."""
    recipe = recipe_with(write(IDIOMS["no state"], folder)).model_copy(update=changes)
    file = write(idiom, folder)
    network = idioms.network_of(file)
    task = Restoration(network, recipe, Stored(recipe, *stores))
    weights = final_weights(loop.fit(task, recipe, on_validate=lambda *_: None))
    saved = registry.create("layered", file=str(file))
    saved.load_state_dict(weights)
    saved_network.write(folder / "saved", saved, {"name": "saved", "notes": ["trained"]})
    return network.eval(), models.load(folder / "saved" / saved_network.WEIGHTS)


@pytest.mark.parametrize("name", LEARNT)
def test_the_saved_network_is_the_trained_one(name, tmp_path, stores, warnings):
    network, loaded = trained(LEARNT[name], tmp_path, stores)
    successor = registry.create("layered", **loaded.options).eval()
    begin_with(successor, tmp_path / "saved")
    with torch.no_grad():
        expected = idioms.Layered.forward(network, CLIPS[1])
        assert torch.equal(loaded(CLIPS[1]), expected)
        assert torch.equal(successor(CLIPS[1]), expected)
    assert not warnings()


@pytest.mark.parametrize("changes", [{"ema": 0.5}, {"keep": "best"}])
def test_the_average_and_the_best_weights_have_the_attributes(changes, tmp_path, stores):
    network, loaded = trained(LEARNT["measured once"], tmp_path, stores, **changes)
    assert loaded.mine.ready and torch.equal(loaded.mine.spread, network.mine.spread)


@pytest.mark.parametrize("name", ["initialised once", "lazy cache", "previous frames", "list"])
def test_caches_and_the_last_clip_are_not_saved(name, tmp_path, stores):
    _, loaded = trained(IDIOMS[name], tmp_path, stores)
    assert attributes.KEY not in loaded.state_dict()


def test_the_flag_of_a_still_clip_is_not_saved(tmp_path, stores):
    flag = IDIOMS["flag of a still clip"]
    by_training = "if self.training: self.is_mirror_extended = True\n"
    idiom = idioms.Idiom(by_training + flag.forward, flag.init)
    network, loaded = trained(idiom, tmp_path, stores)
    assert network.mine.is_mirror_extended and not loaded.mine.is_mirror_extended


@pytest.mark.parametrize("name", ["closure", "late object"])
def test_a_network_that_cannot_be_saved_is_refused_beforehand(name, tmp_path):
    file = write(IDIOMS[name], tmp_path)
    with pytest.raises(VSRError, match="other frames after it is saved and loaded"):
        rehearsal.rehearse(idioms.network_of(file), recipe_with(file))


@pytest.mark.parametrize("path", ["self.__class__.scale", "self.forward.func.x", "os.sep", "self"])
def test_saved_attributes_stay_inside_their_network(path, tmp_path):
    network = idioms.network_of(write(IDIOMS["no state"], tmp_path))
    state = network.state_dict() | {attributes.KEY: attributes.pack({path: 1})}
    with pytest.raises(ValueError, match="no place for its saved attribute"):
        network.load_state_dict(state)


@pytest.mark.parametrize("mode", [torch.no_grad, torch.inference_mode])
def test_a_module_that_moves_to_the_type_of_its_input_works_on_every_clip(mode, tmp_path):
    top = (
        "class Features(nn.Sequential):\n"
        "    def __init__(self):\n"
        "        super().__init__(nn.Conv2d(3, 3, 1), nn.BatchNorm2d(3, eps=1e-9))\n"
        "        self.register_buffer('mean', torch.ones(3, 1, 1))\n"
        "        nn.init.ones_(self[0].weight), nn.init.zeros_(self[0].bias)\n"
        "FEATURES = Features().double().eval()"
    )
    forward = (
        "if FEATURES[0].weight.dtype != x.dtype: FEATURES.to(x)\nx = FEATURES(x - FEATURES.mean)"
    )
    piece = piece_of(idioms.Idiom(forward, top=top), tmp_path)
    for seed, clip in enumerate(CLIPS):
        with mode():
            result = run_clip(piece, clip, seed)
        torch.testing.assert_close(result, (clip - 1).sum(2, keepdim=True).expand_as(clip))
    assert piece.isolation == "reset"


def test_an_object_that_a_validation_shares_with_the_training_is_named(tmp_path, stores, warnings):
    train(IDIOMS["cached object"], tmp_path, stores)
    assert "validating changes `as_layer.shared()`" in warnings()


def test_a_validation_does_not_initialise_the_trained_network(tmp_path, stores):
    forward = (
        "if not self.ready: self.gain.data.add_(x.mean()); self.ready.data.fill_(1)\nn = self.gain"
    )
    init = (
        "self.gain = nn.Parameter(torch.ones(())); self.register_buffer('ready', torch.zeros(()))"
    )
    idiom = idioms.Idiom(forward, init)
    torch.testing.assert_close(
        train(idiom, tmp_path, stores), train_plainly(idiom, tmp_path, stores)
    )


def test_a_loss_that_cannot_be_seeded_is_refused(tmp_path):
    recipe = recipe_with(write(IDIOMS["operating system"], tmp_path))
    network = idioms.Layered(write(IDIOMS["no state"], tmp_path))
    with fresh.comparing(), pytest.raises(OwnCodeError, match="cannot be seeded"):
        trials.try_on_samples(network, recipe)


RARELY = idioms.drawing(
    "x = x.flip(-1) if shared().random() < 0.1 else x", top=IDIOMS["cached generator"].top
)


@pytest.mark.parametrize(
    "name", ["rarely", *(name for name in IDIOMS if name.startswith("albumentations"))]
)
def test_lr_and_hr_get_the_same_draws(name, tmp_path, monkeypatch):
    idiom = IDIOMS.get(name, RARELY)
    monkeypatch.setenv("NO_ALBUMENTATIONS_UPDATE", "1")
    if idiom.needs:
        pytest.importorskip(idiom.needs)
    augmentation = OwnAugmentation(
        Augmentation(code=f"{write(idiom, tmp_path)}:Mine", takes="frame")
    )
    lr = MOVING[0, 0, :1]
    sample = {"lr": lr, "hr": F.interpolate(lr, scale_factor=4)}
    seen = set()
    for seed in range(16, 32):
        changed = augmentation.apply(sample, [seed])
        torch.testing.assert_close(F.avg_pool2d(changed["hr"], 4), changed["lr"])
        seen.add(changed["lr"].numpy().tobytes())
    augmentation.piece.finish()
    assert len(seen) > 1


@pytest.mark.parametrize("name", ["slots", "function of a module"])
def test_without_a_fork_a_piece_is_created_anew_or_refused(name, tmp_path, monkeypatch):
    """This is the path of a piece on a GPU, too."""

    def fail(function):
        raise forked.ProcessFailed("its process has died")

    monkeypatch.setattr(forked, "call_once", fail)
    piece = piece_of(IDIOMS[name], tmp_path)
    if name == "slots":
        for clip in CLIPS:
            assert torch.equal(run_clip(piece, clip, 0), torch.stack([clip[0], 2 * clip[1]]))
        assert piece.isolation == "create"
    else:
        with pytest.raises(OwnCodeError, match=r"keeps `.*_helper.calls` from clip to clip"):
            run_clip(piece, CLIPS[0], 0)


def test_a_trial_that_hangs_in_its_fork_is_given_up(monkeypatch):
    monkeypatch.setattr(forked, "_IDLE_SECONDS", 0.1)
    with pytest.raises(forked.ProcessFailed, match="hangs"):
        forked.call_once(threading.Event().wait)


def test_other_processes_read_the_drivers_files_through_this_one(monkeypatch):
    """A connection to Ray would hang in a fork, and a new interpreter has none."""

    class Remote:
        def head(self, path, count):
            return os.getpid()

    monkeypatch.setattr(files, "_remote", Remote())
    read = partial(files.head, Path("params.yaml"), 1)
    assert forked.call_once(read) == fresh.submit(read).result() == os.getpid()
