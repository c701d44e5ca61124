"""Lists the source files that can change the outputs of a stage, network, recipe or profile."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import Path

from pipelines.params import Choice, Profile, Step
from pipelines.runtime.dependencies.imports import follow

PARALLAX = "pipelines.clips.parallax"
DEGRADATIONS = "pipelines.degradations"

_OF_NETWORKS = (
    "in the fingerprint of each network that uses it; pipelines use it only with such networks"
)
_OF_PROFILES = (
    "in the fingerprint of each profile that degrades clips in training or adapts to them"
)

WITHOUT_EFFECT: Mapping[str, str] = {
    "models.autoencoder": _OF_NETWORKS,
    "models.checkpoints": "in the fingerprints of all networks, and only they read or write parameters",
    "models.backbones.any_scale": _OF_NETWORKS,
    "models.common.blocks": _OF_NETWORKS,
    "models.common.deform": _OF_NETWORKS,
    "models.backbones.edvr": _OF_NETWORKS,
    "models.common.frozen": "in the fingerprints of all networks",
    "models.diffusion.latent": _OF_NETWORKS,
    "models.backbones.online": _OF_NETWORKS,
    "models.common.registry": "in the fingerprints of all networks, and only they are registered",
    "models.spynet": _OF_NETWORKS,
    PARALLAX: "its fingerprint is the `source` of its corpora, a dependency of ingest like any other source",
    "pipelines.support.checkout": "says where the code lies",
    "pipelines.support.cuda": "decides where the work runs",
    "pipelines.support.digests": "SHA-256 has one value",
    "pipelines.support.downloads": "what it downloads is checked",
    "pipelines.support.errors": "messages",
    "pipelines.moved": "other names of the same modules",
    "pipelines.params": "checks values that DVC tracks; no field has a default that changes a result (tested)",
    "pipelines.priors.picture": "images for MLflow",
    "pipelines.weights.pretrained": "finds the parts of a pipeline, whose SHA-256 the networks contain",
    "pipelines.restoring.forecast": "messages",
    "pipelines.runtime": "decides where and when the work runs",
    "pipelines.monitoring": "progress lines, curves and images of a training, and PSNR, which has one value",
    "pipelines.support.atomic": "decides when outputs are published, not what they contain",
    "pipelines.support.exits": "messages",
    "pipelines.support.cpu": "decides how threads wait for each other",
    "pipelines.support.progress": "messages",
    "pipelines.support.settings": "says where the work runs and which inputs are refused",
    "stages.common": "starts and ends a stage",
}
"""Modules and whole packages that cannot change the outputs of any stage, with the reason."""

OF_STAGES: Mapping[str, Mapping[str, str]] = {
    "train": {
        DEGRADATIONS: _OF_PROFILES,
        "pipelines.clips.video": _OF_PROFILES,
        "pipelines.weights": "finds the file of a perceptual loss by its name, which identifies one SHA-256 that the record contains",
    },
    "latents": {
        DEGRADATIONS: "latents are sampled from stored LR clips",
        "pipelines.weights": "finds the parts of a pipeline, whose SHA-256 the network contains",
    },
    "start": {DEGRADATIONS: "a flow network is trained on HR clips"},
    # The network's record contains the run key of its training, and so the profile's fingerprint.
    "restore": {DEGRADATIONS: _OF_PROFILES, "pipelines.clips.video": _OF_PROFILES},
    "measure": {DEGRADATIONS: _OF_PROFILES, "pipelines.clips.video": _OF_PROFILES},
}
"""Further modules that are left out of the fingerprints of individual stages, with the reason."""

_OF_ADAPTATION = ("recipes", "noise", "steps.anisotropic", "steps.bicubic")
"""The modules of `DEGRADATIONS` that adaptation uses. With the kernel `oracle` it also repeats a
step of the LR clips, on which restoring depends anyway."""


def modules_of_recipe(steps: Iterable[Step]) -> frozenset[str]:
    """The modules of a recipe's steps. They are imported by name, which `follow` cannot see."""
    modules: set[str] = set()
    for step in steps:
        if isinstance(step, Choice):
            modules.update(*(modules_of_recipe(option.steps) for option in step.of))
        else:
            modules.add(f"{DEGRADATIONS}.steps.{step.op}")
    return frozenset(modules)


def modules_of_profile(profile: Profile) -> frozenset[str]:
    """The modules with which a profile degrades clips, in training or to adapt to a clip."""
    modules = {f"{DEGRADATIONS}.{name}" for name in _OF_ADAPTATION if profile.adaptation}
    if profile.training and profile.training.degradation:
        modules |= {f"{DEGRADATIONS}.recipes", *modules_of_recipe(profile.training.degradation)}
    return frozenset(modules)


def of_modules(modules: Iterable[str], code: Path) -> dict[str, Path]:
    """The source files of these modules and of all that they use, by module name."""
    return dict(
        sorted(
            {item for module in modules for item in follow(module, code, WITHOUT_EFFECT).items()}
        )
    )


def of_network(name: str, code: Path, own: Path | None = None) -> dict[str, Path]:
    """The source files of a network by module name. `own` is the folder of the user's networks."""
    return follow(f"models.{name}", code, own=own)


def of_parallax(code: Path) -> dict[str, Path]:
    """The source files that render the embedded corpora, by module name."""
    return follow(f"{PARALLAX}.collage", code, WITHOUT_EFFECT.keys() - {PARALLAX})


def of_stage(name: str, code: Path) -> dict[str, Path]:
    """The modules of a stage and the data files in their packages, by dotted name."""
    modules = follow(f"stages.{name}", code, {**WITHOUT_EFFECT, **OF_STAGES.get(name, {})})
    modules.pop("stages", None)  # only starts the stage
    packages = {
        module: file.parent for module, file in modules.items() if file.name == "__init__.py"
    }
    data = {
        f"{package}.{file.name}": file
        for package, folder in packages.items()
        for file in folder.iterdir()
        if file.is_file() and file.suffix not in (".py", ".pyc") and not file.name.startswith(".")
    }
    return dict(sorted({**modules, **data}.items()))
