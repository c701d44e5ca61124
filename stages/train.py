"""Stage `train`: trains an experiment on stored LR clips, or on HR crops degraded on the fly."""

from __future__ import annotations

import json
from argparse import Namespace
from collections.abc import Callable, Container, Iterator
from functools import partial
from pathlib import Path
from typing import cast

from models import Network
from models.common.registry import is_foreign
from models.diffusion.prompted import Prompted
from pipelines import networks, params
from pipelines.clips.store import MANIFEST, Store
from pipelines.evaluation.leaks import Leaks
from pipelines.params import Experiment, Profile, Training
from pipelines.params.methods import published_profile
from pipelines.params.references import IN_STEP, NO_PRIOR
from pipelines.restoring.prompts import tell
from pipelines.runtime.dvc.lineage import Stage, verify
from pipelines.runtime.tracking.priors import learnt_with
from pipelines.support.errors import VSRError
from pipelines.support.notes import show
from pipelines.training import objective, saved_network
from pipelines.training.batches.clip_sets import Cuts
from pipelines.training.batches.shots import cuts_to_avoid
from pipelines.training.preflight import check_discriminator, rehearsal
from pipelines.training.restoration import Restoration
from pipelines.training.tasks import restoration_task
from pipelines.training.warm_start import begin_with
from stages.common import begin, data, end, main, prior_store
from stages.ray_train import train

OF_TRAINING = ("corpus", "degradation", "trained_on", "precision", "device", "frozen")
"""Record fields that an untrained experiment copies from its initial checkpoint."""


def run(arguments: Namespace) -> None:
    """Train the experiment and write its network and record to `data/trained/<experiment>`."""
    name = arguments.experiment
    stage, loaded = begin(f"train@{name}")
    experiment = params.entry("experiment", loaded.experiments, name)
    profile = loaded.methods[experiment.method][experiment.profile]
    training = experiment.training(profile)
    network = networks.create(experiment.method, **profile.arguments)
    if training is None:
        return _adopt_start(stage, name, experiment, profile, network)
    check_discriminator(network, training)
    frozen = objective.backbones(training.losses)  # fails here if their weights are missing
    start = data("trained", experiment.start)
    cuts, cut_notes = cuts_to_avoid(loaded, experiment.corpus, training, data("hr"))
    show(cut_notes)
    # The report also searches the other test corpora, which may not be ingested yet.
    show(Leaks(loaded, data("hr")).between(experiment.corpus, experiment.corpus))
    build, data_fields = task_builder(loaded, experiment, profile, training, start, cuts)
    guide = data("guides", name, experiment.corpus, f"{experiment.degradation}.json")
    if isinstance(network, Prompted) and (prompt := json.loads(guide.read_text()).get("prompt")):
        build = partial(prompted, build, prompt)
        data_fields = {**data_fields, "prompt": prompt}
    initialisation = begin_with(network, start)
    if is_foreign(network) and not network.frozen:
        shapes = _test_shapes(loaded, experiment, network.scale)
        rehearsal.check_shapes(networks.duplicate(network), training, shapes)
    notes = [
        *filter(None, [initialisation.note]),
        *cut_notes,
        *adaptation_note(profile),
        *profile_note(loaded.methods[experiment.method], experiment),
    ]
    choices: dict[str, object] = {"start": experiment.start, "profile": experiment.profile}
    for part, source in network.frozen_sources.items():
        choices[f"pretrained.{part}"] = {"sha256": source.sha256, "licence": source.licence}
    record: saved_network.Record = {
        "name": name,
        "method": experiment.method,
        "corpus": experiment.corpus,
        **data_fields,
        **adaptation(profile),
        "random": list(initialisation.random),
        "precision": training.precision,
        "frozen": frozen,
        "notes": notes,
        "params": saved_network.flat(
            {**choices, **profile_settings(profile), "training": training.model_dump()}
        ),
    }

    def headline(steps: int) -> str:
        return f"trained for {steps} steps on {data_fields['trained_on']}"

    train(stage, loaded, build, training, network, record, data("trained", name), headline)
    end(stage)


def _test_shapes(
    loaded: params.Params, experiment: Experiment, scale: float
) -> Iterator[rehearsal.Shape]:
    """Yield the shapes of the LR clips to validate and test on, as far as they are ingested."""
    tested = [(corpus, test.split) for corpus, test in loaded.tests.corpora.items()]
    for corpus, split in (experiment.corpus, "validation"), *tested:
        if data("hr", corpus, MANIFEST).is_file():
            for clip in Store(data("hr", corpus)).clips.values():
                if (hr := clip.attributes).split == split:
                    yield clip.frames, int(hr.height / scale), int(hr.width / scale)


def prompted(build: Callable[[], Restoration], prompt: str) -> Restoration:
    """Build a restoration task and give its network the corpus's text prompt."""
    task = build()
    tell(task.network, prompt, "the `prompt` of the corpus")
    return task


def _adopt_start(
    stage: Stage, name: str, experiment: Experiment, profile: Profile, network: Network
) -> None:
    """Save an experiment that has no training, with the weights of its initial checkpoint.

    The weights then run under another profile, or as a part of another network.
    """
    start = data("trained", experiment.start)
    if missing := begin_with(network, start).missing:
        raise VSRError(
            f"params.yaml: experiments.{name} is not trained, and its start {experiment.start} has "
            f"no {missing[0]}: choose another start, or a profile with a `training`."
        )
    source = saved_network.read(start)
    inherited = {
        key: value for key, value in source.get("params", {}).items() if key.startswith("training.")
    }
    record: saved_network.Record = {
        "name": name,
        "method": experiment.method,
        "run_key": stage.run_key,
        "random": [],
        "notes": [
            f"{experiment.start} as it is",
            *adaptation_note(profile),
            *source.get("notes", []),
        ],
        **adaptation(profile),
        **cast(
            saved_network.Record,
            {key: value for key, value in source.items() if key in OF_TRAINING},
        ),
        "params": {
            **inherited,
            **saved_network.flat(
                {
                    "start": experiment.start,
                    "profile": experiment.profile,
                    **profile_settings(profile),
                }
            ),
        },
    }
    verify(stage)
    saved_network.write(data("trained", name), network, record)
    end(stage)


def profile_settings(profile: Profile) -> dict[str, object]:
    """Return a profile's settings for the network's record, omitting those that are null."""
    return {key: value for key, value in profile.model_dump().items() if value is not None}


def adaptation(profile: Profile) -> saved_network.Record:
    """Return the record's `adaptation` entry; empty unless the network adapts to each clip."""
    return {"adaptation": profile.adaptation.model_dump()} if profile.adaptation else {}


def adaptation_note(profile: Profile) -> list[str]:
    """Return a note that describes the profile's per-clip adaptation; empty if it has none."""
    settings = profile.adaptation
    if settings is None:
        return []
    steps = f"{settings.steps} step{'' if settings.steps == 1 else 's'}"
    return [
        f"learns from every clip before it restores it: {steps} of {settings.optimiser} at "
        f"{settings.rate:g}, kernel {settings.kernel}"
    ]


def profile_note(profiles: Container[str], experiment: Experiment) -> list[str]:
    """Return a note for the record if the experiment does not use the published profile."""
    published = published_profile(profiles, experiment.corpus)
    if published not in profiles or experiment.profile == published:
        return []
    return [
        f"profile `{experiment.profile}` and not `{published}`, the published network and recipe: "
        "not comparable to published figures"
    ]


def task_builder(
    loaded: params.Params,
    experiment: Experiment,
    profile: Profile,
    training: Training,
    start: Path,
    cuts: Cuts | None = None,
) -> tuple[Callable[[], Restoration], saved_network.Record]:
    """Return a function that builds the training task, and record fields on the training data.

    Each worker calls the function.

    Args:
        loaded: params.yaml.
        experiment, profile, training: what to train, from params.yaml.
        start: folder of the initial checkpoint.
        cuts: the scene cuts that no sample may span.
    """
    method = experiment.method
    options = profile.arguments
    hr = data("hr", experiment.corpus)
    if experiment.degradation == IN_STEP:
        scales = training.scales
        degradation = f"any scale ({scales.low:g} to {scales.high:g})" if scales else IN_STEP
        build = partial(restoration_task, method, options, training, hr, None, start, cuts=cuts)
        return build, {"trained_on": f"{experiment.corpus}/{degradation}"}
    lr = data("lr", experiment.corpus, experiment.degradation)
    data_fields: saved_network.Record = {
        "degradation": experiment.degradation,
        "trained_on": f"{experiment.corpus}/{experiment.degradation}",
    }
    priors = {}
    if experiment.prior != NO_PRIOR:
        store = prior_store(experiment.prior, f"lr/{experiment.corpus}/{experiment.degradation}")
        priors = {name: store for name in networks.create(method, **options).priors}
        data_fields["prior"] = learnt_with(experiment.prior, store, loaded)
    return partial(
        restoration_task, method, options, training, hr, lr, start, priors, cuts
    ), data_fields


if __name__ == "__main__":
    main(run, "experiment", about="Train an experiment.")
