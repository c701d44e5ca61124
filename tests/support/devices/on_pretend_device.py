"""The work that `test_pretend_device.py` has another process do on the pretend device."""

from __future__ import annotations

import io
import os
import weakref
from collections.abc import Callable, Iterable
from contextlib import redirect_stderr
from functools import cache, partial
from pathlib import Path
from typing import Any
from unittest.mock import patch

import numpy as np
import torch
import torchvision
from torch import Tensor, nn
from torch.nn import functional as F

import models
from models import Network, spynet
from pipelines import params, weights
from pipelines.evaluation.metrics import perceptual
from pipelines.priors import computed, flows, kinds, masks, sam
from pipelines.priors.feeding import computed_on
from pipelines.priors.raft_layers import Correlation
from pipelines.restoring.restore import restore
from pipelines.restoring.runners import with_offloading
from pipelines.support.machine.uploads import to_device
from pipelines.training import loop
from pipelines.training.batches.batch import Batch
from pipelines.training.batches.microbatches import Feeder
from pipelines.training.objectives import losses
from pipelines.training.optimisation.optimisers import Group
from pipelines.training.optimisation.own_optimiser import OwnOptimisation
from pipelines.training.restoration import Restoration
from pipelines.training.starts.autoencoder import autoencoding_task
from pipelines.training.starts.flow import flow_task
from pipelines.training.state import State, final_weights
from pipelines.training.tasks import restoration_task
from tests.support.devices.pretend_apple import apple
from tests.support.devices.pretend_device import (
    DEVICE,
    PEAK,
    OnDevice,
    Stream,
    syncs,
    uploads,
    without_memory,
)
from tests.support.moving import masks_store, picture, schedule, training, truth_store
from tests.support.networks.lively import liven
from tests.support.networks.space_time import BLUR, degraded, hr_clips, meta
from tests.support.networks.tiny_networks import TINY
from tests.support.networks.tiny_sam import NETWORKS, THRESHOLDS
from tests.support.networks.toys import Gan, recipe

SIDE = 16
METHODS = params.load().methods

spynet.WIDTHS = (8, 4, 8, 4, 4, 2)


class Noise:
    """A source of random clips and priors in the shapes that a network takes."""

    def __init__(self, network: Network, length: int) -> None:
        self.scale, self.time_scale, self.views = network.scale, network.time_scale, []
        frames, side = network.output_frames(length), round(network.scale * SIDE)
        self._shapes = {
            "lr": (length, 3, SIDE, SIDE),
            "between": (frames, 3, SIDE, SIDE),
            "hr": (frames, 3, side, side),
        }
        self._shapes |= {
            name: (length, kinds.get(name).channels, SIDE, SIDE) for name in network.priors
        }

    def batch(self, step: int, indices: Iterable[int], device: torch.device) -> Batch:
        generator = torch.Generator().manual_seed(step)
        return to_device(
            {
                name: torch.rand(1, *shape, generator=generator)
                for name, shape in self._shapes.items()
            },
            device,
        )


def _create(name: str, gain: float = 1.0, **options: Any) -> Network:
    torch.manual_seed(0)
    network = _of_spandrel() if name == "image" else models.create(name, **TINY[name], **options)
    liven(network, gain=gain)
    return network


def _of_spandrel() -> Network:
    """The network `image`, which has no layers without a checkpoint."""
    from spandrel.architectures.ESRGAN import ESRGAN

    network = models.create("image")
    network.load_state_dict(
        network.build(ESRGAN(num_filters=8, num_blocks=1, scale=4).state_dict())
    )
    return network


def _stored(state: State) -> State:
    stored = io.BytesIO()
    torch.save(state, stored)
    stored.seek(0)
    return torch.load(stored, map_location="cpu", weights_only=True)


def _difference(one: State, other: State) -> float:
    ours, theirs = (
        torch.cat([part.cpu().float().flatten() for part in final_weights(state).values()])
        for state in (one, other)
    )
    return float((ours - theirs).abs().max())


def _train_and_resume(
    build: Callable[[], loop.Task], chosen: params.BaseTraining, **options: Any
) -> tuple[int, float]:
    """Train two steps, and the second again from a checkpoint. Returns the syncs of that step, and
    by how much the weights differ.
    """
    states: list[State] = []
    counts: list[int] = []

    def keep(step: int, state: State) -> None:
        states.append(state if states else _stored(state))  # only the first is resumed
        syncs.clear()

    whole = loop.fit(
        build(),
        chosen,
        device=DEVICE,
        on_checkpoint=keep,
        on_log=lambda *_: counts.append(len(syncs)),
        **options,
    )
    return counts[1], _difference(loop.fit(build(), chosen, device=DEVICE, resume=states[0]), whole)


TWO_STEPS = {"iterations": 2, "validate_every": 1, "batch": 1}


def train(name: str, profile: str) -> tuple[int, float]:
    """`_train_and_resume` a tiny network with the losses of a profile, except those that need
    pretrained weights.
    """
    published = METHODS[name][profile]
    assert published.training is not None
    options = {
        key: value for key, value in published.options.items() if key in ("stage", "predicts")
    }
    # With larger weights, a state that is rehearsed over many frames grows until it may overflow.
    create = partial(_create, name, gain=0.2, **options)
    network = create()
    terms = [loss for loss in published.training.losses if loss.kind != "perceptual"]
    length = network.window or max(2, network.min_frames)
    chosen = training(
        groups=(),
        losses=terms,
        clip_length=length,
        recompute=published.training.recompute,
        **TWO_STEPS,
    )
    return _train_and_resume(lambda: Restoration(create(), chosen, Noise(network, length)), chosen)  # type: ignore[arg-type]


def train_pretrained(name: str, folder: Path) -> tuple[int, float]:
    """`_train_and_resume` for STAR, with the frozen parts of a tiny pipeline, or for `image`, with
    the default loss.
    """
    from tests.support.networks import tiny_star

    if name == "star":
        tiny_star.save_parts(folder)
        published = METHODS[name]["published"].training
        assert published is not None
        create, options = (
            partial(tiny_star.lively, folder),
            {"losses": published.losses, "recompute": True},
        )
    else:
        create, options = partial(_create, name), {}
    chosen = training(groups=(), clip_length=1, **options, **TWO_STEPS)
    source = Noise(create(), 1)
    return _train_and_resume(lambda: Restoration(create(), chosen, source), chosen)  # type: ignore[arg-type]


def train_on_clips(kind: str, folder: Path) -> float:
    """`_train_and_resume` with validation, on clips from stores. Returns by how much the weights
    differ.
    """
    hr = hr_clips(folder)
    chosen: Any = {
        "stored": training(groups=(), mirror=True, **TWO_STEPS),
        "meta": meta(1, 2, **TWO_STEPS),
        "flow": schedule(clip_length=2, **TWO_STEPS),
    }[kind]
    lr, truth = degraded(hr, folder, "lr", [BLUR]).path, truth_store(hr, folder / "truth").path
    builds: dict[str, Callable[[], loop.Task]] = {
        "stored": lambda: restoration_task("safmn", TINY["safmn"], chosen, hr.path, lr),
        "meta": lambda: restoration_task("ada_vsr", TINY["ada_vsr"], chosen, hr.path),
        "flow": lambda: flow_task("spynet", {}, chosen, hr.path, truth),
    }
    return _train_and_resume(builds[kind], chosen, on_validate=lambda *_: None)[1]


def feed(kind: str, folder: Path) -> tuple[int, set[tuple[str, bool]], bool]:
    """Make a batch of two samples as the loop does.

    Returns:
        The syncs that it takes, its `Upload`s, and whether it equals the batch of the CPU.
    """
    hr = hr_clips(folder)
    lr = degraded(hr, folder, "lr", [BLUR])
    real = METHODS["realbasicvsr"]["published"].training
    assert real is not None

    def task(network: str, chosen: params.Training, *stores: Any) -> loop.Task:
        return restoration_task(network, TINY[network], chosen, hr.path, *stores)

    builds: dict[str, Callable[[], loop.Task]] = {
        "stored": lambda: task("safmn", training(groups=(), mirror=True), lr.path),
        "masks": lambda: task(
            "seem_basicvsr",
            training(),
            lr.path,
            None,
            {"masks": masks_store(lr, folder / "masks").path},
        ),
        "degraded": lambda: task(
            "safmn", training(groups=(), degradation=real.degradation, crop=12)
        ),
        "sharpened": lambda: task(
            "safmn", training(groups=(), degradation=real.degradation[:1] + [BLUR], sharpened=True)
        ),
        "meta": lambda: task("ada_vsr", meta(1, 1)),
        "autoencoder": lambda: autoencoding_task(
            {"channels": [4, 4], "groups": 2}, schedule(), hr.path
        ),
    }
    built = builds[kind]()
    syncs.clear()
    uploads.clear()
    with Feeder(
        lambda step, part: built.batch(step, part, DEVICE), range(1), [range(2)], DEVICE
    ) as feeder:
        (batch,) = feeder.next_step()
    count, expected = len(syncs), built.batch(0, range(2), torch.device("cpu"))
    same = batch.keys() == expected.keys() and all(
        torch.equal(batch[name].cpu(), expected[name]) for name in batch
    )
    return (
        count,
        {(str(upload.dtype).removeprefix("torch."), upload.hidden) for upload in uploads},
        same,
    )


class Summing(torch.optim.Optimizer):
    """Runs only on the device, and keeps tensors outside the state of single parameters."""

    def __init__(self, groups: Any, lr: float) -> None:
        super().__init__(groups, {"lr": lr, "sum": 0.0, "on_host": torch.ones(2)})

    @torch.no_grad()
    def step(self) -> None:  # type: ignore[override]
        for group in self.param_groups:
            assert group["on_host"].is_cpu
            for parameter in group["params"]:
                assert not parameter.is_cpu
                size = parameter.grad.abs().mean().reshape(1)
                group["sum"] = group["sum"] + size
                self.state["all"] = {"sum": self.state["all"].get("sum", 1.0) + size}
                parameter -= group["lr"] * parameter.grad * group["sum"] / self.state["all"]["sum"]


def train_with_own_optimiser() -> float:
    """Try `Summing`, then train and resume with it; return by how much the weights differ."""
    chosen = training(groups=(), optimiser={"code": f"{__name__}:Summing"}, **TWO_STEPS)

    def build() -> Restoration:
        network = _create("safmn")
        return Restoration(network, chosen, Noise(network, chosen.clip_length))

    weights = [nn.Parameter(torch.ones(2).to(DEVICE))]
    assert OwnOptimisation(chosen, [Group(weights)]).capabilities.resumes_exactly()
    return _train_and_resume(build, chosen)[1]


def train_without(safeguard: str) -> None:
    """Train a step without `wait_event` or `record_stream`."""
    with patch.object(
        Stream if safeguard == "wait_event" else OnDevice, safeguard, lambda *_: None
    ):
        loop.fit(Gan(Path()), schedule(iterations=1), device=DEVICE)


def logged_memory() -> tuple[float, int]:
    """The `gpu_memory` of a step, and the bytes that the device claims."""
    logged: list[float] = []
    loop.fit(
        Gan(Path()),
        schedule(iterations=1),
        device=DEVICE,
        on_log=lambda _, metrics: logged.append(metrics["gpu_memory"]),
    )
    return logged[0], PEAK


def on_apple(name: str, *arguments: Any) -> Any:
    """Call another function of this module on the second form of the device."""
    with apple():
        return globals()[name](*arguments)


def _restored(
    name: str, size: tuple[int, int], deep: bool, device: torch.device | str = "cpu"
) -> np.ndarray:
    network = _create(name)
    clip = [picture(t, 0, *size) for t in range(max(3, network.min_frames))]
    clip = [frame.astype(np.uint16) * 257 for frame in clip] if deep else clip
    priors = {
        key: [np.ones((kinds.get(key).channels, *size), kinds.get(key).dtype)] * len(clip)
        for key in network.priors
    }
    made = (40, 40) if network.any_scale else None
    return np.stack(
        list(restore(network, clip, window=15, overlap=3, device=device, priors=priors, size=made))
    ).astype(int)


_restored_on_cpu = cache(_restored)


def restore_clip(
    name: str, size: tuple[int, int] = (SIDE, SIDE), deep: bool = False
) -> tuple[float, int]:
    """Returns the syncs per restored frame, and by how many levels the frames differ from those of
    the CPU; of 16 bits if `deep`.
    """

    expected = _restored_on_cpu(name, size, deep)
    syncs.clear()
    found = _restored(name, size, deep, DEVICE)
    return len(syncs) / len(found), int(np.abs(found - expected).max())


def restore_pretrained(name: str, folder: Path) -> tuple[float, int]:
    """`restore_clip` for SDATC or STAR with the frozen parts of a tiny pipeline, whose autoencoder
    runs in tiles.
    """
    from models.common.frozen import LAYOUTS, Frozen, Source
    from tests.support.networks import tiny_pipelines, tiny_star

    if name == "star":
        tiny_star.save_parts(folder)
        network = tiny_star.lively(folder, tile=16, steps=1)
    else:
        tiny_pipelines.save_stable_diffusion(folder)
        network = models.create(name, **tiny_pipelines.SDATC_OPTIONS, tile=16).eval()
        network.attach({part: Frozen(part, Source(str(folder / part))) for part in LAYOUTS})
    clip = [picture(t, 0, 4, 8) for t in range(2)]
    priors = {key: [np.ones((4, 4, 8), np.float32)] * len(clip) for key in network.priors}
    expected, found, waited = _on_both(
        lambda device: np.stack(
            list(restore(network, clip, window=4, overlap=1, device=device, priors=priors))
        ).astype(int)
    )
    return waited / len(found), int(np.abs(found - expected).max())


def _on_both(work: Callable[[str], Any]) -> tuple[Any, Any, int]:
    """The results of the CPU and of the device, and the syncs of the latter."""
    expected = work("cpu")
    syncs.clear()
    return expected, work(str(DEVICE)), len(syncs)


def _tiny_sam(backend: Any, folder: Path) -> params.Sam:
    NETWORKS[backend]().save_pretrained(folder)  # type: ignore[operator]
    likely, stable = THRESHOLDS[backend]
    limits = {
        "pred_iou_threshold": likely,
        "stability_threshold": stable,
        "nms_threshold": 0.7,
        "max_masks": 8,
    }
    return params.Sam(
        backend=backend,
        weights=str(folder),
        points_per_side=8,
        masks_per_point=3,
        batch=64,
        **limits,
    )


def segment(backend: Any, folder: Path) -> tuple[Any, Any, int]:
    """`_on_both` for the masks of a frame, by a tiny SAM or SAM 2."""
    model = _tiny_sam(backend, folder)
    return _on_both(lambda device: masks.Masks(model, device).frame(picture(0, 0))["masks"])


def _random_raft(folder: Path, batch: int) -> params.Raft:
    path = folder / "raft_small.pth"
    torch.save(torchvision.models.optical_flow.raft_small().state_dict(), path)
    os.environ["VSR_WEIGHTS"] = str(folder)
    weights.REGISTRY["raft_small"] = weights.Weights(
        "https://nowhere.example/", {path.name: weights.digest(path)}, "none"
    )
    return params.Raft(backend="raft", weights="raft_small", updates=2, enlarge=1, batch=batch)


def feed_prior(backend: str, folder: Path) -> tuple[list[str], bool, float]:
    """Compute a prior of five frames in batches of two, on the CPU and on the device.

    Returns:
        What the host did in turn: `r` for reading a frame, the size of a batch that it started on
        the device, and `w` for waiting. Then whether all batches were uploaded unnoticed, and the
        largest mean difference of a frame's prior from the CPU's.
    """
    events: list[str] = []
    clip = [picture(t, 0) for t in range(5)]

    def frames() -> Any:
        for frame in clip:
            note("r")
            yield frame

    def note(event: str) -> None:
        events.extend(["w", event] if syncs else [event])
        syncs.clear()

    def watched(device: str, compute: Callable[[Any], Any], batches: Any) -> Any:
        def start(batch: Any) -> Any:
            note(str(len(batch)))
            return compute(batch)

        return computed_on(device, start, batches)

    is_flow = backend == "raft"
    model = _random_raft(folder, 2) if is_flow else _tiny_sam(backend, folder)
    results = []
    for device in "cpu", str(DEVICE):
        with (
            patch.object(sam, "MAX_FRAMES", 2),
            patch.object(flows if is_flow else sam, "computed_on", watched),
        ):
            worker = computed.worker(model, device)
            for record in events, syncs, uploads:
                record.clear()
            found = worker.stream(frames(), clip[0].shape[:2])
            results.append([frame["flow_forward" if is_flow else "masks"] for frame in found])
    events.extend("w" if syncs else "")
    gaps = [np.abs(one.astype(float) - other).mean() for one, other in zip(*results, strict=True)]
    batches = sum(event.isdigit() for event in events)
    return events, sum(upload.hidden for upload in uploads) == batches, max(gaps)


def correlate_many_pixels(ours: bool) -> tuple[int, ...]:
    """Look up RAFT's correlations around 65,536 pixels, by our layer or by torchvision's."""
    features = torch.rand(256, 2, 16, 16, device=DEVICE)
    if ours:
        return tuple(Correlation(features, features, 1, 1).around(features).shape)
    block = torchvision.models.optical_flow.raft.CorrBlock(num_levels=1, radius=1)
    block.build_pyramid(features, features)
    return tuple(block.index_pyramid(features).shape)


def estimate_flow(folder: Path) -> tuple[Any, Any, int]:
    """`_on_both` for the flow between two frames, by RAFT with random weights."""
    model = _random_raft(folder, 1)
    clip = [picture(t, 0) for t in range(2)]
    return _on_both(
        lambda device: next(flows.Flows(model, device).stream(clip, clip[0].shape[:2]))[
            "flow_forward"
        ]
    )


def compare_features(kind: str, folder: Path) -> tuple[Any, Any, int]:
    """`_on_both` for the perceptual loss, LPIPS or DISTS of two frames, by a VGG with random
    weights.
    """
    path = folder / "vgg16.pth"
    if not path.exists():
        layers = torchvision.models.vgg.make_layers(torchvision.models.vgg.cfgs["D"])
        torch.save(layers.state_dict(prefix="features."), path)
    frames = [picture(0, seed, 32, 32).astype(np.float64) for seed in range(2)]

    def loss(device: str) -> float:
        restored, truth = (
            torch.tensor(frame / 255, dtype=torch.float32, device=device).permute(2, 0, 1)[None]
            for frame in frames
        )
        value = losses.Perceptual("vgg16", path, {"conv2_2": 1.0})(restored.requires_grad_(), truth)
        return float(torch.autograd.grad(value, restored)[0].norm())

    works: dict[str, Callable[[str], float]] = {
        "loss": loss,
        "lpips": lambda device: perceptual.lpips("vgg", path, device)(*frames),
        "dists": lambda device: perceptual.dists(path, device)(*frames),
    }
    return _on_both(works[kind])


def resume_sharded(mended: bool) -> float:
    """Resume a sharded training in micro-batches; returns by how much its weights differ from those
    of a whole run on the CPU. Unless `mended`, the optimiser is left as PyTorch loads it.
    """
    states: list[State] = []
    whole = loop.fit(
        Gan(Path()), recipe(), on_checkpoint=lambda step, state: states.append(_stored(state))
    )
    task = Gan(Path())
    if not mended:
        first = task.learners[0]
        first.restore = lambda state: first._optimiser.load_state_dict(state["optimiser"])  # type: ignore[method-assign]
    torch.distributed.init_process_group(
        "gloo", store=torch.distributed.HashStore(), rank=0, world_size=1
    )
    try:
        return _difference(
            loop.fit(task, recipe(), device=DEVICE, sharded=True, microbatch=3, resume=states[1]),
            whole,
        )
    finally:
        torch.distributed.destroy_process_group()


class Planted(Gan):
    """Makes a mistake that a CPU forgives."""

    mistake = ""

    def loss(self, learner: str, batch: Batch) -> dict[str, Tensor]:
        x = batch["x"]
        mistakes = {
            "tensor": lambda: x + torch.ones(8),
            "numpy": lambda: x.numpy(),
            "generator": lambda: torch.randn(8, generator=torch.Generator(), device=x.device),
            "module": lambda: nn.Linear(8, 8)(x),
            "item": lambda: x.sum().item(),
            "mask": lambda: x[x > 0],
            "double": lambda: x.double(),
            "border": lambda: F.grid_sample(
                x[None, None], x.view(1, 1, -1, 2), padding_mode="border", align_corners=True
            ),
            "pooling": lambda: F.adaptive_max_pool2d(x[None], 3),
            "operator": lambda: torch.special.log_ndtr(x),
            "none": lambda: x * torch.tensor(2.0),
        }
        mistakes[self.mistake]()
        return super().loss(learner, batch)


def plant(mistake: str) -> int:
    """The syncs of a step with a mistake in the losses of both learners."""
    task = Planted(Path())
    task.mistake = mistake
    syncs.clear()
    loop.fit(task, schedule(iterations=1), device=DEVICE)
    return len(syncs)


def restore_in_little_memory(name: str, room: int) -> tuple[bool, str]:
    """Restore a clip on a device that holds only `room` outputs of the propagation at once.

    Returns whether the frames are those of a device without that limit, and what was said.
    """
    network = _create(name)
    clip = np.random.default_rng(0).integers(0, 256, (14, SIDE, SIDE, 3), np.uint8)
    live = weakref.WeakValueDictionary()
    held = network.held

    def counted(features: Tensor) -> Tensor:
        live[id(features)] = features
        if len(live) > room:
            raise torch.OutOfMemoryError
        return held(features)

    def frames_from(begin: int):
        return restore(network, clip, window=14, overlap=0, device=DEVICE, begin=begin)

    expected = list(frames_from(0))
    with patch.object(network, "held", counted), redirect_stderr(io.StringIO()) as said:
        frames = list(with_offloading(network, str(DEVICE), frames_from))
    return np.array_equal(frames, expected), said.getvalue()


def run_without_memory(work: str, error: Exception, folder: Path) -> None:
    """Train, restore, or compute masks or flow, on a device whose libraries raise `error`."""
    clip = np.stack([picture(t, 0) for t in range(2)])
    size = clip.shape[1:3]
    works: dict[str, Callable[[], Any]] = {
        "training": lambda: loop.fit(Gan(Path()), recipe(), device=DEVICE),
        "restoring": lambda: [
            *restore(_create("basicvsr"), clip, window=2, overlap=0, device=DEVICE)
        ],
        "masks": lambda: masks.Masks(_tiny_sam("sam2", folder), str(DEVICE)).frame(clip[0]),
        "flow": lambda: [*flows.Flows(_random_raft(folder, 1), str(DEVICE)).stream(clip, size)],
    }
    with without_memory(error):
        works[work]()
