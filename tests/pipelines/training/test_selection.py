"""The weights that a training keeps: the best by validation, blends, patience, held-out clips, and
resuming.
"""

from __future__ import annotations

import pytest
import torch
from torch import nn

import models
from pipelines.clips.store import Store
from pipelines.support.errors import VSRError
from pipelines.training import loop
from pipelines.training.batches.samplers import Degraded, Stored
from pipelines.training.learners import Learner
from pipelines.training.monitoring.reporter import TrainingLog
from pipelines.training.optimisation.muon import Muon, orthogonalise
from pipelines.training.optimisation.schedules import cosine, rate
from pipelines.training.optimisation.selection import describe
from pipelines.training.state import final_weights, load, reopen, save
from pipelines.training.tasks import restoration_task
from tests.support.moving import picture, store, training

pytestmark = pytest.mark.usefixtures("one_thread")


class Walk:
    """A task of one weight that Adam raises from 0 by 1 in every step, and whose PSNR is a given
    function of that weight.
    """

    frozen, views = {}, [None]

    def __init__(self, recipe, psnr):
        self.network, self.psnr = nn.Linear(1, 1, bias=False), psnr
        nn.init.zeros_(self.network.weight)
        self.learners = [Learner("restorer", self.network, recipe)]

    def batch(self, step, indices, device):
        return {}

    def loss(self, learner, batch):
        return {"loss": -self.network.weight.sum()}

    def validate(self, network, view, device):
        return self.psnr(network.weight.item())

    def summary(self, found, step):
        return {"psnr": found[0]}, {}


def walking(**changes):
    constant = {"rate": 1.0, "final_rate": 1.0, "ema": None, "clip_gradients": None}
    return training(
        **{"iterations": 12, "validate_every": 4, "keep": "best", **constant, **changes}
    )


def peak_at(best):
    return lambda weight: 30 - abs(weight - best)


@pytest.mark.parametrize(
    ("best", "weight", "step", "blend", "said"),
    [
        (20, 12, 12, 1.0, "kept step 12: 22.00 dB in validation, +12.00 dB"),
        (8, 8, 8, 1.0, "kept step 8: 30.00 dB"),
        (2.1, 2, 4, 0.5, "kept step 4, blended at 50% with the initial weights"),
        (-1, 0, 0, 1.0, "nothing was gained"),
    ],
)
def test_the_best_of_all_candidates_is_kept(best, weight, step, blend, said):
    recipe = walking()
    state = loop.fit(Walk(recipe, peak_at(best)), recipe)
    outcome = state["selection"]["outcome"]
    assert final_weights(state)["weight"].item() == pytest.approx(weight)
    assert (outcome["step"], outcome["blend"], outcome["psnr"]) == (
        step,
        blend,
        pytest.approx(peak_at(best)(weight)),
    )
    assert said in describe(outcome, 12, True)[-1]
    assert state["learners"]["restorer"]["network"]["weight"].item() == pytest.approx(12)


def test_a_collapse_is_reported_although_the_last_weights_are_kept():
    recipe, lines = walking(keep="last"), []
    state = loop.fit(
        Walk(recipe, peak_at(4)), recipe, on_validate=TrainingLog(12, lines.append).validated
    )
    assert final_weights(state)["weight"].item() == pytest.approx(12)
    assert len(lines) == 1 and "fell from 30.00 to 26.00 dB at step 8" in lines[0]
    (note,) = describe(state["selection"]["outcome"], 12, False)
    assert "collapsed from 30.00 to 22.00 dB" in note and "`keep: best`" in note
    healthy = loop.fit(Walk(recipe, peak_at(20)), recipe, on_validate=lambda *_: None)
    assert not describe(healthy["selection"]["outcome"], 12, False)


@pytest.mark.parametrize(("keep", "weight"), [("best", 4), ("last", 8)])
def test_patience_stops_early(keep, weight):
    recipe = walking(iterations=100, validate_every=2, patience=2, keep=keep)
    state = loop.fit(Walk(recipe, peak_at(4)), recipe)
    assert state["step"] == 8 and final_weights(state)["weight"].item() == pytest.approx(weight)
    assert any(
        "stopped early, at step 8 of 100" in note
        for note in describe(state["selection"]["outcome"], 100, keep == "best")
    )


@pytest.mark.parametrize("patience", [None, 2])
def test_a_resumed_training_keeps_the_same_weights(patience, tmp_path):
    """From every checkpoint: before the best step, after it, and at the end."""
    recipe = walking(validate_every=2, patience=patience)
    whole = loop.fit(
        Walk(recipe, peak_at(3.1)),
        recipe,
        on_checkpoint=lambda step, state: save(state, tmp_path / f"{step}.pt"),
    )
    assert whole["selection"]["outcome"]["blend"] == 0.75
    for step in range(2, whole["step"] + 1, 2):
        resumed = loop.fit(Walk(recipe, peak_at(3.1)), recipe, resume=load(tmp_path / f"{step}.pt"))
        assert (
            resumed["selection"]["outcome"] == whole["selection"]["outcome"]
            and resumed["step"] == whole["step"]
        )
        assert torch.equal(final_weights(resumed)["weight"], final_weights(whole)["weight"])


def clips(path, **sizes):
    """A store of clips with a split, a number of frames and a side each."""
    frames = {
        name: [{"rgb": picture(t, ord(name[0]), side, side)} for t in range(count)]
        for name, (_, count, side) in sizes.items()
    }
    return store(path, {name: (sizes[name][0], frames[name]) for name in sizes})


def test_a_choice_is_never_made_on_test_clips(tmp_path):
    hr = clips(tmp_path / "hr", **{name: ("train", 9, 32) for name in "abcd"}, t=("test", 9, 32))
    last = training(crop=8, clip_length=2, degradation=[{"op": "bicubic", "scale": 2}])
    assert [view.clip.name for view in Degraded(last, hr).views] == ["t"]
    for changes in ({"keep": "best"}, {"patience": 3}):
        source = Degraded(last.model_copy(update=changes), hr)
        assert [view.clip.name for view in source.views] == ["c"] and source.notes == [
            "held out for validation: c"
        ]
        assert {source._crops.sample(step, 0)[0] for step in range(60)} == {"a", "b", "d"}
    with pytest.raises(VSRError, match="one usable train clip and no validation split"):
        Degraded(
            last.model_copy(update={"keep": "best"}),
            clips(tmp_path / "one", a=("train", 9, 32), t=("test", 9, 32)),
        )


def test_a_choice_is_made_on_whole_clips(hr: Store, lr: Store):
    def validated(**changes):
        source = Stored(training(clip_length=2, **changes), hr, lr)
        return source.middle(source.views[0])["lr"].shape

    assert validated() == (2, 3, 16, 24) and validated(keep="best") == (
        hr.clips["v"].frames,
        3,
        16,
        24,
    )
    assert validated(keep="best", validate_on={"frames": 5, "crop": 12}) == (5, 3, 12, 12)


def test_clips_that_fit_no_crop_are_all_named_and_left_out(tmp_path):
    hr = clips(
        tmp_path / "hr",
        good=("train", 4, 32),
        brief=("train", 2, 32),
        tiny=("train", 4, 12),
        v=("validation", 4, 32),
    )
    source = Degraded(
        training(crop=8, clip_length=3, degradation=[{"op": "bicubic", "scale": 2}]), hr
    )
    (note,) = source.notes
    assert "'brief' has 2 frames" in note and "'tiny' is 12x12" in note
    assert {source._crops.sample(step, 0)[0] for step in range(20)} == {"good"}


def test_a_training_state_loads_as_its_network(hr: Store, lr: Store, tmp_path):
    recipe = training(
        iterations=2,
        initial="default",
        groups=[],
        optimiser={"kind": "muon", "betas": [0.9, 0.99], "decay": 0.1},
    )

    def task():
        return restoration_task("lite", {"channels": 4, "blocks": 1}, recipe, hr.path, lr.path)

    state = loop.fit(
        task(),
        recipe.model_copy(update={"validate_every": 1}),
        on_checkpoint=lambda n, one: save(one, tmp_path / f"{n}.pt"),
    )
    network, resumed = (
        models.load(tmp_path / "2.pt"),
        loop.fit(task(), recipe, resume=load(tmp_path / "1.pt")),
    )
    assert (network.name, network.options["channels"]) == ("lite", 4)
    for name, value in final_weights(state).items():
        assert torch.equal(network.state_dict()[name], value) and torch.equal(
            final_weights(resumed)[name], value
        )


def test_warmup_scales_the_first_rates():
    recipe = training(iterations=10, rate=1.0, final_rate=0.0, warmup=4)
    assert [rate(recipe, 10, step) for step in range(6)] == [
        min(1, (step + 1) / 4) * cosine(step, 10, 1, 0) for step in range(6)
    ]


def test_new_keys_stay_out_of_the_records_of_old_recipes():
    assert not {"keep", "patience", "warmup", "validate_on"} & training().model_dump().keys()


@pytest.mark.parametrize("shape", [(8, 30), (30, 8)])
def test_orthogonalising_keeps_the_singular_vectors(shape):
    matrix = torch.randn(shape, generator=torch.Generator().manual_seed(0), dtype=torch.float64)
    left, _, right = torch.linalg.svd(matrix, full_matrices=False)
    middle = left.T @ orthogonalise(matrix) @ right.T
    assert (
        torch.allclose(middle, middle.diag().diag(), atol=1e-9)
        and 0.65 < middle.diag().min() < middle.diag().max() < 1.25
    )


def test_muon_follows_the_optimisers_of_pytorch():
    torch.manual_seed(0)
    ours, theirs = nn.Linear(12, 6), nn.Linear(12, 6)
    theirs.load_state_dict(ours.state_dict())
    optimisers = [
        Muon(ours.parameters(), (0.9, 0.99), 0.1, lr=0.01),
        torch.optim.Muon(
            [theirs.weight], lr=0.01, weight_decay=0.1, momentum=0.9, adjust_lr_fn="match_rms_adamw"
        ),
        torch.optim.AdamW([theirs.bias], lr=0.01, betas=(0.9, 0.99), weight_decay=0.1),
    ]
    for _ in range(5):
        for one, other in zip(ours.parameters(), theirs.parameters(), strict=True):
            one.grad = torch.randn_like(one)
            other.grad = one.grad.clone()
        for optimiser in optimisers:
            optimiser.step()
    assert torch.allclose(ours.bias, theirs.bias, atol=1e-6)
    assert torch.allclose(
        ours.weight, theirs.weight, atol=5e-4
    )  # of about 1e-2 moved; PyTorch iterates in bfloat16


@pytest.mark.parametrize("patience", [None, 1, 2])
@pytest.mark.parametrize("best", [2.1, 5, 20])
@pytest.mark.parametrize("first", [4, 5, 8, 9, 12])
def test_a_continued_training_ends_like_one_from_nothing(first, best, patience):
    short, long = (walking(iterations=count, patience=patience) for count in (first, 14))
    finished = loop.fit(Walk(short, peak_at(best)), short)
    continued = loop.fit(Walk(long, peak_at(best)), long, resume=reopen(finished, 14))
    whole = loop.fit(Walk(long, peak_at(best)), long)
    assert continued["selection"]["outcome"] == whole["selection"]["outcome"]
    assert final_weights(continued)["weight"].equal(final_weights(whole)["weight"])
