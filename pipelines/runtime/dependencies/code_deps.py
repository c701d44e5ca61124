"""Lists the source files that can change the outputs of a stage, network, recipe or profile."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import Path

from pipelines.graph.registry import kind_of_module
from pipelines.params import Choice, Profile, Step
from pipelines.runtime.dependencies.imports import file_of, follow, once

PARALLAX = "pipelines.clips.synthetic"
DEGRADATIONS = "pipelines.degradations"

_OF_NETWORKS = (
    "in the fingerprint of each network that uses it; pipelines use it only with such networks"
)
_BY_METRIC = "pipelines.training.validation.by_metric"

WITHOUT_EFFECT: Mapping[str, str] = {
    "models.autoencoder": _OF_NETWORKS,
    "models.checkpoints": "in every network's fingerprint; only networks load or save weights",
    "models.backbones.any_scale": _OF_NETWORKS,
    "models.common.blocks": _OF_NETWORKS,
    "models.common.deform": _OF_NETWORKS,
    "models.backbones.edvr": _OF_NETWORKS,
    "models.backbones.framewise": _OF_NETWORKS,
    "models.common.frozen": "in the fingerprints of all networks",
    "models.diffusion.latent": _OF_NETWORKS,
    "models.backbones.online": _OF_NETWORKS,
    "models.common.registry": "in the fingerprints of all networks, and only they are registered",
    "models.spynet": _OF_NETWORKS,
    PARALLAX: "its fingerprint is the `source` of its corpora, which ingest depends on",
    "pipelines.clips.corpora.by_code": "in the fingerprint of each corpus that a user's code reads",
    "pipelines.support.checkout": "locates the code",
    "pipelines.support.disk.checks": "decides how often stored bytes are checked",
    "pipelines.support.disk.digests": "every implementation of SHA-256 gives the same hash",
    "pipelines.support.disk.downloads": "downloaded files are verified",
    "pipelines.support.disk.ownership": "decides whether a folder may be replaced",
    "pipelines.support.errors": "messages",
    "pipelines.graph": "declares the stages, and decides which work is reused",
    "pipelines.own_code.file_names": "names the files that a user's code uses",
    "pipelines.own_code.interception": "reports the files that a user's code uses",
    "pipelines.own_code.reporting": "sends observations to the driver",
    "pipelines.own_code.observed": "records what a user's code uses",
    "pipelines.own_code.watching": "observes what a user's code uses",
    "pipelines.params": "validates values that DVC tracks; no default changes a result (tested)",
    "pipelines.priors.picture": "images for MLflow",
    "pipelines.weights.pretrained": "finds pretrained parts, whose SHA-256 the networks contain",
    "pipelines.restoring.forecast": "messages",
    "pipelines.runtime": "decides where and when the work runs",
    "pipelines.training.monitoring.reporter": "messages and curves",
    "pipelines.training.monitoring.system": "the load of the machine, for MLflow",
    "pipelines.support.disk.atomic": "decides when outputs are published, not what they contain",
    "pipelines.support.console.exits": "messages",
    "pipelines.support.console.logs": "messages",
    "pipelines.support.importing.snapshot": "serves the files that a stage was keyed with",
    "pipelines.support.machine.cpu": "decides how threads wait for each other",
    "pipelines.support.console.progress": "messages",
    "pipelines.support.settings": "says where the work runs and which inputs are refused",
    "pipelines.support.console.spelling": "messages",
    "pipelines.support.console.status": "messages",
    "pipelines.support.machine.stacks": "messages",
    "pipelines.training.steps.not_finite": "explains why a training has failed",
    "pipelines.training.preflight": "tries a network before the workers create and train theirs",
    "pipelines.support.machine.system": "names the operating system",
    "stages.common": "starts and ends a stage",
}
"""Modules and whole packages that cannot change the outputs of any stage, with the reason."""

_OF_ADAPTATION = ("recipes", "noise", "steps.anisotropic", "steps.bicubic")
"""The modules of `DEGRADATIONS` that adaptation uses. With the kernel `oracle` it also repeats a
step of the LR clips, on which restoring depends anyway."""

_OF_INNER_TASKS = ("anisotropic", "bicubic", "blur", "gaussian", "resize")
"""The steps that meta-learning repeats on stored LR clips, see `inner_tasks.REPEATED_STEPS`."""


def modules_of_recipe(steps: Iterable[Step]) -> frozenset[str]:
    """The modules of a recipe's degradation steps, which `follow` misses as they load by name."""
    modules: set[str] = set()
    for step in steps:
        if isinstance(step, Choice):
            modules.update(*(modules_of_recipe(option.steps) for option in step.of))
        else:
            modules.add(f"{DEGRADATIONS}.steps.{step.op}")
    return frozenset(modules)


def modules_of_profile(profile: Profile) -> frozenset[str]:
    """The degradation modules that a profile uses, in training or in test-time adaptation.

    If it validates by another metric than PSNR, the modules of the metrics are added.
    """
    modules = {f"{DEGRADATIONS}.{name}" for name in _OF_ADAPTATION if profile.adaptation}
    if profile.training and profile.training.degradation:
        modules |= {f"{DEGRADATIONS}.recipes", *modules_of_recipe(profile.training.degradation)}
    if profile.training and profile.training.meta and profile.training.drop_frames:
        modules.add(f"{DEGRADATIONS}.recipes")
        modules |= {f"{DEGRADATIONS}.steps.{op}" for op in _OF_INNER_TASKS}
    if profile.training and profile.training.validated_metric:
        modules.add(_BY_METRIC)
    return frozenset(modules)


def of_modules(modules: Iterable[str], code: Path) -> dict[str, Path]:
    """The source files of these modules and of the project modules they use, by module name."""
    files: dict[str, Path] = {}
    for module in modules:
        files |= follow(module, code, WITHOUT_EFFECT)
    return dict(sorted(files.items()))


def of_network(name: str, code: Path, own: Path | None = None) -> dict[str, Path]:
    """The source files of a network by module name. `own` is the folder of the user's networks."""
    files = follow(f"models.{name}", code, own=own) | once(follow, "models.checkpoints", code)
    for module in list(files):  # `use_native` imports fused blocks by name
        if file_of(fused := f"models.native.blocks.{module.rpartition('.')[2]}", code):
            files |= once(follow, fused, code)
    return dict(sorted(files.items()))


def of_parallax(code: Path) -> dict[str, Path]:
    """The source files that render the embedded corpora, by module name."""
    return follow(f"{PARALLAX}.collage", code, WITHOUT_EFFECT.keys() - {PARALLAX})


def of_left_out(module: str, code: Path) -> dict[str, Path]:
    """The source files of a module of `WITHOUT_EFFECT` and of those that it uses, by module name."""
    return follow(module, code, WITHOUT_EFFECT.keys() - {module})


def of_stage(name: str, code: Path) -> dict[str, Path]:
    """The source files that can change a stage's outputs, keyed by dotted name.

    Data files in the packages of those modules are included.
    """
    modules = follow(f"stages.{name}", code, {**WITHOUT_EFFECT, **kind_of_module(name).leaves_out})
    modules.pop("stages", None)  # only starts the stage
    # These settings change results, but the runtime applies them, and its imports are not followed.
    modules |= follow("pipelines.support.machine.numerics", code, WITHOUT_EFFECT)
    packages = {
        module: file.parent for module, file in modules.items() if file.name == "__init__.py"
    }
    data = {}
    for package, folder in packages.items():
        for file in folder.iterdir():
            is_code = file.suffix in (".py", ".pyc")
            if file.is_file() and not is_code and not file.name.startswith("."):
                data[f"{package}.{file.name}"] = file
    return dict(sorted({**modules, **data}.items()))
