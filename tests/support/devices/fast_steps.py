"""Trainings that `test_fast_steps.py` runs on a GPU, and in another process on the pretend device."""

from __future__ import annotations

import io
import random
from contextlib import ExitStack
from itertools import islice
from unittest.mock import patch

import numpy as np
import torch
from torch import nn
from torch.utils import _pytree as trees

import models
from benchmarks.gpu import tasks
from models import Network, spynet
from pipelines.clips.store import Store
from pipelines.params.comparisons.table import table
from pipelines.priors import kinds
from pipelines.restoring import runners
from pipelines.restoring.restore import restore
from pipelines.restoring.speed import Speed
from pipelines.support.machine import graphs
from pipelines.support.machine.uploads import to_device
from pipelines.training import loop
from pipelines.training.restoration import Restoration
from pipelines.training.state import final_weights
from pipelines.training.steps import log, tuning, updates
from tests.support.moving import picture, training
from tests.support.networks import tiny_star
from tests.support.networks.lively import liven
from tests.support.networks.tiny_networks import TINY

STEPS = 14


def run(device_name, name, *arguments):
    """Call a function of this module with a device. Any graph counts as faster on the pretend one."""
    with ExitStack() as stack:
        if device_name == "pretend":
            from tests.support.devices.pretend_device import DEVICE as device

            stack.enter_context(patch.multiple(graphs, SLOWEST=1e9, _BUSY=0))
        else:
            device = torch.device(device_name)
        return globals()[name](device, *arguments)


class Noise:
    """Random clips. The one of step `damaged` has a pixel that is not a number."""

    scale, time_scale, views = 4, 1, []

    def __init__(self, damaged=None, frames=2):
        self.damaged, self.frames = damaged, frames

    def batch(self, step, indices, device):
        clips = [
            torch.rand(
                self.frames, 3, 32, 32, generator=torch.Generator().manual_seed(100 * step + index)
            )
            for index in indices
        ]
        hr = torch.stack(clips)
        lr = hr[..., ::4, ::4].clone()
        if step == self.damaged:
            lr[:, 0, 0, 0, 0] = torch.nan
        return to_device({"lr": lr, "hr": hr}, device)


class Own(Network):
    """A user's network with batch normalisation and dropout, and a `habit` in its forward pass."""

    scale = 4

    def __init__(self, habit=None):
        super().__init__()
        self.habit, self.calls = habit, 0
        self.register_buffer("mean", torch.zeros(()))
        self.layers = nn.Sequential(
            nn.Conv2d(3, 48, 3, padding=1, bias=False),
            nn.BatchNorm2d(48),
            nn.Dropout(0.2),
            nn.PixelShuffle(4),
        )

    def forward(self, clip):
        out = self.layers(clip.flatten(0, 1)).unflatten(0, clip.shape[:2])
        match self.habit:
            case "counts":
                self.calls += 1
                return out * (1 + (self.calls > 8))
            case "draws":
                return out * random.uniform(0.999, 1)
            case "reads":
                return out * (2 if clip.mean().item() > 0.5 else 1)
            case "assigns":
                self.mean = 0.9 * self.mean + 0.1 * out.detach().mean()
                return out + self.mean
            case "waits":
                torch.cuda.current_stream().record_event().synchronize()
        return out


class Scheduled(Own):
    def learn(self, clip, step):
        return {"restored": self(clip) * (1 + (step > 8))}


def _network(kind):
    torch.manual_seed(0)
    if kind == "basicvsr_dis":
        return models.create("basicvsr", **TINY["basicvsr"] | {"flow": "dis"})
    if kind in TINY:
        return models.create(kind, **TINY[kind])
    return Scheduled() if kind == "scheduled" else Own(kind)


def _fit(device, kind, changes, damaged=None, **options):
    recipe = {"groups": (), "iterations": STEPS, "validate_every": STEPS, "batch": 3}
    chosen = training(**recipe | {"clip_length": 2} | changes)
    task = Restoration(_network(kind), chosen, Noise(damaged, chosen.clip_length))
    return loop.fit(task, chosen, device=device, **options)


def _stored(state):
    file = io.BytesIO()
    torch.save(state, file)
    file.seek(0)
    return torch.load(file, map_location="cpu", weights_only=True)


def _weights(state):
    return {name: value.cpu() for name, value in final_weights(state).items()}


def beside_plain(device, kind, changes, microbatch=None, tuned=False):
    """Train as by default, and without graphs.

    Returns how the first ran, how far their weights are apart relative to how far they have moved,
    and the losses of both.
    """
    states, losses = [], ([], [])
    for is_plain in False, True:
        with ExitStack() as stack:
            if is_plain:
                stack.enter_context(patch.object(graphs, "can_replay", return_value=False))
            elif tuned:
                stack.enter_context(patch.multiple(tuning, LAYOUT_PAYS=0, COMPILING_PAYS=tuned))
                stack.enter_context(patch.object(graphs, "SLOWEST", 1e9))
            options = {"on_log": lambda _, metrics, to=losses[is_plain]: to.append(metrics["loss"])}
            states.append(_fit(device, kind, changes, microbatch=microbatch, **options))
    start = _network(kind).state_dict()
    moved = [
        [weights[name].double() - start[name] for name in start if start[name].is_floating_point()]
        for weights in map(_weights, states)
    ]
    return states[0]["steps_ran"], graphs.difference(*moved), losses


def resumed(device, kind, changes):
    """How far a resumed training ends from an uninterrupted one, and how it ran."""
    states = []
    changes = changes | {"iterations": 2 * STEPS}
    whole = _fit(device, kind, changes, on_checkpoint=lambda _, s: states.append(_stored(s)))
    rest = _fit(device, kind, changes, resume=states[0])
    return graphs.difference(_weights(rest), _weights(whole)), rest["steps_ran"]


def with_a_damaged_sample(device, changes, step, checkpoint_every=None):
    """Return the error, the logged steps, the checkpoints, and whether the weights stayed finite."""
    logged, saved = [], []
    chosen = training(groups=(), iterations=STEPS, validate_every=STEPS, clip_length=2, **changes)
    task = Restoration(_network("safmn"), chosen, Noise(step))
    try:
        loop.fit(
            task,
            chosen,
            device=device,
            on_log=lambda step, _: logged.append(step),
            on_checkpoint=lambda step, _: saved.append(step),
            checkpoint_every=checkpoint_every,
        )
    except Exception as error:
        is_sound = all(bool(each.isfinite().all()) for each in task.network.parameters())
        return error, logged, saved, is_sound


def host_traffic(device, method, size, stage, stores):
    """Train a tiny form of a comparison's method on the pretend device.

    Returns how it ran, and the waits and the uploads other than samples within one of its steps.
    """
    from tests.support.devices.pretend_device import syncs, uploads

    network = getattr(table().methods[method], size).stages[stage].method
    options = {} if size == "small" else tiny_star.OPTIONS if method == "star" else TINY[network]
    changes = {"iterations": 6, "batch": 1, "crop": 16, "options": options}
    changes["clip_length"] = {"ada_vsr": 5, "edvr": 5 if size == "small" else 3}.get(method, 2)
    if method == "star":
        changes["precision"] = "float32"  # a CPU takes minutes in float16
    with patch.object(spynet, "WIDTHS", spynet.WIDTHS if size == "small" else (8, 4, 8, 4, 4, 2)):
        task = tasks.task_of(method, size, stores, stage, **changes)
    begin_step, seen = task.begin_step, []

    def watch(step):
        if step == 4:  # the first steps capture the graphs
            syncs.clear()
            uploads.clear()
        if step == 5:
            seen.extend([*syncs, *(upload for upload in uploads if not upload.hidden)])
        begin_step(step)

    task.begin_step = watch
    with patch.object(log, "READ_EVERY", 1e9), patch.object(updates, "_STEPS_FOR_A_GRAPH", 1):
        return loop.fit(task, task.training, device=device)["steps_ran"], seen


def published(device, method, stores):
    """Train each stage of a published method for three steps, resume it, and restore a clip.

    Returns the steps that the resumed trainings took, and the last one's frames.
    """
    taken = []
    for stage in range(tasks.stages(method, "published")):
        changes = {"iterations": 3, "validate_every": 2, "batch": 1}
        if method in ("sdatc", "star"):
            changes["clip_length"] = 3
        task = tasks.task_of(method, "published", stores, stage, **changes)
        states = {}

        def keep(step, state, states=states):
            if step == 2:
                states[step] = trees.tree_map_only(torch.Tensor, torch.Tensor.cpu, state)

        loop.fit(task, task.training, device=device, on_checkpoint=keep)
        loop.fit(
            task,
            task.training,
            device=device,
            resume=states[2],
            on_log=lambda step, _: taken.append(step),
        )
    network = task.learners[0].final
    frames = list(Store(stores / "lr").frames("validation"))[:5]
    priors = {}
    for name in network.priors:
        store = Store(stores / ("masks" if name == "masks" else "flow"))
        planes = kinds.clip_planes(kinds.of_store(name, store, "validation"), store, "validation")
        priors[name] = islice(planes, 5)
    return taken, np.stack(
        [*restore(network, frames, window=7, overlap=1, device=device, priors=priors)]
    )


def restored_with_graphs(device, name, precision):
    """Restore a clip with and without graphs. Returns their largest difference, and the replays."""
    network = _network(name)
    liven(network)
    clip = [picture(t, 0, 16, 16) for t in range(12)]

    def frames():
        speed = Speed(precision=precision)
        return np.stack([*restore(network, clip, window=12, overlap=0, device=device, speed=speed)])

    with patch.object(runners, "can_replay", return_value=False):
        plain = frames().astype(int)
    with patch.object(
        graphs._Graph, "replay", autospec=True, side_effect=graphs._Graph.replay
    ) as spy:
        return np.abs(frames() - plain).max(), spy.call_count
