"""A user's optimisers and schedules, against plain PyTorch loops."""

from __future__ import annotations

from pathlib import Path

import pytest
import torch
import torch.distributed
from pydantic import ValidationError
from torch import nn

from pipelines import params
from pipelines.own_code import OwnCodeError
from pipelines.params import Profile
from pipelines.tools.migration.wrong_trainings import rate_rose
from pipelines.training import loop
from pipelines.training.learners import Learner
from pipelines.training.optimisation.groups import groups
from pipelines.training.optimisation.schedules import rate
from pipelines.training.preflight import trials
from pipelines.training.state import final_weights, load, save
from tests.support.moving import training
from tests.support.processes import run_ranks

pytestmark = pytest.mark.usefixtures("one_thread")

STEPS = 8
SCHEDULERS = "torch.optim.lr_scheduler"
HERE = "tests.pipelines.training.test_own_optimisers:"
SGD = {"code": "torch.optim.SGD", "options": {"momentum": 0.9}}
ONE_CYCLE = {"code": f"{SCHEDULERS}.OneCycleLR", "options": {"max_lr": 0.01}}


class Two(nn.Module):
    def __init__(self):
        super().__init__()
        self.flow = nn.Conv2d(3, 4, 3, padding=1)
        self.head = nn.Conv2d(4, 3, 3, padding=1)

    def forward(self, images):
        return self.head(self.flow(images).tanh())


class Task:
    """Learns the identity on random images, which depend only on the step."""

    frozen, views = {}, ()

    def __init__(self, recipe):
        torch.manual_seed(0)
        self.network = Two()
        self.learners = [Learner("two", self.network, recipe, groups(self.network, recipe))]

    def batch(self, step, indices, device=None):
        images = torch.rand(4, 3, 6, 6, generator=torch.Generator().manual_seed(step))
        return {"images": images[list(indices)]}

    def loss(self, learner, batch):
        return {"mse": (self.network(batch["images"]) - batch["images"]).square().mean()}


class Flattening(torch.optim.SGD):
    """Fails on channels-last gradients, and counts its steps outside its state dict."""

    count = 0

    def step(self):
        self.count += 1
        for group in self.param_groups:
            for parameter in group["params"]:
                parameter.grad.view(-1).div_(self.count)
        super().step()


class Hoarding(torch.optim.SGD):
    def step(self):
        self.state[self.param_groups[0]["params"][0]]["helper"] = nn.Identity()


def recipe(**changes):
    values = {"iterations": STEPS, "rate": 0.01, "ema": None, "validate_every": 4}
    values["groups"] = [{"prefix": "flow.", "rate": 0.25, "frozen": 0}]
    return training(**values | changes)


def rates_of(settings):
    """The learning rates of the default group and of the flow group, in each step."""
    task, rates = Task(settings), []

    def note(step, metrics):
        rates.append([group["lr"] for group in task.learners[0]._optimiser.param_groups])
        assert metrics["rate"] == rates[-1][0]

    loop.fit(task, settings, on_log=note)
    return torch.tensor(rates, dtype=torch.float64)


def same(one, other):
    return all(torch.equal(value, other[name]) for name, value in one.items())


def resumed_and_whole(settings, folder):
    whole = loop.fit(
        Task(settings), settings, on_checkpoint=lambda step, state: save(state, folder / f"{step}")
    )
    resumed = loop.fit(Task(settings), settings, resume=load(folder / "4"))
    return final_weights(resumed), final_weights(whole)


def test_sgd_with_one_cycle_trains_like_a_plain_loop():
    settings = recipe(optimiser=SGD, schedule=ONE_CYCLE, final_rate=None)
    found = final_weights(loop.fit(Task(settings), settings))
    plain = Task(settings)
    parts = [{"params": part.parameters()} for part in (plain.network.head, plain.network.flow)]
    optimiser = torch.optim.SGD(parts, momentum=0.9)
    scheduler = torch.optim.lr_scheduler.OneCycleLR(optimiser, [0.01, 0.0025], total_steps=STEPS)
    for step in range(STEPS):
        optimiser.zero_grad()
        plain.loss("two", plain.batch(step, range(4)))["mse"].backward()
        optimiser.step()
        scheduler.step()
    torch.testing.assert_close(dict(found), dict(plain.network.state_dict()), rtol=0, atol=1e-7)


def test_a_multi_step_schedule_keeps_the_groups_factors_and_the_warmup():
    steps = {"code": f"{SCHEDULERS}.MultiStepLR", "options": {"milestones": [3, 6], "gamma": 0.5}}
    expected = 0.01 * torch.tensor([0.5, 1, 1, 0.5, 0.5, 0.5, 0.25, 0.25], dtype=torch.float64)
    found = rates_of(recipe(schedule=steps, warmup=2))
    torch.testing.assert_close(found, torch.stack([expected, expected / 4], 1), rtol=1e-12, atol=0)


def test_the_warmup_of_basicsr_overwrites_the_rate():
    steps = {"code": f"{SCHEDULERS}.MultiStepLR", "options": {"milestones": [6]}, "warmup_iter": 4}
    shares = [0.25, 0.5, 0.75, 0.75, 0.75, 0.75, 0.075, 0.075]
    assert rates_of(recipe(schedule=steps))[:, 0].tolist() == pytest.approx(
        [0.01 * share for share in shares]
    )


def test_schedulers_in_sequence():
    parts = [
        {"code": f"{SCHEDULERS}.ConstantLR", "options": {"factor": 0.1}},
        {"code": f"{SCHEDULERS}.ExponentialLR", "options": {"gamma": 0.5}},
    ]
    sequence = {"code": f"{SCHEDULERS}.SequentialLR", "options": {"milestones": [5]}}
    found = rates_of(recipe(schedule=sequence | {"schedulers": parts}))
    assert found[:, 0].tolist() == pytest.approx([1e-3] * 5 + [0.01, 0.005, 0.0025])


@pytest.mark.parametrize("changes", [{"schedule": "constant"}, {"final_rate": 0.01}])
def test_a_constant_rate_keeps_a_groups_factor(changes):
    assert rates_of(recipe(**changes)).tolist() == [[0.01, 0.0025]] * STEPS


def test_a_group_above_the_rate_and_one_matched_by_a_pattern():
    settings = recipe(schedule="constant", groups=[{"prefix": "*.bias", "rate": 3, "frozen": 0}])
    assert rates_of(settings)[0].tolist() == [0.01, 0.03]
    assert [each.dim() for each in Task(settings).learners[0].groups[1].parameters] == [1, 1]


def test_which_recipes_had_a_rising_rate():
    assert rate_rose(recipe(final_rate=0.005)) and rate_rose(recipe(final_rate=0.02, groups=[]))
    assert rate(recipe(final_rate=0.005), STEPS, STEPS - 1, 0.25) == 0.0025
    assert not rate_rose(recipe(final_rate=0.0025))
    assert not rate_rose(recipe(groups=[{"prefix": "flow.", "rate": 0, "frozen": 0}]))
    for method, profiles in params.load().methods.items():
        for name, profile in profiles.items():
            assert not (profile.training and rate_rose(profile.training)), (method, name)


def test_eps_reaches_adam():
    settings = recipe(optimiser={"kind": "adam", "betas": [0.9, 0.99], "decay": 0, "eps": 1e-3})
    state = loop.fit(Task(settings), settings)
    assert state["learners"]["two"]["optimiser"]["param_groups"][0]["eps"] == 1e-3


@pytest.mark.parametrize(
    "optimiser",
    [
        SGD,
        {"code": f"{HERE}Flattening"},
        *(
            pytest.param({"code": f"pytorch_optimizer.{name}"}, marks=pytest.mark.long)
            for name in ("Lion", "AdamP", "Prodigy", "ScheduleFreeAdamW", "SOAP")
        ),
        pytest.param(  # it keeps a deque
            {"code": "pytorch_optimizer.AdaShift", "options": {"keep_num": 2}},
            marks=pytest.mark.long,
        ),
    ],
    ids=lambda optimiser: optimiser["code"][-12:],
)
def test_a_resumed_training_ends_with_the_same_bytes(optimiser, tmp_path):
    settings = recipe(optimiser=optimiser, schedule=ONE_CYCLE)
    resumed, whole = resumed_and_whole(settings, tmp_path)
    assert same(resumed, whole)
    assert not same(whole, Task(settings).network.state_dict())


@pytest.mark.long
def test_a_schedule_free_optimiser_ends_with_its_evaluation_weights():
    import pytorch_optimizer

    entry = {"code": "pytorch_optimizer.ScheduleFreeAdamW"}
    settings = recipe(optimiser=entry, schedule="constant", groups=[])
    found = final_weights(loop.fit(Task(settings), settings))
    plain = Task(settings)
    optimiser = pytorch_optimizer.ScheduleFreeAdamW(plain.network.parameters(), 0.01)
    for step in range(STEPS):
        optimiser.zero_grad()
        plain.loss("two", plain.batch(step, range(4)))["mse"].backward()
        optimiser.step()
    optimiser.eval()
    torch.testing.assert_close(dict(found), dict(plain.network.state_dict()))


def _rank(rank: int, folder: Path, codes: list[str]) -> None:
    torch.set_num_threads(1)
    torch.distributed.init_process_group(
        "gloo", init_method=f"file://{folder}/meet", rank=rank, world_size=2
    )
    for code in codes:
        settings = recipe(optimiser={"code": code}, schedule=ONE_CYCLE)
        found = {}
        for name in "whole", "sharded", "resumed":
            task = Task(settings)
            keeps = name == "sharded" and rank == 0
            state = loop.fit(
                task,
                settings,
                rank=rank,
                world=2,
                sharded=name != "whole",
                resume=load(folder / "4") if name == "resumed" else None,
                on_checkpoint=(lambda step, state: save(state, folder / f"{step}"))
                if keeps
                else None,
            )
            found[name] = final_weights(state)
            torch.distributed.barrier()
        assert same(found["sharded"], found["whole"]) and same(found["resumed"], found["whole"])
        # Prodigy estimates its step size from all parameters at once.
        assert hasattr(task.learners[0]._optimiser, "optim") == ("Prodigy" not in code)
    torch.distributed.destroy_process_group()


@pytest.mark.long
def test_sharding_changes_no_byte(tmp_path):
    others = [f"pytorch_optimizer.{name}" for name in ("Lion", "AdaShift", "Prodigy")]
    run_ranks(_rank, tmp_path, ["torch.optim.NAdam", *others])


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"optimiser": {"code": "torch.optim.LBFGS"}, "groups": []}, "needs a closure"),
        ({"optimiser": {"code": f"{HERE}Hoarding"}}, "object of the class Identity"),
        ({"optimiser": {"code": "torch.nn.Identity"}}, "has no `param_groups`"),
        ({"optimiser": SGD | {"options": {"momentun": 1}}}, "did you mean 'momentum'"),
        ({"schedule": {"code": f"{SCHEDULERS}.ReduceLROnPlateau"}}, "needs `metrics`"),
        ({"schedule": ONE_CYCLE | {"options": {"total_steps": 5}}}, "OneCycleLR fails: .*5"),
    ],
)
def test_what_check_refuses(changes, words):
    profile = Profile(training=recipe(**changes))
    with pytest.raises(OwnCodeError, match=words):
        if "schedule" in changes:
            trials.try_schedule(profile.training.schedule, profile)
        else:
            trials.try_optimiser(profile.training.optimiser, profile)


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"final_rate": None}, r"final_rate\s+Field required"),
        ({"schedule": "MultiStepLR"}, "write cosine, constant, or a class"),
        ({"optimiser": SGD | {"options": {"lr": 1}}}, "set the recipe's `rate`"),
        ({"losses": [{"kind": "l1", "weight": 0}]}, "all `losses` have the weight 0"),
    ],
)
def test_what_the_schema_refuses(changes, words):
    with pytest.raises(ValidationError, match=words):
        recipe(**changes)
