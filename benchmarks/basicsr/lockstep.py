"""Trains imported option files with this project's loop and with BasicSR's trainer, and compares.

`python -m benchmarks.basicsr.lockstep PATH [--cases NAME …]`

PATH is a clone of BasicSR (Apache-2.0). Each of its files is shrunk once, in its sizes and steps.
BasicSR's model class trains by the shrunk file, and our loop by what `vsr import` makes of it. Both
get the same initial weights and batches, in processes of their own. Nothing else is adjusted.

It compares every parameter's learning rate and the losses in each of 12 steps, and exits with
status 1 if they differ by more than `LIMITS`.
"""

from __future__ import annotations

import argparse
import contextlib
import importlib
import logging
import sys
import tempfile
import types
from collections.abc import Callable, Iterable
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass, field
from multiprocessing import get_context
from pathlib import Path
from typing import Any

import torch
import yaml
from torch import Tensor, nn
from torch.nn import functional as F

from benchmarks.basicsr.workspace import write_empty
from pipelines import params
from pipelines.tools.basicsr.translation import translate

STEPS = 12
LIMITS = {"rates": 1e-9, "losses": 1e-5}
"""The largest relative differences that count as agreement."""
LOOSER = {"esrgan": {"losses": 2e-3}}
"""BasicSR's ESRGAN ended 2e-5 and 2e-3 from itself, in two runs whose initial weights were changed
by 1e-7 of their values."""

_GAN = {
    "network_d.num_feat": 4,
    "datasets.train.batch_size_per_gpu": 2,
    "train.scheduler.milestones": [3, 6, 9],
    "train.perceptual_opt": None,  # it would download VGG
}
CASES: dict[str, tuple[str, dict[str, Any]]] = {
    "basicvsr": (
        "BasicVSR/train_BasicVSR_REDS.yml",
        {
            "network_g.num_feat": 8,
            "network_g.num_block": 1,
            "network_g.spynet_path": None,
            "datasets.train.batch_size_per_gpu": 1,
            "datasets.train.num_frame": 3,
            "train.fix_flow": 5,
            "train.scheduler.periods": [STEPS],
        },
    ),
    "edvr_m": (
        "EDVR/train_EDVR_M_x4_SR_REDS.yml",
        {
            "network_g.num_feat": 8,
            "network_g.num_extract_block": 1,
            "network_g.num_reconstruct_block": 1,
            "network_g.deformable_groups": 2,
            "datasets.train.batch_size_per_gpu": 2,
            "datasets.train.gt_size": 64,
            "train.tsa_iter": 5,
            "train.scheduler.periods": [5, 2, 2, 2, 1],
        },
    ),
    "edsr": (
        "EDSR/train_EDSR_Mx4.yml",
        {
            "network_g.num_feat": 8,
            "network_g.num_block": 2,
            "datasets.train.batch_size_per_gpu": 2,
            "datasets.train.gt_size": 64,
            "train.scheduler.milestones": [8],
        },
    ),
    "msrgan": (
        "SRResNet_SRGAN/train_MSRGAN_x4.yml",
        {"network_g.num_feat": 8, "network_g.num_block": 1, **_GAN},
    ),
    "esrgan": (
        "ESRGAN/train_ESRGAN_x4.yml",
        {"network_g.num_feat": 8, "network_g.num_block": 1, "network_g.num_grow_ch": 4, **_GAN},
    ),
}
"""Each case's file below options/train, and the values that shrink it."""

_SHARED = {"num_gpu": 0, "train.total_iter": STEPS, "path.pretrain_network_g": None}


@dataclass
class Trace:
    """One side's training. Each list has an entry for the network and one for a discriminator.

    Attributes:
        initial: the weights before the first step.
        rates: for each step, the learning rate of every parameter.
        losses: for each step, the total losses.
    """

    initial: list[dict[str, Tensor]]
    rates: list[list[float]] = field(default_factory=list)
    losses: list[list[float]] = field(default_factory=list)


@dataclass
class Clips:
    """A training source of smooth noise that drifts. Its batches depend only on the step."""

    samples: int
    frames: int
    crop: int
    scale: int = 4
    time_scale: int = 1
    views: tuple[()] = ()

    def batch(self, step: int, indices: Iterable[int], device: object = None) -> dict[str, Tensor]:
        side = self.scale * self.crop
        coarse = torch.rand(self.samples, 3, 24, 24, generator=torch.Generator().manual_seed(step))
        scene = F.interpolate(coarse, side + 3 * self.frames, mode="bicubic").clamp(0, 1)
        views = [scene[..., t : t + side, 3 * t : 3 * t + side] for t in range(self.frames)]
        hr = torch.stack(views, 1)[list(indices)]
        return {"hr": hr, "lr": F.avg_pool3d(hr, (1, self.scale, self.scale))}


def shrunk(file: Path, changes: dict[str, Any]) -> dict[str, Any]:
    """Return the options of a file, with other values at some dotted keys."""
    options = yaml.safe_load(file.read_text(encoding="utf-8"))
    for dotted, value in changes.items():
        *above, key = dotted.split(".")
        section = options
        for name in above:
            section = section[name]
        section[key] = value
    return options


def rates_of(network: nn.Module, optimiser: torch.optim.Optimizer) -> list[float]:
    """The learning rate of each of a network's parameters, in their order."""
    by_identity: dict[int, float] = {}
    for group in optimiser.param_groups:
        by_identity |= dict.fromkeys(map(id, group["params"]), group["lr"])
    return [by_identity[id(parameter)] for parameter in network.parameters()]


def train_theirs(folder: Path, options: dict[str, Any]) -> Trace:
    """Train as the loop of BasicSR's train.py does."""
    # Its `__init__.py` imports a file that only an installation writes.
    package = sys.modules["basicsr"] = types.ModuleType("basicsr")
    package.__path__ = [str(folder / "basicsr")]
    sys.dont_write_bytecode = True
    functional = importlib.import_module("torchvision.transforms.functional")
    sys.modules.setdefault("torchvision.transforms.functional_tensor", functional)  # up to 1.4.2
    logging.disable(logging.WARNING)
    torch.manual_seed(0)
    model = importlib.import_module("basicsr.models").build_model(
        options | {"is_train": True, "dist": False}
    )
    networks = [model.net_g, model.net_d] if len(model.optimizers) > 1 else [model.net_g]
    trace = Trace([_copy(network.state_dict()) for network in networks])
    data = options["datasets"]["train"]
    clips = Clips(data["batch_size_per_gpu"], data.get("num_frame", 1), data["gt_size"] // 4)
    for step in range(1, STEPS + 1):
        batch = clips.batch(step - 1, range(clips.samples))
        # Only recurrent networks are trained on all frames, and image networks have no time axis.
        truth = batch["hr"] if "Recurrent" in data["type"] else batch["hr"][:, clips.frames // 2]
        model.update_learning_rate(step, warmup_iter=options["train"]["warmup_iter"])
        model.feed_data({"lq": batch["lr"].squeeze(1), "gt": truth})
        model.optimize_parameters(step)
        rates = []
        for network, optimiser in zip(networks, model.optimizers, strict=True):
            rates += rates_of(network, optimiser)
        log = model.get_current_log()
        totals = [log.get("l_pix", 0) + log.get("l_g_pix", 0) + log.get("l_g_gan", 0)]
        if len(networks) > 1:
            totals.append(log["l_d_real"] + log["l_d_fake"])
        trace.rates.append(rates)
        trace.losses.append(totals)
    return trace


def train_ours(name: str, initial: list[dict[str, Tensor]]) -> Trace:
    """Train the experiment `name` of the workspace in the working directory."""
    from pipelines.training import loop
    from pipelines.training.restoration import Restoration
    from pipelines.training.tasks import initial_network

    loaded = params.load()
    experiment = loaded.experiments[name]
    profile = loaded.methods[experiment.method][experiment.profile]
    recipe = profile.training
    assert recipe is not None
    network = initial_network(experiment.method, profile.arguments, recipe, None)
    clips: Any = Clips(recipe.batch, recipe.clip_length, recipe.crop)
    task = Restoration(network, recipe, clips)
    for learner, state in zip(task.learners, initial, strict=True):
        getattr(learner.network, "network", learner.network).load_state_dict(state)
    trace = Trace(initial)

    def record(step: int, metrics: dict[str, float]) -> None:
        rates = []
        for learner in task.learners:
            rates += rates_of(learner.network, learner._optimiser)
        trace.rates.append(rates)
        trace.losses.append(
            [metrics[key] for key in ("loss", "discriminator/loss") if key in metrics]
        )

    loop.fit(task, recipe, on_log=record)
    return trace


def _copy(state: dict[str, Tensor]) -> dict[str, Tensor]:
    return {name: tensor.clone() for name, tensor in state.items()}


def _in_new_process(function: Callable[..., Trace], *arguments: object) -> Trace:
    with ProcessPoolExecutor(1, mp_context=get_context("spawn")) as process:
        return process.submit(function, *arguments).result()


def largest_difference(ours: list[list[float]], theirs: list[list[float]]) -> float:
    """The largest relative difference between two tables of the same shape."""
    one, other = (torch.tensor(table, dtype=torch.float64) for table in (ours, theirs))
    assert one.shape == other.shape and len(one) == STEPS
    return float(((one - other).abs() / other.abs()).max())


def compare(case: str, folder: Path) -> dict[str, float]:
    """Train both sides, and return the largest relative difference of each kind in `LIMITS`."""
    file, changes = CASES[case]
    options = shrunk(folder / "options" / "train" / file, _SHARED | changes)
    with tempfile.TemporaryDirectory() as scratch:
        workspace = write_empty(Path(scratch))
        (workspace / f"{case}.yml").write_text(yaml.safe_dump(options), encoding="utf-8")
        imported = translate(workspace / f"{case}.yml", workspace, folder)
        imported.draft.save()
        theirs = _in_new_process(train_theirs, folder, options)
        with contextlib.chdir(workspace):  # a process takes its workspace from where it starts
            ours = _in_new_process(train_ours, imported.name, theirs.initial)
    return {
        "rates": largest_difference(ours.rates, theirs.rates),
        "losses": largest_difference(ours.losses, theirs.losses),
    }


def main(folder: Path, cases: Iterable[str]) -> bool:
    """Print a line for each case, and return whether all agree."""
    all_agree = True
    for case in cases:
        found = compare(case, folder.resolve())
        limits = LIMITS | LOOSER.get(case, {})
        agrees = all(found[kind] <= limit for kind, limit in limits.items())
        all_agree &= agrees
        verdict = "agrees" if agrees else "DIFFERS"
        print(
            f"{case:9} {verdict}: rates within {found['rates']:.1e}, losses {found['losses']:.1e}"
        )
    return all_agree


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path, metavar="PATH")
    parser.add_argument("--cases", nargs="+", choices=list(CASES), default=list(CASES))
    arguments = parser.parse_args()
    sys.exit(0 if main(arguments.folder, arguments.cases) else 1)
