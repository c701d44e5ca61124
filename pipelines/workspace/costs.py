"""What the comparison of a params.yaml needs and costs."""

from __future__ import annotations

from pipelines import params
from pipelines.params import Params

_EXTRAS = {
    "sdatc": "diffusion",
    "star": "diffusion",
    "autoencoder": "diffusion",
    "pipeline": "diffusion",
    "image": "image",
}
"""The extra of the package that a network needs, by the first word of its name."""


def stages(loaded: Params) -> int:
    """The number of stages of dvc.yaml."""
    once = len(("code", "check", "scratch", "report"))
    of_corpora = len(loaded.corpora) * (
        3 + len(loaded.degradations)
    )  # ingest, given, in_step, degrade
    of_entries = (
        len(loaded.masks)
        + len(loaded.flows)
        + len(loaded.starts)
        + len(loaded.joins)
        + len(loaded.latents)
    )
    of_tests = len(loaded.tests.corpora) * (
        1 + 2 * len(loaded.tests.degradations)
    )  # measure, restore, score
    return (
        once + of_corpora + of_entries + len(loaded.tested) * (2 + of_tests) - len(loaded.externals)
    )  # guide; train or adopt


def trainings(loaded: Params) -> list[params.Schedule]:
    """The schedules of all that is trained."""
    profiles = [loaded.methods[each.method][each.profile] for each in loaded.experiments.values()]
    schedules = [start.training for start in loaded.starts.values()] + [
        profile.training for profile in profiles
    ]
    return [schedule for schedule in schedules if schedule]


def pixels(loaded: Params) -> dict[str, float]:
    """The pixels that each stage that trains sees in all, as a measure of its work."""
    schedules: dict[str, params.Schedule | None] = {
        f"start@{name}": start.training for name, start in loaded.starts.items()
    }
    schedules |= {
        f"train@{name}": loaded.methods[each.method][each.profile].training
        for name, each in loaded.experiments.items()
    }
    return {
        stage: one.iterations * one.batch * one.clip_length * one.crop**2
        for stage, one in schedules.items()
        if one
    }


def footage(loaded: Params) -> list[str]:
    """The corpora that the user has to bring, with their places."""
    return [
        f"{name} in {corpus.source}"
        for name, corpus in loaded.corpora.items()
        if not isinstance(corpus, params.Embedded)
    ]


def weights(loaded: Params) -> list[str]:
    """The names of the pretrained weights of priors, initial checkpoints, baselines and losses."""
    users = [*loaded.priors.values(), *loaded.starts.values(), *loaded.baselines.values()]
    losses = [
        loss
        for training in trainings(loaded)
        if isinstance(training, params.Training)
        for loss in training.losses
    ]
    return list(
        dict.fromkeys(
            name for each in (*users, *losses) if (name := getattr(each, "weights", None))
        )
    )


def extras(loaded: Params) -> list[str]:
    """The extras of the package that its networks need."""
    methods: list[params.MethodProfile] = [*loaded.baselines.values(), *loaded.experiments.values()]
    networks = [
        *(each.method for each in methods),
        *(each.network for each in loaded.starts.values()),
    ]
    return sorted(
        {_EXTRAS[word] for name in networks if (word := name.partition("_")[0]) in _EXTRAS}
    )
