"""Writes the workspace of `vsr tune`: corpus, degradation, baselines and one experiment.

Compression hides noise, so a compressed clip's degradation gets more noise than was found. It gets
less blur than was found, because that estimate includes the scene's own softness, and because
sharpening too much costs more than sharpening too little.
"""

from __future__ import annotations

import shutil
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from models import Network
from pipelines import networks, params
from pipelines.evaluation import metrics
from pipelines.params import Params, Training
from pipelines.params.methods import SCRATCH
from pipelines.params.priors import NO_PRIOR
from pipelines.runtime.dependencies import fingerprints
from pipelines.support import checkout, settings
from pipelines.support.disk.digests import sha256
from pipelines.support.errors import VSRError
from pipelines.tools.diagnosis import recipe
from pipelines.tools.diagnosis.candidates import PROFILE
from pipelines.tools.diagnosis.diagnose import Diagnosis
from pipelines.tools.tuning import excerpts, isolated, machine
from pipelines.tools.tuning.candidates import Candidate
from pipelines.training.costs.pace import steps_in
from pipelines.workspace import creation, templates, yaml_editor

NAME = "mine"
"""The name of the degradation and of the suite."""
TUNED, BICUBIC, CORPUS = "tuned", "bicubic", "clean"
BEST = "best.safetensors"

PERCEPTUAL = ("lpips_alex", "lpips_squeeze", "vmaf", "ssim")
"""The ranking's second metric is the first of these that needs no download on this machine."""

_FRAMES, _SIDE = 16, 48
"""Length, and side in LR pixels, of the clips of the corpus."""
_CLIPS_PER_MINUTE, _CLIPS, _HELD_OUT = 24, (8, 240), 8
_MOST_WORKERS = 4
_VALIDATIONS = 3


@dataclass(frozen=True)
class Request:
    """The options of `vsr tune` besides the clip, with absolute paths."""

    footage: str | None
    minutes: float
    scale: int
    weights: list[str]


def workers(gpu: bool, batch: int = _MOST_WORKERS) -> int:
    """Return the number of training processes: one per GPU, else one per core, up to `batch`.

    Small crops keep only one core of a process busy, so the cores share the batch instead.
    """
    available = (settings.GPUS.get() or 1) if gpu else machine.cores()
    return settings.TRAIN_WORKERS.get() or min(available, machine.cores(), batch)


def initial_recipe(start: Candidate, scale: int) -> tuple[dict[str, Any], Training]:
    """The options of the network to fine-tune at this scale, and its shipped recipe.

    Raises:
        VSRError: the network has no such recipe, or no such scale.
    """
    methods, network = params.load(checkout.SHIPPED / "params.yaml").methods, start.network
    training = (
        methods[network.name][PROFILE].training
        if PROFILE in methods.get(network.name, ())
        else None
    )
    if training is None:
        tunable = ", ".join(name for name, profiles in methods.items() if PROFILE in profiles)
        raise VSRError(
            f"{network.name} has no recipe `{PROFILE}`: give the weights of one of {tunable} "
            f"first, which is the one tuned."
        )
    if _restores_at(network, scale):
        return network.options, training
    if "scale" not in network.options:
        raise VSRError(
            f"{network.name} restores only at the scale {network.scale:g}: leave --scale out, or "
            f"tune other weights."
        )
    return network.options | {"scale": scale}, training


def _restores_at(network: Network, scale: int) -> bool:
    return network.any_scale or network.scale == scale


def make(
    root: Path,
    diagnosis: Diagnosis,
    candidates: Sequence[Candidate],
    request: Request,
    gpu: bool,
    say: Callable[[str], None],
) -> None:
    """Write the workspace into `root`, and commit it. The first candidate is fine-tuned.

    Raises:
        VSRError: as `initial_recipe`, `excerpts.cut` and `creation.create`.
    """
    steps, unreproduced = recipe.over_intervals(diagnosis, request.scale)
    for note in unreproduced:
        say(f"{note[0].upper()}{note[1:]}.")
    start = candidates[0]
    options, training = _choose_recipe(start, request, diagnosis, gpu)
    say(
        f"{request.minutes:g} minutes are {training.iterations} steps of {start.name} on this "
        f"machine."
    )
    entries: dict[tuple[str, ...], dict[str, Any]] = {
        ("corpora",): {CORPUS: _corpus(root, request)}
    }
    entries["baselines",] = {
        BICUBIC: {"method": BICUBIC, "profile": "published", "prior": NO_PRIOR}
    }
    entries["experiments",] = {TUNED: _experiment(start.network.name, TUNED, start.name)}
    profiles = {
        (start.network.name, TUNED): {
            "options": options,
            "training": training.model_dump(mode="json", exclude_defaults=True),
        }
    }
    ranked = [TUNED]
    for candidate in candidates:
        name, network = candidate.name, candidate.network
        entries["baselines",][name] = {
            "method": network.name,
            "profile": name,
            "prior": NO_PRIOR,
            **_weights(root, candidate),
        }
        profiles[network.name, name] = {"options": network.options}
        if not _restores_at(network, request.scale):
            profiles["resized", name] = {
                "options": {"network": network.name, "options": network.options}
            }
            entries["experiments",][f"{name}_resized"] = _experiment("resized", name, name)
            name = f"{name}_resized"
        ranked.append(name)
    scored = [
        "psnr",
        next(name for name in PERCEPTUAL if metrics.unavailable(metrics.get(name)) is None),
    ]
    entries["tests", "corpora"] = {
        CORPUS: {
            "split": "test",
            "passes": {"window": 100, "overlap": 10},
            "protocols": ["y"],
            "metrics": scored,
        }
    }
    texts = _recipes(root, steps, profiles)
    text = recipe.with_suite(
        _params(entries), NAME, [*ranked, BICUBIC], [CORPUS], [diagnosis], scored
    )
    yaml_editor.check(root, {**texts, Path("params.yaml"): text})
    texts[Path(".gitignore")] = (
        templates.files(root)[Path(".gitignore")] + f"/footage/\n/preview/\n/weights/\n/{BEST}\n"
    )
    creation.create(root, text, texts)
    creation.commit(root)


def training_of(loaded: Params) -> Training:
    """The recipe of the fine-tuning in a workspace of `vsr tune`.

    Raises:
        VSRError: its experiment or suite was removed.
    """
    params.entry("suite", loaded.suites, NAME)
    experiment = params.entry("experiment", loaded.experiments, TUNED)
    training = experiment.training(loaded.methods[experiment.method][experiment.profile])
    if training is None:
        raise VSRError(
            f"the profile of the experiment {TUNED} has no `training`: restore it, or run `vsr "
            f"repro` instead."
        )
    return training


def _choose_recipe(
    start: Candidate, request: Request, diagnosis: Diagnosis, gpu: bool
) -> tuple[dict[str, Any], Training]:
    options, training = initial_recipe(start, request.scale)
    count = workers(gpu)
    changes: dict[str, object] = {
        "batch": max(training.batch, count, _MOST_WORKERS if gpu else 1),
        # A flipped crop would have another blur.
        "upright": diagnosis.estimate("blur", "theta") is not None,
        "initial": training.initial if _restores_at(start.network, request.scale) else "near_base",
    }
    training = training.model_copy(update=changes)
    timed = partial(_steps, request.minutes, start.network.name, options, training, gpu)
    iterations = isolated.call(timed) if gpu else timed()
    return options, training.model_copy(
        update={"iterations": iterations, "validate_every": -(-iterations // _VALIDATIONS)}
    )


def _steps(
    minutes: float, name: str, options: dict[str, Any], training: Training, gpu: bool
) -> int:
    """The number of training steps of a network that fit into `minutes` on this machine."""
    network = networks.create(name, **options)
    count = workers(gpu, training.batch)
    threads = machine.cores() // count or 1
    return steps_in(minutes, network, training, "cuda" if gpu else "cpu", count, threads)


def _corpus(root: Path, request: Request) -> dict[str, object]:
    side = _SIDE * max(2, request.scale)
    count = min(max(round(_CLIPS_PER_MINUTE * request.minutes), _CLIPS[0]), _CLIPS[1])
    held_out = min(_HELD_OUT, count // 4)
    if request.footage:
        splits = excerpts.cut(
            Path(request.footage), root / "footage", count + 2 * held_out, _FRAMES, side
        )
        return {"kind": "frames", "source": "footage", "split": "train", "splits": splits}
    sizes = {
        "height": side,
        "width": side,
        "frames": _FRAMES,
        "clips": {"train": count, "validation": held_out, "test": held_out},
    }
    like_real_footage = {"soft": 0.45, "restless": 0.45}
    source = {"kind": "collage", "source": str(fingerprints.PARALLAX)}
    # The shipped weights have seen the seeds 0 and 2.
    return {**source, "seed": 1, **sizes, **like_real_footage}


def _experiment(method: str, profile: str, start: str = SCRATCH) -> dict[str, str]:
    return {
        "method": method,
        "profile": profile,
        "corpus": CORPUS,
        "degradation": NAME,
        "prior": NO_PRIOR,
        "start": start,
    }


def _weights(root: Path, candidate: Candidate) -> dict[str, str]:
    """Return the keys that name a baseline's weights in params.yaml.

    An unregistered file is copied into the workspace, which then depends on nothing outside it.
    """
    if candidate.registered:
        return {"weights": candidate.name}
    copy = Path("weights", candidate.name + candidate.path.suffix)
    (root / copy.parent).mkdir(exist_ok=True)
    shutil.copyfile(candidate.path, root / copy)
    return {"weights": f"./{copy}", "sha256": sha256(root / copy)}


def _params(entries: dict[tuple[str, ...], dict[str, Any]]) -> str:
    text = creation.params_of([]).text
    for keys, values in entries.items():
        for name, value in values.items():
            text = yaml_editor.with_entry(text, keys, f"{name}: {yaml_editor.flow(value)}")
    return text


def _recipes(
    root: Path, steps: list[dict[str, Any]], profiles: dict[tuple[str, str], dict[str, Any]]
) -> dict[Path, str]:
    """Return the texts of both recipe files, by path, extended by `steps` and `profiles`.

    `steps` become the clip's degradation. `profiles` are keyed by method and profile name.
    """
    shipped = templates.files(root)
    methods = params.FILES["methods"]
    degradations = params.FILES["recipes"]
    text = shipped[methods]
    for (method, name), profile in profiles.items():
        text = yaml_editor.with_entry(text, (method,), f"{name}: {yaml_editor.flow(profile)}")
    return {
        methods: text,
        degradations: shipped[degradations]
        + f"{NAME}:\n"
        + "".join(f"  - {yaml_editor.flow(step)}\n" for step in steps),
    }
